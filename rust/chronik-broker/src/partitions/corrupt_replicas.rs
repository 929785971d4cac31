//! Replicas whose data is damaged or missing, whether that is found when they are opened or later: each is replaced by a new
//! member of its group, on the same disk, that takes everything from its peers.
//!
//! A damaged replica has forgotten promises like one whose disk is lost, so it never comes back as the member that it
//! was. The controller is asked to name another in its place only when the partition has kept a leader elsewhere for so
//! long that it must have a majority: that holds all that was acknowledged. Of fewer than three replicas none is
//! replaced, since they have no majority without it. The damaged files stay until the node's next start.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::{Action, DamagedReplica, MetaImage};
use chronik_replica::LogTaskReport;
use chronik_wire::types::{LeaderEpoch, PartitionKey};

use crate::cluster::node_membership::NodeMembership;
use crate::cluster::shared_view::SharedView;
use crate::config::BrokerConfig;
use crate::counters::{BrokerCounters, count};
use crate::hosts::Hosts;
use crate::internal_rpc::controller::ControllerClient;
use crate::limits;
use crate::metadata::state::MetadataState;
use crate::runtime::{Runtime, timeout_at};
use crate::shard_context::ShardContext;
use crate::single_task::SingleTask;

/// Fewest replicas of a partition that can do without one.
pub(crate) const REPLICAS_MIN: usize = 3;

/// A replica that could not be opened.
#[derive(Debug, Clone, Copy)]
struct PendingReplacement {
    /// Which member it was.
    generation: u32,
    /// The leadership that was seen last, and since when.
    leader_since: Option<(LeaderEpoch, u64)>,
}

/// Damaged replicas of one shard, and whether somebody sees to them.
pub(crate) struct CorruptReplicas {
    config: Arc<BrokerConfig>,
    counters: Arc<BrokerCounters>,
    metadata: Arc<MetadataState>,
    view: Arc<SharedView>,
    membership: Arc<NodeMembership>,
    hosts: Hosts,
    runtime: Rc<dyn Runtime>,
    controller: Rc<ControllerClient>,
    pending: RefCell<BTreeMap<PartitionKey, PendingReplacement>>,
    task: SingleTask,
}

impl CorruptReplicas {
    pub(crate) fn new(context: ShardContext, controller: Rc<ControllerClient>) -> Rc<CorruptReplicas> {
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
            pending,
            task,
        })
    }

    /// A replica could not be opened because its data is damaged.
    pub(crate) fn record(&self, key: PartitionKey, generation: u32) {
        let known =
            self.pending.borrow_mut().insert(key, PendingReplacement { generation, leader_since: None });
        if known.is_none() {
            self.report_if_irreplaceable(key);
        }
    }

    /// Tells the operator how to continue where the cluster cannot replace a replica.
    fn report_if_irreplaceable(&self, key: PartitionKey) {
        let (node, image) = (self.config.node.0, self.metadata.image());
        if key == PartitionKey::META {
            tracing::error!(
                node,
                "cannot repair the corrupt metadata log; restart the node to learn how to continue"
            );
        } else if let (Some(topic), Some(assignment)) = (image.topic_by_id(key.topic), image.assignment(key))
            && assignment.target_members().count() < REPLICAS_MIN
        {
            tracing::error!(node, topic = %topic.name, partition = key.partition.0,
                "cannot replace the corrupt replica, because the partition has fewer than {REPLICAS_MIN} replicas; \
                 restore its files from a backup, or create the file node/accept-data-loss in the data directory \
                 to keep what is readable, and restart the node; leave that file empty, so that it applies only to \
                 partitions with fewer than {REPLICAS_MIN} replicas");
        }
    }

    /// A task on a log of this shard ended. If it found damage, the replica has stopped and is to be replaced.
    pub(crate) fn on_log_task_done(self: &Rc<Self>, report: LogTaskReport) {
        self.hosts.own().borrow_mut().on_log_task_done(report);
        self.replace_newly_corrupt();
    }

    /// Has the replicas replaced that have stopped because of corruption since the last call.
    pub(crate) fn replace_newly_corrupt(self: &Rc<Self>) {
        let mut host = self.hosts.own().borrow_mut();
        for key in host.take_corrupt_replicas() {
            if let Some(replica) = host.replica(key) {
                self.record(key, replica.member().generation);
            }
        }
        drop(host);
        self.start_replacement_task();
    }

    /// Has damaged replicas replaced, beside everything else.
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
            let replicas = self.find_replaceable(&image);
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
                    count(&self.counters.replicas_replaced);
                }
            }
            let pause_ms = self.runtime.now_ms() + limits::REPAIR_POLL_MS;
            timeout_at(&*self.runtime, pause_ms, view_changes.changed()).await;
        }
    }

    /// Whether the partition still counts on this very member, on this disk.
    fn is_still_assigned(&self, image: &MetaImage, key: PartitionKey, generation: u32) -> bool {
        let member = image.assignment(key).and_then(|assignment| assignment.member(self.config.node));
        let own_directory = self.membership.directory();
        member
            .is_some_and(|member| member.generation == generation && Some(member.directory) == own_directory)
    }

    /// The damaged replicas whose peers do without them, within the bound of a command.
    fn find_replaceable(&self, image: &MetaImage) -> Vec<DamagedReplica> {
        let own_id = self.config.node;
        if !self.membership.startup.is_registered_by(image.offset) {
            return Vec::new();
        }
        let now_ms = self.runtime.now_ms();
        let stable_leader_ms = limits::REPAIR_DELAY_PEER_TIMEOUTS * self.config.peer_timeout_ms;
        let mut pending = self.pending.borrow_mut();
        for (key, replacement) in pending.iter_mut() {
            let leader = self.view.with(|view| view.leader(*key)).filter(|(leader, _)| *leader != own_id);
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
