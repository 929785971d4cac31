//! Searches a possibly corrupt segment file for entry headers, by their magic number.
//!
//! The header CRC covers the header's location, so a copy of a header inside a payload is not mistaken for an
//! entry.

use std::ops::ControlFlow;

use crate::disk::{DiskError, DiskFile};
use crate::entry::{ENTRY_HEADER_BYTES, ENTRY_MAGIC, EntryHeader};
use crate::limits::{SCAN_WINDOW_BYTES, TAIL_WINDOW_BYTES};
use crate::segment_header::{SEGMENT_HEADER_BYTES, SegmentId};

/// Calls `visit` with the position and contents of each valid header from byte `from` on, until it breaks.
pub(crate) fn visit_headers<B>(
    file: &dyn DiskFile,
    id: SegmentId,
    from: u64,
    mut visit: impl FnMut(u64, EntryHeader) -> ControlFlow<B>,
) -> Result<Option<B>, DiskError> {
    let mut position = from;
    while position + ENTRY_HEADER_BYTES as u64 <= file.len() {
        let rest = usize::try_from(file.len() - position).unwrap_or(usize::MAX);
        let window = file.read_at(position, rest.min(SCAN_WINDOW_BYTES), rest.min(SCAN_WINDOW_BYTES))?;
        for start in magic_positions(&window) {
            let header_position = position + start as u64;
            let Ok(header) = EntryHeader::decode(id.location(header_position), &window[start..]) else {
                continue;
            };
            if let ControlFlow::Break(value) = visit(header_position, header) {
                return Ok(Some(value));
            }
        }
        if window.len() < ENTRY_HEADER_BYTES || window.len() == rest {
            break;
        }
        // The windows overlap, so that a header that spans two of them is found.
        position += (window.len() - ENTRY_HEADER_BYTES + 1) as u64;
    }
    Ok(None)
}

/// Returns the position and header of the last entry that ends within the first `end` bytes. It searches
/// backwards, so the cost does not depend on the file size.
pub(crate) fn find_last_entry(
    file: &dyn DiskFile,
    id: SegmentId,
    end: u64,
) -> Result<Option<(u64, EntryHeader)>, DiskError> {
    let first = SEGMENT_HEADER_BYTES as u64;
    let mut to = end;
    while to > first {
        let from = to.saturating_sub(TAIL_WINDOW_BYTES).max(first);
        // Read past `to`, because a header that begins in this window may end after it.
        let length = (to + ENTRY_HEADER_BYTES as u64).min(end) - from;
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        let window = file.read_at(from, length, length)?;
        for start in magic_positions(&window).rev() {
            let header_position = from + start as u64;
            if let Ok(header) = EntryHeader::decode(id.location(header_position), &window[start..])
                && header_position + header.stored_bytes() <= end
            {
                return Ok(Some((header_position, header)));
            }
        }
        to = from;
    }
    Ok(None)
}

/// Returns the positions in `window` at which the entry magic number occurs.
fn magic_positions(window: &[u8]) -> impl DoubleEndedIterator<Item = usize> {
    window
        .windows(ENTRY_MAGIC.len())
        .enumerate()
        .filter(|(_, bytes)| *bytes == ENTRY_MAGIC)
        .map(|(position, _)| position)
}
