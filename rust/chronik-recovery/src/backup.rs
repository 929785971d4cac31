//! Copies the logs of a running node as of one instant, without the node's cooperation.
//!
//! Logs cannot be captured simultaneously, and followers lag. A plain copy could therefore hold the commit marker
//! of a transaction in one partition, but not its records in another. A backup instead copies more than it needs,
//! and cuts each log at the same instant:
//!
//! 1. [`BackupStart::read`] notes the end of every log. The caller then reads the clock, which gives the instant,
//!    and waits for the node's followers to catch up.
//! 2. [`Backup::capture`] opens the files of every log, the Schema Registry's last, so that it has the schema of
//!    every captured record. It verifies the logs.
//! 3. Each log is cut before its first batch that a broker stamped after the instant: a transaction marker, or a
//!    record of the group, transaction or share coordinator. The timestamps of other records come from producers
//!    and are ignored. No log is cut before the end that step 1 noted.
//!
//! A marker, commit decision or committed offset that remains was written before the instant, and so were the
//! records that it refers to. Those records precede any batch that was stamped later, so they remain too. The
//! argument holds to the extent that the clocks of the nodes agree.

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Arc;

use chronik_broker::stored::{InternalTopic, partition_of_directory};
use chronik_log::inspect::LogFiles;
use chronik_log::{
    Disk, FrozenLog, LogError, PartitionLog, journal, read_levels, read_owner, recovery_marker,
};
use chronik_wire::batch::BatchHeader;
use chronik_wire::types::{NodeId, Offset, PartitionKey};

use crate::archive::{BackupHeader, BackupWriter};
use crate::error::RecoveryError;
use crate::inventory::{Inventory, PartitionData, metadata_directory};
use crate::logs::{find_batch, open_frozen, size_of_files};
use crate::progress::Progress;

/// The ends of a node's logs before the instant of a backup.
#[derive(Debug)]
pub struct BackupStart {
    node: NodeId,
    ends: BTreeMap<String, Offset>,
}

