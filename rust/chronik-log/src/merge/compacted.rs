//! Combines the copies of a compacted file, which has the same bytes on all replicas.

use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::crc::crc32c_append;

use super::scan::if_valid;
use crate::disk::{DerivedFile, DiskError, DiskFile};
use crate::limits::SCAN_WINDOW_BYTES;
use crate::reader::{ReadFault, SegmentReader};
use crate::segment_header::{SEGMENT_HEADER_BYTES, SegmentHeader, SegmentId};

/// Returns the file with this `length` and `crc`, unless one of its entries is corrupt in all `copies`.
pub(super) fn merge(
    copies: &[Arc<dyn DiskFile>],
    id: SegmentId,
    length: u64,
    crc: u32,
) -> Result<Option<Arc<dyn DiskFile>>, DiskError> {
    let (mut parts, mut position, mut found_crc, mut failures) = (Vec::new(), 0, 0, 0);
    for copy in copies.iter().cycle() {
        let (start, mut reader) =
            (position, SegmentReader::new(Arc::clone(copy), id, length, SCAN_WINDOW_BYTES));
        while let Some(bytes) = if_valid(read_verified(&mut reader, position))? {
            (position, found_crc) = (position + bytes.len() as u64, crc32c_append(found_crc, &bytes));
        }
        parts.push((start..position, Arc::clone(copy)));
        failures = if position == start { failures + 1 } else { 0 };
        if failures == copies.len() {
            break;
        }
    }
    let read = move |from: u64, count: usize| {
        let mut bytes = Vec::with_capacity(count);
        for (range, copy) in &parts {
            let start = range.start.max(from);
            if let part @ 1.. = range.end.min(from + count as u64).saturating_sub(start) as usize {
                bytes.extend_from_slice(&copy.read_at(start, part, part)?);
            }
        }
        Ok(bytes.into())
    };
    let file = DerivedFile { path: format!("{copies:?}"), length, read };
    Ok(((position, found_crc) == (length, crc)).then(|| Arc::new(file) as _))
}

/// Returns the stored bytes of the file header or the entry at `position`.
fn read_verified(reader: &mut SegmentReader, position: u64) -> Result<Bytes, ReadFault> {
    if position == 0 {
        let bytes = reader.read_bytes(0, SEGMENT_HEADER_BYTES)?;
        return SegmentHeader::decode(&bytes).map(|_| bytes).map_err(ReadFault::Corrupt);
    }
    let header = reader.read_header(position)?.ok_or(ReadFault::Corrupt("the file has no further entry"))?;
    let bytes = reader.read_bytes(position, header.stored_bytes() as usize)?;
    reader.read_data(position, &header).map(|_| bytes)
}
