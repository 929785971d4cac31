//! The files that record whether the logs of a disk may lack entries that the node has acknowledged.
//!
//! - `node/unsynced` exists while a node runs with durability `os`. A clean stop syncs the logs and removes it.
//! - `node/unclean-stop` exists from the start that finds the first file, or a corrupt journal, until all replicas
//!   vote again. It therefore survives further restarts.
//! - `node/metadata-cut` exists from the decision to cut a corrupt metadata log until its replica votes again.
//! - `node/page-cache` names the page cache of the last run with durability `os`, which tells a kill from a power failure.

use crate::disk::{Disk, DiskError};
use crate::frozen::is_log_file_name;

const DIR: &str = "node";
const UNSYNCED: &str = "unsynced";
const PAGE_CACHE: &str = "page-cache";
const METADATA_CUT: &str = "metadata-cut";
const UNCLEAN_STOP: &str = "unclean-stop";

fn exists(disk: &dyn Disk, name: &str) -> Result<bool, DiskError> {
    Ok(disk.list(DIR)?.iter().any(|found| found == name))
}

fn create(disk: &dyn Disk, name: &str) -> Result<(), DiskError> {
    if !exists(disk, name)? {
        disk.create(DIR, name)?.sync()?;
    }
    disk.sync_dir(DIR)
}

fn remove(disk: &dyn Disk, name: &str) -> Result<(), DiskError> {
    if exists(disk, name)? {
        disk.remove(DIR, name)?;
        disk.sync_dir(DIR)?;
    }
    Ok(())
}

/// Whether the last run ended uncleanly, or the recovery from an earlier unclean stop has not finished. It must be
/// called at every start, before [`begin_unsynced_writes`].
///
/// # Errors
/// The disk fails.
pub fn detect(disk: &dyn Disk) -> Result<bool, DiskError> {
    if exists(disk, UNSYNCED)? {
        disk.rename(DIR, UNSYNCED, UNCLEAN_STOP)?;
        disk.sync_dir(DIR)?;
    }
    exists(disk, UNCLEAN_STOP)
}

/// Makes the next start detect an unclean stop.
///
/// # Errors
/// The disk fails.
pub fn record(disk: &dyn Disk) -> Result<(), DiskError> {
    create(disk, UNCLEAN_STOP)
}

/// Records that the recovery from an unclean stop has finished.
///
/// # Errors
/// The disk fails.
pub fn forget(disk: &dyn Disk) -> Result<(), DiskError> {
    remove(disk, UNCLEAN_STOP)
}

/// Whether the metadata log has been cut to its readable part, or must be at this start.
///
/// # Errors
/// The disk fails.
pub fn is_metadata_cut(disk: &dyn Disk) -> Result<bool, DiskError> {
    exists(disk, METADATA_CUT)
}

/// Sets the result of [`is_metadata_cut`].
///
/// # Errors
/// The disk fails.
pub fn set_metadata_cut(disk: &dyn Disk, is_cut: bool) -> Result<(), DiskError> {
    if is_cut { create(disk, METADATA_CUT) } else { remove(disk, METADATA_CUT) }
}

/// Records that the node will acknowledge entries without syncing them.
///
/// # Errors
/// The disk fails.
pub fn begin_unsynced_writes(disk: &dyn Disk) -> Result<(), DiskError> {
    create(disk, UNSYNCED)
}

/// Ends the unsynced writes of a process that was killed, if they are still in the page cache that `cache_id` identifies.
/// Then records that the writes of this process go to that cache. It must be called before [`detect`].
///
/// # Errors
/// The disk fails. The stop then counts as unclean.
pub fn sync_writes_of_killed_process(disk: &dyn Disk, cache_id: &str) -> Result<(), DiskError> {
    let stored =
        disk.open(DIR, PAGE_CACHE).and_then(|file| file.read_at(0, cache_id.len(), cache_id.len() + 1));
    if stored.is_ok_and(|stored| stored == cache_id) {
        return sync_logs_and_end_unsynced_writes(disk);
    }
    // The loss must be on record before the id is, or a second start would take it for a kill.
    detect(disk)?;
    disk.create_dir(DIR)?;
    disk.create_or_replace(DIR, PAGE_CACHE)?.write_at(0, cache_id.as_bytes())
}

/// Records that the node has stopped without losing a write.
///
/// # Errors
/// The disk fails.
pub fn end_unsynced_writes(disk: &dyn Disk) -> Result<(), DiskError> {
    remove(disk, UNSYNCED)
}

/// Syncs the logs of a node that has stopped, and then records the clean stop. It does nothing if the node has
/// synced its writes itself.
///
/// # Errors
/// The disk fails. The stop then counts as unclean.
pub fn sync_logs_and_end_unsynced_writes(disk: &dyn Disk) -> Result<(), DiskError> {
    if !exists(disk, UNSYNCED)? {
        return Ok(());
    }
    sync_logs(disk, |_| false)?;
    end_unsynced_writes(disk)
}

/// Syncs the files of every log on the disk. `may_skip` selects the errors for which a file is left out.
pub(crate) fn sync_logs(disk: &dyn Disk, may_skip: fn(&DiskError) -> bool) -> Result<(), DiskError> {
    for dir in disk.list_dirs()? {
        // The data directory can also hold foreign directories, such as `lost+found`.
        let mut names = if dir.contains('-') { disk.list(&dir)? } else { continue };
        names.retain(|name| is_log_file_name(name));
        for name in names {
            match disk.open(&dir, &name) {
                Err(error) if may_skip(&error) => {}
                file => file?.sync()?,
            }
        }
        disk.sync_dir(&dir)?;
    }
    Ok(())
}