impl BackupStart {
    /// Reads the end of each log.
    ///
    /// # Errors
    /// The disk fails, belongs to no cluster, or has records that are only in its journal.
    pub fn read(disk: &Arc<dyn Disk>) -> Result<BackupStart, RecoveryError> {
        if recovery_marker::read(&**disk)?.is_some() {
            return Err(LogError::UnfinishedRecovery.into());
        }
        let node = read_owner(&**disk)?.ok_or(RecoveryError::NoCluster)?;
        if journal::is_replay_needed(&**disk)? {
            return Err(RecoveryError::UnreplayedJournal);
        }
        let mut ends = BTreeMap::new();
        for dir in disk.list_dirs()?.into_iter().filter(|dir| partition_of_directory(dir).is_some()) {
            let frozen: Arc<dyn Disk> = Arc::new(FrozenLog::capture(&**disk, &dir, &Arc::default())?);
            match LogFiles::open(&frozen, &dir) {
                Ok(files) => drop(ends.insert(dir, files.log_end())),
                // The verification reports this, unless the directory is a leftover.
                Err(error) if error.corrupt_file().is_some() => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(BackupStart { node, ends })
    }
}

/// The verified content of a backup. It keeps the files open until it is dropped.
#[derive(Debug)]
pub struct Backup {
    pub header: BackupHeader,
    pub inventory: Inventory,
    logs: BTreeMap<String, Arc<FrozenLog>>,
}

impl Backup {
    /// Captures and verifies the logs, and cuts them at the wall-clock time `instant_ms`.
    ///
    /// # Errors
    /// The disk fails, a log is corrupt, or the backup was [overtaken](RecoveryError::Overtaken).
    pub fn capture(
        disk: &dyn Disk,
        start: &BackupStart,
        instant_ms: i64,
        progress: &Progress,
    ) -> Result<Backup, RecoveryError> {
        let (mut inventory, metadata) = Inventory::capture_metadata(disk, start.node, progress)?;
        let mut logs = BTreeMap::from([(metadata_directory(), metadata)]);
        let mut in_order: Vec<_> = inventory.partitions.iter_mut().collect();
        in_order.sort_by_key(|partition| partition.key == PartitionKey::SCHEMAS);
        for partition in in_order {
            logs.extend(partition.capture(disk, progress)?.map(|frozen| (partition.directory(), frozen)));
        }
        let has_schemas = |inventory: &Inventory| inventory.image.assignment(PartitionKey::SCHEMAS).is_some();
        if !has_schemas(&inventory) && has_schemas(&Inventory::read(disk)?) {
            return Backup::capture(disk, start, instant_ms, progress);
        }
        progress.begin("verifying", inventory.size_bytes());
        for partition in &mut inventory.partitions {
            let dir = partition.directory();
            let Some(frozen) = logs.get(&dir) else { continue };
            let from = start.ends.get(&dir).copied().unwrap_or(Offset::ZERO);
            progress.count_as(partition.size_bytes, || {
                verify_and_cut(start.node, partition, frozen, from, instant_ms)
            })?;
        }
        let header = BackupHeader {
            // The level is read last, so that it covers every captured file.
            level: read_levels(disk)?.ok_or(RecoveryError::NoCluster)?.required,
            node: start.node,
            instant_ms,
            data_bytes: logs.values().map(|frozen| size_of_files(frozen)).sum(),
            cluster_id: inventory.cluster_id().to_owned(),
        };
        Ok(Backup { header, inventory, logs })
    }

    /// Writes the backup file. `progress` must be the one that [`capture`](Self::capture) received.
    ///
    /// # Errors
    /// The disk or the output fails.
    pub fn write(&self, out: impl Write, progress: &Progress) -> Result<(), RecoveryError> {
        progress.begin("copying", self.header.data_bytes);
        let mut writer = BackupWriter::new(out, &self.header)?;
        for (dir, frozen) in &self.logs {
            frozen.files().iter().try_for_each(|(name, file)| writer.write_file(dir, name, &**file))?;
        }
        writer.finish()
    }
}

fn verify_and_cut(
    node: NodeId,
    partition: &mut PartitionData,
    frozen: &Arc<FrozenLog>,
    from: Offset,
    instant_ms: i64,
) -> Result<(), RecoveryError> {
    let log = open_verified(partition, frozen)?;
    let mut log = partition.check_membership(node, log)?;
    let is_coordinator =
        InternalTopic::of(&partition.topic).is_some_and(|topic| topic != InternalTopic::Schemas);
    let is_late = |batch: &BatchHeader| {
        (is_coordinator || batch.attributes.is_control()) && batch.max_timestamp > instant_ms
    };
    if let Some(cut) = find_batch(&log, from, is_late)? {
        let compacted_up_to = log.compacted_prefix_info().map_or(Offset::ZERO, |prefix| prefix.up_to);
        if compacted_up_to > cut {
            return Err(RecoveryError::Overtaken(partition.name()));
        }
        log.truncate_from(log.index_of_offset(cut)?)?;
        // A restore aborts a transaction whose marker was cut off. Compaction may already have deleted the values that
        // this transaction replaced.
        if compacted_up_to > Offset::ZERO && has_open_transaction_before(partition, frozen, compacted_up_to)?
        {
            return Err(RecoveryError::Overtaken(partition.name()));
        }
    }
    partition.offsets = log.log_start()..log.log_end();
    Ok(())
}

/// Opens the log again, which discards the snapshots after its cut.
fn has_open_transaction_before(
    partition: &PartitionData,
    frozen: &Arc<FrozenLog>,
    offset: Offset,
) -> Result<bool, RecoveryError> {
    let producers = partition.replay(open_verified(partition, frozen)?)?.producers();
    Ok(producers.iter().any(|producer| producer.open_transaction_start.is_some_and(|start| start < offset)))
}

fn open_verified(partition: &PartitionData, frozen: &Arc<FrozenLog>) -> Result<PartitionLog, RecoveryError> {
    open_frozen(frozen, &partition.directory())?.map_err(|cause| {
        let remedy = "back up another node, or repair this replica first";
        RecoveryError::CorruptPartition { partition: partition.name(), cause, remedy }
    })
}
