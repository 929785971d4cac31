//! Compares what each node of a quiet cluster believes with the truth, which is taken from the replicas and the links.
//!
//! The check sends nothing, because a request could wake a group and thereby repair it. It reads the image and the view,
//! from which a node builds its Metadata responses and its count of offline partitions.
//!
//! Crashes and cuts may still be active. The *true leader* of a group is a replica that leads and has working links to a
//! majority of its voters. A partition without one is offline.

use std::collections::BTreeMap;

use chronik_broker::health::not_ready_reason;
use chronik_metadata::MetaImage;
use chronik_replica::{MemberId, Replica};
use chronik_wire::types::{LeaderEpoch, NodeId, PartitionKey};

use super::links::Links;
use super::report::describe_replicas;
use super::servers::Servers;
use crate::node::Node;

#[derive(Clone, Debug, PartialEq)]
struct Leadership {
    leader: NodeId,
    epoch: LeaderEpoch,
    isr: Vec<NodeId>,
}

/// Describes the first disagreement of each kind. Returns nothing if the cluster has converged.
pub(super) fn describe_disagreements(servers: &Servers, links: &Links) -> Vec<String> {
    let Some(image) = servers.newest_image() else { return Vec::new() };
    let mut check = Check { servers, links, image: &image, leaders: BTreeMap::new(), found: BTreeMap::new() };
    let partitions = image.topics().flat_map(|topic| topic.keyed_partitions()).map(|(key, _)| key);
    let keys: Vec<PartitionKey> = [PartitionKey::META].into_iter().chain(partitions).collect();
    keys.iter().for_each(|key| check.check_group(*key));
    for (id, node) in servers.running() {
        if check.is_intact(id) {
            check.check_brokers(id, node);
            check.check_image_and_readiness(id, node);
            keys.iter().for_each(|key| check.check_view(id, node, *key));
        }
    }
    check.found.into_values().collect()
}

struct Check<'a> {
    servers: &'a Servers,
    links: &'a Links,
    /// The newest image of any node.
    image: &'a MetaImage,
    /// The state of each true leader.
    leaders: BTreeMap<PartitionKey, Leadership>,
    /// The first disagreement of each kind.
    found: BTreeMap<&'static str, String>,
}

