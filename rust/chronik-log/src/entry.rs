//! A Raft entry and its on-disk format: a 64-byte header, followed by the unmodified payload.
//!
//! The header holds everything that a lookup needs (index, offsets, timestamp), so a lookup can skip the
//! payloads. It also holds `synced_through`, the last index that was known to be synced when the entry was
//! written. Recovery uses that index to distinguish a torn write from corruption of synced entries; see
//! `log/recovery`.
//!
//! ```text
//! 0 magic · 4 crc of location and 8..64 · 8 data crc · 12 data length · 16 index · 24 term · 32 base offset
//! 40 max timestamp · 48 synced through · 56 offset count · 60 kind · 61 fsync flag · 62..64 zero   (big endian)
//! ```
//!
//! For a record batch, the data CRC covers only the first 21 bytes. They include the batch's own CRC, which
//! covers the rest, so every byte is protected without being checksummed twice.
//!
//! The header CRC also covers the header's location (generation, segment and byte position), which is not
//! stored. A header is therefore valid only where it was written. This keeps a misdirected read, or a payload
//! that contains a copy of a segment, from being mistaken for an entry.

use bytes::{BufMut, Bytes, BytesMut};
use chronik_wire::batch::BatchHeader;
use chronik_wire::crc::crc32c;
use chronik_wire::types::Offset;

use crate::batch_header::{self, BATCH_CRC_START};
use crate::limits::ENTRY_DATA_BYTES_MAX;
use crate::{Index, Term};

/// The type of an entry's payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum EntryKind {
    /// A new leader's first entry. No payload.
    Noop = 0,
    /// A membership change; opaque to the log.
    ConfigChange = 1,
    /// Exactly one record batch, either data or a transaction marker. No other kind occupies Kafka offsets.
    Batch = 2,
    /// An internal command of the replica, such as advancing the log start offset; opaque to the log.
    Control = 3,
}

impl EntryKind {
    pub(crate) fn from_byte(byte: u8) -> Option<EntryKind> {
        match byte {
            0 => Some(EntryKind::Noop),
            1 => Some(EntryKind::ConfigChange),
            2 => Some(EntryKind::Batch),
            3 => Some(EntryKind::Control),
            _ => None,
        }
    }
}

/// One entry of the log. Cloning shares the payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Position in the Raft log.
    pub index: Index,
    /// Term of the leader that proposed it.
    pub term: Term,
    pub kind: EntryKind,
    /// For a batch, the offset of its first record. For other kinds, the log end offset when the entry was
    /// appended.
    pub base_offset: Offset,
    /// The payload. For a batch, these are the bytes that a fetch returns, including the base offset and
    /// leader epoch that the leader assigned.
    pub data: Bytes,
}

impl Entry {
    /// Creates an entry to append. A batch's base offset is read from its header. For other kinds it is
    /// [`Offset::UNKNOWN`] until [`append`](crate::PartitionLog::append) assigns it.
    pub fn new(index: Index, term: Term, kind: EntryKind, data: Bytes) -> Entry {
        let base_offset = match kind {
            EntryKind::Batch => BatchHeader::parse(&data).map_or(Offset::UNKNOWN, |batch| batch.base_offset),
            EntryKind::Noop | EntryKind::ConfigChange | EntryKind::Control => Offset::UNKNOWN,
        };
        Entry { index, term, kind, base_offset, data }
    }

    /// Returns a CRC of the whole payload. For a batch it is derived from the batch's own CRC, in constant
    /// time.
    pub fn payload_crc(&self) -> u32 {
        data_crc(self.kind, &self.data)
    }

    /// Whether a batch matches its own CRC, which covers the bytes that [`payload_crc`](Self::payload_crc) omits.
    pub fn has_intact_records(&self) -> bool {
        self.kind != EntryKind::Batch
            || BatchHeader::parse(&self.data)
                .is_ok_and(|batch| batch.crc == crc32c(&self.data[BATCH_CRC_START..]))
    }

    /// Returns the log end offset after this entry. For kinds other than a batch, it equals the base offset.
    pub fn next_offset(&self) -> Offset {
        match self.kind {
            EntryKind::Batch => {
                BatchHeader::parse(&self.data).map_or(self.base_offset, |batch| batch.next_offset())
            }
            EntryKind::Noop | EntryKind::ConfigChange | EntryKind::Control => self.base_offset,
        }
    }
}

