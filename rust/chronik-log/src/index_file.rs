//! The index file of a segment or of a file of the compacted prefix. It holds the sparse index and a summary
//! of the segment, so that recovery does not have to scan the segment.
//!
//! ```text
//! 0 magic · 8 crc of 12..length · 12 version · 16 length · 20 point count · 24 term count
//! 28 first index · 36 generation · 44 base offset · 52 previous term · 60 next index · 68 end offset · 76 size
//! 84 max timestamp · 92 first timestamp · 100 position of the last entry · 108 header of the last entry
//! 172 terms that begin in the segment: term · first index · start offset
//!     the first point of each block
//! length: the blocks, each with up to 256 points and their crc
//!     the owner: a crc of the partition's name, and its complement                  (big endian)
//! ```
//!
//! An index file is written only after all bytes that it describes are durable. It is only an optimization:
//! if it is missing or invalid, recovery scans the segment.
//!
//! An index file is trusted if the segment still has the recorded last entry header at the recorded position.
//! By Raft's Log Matching property, an entry with the same index and term is preceded by the same entries,
//! even if the log was truncated in the meantime. If the segment has grown since, recovery scans only the
//! additional bytes.
//!
//! The checksums of a segment do not cover its partition, so the index file also reveals a segment of another log: either it
//! names another owner, or it has another entry with the same index and term. Files of earlier releases have no owner.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::crc::crc32c;
use chronik_wire::types::Offset;

use crate::disk::{Disk, DiskError, DiskFile};
use crate::entry::{ENTRY_HEADER_BYTES, EntryHeader};
use crate::error::LogError;
use crate::limits::INDEX_HEAD_BYTES_MAX;
use crate::segment_header::{SegmentHeader, SegmentId, file_stem, parse_file_stem, partition_of_directory};
use crate::terms::TermStart;
use crate::{Index, Term, checksummed};

const MAGIC: [u8; 8] = *b"CHRINDEX";
const VERSION: u32 = 1;
const SUFFIX: &str = ".index";
const FIXED_BYTES: usize = 172;
const POINT_BYTES: usize = 20;
const CRC_BYTES: usize = 4;
const OWNER_BYTES: usize = 8;

/// The reason for the corruption that [`SegmentSummary::contradicts`] and [`IndexFile::has_another_owner`] find.
pub(crate) const FOREIGN_SEGMENT: &str = "the segment or its index file is from another partition";

/// Number of index points in one block of an index file. The first point of each block is kept in memory.
pub(crate) const BLOCK_POINTS: usize = 256;

/// A point of the sparse index: an entry's byte position, and the largest timestamp *before* that entry in
/// the segment. The deltas are relative to the segment's first index and base offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexPoint {
    pub(crate) index_delta: u32,
    pub(crate) offset_delta: u32,
    pub(crate) position: u32,
    pub(crate) max_timestamp_before: i64,
}

/// The metadata of a segment that its index file stores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SegmentSummary {
    pub(crate) header: SegmentHeader,
    pub(crate) next_index: Index,
    pub(crate) end_offset: Offset,
    pub(crate) size_bytes: u64,
    pub(crate) max_timestamp: i64,
    pub(crate) first_timestamp: i64,
    pub(crate) last_entry_position: u64,
    /// The encoded header of the last entry, exactly as it is stored in the segment.
    pub(crate) last_entry_header: [u8; ENTRY_HEADER_BYTES],
    /// The terms that begin in the segment.
    pub(crate) terms: Vec<TermStart>,
}

impl SegmentSummary {
    pub(crate) fn id(&self) -> SegmentId {
        SegmentId { generation: self.header.generation, first_index: self.header.first_index }
    }

    /// Whether this summary describes the whole of `file`. Only the length and the last entry header are
    /// compared.
    pub(crate) fn matches_file(&self, file: &dyn DiskFile) -> Result<bool, DiskError> {
        Ok(file.len() == self.size_bytes && self.matches_start_of_file(file)?)
    }

