//! The appends to one segment that are only in memory. This module performs no I/O.

use std::ops::Range;

use bytes::Bytes;

/// Consecutive bytes at the end of a file. They share their memory with the log's tail cache.
#[derive(Debug, Default)]
pub(super) struct Unwritten {
    /// The position of the first byte.
    start: u64,
    chunks: Vec<Bytes>,
    bytes: usize,
}

impl Unwritten {
    /// Returns the positions of the bytes in the file, or `None` if there are no bytes.
    pub(super) fn range(&self) -> Option<Range<u64>> {
        (self.bytes > 0).then(|| self.start..self.start + self.bytes as u64)
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds chunks at `position`, which must follow any earlier ones.
    pub(super) fn push(&mut self, position: u64, chunks: &[Bytes]) {
        self.start = position - self.bytes as u64;
        self.bytes += total_bytes(chunks);
        self.chunks.extend_from_slice(chunks);
    }

    /// Returns those of the bytes in `range` that are in memory.
    pub(super) fn slice(&self, range: Range<u64>) -> Vec<Bytes> {
        let mut position = self.start;
        let clip = |chunk: &Bytes| {
            let within = |at: u64| at.saturating_sub(position).min(chunk.len() as u64) as usize;
            let (from, to) = (within(range.start), within(range.end));
            position += chunk.len() as u64;
            (from < to).then(|| chunk.slice(from..to))
        };
        self.chunks.iter().filter_map(clip).collect()
    }

    /// Drops the bytes before `position`, and returns their number.
    pub(super) fn drop_before(&mut self, position: u64) -> usize {
        let chunks = self.slice(position..u64::MAX);
        let dropped = self.bytes - total_bytes(&chunks);
        *self = Unwritten { start: self.start + dropped as u64, bytes: self.bytes - dropped, chunks };
        dropped
    }
}

pub(super) fn total_bytes(chunks: &[Bytes]) -> usize {
    chunks.iter().map(Bytes::len).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_range_has_its_bytes_after_any_prefix_is_dropped() {
        let file = b"..........abcdefgh";
        for dropped_to in 8..=18 {
            let mut unwritten = Unwritten::default();
            unwritten.push(10, &["abc".into(), "d".into()]);
            unwritten.push(14, &["efgh".into()]);
            let start = dropped_to.max(10);
            assert_eq!(unwritten.drop_before(dropped_to as u64), start - 10);
            assert_eq!(unwritten.range(), (start < 18).then_some(start as u64..18));
            for (from, to) in (0..=18).flat_map(|from| (from..=18).map(move |to| (from, to))) {
                let expected = &file[from.max(start)..to.max(start)];
                assert_eq!(unwritten.slice(from as u64..to as u64).concat(), expected);
            }
        }
    }
}
