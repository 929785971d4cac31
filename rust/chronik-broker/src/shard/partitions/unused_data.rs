//! Deletes or sets aside the replica directories that no replica uses. No other code of a node deletes one.
//!
//! `disposal` decides. A directory that is set aside gets a marker file, is counted in the metrics, and is offered
//! to unclean elections. A task checks these directories periodically: it deletes a replaced one when its partition
//! is fully replicated, and forgets those that an operator has removed.
//!
//! Nothing is decided before the node has applied the metadata up to its own registration. Only that image is
//! known to contain every topic and assignment that existed at startup.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use chronik_log::{
    Disk, LogError, ReplicaId, SetAsideReason, Term, directory_bytes, is_unwritten, mark_set_aside,
    set_aside_reason, stored_term,
};
use chronik_metadata::unclean_election::SurveyStatus;
use chronik_metadata::{Assignment, MetaImage};
use chronik_wire::types::{NodeId, PartitionKey};

use super::disposal::{self, DeletionReason, Disposal, Evidence};
use crate::limits;
use crate::shard::blocking;
use crate::shard::context::ShardContext;
use crate::shard::directory_names::directory_name;
use crate::shard::internal_rpc::replica_queries::ReplicaQueries;
use crate::shard::single_task::SingleTask;
use crate::state::hosts::Hosts;
use crate::state::node_state::NodeState;

/// The unused directories of one shard.
pub(crate) struct UnusedData {
    context: ShardContext,
    shard: usize,
    replica_queries: Rc<ReplicaQueries>,
    task: SingleTask,
}

impl UnusedData {
    pub(crate) fn new(context: ShardContext, shard: usize, replica_queries: Rc<ReplicaQueries>) -> Rc<Self> {
        Rc::new(UnusedData { context, shard, replica_queries, task: SingleTask::default() })
    }

    /// Deletes or sets aside the directories of replicas that are closed.
    pub(super) async fn dispose_of(self: &Rc<Self>, replicas: Vec<ReplicaId>) {
        self.review(replicas, BTreeSet::new()).await;
        if !self.own_copies().is_empty() {
            self.task.spawn_if_idle(&*self.context.runtime, Rc::clone(self).review_until_none_is_left());
        }
    }

    /// Runs on another thread, because deleting hundreds of directories is slow.
    async fn review(&self, replicas: Vec<ReplicaId>, fully_replicated: BTreeSet<PartitionKey>) {
        let ShardContext { node, hosts, runtime } = &self.context;
        let disk = Arc::clone(hosts.own_host().borrow().disk());
        let review = Review { node: Arc::clone(node), image: node.image(), disk, fully_replicated };
        blocking::run(&**runtime, move || review.run(replicas)).await;
    }

    fn own_copies(&self) -> Vec<(ReplicaId, SetAsideReason)> {
        let node = &self.context.node;
        let copies = node.set_aside.all().into_iter().map(|(replica, copy)| (replica, copy.reason));
        copies.filter(|((key, _), _)| Hosts::shard_of(*key, node.config.shards) == self.shard).collect()
    }

    async fn review_until_none_is_left(self: Rc<Self>) {
        let runtime = &self.context.runtime;
        let (mut pause_ms, pause_max_ms) = limits::SET_ASIDE_REVIEW_PAUSE_MS;
        loop {
            let copies = self.own_copies();
            if copies.is_empty() {
                return;
            }
            for copies in copies.chunks(limits::UNCLEAN_ELECTIONS_PER_COMMAND_MAX) {
                let replaced = copies.iter().filter(|(_, reason)| *reason == SetAsideReason::Replaced);
                let replicated =
                    self.find_fully_replicated(replaced.map(|((key, _), _)| *key).collect()).await;
                self.review(copies.iter().map(|(replica, _)| *replica).collect(), replicated).await;
            }
            runtime.sleep_until(runtime.now_ms() + pause_ms).await;
            pause_ms = (2 * pause_ms).min(pause_max_ms);
        }
    }

    async fn find_fully_replicated(&self, mut keys: BTreeSet<PartitionKey>) -> BTreeSet<PartitionKey> {
        let ShardContext { node, runtime, .. } = &self.context;
        let image = node.image();
        keys.retain(|key| image.assignment(*key).is_some_and(|known| !known.is_reassigning()));
        if !keys.is_empty() {
            let deadline_ms = runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
            let survey = self
                .replica_queries
                .survey_replicas(&image, &Vec::from_iter(keys.clone()), deadline_ms)
                .await;
            keys.retain(|key| {
                image
                    .assignment(*key)
                    .is_some_and(|known| is_fully_replicated(known, |at| survey.status(*key, at)))
            });
        }
        keys
    }
}

