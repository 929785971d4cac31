//! Checks a node's data directory at startup, so that a node never mistakes missing files for a new disk.
//!
//! The disk identity, the replica registry and the metadata log are checked against each other. On a new disk
//! the registry is written first, then the identity, then the metadata log. A missing registry is rebuilt
//! from the metadata log. If the identity is missing from a used disk, the node does not start.
//! `metadata_repair` handles a missing or corrupt metadata log.

use std::sync::Arc;

use chronik_log::journal::{self, ReplayMode};
use chronik_log::{
    Disk, DiskHistory, LogConfig, LogError, PartitionLog, ReplicaId, ReplicaRegistry, Salvage,
    SetAsideReason, is_marked_diverged, is_unwritten, mark_set_aside, read_identity, unclean_stop,
};
use chronik_replica::{ReplicaError, SyncMode};
use chronik_sorted::SortedSet;
use chronik_wire::types::{NodeId, Offset, PartitionKey};

use crate::limits::ACCEPT_DATA_LOSS_BYTES_MAX;
use crate::shard::directory_names::{directory_name, parse_directory_name};
use crate::shard::metadata_repair::{self, LostMetadata, Source, unless_corrupt};
use crate::shard::partitions::corrupt_replicas::REPLICAS_MIN;
use crate::shard::partitions::salvage::apply_and_log;
use crate::shard::stored::read_metadata;
use crate::state::cluster::node_membership::NodeMembership;
use crate::state::config::BrokerConfig;
use crate::state::local_replicas::LocalReplicas;

/// The directory and name of the file that an operator creates to make the next start discard corrupt data.
pub const ACCEPT_DATA_LOSS: (&str, &str) = ("node", "accept-data-loss");
/// The content with which that file applies to every replica.
pub const ACCEPT_ALL: &str = "all";

/// The data loss that the operator has accepted, according to the content of `node/accept-data-loss`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AcceptedLoss {
    /// The file is empty: accept loss only in partitions that have too few replicas to be repaired from
    /// peers.
    Irreplaceable,
    /// The file contains `all`: accept loss in every partition, and accept disk rollbacks and unclean stops.
    All,
}

const METADATA: ReplicaId = (PartitionKey::META, 0);

/// The program that opens a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskUser {
    Node,
    /// A command such as `recover`, which has no peers to copy records from.
    OfflineTool,
}

/// Replays the journal that an unclean stop has left, and returns the number of appends that it restored. Must run
/// before any log is read.
///
/// # Errors
/// The disk fails, or the journal is corrupt, may hold the only copy of records, and the operator has not accepted
/// the loss.
pub fn replay_journal(disk: &Arc<dyn Disk>, user: DiskUser) -> Result<usize, LogError> {
    let files = &**disk;
    if read_accept_data_loss_file(files)?.is_some_and(|content| content == ACCEPT_ALL) {
        if let Err(LogError::CorruptJournal { problem }) = journal::is_replay_needed(files) {
            tracing::warn!("accepting data loss: {problem}");
        }
        return journal::replay(files, ReplayMode::Salvage);
    }
    let can_copy_from_peers = || user == DiskUser::Node && is_replicated_elsewhere(disk).unwrap_or(false);
    match journal::replay(files, ReplayMode::Strict) {
        Err(LogError::CorruptJournal { problem }) if can_copy_from_peers() => {
            tracing::warn!("{problem}; the replicas will copy any missing records from the other nodes");
            unclean_stop::record(files)?;
            journal::replay(files, ReplayMode::Salvage)
        }
        replayed => replayed,
    }
}

/// Whether the metadata and every partition on the disk have a replica on another node.
/// Every acknowledged record is then on another disk too.
pub(super) fn is_replicated_elsewhere(disk: &Arc<dyn Disk>) -> Result<bool, LogError> {
    let image = read_metadata(disk)?;
    let has_other_replica = |(key, _): &ReplicaId| match image.assignment(*key) {
        Some(assignment) => assignment.original_replicas().len().min(assignment.target_members().count()) > 1,
        None => *key == PartitionKey::META && image.brokers.len() > 1,
    };
    Ok(replicas_with_directory(&**disk)?.iter().all(has_other_replica))
}

/// Returns the trimmed content of `node/accept-data-loss`, or `None` if the file does not exist.
fn read_accept_data_loss_file(disk: &dyn Disk) -> Result<Option<String>, LogError> {
    let (dir, name) = ACCEPT_DATA_LOSS;
    if !disk.list(dir)?.iter().any(|found| found == name) {
        return Ok(None);
    }
    let file = disk.open(dir, name)?;
    if file.is_empty() {
        return Ok(Some(String::new()));
    }
    let length = usize::try_from(file.len()).unwrap_or(usize::MAX).min(ACCEPT_DATA_LOSS_BYTES_MAX);
    Ok(Some(String::from_utf8_lossy(&file.read_at(0, length, length)?).trim().to_owned()))
}

