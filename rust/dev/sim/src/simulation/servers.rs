//! The nodes of the cluster. This module starts, stops, freezes and thaws them, and runs their turns with the
//! auditor's checks.

use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_broker::NodeStatus;
use chronik_log::UnsyncedPolicy;
use chronik_replica::TurnOutput;
use chronik_wire::types::NodeId;

use super::server::Server;
use crate::auditor::{Auditor, memory};
use crate::environment::{Environment, Event, Incarnation, ShardId};
use crate::node::Node;
use crate::plan::ClusterPlan;
use crate::random::SharedRandom;

/// Period over which a thawed node's deferred events are spread, so that new requests interleave with them,
/// in microseconds.
const CATCH_UP_US: u64 = 20_000;

/// All nodes, whether running or not.
pub(crate) struct Servers {
    by_id: BTreeMap<NodeId, Server>,
    pub(crate) auditor: Auditor,
    plan: ClusterPlan,
    env: Rc<Environment>,
    random: SharedRandom,
}

impl Servers {
    /// Creates the initial nodes, without starting them.
    pub(super) fn new(plan: &ClusterPlan, env: &Rc<Environment>, random: &SharedRandom) -> Servers {
        let mut by_id = BTreeMap::new();
        for (index, id) in (1..=plan.nodes).map(NodeId).enumerate() {
            let per_mille = plan.clock_per_mille.get(index).copied().unwrap_or(1_000);
            let mut server = Server::new(per_mille, plan.sync_us, random);
            if plan.previous_release {
                server.max_level = chronik_wire::level::Level::OLDEST;
            }
            by_id.insert(id, server);
        }
        Servers {
            by_id,
            auditor: Auditor::default(),
            plan: plan.clone(),
            env: Rc::clone(env),
            random: random.clone(),
        }
    }

    pub(super) fn plan(&self) -> &ClusterPlan {
        &self.plan
    }

    pub(crate) fn ids(&self) -> Vec<NodeId> {
        self.by_id.keys().copied().collect()
    }

