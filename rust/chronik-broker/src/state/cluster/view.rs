//! One node's view of the cluster: which nodes are alive, and which node leads each partition.
//!
//! A peer is alive from its first heartbeat until nothing has been received from it for the peer timeout. A peer
//! behind a cut link is not alive, but may be *reachable* by a detour (see `shard::cluster::detours`).
//!
//! Each node publishes one piece of state: the partitions that it leads, with their epochs and ISRs. The state has a
//! version, which every heartbeat carries. A peer whose copy differs requests the complete list, which *replaces* all
//! that it knows of that node. A lost message is thus corrected one round trip after the next heartbeat. Changes are
//! also sent as they happen, but only to save that time.
//!
//! A node states nothing about other leaders. If two nodes claim a partition, the higher leader epoch wins.
//!
//! Leadership in the view routes requests and lets replicas hibernate. The Raft group alone decides which replica
//! may accept writes, and the read gate alone makes reads linearizable.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{AnnouncedLeader, LeaderChange, LiveNodes};
use chronik_wire::types::{LeaderEpoch, NodeId, PartitionKey};

use crate::limits;
use crate::state::internal_rpc::level_report::LevelReport;
use crate::state::internal_rpc::message::NodeCondition;

/// The leadership of a partition, as announced by its leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leadership {
    /// The leader, or `None` if the last known leader has stepped down or restarted.
    pub leader: Option<NodeId>,
    /// The leader epoch, which is the term of the last entry that the announcing replica has applied.
    pub epoch: LeaderEpoch,
    /// The in-sync replicas, including the leader.
    pub isr: Vec<NodeId>,
    /// The node that leads or led in `epoch`.
    announced_by: NodeId,
}

impl Leadership {
    /// Removes the leader if it is `node`, and returns whether it was.
    fn withdraw(&mut self, node: NodeId) -> bool {
        let was_leader = self.leader.take_if(|leader| *leader == node).is_some();
        if was_leader {
            self.isr.clear();
        }
        was_leader
    }
}

/// The incarnation of a peer from which no heartbeat has been received.
const UNKNOWN_INCARNATION: u64 = 0;

#[derive(Debug, Default)]
struct PeerState {
    incarnation: u64,
    last_contact_ms: u64,
    /// The newest version of the peer's leaderships that has been applied.
    version: u64,
    /// Whether changes before `version` may be missing.
    has_gap: bool,
    /// The levels in the peer's last heartbeat.
    levels: Option<LevelReport>,
    level_report_count: u64,
    /// Whether the peer's last heartbeat held the cluster level.
    holds_level: bool,
    /// Whether the peer's last heartbeat showed that it cannot apply new metadata.
    is_stuck: bool,
    /// Whether the peer's last heartbeat reported that it receives nothing from other nodes.
    is_isolated: bool,
    /// Whether the peer's last heartbeat reported that it needs a detour to some node.
    needs_detour: bool,
    /// The last incarnation that has announced its shutdown.
    stopping: Option<u64>,
}

impl PeerState {
    /// Compares the copy of the peer's leaderships with the version that the peer reports. Returns whether it differs.
    fn check_version(&mut self, version: u64) -> bool {
        // A version that is too high may come from a late message of an earlier incarnation.
        self.has_gap |= version < self.version;
        self.version = self.version.min(version);
        self.has_gap || self.version < version
    }
}

/// A route to a peer through another node.
#[derive(Debug, Clone, Copy)]
struct Detour {
    via: NodeId,
    since_ms: u64,
    last_probe_ms: u64,
}

/// What a heartbeat revealed about its sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct HeartbeatOutcome {
    /// Whether the peer was considered down until now, or has restarted.
    pub came_up: bool,
    /// Whether the peer's announcement version differs from the one received. The caller must then request
    /// the peer's complete list of leaderships.
    pub stale: bool,
}