/// Where an entry header is stored: the segment (generation and first index) and the byte position in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EntryLocation {
    pub(crate) generation: u64,
    pub(crate) first_index: Index,
    pub(crate) position: u64,
}

impl EntryLocation {
    /// Returns the CRC32C of this location followed by the header's `fields`.
    fn header_crc(self, fields: &[u8]) -> u32 {
        let mut covered = [0; LOCATION_BYTES + ENTRY_HEADER_BYTES - FIELDS_START];
        let (location, rest) = covered.split_at_mut(LOCATION_BYTES);
        location[..8].copy_from_slice(&self.generation.to_be_bytes());
        location[8..16].copy_from_slice(&self.first_index.0.to_be_bytes());
        location[16..].copy_from_slice(&self.position.to_be_bytes());
        rest.copy_from_slice(fields);
        crc32c(&covered)
    }
}

const LOCATION_BYTES: usize = 24;

/// Position of the first header byte that the header CRC covers.
const FIELDS_START: usize = 8;

pub(crate) const ENTRY_HEADER_BYTES: usize = 64;

/// The first bytes of every entry header. Recovery searches for them to find entries after invalid bytes.
pub(crate) const ENTRY_MAGIC: [u8; 4] = [0xC4, 0x0E, 0x1F, 0xE7];

/// The timestamp of an entry that is not a batch, or of a batch without timestamps.
pub(crate) const NO_TIMESTAMP: i64 = i64::MIN;

/// The header that precedes each payload in a segment file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EntryHeader {
    pub(crate) index: Index,
    pub(crate) term: Term,
    pub(crate) kind: EntryKind,
    pub(crate) base_offset: Offset,
    pub(crate) offset_count: u32,
    pub(crate) max_timestamp: i64,
    /// The last index that was known to be persisted when this entry was written.
    pub(crate) synced_through: Index,
    /// If false, the log ran without fsync, and `synced_through` only means that those entries were written.
    pub(crate) written_with_fsync: bool,
    pub(crate) data_length: u32,
    data_crc: u32,
}

