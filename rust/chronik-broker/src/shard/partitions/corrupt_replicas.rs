//! Replaces replicas whose data is corrupt or missing, whether that is detected when they are opened or
//! later.
//!
//! Like a replica on a lost disk, a corrupt replica may have forgotten votes and acknowledgements, so it
//! never rejoins as the same Raft member. Instead:
//!
//! 1. The replica stops, or fails to open.
//! 2. This node waits until the partition has a stable leader on another node, and that leader passes the read gate.
//!    The gate proves that the other replicas form a majority, which has all acknowledged records.
//! 3. This node sends `ReplaceReplicas` to the controller, which assigns it a new generation of the replica.
//! 4. The new replica starts empty on the same disk and catches up from the leader. The corrupt files are
//!    set aside until it votes (see `unused_data`).
//!
//! If the partition has no majority without the corrupt replica, `remedy` decides how it continues.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_log::ReplicaId;
use chronik_metadata::{Action, DamagedReplica, MetaImage};
use chronik_replica::LogTaskReport;
use chronik_wire::types::{LeaderEpoch, PartitionKey};
use futures_util::{StreamExt, stream};

use super::remedy::{Remedy, choose_remedy};
use super::salvage;
use crate::limits;
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::controller::ControllerClient;
use crate::shard::internal_rpc::peer_requests::PeerRequests;
use crate::shard::internal_rpc::replica_queries::ReplicaQueries;
use crate::shard::single_task::SingleTask;
use crate::state::counters::increment;
use crate::state::runtime::timeout_at;

/// The smallest replication factor at which a majority remains without one replica.
pub(crate) const REPLICAS_MIN: usize = 3;

/// A corrupt replica that is waiting to be replaced.
#[derive(Debug, Clone, Copy)]
struct PendingReplacement {
    /// The generation of the corrupt replica.
    generation: u32,
    /// The epoch of the current leader on another node, and the time in milliseconds at which it was first
    /// seen.
    leader_since: Option<(LeaderEpoch, u64)>,
}

/// The corrupt replicas of one shard, and the task that replaces them.
pub(crate) struct CorruptReplicas {
    context: ShardContext,
    controller: Rc<ControllerClient>,
    replica_queries: Rc<ReplicaQueries>,
    peers: Rc<PeerRequests>,
    pending: RefCell<BTreeMap<PartitionKey, PendingReplacement>>,
    task: SingleTask,
}

impl CorruptReplicas {
    pub(crate) fn new(
        context: ShardContext,
        controller: Rc<ControllerClient>,
        replica_queries: Rc<ReplicaQueries>,
        peers: Rc<PeerRequests>,
    ) -> Rc<CorruptReplicas> {
        let (pending, task) = (RefCell::default(), SingleTask::default());
        Rc::new(CorruptReplicas { context, controller, replica_queries, peers, pending, task })
    }

    /// Records that a replica is corrupt and must be replaced.
    pub(crate) fn mark_for_replacement(&self, key: PartitionKey, generation: u32) {
        // Every change of its topic opens the replica again, which must not restart its wait.
        if self.pending.borrow().get(&key).is_none_or(|known| known.generation != generation) {
            self.pending.borrow_mut().insert(key, PendingReplacement { generation, leader_since: None });
            self.context.node.replicas.set_corrupt(key, true);
            self.log_if_irreplaceable(key);
        }
    }

    /// Forgets a corrupt replica, and returns whether it was waiting for its replacement.
    pub(super) fn cancel_replacement(&self, (key, generation): ReplicaId) -> bool {
        let mut pending = self.pending.borrow_mut();
        pending.get(&key).is_some_and(|known| known.generation == generation)
            && pending.remove(&key).inspect(|_| self.context.node.replicas.set_corrupt(key, false)).is_some()
    }

