//! The plain bytes behind a batch's header as a stream: what looks at records needs no room for their values.

use std::io::{BufRead, BufReader, Read};

use super::varint::{Fault, Source};
use super::{BatchError, BatchView, Compression};

const BUFFER_BYTES: usize = 32 * 1024;

/// A batch's records while they are decompressed.
pub(super) struct PlainStream<'a> {
    codec: Compression,
    reader: BufReader<Box<dyn Read + 'a>>,
    position: usize,
    limit: usize,
    /// Where what may be read now ends.
    end: usize,
    /// Why the stream ended early, which matters more than what the record then lacks.
    fault: Option<BatchError>,
}

impl<'a> PlainStream<'a> {
    /// The records of a batch, `limit` plain bytes of them at most.
    pub(super) fn new(batch: &'a BatchView, limit: usize) -> Result<PlainStream<'a>, BatchError> {
        let codec = batch.header().attributes.compression()?;
        let reader = BufReader::with_capacity(BUFFER_BYTES, codec.reader(batch.payload())?);
        Ok(PlainStream { codec, reader, position: 0, limit, end: limit, fault: None })
    }

    /// The error for a record that could not be walked: the codec's, if it had one.
    pub(super) fn error(&mut self, index: i32, fault: Fault) -> BatchError {
        self.fault.take().unwrap_or(BatchError::Record { index, reason: fault.reason() })
    }

    /// Whether nothing is left.
    pub(super) fn is_at_end(&mut self) -> Result<bool, BatchError> {
        let rest = self.reader.fill_buf().map(<[u8]>::is_empty);
        rest.map_err(|error| self.codec.corrupt(error))
    }

    /// The next bytes, at least one of them.
    fn more(&mut self) -> Result<&[u8], Fault> {
        match self.reader.fill_buf() {
            Ok([]) => Err(Fault::Ends),
            Ok(bytes) => Ok(bytes),
            Err(error) => {
                self.fault = Some(self.codec.corrupt(error));
                Err(Fault::Compressed)
            }
        }
    }
}

impl Source for PlainStream<'_> {
    fn position(&self) -> usize {
        self.position
    }

    fn byte(&mut self) -> Result<u8, Fault> {
        if self.position >= self.end {
            return Err(Fault::Ends);
        }
        let byte = *self.more()?.first().ok_or(Fault::Ends)?;
        self.reader.consume(1);
        self.position += 1;
        Ok(byte)
    }

    fn skip(&mut self, length: usize) -> Result<(), Fault> {
        if length > self.end.saturating_sub(self.position) {
            return Err(Fault::FieldBeyondEnd);
        }
        let end = self.position + length;
        while self.position < end {
            let remaining = end - self.position;
            let passed = self.more()?.len().min(remaining);
            self.reader.consume(passed);
            self.position += passed;
        }
        Ok(())
    }

    fn enter(&mut self, length: usize) -> Result<(), Fault> {
        let end = self.position.saturating_add(length);
        if end > self.limit {
            self.fault = Some(BatchError::Bomb { codec: self.codec, limit: self.limit });
            return Err(Fault::RecordBeyondLimit);
        }
        self.end = end;
        Ok(())
    }

    fn leave(&mut self) -> bool {
        let read = self.position == self.end;
        self.end = self.limit;
        read
    }
}
