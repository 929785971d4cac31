//! Detects whether invalid bytes look like a torn write.
//!
//! A file system writes whole sectors, in any order, and may extend a file before the data is written. After
//! a power failure, unwritten bytes are therefore either missing at the end of the file or read as zeros up
//! to a sector boundary. Recovery decides what to do with the result; see `log/recovery`.

use crate::disk::{DiskError, DiskFile};
use crate::limits::{SCAN_WINDOW_BYTES, SECTOR_BYTES};

/// Whether the `length` bytes at `position` look partly unwritten: they extend past the end of the file, or
/// their part of some sector is all zeros.
pub(crate) fn may_be_torn(file: &dyn DiskFile, position: u64, length: u64) -> Result<bool, DiskError> {
    let end = position.saturating_add(length);
    if end > file.len() {
        return Ok(true);
    }
    let mut from = position;
    while from < end {
        // Windows end at sector boundaries, so that no sector is split between two of them.
        let boundary = from - from % SECTOR_BYTES + SCAN_WINDOW_BYTES as u64;
        let size = usize::try_from(boundary.min(end) - from).unwrap_or(SCAN_WINDOW_BYTES);
        let window = file.read_at(from, size, size)?;
        if has_lost_sector(from, &window) {
            return Ok(true);
        }
        from += size as u64;
    }
    Ok(false)
}

/// Splits `bytes`, which were read at `position`, at sector boundaries, and returns true if any part is all
/// zeros.
fn has_lost_sector(position: u64, bytes: &[u8]) -> bool {
    let to_boundary = usize::try_from(SECTOR_BYTES - position % SECTOR_BYTES).unwrap_or(usize::MAX);
    let (first, rest) = bytes.split_at(to_boundary.min(bytes.len()));
    std::iter::once(first)
        .chain(rest.chunks(SECTOR_BYTES as usize))
        .any(|chunk| !chunk.is_empty() && chunk.iter().all(|byte| *byte == 0))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::disk::{Disk, MemDisk};

    #[test]
    fn only_a_short_file_or_zeros_up_to_sector_boundaries_count_as_torn() {
        let disk = MemDisk::new();
        disk.create_dir("p").unwrap();
        let file = disk.create("p", "f").unwrap();
        let mut bytes = vec![1; 3000];
        bytes[1024..1536].fill(0);
        bytes[2000..2048].fill(0);
        bytes[2100..2500].fill(0);
        file.append(&[Bytes::from(bytes)]).unwrap();
        let is_torn = |from, to| may_be_torn(&*file, from, to - from).unwrap();
        assert!(is_torn(2900, 3001), "the file ends too early");
        assert!(!is_torn(2900, 3000) && !is_torn(0, 1024));
        assert!(is_torn(1000, 1600) && is_torn(1400, 1600), "a whole sector");
        assert!(is_torn(2000, 2060), "zeros from the start of the range to the end of its first sector");
        assert!(!is_torn(1999, 2060), "the range has a non-zero byte in that sector");
        assert!(!is_torn(2048, 2560), "the zeros do not reach a sector boundary");
    }
}