/// Rejects a used disk that has lost its identity, and prepares a new disk. Must run before the identity is
/// opened, because opening creates a missing identity.
///
/// # Errors
/// The identity is missing or corrupt, a recovery of the disk was interrupted, or the disk fails.
pub fn check_identity_or_prepare_new_disk(disk: &Arc<dyn Disk>) -> Result<(), LogError> {
    if chronik_log::recovery_marker::read(&**disk)?.is_some() {
        return Err(LogError::UnfinishedRecovery);
    }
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
        return Err(missing_file_error(
            "node/identity",
            "the file is missing, but a node has used this data directory",
        ));
    }
    ReplicaRegistry::new(Arc::clone(disk), replicas).store()
}

/// Opens the registry and registers the metadata replica. Runs after the identity is opened and before any log is.
pub(crate) fn open_replica_registry(
    config: &BrokerConfig,
    membership: &NodeMembership,
    replicas: &LocalReplicas,
    disk: &Arc<dyn Disk>,
    sync: SyncMode,
) -> Result<ReplicaRegistry, ReplicaError> {
    let has_authorizer =
        config.broker_config.get("authorizer.class.name").is_some_and(|name| !name.is_empty());
    let registry =
        DataDirectory { node: config.node, has_authorizer, membership, replicas, disk, sync }.open_registry();
    registry.map_err(|source| ReplicaError::Log { key: PartitionKey::META, source })
}

struct DataDirectory<'a> {
    node: NodeId,
    has_authorizer: bool,
    membership: &'a NodeMembership,
    replicas: &'a LocalReplicas,
    disk: &'a Arc<dyn Disk>,
    sync: SyncMode,
}