/// The liveness of the other nodes and the leaders of all partitions, as known to one node.
#[derive(Debug)]
pub struct ClusterView {
    node: NodeId,
    live: Arc<LiveNodes>,
    peers: BTreeMap<NodeId, PeerState>,
    detours: BTreeMap<NodeId, Detour>,
    leaders: HashMap<PartitionKey, Leadership>,
    /// The partitions that this node leads. `own_version` counts the changes to this map.
    led_locally: BTreeMap<PartitionKey, LeaderChange>,
    own_version: u64,
    /// The partitions whose leadership has changed since [`ClusterView::take_changed_partitions`].
    changed: BTreeSet<PartitionKey>,
}

impl ClusterView {
    /// Creates a view in which all `others` are down and no leader is known.
    pub fn new(node: NodeId, others: impl IntoIterator<Item = NodeId>) -> ClusterView {
        let peers = others
            .into_iter()
            .filter(|peer| *peer != node)
            .map(|peer| (peer, PeerState::default()))
            .collect();
        let live = Arc::new(LiveNodes::default());
        live.set(node, true);
        ClusterView {
            node,
            live,
            peers,
            detours: BTreeMap::new(),
            leaders: HashMap::new(),
            led_locally: BTreeMap::new(),
            own_version: 0,
            changed: BTreeSet::new(),
        }
    }

    /// Returns the set of live nodes that this view maintains, for the replicas and the read gate.
    pub(crate) fn shared_live_nodes(&self) -> Arc<LiveNodes> {
        Arc::clone(&self.live)
    }

    /// Marks `peer` as alive, and compares the announcement `version` in its heartbeat with the version
    /// received so far.
    pub fn on_heartbeat(
        &mut self,
        peer: NodeId,
        incarnation: u64,
        version: u64,
        now_ms: u64,
    ) -> HeartbeatOutcome {
        let restarted = self.record_incarnation(peer, incarnation);
        let entry = self.peers.entry(peer).or_default();
        let came_up = self.live.set(peer, true) || restarted;
        entry.last_contact_ms = now_ms;
        HeartbeatOutcome { came_up, stale: entry.check_version(version) }
    }

    /// Returns the incarnation in the last heartbeat of `peer`.
    pub(crate) fn incarnation_of(&self, peer: NodeId) -> Option<u64> {
        self.peers.get(&peer).map(|state| state.incarnation).filter(|known| *known != UNKNOWN_INCARNATION)
    }

    /// Returns whether the incarnation is new.
    fn record_incarnation(&mut self, peer: NodeId, incarnation: u64) -> bool {
        let entry = self.peers.entry(peer).or_default();
        let previous = std::mem::replace(&mut entry.incarnation, incarnation);
        if previous != incarnation {
            entry.has_gap |= std::mem::take(&mut entry.version) > 0;
            if previous != UNKNOWN_INCARNATION {
                self.withdraw_unlisted(peer, &[]);
            }
        }
        previous != incarnation
    }

    /// Records the condition in a heartbeat from `peer`. Returns whether it has become stuck since the last one.
    pub(crate) fn set_condition(&mut self, peer: NodeId, is_stuck: bool, condition: NodeCondition) -> bool {
        let entry = self.peers.entry(peer).or_default();
        (entry.needs_detour, entry.is_isolated) = (condition.needs_detour, condition.is_isolated);
        !std::mem::replace(&mut entry.is_stuck, is_stuck) && is_stuck
    }

    /// Whether `peer` is alive and can apply new metadata, which takes a working disk and messages from other nodes.
    pub(crate) fn is_following_metadata(&self, peer: NodeId) -> bool {
        self.is_alive(peer) && self.peers.get(&peer).is_some_and(|peer| !peer.is_stuck)
    }

    /// Whether `node` is reachable and receives messages. Otherwise it can neither serve nor redirect a consumer, and
    /// kafka-python leaves a follower only if it is listed as offline.
    pub(crate) fn is_online(&self, node: NodeId) -> bool {
        self.is_reachable(node) && !self.peers.get(&node).is_some_and(|peer| peer.is_isolated)
    }

    /// Whether no peer is alive.
    pub(crate) fn is_isolated(&self) -> bool {
        !self.peers.keys().any(|peer| self.is_alive(*peer))
    }

