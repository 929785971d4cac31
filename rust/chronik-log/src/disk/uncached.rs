//! Reads that bypass the operating system's page cache. A cached page would hide corruption on the device,
//! and reading all data through the cache would evict the pages that clients need.
//!
//! They use `O_DIRECT` on Linux. Other systems, and file systems that reject the flag, get a normal read.

use std::fs::File;
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;

use bytes::Bytes;

use super::DiskError;
use super::open_files::retry_if_out_of_descriptors;
use super::platform::read_direct;
use super::reading::read_file;

/// Works like [`read_file`]. The file is open only during the call, because a log must copy a segment that is
/// open elsewhere before it can truncate it.
pub(super) fn read(
    path: &Path,
    length: u64,
    position: u64,
    requested: RangeInclusive<usize>,
) -> Result<Bytes, DiskError> {
    let available = usize::try_from(length.saturating_sub(position)).unwrap_or(usize::MAX);
    let (at_least, at_most) = (*requested.start(), *requested.end());
    match retry_if_out_of_descriptors(|| read_direct(path, position, at_least.max(at_most).min(available))) {
        Ok(bytes) if bytes.len() >= at_least => return Ok(bytes),
        // The normal read completes a short read, or reports the end of the file.
        Ok(_) => {}
        Err(error) if matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported) => {}
        Err(error) => return Err(DiskError::from_io("read", path, error)),
    }
    let file = retry_if_out_of_descriptors(|| File::open(path));
    let file = file.map_err(|source| DiskError::from_io("open", path, source))?;
    read_file(&file, path, length, position, requested)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unaligned_ranges_are_read_exactly() {
        let content: Vec<u8> = (0..10_000_u32).map(|at| (at % 251) as u8).collect();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), &content).unwrap();
        for (position, length) in [(0, 0), (0, 10_000), (1, 1), (4_095, 2), (4_096, 4_096), (9_999, 1)] {
            let bytes = read(file.path(), 10_000, position as u64, length..=length).unwrap();
            assert_eq!(bytes, content[position..position + length]);
        }
        // The second length is that of a file that was truncated after it was opened.
        for length in [10_000, 20_000] {
            assert!(matches!(read(file.path(), length, 9_999, 2..=2), Err(DiskError::PastEnd { .. })));
        }
    }
}
