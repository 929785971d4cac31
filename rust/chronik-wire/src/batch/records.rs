//! The records within a batch, walked without copying and without trusting a single length.

use std::ops::Range;

use bytes::Bytes;

use super::fast_path::ScannedRecord;
use super::varint::{ByteSource, Cursor, RecordParseError};
use super::{BatchError, BatchHeader, RecordParts};
use crate::types::Offset;

/// One record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The record's offset.
    pub offset: Offset,
    /// Its timestamp in milliseconds.
    pub timestamp: i64,
    /// Its key.
    pub key: Option<Bytes>,
    /// Its value; null deletes the key on a compacted topic.
    pub value: Option<Bytes>,
    /// Its headers.
    pub headers: Headers,
}

/// A record's headers, decoded when iterated: a list would let two bytes grow to sixty.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Headers {
    bytes: Bytes,
    count: i32,
}

/// One header of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordHeader {
    /// The key, which may occur more than once.
    pub key: Bytes,
    /// The value.
    pub value: Option<Bytes>,
}

impl Headers {
    /// Number of headers.
    pub const fn len(&self) -> usize {
        self.count as usize
    }

    /// Whether there are none.
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The headers in order.
    pub fn iter(&self) -> impl Iterator<Item = RecordHeader> {
        let mut position = 0;
        (0..self.count).map_while(move |_| {
            let mut cursor = Cursor::new(&self.bytes, position);
            let (key, value) = parse_header(&mut cursor).ok()?;
            position = cursor.position();
            Some(RecordHeader {
                key: self.bytes.slice(key),
                value: value.map(|value| self.bytes.slice(value)),
            })
        })
    }
}

/// The records of one batch in order. After an error it ends.
#[derive(Clone, Debug)]
pub struct RecordIter {
    header: BatchHeader,
    records: Bytes,
    position: usize,
    index: i32,
}

impl RecordIter {
    /// Walks `records`, the plain bytes behind the header of a batch.
    pub(super) fn new(header: &BatchHeader, records: Bytes) -> Result<RecordIter, BatchError> {
        if header.record_count < 0 {
            return Err(BatchError::Count {
                count: header.record_count,
                last_offset_delta: header.last_offset_delta,
            });
        }
        Ok(RecordIter { header: *header, records, position: 0, index: 0 })
    }

    fn to_record(&self, raw: RawRecord) -> Record {
        let header = &self.header;
        let slice = |range: Range<usize>| self.records.slice(range);
        Record {
            offset: raw.offset(header),
            timestamp: raw.timestamp(header),
            key: raw.key.map(slice),
            value: raw.value.map(slice),
            headers: Headers { bytes: slice(raw.headers), count: raw.header_count },
        }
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
                Some(Ok(self.to_record(raw)))
            }
            Err(error) => {
                self.index = self.header.record_count;
                Some(Err(BatchError::Record { index, reason: error.reason() }))
            }
        }
    }
}

/// Calls `visit` for every record in `payload`, the bytes behind `header`, with the place of its bytes.
pub(super) fn for_each_record(
    header: &BatchHeader,
    payload: &[u8],
    mut visit: impl FnMut(RecordParts<'_>, Range<usize>),
) -> Result<(), BatchError> {
    let mut cursor = Cursor::new(payload, 0);
    for index in 0..header.record_count {
        let from = cursor.position();
        let raw = parse_record(&mut cursor)
            .map_err(|error| BatchError::Record { index, reason: error.reason() })?;
        let parts = RecordParts {
            offset: raw.offset(header),
            timestamp: raw.timestamp(header),
            key: raw.key.and_then(|key| payload.get(key)),
            is_tombstone: raw.value.is_none(),
        };
        visit(parts, from..raw.end);
    }
    Ok(())
}

/// Where the parts of a record are.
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

    pub(super) const fn to_scanned(&self) -> ScannedRecord {
        ScannedRecord {
            timestamp_delta: self.timestamp_delta,
            offset_delta: self.offset_delta,
            has_key: self.key.is_some(),
            end: self.end,
        }
    }

    /// The producer's timestamp, whosever the header says it is.
    pub(super) const fn create_time(&self, header: &BatchHeader) -> i64 {
        header.base_timestamp.saturating_add(self.timestamp_delta)
    }
}

/// Passes over the next record.
#[inline(always)]
pub(super) fn parse_record(source: &mut impl ByteSource) -> Result<RawRecord, RecordParseError> {
    let length = usize::try_from(source.varint()?).map_err(|_| RecordParseError::NegativeRecordLength)?;
    source.enter_record(length)?;
    let _attributes = source.byte()?;
    let timestamp_delta = source.varlong()?;
    let offset_delta = source.varint()?;
    let key = source.nullable_range()?;
    let value = source.nullable_range()?;
    let header_count = source.varint()?;
    if header_count < 0 {
        return Err(RecordParseError::NegativeHeaderCount);
    }
    let headers_start = source.position();
    for _ in 0..header_count {
        parse_header(source)?;
    }
    let end = source.position();
    if !source.leave_record() {
        return Err(RecordParseError::WrongLength);
    }
    let headers = headers_start..end;
    Ok(RawRecord { end, timestamp_delta, offset_delta, key, value, headers, header_count })
}

type HeaderRanges = (Range<usize>, Option<Range<usize>>);

fn parse_header(source: &mut impl ByteSource) -> Result<HeaderRanges, RecordParseError> {
    let key = source.nullable_range()?.ok_or(RecordParseError::NoHeaderKey)?;
    Ok((key, source.nullable_range()?))
}
