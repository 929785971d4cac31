//! Creates the replicas that the metadata assigns to this shard.
//!
//! Logs that were on the disk at startup are recovered on other threads, several at a time. The shard serves
//! each partition as soon as its log is ready.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_metadata::{MetaImage, Topic};
use chronik_replica::{Fence, Host, LogRecovery, RecoveredLog, ReplicaError, ReplicaSpec, TargetMember};
use chronik_wire::types::{NodeId, PartitionIndex};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::Partitions;
use crate::limits;
use crate::shard::blocking;
use crate::state::runtime::{LocalFuture, Runtime};

/// A replica that is to be created.
pub(super) struct NewReplica {
    pub(super) topic: Arc<Topic>,
    /// The specification without its state machine. Creating the state machine registers the replica with the
    /// coordinators, so it is added only when the replica is created.
    pub(super) spec: ReplicaSpec,
    /// The target members of the group, or `None` if the image predates this node's registration and may be
    /// stale.
    pub(super) target: Option<Vec<TargetMember>>,
    /// The latest unclean election of the group.
    pub(super) fence: Option<Fence>,
}

impl NewReplica {
    /// Whether `image` assigns this generation of the replica to `node`. The assignment may have changed
    /// while the log was being recovered.
    pub(super) fn is_assigned_in(&self, image: &MetaImage, node: NodeId) -> bool {
        let member = image.assignment(self.spec.key).and_then(|assignment| assignment.member(node));
        member.is_some_and(|member| member.generation == self.spec.generation)
    }
}

/// The replicas that are waiting for their logs to be recovered, keyed by directory.
#[derive(Default)]
pub(super) struct LogOpenQueue {
    replicas: BTreeMap<String, NewReplica>,
    /// Recoveries that have not started, ordered by partition index so that a small topic does not wait for
    /// all partitions of a large one.
    waiting: BTreeMap<(PartitionIndex, String), LogRecovery>,
    running: FuturesUnordered<LocalFuture<(String, Option<RecoveredLog>)>>,
}

impl LogOpenQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.replicas.is_empty()
    }

    /// Whether a recovery of `dir` is queued or running, in which case another thread may be accessing it.
    pub(super) fn contains_directory(&self, dir: &str) -> bool {
        self.replicas.contains_key(dir)
    }

    /// Whether a recovery belongs to a topic whose deletion is pending.
    pub(super) fn has_deleted_topic(&self, image: &MetaImage) -> bool {
        let is_deleted =
            |topic: &Topic| image.deletions.get(&*topic.name).is_some_and(|pending| pending.id == topic.id);
        !image.deletions.is_empty() && self.replicas.values().any(|replica| is_deleted(&replica.topic))
    }

    /// Queues a replica for log recovery, or updates its settings if it is already queued.
    pub(super) fn add(&mut self, replica: NewReplica, host: &Host) {
        let ReplicaSpec { key, dir, log, .. } = &replica.spec;
        if !self.contains_directory(dir) {
            self.waiting.insert(
                (key.partition, dir.clone()),
                host.prepare_log_recovery(*key, dir, log).require_existing(),
            );
        }
        self.replicas.insert(dir.clone(), replica);
    }

    /// Returns the next replica whose log has been recovered, or `None` if the queue is empty. This method is
    /// cancel safe.
    pub(super) async fn next(&mut self, runtime: &dyn Runtime) -> Option<(NewReplica, Option<RecoveredLog>)> {
        while self.running.len() < limits::LOGS_OPENING_MAX
            && let Some(((_, dir), recovery)) = self.waiting.pop_first()
        {
            let log = blocking::run(runtime, move || recovery.run());
            self.running.push(Box::pin(async move { (dir, log.await) }));
        }
        let (dir, log) = self.running.next().await?;
        Some((self.replicas.remove(&dir)?, log))
    }
}

impl Partitions {
    /// Creates a replica that is already in the registry. If `log` is `None`, the log is opened synchronously
    /// on the shard.
    pub(super) fn create_replica(
        &self,
        replica: NewReplica,
        log: Option<RecoveredLog>,
    ) -> Result<(), ReplicaError> {
        let NewReplica { topic, mut spec, target, fence } = replica;
        let (key, generation) = (spec.key, spec.generation);
        spec.state_machine = self
            .coordinators
            .create_state_machine(&topic, key)
            .map(|machine| self.undecodable.wrap_state_machine(machine));
        let mut host = self.hosts.own_host().borrow_mut();
        let log = log
            .unwrap_or_else(|| host.prepare_log_recovery(key, &spec.dir, &spec.log).require_existing().run());
        let created = host.create_replica_with_log(spec, log);
        if let Err(error) = &created {
            tracing::error!(node = self.config.node.0, topic = %topic.name, partition = key.partition.0, %error,
                "cannot open replica; this node does not serve the partition");
            if error.is_corruption() {
                self.corrupt_replicas.mark_for_replacement(key, generation);
                self.corrupt_replicas.start_replacement_task();
            }
        }
        if created.is_ok() {
            self.corrupt_replicas.cancel_replacement((key, generation));
        }
        if let Some(fence) = fence {
            host.set_fence(key, fence);
        }
        if let Some(target) = target {
            host.set_target_members(key, target);
        }
        created
    }
}
