//! Copies the best replicas and the best metadata of several surviving disks to the target, which `new_cluster` then
//! recovers like any single disk.
//!
//! 1. The recovery marker is written, with a first line that marks its report as provisional.
//! 2. Each replica that another disk has a better log of is copied to a directory of a new generation. The directory
//!    has a marker file of its own. The old directory is not touched, and `new_cluster` sets it aside.
//! 3. The metadata log is atomically replaced by a snapshot that assigns the chosen replicas to the target. This is the
//!    commit point, and it is recognized by the snapshot having no registered broker.
//! 4. The marker files of the copies and the first line of the report are removed.
//!
//! Before the commit point, the target's own logs are unchanged, so a repeated run drops the copies and starts again.
//! After it, the other disks are no longer needed.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_broker::stored::partition_of_directory;
use chronik_log::{Disk, DiskError, FrozenLog, LogError, Salvage, recovery_marker};

use crate::error::RecoveryError;
use crate::inventory::Inventory;
use crate::limits;
use crate::new_cluster::{DISCARD_CORRUPT_REMEDY, NewCluster, lock_out_earlier_releases, replace_metadata};
use crate::progress::Progress;
use crate::survivors::{Candidate, Survivors, TARGET};

/// The first line of the recovery marker until the commit point.
const PROVISIONAL: &str = "Copying replicas from other data directories.\n";
/// The empty file in the directory of a copy until the commit point.
const COPY_MARKER_FILE: &str = "copying";

impl Survivors {
    /// Copies what [`verify`](Self::verify) has chosen to `disk`, which is the target's. The caller must then pass the
    /// returned inventory to [`recover`](crate::recover).
    ///
    /// # Errors
    /// A disk fails. Or, before any change to a log, a chosen replica is corrupt and `discard_corrupt` is false, or the
    /// copies do not fit.
    pub fn gather(
        self,
        disk: &Arc<dyn Disk>,
        cluster: &NewCluster,
        discard_corrupt: bool,
        progress: &Progress,
    ) -> Result<Inventory, RecoveryError> {
        let inventory = &self.inventory;
        if !discard_corrupt {
            inventory.reject_corruption(DISCARD_CORRUPT_REMEDY)?;
        }
        let best = self.candidates.iter().map(|candidates| candidates.first());
        let copies: Vec<_> = (inventory.partitions.iter().zip(best))
            .filter_map(|(partition, best)| Some((partition, best.filter(|best| best.survivor != TARGET)?)))
            .collect();
        let total_bytes = copies.iter().map(|(partition, _)| partition.size_bytes).sum();
        drop_unfinished_copies(&**disk)?;
        check_free_space(&**disk, total_bytes)?;

        let report = self.report();
        recovery_marker::write(&**disk, &format!("{PROVISIONAL}{report}"))?;
        lock_out_earlier_releases(disk, inventory, cluster)?;
        progress.begin("copying", total_bytes);
        for (partition, best) in copies {
            let from = &*self.all[best.survivor].source.disk;
            progress.count_as(partition.size_bytes, || {
                copy(from, best, &**disk, &partition.directory(), progress)
            })?;
        }
        let generations: BTreeMap<_, _> =
            inventory.partitions.iter().map(|partition| (partition.key, partition.generation)).collect();
        let directory = self.all[TARGET].directory;
        let image = inventory.image.with_all_replicas_on(inventory.node, directory, |key| generations[&key]);
        replace_metadata(disk, inventory, image)?;
        keep_copies(&**disk, &report)?;
        Ok(self.inventory)
    }
}

/// Whether an interrupted recovery of `disk` is past the point at which it reads other disks. `inventory` is that of
/// `disk` alone.
///
/// # Errors
/// The disk fails.
pub fn has_chosen_replicas(disk: &dyn Disk, inventory: &Inventory) -> Result<bool, RecoveryError> {
    let marker = recovery_marker::read(disk)?;
    Ok(marker.is_some_and(|report| !report.starts_with(PROVISIONAL) || is_committed(inventory)))
}

