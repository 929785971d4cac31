//! The sparse index of a segment, which has a point with an entry's byte position every few kilobytes.
//!
//! All points are in memory until the closed segment's index file is written. After that, memory keeps one in
//! every [`BLOCK_POINTS`], and the others are read from the file on demand. This module does not depend on
//! the entry format.

use crate::index_file::{BLOCK_POINTS, IndexFile, IndexPoint};

/// The index of one segment.
#[derive(Debug, Default)]
pub(crate) struct SparseIndex {
    points: Vec<IndexPoint>,
    /// If set, this index file has all points, and `points` has only the first of every [`BLOCK_POINTS`].
    file: Option<IndexFile>,
}

impl SparseIndex {
    /// Creates the index of a closed segment. `file` has all points, and `first_of_blocks` stay in memory.
    pub(crate) fn backed_by_file(first_of_blocks: Vec<IndexPoint>, file: IndexFile) -> SparseIndex {
        SparseIndex { points: first_of_blocks, file: Some(file) }
    }

    /// Reads all points of `file` into memory, for a segment that may get more entries. Returns `None` if
    /// they cannot be read.
    pub(crate) fn load_into_memory(file: &IndexFile) -> Option<SparseIndex> {
        Some(SparseIndex { points: file.read_all_points()?, file: None })
    }

    /// Whether an entry at `position` is the first, or at least `interval_bytes` after the last point.
    pub(crate) fn needs_point_at(&self, position: u64, interval_bytes: u32) -> bool {
        let last = self.points.last().map(|point| u64::from(point.position));
        last.is_none_or(|last| position - last >= u64::from(interval_bytes))
    }

    pub(crate) fn push(&mut self, point: IndexPoint) {
        debug_assert!(self.file.is_none(), "cannot add a point to an offloaded index");
        if self.points.is_empty() {
            self.points.reserve_exact(1);
        }
        self.points.push(point);
    }

    /// Returns all points, or `None` if they have been offloaded to the index file.
    pub(crate) fn all_points(&self) -> Option<&[IndexPoint]> {
        if self.file.is_none() { Some(&self.points) } else { None }
    }

    /// Whether the points have been offloaded to the index file.
    pub(crate) fn is_backed_by_file(&self) -> bool {
        self.file.is_some()
    }

    /// Keeps only the first point of each block in memory. `file` must have all points.
    pub(crate) fn offload_to(&mut self, file: IndexFile) {
        self.points = self.points.iter().copied().step_by(BLOCK_POINTS).collect();
        self.file = Some(file);
    }

    /// Returns the last point that satisfies `precedes`. The predicate must be true up to some point and
    /// false after it.
    pub(crate) fn find_last(&self, precedes: impl Fn(&IndexPoint) -> bool) -> Option<IndexPoint> {
        let last = |points: &[IndexPoint]| {
            let count = points.partition_point(&precedes);
            count.checked_sub(1).map(|at| (at, points[at]))
        };
        let (at, point) = last(&self.points)?;
        // If the block is unreadable, its first point is used, which only lengthens the scan of the segment.
        let block = self.file.as_ref().and_then(|file| file.read_block(at));
        Some(block.and_then(|block| last(&block)).map_or(point, |(_, point)| point))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::disk::{Disk, MemDisk};
    use crate::index_file::{self, SegmentSummary};
    use crate::segment_header::{SegmentHeader, SegmentId};
    use crate::terms::TermStart;
    use crate::{Index, Offset, Term};

    const POINTS: u32 = 1_000;

    fn summary() -> SegmentSummary {
        SegmentSummary {
            header: SegmentHeader {
                first_index: Index(9),
                base_offset: Offset(40),
                previous_term: Term(2),
                generation: 1,
            },
            next_index: Index(90),
            end_offset: Offset(400),
            size_bytes: 4_000_000,
            max_timestamp: 7,
            first_timestamp: 6,
            last_entry_position: 3_999_000,
            last_entry_header: [5; 64],
            terms: vec![],
        }
    }

    #[test]
    fn index_file_format_is_stable() {
        let start = TermStart { term: Term(3), first_index: Index(11), start_offset: Offset(44) };
        let summary = SegmentSummary { terms: vec![start], ..summary() };
        let bytes = index_file::encode(&summary, &all_points()[..2]);
        assert_eq!(bytes[..12], *b"CHRINDEX\x16f\xe5y", "the on-disk format must not change");
        assert_eq!(bytes[bytes.len() - 4..], *b"g\xd7kP", "the crc of the points");
    }

    #[test]
    fn offloaded_points_are_read_from_the_index_file() {
        let disk = MemDisk::new();
        disk.create_dir("p").unwrap();
        let mut index = SparseIndex::default();
        all_points().into_iter().for_each(|point| index.push(point));
        let summary = summary();
        let SegmentId { generation, first_index } = summary.id();
        let name = index_file::file_name(generation, first_index);
        let bytes = index_file::encode(&summary, index.all_points().unwrap());
        disk.create("p", &name).unwrap().append(&[bytes]).unwrap();
        let disk: Arc<dyn Disk> = Arc::new(disk.clone());
        index.offload_to(IndexFile::new(Arc::clone(&disk), "p", name.clone(), &summary, POINTS as usize));
        assert_eq!(index.points.len(), 4, "one point per block stays in memory");
        let (read, first_of_blocks, file) =
            index_file::load(&disk, "p", name.clone(), summary.id()).unwrap().unwrap();
        assert_eq!(read, summary);

        for index in [index, SparseIndex::backed_by_file(first_of_blocks, file)] {
            let last =
                |offset: u32| index.find_last(|point| point.offset_delta <= offset).unwrap().index_delta;
            for offset in 0..10 * POINTS {
                assert_eq!(last(offset), offset / 10);
            }
            assert_eq!(index.find_last(|_| false), None);
            disk.open("p", &name).unwrap().write_at(6_000, &[0; 40]).unwrap();
            assert_eq!(last(2_570), 256, "a corrupt block falls back to its first point");
            assert_eq!(last(9_990), 999, "other blocks are unaffected");
            disk.open("p", &name).unwrap().truncate(0).unwrap();
            let bytes = index_file::encode(&summary, &all_points());
            disk.open("p", &name).unwrap().append(&[bytes]).unwrap();
        }
    }

    fn all_points() -> Vec<IndexPoint> {
        let point = |at| IndexPoint {
            index_delta: at,
            offset_delta: 10 * at,
            position: 4_000 * at,
            max_timestamp_before: i64::from(at),
        };
        (0..POINTS).map(point).collect()
    }
}
