//! The history of a disk, which reveals that the disk was restored from an older copy (a rollback).
//!
//! A disk advances its [`DiskEpoch`] at every start of its node and periodically while the node writes. The
//! node stores each epoch before it announces it, and its peers store the newest epoch that they have seen. A
//! crash therefore cannot lose an announced epoch. If a peer has seen an epoch that is missing from the
//! disk's [`Lineage`], the disk was rolled back.
//!
//! The file `node/history` holds two copies of the record. It is replaced by a rename, so a hard-link backup
//! keeps its own version.

use bytes::{BufMut, Bytes};
use chronik_wire::codec::{DecodeError, Reader, put_unsigned_varlong};
use chronik_wire::coded::{Coded, coded_struct};
use chronik_wire::crc::crc32c;
use chronik_wire::types::DirectoryId;

use crate::disk::Disk;
use crate::error::LogError;
use crate::limits::{HISTORY_PEERS_MAX, HISTORY_STARTS_MAX};

const DIR: &str = "node";
const FILE: &str = "history";
const TEMPORARY_FILE: &str = "history.tmp";
const MAGIC: [u8; 8] = *b"CHRHIST1";
/// Each copy fills whole sectors, so that one bad sector cannot affect both.
const SECTOR_BYTES: usize = 512;
/// Larger than any valid file.
const FILE_BYTES_MAX: u64 = 64 * 1024;

/// A point in the history of a disk.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DiskEpoch {
    /// How many rollbacks the disk has detected. Each one begins a new lineage, which supersedes all earlier
    /// ones.
    pub rollbacks: u32,
    /// The number of this start of the node within the lineage.
    pub start: u64,
    /// A random number drawn at this start of the node. It distinguishes two starts from the same backup of
    /// the disk, which have the same `start`.
    pub token: u64,
    /// How many times the epoch was advanced since this start.
    pub step: u64,
}

coded_struct!(DiskEpoch { rollbacks: u32, start: u64, token: u64, step: u64 });

/// The last epoch of each recent start, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lineage(Vec<DiskEpoch>);

impl Lineage {
    /// Returns the current epoch, or `None` before the first start.
    pub fn current_epoch(&self) -> Option<DiskEpoch> {
        self.0.last().copied()
    }

    /// Whether this disk has passed through the epoch `seen`. An epoch older than all recorded starts cannot
    /// be checked and counts as included.
    pub fn includes(&self, seen: DiskEpoch) -> bool {
        let Some(oldest) = self.0.first() else { return false };
        let reached = |own: &DiskEpoch| {
            (own.rollbacks, own.start, own.token) == (seen.rollbacks, seen.start, seen.token)
                && own.step >= seen.step
        };
        (seen.rollbacks, seen.start) < (oldest.rollbacks, oldest.start) || self.0.iter().any(reached)
    }

    /// Records a start of the node, identified by the random `token`.
    pub fn record_start(&mut self, token: u64) {
        let previous = self.current_epoch().unwrap_or_default();
        if self.0.len() >= HISTORY_STARTS_MAX {
            self.0.remove(0);
        }
        self.0.push(DiskEpoch { start: previous.start.saturating_add(1), token, step: 0, ..previous });
    }

    /// Advances the epoch of the current start.
    pub fn advance_epoch(&mut self) {
        if let Some(newest) = self.0.last_mut() {
            newest.step = newest.step.saturating_add(1);
        }
    }

    /// Begins a new lineage after a rollback. It supersedes both this lineage and the one that contains
    /// `lost`, the epoch that a peer has seen and this disk lacks.
    pub fn restart_after_rollback(&mut self, lost: DiskEpoch, token: u64) {
        let rollbacks =
            lost.rollbacks.max(self.current_epoch().unwrap_or_default().rollbacks).saturating_add(1);
        self.0 = vec![DiskEpoch { rollbacks, start: 1, token, step: 0 }];
    }
}

impl Coded for Lineage {
    const BYTES_MIN: usize = 1;