impl DataDirectory<'_> {
    fn open_registry(&self) -> Result<ReplicaRegistry, LogError> {
        let accepted = self.read_accepted_loss()?;
        self.repair_metadata(accepted)?;
        let registry = match ReplicaRegistry::open(Arc::clone(self.disk)) {
            Err(error) if error.corrupt_file().is_some() => self.rebuild_registry(&error.to_string())?,
            opened => opened?,
        };
        if registry.contains(METADATA) {
            self.require_metadata_log()?;
        } else {
            registry.add(&[(METADATA, directory_name(PartitionKey::META, 0))])?;
        }
        if let Some(accepted) = accepted {
            self.salvage_partitions(&registry, accepted)?;
            set_aside_unknown_topics(self.disk)?;
            if accepted == AcceptedLoss::All {
                DiskHistory::accept_rollbacks(&**self.disk)?;
                unclean_stop::end_unsynced_writes(&**self.disk)?;
                unclean_stop::forget(&**self.disk)?;
                self.membership.startup.may_lack_revocations.send_replace(true);
            }
            let (dir, name) = ACCEPT_DATA_LOSS;
            self.disk.remove(dir, name)?;
            self.disk.sync_dir(dir)?;
        }
        Ok(registry)
    }

    fn repair_metadata(&self, accepted: Option<AcceptedLoss>) -> Result<(), LogError> {
        metadata_repair::finish_rebuild(self.disk, self.node)?;
        let registered = unless_corrupt(ReplicaRegistry::read(&**self.disk))?;
        // A disk that has not learned the members of its cluster has never voted.
        if registered.is_some_and(|replicas| !replicas.contains(&METADATA))
            || self.membership.with_bootstrap(|bootstrap| bootstrap.initial_members().is_empty())
        {
            return Ok(());
        }
        match (LostMetadata::find(self.disk, self.node, self.sync != SyncMode::Never)?, accepted) {
            (Some(lost), None | Some(AcceptedLoss::Irreplaceable)) if lost.source == Source::Peers => {
                lost.prepare_copy_from_peers(self.node)?;
                set_aside_unknown_topics(self.disk)
            }
            (Some(lost), Some(_)) if lost.source == Source::Labels => {
                lost.begin_rebuild(self.node, self.has_authorizer)?;
                metadata_repair::finish_rebuild(self.disk, self.node)
            }
            // A salvaged log could allow revoked access again, and only a restore can mark its ACLs as unconfirmed.
            (Some(lost), Some(_)) if lost.readable.may_control_access() => Err(lost.cause),
            (_, Some(accepted))
                if accepted == AcceptedLoss::All || self.count_cluster_nodes()? < REPLICAS_MIN =>
            {
                self.salvage_metadata()
            }
            (Some(lost), _) if lost.source == Source::Labels => Err(lost.cause),
            // Opening the log reports any corruption.
            _ => Ok(()),
        }
    }

    fn read_accepted_loss(&self) -> Result<Option<AcceptedLoss>, LogError> {
        let Some(content) = read_accept_data_loss_file(&**self.disk)? else { return Ok(None) };
        if content == ACCEPT_ALL {
            return Ok(Some(AcceptedLoss::All));
        }
        if !content.is_empty() {
            tracing::warn!(
                node = self.node.0,
                content,
                "node/accept-data-loss must be empty or contain \"all\"; treating it as empty"
            );
        }
        Ok(Some(AcceptedLoss::Irreplaceable))
    }

    /// Returns the number of nodes in the cluster, according to the identity and the readable part of the
    /// metadata log.
    fn count_cluster_nodes(&self) -> Result<usize, LogError> {
        let mut nodes: SortedSet<_> = self.membership.initial_members().into_keys().collect();
        match read_metadata(self.disk) {
            Ok(image) => {
                nodes.extend(image.brokers.keys().copied());
                nodes.retain(|node| !image.is_removed_from_cluster(*node));
            }
            Err(error) if error.corrupt_file().is_some() => {}
            Err(error) => return Err(error),
        }
        Ok(nodes.len())
    }

    fn require_metadata_log(&self) -> Result<(), LogError> {
        let dir = directory_name(PartitionKey::META, 0);
        if self.disk.list(&dir)?.is_empty() {
            return Err(missing_file_error(&dir, "the directory of the metadata log is missing or empty"));
        }
        Ok(())
    }

    /// Builds a registry from the replicas that the local metadata log assigns to this node, because any of those may have voted.
    fn rebuild_registry(&self, cause: &str) -> Result<ReplicaRegistry, LogError> {
        let (local_node, mut replicas) = (self.node, SortedSet::new());
        if self.membership.knows_initial_members() {
            self.require_metadata_log()?;
            let image = read_metadata(self.disk)?;
            for (key, _, assignment) in image.partitions_on_node(local_node) {
                replicas.extend(assignment.member(local_node).map(|member| (key, member.generation)));
            }
            replicas.insert(METADATA);
        }
        tracing::info!(
            node = local_node.0,
            %cause,
            "rebuilding the list of this node's replicas from its metadata log"
        );
        let registry = ReplicaRegistry::new(Arc::clone(self.disk), replicas);
        match registry.store() {
            // A node must be able to start on a full disk. The next change stores the registry.
            Ok(()) | Err(LogError::DiskFull { .. }) => Ok(registry),
            Err(error) => Err(error),
        }
    }

    /// Salvages each corrupt replica that has no peer. For the others, `partitions::remedy` prefers an intact peer.
    fn salvage_partitions(&self, registry: &ReplicaRegistry, accepted: AcceptedLoss) -> Result<(), LogError> {
        let image = read_metadata(self.disk)?;
        for (key, generation) in &replicas_with_directory(&**self.disk)? | &registry.replicas() {
            let Some(assignment) = image.assignment(key) else { continue };
            let dir = directory_name(key, generation);
            if assignment.member(self.node).is_none_or(|own| own.generation != generation)
                || (accepted == AcceptedLoss::Irreplaceable
                    && assignment.target_members().count() >= REPLICAS_MIN)
                || self.find_corruption(&dir)?.is_none()
            {
                continue;
            }
            if assignment.replicas.len() > 1 {
                self.replicas.accept_loss(key);
            } else {
                apply_and_log(self.node, Salvage::plan(self.disk, &dir)?)?;
            }
        }
        Ok(())
    }

    fn salvage_metadata(&self) -> Result<(), LogError> {
        let dir = directory_name(PartitionKey::META, 0);
        if self.disk.list(&dir)?.is_empty() {
            return Ok(());
        }
        let Some(cause) = self.find_corruption(&dir)? else { return Ok(()) };
        let salvage = Salvage::plan(self.disk, &dir)?;
        // Without any metadata, the node could serve none of its partitions.
        if salvage.kept_offsets().end == Offset::ZERO {
            return Err(cause);
        }
        apply_and_log(self.node, salvage).map(drop)
    }

    /// Verifies every byte of a log. A diverged one is intact, and its partition has a majority without it.
    fn find_corruption(&self, dir: &str) -> Result<Option<LogError>, LogError> {
        if is_marked_diverged(&**self.disk, dir)? {
            return Ok(None);
        }
        let opened = PartitionLog::open_existing(Arc::clone(self.disk), dir, Arc::new(LogConfig::default()));
        match opened.and_then(|log| log.verify_all()) {
            Err(error) if error.corrupt_file().is_some() => Ok(Some(error)),
            verified => verified.map(|()| None),
        }
    }
}

/// Marks the directories whose topics the metadata log on this disk lacks. It must be called when that log may have
/// lost entries, because the node would otherwise take those topics for deleted ones.
///
/// # Errors
/// The disk fails.
pub fn set_aside_unknown_topics(disk: &Arc<dyn Disk>) -> Result<(), LogError> {
    let image = read_metadata(disk)?;
    for (key, generation) in replicas_with_directory(&**disk)? {
        let dir = directory_name(key, generation);
        if key != PartitionKey::META && image.assignment(key).is_none() && !is_unwritten(&**disk, &dir)? {
            mark_set_aside(&**disk, &dir, SetAsideReason::UnknownTopic)?;
        }
    }
    Ok(())
}

fn replicas_with_directory(disk: &dyn Disk) -> Result<SortedSet<ReplicaId>, LogError> {
    Ok(disk.list_dirs()?.iter().filter_map(|dir| parse_directory_name(dir)).collect())
}

fn missing_file_error(file: &str, reason: &str) -> LogError {
    LogError::Corrupt { file: file.to_owned(), position: 0, reason: reason.to_owned() }
}