    /// Returns the node through which to probe `peer`, if that peer is down or has been silent for `silence_ms`. Without
    /// a detour that works, successive values of `attempt` select all peers that are not silent.
    pub(crate) fn relay_to_probe(
        &self,
        peer: NodeId,
        attempt: usize,
        now_ms: u64,
        silence_ms: u64,
    ) -> Option<NodeId> {
        let is_recent = |at_ms: u64| now_ms.saturating_sub(at_ms) <= silence_ms;
        let is_in_contact = |node: &NodeId| {
            self.is_alive(*node) && self.peers.get(node).is_some_and(|state| is_recent(state.last_contact_ms))
        };
        if is_in_contact(&peer) {
            return None;
        }
        let working = self.detours.get(&peer).filter(|detour| is_recent(detour.last_probe_ms));
        let relays = || self.peers.keys().copied().filter(is_in_contact);
        working.map(|detour| detour.via).or_else(|| relays().nth(attempt.checked_rem(relays().count())?))
    }

    /// Starts or prolongs the detour to `peer`. The outcome's `came_up` is whether its relay is new.
    pub(crate) fn on_detour_probe(
        &mut self,
        peer: NodeId,
        via: NodeId,
        incarnation: u64,
        version: u64,
        now_ms: u64,
    ) -> HeartbeatOutcome {
        let before = self.detours.get(&peer).copied();
        let since_ms = before.map_or(now_ms, |detour| detour.since_ms);
        self.detours.insert(peer, Detour { via, since_ms, last_probe_ms: now_ms });
        // The heartbeats of a peer that is alive are more recent than a probe that took the longer way.
        let stale = !self.is_alive(peer) && {
            self.record_incarnation(peer, incarnation);
            self.peers.entry(peer).or_default().check_version(version)
        };
        HeartbeatOutcome { came_up: before.is_none_or(|detour| detour.via != via), stale }
    }

    /// Ends the detours without a probe for more than `timeout_ms`. Returns whether there were any.
    pub(crate) fn expire_detours(&mut self, now_ms: u64, timeout_ms: u64) -> bool {
        let count = self.detours.len();
        self.detours.retain(|_, detour| now_ms.saturating_sub(detour.last_probe_ms) <= timeout_ms);
        self.detours.len() < count
    }

    /// Ends the detour to `peer`. Returns whether there was one.
    pub(crate) fn end_detour(&mut self, peer: NodeId) -> bool {
        self.detours.remove(&peer).is_some()
    }

    /// Returns when the current detour to `peer` began.
    pub(crate) fn detour_since_ms(&self, peer: NodeId) -> Option<u64> {
        self.detours.get(&peer).map(|detour| detour.since_ms)
    }

    pub(crate) fn has_detours(&self) -> bool {
        !self.detours.is_empty()
    }

    /// Returns the relay of each peer to which there is a detour.
    pub(crate) fn detours(&self) -> BTreeMap<NodeId, NodeId> {
        self.detours.iter().map(|(peer, detour)| (*peer, detour.via)).collect()
    }

    /// Returns the live peers that need no detour, if this node has needed one since `since_ms`. The relays come first,
    /// because their links are known to work.
    pub(crate) fn better_connected_peers(&self, since_ms: u64) -> Vec<NodeId> {
        let lasting = || self.detours.values().filter(|detour| detour.since_ms <= since_ms);
        if lasting().next().is_none() {
            return Vec::new();
        }
        let peers = self.peers.iter().filter(|(peer, state)| self.is_alive(**peer) && !state.needs_detour);
        let mut peers: Vec<_> = peers.map(|(peer, _)| *peer).collect();
        peers.sort_by_key(|peer| !lasting().any(|detour| detour.via == *peer));
        peers
    }

    /// Records the levels in a heartbeat from `peer`.
    pub(crate) fn on_level_report(&mut self, peer: NodeId, levels: LevelReport, holds_level: bool) {
        let entry = self.peers.entry(peer).or_default();
        entry.levels = Some(levels);
        entry.level_report_count += 1;
        entry.holds_level = holds_level;
    }

