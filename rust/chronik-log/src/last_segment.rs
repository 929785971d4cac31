//! The last-segment record, which lets recovery detect that a log's newest segment file is missing. Without
//! it, such a log would look like a valid shorter log.
//!
//! The record is stored in the state file, in the sector after the two slots. The first sync after a segment
//! roll writes and syncs it. This happens after the new segment and its directory entry are durable, and
//! before any entry of that segment is acknowledged. Truncation lowers the record before it removes a
//! segment. A crash therefore never leaves a record that refers to a missing segment.
//!
//! Release 0.1 truncates the state file after the second slot when it opens a log, so a downgrade leaves no
//! stale record.
//!
//! ```text
//! 0 magic · 8 crc of 12..28 · 12 generation · 20 index                      (big endian)
//! ```

use std::sync::Arc;

use bytes::{BufMut, BytesMut};
use chronik_wire::codec::DecodeError;
use parking_lot::Mutex;

use crate::checksummed::BitErrors;
use crate::disk::{DiskError, DiskFile};
use crate::error::LogError;
use crate::{Index, checksummed};

const MAGIC: [u8; 8] = *b"CHRLAST1";
const POSITION: u64 = 1024;
const BYTES: usize = 28;

/// Length of a state file that has the record.
pub(crate) const RECORD_END: u64 = POSITION + BYTES as u64;

/// The generation and index of a durable entry in the last segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct LastSegmentRecord {
    generation: u64,
    index: Index,
}

impl LastSegmentRecord {
    fn encode(self) -> BytesMut {
        let mut out = checksummed::begin_blob(MAGIC, BYTES);
        out.put_u64(self.generation);
        out.put_u64(self.index.0);
        checksummed::fill_in_crc(&mut out);
        out
    }

    fn decode(bytes: &bytes::Bytes) -> Result<LastSegmentRecord, DecodeError> {
        let mut reader = checksummed::verify_and_open("last segment record", MAGIC, bytes)?;
        Ok(LastSegmentRecord { generation: reader.read_u64()?, index: Index(reader.read_u64()?) })
    }
}

#[derive(Debug)]
struct RecordState {
    record: LastSegmentRecord,
    /// Counts truncations, each of which cancels the updates that are in flight.
    truncations: u64,
}

/// The record as it was last written. The log shares it with the threads that sync the log.
#[derive(Clone, Debug)]
pub(crate) struct LastSegment(Arc<Mutex<RecordState>>);

impl LastSegment {
    /// Reads the record from the state file, if both exist. `path` is used in errors.
    pub(crate) fn read(
        file: Option<&dyn DiskFile>,
        path: &str,
        errors: BitErrors,
    ) -> Result<LastSegment, LogError> {
        let mut record = LastSegmentRecord { generation: 0, index: Index::ZERO };
        if let Some(file) = file.filter(|file| file.len() >= RECORD_END) {
            let bytes = file.read_at(POSITION, BYTES, BYTES)?;
            // A power failure can extend the file and lose the sector.
            let decode = |bytes: &[u8]| match bytes.iter().all(|byte| *byte == 0) {
                true => Ok(record),
                false => LastSegmentRecord::decode(&bytes::Bytes::copy_from_slice(bytes)),
            };
            record =
                errors.decode(&bytes, decode).map_err(|reason| LogError::corrupt(path, POSITION, reason))?;
        }
        Ok(LastSegment(Arc::new(Mutex::new(RecordState { record, truncations: 0 }))))
    }

    /// Writes the current record again, without syncing it.
    pub(crate) fn rewrite(&self, file: &dyn DiskFile) -> Result<(), DiskError> {
        let written = self.0.lock();
        file.write_at(POSITION, &written.record.encode())
    }

    /// Returns the index that a log of this generation must reach, or zero if the record is for another
    /// generation.
    pub(crate) fn required_index(&self, generation: u64) -> Index {
        let record = self.0.lock().record;
        if record.generation == generation { record.index } else { Index::ZERO }
    }

    /// Returns the update that records the segment beginning at `index`, or `None` if that segment is already
    /// recorded.
    pub(crate) fn prepare_update(
        &self,
        file: &Arc<dyn DiskFile>,
        generation: u64,
        index: Index,
    ) -> Option<LastSegmentUpdate> {
        let (record, written) = (LastSegmentRecord { generation, index }, self.0.lock());
        (record > written.record).then(|| LastSegmentUpdate {
            target: self.clone(),
            file: Arc::clone(file),
            record,
            truncations: written.truncations,
        })
    }

    /// Lowers the record to `last` and cancels in-flight updates, in preparation for truncating the entries
    /// after `last`. Returns true if the file was written, in which case the caller must sync it before
    /// truncating.
    pub(crate) fn lower_for_truncation(
        &self,
        file: &dyn DiskFile,
        generation: u64,
        last: Index,
    ) -> Result<bool, DiskError> {
        let (record, mut written) = (LastSegmentRecord { generation, index: last }, self.0.lock());
        written.truncations += 1;
        if written.record <= record {
            return Ok(false);
        }
        file.write_at(POSITION, &record.encode())?;
        written.record = record;
        Ok(true)
    }
}

/// A pending write of the record. It runs as the last step of the first sync after a segment roll.
#[derive(Debug)]
pub(crate) struct LastSegmentUpdate {
    target: LastSegment,
    file: Arc<dyn DiskFile>,
    record: LastSegmentRecord,
    truncations: u64,
}

impl LastSegmentUpdate {
    /// Writes and syncs the record, unless the log was truncated or a later segment was recorded in the
    /// meantime. A transient write error is ignored. The segment and its directory entry must already be
    /// durable.
    pub(crate) fn run(&self) -> Result<(), LogError> {
        let mut written = self.target.0.lock();
        if written.truncations != self.truncations || written.record >= self.record {
            return Ok(());
        }
        match self.file.write_at(POSITION, &self.record.encode()).map_err(LogError::from) {
            Ok(()) => written.record = self.record,
            // A lack of space or descriptors must not stop the replica. The next sync repeats the update.
            Err(error) if error.is_transient() => return Ok(()),
            Err(error) => return Err(error),
        }
        drop(written);
        Ok(self.file.sync()?)
    }
}
