//! Checks a node's data directory at startup, so that a node never mistakes missing files for a new disk.
//!
//! The identity, the replica registry and the metadata log vouch for each other. A new disk gets the registry first,
//! then the identity, then the metadata log. A missing registry is rebuilt from the metadata log; this is also how a
//! directory of release 0.1 gets one. Without one of the other two, the node does not start.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_log::{
    Disk, DiskHistory, LogConfig, LogError, PartitionLog, ReplicaId, ReplicaRegistry, Salvage,
    is_marked_diverged, read_identity,
};
use chronik_replica::ReplicaError;
use chronik_wire::types::{Offset, PartitionKey};

use crate::node_state::NodeState;
use crate::partitions::reconcile::{directory_of, partition_of};
use crate::stored::metadata_on;

/// The operator creates this file to have the next start discard whatever is corrupt.
const ACCEPT_DATA_LOSS: (&str, &str) = ("node", "accept-data-loss");

const METADATA: ReplicaId = (PartitionKey::META, 0);

/// Rejects a used disk that has lost its identity, and prepares a new one. Runs before the identity is opened, which
/// creates a missing one.
///
/// # Errors
/// The identity is missing or corrupt, or the disk fails.
pub fn check_identity(disk: &Arc<dyn Disk>) -> Result<(), LogError> {
    if read_identity(&**disk)?.is_some() {
        return Ok(());
    }
    let mut replicas = replicas_with_directory(&**disk)?;
    match ReplicaRegistry::open(Arc::clone(disk)) {
        Ok(registry) => replicas.extend(registry.replicas()),
        Err(error) if error.corrupt_file().is_some() => {}
        Err(error) => return Err(error),
    }
    if !replicas.is_empty() {
        return Err(missing("node/identity", "the file is missing, but a node has used this data directory"));
    }
    ReplicaRegistry::new(Arc::clone(disk), replicas).store()
}

/// Opens the registry and registers the metadata replica. Runs after the identity is opened and before any log is.
pub(crate) fn open(node: &NodeState, disk: &Arc<dyn Disk>) -> Result<(), ReplicaError> {
    let registry = DataDirectory { node, disk }.open();
    node.set_registry(registry.map_err(|source| ReplicaError::Log { key: PartitionKey::META, source })?);
    Ok(())
}

struct DataDirectory<'a> {
    node: &'a NodeState,
    disk: &'a Arc<dyn Disk>,
}

impl DataDirectory<'_> {
    fn open(&self) -> Result<ReplicaRegistry, LogError> {
        let (dir, name) = ACCEPT_DATA_LOSS;
        let accepts_data_loss = self.disk.list(dir)?.iter().any(|found| found == name);
        if accepts_data_loss {
            self.salvage(METADATA)?;
        }
        let registry = match ReplicaRegistry::open(Arc::clone(self.disk)) {
            Err(error) if error.corrupt_file().is_some() => self.rebuild_registry(&error)?,
            opened => opened?,
        };
        if registry.contains(METADATA) {
            self.require_metadata()?;
        } else {
            registry.add(&[(METADATA, directory_of(PartitionKey::META, 0))])?;
        }
        if accepts_data_loss {
            self.salvage_partitions(&registry)?;
            DiskHistory::accept_rollbacks(&**self.disk)?;
            self.disk.remove(dir, name)?;
            self.disk.sync_dir(dir)?;
        }
        Ok(registry)
    }

    fn require_metadata(&self) -> Result<(), LogError> {
        let dir = directory_of(PartitionKey::META, 0);
        if self.disk.list(&dir)?.is_empty() {
            return Err(missing(&dir, "the directory of the metadata log is missing or empty"));
        }
        Ok(())
    }

    /// A node creates only replicas that its own metadata log assigns to it, so any of those may have voted.
    fn rebuild_registry(&self, cause: &LogError) -> Result<ReplicaRegistry, LogError> {
        let own = self.node.config.node;
        let mut replicas = BTreeSet::new();
        // A disk that has not learned the members of its cluster has never voted.
        if !self.node.bootstrap(|bootstrap| bootstrap.initial_members().is_empty()) {
            self.require_metadata()?;
            let image = metadata_on(self.disk)?;
            let assigned = image.partitions_of(own);
            replicas
                .extend(assigned.filter_map(|(key, _, known)| Some((key, known.member(own)?.generation))));
            replicas.insert(METADATA);
        }
        tracing::info!(node = own.0, %cause, "rebuilding the list of this node's replicas from its metadata log");
        let registry = ReplicaRegistry::new(Arc::clone(self.disk), replicas);
        match registry.store() {
            // A node must start on a full disk. The next change stores the registry.
            Ok(()) | Err(LogError::DiskFull { .. }) => Ok(registry),
            Err(error) => Err(error),
        }
    }

    fn salvage_partitions(&self, registry: &ReplicaRegistry) -> Result<(), LogError> {
        let mut replicas = &replicas_with_directory(&**self.disk)? | &registry.replicas();
        replicas.remove(&METADATA);
        let mut lost = Vec::new();
        for (key, generation) in replicas {
            let dir = directory_of(key, generation);
            if !self.disk.list(&dir)?.is_empty() {
                self.salvage((key, generation))?;
            } else if registry.contains((key, generation)) {
                tracing::warn!(
                    node = self.node.config.node.0,
                    dir,
                    "accepting data loss: the replica restarts empty"
                );
                lost.push((key, generation));
            }
        }
        registry.remove(lost)
    }

    /// Discards what is corrupt in a replica's log.
    fn salvage(&self, (key, generation): ReplicaId) -> Result<(), LogError> {
        let dir = directory_of(key, generation);
        // A diverged log is intact, and its partition has a majority without it.
        if self.disk.list(&dir)?.is_empty() || is_marked_diverged(&**self.disk, &dir)? {
            return Ok(());
        }
        let cause =
            match PartitionLog::open_existing(Arc::clone(self.disk), &dir, Arc::new(LogConfig::default())) {
                Err(error) if error.corrupt_file().is_some() => error,
                opened => return opened.map(drop),
            };
        let salvage = Salvage::plan(self.disk, &dir)?;
        let kept = salvage.offsets();
        // With empty metadata the node would delete all partitions as those of deleted topics.
        if key == PartitionKey::META && kept.end == Offset::ZERO {
            return Err(cause);
        }
        tracing::warn!(node = self.node.config.node.0, dir, start = kept.start.0, end = kept.end.0, %cause,
            "accepting data loss: the replica keeps only the offsets from start to end");
        salvage.apply()
    }
}

fn replicas_with_directory(disk: &dyn Disk) -> Result<BTreeSet<ReplicaId>, LogError> {
    Ok(disk.list_dirs()?.iter().filter_map(|dir| partition_of(dir)).collect())
}

fn missing(file: &str, reason: &str) -> LogError {
    LogError::Corrupt { file: file.to_owned(), position: 0, reason: reason.to_owned() }
}
