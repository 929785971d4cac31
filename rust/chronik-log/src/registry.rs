//! The registry of the replicas that a node has created on its disk, stored in `node/replicas`.
//!
//! Without it, a replica whose directory was deleted would look new, and would vote without its log. A
//! replica is registered after its directory and state file are durable, and before it starts. A registered
//! replica without a state file has therefore lost data, regardless of when the node crashed.
//!
//! The file is a journal: a header, then one record for each replica that was added or removed. Records are
//! 32 bytes long and never cross a sector boundary, so a torn append leaves only whole records, zeros and a
//! partial last record. Any other invalid record is corruption.
//!
//! ```text
//! 0 operation · 4 topic id · 20 partition · 24 generation · 28 crc of 0..28           (big endian)
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use chronik_wire::crc::crc32c;
use chronik_wire::types::{PartitionIndex, PartitionKey, TopicId};
use parking_lot::Mutex;

use crate::disk::{Disk, DiskError, LinkState};
use crate::error::LogError;
use crate::limits::{REGISTRY_BYTES_MAX, REGISTRY_OBSOLETE_RECORDS_MAX};
use crate::state::STATE_FILE;

/// A partition and the generation of its replica on this disk.
pub type ReplicaId = (PartitionKey, u32);

const DIR: &str = "node";
const FILE: &str = "replicas";
const TEMPORARY_FILE: &str = "replicas.tmp";

const RECORD_BYTES: usize = 32;
const HEADER: &[u8; RECORD_BYTES] = b"chronik replica registry, v1\n\0\0\0";
const ADDED: u32 = 1;
const REMOVED: u32 = 2;

/// The registry of one disk, shared by all shards.
#[derive(Debug)]
pub struct ReplicaRegistry {
    disk: Arc<dyn Disk>,
    /// Never locked during I/O, because shards read it.
    replicas: Mutex<BTreeSet<ReplicaId>>,
    /// The number of records in the file, or `None` if the file must be rewritten. Locked while the file is
    /// written.
    records: Mutex<Option<usize>>,
}

impl ReplicaRegistry {
    /// Creates a registry of `replicas` in memory. It is written when it is [stored](Self::store) or changed.
    pub fn new(disk: Arc<dyn Disk>, replicas: BTreeSet<ReplicaId>) -> ReplicaRegistry {
        ReplicaRegistry { disk, replicas: Mutex::new(replicas), records: Mutex::new(None) }
    }

    /// Reads the registry.
    ///
    /// # Errors
    /// The disk fails, or the file is [missing or corrupt](LogError::corrupt_file).
    pub fn open(disk: Arc<dyn Disk>) -> Result<ReplicaRegistry, LogError> {
        let replicas = ReplicaRegistry::read(&*disk)?;
        // A killed process may have left its last append or rename in the page cache only.
        disk.open(DIR, FILE)?.sync()?;
        disk.sync_dir(DIR)?;
        // The first change rewrites the file, which drops a torn append and the bytes of a failed sync.
        Ok(ReplicaRegistry::new(disk, replicas))
    }

    /// Returns the registered replicas of a disk that may be read-only.
    ///
    /// # Errors
    /// Those of [`open`](Self::open).
    pub fn read(disk: &dyn Disk) -> Result<BTreeSet<ReplicaId>, LogError> {
        let corrupt =
            |position: usize, reason| LogError::corrupt(format!("{DIR}/{FILE}"), position as u64, reason);
        let file = disk.open(DIR, FILE)?;
        let length = usize::try_from(file.len()).ok().filter(|length| *length <= REGISTRY_BYTES_MAX);
        let length = length.ok_or_else(|| corrupt(REGISTRY_BYTES_MAX, "the file is too large"))?;
        let bytes = file.read_at(0, length, length)?;
        let body = bytes.strip_prefix(HEADER).ok_or_else(|| corrupt(0, "the header is invalid"))?;
        let mut replicas = BTreeSet::new();
        for (number, record) in body.as_chunks::<RECORD_BYTES>().0.iter().enumerate() {
            match decode(record) {
                Some((ADDED, replica)) => drop(replicas.insert(replica)),
                Some((REMOVED, replica)) => drop(replicas.remove(&replica)),
                _ if record.iter().all(|byte| *byte == 0) => {}
                _ => return Err(corrupt((number + 1) * RECORD_BYTES, "a record is invalid")),
            }
        }
        Ok(replicas)
    }

