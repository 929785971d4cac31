//! Snapshots and their file format. A snapshot holds the replica's state as of one index, and is opaque to
//! the log.
//!
//! The log needs a snapshot at a segment's end before it can drop that segment. A follower that is too far
//! behind installs the snapshot before the leader's first entry, which holds only the state and none of the
//! log's data. The follower receives the compacted prefix as files, and the retained segments as ordinary
//! Raft entries.

use std::sync::Arc;

use bytes::{BufMut, Bytes};
use chronik_wire::codec::DecodeError;
use chronik_wire::types::Offset;

use crate::disk::{Disk, TEMPORARY_SUFFIX};
use crate::error::LogError;
use crate::limits::SNAPSHOT_BYTES_MAX;
use crate::{Index, Term, checksummed};

const MAGIC: [u8; 8] = *b"CHRONSNP";
const HEADER_BYTES: usize = 68;
const PREFIX: &str = "snapshot-";
const SUFFIX: &str = ".bin";

/// A replica's state after it applied the entry at `index`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// Last entry that the state covers.
    pub index: Index,
    /// Term of that entry.
    pub term: Term,
    /// The log end offset after that entry.
    pub next_offset: Offset,
    /// The log start offset when the snapshot was taken. It can exceed `next_offset`, because a replica that
    /// replays its log after a restart already has the offset from a later entry.
    pub log_start: Offset,
    /// The encoded membership of the Raft group; opaque to the log.
    pub conf_state: Bytes,
    /// The encoded replica state, such as producers and transactions; opaque to the log.
    pub state_machine: Bytes,
    /// The manifest of the log's compacted prefix, for a replica that must fetch it. It is empty if there is
    /// no prefix, and in snapshots on disk.
    pub prefix: Bytes,
}

impl Snapshot {
    /// Encodes the snapshot with a CRC. The same format is used on disk and between nodes.
    pub fn encode(&self) -> Bytes {
        let bytes = HEADER_BYTES + self.conf_state.len() + self.state_machine.len() + self.prefix.len();
        let mut out = checksummed::begin_blob(MAGIC, bytes);
        out.put_u64(self.index.0);
        out.put_u64(self.term.0);
        out.put_i64(self.next_offset.0);
        out.put_i64(self.log_start.0);
        out.put_u64(self.conf_state.len() as u64);
        out.put_u64(self.state_machine.len() as u64);
        out.put_u64(self.prefix.len() as u64);
        debug_assert_eq!(out.len(), HEADER_BYTES);
        out.put_slice(&self.conf_state);
        out.put_slice(&self.state_machine);
        out.put_slice(&self.prefix);
        checksummed::fill_in_crc(&mut out);
        out.freeze()
    }

    /// Whether a log can store this snapshot and read it back.
    pub fn is_storable(&self) -> bool {
        SnapshotMetadata::from(self).size_bytes <= SNAPSHOT_BYTES_MAX
    }

    /// Returns the CRC in the header of an encoded snapshot without verifying it, or `None` if the input is
    /// too short.
    pub fn header_crc(encoded: &[u8]) -> Option<u32> {
        encoded.get(MAGIC.len()..)?.first_chunk().copied().map(u32::from_be_bytes)
    }

    /// Decodes a snapshot without copying its contents.
    ///
    /// # Errors
    /// The bytes are truncated, corrupt or not a snapshot.
    pub fn decode(bytes: &Bytes) -> Result<Snapshot, DecodeError> {
        let mut reader = checksummed::verify_and_open("snapshot", MAGIC, bytes)?;
        let (index, term) = (Index(reader.read_u64()?), Term(reader.read_u64()?));
        let (next_offset, log_start) = (Offset(reader.read_i64()?), Offset(reader.read_i64()?));
        let lengths = [reader.read_u64()?, reader.read_u64()?, reader.read_u64()?];
        let mut part = |length: u64| reader.take(usize::try_from(length).unwrap_or(usize::MAX));
        let [conf_state, state_machine, prefix] = [part(lengths[0])?, part(lengths[1])?, part(lengths[2])?];
        reader.finish()?;
        Ok(Snapshot { index, term, next_offset, log_start, conf_state, state_machine, prefix })
    }
}

/// Encodes a copy of some state, on any thread.
pub type StateEncoder = Arc<dyn Fn() -> Bytes + Send + Sync>;

/// A snapshot that a background job will store.
#[derive(Clone)]
pub struct PendingSnapshot {
    pub snapshot: Snapshot,
    /// If set, the job calls it for the snapshot's `state_machine`, which must be [storable](Snapshot::is_storable).
    pub encode_state: Option<StateEncoder>,
}

