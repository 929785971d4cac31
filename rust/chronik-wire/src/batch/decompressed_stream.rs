//! Decompresses the records of a batch as a stream, so that they can be validated without holding their
//! values in memory.

use std::io::{BufRead, BufReader, Read};

use super::varint::{ByteSource, RecordParseError};
use super::{BatchError, BatchView, Compression};

const BUFFER_BYTES: usize = 32 * 1024;

/// A streaming reader over the decompressed records of a batch.
pub(super) struct DecompressedStream<'a> {
    codec: Compression,
    reader: BufReader<Box<dyn Read + 'a>>,
    position: usize,
    limit: usize,
    /// The position at which reading must stop: the end of the current record, or `limit` between records.
    end: usize,
    /// The decompression or size-limit error that ended the stream. It takes precedence over the parse error
    /// that it causes.
    stream_error: Option<BatchError>,
}

impl<'a> DecompressedStream<'a> {
    /// Opens the records of `batch`. A record that ends beyond `limit` decompressed bytes is an error.
    pub(super) fn new(batch: &'a BatchView, limit: usize) -> Result<DecompressedStream<'a>, BatchError> {
        let codec = batch.header().attributes.compression()?;
        let reader = BufReader::with_capacity(BUFFER_BYTES, codec.decompressing_reader(batch.payload())?);
        Ok(DecompressedStream { codec, reader, position: 0, limit, end: limit, stream_error: None })
    }

    /// Returns the error to report for the record at `index`: the stream's error if there is one, otherwise
    /// `parse_error`.
    pub(super) fn take_error(&mut self, index: i32, parse_error: RecordParseError) -> BatchError {
        self.stream_error.take().unwrap_or(BatchError::Record { index, reason: parse_error.reason() })
    }

    /// Whether all decompressed bytes have been read.
    pub(super) fn is_at_end(&mut self) -> Result<bool, BatchError> {
        let is_empty = self.reader.fill_buf().map(<[u8]>::is_empty);
        is_empty.map_err(|error| self.codec.decompress_error(error))
    }

    /// Returns the buffered bytes, decompressing more if needed. The result is never empty.
    fn fill_buffer(&mut self) -> Result<&[u8], RecordParseError> {
        match self.reader.fill_buf() {
            Ok([]) => Err(RecordParseError::Truncated),
            Ok(bytes) => Ok(bytes),
            Err(error) => {
                self.stream_error = Some(self.codec.decompress_error(error));
                Err(RecordParseError::DecompressionFailed)
            }
        }
    }
}

impl ByteSource for DecompressedStream<'_> {
    fn position(&self) -> usize {
        self.position
    }

    fn byte(&mut self) -> Result<u8, RecordParseError> {
        if self.position >= self.end {
            return Err(RecordParseError::Truncated);
        }
        let byte = *self.fill_buffer()?.first().ok_or(RecordParseError::Truncated)?;
        self.reader.consume(1);
        self.position += 1;
        Ok(byte)
    }

    fn skip(&mut self, length: usize) -> Result<(), RecordParseError> {
        if length > self.end.saturating_sub(self.position) {
            return Err(RecordParseError::FieldBeyondEnd);
        }
        let end = self.position + length;
        while self.position < end {
            let remaining = end - self.position;
            let skipped = self.fill_buffer()?.len().min(remaining);
            self.reader.consume(skipped);
            self.position += skipped;
        }
        Ok(())
    }

    fn enter_record(&mut self, length: usize) -> Result<(), RecordParseError> {
        let end = self.position.saturating_add(length);
        if end > self.limit {
            self.stream_error = Some(BatchError::DecompressionBomb { codec: self.codec, limit: self.limit });
            return Err(RecordParseError::RecordBeyondLimit);
        }
        self.end = end;
        Ok(())
    }

    fn leave_record(&mut self) -> bool {
        let is_fully_read = self.position == self.end;
        self.end = self.limit;
        is_fully_read
    }
}
