//! Makes the disk of a stopped node the only member of a new cluster.
//!
//! 1. The caller writes a marker, which keeps a node from starting on the disk.
//! 2. In each partition, open transactions are ended and all other members are removed. A partition without a
//!    replica gets an empty one. The Schema Registry skips the ids that the lost cluster may have assigned.
//! 3. The group and share coordinators follow, because their positions must not exceed the final log ends. The
//!    transaction coordinators are last, and forget all transactional ids: a partition may have seen a later epoch
//!    of a producer than they have.
//! 4. The metadata log is replaced by a snapshot with a new cluster id, and the disk gets a new identity. Both are
//!    part of the peer handshake, which therefore rejects the old members. If the cluster controls access, the
//!    snapshot marks its ACLs as unconfirmed.
//! 5. The marker is removed.
//!
//! Each step derives its changes from the current files, so an interrupted recovery is simply run again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_broker::stored::{
    InternalTopic, metadata_state_machine, offline_coordinator, partition_of_directory,
};
use chronik_coordinator::coordinator::CoordinatorRecord;
use chronik_coordinator::groups::GroupsState;
use chronik_coordinator::registry::RegistryState;
use chronik_coordinator::share::ShareStates;
use chronik_coordinator::transactions::TransactionsState;
use chronik_log::{
    Disk, DiskHistory, LogError, NodeIdentity, PartitionLog, ReplicaRegistry, StoredLevels, Term,
    is_unwritten, mark_diverged, recovery_marker,
};
use chronik_metadata::{MetaImage, UNCONFIRMED_ACLS};
use chronik_replica::{MemberId, OfflineReplica, StateMachine};
use chronik_wire::batch::BatchBuilder;
use chronik_wire::level::Level;
use chronik_wire::types::{DirectoryId, NodeId, Offset, PartitionIndex, PartitionKey, TopicId};

use crate::error::RecoveryError;
use crate::inventory::{Inventory, PartitionData, metadata_directory};
use crate::limits;
use crate::logs::log_config;
use crate::progress::Progress;
use crate::transactions::PreparedCommits;

/// The ids and the creation time of a new cluster.
#[derive(Debug, Clone)]
pub struct NewCluster {
    pub cluster_id: String,
    /// The id of its only node.
    pub node: NodeId,
    pub directory: DirectoryId,
    /// The wall-clock time, in milliseconds since the Unix epoch.
    pub now_ms: i64,
}

/// Makes `disk`, whose intact logs `inventory` lists, the only member of a new cluster. Returns `report` with the
/// changes that this took. Nothing ages between `backup_ms`, or else the time of the newest record, and now.
pub(crate) fn found_cluster(
    disk: &Arc<dyn Disk>,
    inventory: &Inventory,
    cluster: &NewCluster,
    backup_ms: Option<i64>,
    report: String,
    progress: &Progress,
) -> Result<String, RecoveryError> {
    lock_out_earlier_releases(disk, cluster)?;
    let mut recovery = Recovery {
        disk,
        inventory,
        cluster,
        commits: PreparedCommits::default(),
        ends: BTreeMap::new(),
        groups: BTreeSet::new(),
        newest_record_ms: None,
        report,
    };
    recovery.recover_partitions(progress)?;
    recovery.report_remaining_groups();
    recovery.keep_unused_replicas()?;
    recovery.replace_metadata_and_identity(backup_ms.or(recovery.newest_record_ms))?;
    // The surviving metadata may be older than some topics.
    chronik_broker::set_aside_unknown_topics(disk)?;
    recovery_marker::finish(&**disk, &recovery.report)?;
    Ok(recovery.report)
}

/// Keeps the releases that do not know the marker from starting on the disk.
pub(crate) fn lock_out_earlier_releases(disk: &Arc<dyn Disk>, cluster: &NewCluster) -> Result<(), LogError> {
    NodeIdentity::open(Arc::clone(disk), cluster.directory, cluster.node)?
        .raise_levels(StoredLevels::at(Level::LATEST))
}

/// Atomically replaces the metadata log with a snapshot of `image`.
fn replace_metadata(
    disk: &Arc<dyn Disk>,
    inventory: &Inventory,
    node: NodeId,
    image: MetaImage,
) -> Result<(), LogError> {
    let log = PartitionLog::open(Arc::clone(disk), &metadata_directory(), log_config(true))?;
    // The image may be from another disk, whose log is longer.
    let (term, end) = (new_term(inventory, &log, 0), log.log_end().max(Offset(image.offset.0 + 1)));
    OfflineReplica::replace_with_snapshot(log, node, metadata_state_machine(image), term, end)
}