    pub(super) fn count(&self) -> i32 {
        self.by_id.len() as i32
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (NodeId, &Server)> {
        self.by_id.iter().map(|(id, server)| (*id, server))
    }

    pub(super) fn get(&self, id: NodeId) -> Option<&Server> {
        self.by_id.get(&id)
    }

    pub(super) fn get_mut(&mut self, id: NodeId) -> Option<&mut Server> {
        self.by_id.get_mut(&id)
    }

    /// Returns the running nodes.
    pub(super) fn running(&self) -> impl Iterator<Item = (NodeId, &Node)> {
        self.iter().filter_map(|(id, server)| Some((id, server.node()?)))
    }

    /// Returns the process of a node, if it is running.
    pub(super) fn node(&self, id: NodeId) -> Option<&Node> {
        self.get(id)?.node()
    }

    /// Returns the process of a node, if the given incarnation is still running.
    pub(super) fn node_in_incarnation(&self, id: NodeId, incarnation: Incarnation) -> Option<&Node> {
        self.node(id).filter(|node| node.incarnation == incarnation)
    }

    pub(super) fn is_frozen(&self, id: NodeId) -> bool {
        self.get(id).is_some_and(Server::is_frozen)
    }

    /// Queues an event until a frozen node thaws.
    pub(super) fn defer(&mut self, id: NodeId, event: Event) {
        if let Some(server) = self.get_mut(id) {
            server.defer(event);
        }
    }

    /// Applies `update` to each of the given nodes. Returns false if `ids` is empty.
    pub(super) fn update_each(&mut self, ids: &[NodeId], mut update: impl FnMut(&mut Server)) -> bool {
        for id in ids {
            if let Some(server) = self.get_mut(*id) {
                update(server);
            }
        }
        !ids.is_empty()
    }

    /// Adds a new node and starts it on an empty disk.
    pub(super) fn add_and_start(&mut self, id: NodeId) {
        self.by_id.insert(id, Server::new(1_000, self.plan.sync_us, &self.random));
        self.start(id);
    }

    /// Starts a node that is down.
    pub(super) fn start(&mut self, id: NodeId) {
        self.spare_needed_journal(id);
        let random = self.random.fork(id.0 as u64);
        let contacts = self.iter().filter(|(_, server)| !server.is_removed()).map(|(id, _)| id).collect();
        if let Some(server) = self.by_id.get_mut(&id) {
            server.start(id, contacts, &self.plan, &self.env, random);
        }
    }

    /// Cancels the pending disk errors of a stopped node that the majority needs because another disk is corrupt.
    /// Read errors during the replay would make it discard its journal, which is the loss of a second disk.
    fn spare_needed_journal(&self, id: NodeId) {
        let Some(server) = self.get(id).filter(|server| server.node().is_none()) else { return };
        let is_other_corrupt = self.iter().any(|(other, server)| other != id && server.disk.is_corrupt());
        if self.plan.journal_bytes.is_some() && is_other_corrupt && !self.can_lose_disk(id) {
            server.disk.files().clear_faults();
        }
    }

    /// Runs one turn of a shard, with the auditor's checks before and after it. Returns `None` if the
    /// incarnation is not running, or if the node lost power during the turn, in which case its messages are
    /// never sent.
    pub(super) fn run_turn(&mut self, shard_id: ShardId) -> Option<TurnOutput> {
        let id = shard_id.node;
        let server = self.by_id.get(&id)?;
        let node = server.node().filter(|node| node.incarnation == shard_id.incarnation)?;
        let shard = &node.shards[shard_id.index];
        shard.turn_scheduled.set(false);
        self.auditor.check_before_turn(shard_id, &shard.host.borrow(), server.disk.is_corrupt());
        shard.run_inbox();
        let output = shard.run_turn(node.clock.now_ms(self.env.now_us()));
        if self.stop_if_power_cut(id) {
            return None;
        }
        let server = self.by_id.get(&id)?;
        let node = server.node()?;
        let age_ms = (self.env.now_us() / 1_000) as i64;
        let elected = self.auditor.check_after_turn(shard_id, node, age_ms);
        self.auditor.check_stopped_replicas(server.disk.has_ever_failed());
        if let Some(text) = memory::describe_oversized_turn(&node.broker.node().config.memory, &output) {
            self.env.findings.report("memory", format!("node {id} {text}"));
        }
        for deleted in self.auditor.last_copies.take_deleted(id, node, server.disk.files()) {
            // A stale image may still have a topic whose other replicas are already deleted.
            let image = node.broker.node().image();
            let exists = self.newest_image().is_some_and(|newest| newest.assignment(deleted.key).is_some());
            if !node.broker.node().membership.has_caught_up() || !exists {
                continue;
            }
            self.env.coverage.record_rare_path("deletions_checked");
            let disks = self.by_id.values().map(|server| server.disk.files());
            if let Some(violation) = deleted.check_copies(&image, disks) {
                self.auditor.report_violation(format!("{violation} by node {id}"));
            }
        }
        for (to, key, message) in &output.messages {
            self.auditor.on_message_sent((id, *to), *key, &node.host_of(*key).borrow(), message);
        }
        self.env.trace_event(2, id.0 as u64, output.messages.len() as u64);
        for (key, term) in elected {
            self.env.print_event(|| format!("node {id} leads {key:?} in term {term}"));
        }
        Some(output)
    }

    /// Moves the wall clocks of some nodes. Returns false if there are none.
    pub(super) fn jump_clocks(&mut self, ids: &[NodeId], by_ms: i64) -> bool {
        let has_jumped = self.update_each(ids, |server| server.clock().jump_wall_clock(by_ms));
        self.auditor.expiry.on_clocks_changed(
            self.by_id.values().map(|server| server.clock().most_ahead_ms.get()).collect(),
        );
        has_jumped
    }

    /// Stops a node whose delayed power cut has occurred. Returns whether it was stopped.
    pub(super) fn stop_if_power_cut(&mut self, id: NodeId) -> bool {
        let powerless = self.get_mut(id).filter(|server| server.disk.files().is_power_cut());
        let Some(policy) = powerless.and_then(|server| server.disk.take_pending_power_cut()) else {
            return false;
        };
        self.env.print_event(|| format!("node {id} loses power"));
        self.auditor.on_power_cut(id);
        self.kill(id, policy)
    }

    /// Kills a node's process without a clean shutdown. Returns false if it is not running.
    pub(super) fn kill(&mut self, id: NodeId, policy: UnsyncedPolicy) -> bool {
        let stops_silently = self.random.chance(300);
        self.node(id).inspect(|node| node.stops_silently.set(stops_silently));
        let stopped = self.by_id.get_mut(&id).and_then(|server| server.kill(id, policy, &self.env));
        let Some((node, backlog)) = stopped else { return false };
        self.auditor.forget_removed_replicas(id, &node);
        // These segments now reach a closed port, or the next process.
        let segments = backlog.into_iter().filter(|event| matches!(event, Event::ToNode(_)));
        segments.for_each(|event| self.env.schedule_after(0, event));
        true
    }

    /// Wipes the disk of a node that is down, and starts the node.
    pub(super) fn start_on_empty_disk(&mut self, id: NodeId) {
        self.update_each(&[id], |server| server.disk.files().wipe());
        self.auditor.on_disk_wiped(id);
        self.start(id);
    }

    /// Permanently stops a node that has been removed from the cluster.
    pub(super) fn retire(&mut self, id: NodeId) {
        self.kill(id, UnsyncedPolicy::Keep);
        self.update_each(&[id], Server::mark_removed);
        self.env.record_node_status(id, NodeStatus::Removed, "removed");
    }

    /// Whether a node has been permanently removed from the cluster.
    pub(super) fn is_removed(&self, id: NodeId) -> bool {
        self.get(id).is_some_and(Server::is_removed)
    }

    /// Freezes nodes on behalf of `fault`. Returns false if none of them is running.
    pub(super) fn freeze(&mut self, fault: usize, ids: &[NodeId]) -> bool {
        let mut any = false;
        for id in ids {
            if self.by_id.get_mut(id).is_some_and(|server| server.freeze(fault)) {
                self.env.set_impaired(*id, true);
                self.env.record_node_status(*id, NodeStatus::Frozen, "frozen");
                any = true;
            }
        }
        any
    }

    /// Ends the freeze of `fault`. If the node resumes, its deferred events are rescheduled in order over
    /// [`CATCH_UP_US`], so that new requests interleave with them.
    pub(super) fn thaw(&mut self, fault: usize, id: NodeId) {
        let now_us = self.env.now_us();
        let Some(backlog) = self.get_mut(id).and_then(|server| server.thaw(fault, now_us)) else { return };
        self.env.set_impaired(id, false);
        self.env.record_node_status(id, NodeStatus::Running, "thawed");
        self.env.tasks.borrow_mut().thaw(id);
        let step_us = CATCH_UP_US / (backlog.len() as u64 + 1);
        for (index, event) in backlog.into_iter().enumerate() {
            let at_us = step_us * index as u64 + self.random.below(step_us.max(1));
            self.env.schedule_after(at_us, event);
        }
    }

    /// Sets the maximum delay between an input and the turn that handles it. Returns false if `ids` is empty.
    pub(super) fn set_max_turn_delay_us(&mut self, ids: &[NodeId], turn_us: u64) -> bool {
        let slow = turn_us > self.plan.turn_us;
        ids.iter().for_each(|id| self.env.set_impaired(*id, slow));
        self.update_each(ids, |server| {
            if let Some(node) = server.node() {
                node.turn_us.set(turn_us);
            }
        })
    }

    /// Starts a leadership transfer of a partition. Returns false if there is no responsive leader or the
    /// leader rejects the transfer.
    pub(super) fn transfer_leadership(&self, partition: usize, to: NodeId) -> bool {
        let Some(key) = self.partition_at(partition) else { return false };
        let Some(leader) = self.leader(key).filter(|id| !self.is_frozen(*id)) else { return false };
        self.node(leader).is_some_and(|node| node.host_of(key).borrow_mut().transfer_leader(key, to).is_ok())
    }

    /// Drops all nodes at the end of a run.
    pub(super) fn clear(&mut self) {
        self.by_id.clear();
    }
}