impl PendingSnapshot {
    pub(crate) fn complete(self) -> Snapshot {
        match self.encode_state {
            Some(encode) => Snapshot { state_machine: encode(), ..self.snapshot },
            None => self.snapshot,
        }
    }
}

impl From<&Snapshot> for PendingSnapshot {
    fn from(snapshot: &Snapshot) -> Self {
        PendingSnapshot { snapshot: snapshot.clone(), encode_state: None }
    }
}

impl std::fmt::Debug for PendingSnapshot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "PendingSnapshot({})", self.snapshot.index)
    }
}

/// The fields of a stored snapshot that are kept in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotMetadata {
    pub(crate) index: Index,
    pub(crate) size_bytes: u64,
}

impl From<&Snapshot> for SnapshotMetadata {
    fn from(snapshot: &Snapshot) -> Self {
        let size_bytes = (HEADER_BYTES + snapshot.conf_state.len() + snapshot.state_machine.len()) as u64;
        SnapshotMetadata { index: snapshot.index, size_bytes }
    }
}

pub(crate) fn file_name(index: Index) -> String {
    format!("{PREFIX}{:020}{SUFFIX}", index.0)
}

pub(crate) fn parse_file_name(name: &str) -> Option<Index> {
    name.strip_circumfix(PREFIX, SUFFIX)?.parse().ok().map(Index)
}

/// The code that stores a snapshot. Each writer uses its own temporary name, because two may store the same
/// snapshot concurrently.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SnapshotWriter {
    Log,
    SegmentJob,
    SnapshotJob,
}

/// Writes a snapshot file atomically and durably.
pub(crate) fn store(
    disk: &dyn Disk,
    dir: &str,
    snapshot: &Snapshot,
    writer: SnapshotWriter,
) -> Result<(), LogError> {
    let name = file_name(snapshot.index);
    let temporary = &format!("{name}.{}{TEMPORARY_SUFFIX}", writer as u8);
    let file = disk.create_or_replace(dir, temporary)?;
    let written = file.append(&[snapshot.encode()]).and_then(|_| file.sync());
    if let Err(error) = written {
        disk.remove(dir, temporary)?;
        return Err(error.into());
    }
    disk.rename(dir, temporary, &name)?;
    disk.sync_dir(dir)?;
    Ok(())
}

/// Reads and verifies the snapshot at `index`.
pub(crate) fn load(disk: &dyn Disk, dir: &str, index: Index) -> Result<Snapshot, LogError> {
    let name = file_name(index);
    let file = disk.open(dir, &name)?;
    let corrupt = |reason: &str| LogError::corrupt(format!("{dir}/{name}"), 0, reason);
    if file.len() > SNAPSHOT_BYTES_MAX {
        return Err(corrupt("snapshot exceeds the maximum size"));
    }
    let length = usize::try_from(file.len()).map_err(|_| corrupt("snapshot is too large"))?;
    let snapshot = Snapshot::decode(&file.read_at(0, length, length)?);
    let snapshot = snapshot.map_err(|error| corrupt(&error.to_string()))?;
    if snapshot.index != index {
        return Err(corrupt("snapshot index does not match the file name"));
    }
    Ok(snapshot)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::MemDisk;

    fn snapshot() -> Snapshot {
        Snapshot {
            index: Index(40),
            term: Term(3),
            next_offset: Offset(120),
            log_start: Offset(7),
            conf_state: Bytes::from_static(b"voters"),
            state_machine: Bytes::from_static(b"producers"),
            prefix: Bytes::from_static(b"files"),
        }
    }

    #[test]
    fn snapshot_round_trips_and_corruption_is_detected() {
        let bytes = snapshot().encode();
        assert_eq!(Snapshot::decode(&bytes).unwrap(), snapshot());
        assert_eq!(bytes[..12], *b"CHRONSNPV\x8e\xe75", "the on-disk format must not change");
        for length in 0..bytes.len() {
            assert!(Snapshot::decode(&bytes.slice(..length)).is_err());
        }
        for bit in 0..bytes.len() * 8 {
            let mut bad = bytes.to_vec();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(Snapshot::decode(&Bytes::from(bad)).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn failed_store_on_full_disk_leaves_no_file() {
        let disk = MemDisk::new();
        disk.create_dir("p").unwrap();
        disk.set_quota(Some(10));
        assert!(matches!(
            store(&disk, "p", &snapshot(), SnapshotWriter::Log),
            Err(LogError::DiskFull { .. })
        ));
        assert!(disk.list("p").unwrap().is_empty());
        disk.set_quota(None);
        store(&disk, "p", &snapshot(), SnapshotWriter::Log).unwrap();
        assert_eq!(load(&disk, "p", Index(40)).unwrap(), snapshot());
        assert_eq!(disk.list("p").unwrap(), [file_name(Index(40))]);
    }
}
