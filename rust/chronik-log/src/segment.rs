//! The in-memory metadata of one segment, which is a file of consecutive entries: its ranges, timestamps and
//! sparse index.

use std::sync::Arc;

use chronik_wire::types::Offset;

use crate::Index;
use crate::disk::DiskFile;
use crate::entry::{EntryHeader, EntryKind, NO_TIMESTAMP};
use crate::index_file::{IndexPoint, SegmentSummary};
use crate::segment_header::{SEGMENT_HEADER_BYTES, file_stem, parse_file_stem};
use crate::sparse_index::SparseIndex;

const SUFFIX: &str = ".log";

/// The public description of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentInfo {
    /// Index of its first entry.
    pub first_index: Index,
    /// Index of its last entry.
    pub last_index: Index,
    /// The log end offset before its first entry.
    pub base_offset: Offset,
    /// The log end offset after its last entry.
    pub end_offset: Offset,
    pub size_bytes: u64,
    /// Largest batch timestamp, wall-clock milliseconds; `None` if no batch carries one.
    pub max_timestamp_ms: Option<i64>,
}

/// Returns the name of the segment file that begins at `first_index`.
pub(crate) fn file_name(generation: u64, first_index: Index) -> String {
    format!("{}{SUFFIX}", file_stem(generation, first_index))
}

/// Parses a segment's file name into generation and first index. Returns `None` for any other file.
pub(crate) fn parse_file_name(name: &str) -> Option<(u64, Index)> {
    parse_file_stem(name.strip_suffix(SUFFIX)?)
}

/// The in-memory metadata of a segment. It is kept small, because every idle partition has one.
#[derive(Debug)]
pub(crate) struct Segment {
    pub(crate) first_index: Index,
    pub(crate) next_index: Index,
    pub(crate) base_offset: Offset,
    pub(crate) end_offset: Offset,
    pub(crate) size_bytes: u64,
    /// The largest batch timestamp, or [`NO_TIMESTAMP`] if there is none.
    pub(crate) max_timestamp: i64,
    /// The largest timestamp in all earlier segments when this one was created.
    earlier_max_timestamp: i64,
    /// The largest timestamp of the first batch that has timestamps.
    first_timestamp: i64,
    pub(crate) last_entry_position: u64,
    pub(crate) index: SparseIndex,
    /// The number of leading bytes that the segment's index file describes.
    pub(crate) indexed_bytes: u64,
    /// Whether a job must verify the entries, because recovery skipped them or a read found corruption.
    pub(crate) unverified: bool,
    /// Kept open while the segment is active or needs a sync.
    pub(crate) file: Option<Arc<dyn DiskFile>>,
    /// Whether the segment has writes that no sync batch includes yet.
    pub(crate) needs_sync: bool,
}

impl Segment {
    /// Creates a segment without entries.
    pub(crate) fn new(first_index: Index, base_offset: Offset) -> Segment {
        Segment {
            first_index,
            next_index: first_index,
            base_offset,
            end_offset: base_offset,
            size_bytes: SEGMENT_HEADER_BYTES as u64,
            max_timestamp: NO_TIMESTAMP,
            earlier_max_timestamp: NO_TIMESTAMP,
            first_timestamp: NO_TIMESTAMP,
            last_entry_position: 0,
            index: SparseIndex::default(),
            indexed_bytes: 0,
            unverified: false,
            file: None,
            needs_sync: false,
        }
    }

    /// Creates an unverified segment from the summary in its index file.
    pub(crate) fn from_summary(summary: &SegmentSummary, index: SparseIndex) -> Segment {
        Segment {
            next_index: summary.next_index,
            end_offset: summary.end_offset,
            size_bytes: summary.size_bytes,
            max_timestamp: summary.max_timestamp,
            first_timestamp: summary.first_timestamp,
            last_entry_position: summary.last_entry_position,
            index,
            indexed_bytes: summary.size_bytes,
            unverified: true,
            ..Segment::new(summary.header.first_index, summary.header.base_offset)
        }
    }

    /// Returns this segment with the running maximum timestamp carried over from `previous`.
    pub(crate) fn with_previous_segment(self, previous: Option<&Segment>) -> Segment {
        let earlier_max_timestamp = previous.map_or(NO_TIMESTAMP, Segment::max_timestamp_so_far);
        Segment { earlier_max_timestamp, ..self }
    }

