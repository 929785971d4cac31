//! The identity of a segment: the header of its file, and the stem of its file names.
//!
//! ```text
//! 0 magic · 8 crc of 12..48 · 12 version · 16 first index · 24 base offset · 32 previous term · 40 generation
//! 48 first entry ...                                                         (big endian)
//! ```

use bytes::{BufMut, Bytes};
use chronik_wire::crc::crc32c;
use chronik_wire::types::Offset;

use crate::entry::EntryLocation;
use crate::{Index, Term, checksummed};

pub(crate) const SEGMENT_HEADER_BYTES: usize = 48;

const MAGIC: [u8; 8] = *b"CHRONIK\x01";
const VERSION: u32 = 2;

/// The header of a segment file, which records where in the log the segment begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SegmentHeader {
    pub(crate) first_index: Index,
    pub(crate) base_offset: Offset,
    pub(crate) previous_term: Term,
    pub(crate) generation: u64,
}

impl SegmentHeader {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = checksummed::begin_blob(MAGIC, SEGMENT_HEADER_BYTES);
        out.put_u32(VERSION);
        out.put_u64(self.first_index.0);
        out.put_i64(self.base_offset.0);
        out.put_u64(self.previous_term.0);
        out.put_u64(self.generation);
        checksummed::fill_in_crc(&mut out);
        out.freeze()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<SegmentHeader, &'static str> {
        let Some(raw) = bytes.first_chunk::<SEGMENT_HEADER_BYTES>() else {
            return Err("segment header is truncated");
        };
        if raw[..8] != MAGIC {
            return Err("segment magic is missing");
        }
        if raw[8..12] != crc32c(&raw[12..]).to_be_bytes() {
            return Err("segment header has a CRC mismatch");
        }
        let field = |position: usize, length: usize| {
            raw[position..position + length].iter().fold(0_u64, |value, byte| value << 8 | u64::from(*byte))
        };
        if field(12, 4) != u64::from(VERSION) {
            return Err("segment version is unknown");
        }
        Ok(SegmentHeader {
            first_index: Index(field(16, 8)),
            base_offset: Offset(i64::try_from(field(24, 8)).map_err(|_| "segment base offset is negative")?),
            previous_term: Term(field(32, 8)),
            generation: field(40, 8),
        })
    }
}

/// Identifies a segment within its log. A segment that is created after a truncation may reuse the id of a
/// removed one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SegmentId {
    pub(crate) generation: u64,
    pub(crate) first_index: Index,
}

impl SegmentId {
    /// Returns the location of byte `position` in this segment.
    pub(crate) fn location(self, position: u64) -> EntryLocation {
        EntryLocation { generation: self.generation, first_index: self.first_index, position }
    }
}

/// Returns the common part of the names of a segment's data file and index file.
pub(crate) fn file_stem(generation: u64, first_index: Index) -> String {
    format!("{generation:08x}-{:020}", first_index.0)
}

pub(crate) fn parse_file_stem(stem: &str) -> Option<(u64, Index)> {
    let (generation, first_index) = stem.split_once('-')?;
    Some((u64::from_str_radix(generation, 16).ok()?, Index(first_index.parse().ok()?)))
}

/// Removes the generation from the name of a replica's directory. That name is TOPIC-PARTITION, and then has the
/// generation unless it is 0.
pub(crate) fn partition_of_directory(dir: &str) -> &str {
    dir.match_indices('-').nth(1).map_or(dir, |(end, _)| &dir[..end])
}
