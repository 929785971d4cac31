//! Parses the records of a batch without copying them. Every length is bounds-checked, because the input is
//! untrusted.

use std::ops::Range;

use bytes::Bytes;

use super::fast_path::ScannedRecord;
use super::key_fingerprint::KeyFingerprint;
use super::varint::{ByteSource, Cursor, RecordParseError};
use super::{BatchError, BatchHeader};
use crate::types::Offset;

/// A record with its absolute offset and timestamp.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub offset: Offset,
    /// In milliseconds since the Unix epoch.
    pub timestamp: i64,
    pub key: Option<Bytes>,
    /// `None` is a tombstone, which deletes the key on a compacted topic.
    pub value: Option<Bytes>,
    pub headers: Headers,
}

/// The fields of a record that compaction needs to decide whether to keep it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordParts {
    pub offset: Offset,
    /// In milliseconds since the Unix epoch.
    pub timestamp: i64,
    pub key: Option<KeyFingerprint>,
    /// Whether the value is null, which deletes the key on a compacted topic.
    pub is_tombstone: bool,
}

/// The headers of a record. They are decoded lazily, because a `Vec` would expand a 2-byte header to about 60
/// bytes.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Headers {
    bytes: Bytes,
    count: i32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordHeader {
    /// Several headers of a record may have the same key.
    pub key: Bytes,
    pub value: Option<Bytes>,
}

impl Headers {
    pub const fn len(&self) -> usize {
        self.count as usize
    }

    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Iterates over the headers in order.
    pub fn iter(&self) -> impl Iterator<Item = RecordHeader> {
        let mut position = 0;
        (0..self.count).map_while(move |_| {
            let mut cursor = Cursor::new(&self.bytes, position);
            let (key, value) = parse_record_header(&mut cursor).ok()?;
            position = cursor.position();
            Some(RecordHeader {
                key: self.bytes.slice(key),
                value: value.map(|value| self.bytes.slice(value)),
            })
        })
    }
}

/// An iterator over the records of one batch. It ends after the first error.
#[derive(Clone, Debug)]
pub struct RecordIter {
    header: BatchHeader,
    records: Bytes,
    position: usize,
    index: i32,
}

impl RecordIter {
    /// Creates an iterator over `records`, the decompressed payload of the batch with this header.
    pub(super) fn new(header: &BatchHeader, records: Bytes) -> Result<RecordIter, BatchError> {
        if header.record_count < 0 {
            return Err(BatchError::Count {
                count: header.record_count,
                last_offset_delta: header.last_offset_delta,
            });
        }
        Ok(RecordIter { header: *header, records, position: 0, index: 0 })
    }
}

impl Iterator for RecordIter {
    type Item = Result<Record, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.index >= self.header.record_count {
            return None;
        }
        let index = self.index;
        match parse_record(&mut Cursor::new(&self.records, self.position)) {
            Ok(raw) => {
                self.index += 1;
                self.position = raw.end;
                Some(Ok(raw.into_record(&self.header, &self.records)))
            }
            Err(error) => {
                self.index = self.header.record_count;
                Some(Err(BatchError::Record { index, reason: error.reason() }))
            }
        }
    }
}

/// A parsed record, with its key, value and headers as byte ranges of the decompressed payload.
pub(super) struct RawRecord {
    pub(super) end: usize,
    timestamp_delta: i64,
    pub(super) offset_delta: i32,
    pub(super) key: Option<Range<usize>>,
    value: Option<Range<usize>>,
    headers: Range<usize>,
    header_count: i32,
}

impl RawRecord {
    pub(super) const fn offset(&self, header: &BatchHeader) -> Offset {
        Offset(header.base_offset.0.saturating_add(self.offset_delta as i64))
    }

    pub(super) const fn timestamp(&self, header: &BatchHeader) -> i64 {
        match header.attributes.is_log_append_time() {
            true => header.max_timestamp,
            false => self.create_time(header),
        }
    }

    /// `bytes` is the input from which the record was parsed.
    pub(super) fn into_record(self, header: &BatchHeader, bytes: &Bytes) -> Record {
        let slice = |range: Range<usize>| bytes.slice(range);
        Record {
            offset: self.offset(header),
            timestamp: self.timestamp(header),
            key: self.key.map(slice),
            value: self.value.map(slice),
            headers: Headers { bytes: slice(self.headers), count: self.header_count },
        }
    }

    pub(super) const fn to_parts(&self, header: &BatchHeader, key: Option<KeyFingerprint>) -> RecordParts {
        let (offset, timestamp) = (self.offset(header), self.timestamp(header));
        RecordParts { offset, timestamp, key, is_tombstone: self.value.is_none() }
    }

    pub(super) const fn to_scanned(&self) -> ScannedRecord {
        ScannedRecord {
            timestamp_delta: self.timestamp_delta,
            offset_delta: self.offset_delta,
            has_key: self.key.is_some(),
            end: self.end,
        }
    }

    /// Returns the timestamp that the producer set, regardless of the batch's timestamp type.
    pub(super) const fn create_time(&self, header: &BatchHeader) -> i64 {
        header.base_timestamp.saturating_add(self.timestamp_delta)
    }
}

/// Parses the next record and advances `source` past it.
#[inline(always)]
pub(super) fn parse_record(source: &mut impl ByteSource) -> Result<RawRecord, RecordParseError> {
    let length = usize::try_from(source.varint()?).map_err(|_| RecordParseError::NegativeRecordLength)?;
    source.enter_record(length)?;
    let _attributes = source.byte()?;
    let timestamp_delta = source.varlong()?;
    let offset_delta = source.varint()?;
    let key = source.skip_key()?;
    let value = source.skip_nullable_field()?;
    let header_count = source.varint()?;
    if header_count < 0 {
        return Err(RecordParseError::NegativeHeaderCount);
    }
    let headers_start = source.position();
    for _ in 0..header_count {
        parse_record_header(source)?;
    }
    let end = source.position();
    if !source.leave_record() {
        return Err(RecordParseError::WrongLength);
    }
    let headers = headers_start..end;
    Ok(RawRecord { end, timestamp_delta, offset_delta, key, value, headers, header_count })
}

type HeaderRanges = (Range<usize>, Option<Range<usize>>);

fn parse_record_header(source: &mut impl ByteSource) -> Result<HeaderRanges, RecordParseError> {
    let key = source.skip_nullable_field()?.ok_or(RecordParseError::NoHeaderKey)?;
    Ok((key, source.skip_nullable_field()?))
}