/// Returns the first term of a log in the new cluster. `group_term` is the term in which its old Raft group began.
fn new_term(inventory: &Inventory, log: &PartitionLog, group_term: u64) -> Term {
    Term(log.hard_state().term.0.max(group_term + inventory.term.0) + limits::LOST_TERMS_MAX)
}

struct Recovery<'a> {
    disk: &'a Arc<dyn Disk>,
    inventory: &'a Inventory,
    cluster: &'a NewCluster,
    commits: PreparedCommits,
    /// The end offsets of the partitions that are done.
    ends: BTreeMap<PartitionKey, Offset>,
    /// The groups that have committed offsets.
    groups: BTreeSet<Arc<str>>,
    /// The largest timestamp of the partitions that are done, unless it lies in the future.
    newest_record_ms: Option<i64>,
    report: String,
}

impl Recovery<'_> {
    fn recover_partitions(&mut self, progress: &Progress) -> Result<(), LogError> {
        progress.begin("recovering", self.inventory.size_bytes());
        let mut partitions: Vec<_> = self.inventory.partitions.iter().collect();
        for partition in &partitions {
            if InternalTopic::of(&partition.topic) == Some(InternalTopic::TransactionState) {
                let (machine, state) = offline_coordinator::<TransactionsState>(partition.key);
                self.open(partition, Some(machine))?;
                self.commits.add(&state.read());
            }
        }
        partitions.sort_by_key(|partition| match InternalTopic::of(&partition.topic) {
            None | Some(InternalTopic::Schemas) => 0,
            Some(InternalTopic::ConsumerOffsets | InternalTopic::ShareGroupState) => 1,
            Some(InternalTopic::TransactionState) => 2,
        });
        for partition in partitions {
            let replica = self.open_and_reconcile(partition)?;
            self.ends.insert(partition.key, replica.log().log_end());
            replica.commit_as_sole_voter(MemberId {
                node: self.cluster.node,
                generation: partition.generation,
            })?;
            // Opening the log has indexed its compacted files too coarsely for a node, which indexes them again.
            let dir = partition.directory();
            for name in self.disk.list(&dir)? {
                if name.starts_with("compacted-") && name.ends_with(".index") {
                    self.disk.remove(&dir, &name)?;
                }
            }
            progress.advance(partition.size_bytes);
        }
        Ok(())
    }

    /// Opens a replica and ends its open transactions.
    fn open(
        &mut self,
        partition: &PartitionData,
        machine: Option<Box<dyn StateMachine>>,
    ) -> Result<OfflineReplica, LogError> {
        let log = PartitionLog::open(Arc::clone(self.disk), &partition.directory(), log_config(true))?;
        let newest_ms = log.find_batch_with_max_timestamp(log.log_end())?.map(|batch| batch.max_timestamp);
        self.newest_record_ms =
            self.newest_record_ms.max(newest_ms.filter(|ms| (0..=self.cluster.now_ms).contains(ms)));
        let term = new_term(self.inventory, &log, partition.assignment().first_term());
        let mut replica = OfflineReplica::open(log, &partition.assignment().initial_members, machine, term)?;
        self.report += &self.commits.end_open_transactions(partition, &mut replica, self.cluster.now_ms)?;
        Ok(replica)
    }

    /// Opens a replica. If it is a coordinator's, makes its state agree with the partitions that are done.
    fn open_and_reconcile(&mut self, partition: &PartitionData) -> Result<OfflineReplica, LogError> {
        let (mut replica, records) = match InternalTopic::of(&partition.topic) {
            None => return self.open(partition, None),
            Some(InternalTopic::Schemas) => {
                let (machine, state) = offline_coordinator::<RegistryState>(partition.key);
                (self.open(partition, Some(machine))?, state.read().skip_lost_ids())
            }
            Some(InternalTopic::ConsumerOffsets) => {
                let (machine, state) = offline_coordinator::<GroupsState>(partition.key);
                let replica = self.open(partition, Some(machine))?;
                self.groups.extend(state.read().groups_with_offsets().cloned());
                let rewinds = state.read().rewind_to_log_ends(|topic, index| {
                    self.log_end(self.inventory.image.topic(topic)?.id, PartitionIndex(index))
                });
                (replica, self.report_rewinds(rewinds))
            }
            Some(InternalTopic::ShareGroupState) => {
                let (machine, state) = offline_coordinator::<ShareStates>(partition.key);
                let replica = self.open(partition, Some(machine))?;
                let rewinds = state.read().rewind_to_log_ends(|topic, index| self.log_end(topic, index));
                (replica, self.report_rewinds(rewinds))
            }
            Some(InternalTopic::TransactionState) => {
                let (machine, state) = offline_coordinator::<TransactionsState>(partition.key);
                (self.open(partition, Some(machine))?, state.read().tombstones(|_| true))
            }
        };
        for chunk in records.chunks(limits::BATCH_RECORDS_MAX) {
            replica.append_batch(chunk.iter().fold(BatchBuilder::new(), |batch, record| {
                batch.record(self.cluster.now_ms, Some(&record.key), record.value.as_deref())
            }))?;
        }
        Ok(replica)
    }

    /// Protects the directories of replaced replicas, which the node would delete at its start. They may now hold the
    /// only copy of some records.
    fn keep_unused_replicas(&mut self) -> Result<(), LogError> {
        let partitions: BTreeMap<_, _> =
            self.inventory.partitions.iter().map(|partition| (partition.key, partition)).collect();
        for dir in self.disk.list_dirs()? {
            if let Some(partition) = partition_of_directory(&dir).and_then(|(key, _)| partitions.get(&key))
                && dir != partition.directory()
                && !is_unwritten(&**self.disk, &dir)?
            {
                mark_diverged(&**self.disk, &dir)?;
                let name = partition.name();
                self.report += &format!(
                    "Kept {dir}, an unused replica of {name}; inspect it with `chronik-server dump`.\n"
                );
            }
        }
        Ok(())
    }

    /// The names of the groups that lose their offsets are lost with them, so this names the others.
    fn report_remaining_groups(&mut self) {
        let has_offsets = |partition: &PartitionData| {
            InternalTopic::of(&partition.topic) == Some(InternalTopic::ConsumerOffsets)
        };
        if self.inventory.incomplete_partitions().any(has_offsets) {
            let groups: Vec<_> = self.groups.iter().map(|group| format!("{group:?}")).collect();
            let groups = if groups.is_empty() { "none".to_owned() } else { groups.join(", ") };
            self.report +=
                &format!("Groups that keep their offsets: {groups}. All other groups have lost them.\n");
        }
    }

    fn log_end(&self, topic: TopicId, index: PartitionIndex) -> Option<Offset> {
        self.ends.get(&PartitionKey::new(topic, index)).copied()
    }

    fn report_rewinds(&mut self, rewinds: Vec<(Arc<str>, CoordinatorRecord)>) -> Vec<CoordinatorRecord> {
        let (groups, records): (BTreeSet<_>, _) = rewinds.into_iter().unzip();
        for group in groups {
            self.report +=
                &format!("Group {group:?} had consumed lost records, and continues at the end offset.\n");
        }
        records
    }

    fn replace_metadata_and_identity(&mut self, stopped_ms: Option<i64>) -> Result<(), LogError> {
        let (disk, node) = (self.disk, self.cluster.node);
        let NewCluster { cluster_id, directory, .. } = self.cluster;
        let replicas =
            self.inventory.partitions.iter().map(|partition| (partition.key, partition.generation));
        let generations: BTreeMap<_, _> = replicas.chain([(PartitionKey::META, 0)]).collect();
        let mut image =
            self.inventory.image.for_new_cluster(cluster_id, node, *directory, |key| generations[&key]);
        image.add_retention_pause(stopped_ms.unwrap_or(self.cluster.now_ms)..self.cluster.now_ms);
        if image.may_control_access() {
            image.mark_acls_unconfirmed();
            self.report +=
                &format!("If the new cluster authenticates or authorizes clients, {UNCONFIRMED_ACLS}.\n");
        }
        replace_metadata(disk, self.inventory, node, image)?;
        ReplicaRegistry::new(Arc::clone(disk), generations.into_iter().collect()).store()?;
        DiskHistory::default().store(&**disk)?;
        NodeIdentity::reset_to_new_cluster(&**disk, *directory, node)
    }
}