impl EntryHeader {
    /// Builds the header for appending `entry` at the offset `log_end`. The error is the reason why the entry
    /// is invalid.
    pub(crate) fn for_entry(
        entry: &Entry,
        log_end: Offset,
        synced_through: Index,
    ) -> Result<EntryHeader, &'static str> {
        if entry.data.len() > ENTRY_DATA_BYTES_MAX {
            return Err("payload exceeds the maximum entry size");
        }
        let (offset_count, max_timestamp) = match entry.kind {
            EntryKind::Batch => {
                let batch = batch_header::parse_single_batch(&entry.data)?;
                if batch.base_offset != log_end || entry.base_offset != log_end {
                    return Err("base offset does not match the log end offset");
                }
                let timestamp = if batch.max_timestamp < 0 { NO_TIMESTAMP } else { batch.max_timestamp };
                (batch.last_offset_delta.unsigned_abs() + 1, timestamp)
            }
            EntryKind::Noop | EntryKind::ConfigChange | EntryKind::Control => {
                if entry.base_offset != log_end && entry.base_offset != Offset::UNKNOWN {
                    return Err("base offset does not match the log end offset");
                }
                (0, NO_TIMESTAMP)
            }
        };
        Ok(EntryHeader {
            index: entry.index,
            term: entry.term,
            kind: entry.kind,
            base_offset: log_end,
            offset_count,
            max_timestamp,
            synced_through,
            written_with_fsync: true,
            data_length: u32::try_from(entry.data.len())
                .map_err(|_| "payload exceeds the maximum entry size")?,
            data_crc: data_crc(entry.kind, &entry.data),
        })
    }

    /// Builds the header for `batch`, which is what compaction kept of the entry `original`. The header
    /// carries no sync information, so that compacted files are identical on all replicas.
    pub(crate) fn for_compacted_batch(
        original: &EntryHeader,
        batch: &Bytes,
    ) -> Result<EntryHeader, &'static str> {
        let entry = Entry {
            index: original.index,
            term: original.term,
            kind: EntryKind::Batch,
            base_offset: original.base_offset,
            data: batch.clone(),
        };
        let header = EntryHeader::for_entry(&entry, original.base_offset, Index::ZERO)?;
        if header.next_offset() != original.next_offset() {
            return Err("compacted batch covers different offsets than the original batch");
        }
        Ok(EntryHeader { written_with_fsync: false, ..header })
    }

    /// Returns the log end offset after this entry.
    pub(crate) fn next_offset(&self) -> Offset {
        Offset(self.base_offset.0.saturating_add(i64::from(self.offset_count)))
    }

    /// Returns the size of header and payload together.
    pub(crate) fn stored_bytes(&self) -> u64 {
        ENTRY_HEADER_BYTES as u64 + u64::from(self.data_length)
    }

    /// Appends the encoded header to `out`. It can be decoded only at the same `location`.
    pub(crate) fn encode(&self, location: EntryLocation, out: &mut BytesMut) {
        let start = out.len();
        out.put_slice(&ENTRY_MAGIC);
        out.put_u32(0);
        out.put_u32(self.data_crc);
        out.put_u32(self.data_length);
        out.put_u64(self.index.0);
        out.put_u64(self.term.0);
        out.put_i64(self.base_offset.0);
        out.put_i64(self.max_timestamp);
        out.put_u64(self.synced_through.0);
        out.put_u32(self.offset_count);
        out.put_u8(self.kind as u8);
        out.put_u8(u8::from(self.written_with_fsync));
        out.put_slice(&[0; 2]);
        debug_assert_eq!(out.len() - start, ENTRY_HEADER_BYTES);
        let crc = location.header_crc(&out[start + FIELDS_START..]);
        out[start + 4..start + 8].copy_from_slice(&crc.to_be_bytes());
    }

    /// Whether both headers describe the same entry, whenever they were written.
    pub(crate) fn is_same_entry(&self, other: &EntryHeader) -> bool {
        let fields = |header: &EntryHeader| {
            (header.index, header.term, header.kind, header.base_offset, header.data_length, header.data_crc)
        };
        fields(self) == fields(other)
    }

    /// Decodes a header that has one wrong bit.
    pub(crate) fn decode_with_correction(location: EntryLocation, bytes: &[u8]) -> Option<EntryHeader> {
        let decode = |candidate: &[u8]| EntryHeader::decode(location, candidate).ok();
        crate::checksummed::correct_one_bit(bytes.get(..ENTRY_HEADER_BYTES)?, decode)
    }

    /// Decodes the header that was read at `location`. Fails if the bytes are invalid or were written for
    /// another location.
    pub(crate) fn decode(location: EntryLocation, bytes: &[u8]) -> Result<EntryHeader, &'static str> {
        let Some(raw) = bytes.first_chunk::<ENTRY_HEADER_BYTES>() else {
            return Err("entry header is truncated");
        };
        if raw[..4] != ENTRY_MAGIC {
            return Err("entry magic is missing");
        }
        if u32::from_be_bytes(read_array(raw, 4)) != location.header_crc(&raw[FIELDS_START..]) {
            return Err("entry header has a CRC mismatch");
        }
        let header = EntryHeader {
            index: Index(u64::from_be_bytes(read_array(raw, 16))),
            term: Term(u64::from_be_bytes(read_array(raw, 24))),
            kind: EntryKind::from_byte(raw[60]).ok_or("entry kind is unknown")?,
            base_offset: Offset(i64::from_be_bytes(read_array(raw, 32))),
            offset_count: u32::from_be_bytes(read_array(raw, 56)),
            max_timestamp: i64::from_be_bytes(read_array(raw, 40)),
            synced_through: Index(u64::from_be_bytes(read_array(raw, 48))),
            written_with_fsync: raw[61] != 0,
            data_length: u32::from_be_bytes(read_array(raw, 12)),
            data_crc: u32::from_be_bytes(read_array(raw, 8)),
        };
        if header.data_length as usize > ENTRY_DATA_BYTES_MAX {
            return Err("entry length is out of range");
        }
        Ok(header)
    }

    /// Verifies a payload against this header, and a record batch also against its own CRC.
    pub(crate) fn verify_payload(&self, data: &[u8]) -> Result<(), &'static str> {
        self.verify_payload_start(data, data.len(), crc32c)
    }

    /// Verifies a payload of `length` bytes that begins with `start`. For a record batch, `batch_crc` gets the covered part
    /// of `start`, and returns the CRC of that part and of the rest of the payload.
    pub(crate) fn verify_payload_start(
        &self,
        start: &[u8],
        length: usize,
        batch_crc: impl FnOnce(&[u8]) -> u32,
    ) -> Result<(), &'static str> {
        if length != self.data_length as usize || data_crc(self.kind, start) != self.data_crc {
            return Err("payload has a CRC mismatch");
        }
        if self.kind == EntryKind::Batch {
            let batch = batch_header::parse_batch_start(start, length)?;
            if batch.crc != batch_crc(&start[BATCH_CRC_START..]) {
                return Err("record batch has a CRC mismatch");
            }
            if batch.base_offset != self.base_offset || batch.next_offset() != self.next_offset() {
                return Err("record batch and entry header have different offsets");
            }
        }
        Ok(())
    }

    pub(crate) fn into_entry(self, data: Bytes) -> Entry {
        Entry { index: self.index, term: self.term, kind: self.kind, base_offset: self.base_offset, data }
    }
}