    /// Logs instructions for the operator if the cluster cannot replace the replica.
    fn log_if_irreplaceable(&self, key: PartitionKey) {
        let (node, image) = (self.context.node.config.node.0, self.context.node.image());
        if let (Some(topic), Some(assignment)) = (image.topic_by_id(key.topic), image.assignment(key))
            && assignment.target_members().count() < REPLICAS_MIN
        {
            tracing::error!(node, topic = %topic.name, partition = key.partition.0,
                "cannot replace the corrupt replica without a majority of others; unless this node logs that it has \
                 rebuilt the partition, run `chronik-server repair`");
        }
    }

    /// Handles the completion of a log task on this shard. Any corruption that it has found is repaired.
    pub(crate) fn on_log_task_done(self: &Rc<Self>, report: LogTaskReport) {
        self.context.hosts.own_host().borrow_mut().on_log_task_done(report);
        self.replace_newly_corrupt();
    }

    /// Schedules the repair of suspect files, and the replacement of the replicas that corruption has stopped.
    pub(crate) fn replace_newly_corrupt(self: &Rc<Self>) {
        let mut host = self.context.hosts.own_host().borrow_mut();
        for key in host.take_corrupt_replicas() {
            if let Some(replica) = host.replica(key) {
                self.mark_for_replacement(key, replica.member_id().generation);
            }
        }
        host.take_suspect_files().for_each(|suspect| self.context.node.scrub.add_suspect(suspect));
        drop(host);
        self.start_replacement_task();
    }

    /// Starts the background task that replaces the recorded replicas, unless there are none or it is already
    /// running.
    pub(crate) fn start_replacement_task(self: &Rc<Self>) {
        if !self.pending.borrow().is_empty() {
            self.task.spawn_if_idle(&*self.context.runtime, Rc::clone(self).replace_until_done());
        }
    }

    async fn replace_until_done(self: Rc<Self>) {
        let mut view_changes = self.context.node.view.subscribe();
        loop {
            view_changes.borrow_and_update();
            let image = self.context.node.image();
            self.pending.borrow_mut().retain(|key, old| {
                let is_pending = self.is_still_assigned(&image, *key, old.generation);
                if !is_pending {
                    self.context.node.replicas.set_corrupt(*key, false);
                    self.context.node.replicas.forget_accepted_loss(*key);
                }
                is_pending
            });
            if self.pending.borrow().is_empty() {
                return;
            }
            let checks = stream::iter(self.find_replaceable(&image))
                .map(|replica| self.confirm_majority(replica, &image));
            let replicas: Vec<_> = checks
                .buffered(limits::REPLICAS_RECOVERING_MAX)
                .filter_map(std::future::ready)
                .collect()
                .await;
            if !replicas.is_empty() {
                let replaced = replicas.len();
                let deadline_ms = self.context.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
                let action = Action::ReplaceReplicas { broker: self.context.node.config.node, replicas };
                if let Ok(reply) = self.controller.call(action, deadline_ms).await {
                    self.controller.await_image(deadline_ms, |image| image.offset >= reply.offset).await;
                    tracing::warn!(
                        node = self.context.node.config.node.0,
                        replaced,
                        "replacing corrupt replicas with empty ones, which will catch up from their leaders"
                    );
                    increment(&self.context.node.counters.replicas_replaced);
                }
            }
            let keys: Vec<_> = self.pending.borrow().keys().copied().collect();
            stream::iter(keys)
                .for_each_concurrent(limits::REPLICAS_RECOVERING_MAX, |key| self.apply_remedy(key))
                .await;
            let pause_ms = self.context.runtime.now_ms() + limits::REPAIR_POLL_MS;
            timeout_at(&*self.context.runtime, pause_ms, view_changes.changed()).await;
        }
    }

