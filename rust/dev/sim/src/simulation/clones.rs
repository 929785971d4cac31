//! A second process on a copy of a running node's disk. Each peer decides about it with the production
//! [`PeerProcess`]; only the handshake and the probe are modelled.
//!
//! The clone has its own environment and random numbers, so it affects the cluster only if a peer admits it. It then
//! receives what that peer sends to the original.
//!
//! A copy that first calls while its original is unreachable is a node that has moved. The clone therefore makes its
//! first call to a peer when that peer can reach the original. Later calls happen under any fault.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use chronik_broker::{ClaimDecision, PeerMessage, PeerProcess};
use chronik_log::MemDisk;
use chronik_wire::types::NodeId;

use super::Simulation;
use crate::engine::Tasks;
use crate::environment::{Environment, Event, Incarnation};
use crate::network::Link;
use crate::node::{Node, NodeClock, StartParams};
use crate::random::{Random, SharedRandom};
use crate::schedule::OutputMode;

pub(super) struct ClonedNode {
    id: NodeId,
    node: Node,
    env: Rc<Environment>,
    ignores_rejections: bool,
    next_heartbeat_us: u64,
    /// What the clone knows about each peer that it has called.
    own_views: BTreeMap<NodeId, PeerProcess>,
    /// What each process of a peer knows about the cloned id.
    peer_views: BTreeMap<(NodeId, Incarnation), PeerProcess>,
    admitted_by: BTreeSet<NodeId>,
}

impl ClonedNode {
    /// Receives a message for the original if its sender has admitted the clone. Returns whether it did.
    pub(super) fn intercept(&self, (from, to): Link, message: &PeerMessage) -> bool {
        let is_diverted = to == self.id && self.admitted_by.contains(&from);
        if is_diverted {
            self.node.receive(from, message.clone());
        }
        is_diverted
    }

    /// Runs the timers, the tasks and one turn, on a disk without latency. Returns the messages to send.
    fn run_tick(&mut self, now_us: u64) -> Vec<(NodeId, PeerMessage)> {
        let ClonedNode { node, env, next_heartbeat_us, .. } = self;
        env.set_now_us(now_us);
        while let Some((_, Event::Wake(waker))) = env.event_queue.borrow_mut().pop_due(now_us) {
            waker.wake();
        }
        node.tick(now_us);
        if now_us >= *next_heartbeat_us {
            *next_heartbeat_us = now_us + node.profile.peer_heartbeat_ms * 1_000;
            node.on_heartbeat_timer(now_us);
        }
        Tasks::run(&env.tasks, |_| false, drop);
        let mut of_replicas = Vec::new();
        for shard in &node.shards {
            shard.run_inbox();
            let output = shard.run_turn(node.clock.now_ms(now_us));
            if let Some(job) = output.sync {
                shard.host.borrow_mut().on_synced(job.run());
            }
            of_replicas.extend(output.messages);
        }
        let of_node = node.broker.node().rpc.take_outgoing_messages().into_iter();
        let of_replicas =
            of_replicas.into_iter().map(|(to, key, message)| (to, PeerMessage::Replica(key, message)));
        of_node.map(|(to, message)| (to, PeerMessage::Node(message))).chain(of_replicas).collect()
    }
}

impl Drop for ClonedNode {
    /// Breaks the reference cycle between the environment and its futures.
    fn drop(&mut self) {
        drop((self.env.tasks.take(), self.env.event_queue.take()));
    }
}

impl Simulation {
    /// Returns false if the original is not running, or if the copy of its disk cannot be opened.
    pub(super) fn start_clone(&mut self, fault: usize, id: NodeId, ignores_rejections: bool) -> bool {
        let Some((server, original)) = self.servers.get(id).zip(self.servers.node(id)) else { return false };
        let mut random = Random::new(self.plan.seed).fork(self.env.now_us());
        let env = Environment::new(random.fork(1), OutputMode::Quiet);
        env.set_now_us(self.env.now_us());
        let disk = MemDisk::new();
        disk.restore_image(&server.disk.files().capture_image());
        let config = &original.broker.node().config;
        let started = Node::start(StartParams {
            id,
            contacts: config.contacts.clone(),
            incarnation: original.incarnation,
            max_level: server.max_level,
            initial_members: config.voters.clone(),
            plan: &self.plan.cluster,
            env: &env,
            disk: &disk,
            clock: Rc::new(NodeClock::new(1_000, &SharedRandom::new(random.fork(2)))),
            replica_counters: &Arc::default(),
            broker_counters: &Arc::default(),
            random,
        });
        let Ok(node) = started else { return false };
        let (own_views, peer_views, admitted_by) = Default::default();
        let clone = ClonedNode {
            id,
            node,
            env,
            ignores_rejections,
            next_heartbeat_us: 0,
            own_views,
            peer_views,
            admitted_by,
        };
        self.clones.insert(fault, clone);
        self.env.schedule_after(0, Event::StepClone(fault));
        true
    }

    pub(super) fn step_clone(&mut self, fault: usize) {
        let Some(mut clone) = self.clones.remove(&fault) else { return };
        let tick_ms = clone.node.profile.tick_ms;
        for (to, message) in clone.run_tick(self.env.now_us()) {
            if self.dial_from_clone(&mut clone, to) == Some(ClaimDecision::Admitted) {
                clone.admitted_by.insert(to);
                self.transmit((clone.id, to), &message);
            }
        }
        self.clones.insert(fault, clone);
        self.env.schedule_after(tick_ms * 1_000, Event::StepClone(fault));
    }

    /// Returns the peer's decision, or `None` if no handshake takes place.
    fn dial_from_clone(&self, clone: &mut ClonedNode, to: NodeId) -> Option<ClaimDecision> {
        let responsive = |id: NodeId| self.servers.node(id).filter(|_| !self.servers.is_frozen(id));
        let incarnation = |node: &Node| node.broker.node().config.incarnation;
        let (peer, address) = (responsive(to)?, to.to_string());
        let is_linked = self.links.is_open((to, clone.id)) && self.links.is_open((clone.id, to));
        let probed = responsive(clone.id).filter(|_| is_linked).map(incarnation);
        let own_view = clone.own_views.get(&to);
        let is_first_call = own_view.is_none() && !clone.peer_views.contains_key(&(to, peer.incarnation));
        if (is_first_call && probed.is_none()) || own_view.is_some_and(|view| view.avoids(&address)) {
            return None;
        }
        let view = clone.peer_views.entry((to, peer.incarnation)).or_default();
        let now_ms = peer.clock.now_ms(self.env.now_us());
        let decision = view.on_claim(incarnation(&clone.node), probed, now_ms, peer.profile.peer_timeout_ms);
        if decision == ClaimDecision::Duplicate {
            self.coverage.record_rare_path("clones_rejected");
            if !clone.ignores_rejections {
                clone.own_views.entry(to).or_default().on_rejected_by(&address, &address);
            }
        }
        Some(decision)
    }
}
