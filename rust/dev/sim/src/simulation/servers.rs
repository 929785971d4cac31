//! The nodes of the cluster: how they start, stop, stand still and go on, and what the auditor sees of their turns.

use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_broker::NodeStatus;
use chronik_log::UnsyncedPolicy;
use chronik_replica::TurnOutput;
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;

use super::server::Server;
use crate::auditor::Auditor;
use crate::environment::{CallError, Environment, Event, Incarnation};
use crate::node::Node;
use crate::plan::ClusterPlan;
use crate::random::SharedRandom;

/// Time over which a thawed node takes what waited, so that new requests come in between, in microseconds.
const CATCH_UP_US: u64 = 20_000;

/// All nodes, up or down.
pub(crate) struct Servers {
    by_id: BTreeMap<NodeId, Server>,
    pub(crate) auditor: Auditor,
    plan: ClusterPlan,
    env: Rc<Environment>,
    random: SharedRandom,
}

impl Servers {
    /// The initial members. None of them runs yet.
    pub(super) fn new(plan: &ClusterPlan, env: &Rc<Environment>, random: &SharedRandom) -> Servers {
        let mut by_id = BTreeMap::new();
        for (index, id) in (1..=plan.nodes).map(NodeId).enumerate() {
            let per_mille = plan.clock_per_mille.get(index).copied().unwrap_or(1_000);
            let mut server = Server::new(per_mille, plan.sync_us, random);
            if plan.previous_release {
                server.max_level = Level::V1;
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

    pub(super) fn iter(&self) -> impl Iterator<Item = (NodeId, &Server)> {
        self.by_id.iter().map(|(id, server)| (*id, server))
    }

    pub(super) fn get(&self, id: NodeId) -> Option<&Server> {
        self.by_id.get(&id)
    }

    pub(super) fn get_mut(&mut self, id: NodeId) -> Option<&mut Server> {
        self.by_id.get_mut(&id)
    }

    /// The nodes that run.
    pub(super) fn running(&self) -> impl Iterator<Item = (NodeId, &Node)> {
        self.iter().filter_map(|(id, server)| Some((id, server.node()?)))
    }

    /// The process of a node, if it runs.
    pub(super) fn node(&self, id: NodeId) -> Option<&Node> {
        self.get(id)?.node()
    }

    /// The same if it is still this incarnation.
    pub(super) fn node_in_incarnation(&self, id: NodeId, incarnation: Incarnation) -> Option<&Node> {
        self.node(id).filter(|node| node.incarnation == incarnation)
    }

    pub(super) fn is_frozen(&self, id: NodeId) -> bool {
        self.get(id).is_some_and(Server::is_frozen)
    }

    /// Whether what comes for this incarnation of a node has to wait.
    pub(super) fn should_defer(&self, id: NodeId, incarnation: Incarnation) -> bool {
        self.node_in_incarnation(id, incarnation).is_some() && self.is_frozen(id)
    }

    /// Something came for a node that stands still.
    pub(super) fn defer(&mut self, id: NodeId, event: Event) {
        if let Some(server) = self.get_mut(id) {
            server.defer(event);
        }
    }

    /// Does the same to several nodes. False if there are none.
    pub(super) fn update_each(&mut self, ids: &[NodeId], mut update: impl FnMut(&mut Server)) -> bool {
        for id in ids {
            if let Some(server) = self.get_mut(*id) {
                update(server);
            }
        }
        !ids.is_empty()
    }

    /// A node that nobody knew starts on an empty disk.
    pub(super) fn add(&mut self, id: NodeId) {
        self.by_id.insert(id, Server::new(1_000, self.plan.sync_us, &self.random));
        self.start(id);
    }

    /// Starts a node that is down.
    pub(super) fn start(&mut self, id: NodeId) {
        let random = self.random.fork(id.0 as u64);
        let contacts = self.iter().filter(|(_, server)| !server.is_removed()).map(|(id, _)| id).collect();
        if let Some(server) = self.by_id.get_mut(&id) {
            server.start(id, contacts, &self.plan, &self.env, random);
        }
    }

    /// One turn of a node, under the eyes of the auditor. `None` if it is down, or its power went meanwhile: what it
    /// wanted to say then was never said.
    pub(super) fn turn(&mut self, id: NodeId, incarnation: Incarnation) -> Option<TurnOutput> {
        let node = self.by_id.get(&id)?.node().filter(|node| node.incarnation == incarnation)?;
        node.turn_scheduled.set(false);
        self.auditor.before_turn(id, incarnation, &node.host.borrow());
        let output = node.turn(self.env.now_us());
        if self.stop_if_power_cut(id) {
            return None;
        }
        let server = self.by_id.get(&id)?;
        let node = server.node()?;
        let elected =
            self.auditor.check_node(id, incarnation, &node.host.borrow(), &node.broker.node().image());
        self.auditor.check_stops(server.disk.has_failed());
        for (to, key, message) in &output.messages {
            self.auditor.on_message_sent((id, *to), *key, &node.host.borrow(), message);
        }
        self.env.trace_event(2, id.0 as u64, output.messages.len() as u64);
        for (key, term) in elected {
            self.env.print_event(|| format!("node {id} leads {key:?} in term {term}"));
        }
        Some(output)
    }

    /// Takes a node down whose power has gone.
    pub(super) fn stop_if_power_cut(&mut self, id: NodeId) -> bool {
        let powerless = self.get_mut(id).filter(|server| server.disk.files().is_power_cut());
        let Some(policy) = powerless.and_then(|server| server.disk.take_power_cut()) else { return false };
        self.env.print_event(|| format!("node {id} loses power"));
        self.auditor.on_power_cut(id);
        self.stop(id, policy)
    }

    /// Takes a node down where it stands. False if it does not run.
    pub(super) fn stop(&mut self, id: NodeId, policy: UnsyncedPolicy) -> bool {
        let closes_connections = self.random.chance(700);
        let stopped = self.by_id.get_mut(&id).and_then(|server| server.stop(id, policy, &self.env));
        let Some((node, backlog)) = stopped else { return false };
        let incarnation = node.incarnation;
        self.auditor.forget_removed(id, incarnation, &node.host.borrow(), &node.broker.node().image());
        drop(node);
        self.env.drop_connections(id, incarnation, closes_connections);
        for event in backlog {
            if let Event::Request(number) = event {
                self.env.respond(number, Err(CallError::Closed));
            }
        }
        true
    }

    /// Takes a node down that has left the cluster for good.
    pub(super) fn retire(&mut self, id: NodeId) {
        self.stop(id, UnsyncedPolicy::Keep);
        self.update_each(&[id], Server::mark_removed);
        self.env.record_node_status(id, NodeStatus::Removed, "removed");
    }

    /// Whether a node has left the cluster for good.
    pub(super) fn is_removed(&self, id: NodeId) -> bool {
        self.get(id).is_some_and(Server::is_removed)
    }

    /// A fault holds nodes frozen. False if none of them runs.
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

    /// A fault holds a node no longer. If it goes on, what waited comes in pieces, in order for each source, with new
    /// requests in between.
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

    /// Nodes take up to `turn_us` until they handle what came in. False if there are none.
    pub(super) fn set_turn_us(&mut self, ids: &[NodeId], turn_us: u64) -> bool {
        let slow = turn_us > self.plan.turn_us;
        ids.iter().for_each(|id| self.env.set_impaired(*id, slow));
        self.update_each(ids, |server| {
            if let Some(node) = server.node() {
                node.turn_us.set(turn_us);
            }
        })
    }

    /// The leader of a partition hands leadership over. False if it does not.
    pub(super) fn transfer_leadership(&self, partition: usize, to: NodeId) -> bool {
        let Some(key) = self.partition_at(partition) else { return false };
        let Some(leader) = self.leader(key).filter(|id| !self.is_frozen(*id)) else { return false };
        self.node(leader).is_some_and(|node| node.host.borrow_mut().transfer_leader(key, to).is_ok())
    }

    /// The run is over: no process is left.
    pub(super) fn clear(&mut self) {
        self.by_id.clear();
    }
}