    fn put(&self, out: &mut Vec<u8>) {
        put_unsigned_varlong(out, self.0.len() as u64);
        self.0.iter().for_each(|epoch| epoch.put(out));
    }

    fn get(reader: &mut Reader) -> Result<Lineage, DecodeError> {
        reader.set_context("disk lineage");
        let count = reader.read_count(HISTORY_STARTS_MAX, DiskEpoch::BYTES_MIN)?;
        (0..count).map(|_| DiskEpoch::get(reader)).collect::<Result<_, _>>().map(Lineage)
    }
}

/// The contents of `node/history`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DiskHistory {
    /// The epochs of this disk.
    pub lineage: Lineage,
    /// Whether this disk was rolled back and some of its replicas have not caught up yet.
    pub is_recovering: bool,
    /// The newest known epoch of each peer's disk, least recently updated first.
    peers: Vec<(DirectoryId, DiskEpoch)>,
}

impl DiskHistory {
    /// Whether the disk has ever seen that of another node.
    pub fn has_peers(&self) -> bool {
        !self.peers.is_empty()
    }

    /// Returns the newest known epoch of a peer's disk.
    pub fn peer_epoch(&self, directory: DirectoryId) -> Option<DiskEpoch> {
        self.peers.iter().find(|(known, _)| *known == directory).map(|(_, epoch)| *epoch)
    }

    /// Records the newest epoch of another disk.
    pub fn set_peer_epoch(&mut self, directory: DirectoryId, epoch: DiskEpoch) {
        self.peers.retain(|(known, _)| *known != directory);
        if self.peers.len() >= HISTORY_PEERS_MAX {
            self.peers.remove(0);
        }
        self.peers.push((directory, epoch));
    }

    /// Reads the history. It is empty if the disk has none.
    ///
    /// # Errors
    /// The disk fails, or both copies of the record are corrupt.
    pub fn load(disk: &dyn Disk) -> Result<DiskHistory, LogError> {
        if !disk.list(DIR)?.iter().any(|name| name == FILE) {
            return Ok(DiskHistory::default());
        }
        let file = disk.open(DIR, FILE)?;
        let length = file.len().min(FILE_BYTES_MAX) as usize;
        let bytes = file.read_at(0, length, length)?;
        DiskHistory::decode(bytes.clone())
            .or_else(|_| DiskHistory::decode(bytes.slice(length / 2..)))
            .map_err(|error| LogError::corrupt(format!("{DIR}/{FILE}"), 0, error))
    }

    /// Replaces the stored history, durably and atomically.
    ///
    /// # Errors
    /// The disk fails. Either the previous or the new history is stored then.
    pub fn store(&self, disk: &dyn Disk) -> Result<(), LogError> {
        let copy = self.encode();
        disk.create_dir(DIR)?;
        let file = disk.create_or_replace(DIR, TEMPORARY_FILE)?;
        file.append(&[copy.clone(), copy])?;
        file.sync()?;
        disk.rename(DIR, TEMPORARY_FILE, FILE)?;
        Ok(disk.sync_dir(DIR)?)
    }

