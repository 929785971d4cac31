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
//! A partition with fewer than three replicas has no majority without the corrupt one, so its replica is not
//! replaced.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::{Action, DamagedReplica, MetaImage};
use chronik_replica::LogTaskReport;
use chronik_wire::types::{LeaderEpoch, PartitionKey};
use futures_util::{StreamExt, stream};

use crate::limits;
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::controller::ControllerClient;
use crate::shard::internal_rpc::peer_requests::PeerRequests;
use crate::shard::single_task::SingleTask;
use crate::state::cluster::node_membership::NodeMembership;
use crate::state::cluster::shared_view::SharedView;
use crate::state::config::BrokerConfig;
use crate::state::counters::{BrokerCounters, increment};
use crate::state::hosts::Hosts;
use crate::state::metadata::MetadataState;
use crate::state::runtime::{Runtime, timeout_at};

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
    config: Arc<BrokerConfig>,
    counters: Arc<BrokerCounters>,
    metadata: Arc<MetadataState>,
    view: Arc<SharedView>,
    membership: Arc<NodeMembership>,
    hosts: Hosts,
    runtime: Rc<dyn Runtime>,
    controller: Rc<ControllerClient>,
    peers: Rc<PeerRequests>,
    pending: RefCell<BTreeMap<PartitionKey, PendingReplacement>>,
    task: SingleTask,
}

impl CorruptReplicas {
    pub(crate) fn new(
        context: ShardContext,
        controller: Rc<ControllerClient>,
        peers: Rc<PeerRequests>,
    ) -> Rc<CorruptReplicas> {
        let ShardContext { node, hosts, runtime } = context;
        let (pending, task) = (RefCell::default(), SingleTask::default());
        Rc::new(CorruptReplicas {
            config: Arc::clone(&node.config),
            counters: Arc::clone(&node.counters),
            metadata: Arc::clone(&node.metadata),
            view: Arc::clone(&node.view),
            membership: Arc::clone(&node.membership),
            hosts,
            runtime,
            controller,
            peers,
            pending,
            task,
        })
    }

    /// Records that a replica is corrupt and must be replaced.
    pub(crate) fn mark_for_replacement(&self, key: PartitionKey, generation: u32) {
        // Every change of its topic opens the replica again, which must not restart its wait.
        if self.pending.borrow().get(&key).is_none_or(|known| known.generation != generation) {
            self.pending.borrow_mut().insert(key, PendingReplacement { generation, leader_since: None });
            self.log_if_irreplaceable(key);
        }
    }

    /// Logs instructions for the operator if the cluster cannot replace the replica.
    fn log_if_irreplaceable(&self, key: PartitionKey) {
        let (node, image) = (self.config.node.0, self.metadata.image());
        if let (Some(topic), Some(assignment)) = (image.topic_by_id(key.topic), image.assignment(key))
            && assignment.target_members().count() < REPLICAS_MIN
        {
            tracing::error!(node, topic = %topic.name, partition = key.partition.0,
                "cannot replace the corrupt replica, because the partition has fewer than {REPLICAS_MIN} replicas; \
                 if another replica is intact, run `chronik-server cluster elect --unclean`; otherwise \
                 restore its files from a backup, or run `chronik-server accept-data-loss` to keep what is readable, \
                 and restart the node");
        }
    }

    /// Handles the completion of a log task on this shard. If the task found corruption, the replica has
    /// stopped and is scheduled for replacement.
    pub(crate) fn on_log_task_done(self: &Rc<Self>, report: LogTaskReport) {
        self.hosts.own_host().borrow_mut().on_log_task_done(report);
        self.replace_newly_corrupt();
    }

    /// Schedules the replacement of the replicas that have stopped because of corruption since the last call.
    pub(crate) fn replace_newly_corrupt(self: &Rc<Self>) {
        let mut host = self.hosts.own_host().borrow_mut();
        for key in host.take_corrupt_replicas() {
            if let Some(replica) = host.replica(key) {
                self.mark_for_replacement(key, replica.member_id().generation);
            }
        }
        drop(host);
        self.start_replacement_task();
    }

    /// Starts the background task that replaces the recorded replicas, unless there are none or it is already
    /// running.
    pub(crate) fn start_replacement_task(self: &Rc<Self>) {
        if !self.pending.borrow().is_empty() {
            self.task.spawn_if_idle(&*self.runtime, Rc::clone(self).replace_until_done());
        }
    }

    async fn replace_until_done(self: Rc<Self>) {
        let mut view_changes = self.view.subscribe();
        loop {
            view_changes.borrow_and_update();
            let image = self.metadata.image();
            let is_still_assigned = |key: &PartitionKey, replacement: &mut PendingReplacement| {
                self.is_still_assigned(&image, *key, replacement.generation)
            };
            self.pending.borrow_mut().retain(is_still_assigned);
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
                let deadline_ms = self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
                let action = Action::ReplaceReplicas { broker: self.config.node, replicas };
                if let Ok(reply) = self.controller.call(action, deadline_ms).await {
                    self.controller.await_image(deadline_ms, |image| image.offset >= reply.offset).await;
                    tracing::warn!(
                        node = self.config.node.0,
                        replaced,
                        "replacing corrupt replicas with empty ones, which will catch up from their leaders"
                    );
                    increment(&self.counters.replicas_replaced);
                }
            }
            let pause_ms = self.runtime.now_ms() + limits::REPAIR_POLL_MS;
            timeout_at(&*self.runtime, pause_ms, view_changes.changed()).await;
        }
    }

    /// Returns `replica` if its partition proves that it has a majority without it.
    async fn confirm_majority(&self, replica: DamagedReplica, image: &MetaImage) -> Option<DamagedReplica> {
        let key = PartitionKey::new(replica.topic, replica.partition);
        let (leader, _) = self.view.with(|view| view.live_leader(key))?;
        let topic = &image.topic_by_id(key.topic)?.name;
        self.peers
            .passes_read_gate(leader, topic, key, limits::INTERNAL_CALL_TIMEOUT_MS)
            .await
            .then_some(replica)
    }

    /// Whether `image` still assigns this generation of the replica to this node's disk.
    fn is_still_assigned(&self, image: &MetaImage, key: PartitionKey, generation: u32) -> bool {
        let member = image.assignment(key).and_then(|assignment| assignment.member(self.config.node));
        let own_directory = self.membership.directory();
        member
            .is_some_and(|member| member.generation == generation && Some(member.directory) == own_directory)
    }

    /// Updates `leader_since` of each corrupt replica, and returns those that can be replaced, up to the
    /// limit for one command: their partitions have at least [`REPLICAS_MIN`] replicas, and have had the same
    /// leader on another node for long enough. Returns nothing until `image` contains this node's
    /// registration.
    fn find_replaceable(&self, image: &MetaImage) -> Vec<DamagedReplica> {
        let own_id = self.config.node;
        if !self.membership.startup.is_registered_as_of(image.offset) {
            return Vec::new();
        }
        let now_ms = self.runtime.now_ms();
        let stable_leader_ms = limits::REPAIR_DELAY_PEER_TIMEOUTS * self.config.peer_timeout_ms;
        let mut pending = self.pending.borrow_mut();
        for (key, replacement) in pending.iter_mut() {
            let leader =
                self.view.with(|view| view.live_leader(*key)).filter(|(leader, _)| *leader != own_id);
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
