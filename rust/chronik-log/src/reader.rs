//! A buffered reader for one segment file, which verifies the CRC of every header and payload that it
//! returns.
//!
//! Every read of entries from a file goes through it, so corruption is detected regardless of the kind of
//! request. It reads ahead by up to `window_bytes`. An in-memory disk may return less, to avoid a copy.

use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::crc::{crc32c, crc32c_append};

use crate::disk::{DiskError, DiskFile};
use crate::entry::{ENTRY_HEADER_BYTES, EntryHeader, EntryKind};
use crate::limits::VERIFIED_CHUNK_BYTES;
use crate::segment_header::SegmentId;

/// Why an entry could not be read.
#[derive(Debug)]
pub(crate) enum ReadFault {
    /// The bytes are not a valid entry, for the given reason.
    Corrupt(&'static str),
    /// The disk failed.
    Disk(DiskError),
}

impl From<DiskError> for ReadFault {
    fn from(error: DiskError) -> Self {
        match error {
            DiskError::PastEnd { .. } => ReadFault::Corrupt("file ends inside an entry"),
            other => ReadFault::Disk(other),
        }
    }
}

#[derive(Debug)]
pub(crate) struct SegmentReader {
    file: Arc<dyn DiskFile>,
    id: SegmentId,
    end: u64,
    window_bytes: usize,
    read_ahead_end: u64,
    buffer: Bytes,
    buffer_start: u64,
    io_bytes: u64,
}

impl SegmentReader {
    /// Creates a reader for the first `end` bytes of the segment `id`.
    pub(crate) fn new(
        file: Arc<dyn DiskFile>,
        id: SegmentId,
        end: u64,
        window_bytes: usize,
    ) -> SegmentReader {
        SegmentReader {
            file,
            id,
            end,
            window_bytes,
            read_ahead_end: 0,
            buffer: Bytes::new(),
            buffer_start: 0,
            io_bytes: 0,
        }
    }

    /// Continues with another handle of the file, and discards the bytes that were read ahead.
    pub(crate) fn replace_file(&mut self, file: Arc<dyn DiskFile>) {
        (self.file, self.buffer) = (file, Bytes::new());
    }

    /// Extends the next read from the file to `end`, because the caller expects to need those bytes.
    pub(crate) fn read_ahead_to(&mut self, end: u64) {
        self.read_ahead_end = end;
    }

    /// Returns the number of bytes read from the file so far, including read-ahead.
    pub(crate) fn io_bytes(&self) -> u64 {
        self.io_bytes
    }

    /// Reads and verifies the header at `position`, but not its payload. Returns `None` at the end of the
    /// segment.
    pub(crate) fn read_header(&mut self, position: u64) -> Result<Option<EntryHeader>, ReadFault> {
        if position >= self.end {
            return Ok(None);
        }
        let bytes = self.read_bytes(position, ENTRY_HEADER_BYTES)?;
        EntryHeader::decode(self.id.location(position), &bytes).map(Some).map_err(ReadFault::Corrupt)
    }

    /// Returns the header at `position` if it is invalid because of a single bit.
    pub(crate) fn correct_header(&mut self, position: u64) -> Option<EntryHeader> {
        EntryHeader::decode_with_correction(
            self.id.location(position),
            &self.read_bytes(position, ENTRY_HEADER_BYTES).ok()?,
        )
    }

    /// Reads and verifies the payload of the entry at `position`.
    pub(crate) fn read_data(&mut self, position: u64, header: &EntryHeader) -> Result<Bytes, ReadFault> {
        let data = self.read_bytes(position + ENTRY_HEADER_BYTES as u64, header.data_length as usize)?;
        header.verify_payload(&data).map_err(ReadFault::Corrupt)?;
        Ok(data)
    }

    /// Verifies the payload of the entry at `position`. A large batch is read in chunks, because many logs are opened or
    /// scrubbed at the same time.
    pub(crate) fn verify_data(&mut self, position: u64, header: &EntryHeader) -> Result<(), ReadFault> {
        let (data_at, length) = (position + ENTRY_HEADER_BYTES as u64, header.data_length as usize);
        if header.kind != EntryKind::Batch || length <= VERIFIED_CHUNK_BYTES {
            return self.read_data(position, header).map(drop);
        }
        let start = self.read_bytes(data_at, VERIFIED_CHUNK_BYTES)?;
        let mut fault = None;
        let verified = header.verify_payload_start(&start, length, |covered| {
            let mut chunks = (start.len()..length).step_by(VERIFIED_CHUNK_BYTES);
            let crc = chunks.try_fold(crc32c(covered), |crc, at| {
                let chunk = self.read_bytes(data_at + at as u64, VERIFIED_CHUNK_BYTES.min(length - at))?;
                Ok(crc32c_append(crc, &chunk))
            });
            crc.map_err(|error| fault = Some(error)).unwrap_or_default()
        });
        fault.map_or(verified.map_err(ReadFault::Corrupt), Err)
    }

    /// Returns exactly `length` bytes from `position`, without verifying them.
    pub(crate) fn read_bytes(&mut self, position: u64, length: usize) -> Result<Bytes, ReadFault> {
        if length == 0 {
            return Ok(Bytes::new());
        }
        if position + length as u64 > self.end {
            return Err(ReadFault::Corrupt("file ends inside an entry"));
        }
        let from = position.checked_sub(self.buffer_start).and_then(|from| usize::try_from(from).ok());
        if let Some(from) = from
            && let Some(to) = from.checked_add(length)
            && to <= self.buffer.len()
        {
            return Ok(self.buffer.slice(from..to));
        }
        let end = self.read_ahead_end.max(position + self.window_bytes as u64).min(self.end);
        let read = self.file.read_at(position, length, length.max((end - position) as usize))?;
        self.io_bytes += read.len() as u64;
        self.buffer = read;
        self.buffer_start = position;
        Ok(self.buffer.slice(..length))
    }
}