/// Returns the report of an interrupted recovery that is still valid. If that recovery was copying replicas, this
/// keeps or drops the copies.
pub(crate) fn resume(disk: &dyn Disk, inventory: &Inventory) -> Result<Option<String>, DiskError> {
    let Some(marker) = recovery_marker::read(disk)? else { return Ok(None) };
    match marker.strip_prefix(PROVISIONAL) {
        Some(report) if is_committed(inventory) => {
            keep_copies(disk, report).map(|()| Some(report.to_owned()))
        }
        Some(_) => drop_unfinished_copies(disk).map(|()| None),
        None => Ok(Some(marker).filter(|report| !report.is_empty())),
    }
}

fn is_committed(inventory: &Inventory) -> bool {
    inventory.image.brokers.is_empty()
}

pub(crate) fn is_unfinished_copy(disk: &dyn Disk, dir: &str) -> Result<bool, DiskError> {
    Ok(partition_of_directory(dir).is_some() && disk.list(dir)?.iter().any(|name| name == COPY_MARKER_FILE))
}

fn check_free_space(disk: &dyn Disk, copied_bytes: u64) -> Result<(), RecoveryError> {
    let needed_bytes = copied_bytes + limits::COPY_FREE_BYTES_MIN;
    match disk.available_bytes()? {
        Some(free_bytes) if copied_bytes > 0 && free_bytes < needed_bytes => Err(RecoveryError::NoSpace {
            needed_mib: needed_bytes.div_ceil(1 << 20),
            free_mib: free_bytes >> 20,
        }),
        _ => Ok(()),
    }
}

/// Durably copies the readable part of a replica to the directory `dir` of the target.
fn copy(
    from: &dyn Disk,
    replica: &Candidate,
    to: &dyn Disk,
    dir: &str,
    progress: &Progress,
) -> Result<(), LogError> {
    let source_dir = replica.data.directory();
    let frozen = Arc::new(FrozenLog::capture(from, &source_dir, &progress.done_bytes)?);
    if replica.is_corrupt() {
        // This changes only the view, and keeps the copy away from sectors that cannot be read.
        Salvage::plan(&(Arc::clone(&frozen) as Arc<dyn Disk>), &source_dir)?.discard()?;
    }
    to.create_dir(dir)?;
    to.create_or_replace(dir, COPY_MARKER_FILE)?.sync()?;
    to.sync_dir(dir)?;
    for (name, file) in frozen.files() {
        let copy = to.create_or_replace(dir, &name)?;
        while copy.len() < file.len() {
            let length = (file.len() - copy.len()).min(limits::FRAME_BYTES_MAX as u64) as usize;
            copy.append(&[file.read_at(copy.len(), length, length)?])?;
        }
        copy.sync()?;
    }
    Ok(to.sync_dir(dir)?)
}

fn keep_copies(disk: &dyn Disk, report: &str) -> Result<(), DiskError> {
    for dir in disk.list_dirs()? {
        if is_unfinished_copy(disk, &dir)? {
            disk.remove(&dir, COPY_MARKER_FILE)?;
            disk.sync_dir(&dir)?;
        }
    }
    recovery_marker::write(disk, report)
}

/// Removes the copies of an interrupted run, whose originals are on the other disks.
fn drop_unfinished_copies(disk: &dyn Disk) -> Result<(), DiskError> {
    for dir in disk.list_dirs()? {
        if is_unfinished_copy(disk, &dir)? {
            // The marker file goes last, so that a partial copy is never taken for a replica.
            let mut copied = disk.list(&dir)?.into_iter().filter(|name| name != COPY_MARKER_FILE);
            copied.try_for_each(|name| disk.remove(&dir, &name))?;
            disk.sync_dir(&dir)?;
            disk.remove_dir(&dir)?;
        }
    }
    disk.wait_for_removals();
    Ok(())
}