    /// Whether this summary describes the first `size_bytes` bytes of `file`, which may have grown since.
    pub(crate) fn matches_start_of_file(&self, file: &dyn DiskFile) -> Result<bool, DiskError> {
        if file.len() < self.size_bytes {
            return Ok(false);
        }
        let last = file.read_at(self.last_entry_position, ENTRY_HEADER_BYTES, ENTRY_HEADER_BYTES)?;
        let location = self.id().location(self.last_entry_position);
        // A repair cannot know what was synced when the entry was first written.
        let is_repaired = |header: EntryHeader| {
            header.synced_through == Index::ZERO
                && self.last_entry().is_some_and(|known| known.is_same_entry(&header))
        };
        let is_last_entry = |header: EntryHeader| {
            (header.index.next(), header.next_offset()) == (self.next_index, self.end_offset)
                && self.last_entry_position + header.stored_bytes() == self.size_bytes
        };
        Ok(EntryHeader::decode(location, &last).is_ok_and(|header| {
            is_last_entry(header)
                && (last[..ENTRY_HEADER_BYTES] == self.last_entry_header || is_repaired(header))
        }))
    }

    /// Whether `header`, which is stored at `position`, cannot be from the log that this summary was written for.
    pub(crate) fn contradicts(&self, header: &EntryHeader, position: u64) -> bool {
        header.index.next() == self.next_index
            && self.last_entry().is_some_and(|known| {
                known.term == header.term
                    && (position != self.last_entry_position || !known.is_same_entry(header))
            })
    }

    fn last_entry(&self) -> Option<EntryHeader> {
        EntryHeader::decode(self.id().location(self.last_entry_position), &self.last_entry_header).ok()
    }
}

/// Returns the name of the index file for the segment that begins at `first_index`.
pub(crate) fn file_name(generation: u64, first_index: Index) -> String {
    format!("{}{SUFFIX}", file_stem(generation, first_index))
}

/// Parses an index file's name into generation and first index. Returns `None` for any other file.
pub(crate) fn parse_file_name(name: &str) -> Option<(u64, Index)> {
    parse_file_stem(name.strip_suffix(SUFFIX)?)
}

pub(crate) fn encode(summary: &SegmentSummary, points: &[IndexPoint]) -> Bytes {
    let blocks = points.chunks(BLOCK_POINTS);
    let length = size_before_blocks(summary.terms.len(), points.len());
    let total_bytes = length + points.len() * POINT_BYTES + blocks.len() * CRC_BYTES;
    let mut out = checksummed::begin_blob(MAGIC, total_bytes);
    out.put_u32(VERSION);
    out.put_u32(length as u32);
    out.put_u32(points.len() as u32);
    out.put_u32(summary.terms.len() as u32);
    out.put_u64(summary.header.first_index.0);
    out.put_u64(summary.header.generation);
    out.put_i64(summary.header.base_offset.0);
    out.put_u64(summary.header.previous_term.0);
    out.put_u64(summary.next_index.0);
    out.put_i64(summary.end_offset.0);
    out.put_u64(summary.size_bytes);
    out.put_i64(summary.max_timestamp);
    out.put_i64(summary.first_timestamp);
    out.put_u64(summary.last_entry_position);
    out.put_slice(&summary.last_entry_header);
    summary.terms.iter().for_each(|start| start.encode(&mut out));
    points.iter().step_by(BLOCK_POINTS).for_each(|point| put_point(&mut out, point));
    debug_assert_eq!(out.len(), length);
    checksummed::fill_in_crc(&mut out);
    for block in blocks {
        let start = out.len();
        block.iter().for_each(|point| put_point(&mut out, point));
        let crc = crc32c(&out[start..]);
        out.put_u32(crc);
    }
    out.freeze()
}

/// Returns the end of the index file of a segment in `dir`. It is the same for every generation of the replica.
pub(crate) fn encode_owner(dir: &str) -> Bytes {
    let crc = crc32c(partition_of_directory(dir).as_bytes());
    [crc.to_be_bytes(), (!crc).to_be_bytes()].concat().into()
}

