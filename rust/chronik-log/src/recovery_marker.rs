//! The file `node/recovering`, which exists while `chronik-server recover` or `restore` changes a data directory.
//!
//! A node must not start on such a directory, because some of its logs may belong to the old cluster and others to
//! the new one. The marker of a restore is empty, which allows a repeated restore to delete the directory's
//! content. That of a recovery in place holds its report. At the end, the report is stored in `node/recovered`.

use bytes::Bytes;

use crate::disk::{Disk, DiskError};
use crate::limits::RECOVERY_REPORT_BYTES_MAX;

/// The directory of the marker.
pub const DIR: &str = "node";
/// The name of the marker.
pub const FILE: &str = "recovering";
const TEMPORARY_FILE: &str = "recovering.tmp";
const FINISHED_FILE: &str = "recovered";

/// Returns the text of the marker, or `None` if there is no marker.
///
/// # Errors
/// The disk fails.
pub fn read(disk: &dyn Disk) -> Result<Option<String>, DiskError> {
    if !disk.list(DIR)?.iter().any(|name| name == FILE) {
        return Ok(None);
    }
    let file = disk.open(DIR, FILE)?;
    let length = file.len().min(RECOVERY_REPORT_BYTES_MAX) as usize;
    Ok(Some(String::from_utf8_lossy(&file.read_at(0, length, length)?).into_owned()))
}

/// Whether the disk holds only what an unfinished restore has written.
///
/// # Errors
/// The disk fails.
pub fn is_restoring(disk: &dyn Disk) -> Result<bool, DiskError> {
    Ok(read(disk)?.is_some_and(|text| text.is_empty()))
}

/// Creates or replaces the marker, atomically and durably.
///
/// # Errors
/// The disk fails.
pub fn write(disk: &dyn Disk, text: &str) -> Result<(), DiskError> {
    store(disk, FILE, text)
}

fn store(disk: &dyn Disk, name: &str, text: &str) -> Result<(), DiskError> {
    disk.create_dir(DIR)?;
    let file = disk.create_or_replace(DIR, TEMPORARY_FILE)?;
    file.append(&[Bytes::copy_from_slice(text.as_bytes())])?;
    file.sync()?;
    disk.rename(DIR, TEMPORARY_FILE, name)?;
    disk.sync_dir(DIR)
}

/// Whether a recovery or restore has made this disk's cluster.
///
/// # Errors
/// The disk fails.
pub fn is_finished(disk: &dyn Disk) -> Result<bool, DiskError> {
    Ok(disk.list(DIR)?.iter().any(|name| name == FINISHED_FILE))
}

/// Durably stores the report, and allows a node to start.
///
/// # Errors
/// The disk fails.
pub fn finish(disk: &dyn Disk, report: &str) -> Result<(), DiskError> {
    store(disk, FINISHED_FILE, report)?;
    disk.remove(DIR, FILE)?;
    disk.sync_dir(DIR)
}