    /// Clears `is_recovering` and the known peer epochs on the disk of a stopped node. When this is done on
    /// every node, a cluster can start from copies that were taken at different times. A missing or corrupt
    /// history is left unchanged.
    ///
    /// # Errors
    /// The disk fails.
    pub fn accept_rollbacks(disk: &dyn Disk) -> Result<(), LogError> {
        match DiskHistory::load(disk) {
            Ok(DiskHistory { lineage, .. }) if lineage.current_epoch().is_some() => {
                DiskHistory { lineage, ..DiskHistory::default() }.store(disk)
            }
            Ok(_) => Ok(()),
            Err(error) if error.corrupt_file().is_some() => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn encode(&self) -> Bytes {
        let mut out = MAGIC.to_vec();
        out.put_u8(u8::from(self.is_recovering));
        self.lineage.put(&mut out);
        put_unsigned_varlong(&mut out, self.peers.len() as u64);
        for (directory, epoch) in &self.peers {
            out.put_u128(directory.0);
            epoch.put(&mut out);
        }
        let crc = crc32c(&out);
        out.put_u32(crc);
        out.resize(out.len().next_multiple_of(SECTOR_BYTES), 0);
        out.into()
    }

    /// Reads one copy and ignores the bytes after it.
    fn decode(bytes: Bytes) -> Result<DiskHistory, DecodeError> {
        let mut reader = Reader::new(bytes.clone());
        reader.set_context("disk history");
        if reader.take(MAGIC.len())? != MAGIC[..] {
            return Err(DecodeError::inconsistent("history file has an invalid magic number"));
        }
        let is_recovering = reader.read_u8()? != 0;
        let lineage = Lineage::get(&mut reader)?;
        let count = reader.read_count(HISTORY_PEERS_MAX, 16 + DiskEpoch::BYTES_MIN)?;
        let peer = |_| Ok((DirectoryId(reader.read_u128()?), DiskEpoch::get(&mut reader)?));
        let peers = (0..count).map(peer).collect::<Result<_, DecodeError>>()?;
        let crc = crc32c(&bytes[..bytes.len() - reader.remaining()]);
        if reader.read_u32()? != crc {
            return Err(DecodeError::inconsistent("history file has a CRC mismatch"));
        }
        Ok(DiskHistory { lineage, is_recovering, peers })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MemDisk, UnsyncedPolicy};

    fn lineage_with_starts(tokens: impl IntoIterator<Item = u64>) -> Lineage {
        let mut lineage = Lineage::default();
        tokens.into_iter().for_each(|token| lineage.record_start(token));
        lineage
    }

    #[test]
    fn restored_copy_lacks_later_epochs_after_any_number_of_restarts() {
        let copy = lineage_with_starts([1, 2]);
        let (mut stepped, mut restarted) = (copy.clone(), copy.clone());
        stepped.advance_epoch();
        restarted.record_start(3);
        for original in [stepped, restarted] {
            let seen = original.current_epoch().unwrap();
            assert!(original.includes(seen) && original.includes(copy.current_epoch().unwrap()));
            let mut restored = copy.clone();
            for token in 10..20 {
                assert!(!restored.includes(seen));
                restored.record_start(token);
                restored.advance_epoch();
            }
            restored.restart_after_rollback(seen, 20);
            assert!(restored.includes(seen));
            assert!(!original.includes(restored.current_epoch().unwrap()));
        }
    }

    #[test]
    fn an_epoch_older_than_the_recorded_starts_is_accepted() {
        let seen = lineage_with_starts([0]).current_epoch().unwrap();
        assert!(lineage_with_starts(0..2 * HISTORY_STARTS_MAX as u64).includes(seen));
    }

    #[test]
    fn the_largest_history_survives_a_crash_and_one_corrupt_copy() {
        let lineage = lineage_with_starts(0..2 * HISTORY_STARTS_MAX as u64);
        let mut history = DiskHistory { lineage, is_recovering: true, peers: Vec::new() };
        for directory in 0..2 * HISTORY_PEERS_MAX as u128 {
            history.set_peer_epoch(DirectoryId(directory), DiskEpoch::default());
        }
        let disk = MemDisk::new();
        assert_eq!(DiskHistory::load(&disk).unwrap(), DiskHistory::default());
        history.store(&disk).unwrap();
        disk.crash(UnsyncedPolicy::Drop);
        assert!(disk.flip_bit(DIR, FILE, 20, 0));
        assert_eq!(DiskHistory::load(&disk).unwrap(), history);
        assert!(disk.flip_bit(DIR, FILE, disk.file_length(DIR, FILE).unwrap() / 2 + 20, 0));
        assert!(matches!(DiskHistory::load(&disk), Err(LogError::Corrupt { .. })));
    }
}