/// Whether the index file shows that the segment `id` in `dir` is from another log.
pub(crate) fn reveals_foreign_segment(
    disk: &Arc<dyn Disk>,
    dir: &str,
    id: SegmentId,
    segment: &dyn DiskFile,
) -> Result<bool, LogError> {
    let Some((summary, _, index)) = load(disk, dir, file_name(id.generation, id.first_index), id)? else {
        return Ok(false);
    };
    if index.has_another_owner() {
        return Ok(summary.matches_start_of_file(segment)?);
    }
    let position = summary.last_entry_position;
    let stored = segment.read_at(position, ENTRY_HEADER_BYTES, ENTRY_HEADER_BYTES).ok();
    let header = stored.and_then(|bytes| EntryHeader::decode(id.location(position), &bytes).ok());
    Ok(header.is_some_and(|header| summary.contradicts(&header, position)))
}

/// The segment's summary, the first point of each block, and the handle for reading the other points.
pub(crate) type LoadedIndex = (SegmentSummary, Vec<IndexPoint>, IndexFile);

/// Reads an index file. Returns `None` if the file is missing, unreadable, invalid or written for another
/// segment, because the caller can scan the segment instead. Only transient errors are returned.
pub(crate) fn load(
    disk: &Arc<dyn Disk>,
    dir: &str,
    name: String,
    id: SegmentId,
) -> Result<Option<LoadedIndex>, LogError> {
    match read(disk, dir, name, id).map_err(LogError::from) {
        Err(error) if !error.is_transient() => Ok(None),
        loaded => loaded,
    }
}

fn read(
    disk: &Arc<dyn Disk>,
    dir: &str,
    name: String,
    id: SegmentId,
) -> Result<Option<LoadedIndex>, DiskError> {
    let file = disk.open(dir, &name)?;
    let read = |length: usize| match file.read_at(0, length, length) {
        Err(DiskError::PastEnd { .. }) => Ok(None),
        read => read.map(Some),
    };
    let Some(fixed) = read(FIXED_BYTES)? else { return Ok(None) };
    let length = u32::from_be_bytes([fixed[16], fixed[17], fixed[18], fixed[19]]) as usize;
    if fixed[..8] != MAGIC || !(FIXED_BYTES..=INDEX_HEAD_BYTES_MAX).contains(&length) {
        return Ok(None);
    }
    let Some(head) = read(length)? else { return Ok(None) };
    let Ok((summary, first_of_blocks, points)) = decode(&head) else { return Ok(None) };
    if summary.id() != id {
        return Ok(None);
    }
    Ok(Some((
        summary,
        first_of_blocks,
        IndexFile { disk: Arc::clone(disk), dir: dir.into(), name, head_bytes: length, points },
    )))
}

fn decode(head: &Bytes) -> Result<(SegmentSummary, Vec<IndexPoint>, usize), DecodeError> {
    let mut reader = checksummed::verify_and_open("index file", MAGIC, head)?;
    let (version, _length) = (reader.read_u32()?, reader.read_u32()?);
    let (points, terms) = (reader.read_u32()? as usize, reader.read_u32()? as usize);
    if version != VERSION {
        return Err(DecodeError::unknown("index file version", version));
    }
    if head.len() != size_before_blocks(terms, points) {
        return Err(DecodeError::inconsistent("index file has inconsistent lengths"));
    }
    let (first_index, generation) = (Index(reader.read_u64()?), reader.read_u64()?);
    let (base_offset, previous_term) = (Offset(reader.read_i64()?), Term(reader.read_u64()?));
    let mut summary = SegmentSummary {
        header: SegmentHeader { first_index, base_offset, previous_term, generation },
        next_index: Index(reader.read_u64()?),
        end_offset: Offset(reader.read_i64()?),
        size_bytes: reader.read_u64()?,
        max_timestamp: reader.read_i64()?,
        first_timestamp: reader.read_i64()?,
        last_entry_position: reader.read_u64()?,
        last_entry_header: [0; ENTRY_HEADER_BYTES],
        terms: Vec::new(),
    };
    summary.last_entry_header.copy_from_slice(&reader.take(ENTRY_HEADER_BYTES)?);
    summary.terms = (0..terms).map(|_| TermStart::decode(&mut reader)).collect::<Result<_, _>>()?;
    let first_of_blocks = read_points(&mut reader, points.div_ceil(BLOCK_POINTS))?;
    Ok((summary, first_of_blocks, points))
}

