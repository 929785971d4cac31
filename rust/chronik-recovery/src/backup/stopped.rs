//! Backs up the data directory of a stopped node. Its files do not change, so the backup needs no cut.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_log::journal::ReplayedDisk;
use chronik_log::{Disk, LogError, read_levels, read_owner, recovery_marker};
use chronik_replica::MemberId;

use super::Backup;
use crate::archive::BackupHeader;
use crate::error::RecoveryError;
use crate::inventory::{Condition, Inventory, metadata_directory};
use crate::logs::size_of_files;
use crate::progress::Progress;

impl Backup {
    /// Verifies the replicas on `disk`, and leaves out those that are corrupt. `now_ms` only dates the backup.
    ///
    /// # Errors
    /// The disk fails, belongs to no cluster, or has corrupt metadata.
    pub fn of_stopped_node(
        disk: Arc<dyn Disk>,
        now_ms: i64,
        progress: &Progress,
    ) -> Result<Backup, RecoveryError> {
        let disk = &ReplayedDisk::open(disk)?;
        if recovery_marker::read(disk)?.is_some() {
            return Err(LogError::UnfinishedRecovery.into());
        }
        let node = read_owner(disk)?.ok_or(RecoveryError::NoCluster)?;
        let (mut inventory, metadata) = Inventory::capture_metadata(disk, node, progress)?;
        let mut logs = BTreeMap::from([(metadata_directory(), metadata)]);
        for partition in &mut inventory.partitions {
            logs.extend(partition.capture(disk, progress)?.map(|frozen| (partition.directory(), frozen)));
        }
        progress.begin("verifying", inventory.size_bytes());
        let mut corruption = disk.corruption.clone();
        for partition in &mut inventory.partitions {
            let dir = partition.directory();
            let Some(frozen) = logs.get(&dir) else { continue };
            partition.verify(MemberId { node, generation: partition.generation }, frozen, progress)?;
            if let Condition::Corrupt(cause) = &partition.condition {
                corruption.get_or_insert(format!("{} is corrupt: {cause}", partition.name()));
                logs.remove(&dir);
                partition.mark_missing();
            }
        }
        let journal = disk
            .corruption
            .iter()
            .map(|fault| format!("WARNING: {fault}, so any partition may lack its newest records."));
        let header = BackupHeader {
            level: read_levels(disk)?.ok_or(RecoveryError::NoCluster)?.required,
            node,
            instant_ms: now_ms,
            data_bytes: logs.values().map(|frozen| size_of_files(frozen)).sum(),
            cluster_id: inventory.cluster_id().to_owned(),
            warning: journal.chain(inventory.backup_warning()).reduce(|first, second| first + "\n" + &second),
        };
        Ok(Backup { header, corruption, logs, participants: Vec::new() })
    }
}