    /// Whether the replica was created on this disk and has not been removed since.
    pub fn contains(&self, replica: ReplicaId) -> bool {
        self.replicas.lock().contains(&replica)
    }

    /// Returns all registered replicas.
    pub fn replicas(&self) -> BTreeSet<ReplicaId> {
        self.replicas.lock().clone()
    }

    /// Writes the whole registry, durably.
    ///
    /// # Errors
    /// The disk fails or is full.
    pub fn store(&self) -> Result<(), LogError> {
        let mut records = self.records.lock();
        *records = None;
        *records = Some(self.rewrite(&self.replicas())?);
        Ok(())
    }

    /// Registers replicas, each given with the name of its directory. It first creates an empty log in each
    /// directory that has no files. Blocks for one sync of each directory and one of the registry.
    ///
    /// # Errors
    /// The disk fails or is full. The replicas must not start then, and the call can be retried.
    pub fn add(&self, replicas: &[(ReplicaId, String)]) -> Result<(), LogError> {
        for (_, dir) in replicas {
            if self.disk.list(dir)?.is_empty() {
                self.disk.create_dir(dir)?;
                self.disk.create(dir, STATE_FILE)?;
            }
        }
        // A separate pass, so that a journaling file system commits all directories with the first sync.
        replicas.iter().try_for_each(|(_, dir)| self.disk.sync_dir(dir))?;
        self.add_or_remove(ADDED, replicas.iter().map(|(replica, _)| *replica))
    }

    /// Removes replicas from the registry, durably.
    ///
    /// # Errors
    /// The disk fails or is full. Then they stay registered.
    pub fn remove(&self, replicas: impl IntoIterator<Item = ReplicaId>) -> Result<(), LogError> {
        self.add_or_remove(REMOVED, replicas)
    }

    fn add_or_remove(
        &self,
        operation: u32,
        replicas: impl IntoIterator<Item = ReplicaId>,
    ) -> Result<(), LogError> {
        let mut records = self.records.lock();
        let is_change = |replica: &ReplicaId| self.contains(*replica) == (operation == REMOVED);
        let changed: Vec<ReplicaId> = replicas.into_iter().filter(is_change).collect();
        if changed.is_empty() {
            return Ok(());
        }
        let apply = |replicas: &mut BTreeSet<ReplicaId>| {
            for replica in &changed {
                if operation == ADDED {
                    replicas.insert(*replica)
                } else {
                    replicas.remove(replica)
                };
            }
        };
        let records_max = 2 * self.replicas.lock().len() + REGISTRY_OBSOLETE_RECORDS_MAX;
        // After an error the content of the file is unknown, so `records` stays `None`.
        let count = match records.take().filter(|count| *count <= records_max) {
            Some(count) if self.try_append_records(encode(operation, &changed))? => count + changed.len(),
            _ => {
                let mut replicas = self.replicas();
                apply(&mut replicas);
                self.rewrite(&replicas)?
            }
        };
        *records = Some(count);
        apply(&mut self.replicas.lock());
        Ok(())
    }

    /// Appends and syncs `records`. Returns false without writing if the file was deleted or has another hard
    /// link.
    fn try_append_records(&self, records: Bytes) -> Result<bool, DiskError> {
        let file = match self.disk.open(DIR, FILE) {
            Err(DiskError::NotFound { .. }) => return Ok(false),
            opened => opened?,
        };
        if file.hard_link_state() != LinkState::Exclusive {
            return Ok(false);
        }
        file.append(&[records])?;
        file.sync().map(|()| true)
    }

    /// Replaces the file atomically, and returns the number of its records.
    fn rewrite(&self, replicas: &BTreeSet<ReplicaId>) -> Result<usize, DiskError> {
        self.disk.create_dir(DIR)?;
        let file = self.disk.create_or_replace(DIR, TEMPORARY_FILE)?;
        file.append(&[Bytes::from_static(HEADER), encode(ADDED, replicas)])?;
        file.sync()?;
        self.disk.rename(DIR, TEMPORARY_FILE, FILE)?;
        self.disk.sync_dir(DIR)?;
        Ok(replicas.len())
    }
}