fn put_point(out: &mut BytesMut, point: &IndexPoint) {
    out.put_u32(point.index_delta);
    out.put_u32(point.offset_delta);
    out.put_u32(point.position);
    out.put_i64(point.max_timestamp_before);
}

fn read_points(reader: &mut Reader, count: usize) -> Result<Vec<IndexPoint>, DecodeError> {
    let point = |_| {
        Ok(IndexPoint {
            index_delta: reader.read_u32()?,
            offset_delta: reader.read_u32()?,
            position: reader.read_u32()?,
            max_timestamp_before: reader.read_i64()?,
        })
    };
    (0..count).map(point).collect()
}

/// Returns the size of the part of an index file that precedes the first block.
fn size_before_blocks(terms: usize, points: usize) -> usize {
    FIXED_BYTES + terms * TermStart::BYTES + points.div_ceil(BLOCK_POINTS) * POINT_BYTES
}

/// A handle for reading index points from an index file. It opens the file for each read, so it holds no file
/// descriptor.
#[derive(Debug)]
pub(crate) struct IndexFile {
    disk: Arc<dyn Disk>,
    dir: Box<str>,
    name: String,
    head_bytes: usize,
    points: usize,
}

impl IndexFile {
    /// Creates a handle for the file `name`, which [`encode`] produced from `summary` and `points` index
    /// points.
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        dir: &str,
        name: String,
        summary: &SegmentSummary,
        points: usize,
    ) -> IndexFile {
        IndexFile {
            disk,
            dir: dir.into(),
            name,
            head_bytes: size_before_blocks(summary.terms.len(), points),
            points,
        }
    }

    /// Whether the file was written for another partition.
    pub(crate) fn has_another_owner(&self) -> bool {
        let position =
            self.head_bytes + self.points * POINT_BYTES + self.points.div_ceil(BLOCK_POINTS) * CRC_BYTES;
        let file = self.disk.open(&self.dir, &self.name);
        file.and_then(|file| file.read_at(position as u64, OWNER_BYTES, OWNER_BYTES)).is_ok_and(|owner| {
            let (crc, complement) = owner[..OWNER_BYTES].split_at(CRC_BYTES);
            crc.iter().zip(complement).all(|(byte, other)| *byte == !*other)
                && owner[..OWNER_BYTES] != encode_owner(&self.dir)
        })
    }

    /// Reads all blocks. Returns `None` if one of them is corrupt or unreadable.
    pub(crate) fn read_all_points(&self) -> Option<Vec<IndexPoint>> {
        let mut points = Vec::with_capacity(self.points);
        for number in 0..self.points.div_ceil(BLOCK_POINTS) {
            points.extend(self.read_block(number)?);
        }
        Some(points)
    }

    /// Reads the points of one block. Returns `None` if the block is corrupt or unreadable.
    pub(crate) fn read_block(&self, number: usize) -> Option<Vec<IndexPoint>> {
        let first_point = number * BLOCK_POINTS;
        let points = self.points.checked_sub(first_point)?.min(BLOCK_POINTS);
        let position = self.head_bytes + first_point * POINT_BYTES + number * CRC_BYTES;
        let length = points * POINT_BYTES;
        let file = self.disk.open(&self.dir, &self.name).ok()?;
        let bytes = file.read_at(position as u64, length + CRC_BYTES, length + CRC_BYTES).ok()?;
        let crc = crc32c(&bytes[..length]);
        let mut reader = Reader::new(bytes);
        let read = read_points(&mut reader, points).ok()?;
        (reader.read_u32() == Ok(crc)).then_some(read)
    }
}
