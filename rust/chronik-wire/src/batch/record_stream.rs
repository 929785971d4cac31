//! Decompresses the records of a batch one at a time, so that memory holds one record instead of the whole batch.

use std::io::{self, BufRead, Read};

use bytes::Bytes;

use super::decoders::Decompressor;
use super::records::{Record, parse_record};
use super::varint::{ByteSource, Cursor, RecordParseError};
use super::{BatchError, BatchView, Compression, HEADER_BYTES};
use crate::limits::MAX_STREAMED_BYTES;

/// The longest encoding of a record's length.
const LENGTH_BYTES_MAX: usize = 5;
/// A shorter record of an uncompressed batch is copied, so that keeping it does not keep the batch.
const SHARED_RECORD_BYTES_MIN: u64 = 64 << 10;

/// Reads the encoded records of a batch. It finds their boundaries without parsing them.
pub(super) struct EncodedRecords {
    codec: Compression,
    reader: io::Take<Decompressor>,
}

impl EncodedRecords {
    pub(super) fn new(batch: &BatchView) -> Result<EncodedRecords, BatchError> {
        let codec = batch.header().attributes.compression()?;
        let reader = codec.decompressing_reader(batch.bytes().slice(HEADER_BYTES..))?;
        Ok(EncodedRecords { codec, reader: reader.take(MAX_STREAMED_BYTES as u64) })
    }

    /// Appends the length field of the next record to `out`, and returns the number of its remaining bytes. The caller
    /// must read or skip these.
    pub(super) fn begin_record(&mut self, out: &mut Vec<u8>) -> io::Result<u64> {
        let start = out.len();
        while out.len() - start < LENGTH_BYTES_MAX && out[start..].last().is_none_or(|byte| byte & 0x80 != 0)
        {
            let mut byte = [0];
            self.reader.read_exact(&mut byte)?;
            out.extend(byte);
        }
        let invalid = |error: RecordParseError| io::Error::other(error.reason());
        let length = Cursor::new(out, start).varint().map_err(invalid)?;
        u64::try_from(length).map_err(|_| invalid(RecordParseError::NegativeRecordLength))
    }

    /// Returns the position of the next byte in the batch, if that were not compressed.
    fn position(&self) -> usize {
        HEADER_BYTES + MAX_STREAMED_BYTES - self.reader.limit() as usize
    }

    pub(super) fn skip(&mut self, length: u64) -> io::Result<()> {
        let mut skipped = (&mut self.reader).take(length);
        while let count @ 1.. = skipped.fill_buf()?.len() {
            skipped.consume(count);
        }
        Ok(())
    }
}

impl Read for EncodedRecords {
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        self.reader.read(target)
    }
}

/// An iterator over the records of one batch. A record that is too large yields [`BatchError::DecompressionBomb`] and is
/// skipped. Any other error ends the iteration.
pub struct RecordStream {
    batch: BatchView,
    records: EncodedRecords,
    record_bytes_max: usize,
    index: i32,
}

impl RecordStream {
    /// Streams the records of `batch` that have at most `record_bytes_max` bytes.
    pub fn new(batch: &BatchView, record_bytes_max: usize) -> Result<RecordStream, BatchError> {
        let records = EncodedRecords::new(batch)?;
        Ok(RecordStream { batch: batch.clone(), records, record_bytes_max, index: 0 })
    }

    /// Returns `None` for a record that is too large.
    fn read_encoded(&mut self) -> io::Result<Option<Bytes>> {
        let (start, mut encoded) = (self.records.position(), Vec::new());
        let length = self.records.begin_record(&mut encoded)?;
        if length > self.record_bytes_max as u64 {
            return self.records.skip(length).map(|()| None);
        }
        if self.records.codec == Compression::None && length >= SHARED_RECORD_BYTES_MIN {
            self.records.skip(length)?;
            return Ok(Some(self.batch.bytes().slice(start..self.records.position())));
        }
        encoded.reserve_exact(length as usize);
        self.records.by_ref().take(length).read_to_end(&mut encoded)?;
        Ok(Some(encoded.into()))
    }

    fn read_record(&mut self) -> Result<Option<Record>, BatchError> {
        let encoded = self.read_encoded().map_err(|error| self.records.codec.decompress_error(error))?;
        let Some(encoded) = encoded else { return Ok(None) };
        let raw = parse_record(&mut Cursor::new(&encoded, 0))
            .map_err(|error| BatchError::Record { index: self.index, reason: error.reason() })?;
        Ok(Some(raw.into_record(self.batch.header(), &encoded)))
    }
}

impl Iterator for RecordStream {
    type Item = Result<Record, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        let count = self.batch.header().record_count;
        if self.index >= count {
            return None;
        }
        let record = self.read_record();
        self.index = if record.is_ok() { self.index + 1 } else { count };
        let too_large =
            BatchError::DecompressionBomb { codec: self.records.codec, limit: self.record_bytes_max };
        Some(record.and_then(|record| record.ok_or(too_large)))
    }
}
