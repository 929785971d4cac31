//! The file `node/scrub`, which lets a pass of scrubbing continue after a restart. It is not synced, because its loss
//! only repeats work.

use bytes::BufMut;

use crate::disk::{Disk, DiskError};
use crate::limits::LABEL_BYTES_MAX;
use crate::{Index, checksummed};

const DIR: &str = "node";
const FILE: &str = "scrub";
const MAGIC: [u8; 8] = *b"CHRSCRB1";

/// A replica's directory, and the first index of the next segment to verify in it.
pub type ScrubPosition = (String, Index);

/// Returns the position of an unfinished pass.
pub fn read(disk: &dyn Disk) -> Option<ScrubPosition> {
    let file = disk.open(DIR, FILE).ok().filter(|file| !file.is_empty())?;
    let length = file.len().min(LABEL_BYTES_MAX) as usize;
    let mut reader =
        checksummed::verify_and_open("scrub position", MAGIC, &file.read_at(0, length, length).ok()?).ok()?;
    let index = Index(reader.read_u64().ok()?);
    Some((String::from_utf8(reader.take(reader.remaining()).ok()?.to_vec()).ok()?, index))
}

/// Stores the position, or `None` at the end of a pass.
///
/// # Errors
/// The disk fails.
pub fn write(disk: &dyn Disk, position: Option<&ScrubPosition>) -> Result<(), DiskError> {
    let Some((dir, index)) = position else { return disk.remove(DIR, FILE) };
    let mut blob = checksummed::begin_blob(MAGIC, dir.len());
    blob.put_u64(index.0);
    blob.put_slice(dir.as_bytes());
    checksummed::fill_in_crc(&mut blob);
    disk.create_or_replace(DIR, FILE)?.append(&[blob.freeze()]).map(drop)
}