    pub(crate) fn holds_level(&self, peer: NodeId) -> bool {
        self.peers.get(&peer).is_some_and(|peer| peer.holds_level)
    }

    /// Returns the cluster levels that `peer` last reported, or `None` if it has sent no heartbeat since this
    /// node started.
    pub(crate) fn level_report(&self, peer: NodeId) -> Option<LevelReport> {
        self.peers.get(&peer)?.levels
    }

    /// Returns how many level reports have been received from `peer`.
    pub(crate) fn level_report_count(&self, peer: NodeId) -> u64 {
        self.peers.get(&peer).map_or(0, |peer| peer.level_report_count)
    }

    /// Restarts the timeout of a live peer. Any message counts, because a busy peer may send its heartbeats
    /// late.
    pub fn record_contact(&mut self, peer: NodeId, now_ms: u64) {
        if let Some(entry) = self.peers.get_mut(&peer) {
            entry.last_contact_ms = now_ms;
        }
    }

    /// Returns when this node last received anything from any peer, if it ever has.
    pub(crate) fn last_contact_ms(&self) -> Option<u64> {
        self.peers.values().map(|peer| peer.last_contact_ms).max().filter(|at_ms| *at_ms > 0)
    }

    pub(crate) fn on_stopping(&mut self, peer: NodeId, incarnation: u64) {
        self.peers.entry(peer).and_modify(|state| state.stopping = Some(incarnation));
    }

    /// Whether the current incarnation of `peer` has announced its shutdown.
    pub(crate) fn is_stopping(&self, peer: NodeId) -> bool {
        self.peers.get(&peer).is_some_and(|state| state.stopping == Some(state.incarnation))
    }

    /// Marks `peer` as down. Returns true if it was alive.
    pub fn set_down(&mut self, peer: NodeId) -> bool {
        peer != self.node && self.live.set(peer, false)
    }

    /// Marks live peers as down if nothing has been received from them for more than `timeout_ms`, and
    /// returns them.
    pub fn expire_peers(&mut self, now_ms: u64, timeout_ms: u64) -> Vec<NodeId> {
        let mut expired = Vec::new();
        if is_injected(Mutant::UnresponsivePeerAlive) {
            return expired;
        }
        for (id, peer) in &self.peers {
            if now_ms.saturating_sub(peer.last_contact_ms) > timeout_ms && self.live.set(*id, false) {
                expired.push(*id);
            }
        }
        expired
    }

    /// Returns the time at which the first live peer expires, unless it sends something before.
    pub fn next_expiry_ms(&self, timeout_ms: u64) -> Option<u64> {
        let live = self.peers.iter().filter(|(id, _)| self.is_alive(**id));
        live.map(|(_, peer)| peer.last_contact_ms + timeout_ms + 1).min()
    }

    /// Restarts the timeouts of all live peers. Call this after this node itself was paused, because it could
    /// not receive their messages during the pause.
    pub fn reset_contact_times(&mut self, now_ms: u64) {
        for peer in self.peers.values_mut() {
            peer.last_contact_ms = now_ms;
        }
    }

    /// Whether `node` is considered alive. This node always is.
    pub fn is_alive(&self, node: NodeId) -> bool {
        self.live.contains(node)
    }

    /// Whether `node` is alive or can be reached by a detour, so that clients should use it.
    pub fn is_reachable(&self, node: NodeId) -> bool {
        self.is_alive(node) || self.detours.contains_key(&node)
    }

    /// Returns the node that receives the messages for `node` first: its relay, or `node` itself if it is alive.
    pub(crate) fn next_hop(&self, node: NodeId) -> Option<NodeId> {
        self.detours.get(&node).map(|detour| detour.via).or(self.is_alive(node).then_some(node))
    }

    /// Returns all reachable nodes, including this one.
    pub(crate) fn reachable_nodes(&self) -> Vec<NodeId> {
        self.peers.keys().copied().filter(|peer| self.is_reachable(*peer)).chain([self.node]).collect()
    }