    /// Returns the largest timestamp in this and all earlier segments. Producers set timestamps in any order,
    /// but this value never decreases from one segment to the next, so it allows a binary search.
    pub(crate) fn max_timestamp_so_far(&self) -> i64 {
        self.max_timestamp.max(self.earlier_max_timestamp)
    }

    pub(crate) fn last_index(&self) -> Index {
        self.next_index.prev()
    }

    /// Returns the timestamp of the first batch that has one, or [`NO_TIMESTAMP`].
    pub(crate) fn first_timestamp(&self) -> i64 {
        self.first_timestamp
    }

    pub(crate) fn has_batches(&self) -> bool {
        self.end_offset > self.base_offset
    }

    /// Whether an entry may be appended when this segment has `size_bytes` bytes, given the size and time
    /// limits and the 32-bit deltas of the sparse index. An empty segment accepts any entry.
    pub(crate) fn can_append(
        &self,
        header: &EntryHeader,
        size_bytes: u64,
        limit_bytes: u64,
        limit_ms: Option<u64>,
    ) -> bool {
        if size_bytes == SEGMENT_HEADER_BYTES as u64 {
            return true;
        }
        let overflows_delta = u32::try_from(header.next_offset().0 - self.base_offset.0).is_err()
            || u32::try_from(header.index.0 - self.first_index.0).is_err();
        let too_old = limit_ms.is_some_and(|limit| {
            let has_timestamps = self.first_timestamp != NO_TIMESTAMP && header.max_timestamp != NO_TIMESTAMP;
            has_timestamps
                && header.max_timestamp.saturating_sub(self.first_timestamp)
                    > i64::try_from(limit).unwrap_or(i64::MAX)
        });
        size_bytes + header.stored_bytes() <= limit_bytes && !overflows_delta && !too_old
    }

    /// Updates the metadata and the sparse index for the next entry of the file.
    pub(crate) fn record_entry(&mut self, header: &EntryHeader, index_interval_bytes: u32) {
        assert_eq!(
            (header.index, header.base_offset),
            (self.next_index, self.end_offset),
            "entries must be contiguous"
        );
        self.record_compacted_entry(header, index_interval_bytes);
    }

    /// Like [`record_entry`](Self::record_entry), but allows gaps in indexes and offsets, as in a file of a
    /// compacted prefix.
    pub(crate) fn record_compacted_entry(&mut self, header: &EntryHeader, index_interval_bytes: u32) {
        assert!(
            header.index >= self.next_index && header.base_offset >= self.end_offset,
            "entries must ascend"
        );
        // An entry whose position or deltas exceed 32 bits gets no index point, and lookups scan from the
        // last point. Segment rolling prevents this case.
        if self.index.needs_point_at(self.size_bytes, index_interval_bytes)
            && let (Ok(position), Ok(index_delta), Ok(offset_delta)) = (
                u32::try_from(self.size_bytes),
                u32::try_from(header.index.0 - self.first_index.0),
                u32::try_from(header.base_offset.0 - self.base_offset.0),
            )
        {
            let max_timestamp_before = self.max_timestamp;
            self.index.push(IndexPoint { index_delta, offset_delta, position, max_timestamp_before });
        }
        if header.kind == EntryKind::Batch && header.max_timestamp != NO_TIMESTAMP {
            self.max_timestamp = self.max_timestamp.max(header.max_timestamp);
            if self.first_timestamp == NO_TIMESTAMP {
                self.first_timestamp = header.max_timestamp;
            }
        }
        self.last_entry_position = self.size_bytes;
        self.size_bytes += header.stored_bytes();
        self.next_index = header.index.next();
        self.end_offset = header.next_offset();
    }

    /// Returns a byte position at or before the entry at `index`.
    pub(crate) fn position_before_index(&self, index: Index) -> u64 {
        let delta = index.0.saturating_sub(self.first_index.0);
        self.find_last_point_position(|point| u64::from(point.index_delta) <= delta)
    }

    /// Returns a byte position at or before the entry that contains `offset`.
    ///
    /// Several index points may share a base offset, because only batches occupy offsets. The batch is the
    /// last entry with that base offset, so the last such point is still at or before the batch.
    pub(crate) fn position_before_offset(&self, offset: Offset) -> u64 {
        let delta = u64::try_from(offset.0.saturating_sub(self.base_offset.0)).unwrap_or(0);
        self.find_last_point_position(|point| u64::from(point.offset_delta) <= delta)
    }

