//! Decompresses the records of a batch as a stream, so that they can be validated or compacted without holding their
//! keys and values in memory.

use std::hash::{DefaultHasher, Hasher};
use std::io::BufRead;
use std::ops::Range;

use super::decoders::Decompressor;
use super::fast_path::{ScannedRecord, scan_simple_record};
use super::records::{RecordParts, parse_record};
use super::varint::{ByteSource, Cursor, RecordParseError};
use super::{BatchError, BatchHeader, BatchView, Compression, HEADER_BYTES, KeyFingerprint};

/// A streaming reader over the decompressed records of a batch.
pub(super) struct DecompressedStream {
    codec: Compression,
    reader: Decompressor,
    position: usize,
    limit: usize,
    /// The position at which reading must stop: the end of the current record, or `limit` between records.
    end: usize,
    /// The decompression or size-limit error that ended the stream. It takes precedence over the parse error
    /// that it causes.
    stream_error: Option<BatchError>,
    /// If set, it receives the next key.
    key_hasher: Option<DefaultHasher>,
}

impl DecompressedStream {
    /// Opens the records of `batch`. A record that ends beyond `limit` decompressed bytes is an error.
    pub(super) fn new(batch: &BatchView, limit: usize) -> Result<DecompressedStream, BatchError> {
        let codec = batch.header().attributes.compression()?;
        let reader = codec.decompressing_reader(batch.bytes().slice(HEADER_BYTES..))?;
        Ok(DecompressedStream {
            codec,
            reader,
            position: 0,
            limit,
            end: limit,
            stream_error: None,
            key_hasher: None,
        })
    }

    /// Returns the error to report for the record at `index`: the stream's error if there is one, otherwise
    /// `parse_error`.
    pub(super) fn take_error(&mut self, index: i32, parse_error: RecordParseError) -> BatchError {
        self.stream_error.take().unwrap_or(BatchError::Record { index, reason: parse_error.reason() })
    }

    /// Whether all decompressed bytes have been read. Fails if the compressed data then ends incorrectly.
    pub(super) fn is_at_end(&mut self) -> Result<bool, BatchError> {
        let is_empty = self.reader.fill_buf().map(<[u8]>::is_empty);
        is_empty
            .and_then(
                |is_empty| {
                    if is_empty { self.reader.decoder.validate_end().map(|()| true) } else { Ok(false) }
                },
            )
            .map_err(|error| self.codec.decompress_error(error))
    }

    /// Reads the next record if it is a typical one within the current block.
    #[inline]
    pub(super) fn scan_simple_record(&mut self) -> Result<Option<ScannedRecord>, BatchError> {
        let block = self.reader.fill_buf().map_err(|error| self.codec.decompress_error(error))?;
        let allowed = &block[..block.len().min(self.limit - self.position)];
        let Some((record, _)) = scan_simple_record(allowed, 0) else { return Ok(None) };
        self.reader.consume(record.end);
        self.position += record.end;
        Ok(Some(record))
    }

    /// Reads the record at `index` of the batch with this header.
    pub(super) fn read_parts(&mut self, header: &BatchHeader, index: i32) -> Result<RecordParts, BatchError> {
        let block = self.reader.fill_buf().map_err(|error| self.codec.decompress_error(error))?;
        let allowed = &block[..block.len().min(self.limit - self.position)];
        // Most records are within one block, where parsing is several times as fast.
        if let Ok(raw) = parse_record(&mut Cursor::new(allowed, 0)) {
            let key = raw.key.clone().map(|key| KeyFingerprint::of(&allowed[key]));
            self.reader.consume(raw.end);
            self.position += raw.end;
            return Ok(raw.to_parts(header, key));
        }
        self.key_hasher = Some(DefaultHasher::new());
        let raw = parse_record(self).map_err(|error| self.take_error(index, error))?;
        let key = self.key_hasher.take().filter(|_| raw.key.is_some()).map(KeyFingerprint::finish);
        Ok(raw.to_parts(header, key))
    }

    /// Reads `length` bytes, and passes them to `visit` in chunks.
    fn read_chunks(&mut self, length: usize, mut visit: impl FnMut(&[u8])) -> Result<(), RecordParseError> {
        if length > self.end.saturating_sub(self.position) {
            return Err(RecordParseError::FieldBeyondEnd);
        }
        let end = self.position + length;
        while self.position < end {
            let remaining = end - self.position;
            let block = self.fill_buffer()?;
            let count = block.len().min(remaining);
            visit(&block[..count]);
            self.reader.consume(count);
            self.position += count;
        }
        Ok(())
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

impl ByteSource for DecompressedStream {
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
        self.read_chunks(length, |_| ())
    }

    fn skip_key(&mut self) -> Result<Option<Range<usize>>, RecordParseError> {
        let Some(mut hasher) = self.key_hasher.take() else { return self.skip_nullable_field() };
        let length = match self.varint()? {
            -1 => return Ok(None),
            length => usize::try_from(length).map_err(|_| RecordParseError::NegativeLength)?,
        };
        self.read_chunks(length, |chunk| hasher.write(chunk))?;
        self.key_hasher = Some(hasher);
        Ok(Some(self.position - length..self.position))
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