/// Returns the CRC32C of a payload. For a record batch, it omits the bytes that the batch's own CRC covers.
fn data_crc(kind: EntryKind, data: &[u8]) -> u32 {
    let covered = match kind {
        EntryKind::Batch => data.get(..BATCH_CRC_START).unwrap_or(data),
        EntryKind::Noop | EntryKind::ConfigChange | EntryKind::Control => data,
    };
    crc32c(covered)
}

/// Copies `N` bytes from `position` of a header. Callers pass constant positions that are in bounds.
fn read_array<const N: usize>(raw: &[u8; ENTRY_HEADER_BYTES], position: usize) -> [u8; N] {
    let mut out = [0; N];
    out.copy_from_slice(&raw[position..position + N]);
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{batch_entry, noop};

    const LOCATION: EntryLocation = EntryLocation { generation: 2, first_index: Index(3), position: 48 };

    fn encode_header(entry: &Entry, log_end: i64) -> (EntryHeader, BytesMut) {
        let header = EntryHeader::for_entry(entry, Offset(log_end), Index(3)).unwrap();
        let mut out = BytesMut::new();
        header.encode(LOCATION, &mut out);
        (header, out)
    }

    #[test]
    fn a_header_survives_the_round_trip() {
        for (entry, log_end) in [(batch_entry(4, 2, 10, 5, b"abc"), 10), (noop(4, 2), 10)] {
            let (header, bytes) = encode_header(&entry, log_end);
            assert_eq!(EntryHeader::decode(LOCATION, &bytes).unwrap(), header);
            header.verify_payload(&entry.data).unwrap();
        }
    }

    #[test]
    fn every_flipped_bit_in_header_or_payload_is_detected() {
        let entry = batch_entry(4, 2, 10, 5, b"some records");
        let (header, bytes) = encode_header(&entry, 10);
        for bit in 0..bytes.len() * 8 {
            let mut bad = bytes.to_vec();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(EntryHeader::decode(LOCATION, &bad).is_err(), "header bit {bit}");
        }
        for bit in 0..entry.data.len() * 8 {
            let mut bad = entry.data.to_vec();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(header.verify_payload(&bad).is_err(), "payload bit {bit}");
        }
    }

    #[test]
    fn header_is_invalid_at_any_other_location() {
        let (_, bytes) = encode_header(&batch_entry(4, 2, 10, 5, b"abc"), 10);
        for location in [
            EntryLocation { generation: 1, ..LOCATION },
            EntryLocation { first_index: Index(2), ..LOCATION },
            EntryLocation { position: 49, ..LOCATION },
        ] {
            assert!(EntryHeader::decode(location, &bytes).is_err(), "{location:?}");
        }
    }

    #[test]
    fn malformed_batch_or_wrong_base_offset_is_rejected() {
        let entry = batch_entry(4, 2, 10, 5, b"");
        assert!(EntryHeader::for_entry(&entry, Offset(11), Index::ZERO).is_err());
        let not_a_batch = Entry::new(Index(1), Term(1), EntryKind::Batch, Bytes::from_static(b"short"));
        assert!(EntryHeader::for_entry(&not_a_batch, Offset(0), Index::ZERO).is_err());
    }

    #[test]
    fn only_batches_advance_the_log_end_offset() {
        assert_eq!(batch_entry(1, 1, 7, 3, b"").next_offset(), Offset(10));
        let mut entry = noop(2, 1);
        entry.base_offset = Offset(10);
        assert_eq!(entry.next_offset(), Offset(10));
    }
}
