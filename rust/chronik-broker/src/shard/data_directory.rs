//! Checks a node's data directory at startup, so that a node never mistakes missing files for a new disk.
//!
//! The disk identity, the replica registry and the metadata log are checked against each other. On a new disk
//! the registry is written first, then the identity, then the metadata log. A missing registry is rebuilt
//! from the metadata log. If the identity is missing from a used disk, the node does not start.
//! This module also runs the steps that `startup_plan` chooses for corrupt data.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_log::journal::{self, ReplayMode};
use chronik_log::{
    Disk, DiskHistory, LogError, ReplicaId, ReplicaRegistry, Salvage, SetAsideReason, is_unwritten,
    mark_set_aside, read_identity, unclean_stop,
};
use chronik_replica::{ReplicaError, SyncMode};
use chronik_wire::types::{NodeId, PartitionKey};

use crate::limits::ACCEPT_DATA_LOSS_BYTES_MAX;
use crate::shard::directory_names::directory_name;
use crate::shard::metadata_repair::{self, LostMetadata, Source, unless_corrupt};
use crate::shard::partitions::salvage::apply_and_log;
use crate::shard::startup_findings::{Inspection, corrupt_journal, replicas_with_directory};
use crate::shard::startup_plan::{self, Consent, Findings, Step};
use crate::shard::stored::read_metadata;
use crate::state::cluster::node_membership::NodeMembership;
use crate::state::config::BrokerConfig;
use crate::state::local_replicas::LocalReplicas;

/// The directory and name of the file that an operator creates to make the next start discard corrupt data.
pub const ACCEPT_DATA_LOSS: (&str, &str) = ("node", "accept-data-loss");
/// The content with which that file applies to every replica.
pub const ACCEPT_ALL: &str = "all";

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
    let problem = match journal::replay(files, ReplayMode::Strict) {
        Err(LogError::CorruptJournal { problem }) => problem,
        replayed => return replayed,
    };
    let findings = Findings { journal: corrupt_journal(disk, user == DiskUser::Node), ..Findings::default() };
    match startup_plan::plan(&findings, read_consent(files)?)[..] {
        [Step::SalvageJournal] => tracing::warn!("accepting data loss: {problem}"),
        [Step::CopyJournalFromPeers] => {
            tracing::warn!("{problem}; the replicas will copy any missing records from the other nodes");
            unclean_stop::record(files)?;
        }
        _ => return Err(LogError::CorruptJournal { problem }),
    }
    journal::replay(files, ReplayMode::Salvage)
}

fn read_consent(disk: &dyn Disk) -> Result<Consent, LogError> {
    Ok(match read_accept_data_loss_file(disk)?.as_deref() {
        None => Consent::None,
        Some(ACCEPT_ALL) => Consent::All,
        Some("") => Consent::Irreplaceable,
        Some(content) => {
            tracing::warn!(
                content,
                "node/accept-data-loss must be empty or contain \"all\"; treating it as empty"
            );
            Consent::Irreplaceable
        }
    })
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
        let consent = read_consent(&**self.disk)?;
        self.run_plan(consent)?;
        let registry = match ReplicaRegistry::open(Arc::clone(self.disk)) {
            Err(error) if error.corrupt_file().is_some() => self.rebuild_registry(&error.to_string())?,
            opened => opened?,
        };
        if registry.contains(METADATA) {
            self.require_metadata_log()?;
        } else {
            registry.add(&[(METADATA, directory_name(PartitionKey::META, 0))])?;
        }
        if consent > Consent::None {
            set_aside_unknown_topics(self.disk)?;
            if consent == Consent::All {
                DiskHistory::accept_rollbacks(&**self.disk)?;
                unclean_stop::end_unsynced_writes(&**self.disk)?;
                unclean_stop::forget(&**self.disk)?;
                unclean_stop::set_metadata_cut(&**self.disk, false)?;
                self.membership.startup.may_lack_revocations.send_replace(true);
            }
            let (dir, name) = ACCEPT_DATA_LOSS;
            self.disk.remove(dir, name)?;
            self.disk.sync_dir(dir)?;
        }
        self.membership.startup.set_metadata_cut(unclean_stop::is_metadata_cut(&**self.disk)?);
        Ok(registry)
    }

    /// Runs the steps for the logs. The journal has been replayed.
    fn run_plan(&self, consent: Consent) -> Result<(), LogError> {
        let (disk, node, fsync) = (self.disk, self.node, self.sync != SyncMode::Never);
        metadata_repair::finish_rebuild(disk, node)?;
        let registered = unless_corrupt(ReplicaRegistry::read(&**disk))?;
        // A disk that has not learned the members of its cluster has never voted.
        if registered.is_some_and(|replicas| !replicas.contains(&METADATA))
            || self.membership.with_bootstrap(|bootstrap| bootstrap.initial_members().is_empty())
        {
            return Ok(());
        }
        let mut inspection = Inspection::of_metadata(disk, node, fsync)?;
        // Without consent, the running node takes the steps for the replicas, so the start need not read them.
        if consent > Consent::None {
            inspection.add_replicas(disk, node, fsync, &mut |_, _| {})?;
        }
        for step in startup_plan::plan(&inspection.findings, consent) {
            match step {
                Step::SalvageUnlessRepaired(index) => {
                    self.replicas.accept_loss(inspection.corrupt[index].key)
                }
                Step::Salvage(index) => {
                    let salvage = Salvage::plan(disk, &inspection.corrupt[index].dir)?;
                    self.replicas.report_loss(inspection.corrupt[index].key, salvage.kept_offsets().end);
                    apply_and_log(node, salvage)?;
                }
                Step::FetchMetadataEntries | Step::RepairFromPeers(_) | Step::LeaveOffline(_) => {}
                _ => inspection
                    .lost_metadata
                    .take()
                    .map_or(Ok(()), |lost| self.run_metadata_step(step, lost))?,
            }
        }
        Ok(())
    }

    fn run_metadata_step(&self, step: Step, lost: LostMetadata) -> Result<(), LogError> {
        match step {
            Step::CopyMetadataFromPeers => {
                lost.prepare_copy_from_peers(self.node)?;
                set_aside_unknown_topics(self.disk)
            }
            Step::RebuildMetadata => {
                lost.begin_rebuild(self.node, self.has_authorizer)?;
                metadata_repair::finish_rebuild(self.disk, self.node)
            }
            Step::SalvageMetadata => apply_and_log(self.node, lost.salvage).map(drop),
            _ if lost.source == Source::Labels => Err(lost.cause),
            _ => self.require_metadata_log().and(Err(lost.cause)),
        }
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
        let (local_node, mut replicas) = (self.node, BTreeSet::new());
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

fn missing_file_error(file: &str, reason: &str) -> LogError {
    LogError::Corrupt { file: file.to_owned(), position: 0, reason: reason.to_owned() }
}