    /// Returns the position of an entry that begins at or before `position`.
    pub(crate) fn entry_start_before(&self, position: u64) -> u64 {
        self.find_last_point_position(|point| u64::from(point.position) <= position)
    }

    /// Returns the position of the last indexed entry whose position and index satisfy `precedes`.
    pub(crate) fn last_indexed_position(&self, precedes: impl Fn(u64, Index) -> bool) -> u64 {
        self.find_last_point_position(|point| {
            precedes(u64::from(point.position), Index(self.first_index.0 + u64::from(point.index_delta)))
        })
    }

    /// Returns a byte position before which no batch has a timestamp of `timestamp` or later.
    pub(crate) fn position_before_timestamp(&self, timestamp: i64) -> u64 {
        self.find_last_point_position(|point| point.max_timestamp_before < timestamp)
    }

    /// Finds the last index point at or before `position`. Returns the largest timestamp before that point,
    /// and the point's position.
    pub(crate) fn max_timestamp_before(&self, position: u64) -> (i64, u64) {
        let point = self.index.find_last(|point| u64::from(point.position) <= position);
        point.map_or((NO_TIMESTAMP, SEGMENT_HEADER_BYTES as u64), |point| {
            (point.max_timestamp_before, u64::from(point.position))
        })
    }

    /// Returns the position of the last index point that satisfies `precedes`, or else that of the first
    /// entry.
    fn find_last_point_position(&self, precedes: impl Fn(&IndexPoint) -> bool) -> u64 {
        self.index.find_last(precedes).map_or(SEGMENT_HEADER_BYTES as u64, |point| u64::from(point.position))
    }

    pub(crate) fn info(&self) -> SegmentInfo {
        SegmentInfo {
            first_index: self.first_index,
            last_index: self.last_index(),
            base_offset: self.base_offset,
            end_offset: self.end_offset,
            size_bytes: self.size_bytes,
            max_timestamp_ms: (self.max_timestamp != NO_TIMESTAMP).then_some(self.max_timestamp),
        }
    }

    /// Resets the metadata to that of an empty segment, so that it can be rebuilt by scanning the file.
    pub(crate) fn reset_entries(&mut self) {
        *self = Segment {
            file: self.file.take(),
            needs_sync: self.needs_sync,
            earlier_max_timestamp: self.earlier_max_timestamp,
            ..Segment::new(self.first_index, self.base_offset)
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Term;
    use crate::segment_header::SegmentHeader;
    use crate::testing::batch_entry;

    #[test]
    fn names_and_headers_survive_the_round_trip() {
        assert_eq!(parse_file_name(&file_name(3, Index(77))), Some((3, Index(77))));
        assert_eq!(parse_file_name("state"), None);
        assert_eq!(parse_file_name("x-1.log"), None);
        let header = SegmentHeader {
            first_index: Index(5),
            base_offset: Offset(9),
            previous_term: Term(2),
            generation: 1,
        };
        let bytes = header.encode();
        assert_eq!(SegmentHeader::decode(&bytes).unwrap(), header);
        assert_eq!(bytes[..12], *b"CHRONIK\x01lS\x1fB", "the on-disk format must not change");
        for bit in 0..bytes.len() * 8 {
            let mut bad = bytes.to_vec();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(SegmentHeader::decode(&bad).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn lookups_land_at_or_before_the_entry() {
        let mut segment = Segment::new(Index(1), Offset(0));
        let mut positions = Vec::new();
        for index in 1..=50_u64 {
            let base = i64::try_from(index - 1).unwrap() * 3;
            let header =
                EntryHeader::for_entry(&batch_entry(index, 1, base, 3, &[0; 40]), Offset(base), Index::ZERO)
                    .unwrap();
            positions.push(segment.size_bytes);
            segment.record_entry(&header, 500);
        }
        for (index, position) in (1..).zip(&positions) {
            let offset = Offset(i64::try_from(index - 1).unwrap() * 3 + 1);
            let timestamp = i64::try_from(index).unwrap() * 10;
            for found in [
                segment.position_before_index(Index(index)),
                segment.position_before_offset(offset),
                segment.position_before_timestamp(timestamp),
            ] {
                assert!(
                    found <= *position && position - found < 500 + 200,
                    "entry {index}: {found} for {position}"
                );
            }
        }
        assert_eq!(segment.max_timestamp_before(0), (NO_TIMESTAMP, 48));
        assert!(segment.max_timestamp_before(u64::MAX).0 < segment.max_timestamp);
    }
}
