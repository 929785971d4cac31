//! The plain bytes behind a batch's header as a stream: what looks at records needs no room for their values.

use std::io::{BufRead, BufReader, Read};

use super::varint::{ByteSource, RecordParseError};
use super::{BatchError, BatchView, Compression};

const BUFFER_BYTES: usize = 32 * 1024;

/// A batch's records while they are decompressed.
pub(super) struct DecompressedStream<'a> {
    codec: Compression,
    reader: BufReader<Box<dyn Read + 'a>>,
    position: usize,
    limit: usize,
    /// Where what may be read now ends.
    end: usize,
    /// Why the stream ended early, which matters more than what the record then lacks.
    stream_error: Option<BatchError>,
}

impl<'a> DecompressedStream<'a> {
    /// The records of a batch, `limit` plain bytes of them at most.
    pub(super) fn new(batch: &'a BatchView, limit: usize) -> Result<DecompressedStream<'a>, BatchError> {
        let codec = batch.header().attributes.compression()?;
        let reader = BufReader::with_capacity(BUFFER_BYTES, codec.reader(batch.payload())?);
        Ok(DecompressedStream { codec, reader, position: 0, limit, end: limit, stream_error: None })
    }

    /// The error for a record that could not be walked: the codec's, if it had one.
    pub(super) fn take_error(&mut self, index: i32, parse_error: RecordParseError) -> BatchError {
        self.stream_error.take().unwrap_or(BatchError::Record { index, reason: parse_error.reason() })
    }

    /// Whether nothing is left.
    pub(super) fn is_at_end(&mut self) -> Result<bool, BatchError> {
        let is_empty = self.reader.fill_buf().map(<[u8]>::is_empty);
        is_empty.map_err(|error| self.codec.decompress_error(error))
    }

    /// The next bytes, at least one of them.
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
