//! Backs up the data directory of a stopped node. Its files do not change, so the backup needs no cut.

use std::collections::BTreeMap;

use chronik_log::{Disk, LogError, journal, read_levels, read_owner, recovery_marker};

use super::Backup;
use crate::archive::BackupHeader;
use crate::error::RecoveryError;
use crate::inventory::{Inventory, metadata_directory};
use crate::logs::{open_frozen, size_of_files};
use crate::progress::Progress;

impl Backup {
    /// Verifies the replicas on `disk`, and leaves out those that are corrupt. `now_ms` only dates the backup.
    ///
    /// # Errors
    /// The disk fails, belongs to no cluster, has corrupt metadata, or has records that are only in its journal.
    pub fn of_stopped_node(
        disk: &dyn Disk,
        now_ms: i64,
        progress: &Progress,
    ) -> Result<Backup, RecoveryError> {
        if recovery_marker::read(disk)?.is_some() {
            return Err(LogError::UnfinishedRecovery.into());
        }
        let node = read_owner(disk)?.ok_or(RecoveryError::NoCluster)?;
        if journal::is_replay_needed(disk)? {
            return Err(RecoveryError::UnreplayedJournal);
        }
        let (mut inventory, metadata) = Inventory::capture_metadata(disk, node, progress)?;
        let mut logs = BTreeMap::from([(metadata_directory(), metadata)]);
        for partition in &mut inventory.partitions {
            logs.extend(partition.capture(disk, progress)?.map(|frozen| (partition.directory(), frozen)));
        }
        progress.begin("verifying", inventory.size_bytes());
        let mut corruption = None;
        for partition in &mut inventory.partitions {
            let dir = partition.directory();
            let Some(frozen) = logs.get(&dir) else { continue };
            match progress.count_as(partition.size_bytes, || open_frozen(frozen, &dir))? {
                Ok(log) => drop(partition.check_membership(node, log)?),
                Err(cause) => {
                    corruption.get_or_insert(format!("{} is corrupt: {cause}", partition.name()));
                    logs.remove(&dir);
                    partition.mark_missing();
                }
            }
        }
        let header = BackupHeader {
            level: read_levels(disk)?.ok_or(RecoveryError::NoCluster)?.required,
            node,
            instant_ms: now_ms,
            data_bytes: logs.values().map(|frozen| size_of_files(frozen)).sum(),
            cluster_id: inventory.cluster_id().to_owned(),
        };
        Ok(Backup { header, warning: inventory.missing_data_warning(), corruption, logs })
    }
}