    /// Returns all live nodes, including this one, sorted by id.
    pub fn live_nodes(&self) -> Vec<NodeId> {
        self.live.to_vec()
    }

    /// Returns the live nodes other than this one.
    pub fn live_peers(&self) -> Vec<NodeId> {
        self.live_nodes().into_iter().filter(|node| *node != self.node).collect()
    }

    /// Returns the newest known leadership of a partition, even if that leader is down.
    pub fn leadership(&self, key: PartitionKey) -> Option<&Leadership> {
        self.leaders.get(&key)
    }

    pub(super) fn announced_leader(&self, key: PartitionKey) -> Option<AnnouncedLeader> {
        let known = self.leaders.get(&key)?;
        Some(AnnouncedLeader {
            leader: known.leader?,
            epoch: known.epoch,
            has_local_node_in_isr: known.isr.contains(&self.node),
        })
    }

    /// Returns the announced leader of a partition and its epoch, if that node is reachable.
    pub fn live_leader(&self, key: PartitionKey) -> Option<(NodeId, LeaderEpoch)> {
        let known = self.leaders.get(&key)?;
        let leader = known.leader.filter(|leader| self.is_reachable(*leader))?;
        Some((leader, known.epoch))
    }

    /// Whether `node` is in the last ISR that was announced for a partition.
    pub(crate) fn is_in_isr(&self, key: PartitionKey, node: NodeId) -> bool {
        self.leaders.get(&key).is_some_and(|known| known.isr.contains(&node))
    }

    /// Whether this node has learned of any leader of the partition since it started.
    pub(crate) fn has_had_leader(&self, key: PartitionKey) -> bool {
        self.leaders.contains_key(&key)
    }

    /// Applies a leadership change of a local replica.
    pub fn on_local_leader_change(&mut self, change: &LeaderChange) {
        self.apply_leader_change(self.node, change);
        if change.leader == Some(self.node) {
            self.led_locally.insert(change.key, change.clone());
        } else {
            self.led_locally.remove(&change.key);
        }
        self.own_version += 1;
    }

    /// Applies the changes `from_version..=to_version` of a peer's leaderships, or its complete list if `from_version`
    /// is 0. An announcement that is older than the copy is ignored. So is one of another incarnation, which could
    /// leave a wrong copy with the right version.
    pub fn on_leadership_announcement(
        &mut self,
        peer: NodeId,
        incarnation: u64,
        from_version: u64,
        to_version: u64,
        changes: &[LeaderChange],
    ) {
        let entry = self.peers.entry(peer).or_default();
        // Before the first heartbeat, any incarnation is accepted: that heartbeat requests the complete list.
        if entry.incarnation != UNKNOWN_INCARNATION && incarnation != entry.incarnation {
            return;
        }
        if to_version < entry.version {
            entry.has_gap = true;
            return;
        } else if from_version > 0 {
            entry.has_gap |= from_version != entry.version + 1;
            entry.version = to_version;
        } else {
            (entry.version, entry.has_gap) = (to_version, false);
            self.withdraw_unlisted(peer, changes);
        }
        changes.iter().for_each(|change| self.apply_leader_change(peer, change));
    }

    /// Takes the partitions whose leader, epoch or ISR has changed since the last call.
    pub(crate) fn take_changed_partitions(&mut self) -> BTreeSet<PartitionKey> {
        std::mem::take(&mut self.changed)
    }

    /// Returns the current announcement version and all partitions that this node leads, for a peer that has
    /// missed announcements.
    pub fn own_leaderships(&self) -> (u64, Vec<LeaderChange>) {
        (self.own_version, self.led_locally.values().cloned().collect())
    }

    /// Returns the version of this node's own announcements.
    pub fn own_announcement_version(&self) -> u64 {
        self.own_version
    }

    /// Removes a deleted partition from the view.
    pub fn remove_partition(&mut self, key: PartitionKey) {
        self.leaders.remove(&key);
        self.led_locally.remove(&key);
    }