impl Check<'_> {
    fn report(&mut self, kind: &'static str, key: PartitionKey, text: &str) {
        let topic = self.image.topic_by_id(key.topic).map_or("__meta", |topic| &*topic.name);
        self.found.entry(kind).or_insert_with(|| {
            format!("{kind}: {topic} {key:?}: {text}; {}", describe_replicas(self.servers, key))
        });
    }

    fn is_intact(&self, id: NodeId) -> bool {
        self.servers.get(id).is_some_and(|server| !server.disk.is_corrupt())
    }

    fn can_send(&self, from: NodeId, to: NodeId) -> bool {
        self.servers.node(from).and(self.servers.node(to)).is_some() && !self.links.is_cut((from, to))
    }

    fn are_linked(&self, one: NodeId, other: NodeId) -> bool {
        self.can_send(one, other) && self.can_send(other, one)
    }

    /// Whether `peer` is reachable for the node `id`, directly or by a detour. Returns `None` if both opinions are
    /// valid: the node only receives from the peer, or the peer has lost its disk and may not be a member.
    fn reaches(&self, id: NodeId, peer: NodeId) -> Option<bool> {
        let relays = self.servers.ids();
        if !relays.iter().any(|via| self.can_send(peer, *via) && self.can_send(*via, id)) {
            return Some(false);
        }
        let has_route = relays.iter().any(|via| self.are_linked(peer, *via) && self.are_linked(*via, id));
        (has_route && self.is_intact(peer)).then_some(true)
    }

    fn true_leader(&self, key: PartitionKey) -> Option<NodeId> {
        Some(self.leaders.get(&key)?.leader)
    }

    /// Reads a replica, unless it is missing or has stopped.
    fn read<T>(&self, id: NodeId, key: PartitionKey, read: impl FnOnce(&Replica) -> T) -> Option<T> {
        let host = self.servers.node(id)?.host_of(key).borrow();
        host.replica(key).filter(|replica| replica.stop_reason().is_none()).map(read)
    }

    fn can_vote_for(&self, voter: MemberId, candidate: NodeId, key: PartitionKey) -> bool {
        self.are_linked(voter.node, candidate)
            && self.read(voter.node, key, Replica::member_id) == Some(voter)
            && self.servers.node(voter.node).is_some_and(|node| node.host_of(key).borrow().is_voting(key))
    }

    /// Whether a node's replica is a voter with working links to a majority of the voters.
    fn has_majority(&self, id: NodeId, key: PartitionKey) -> bool {
        let voters = self.read(id, key, |replica| replica.membership().voters).unwrap_or_default();
        let linked = || voters.iter().filter(|voter| self.can_vote_for(**voter, id, key));
        linked().any(|voter| voter.node == id) && 2 * linked().count() > voters.len()
    }

    /// Finds the true leader of a group, which must exist if a majority is connected.
    fn check_group(&mut self, key: PartitionKey) {
        let (electable, others): (Vec<NodeId>, Vec<NodeId>) =
            self.servers.ids().into_iter().partition(|id| self.has_majority(*id, key));
        let leads = |id: &NodeId| self.read(*id, key, Replica::is_leader) == Some(true);
        let leader =
            electable.iter().copied().filter(leads).max_by_key(|id| self.read(*id, key, Replica::term));
        if let Some(id) = others.into_iter().filter(leads).find(|id| self.is_intact(*id)) {
            self.report("leader without a majority", key, &format!("node {id} has not stepped down"));
        }
        if let Some(leader) = leader {
            self.check_members(key, leader);
        } else if !electable.is_empty() {
            self.report("no leader", key, &format!("the nodes {electable:?} reach a majority"));
        }
    }

    /// Checks that the connected members follow the true leader, and that its ISR matches the links.
    fn check_members(&mut self, key: PartitionKey, leader: NodeId) {
        let view = self.servers.node(leader).and_then(|node| node.host_of(key).borrow().view(key).ok());
        let Some((view, members)) = view.zip(self.read(leader, key, Replica::membership)) else { return };
        let state = |replica: &Replica| {
            (replica.leader(), replica.term(), replica.log().last_index(), replica.applied_index())
        };
        let (expected, isr) = (self.read(leader, key, state), view.in_sync);
        for member in members.voters.iter().chain(&members.joining) {
            let (id, actual) = (member.node, self.read(member.node, key, state));
            let must_follow = self.is_intact(id) || self.read(id, key, Replica::member_id) == Some(*member);
            if must_follow && self.are_linked(id, leader) && actual != expected {
                let text = format!(
                    "node {id} has leader, term, last and applied index {actual:?}, expected {expected:?}"
                );
                self.report("stranded member", key, &text);
            }
            let must_be_in_sync = members.voters.contains(member) && self.can_vote_for(*member, leader, key);
            if must_be_in_sync && !isr.contains(&id) {
                self.report(
                    "incomplete ISR",
                    key,
                    &format!("leader {leader} has {isr:?}, without node {id}"),
                );
            } else if !self.can_send(id, leader) && isr.contains(&id) {
                self.report(
                    "down node in the ISR",
                    key,
                    &format!("leader {leader} has {isr:?}, with node {id}"),
                );
            }
        }
        // A leader rejects writes during a transfer, so it must not keep choosing a successor that it cannot reach.
        if let Some(assignment) = self.image.assignment(key)
            && assignment.adding.is_empty()
            && assignment.removing == [leader]
            && 2 * (isr.len() - 1) > assignment.replicas.len()
        {
            self.report("removed leader", key, &format!("node {leader} still leads, with the ISR {isr:?}"));
        }
        self.leaders.insert(key, Leadership { leader, epoch: view.leader_epoch, isr });
    }

    fn check_brokers(&mut self, id: NodeId, node: &Node) {
        for peer in node.broker.node().image().brokers.keys().copied() {
            let (is_alive, is_listed) =
                node.broker.node().with_cluster_view(|view| (view.is_alive(peer), view.is_reachable(peer)));
            let (receives, reaches) = (self.can_send(peer, id), self.reaches(id, peer));
            let is_wrong =
                if is_alive { !receives } else { self.are_linked(id, peer) && self.is_intact(peer) };
            if is_wrong || reaches == Some(!is_listed) {
                let text = format!(
                    "node {id} has node {peer} as alive: {is_alive}, listed: {is_listed}; expected \
                     {receives}, {reaches:?}"
                );
                self.report("wrong brokers", PartitionKey::META, &text);
            }
        }
    }

    fn check_image_and_readiness(&mut self, id: NodeId, node: &Node) {
        let (key, image) = (PartitionKey::META, node.broker.node().image());
        let controller = self.true_leader(key);
        let is_connected = controller.map_or(Some(false), |controller| self.reaches(id, controller));
        let is_current = *image == *self.image;
        if is_connected == Some(true) && !is_current {
            let [actual, expected] = [&*image, self.image].map(|image| {
                format!(
                    "offset {}, {} topics and {} ACLs",
                    image.offset,
                    image.topics().count(),
                    image.acls.len()
                )
            });
            self.report("stale metadata", key, &format!("node {id} has {actual}, expected {expected}"));
        }
        // A node that has restarted is ready only when each of its replicas has been in sync.
        let mut leaders = image.partitions_on_node(id).filter_map(|(key, ..)| self.true_leader(key));
        let can_catch_up = node.incarnation == 1 || leaders.all(|leader| self.are_linked(id, leader));
        match not_ready_reason(node.broker.node()) {
            Some(problem) if is_connected == Some(true) && can_catch_up => {
                self.report("wrongly unready", key, &problem.describe(&image, |_| true));
            }
            None if is_connected == Some(false) || !is_current => {
                let text = format!(
                    "node {id} reaches the controller {controller:?}: {is_connected:?}, has current \
                     metadata: {is_current}"
                );
                self.report("wrongly ready", key, &text);
            }
            _ => {}
        }
    }

    /// Checks the leader, epoch and ISR that a node reports. If it cannot reach a true leader, it must report none.
    fn check_view(&mut self, id: NodeId, node: &Node, key: PartitionKey) {
        let state = node.broker.node();
        if key != PartitionKey::META && state.image().assignment(key).is_none() {
            return;
        }
        let actual = state.with_cluster_view(|view| {
            let (leader, epoch) = view.live_leader(key)?;
            Some(Leadership { leader, epoch, isr: view.leadership(key)?.isr.clone() })
        });
        let listed = actual.as_ref().map(|actual| actual.leader);
        let (kind, expected) =
            match self.true_leader(key).map_or(Some(false), |leader| self.reaches(id, leader)) {
                Some(true) => ("stale leadership", self.leaders.get(&key).cloned()),
                Some(false) if listed.is_some_and(|listed| self.reaches(id, listed).is_some()) => {
                    ("offline partition with a leader", None)
                }
                _ => return,
            };
        if actual != expected {
            self.report(kind, key, &format!("node {id} reports {actual:?}, expected {expected:?}"));
        }
    }
}