fn encode<'a>(operation: u32, replicas: impl IntoIterator<Item = &'a ReplicaId>) -> Bytes {
    let mut out = BytesMut::new();
    for (key, generation) in replicas {
        let start = out.len();
        out.put_u32(operation);
        out.put_u128(key.topic.0);
        out.put_i32(key.partition.0);
        out.put_u32(*generation);
        out.put_u32(crc32c(&out[start..]));
    }
    out.freeze()
}

/// Decodes a record of [`RECORD_BYTES`] bytes into operation and replica. Returns `None` on a CRC mismatch.
fn decode(mut record: &[u8]) -> Option<(u32, ReplicaId)> {
    let crc = crc32c(&record[..RECORD_BYTES - 4]);
    let operation = record.get_u32();
    let key = PartitionKey::new(TopicId(record.get_u128()), PartitionIndex(record.get_i32()));
    let generation = record.get_u32();
    (record.get_u32() == crc).then_some((operation, (key, generation)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MemDisk, UnsyncedPolicy};

    fn replicas_with_dirs(partitions: std::ops::Range<i32>) -> Vec<(ReplicaId, String)> {
        let id = |partition| (PartitionKey::new(TopicId(7), PartitionIndex(partition)), 3);
        partitions.map(|partition| (id(partition), format!("t-{partition}"))).collect()
    }

    fn ids(partitions: std::ops::Range<i32>) -> BTreeSet<ReplicaId> {
        replicas_with_dirs(partitions).into_iter().map(|(replica, _)| replica).collect()
    }

    fn create_registry(disk: &MemDisk) -> ReplicaRegistry {
        let registry = ReplicaRegistry::new(Arc::new(disk.clone()), BTreeSet::new());
        registry.store().unwrap();
        registry
    }

    fn read_registered(disk: &MemDisk) -> Result<BTreeSet<ReplicaId>, LogError> {
        ReplicaRegistry::open(Arc::new(disk.clone())).map(|registry| registry.replicas())
    }

    #[test]
    fn after_any_power_failure_every_registered_replica_has_its_state_file() {
        for (changes, seed) in (0..130).flat_map(|changes| (0..4).map(move |seed| (changes, seed))) {
            let disk = MemDisk::new();
            let registry = create_registry(&disk);
            registry.add(&replicas_with_dirs(0..3)).unwrap();
            disk.cut_power_after(changes);
            let added = registry.add(&replicas_with_dirs(3..40));
            assert!(
                added.is_ok() || changes < 129,
                "the last iteration must complete before the power fails"
            );
            disk.crash(UnsyncedPolicy::Torn { seed });
            let found = read_registered(&disk).unwrap();
            assert!(found.is_superset(&ids(0..if added.is_ok() { 40 } else { 3 })));
            for (key, _) in found {
                assert_eq!(disk.list(&format!("t-{}", key.partition)).unwrap(), [STATE_FILE]);
            }
        }
    }

    #[test]
    fn a_batch_syncs_one_file_and_removed_replicas_do_not_accumulate() {
        let disk = MemDisk::new();
        let registry = create_registry(&disk);
        let syncs = disk.sync_count();
        registry.add(&replicas_with_dirs(0..1_000)).unwrap();
        assert_eq!(disk.sync_count(), syncs + 1);
        for _ in 0..10 {
            registry.add(&replicas_with_dirs(0..1_000)).unwrap();
            registry.remove(ids(5..1_000)).unwrap();
        }
        assert_eq!(read_registered(&disk).unwrap(), ids(0..5));
        assert!(disk.file_length(DIR, FILE).unwrap() < 6_000 * RECORD_BYTES as u64);
    }

    #[test]
    fn any_flipped_bit_is_corruption_and_a_deleted_file_is_written_again() {
        let disk = MemDisk::new();
        let registry = create_registry(&disk);
        registry.add(&replicas_with_dirs(0..2)).unwrap();
        for byte in 0..3 * RECORD_BYTES as u64 {
            disk.flip_bit(DIR, FILE, byte, 2);
            assert!(matches!(read_registered(&disk), Err(LogError::Corrupt { .. })), "byte {byte}");
            disk.flip_bit(DIR, FILE, byte, 2);
        }
        disk.remove(DIR, FILE).unwrap();
        registry.add(&replicas_with_dirs(2..3)).unwrap();
        assert_eq!(read_registered(&disk).unwrap(), ids(0..3));
    }
}