    fn withdraw_unlisted(&mut self, peer: NodeId, listed: &[LeaderChange]) {
        let listed: BTreeSet<PartitionKey> = listed.iter().map(|change| change.key).collect();
        for (key, known) in &mut self.leaders {
            if !listed.contains(key) && known.withdraw(peer) {
                self.changed.insert(*key);
            }
        }
    }

    fn apply_leader_change(&mut self, from: NodeId, change: &LeaderChange) {
        let LeaderChange { key, leader, epoch, ref isr } = *change;
        if leader != Some(from) {
            if self.leaders.get_mut(&key).is_some_and(|known| known.withdraw(from)) {
                self.changed.insert(key);
            }
            return;
        }
        let incoming = Leadership { leader, epoch, isr: isr.clone(), announced_by: from };
        let is_new = match self.leaders.get(&key) {
            // The epoch of one node decreases if its sole replica has lost unsynced terms.
            Some(known) => (epoch >= known.epoch || from == known.announced_by) && *known != incoming,
            None => self.leaders.len() < limits::LEADER_TABLE_MAX,
        };
        if is_new {
            self.leaders.insert(key, incoming);
            self.changed.insert(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_wire::types::{PartitionIndex, TopicId};

    fn leader_change(leader: Option<i32>, epoch: i32) -> LeaderChange {
        LeaderChange {
            key: PartitionKey::new(TopicId(7), PartitionIndex(0)),
            leader: leader.map(NodeId),
            epoch: LeaderEpoch(epoch),
            isr: leader.into_iter().map(NodeId).collect(),
        }
    }

    #[test]
    fn an_older_epoch_never_replaces_a_newer_one() {
        let mut view = ClusterView::new(NodeId(1), [NodeId(2), NodeId(3)]);
        let key = leader_change(None, 0).key;
        view.on_heartbeat(NodeId(2), 1, 0, 0);
        view.on_heartbeat(NodeId(3), 1, 0, 0);
        view.on_leadership_announcement(NodeId(3), 1, 1, 1, &[leader_change(Some(3), 5)]);
        view.on_leadership_announcement(NodeId(2), 1, 1, 1, &[leader_change(Some(2), 4)]);
        assert_eq!(view.live_leader(key), Some((NodeId(3), LeaderEpoch(5))));
    }

    #[test]
    fn a_lasting_detour_makes_all_peers_without_one_better_connected() {
        let mut view = ClusterView::new(NodeId(1), (2..=6).map(NodeId));
        (2..=4).for_each(|peer| _ = view.on_heartbeat(NodeId(peer), 1, 0, 0));
        view.set_condition(
            NodeId(3),
            false,
            NodeCondition { needs_detour: true, ..NodeCondition::default() },
        );
        view.on_detour_probe(NodeId(5), NodeId(4), 1, 0, 100);
        assert_eq!(view.better_connected_peers(99), []);
        assert_eq!(view.better_connected_peers(100), [NodeId(4), NodeId(2)]);
    }

    #[test]
    fn a_complete_list_replaces_what_is_known_and_a_late_change_does_not() {
        let mut view = ClusterView::new(NodeId(1), [NodeId(2)]);
        let key = leader_change(None, 0).key;
        view.on_heartbeat(NodeId(2), 1, 0, 0);
        view.on_leadership_announcement(NodeId(2), 1, 1, 1, &[leader_change(Some(2), 1)]);
        view.on_leadership_announcement(NodeId(2), 1, 0, 2, &[]);
        view.on_leadership_announcement(NodeId(2), 1, 1, 1, &[leader_change(Some(2), 1)]);
        assert_eq!(view.live_leader(key), None);
        assert!(!view.is_in_isr(key, NodeId(2)));
        assert!(view.on_heartbeat(NodeId(2), 1, 2, 2).stale, "the list may be from an earlier incarnation");
    }

    #[test]
    fn a_late_list_of_an_earlier_incarnation_withdraws_no_leader() {
        let mut view = ClusterView::new(NodeId(1), [NodeId(2)]);
        view.on_heartbeat(NodeId(2), 8, 0, 0);
        view.on_leadership_announcement(NodeId(2), 8, 1, 1, &[leader_change(Some(2), 3)]);
        view.on_leadership_announcement(NodeId(2), 7, 0, 1, &[]);
        assert_eq!(view.live_leader(leader_change(None, 0).key), Some((NodeId(2), LeaderEpoch(3))));
    }

    #[test]
    fn a_step_down_names_no_successor() {
        let mut view = ClusterView::new(NodeId(1), [NodeId(2)]);
        view.on_leadership_announcement(NodeId(2), 1, 1, 1, &[leader_change(Some(2), 1)]);
        view.on_leadership_announcement(NodeId(2), 1, 2, 2, &[leader_change(Some(1), 1)]);
        assert_eq!(view.live_leader(leader_change(None, 0).key), None);
    }

    #[test]
    fn expired_peer_is_not_a_leader_until_its_next_heartbeat() {
        let mut view = ClusterView::new(NodeId(1), [NodeId(2)]);
        let key = leader_change(None, 0).key;
        view.on_heartbeat(NodeId(2), 1, 1, 100);
        view.on_leadership_announcement(NodeId(2), 1, 1, 1, &[leader_change(Some(2), 1)]);
        assert_eq!(view.expire_peers(400, 300), vec![]);
        view.record_contact(NodeId(2), 200);
        assert_eq!(view.expire_peers(500, 300), vec![], "any message restarts the timeout");
        assert_eq!(view.next_expiry_ms(300), Some(501));
        assert_eq!(view.expire_peers(501, 300), vec![NodeId(2)]);
        assert_eq!(view.next_expiry_ms(300), None);
        view.record_contact(NodeId(2), 501);
        assert_eq!(view.live_leader(key), None, "only a heartbeat marks an expired peer as alive");
        assert_eq!(view.live_nodes(), vec![NodeId(1)]);
        assert!(view.on_heartbeat(NodeId(2), 1, 1, 600).came_up);
        assert_eq!(view.live_leader(key), Some((NodeId(2), LeaderEpoch(1))));
    }

    #[test]
    fn restarted_peer_is_not_a_leader_until_it_announces_leadership() {
        let mut view = ClusterView::new(NodeId(1), [NodeId(2)]);
        let key = leader_change(None, 0).key;
        view.on_leadership_announcement(NodeId(2), 7, 1, 1, &[leader_change(Some(2), 1)]);
        view.on_heartbeat(NodeId(2), 7, 1, 0);
        assert_eq!(
            view.live_leader(key),
            Some((NodeId(2), LeaderEpoch(1))),
            "an announcement may arrive before the first heartbeat"
        );
        view.on_heartbeat(NodeId(2), 8, 0, 10);
        assert_eq!(view.live_leader(key), None);
        assert_eq!(
            view.leadership(key).map(|known| known.epoch),
            Some(LeaderEpoch(1)),
            "the leader epoch never decreases"
        );
        view.on_leadership_announcement(NodeId(2), 8, 1, 1, &[leader_change(Some(2), 2)]);
        assert_eq!(view.live_leader(key), Some((NodeId(2), LeaderEpoch(2))));
    }

    #[test]
    fn next_heartbeat_reveals_missed_announcement() {
        let mut view = ClusterView::new(NodeId(1), [NodeId(2)]);
        assert!(!view.on_heartbeat(NodeId(2), 1, 0, 0).stale);
        view.on_leadership_announcement(NodeId(2), 1, 2, 2, &[leader_change(Some(2), 1)]);
        assert!(view.on_heartbeat(NodeId(2), 1, 2, 0).stale, "version 1 never arrived");
        view.on_leadership_announcement(NodeId(2), 1, 0, 2, &[leader_change(Some(2), 1)]);
        assert!(!view.on_heartbeat(NodeId(2), 1, 2, 0).stale);
        assert!(view.on_heartbeat(NodeId(2), 9, 2, 0).stale, "a restart resets the received version");
    }
}
