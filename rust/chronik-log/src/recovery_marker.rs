//! The file `node/recovering`, which exists while `chronik-server recover` or `restore` changes a data directory.
//!
//! A node must not start on such a directory, because some of its logs may belong to the old cluster and others to
//! the new one. The file holds the report for the operator, and becomes `node/recovered` at the end.

use bytes::Bytes;

use crate::disk::{Disk, DiskError};
use crate::limits::RECOVERY_REPORT_BYTES_MAX;

const DIR: &str = "node";
const FILE: &str = "recovering";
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

/// Creates or replaces the marker, atomically and durably.
///
/// # Errors
/// The disk fails.
pub fn write(disk: &dyn Disk, text: &str) -> Result<(), DiskError> {
    disk.create_dir(DIR)?;
    let file = disk.create_or_replace(DIR, TEMPORARY_FILE)?;
    file.append(&[Bytes::copy_from_slice(text.as_bytes())])?;
    file.sync()?;
    disk.rename(DIR, TEMPORARY_FILE, FILE)?;
    disk.sync_dir(DIR)
}

/// Whether a recovery or restore has made this disk's cluster.
///
/// # Errors
/// The disk fails.
pub fn is_finished(disk: &dyn Disk) -> Result<bool, DiskError> {
    Ok(disk.list(DIR)?.iter().any(|name| name == FINISHED_FILE))
}

/// Durably allows a node to start.
///
/// # Errors
/// The disk fails.
pub fn finish(disk: &dyn Disk) -> Result<(), DiskError> {
    disk.rename(DIR, FILE, FINISHED_FILE)?;
    disk.sync_dir(DIR)
}