/// Whether every assigned replica votes, and has applied the membership change that completed the assignment. Each
/// of them then has all records that an earlier member has acknowledged.
fn is_fully_replicated(assignment: &Assignment, status_at: impl Fn(NodeId) -> SurveyStatus) -> bool {
    let members: BTreeSet<_> =
        assignment.members.iter().map(|member| (member.node, member.generation)).collect();
    members.iter().all(|(node, generation)| {
        matches!(status_at(*node), SurveyStatus::Running(replica) if replica.can_vote
            && replica.generation == *generation
            && BTreeSet::from_iter(replica.voters.iter().copied()) == members)
    })
}

/// One pass over some directories. It blocks on the disk.
struct Review {
    node: Arc<NodeState>,
    image: Arc<MetaImage>,
    disk: Arc<dyn Disk>,
    fully_replicated: BTreeSet<PartitionKey>,
}

impl Review {
    fn run(self, replicas: Vec<ReplicaId>) {
        let mut deletions = BTreeMap::<DeletionReason, Vec<ReplicaId>>::new();
        for replica in replicas {
            let dir = directory_name(replica.0, replica.1);
            match self.keep_unless_deletable(replica, &dir) {
                Ok(Some(reason)) => deletions.entry(reason).or_default().push(replica),
                Ok(None) => {}
                Err(error) => self.retry_later(&[replica], &error),
            }
        }
        deletions.into_iter().for_each(|(reason, replicas)| self.delete(&replicas, reason));
    }

    fn keep_unless_deletable(
        &self,
        replica: ReplicaId,
        dir: &str,
    ) -> Result<Option<DeletionReason>, LogError> {
        let (disk, (key, _)) = (&*self.disk, replica);
        let has_election = self.image.assignment(key).is_some_and(|known| known.unclean_election.is_some());
        let evidence = Evidence {
            marker: set_aside_reason(disk, dir)?,
            has_records: !is_unwritten(disk, dir)?,
            term: if has_election { stored_term(disk, dir)? } else { Term::ZERO },
            is_fully_replicated: self.fully_replicated.contains(&key),
        };
        match disposal::decide(&self.image, self.node.config.node, replica, evidence) {
            Disposal::Delete(reason) => return Ok(Some(reason)),
            Disposal::InUse => self.node.set_aside.remove(replica),
            Disposal::SetAside(reason) => {
                if evidence.marker != Some(reason) {
                    mark_set_aside(disk, dir, reason)?;
                }
                let known = self.node.set_aside.of_partition(key);
                if !known.iter().any(|(id, copy)| *id == replica && copy.reason == reason && copy.bytes > 0) {
                    self.node.set_aside.insert(replica, reason, directory_bytes(disk, dir)?);
                    self.log_set_aside(key, dir, reason);
                }
            }
        }
        Ok(None)
    }

    fn log_set_aside(&self, key: PartitionKey, directory: &str, reason: SetAsideReason) {
        let node = self.node.config.node.0;
        let partition =
            self.image.topic_by_id(key.topic).map(|topic| format!("{}-{}", topic.name, key.partition));
        let subject = match reason {
            SetAsideReason::Replaced => {
                return tracing::info!(
                    node,
                    partition,
                    directory,
                    "setting aside the directory of a replaced replica until its partition is fully replicated"
                );
            }
            SetAsideReason::Diverged => "a replica that has diverged or that an unclean election replaced",
            SetAsideReason::UnknownTopic => "a topic that the metadata may have lost",
        };
        tracing::warn!(
            node,
            partition,
            directory,
            "setting aside the directory of {subject}; it may hold lost records, so inspect it with \
             `chronik-server dump`, then remove it with `chronik-server set-aside --remove`"
        );
    }

    fn delete(&self, replicas: &[ReplicaId], reason: DeletionReason) {
        let dirs: Vec<String> =
            replicas.iter().map(|(key, generation)| directory_name(*key, *generation)).collect();
        if let Err(error) = self.disk.remove_dirs(&dirs) {
            return self.retry_later(replicas, &error.into());
        }
        replicas.iter().for_each(|replica| self.node.set_aside.remove(*replica));
        if reason != DeletionReason::NoRecords {
            let (node, count, first) = (self.node.config.node.0, dirs.len(), dirs.first());
            tracing::info!(node, count, first, "deleted replica directories, because {reason}");
        }
    }

    /// Leaves the directories to the periodic check. Their size is 0 until it has succeeded.
    fn retry_later(&self, replicas: &[ReplicaId], error: &LogError) {
        let first = replicas.first().map(|(key, generation)| directory_name(*key, *generation));
        tracing::warn!(node = self.node.config.node.0, first, %error,
            "cannot delete or set aside an unused replica directory; retrying");
        replicas.iter().for_each(|replica| self.node.set_aside.insert(*replica, SetAsideReason::Replaced, 0));
    }
}
