//! The file in a replica's directory that describes its topic. It is read only if the metadata log is lost.
//!
//! The content is opaque here. It is not synced, because its owner writes it again at the next start if it is invalid.

use bytes::{BufMut, Bytes};

use crate::checksummed;
use crate::disk::{Disk, DiskError};
use crate::error::LogError;
use crate::limits::LABEL_BYTES_MAX;
use crate::state::STATE_FILE;

pub(crate) const LABEL_FILE: &str = "topic";
const MAGIC: [u8; 8] = *b"CHRTOPC1";

/// Returns the label of the log in `dir`, or `None` if it is missing or corrupt.
///
/// # Errors
/// The disk fails.
pub fn read(disk: &dyn Disk, dir: &str) -> Result<Option<Bytes>, LogError> {
    let bytes = disk.open(dir, LABEL_FILE).and_then(|file| match file.len().min(LABEL_BYTES_MAX) as usize {
        0 => Ok(Bytes::new()),
        length => file.read_at(0, length, length),
    });
    match bytes.map_err(LogError::from) {
        Ok(bytes) => {
            let body = checksummed::verify_and_open("topic label", MAGIC, &bytes).ok();
            Ok(body.and_then(|mut reader| reader.take(reader.remaining()).ok()))
        }
        Err(error) if error.corrupt_file().is_some() => Ok(None),
        Err(error) => Err(error),
    }
}

/// Replaces the label of the log in `dir`. A directory that has lost its log gets none.
///
/// # Errors
/// The disk fails.
pub fn write(disk: &dyn Disk, dir: &str, content: &[u8]) -> Result<(), DiskError> {
    if !disk.list(dir)?.iter().any(|name| name == STATE_FILE) {
        return Ok(());
    }
    let mut blob = checksummed::begin_blob(MAGIC, content.len());
    blob.put_slice(content);
    checksummed::fill_in_crc(&mut blob);
    disk.create_or_replace(dir, LABEL_FILE)?.append(&[blob.freeze()]).map(drop)
}
