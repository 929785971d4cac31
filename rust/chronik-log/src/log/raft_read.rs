//! Raft reads from the segments: a range of entries, up to a size limit.

use std::ops::ControlFlow;

use super::dir::LogDir;
use super::segments::Segments;
use super::walk::EntryFiles;
use crate::Index;
use crate::entry::Entry;
use crate::error::LogError;

/// The number of bytes that a read may still return. The first entry is accepted regardless of its size.
pub(super) struct ByteBudget {
    remaining_bytes: u64,
    is_first: bool,
}

impl ByteBudget {
    pub(super) fn new(remaining_bytes: u64) -> ByteBudget {
        ByteBudget { remaining_bytes, is_first: true }
    }

    pub(super) fn try_consume(&mut self, bytes: usize) -> bool {
        let bytes = bytes as u64;
        let fits = self.is_first || bytes <= self.remaining_bytes;
        self.is_first = false;
        self.remaining_bytes = self.remaining_bytes.saturating_sub(bytes);
        fits
    }
}

/// Appends the entries `low..high` from the segments to `found`. Returns false if the budget ran out first.
pub(super) fn read_entries(
    segments: &Segments,
    low: Index,
    high: Index,
    budget: &mut ByteBudget,
    found: &mut Vec<Entry>,
    dir: &LogDir,
) -> Result<bool, LogError> {
    let ordinal = segments.ordinal_of_index(low);
    let Some(segment) = segments.segment(ordinal) else { return Ok(true) };
    let position = segment.position_before_index(low);
    let mut expected_bytes = usize::try_from(budget.remaining_bytes).unwrap_or(usize::MAX);
    if high < segment.next_index {
        expected_bytes =
            expected_bytes.min(segment.position_before_index(high).saturating_sub(position) as usize);
    }
    let is_exhausted = segments.walk(ordinal, position, expected_bytes, dir, |entry| {
        if entry.header.index >= high {
            return Ok(ControlFlow::Break(false));
        }
        if entry.header.index >= low {
            if !budget.try_consume(entry.header.data_length as usize) {
                return Ok(ControlFlow::Break(true));
            }
            found.push(entry.header.into_entry(entry.read_data()?));
        }
        Ok(ControlFlow::Continue(()))
    });
    match is_exhausted {
        // The walk ends at the next header, whose corruption must not keep these entries from repairing a peer.
        Err(LogError::Corrupt { .. }) if found.last().is_some_and(|last| last.index.next() == high) => {
            Ok(true)
        }
        is_exhausted => Ok(is_exhausted? != Some(true)),
    }
}
