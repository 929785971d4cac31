//! A zero-copy view of a record batch.

use bytes::Bytes;

use super::{BatchError, BatchHeader, HEADER_BYTES, RecordIter};

/// The position of the first byte that the CRC covers.
const CRC_COVERS_FROM: usize = 21;

/// One complete batch: its shared bytes and its parsed header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BatchView {
    header: BatchHeader,
    bytes: Bytes,
}

impl BatchView {
    /// Parses the header of `bytes`, which must hold exactly one batch. Does not verify the CRC.
    pub fn parse(bytes: Bytes) -> Result<BatchView, BatchError> {
        let header = BatchHeader::parse(&bytes)?;
        match header.size_bytes() {
            needed if needed > bytes.len() => Err(BatchError::Truncated { needed, received: bytes.len() }),
            needed if needed < bytes.len() => Err(BatchError::NotOneBatch { count: 2 }),
            _ => Ok(BatchView { header, bytes }),
        }
    }

    pub const fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Returns the bytes of the batch, including its header.
    pub const fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Converts the view into the bytes of the batch, including its header.
    pub fn into_bytes(self) -> Bytes {
        self.bytes
    }

    /// Verifies the CRC in the header against the batch's content.
    pub fn verify_checksum(&self) -> Result<(), BatchError> {
        let computed = checksum(&self.bytes);
        if computed == self.header.crc {
            return Ok(());
        }
        Err(BatchError::Checksum { stored: self.header.crc, computed })
    }

    /// Returns an iterator over the records, decompressing them first if needed.
    pub fn records(&self) -> Result<RecordIter, BatchError> {
        RecordIter::new(&self.header, self.decompressed_payload()?)
    }

    /// Returns the bytes after the header, which may be compressed.
    pub(super) fn payload(&self) -> &[u8] {
        self.bytes.get(HEADER_BYTES..).unwrap_or_default()
    }

    /// Returns the bytes after the header, decompressed if needed. Fails if compressed records expand beyond
    /// `MAX_DECOMPRESSED_BYTES`.
    pub(super) fn decompressed_payload(&self) -> Result<Bytes, BatchError> {
        let payload = self.bytes.slice(HEADER_BYTES.min(self.bytes.len())..);
        self.header.attributes.compression()?.decompress(&payload)
    }
}

/// Computes the CRC32C of a batch, from the attributes to the end.
pub(super) fn checksum(batch: &[u8]) -> u32 {
    let checked = batch.get(CRC_COVERS_FROM..).unwrap_or_default();
    crate::crc::crc32c(checked)
}

/// Splits a records field into its batches.
pub fn split_batches(records: Bytes) -> SplitBatches {
    SplitBatches { rest: records }
}

/// An iterator over the batches of a records field. It ends after the first error.
#[derive(Clone, Debug)]
pub struct SplitBatches {
    rest: Bytes,
}

impl Iterator for SplitBatches {
    type Item = Result<BatchView, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let mut rest = std::mem::take(&mut self.rest);
        let header = match BatchHeader::parse(&rest) {
            Ok(header) => header,
            Err(error) => return Some(Err(error)),
        };
        let needed = header.size_bytes();
        if needed > rest.len() {
            return Some(Err(BatchError::Truncated { needed, received: rest.len() }));
        }
        let bytes = rest.split_to(needed);
        self.rest = rest;
        Some(Ok(BatchView { header, bytes }))
    }
}