    async fn apply_remedy(&self, key: PartitionKey) {
        let ShardContext { node, runtime, .. } = &self.context;
        match choose_remedy(&self.context, &self.replica_queries, key).await {
            Remedy::Wait => {}
            Remedy::Salvage => {
                if let Err(error) = salvage::apply(&self.context, key).await {
                    tracing::error!(
                        node = node.config.node.0,
                        %error,
                        "cannot salvage a replica; run `chronik-server repair`"
                    );
                }
                node.replicas.forget_accepted_loss(key);
            }
            Remedy::Elect(command, report) => {
                let deadline_ms = runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
                let Ok(reply) = self.controller.call(Action::ElectUnclean(command), deadline_ms).await else {
                    return;
                };
                self.controller.await_image(deadline_ms, |image| image.offset >= reply.offset).await;
                let image = node.image();
                if self
                    .pending
                    .borrow()
                    .get(&key)
                    .is_some_and(|old| !self.is_still_assigned(&image, key, old.generation))
                {
                    let topic = image.topic_by_id(key.topic).map(|topic| &*topic.name);
                    tracing::warn!(
                        node = node.config.node.0,
                        topic,
                        partition = key.partition.0,
                        "rebuilt the partition of a corrupt replica: {report}"
                    );
                    increment(&node.counters.replicas_replaced);
                }
            }
        }
    }

    /// Returns `replica` if its partition proves that it has a majority without it.
    async fn confirm_majority(&self, replica: DamagedReplica, image: &MetaImage) -> Option<DamagedReplica> {
        let key = PartitionKey::new(replica.topic, replica.partition);
        let (leader, _) = self.context.node.view.with(|view| view.live_leader(key))?;
        let topic = &image.topic_by_id(key.topic)?.name;
        self.peers
            .passes_read_gate(leader, topic, key, limits::INTERNAL_CALL_TIMEOUT_MS)
            .await
            .then_some(replica)
    }

    /// Whether `image` still assigns this generation of the replica to this node's disk.
    fn is_still_assigned(&self, image: &MetaImage, key: PartitionKey, generation: u32) -> bool {
        let member =
            image.assignment(key).and_then(|assignment| assignment.member(self.context.node.config.node));
        let own_directory = self.context.node.membership.directory();
        member
            .is_some_and(|member| member.generation == generation && Some(member.directory) == own_directory)
    }

    /// Updates `leader_since` of each corrupt replica, and returns those that can be replaced, up to the
    /// limit for one command: their partitions have at least [`REPLICAS_MIN`] replicas, and have had the same
    /// leader on another node for long enough. Returns nothing until `image` contains this node's
    /// registration.
    fn find_replaceable(&self, image: &MetaImage) -> Vec<DamagedReplica> {
        let own_id = self.context.node.config.node;
        if !self.context.node.membership.startup.is_registered_as_of(image.offset) {
            return Vec::new();
        }
        let now_ms = self.context.runtime.now_ms();
        let stable_leader_ms = limits::REPAIR_DELAY_PEER_TIMEOUTS * self.context.node.config.peer_timeout_ms;
        let mut pending = self.pending.borrow_mut();
        for (key, replacement) in pending.iter_mut() {
            let leader = self
                .context
                .node
                .view
                .with(|view| view.live_leader(*key))
                .filter(|(leader, _)| *leader != own_id);
            replacement.leader_since = leader.map(|(_, epoch)| match replacement.leader_since {
                Some((known, since_ms)) if known == epoch => (epoch, since_ms),
                _ => (epoch, now_ms),
            });
        }
        let ready = |(key, replacement): &(&PartitionKey, &PendingReplacement)| {
            let has_enough_replicas =
                image.assignment(**key).is_some_and(|known| known.target_members().count() >= REPLICAS_MIN);
            has_enough_replicas
                && replacement.leader_since.is_some_and(|(_, since_ms)| now_ms >= since_ms + stable_leader_ms)
        };
        let ready = pending.iter().filter(ready).take(limits::REPAIRS_PER_COMMAND_MAX);
        ready
            .map(|(key, replacement)| DamagedReplica {
                topic: key.topic,
                partition: key.partition,
                generation: replacement.generation,
            })
            .collect()
    }
}
