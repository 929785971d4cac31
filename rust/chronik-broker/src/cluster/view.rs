//! What one node believes about the others: who is alive, and who leads which partition.
//!
//! Liveness comes from heartbeats; leadership from each leader's own announcements, of which the one with the highest
//! confirmed epoch counts. Leadership is a hint for clients; who may write and what a read may claim is decided by
//! the Raft group and the read gate alone.

use std::collections::{BTreeMap, HashMap};

use chronik_mutants::{Mutant, is_injected};
use chronik_replica::LeaderChange;
use chronik_wire::types::{LeaderEpoch, NodeId, PartitionKey};

use crate::internal_rpc::level_report::LevelReport;
use crate::limits;

/// Who leads a partition, as its leader announced it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leadership {
    /// The leader; `None` when the last one known has stepped down.
    pub leader: Option<NodeId>,
    /// Its confirmed epoch.
    pub epoch: LeaderEpoch,
    /// Members in sync, the leader included.
    pub isr: Vec<NodeId>,
}

/// The incarnation of a peer that was never heard.
const UNKNOWN_INCARNATION: u64 = 0;

#[derive(Debug, Default)]
struct PeerState {
    incarnation: u64,
    last_contact_ms: u64,
    alive: bool,
    /// Version of the peer's own announcements that has been received completely.
    version: u64,
    /// The levels in its last heartbeat, and how many heartbeats have arrived.
    levels: Option<LevelReport>,
    level_report_count: u64,
}

/// What a heartbeat told us to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct HeartbeatOutcome {
    /// The peer was not alive before, or has been restarted.
    pub came_up: bool,
    /// Its announcements are ahead of what we hold: ask for all of them.
    pub stale: bool,
}

/// What one node knows of the others.
#[derive(Debug)]
pub struct ClusterView {
    node: NodeId,
    peers: BTreeMap<NodeId, PeerState>,
    leaders: HashMap<PartitionKey, Leadership>,
    /// What this node leads itself, to be announced; `own_version` counts its changes.
    led_locally: BTreeMap<PartitionKey, Leadership>,
    own_version: u64,
}

impl ClusterView {
    /// A view that knows nobody.
    pub fn new(node: NodeId, others: impl IntoIterator<Item = NodeId>) -> ClusterView {
        let peers = others
            .into_iter()
            .filter(|peer| *peer != node)
            .map(|peer| (peer, PeerState::default()))
            .collect();
        ClusterView { node, peers, leaders: HashMap::new(), led_locally: BTreeMap::new(), own_version: 0 }
    }

    /// A heartbeat from `peer` arrived.
    pub fn on_heartbeat(
        &mut self,
        peer: NodeId,
        incarnation: u64,
        version: u64,
        now_ms: u64,
    ) -> HeartbeatOutcome {
        let entry = self.peers.entry(peer).or_default();
        let restarted = entry.incarnation != incarnation;
        let came_up = !entry.alive || restarted;
        if restarted {
            entry.version = 0;
        }
        if restarted && entry.incarnation != UNKNOWN_INCARNATION {
            // What its former incarnation led it leads no longer, until its present one says so.
            let led = self.leaders.values_mut().filter(|known| known.leader == Some(peer));
            led.for_each(|known| known.leader = None);
        }
        entry.incarnation = incarnation;
        entry.last_contact_ms = now_ms;
        entry.alive = true;
        HeartbeatOutcome { came_up, stale: entry.version != version }
    }

    /// A heartbeat of `peer` carried its levels.
    pub(crate) fn on_level_report(&mut self, peer: NodeId, levels: LevelReport) {
        let entry = self.peers.entry(peer).or_default();
        entry.levels = Some(levels);
        entry.level_report_count += 1;
    }

    /// The levels that `peer` reported last; `None` if it has sent no heartbeat since this node started.
    pub(crate) fn level_report(&self, peer: NodeId) -> Option<LevelReport> {
        self.peers.get(&peer)?.levels
    }

    /// How many reports have arrived from `peer`.
    pub(crate) fn level_report_count(&self, peer: NodeId) -> u64 {
        self.peers.get(&peer).map_or(0, |peer| peer.level_report_count)
    }

    /// The peer has said something, whatever it was: a busy one may have no time for its heartbeats.
    pub fn record_contact(&mut self, peer: NodeId, now_ms: u64) {
        if let Some(entry) = self.peers.get_mut(&peer).filter(|entry| entry.alive) {
            entry.last_contact_ms = now_ms;
        }
    }

    /// The peer is known to be gone, or known to have come back. True if that is news.
    pub fn set_alive(&mut self, peer: NodeId, alive: bool, now_ms: u64) -> bool {
        let entry = self.peers.entry(peer).or_default();
        let changed = entry.alive != alive;
        entry.alive = alive;
        entry.last_contact_ms = now_ms;
        changed
    }

    /// Peers that have been silent for longer than `timeout_ms` and were alive until now.
    pub fn expire_peers(&mut self, now_ms: u64, timeout_ms: u64) -> Vec<NodeId> {
        let mut expired = Vec::new();
        if is_injected(Mutant::UnresponsivePeerAlive) {
            return expired;
        }
        for (id, peer) in &mut self.peers {
            if peer.alive && now_ms.saturating_sub(peer.last_contact_ms) > timeout_ms {
                peer.alive = false;
                expired.push(*id);
            }
        }
        expired
    }

    /// After a pause of this node itself nobody may be judged by the silence that was ours.
    pub fn reset_contact_times(&mut self, now_ms: u64) {
        for peer in self.peers.values_mut().filter(|peer| peer.alive) {
            peer.last_contact_ms = now_ms;
        }
    }

    /// Whether a node counts as live; this node always does.
    pub fn is_alive(&self, node: NodeId) -> bool {
        node == self.node || self.peers.get(&node).is_some_and(|peer| peer.alive)
    }

    /// Every live node, this one included, in order of id.
    pub fn live_nodes(&self) -> Vec<NodeId> {
        let mut live: Vec<_> = self.peers.iter().filter(|(_, peer)| peer.alive).map(|(id, _)| *id).collect();
        live.push(self.node);
        live.sort_unstable();
        live
    }

    /// Live nodes other than this one.
    pub fn live_peers(&self) -> Vec<NodeId> {
        self.live_nodes().into_iter().filter(|node| *node != self.node).collect()
    }

    /// The newest known leadership of a partition.
    pub fn leadership(&self, key: PartitionKey) -> Option<&Leadership> {
        self.leaders.get(&key)
    }

    /// The live, confirmed leader of a partition.
    pub fn leader(&self, key: PartitionKey) -> Option<(NodeId, LeaderEpoch)> {
        let known = self.leaders.get(&key)?;
        let leader = known.leader.filter(|leader| self.is_alive(*leader))?;
        Some((leader, known.epoch))
    }

    /// Whether this node has learned of any leader of the partition since it started.
    pub(crate) fn has_had_leader(&self, key: PartitionKey) -> bool {
        self.leaders.contains_key(&key)
    }

    /// A change of what this node leads. Returns the version to announce it under.
    pub fn on_own_change(&mut self, change: &LeaderChange) -> u64 {
        self.merge(change);
        if change.leader == Some(self.node) {
            let leadership =
                Leadership { leader: change.leader, epoch: change.epoch, isr: change.isr.clone() };
            self.led_locally.insert(change.key, leadership);
        } else {
            self.led_locally.remove(&change.key);
        }
        self.own_version += 1;
        self.own_version
    }

    /// Announcements from a peer. `from_version..=to_version` is the span they cover; a gap is healed by the next
    /// heartbeat. Returns true if anything became known.
    pub fn on_announcement(
        &mut self,
        peer: NodeId,
        from_version: u64,
        to_version: u64,
        changes: &[LeaderChange],
    ) -> bool {
        let mut changed = false;
        for change in changes {
            changed |= self.merge(change);
        }
        let entry = self.peers.entry(peer).or_default();
        if from_version <= entry.version + 1 && to_version > entry.version {
            entry.version = to_version;
        } else if changed {
            // A late announcement may have replaced a newer ISR. The next heartbeat then requests the current state.
            entry.version = entry.version.min(to_version);
        }
        changed
    }

    /// Everything this node leads, for a peer that has missed some of it.
    pub fn own_leaderships(&self) -> (u64, Vec<LeaderChange>) {
        let all = self.led_locally.iter().map(|(key, leadership)| LeaderChange {
            key: *key,
            leader: leadership.leader,
            epoch: leadership.epoch,
            isr: leadership.isr.clone(),
        });
        (self.own_version, all.collect())
    }

    /// Version of this node's own announcements.
    pub fn own_version(&self) -> u64 {
        self.own_version
    }

    /// Forgets a deleted partition.
    pub fn remove_partition(&mut self, key: PartitionKey) {
        self.leaders.remove(&key);
        self.led_locally.remove(&key);
    }

    fn merge(&mut self, change: &LeaderChange) -> bool {
        if !self.leaders.contains_key(&change.key) && self.leaders.len() >= limits::LEADER_TABLE_MAX {
            return false;
        }
        let incoming = Leadership { leader: change.leader, epoch: change.epoch, isr: change.isr.clone() };
        match self.leaders.get_mut(&change.key) {
            // The epoch of a topic id never decreases. Within one epoch there is one leader, so a later word of it
            // (its in-sync set, or that it stepped down) replaces the earlier one.
            Some(known) if incoming.epoch < known.epoch || *known == incoming => false,
            Some(known) => {
                *known = incoming;
                true
            }
            None => {
                self.leaders.insert(change.key, incoming);
                true
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_wire::types::{PartitionIndex, TopicId};

    fn change(leader: Option<i32>, epoch: i32) -> LeaderChange {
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
        let key = change(None, 0).key;
        view.on_heartbeat(NodeId(2), 1, 0, 0);
        view.on_heartbeat(NodeId(3), 1, 0, 0);
        assert!(view.on_announcement(NodeId(3), 1, 1, &[change(Some(3), 5)]));
        assert!(!view.on_announcement(NodeId(2), 1, 1, &[change(Some(2), 4)]));
        assert_eq!(view.leader(key), Some((NodeId(3), LeaderEpoch(5))));
    }

    #[test]
    fn a_late_announcement_that_changes_the_isr_makes_the_view_stale() {
        let mut view = ClusterView::new(NodeId(1), [NodeId(2)]);
        let shrunk = change(Some(2), 1);
        let complete = LeaderChange { isr: vec![NodeId(1), NodeId(2)], ..shrunk.clone() };
        view.on_heartbeat(NodeId(2), 1, 0, 0);
        view.on_announcement(NodeId(2), 0, 2, &[complete]);
        assert!(!view.on_heartbeat(NodeId(2), 1, 2, 1).stale);
        view.on_announcement(NodeId(2), 1, 1, &[shrunk]);
        assert!(view.on_heartbeat(NodeId(2), 1, 2, 2).stale);
    }

    #[test]
    fn expired_peer_is_not_a_leader_until_its_next_heartbeat() {
        let mut view = ClusterView::new(NodeId(1), [NodeId(2)]);
        let key = change(None, 0).key;
        view.on_heartbeat(NodeId(2), 1, 1, 100);
        view.on_announcement(NodeId(2), 1, 1, &[change(Some(2), 1)]);
        assert_eq!(view.expire_peers(400, 300), vec![]);
        view.record_contact(NodeId(2), 200);
        assert_eq!(view.expire_peers(500, 300), vec![], "any message restarts the timeout");
        assert_eq!(view.expire_peers(501, 300), vec![NodeId(2)]);
        view.record_contact(NodeId(2), 501);
        assert_eq!(view.leader(key), None, "only a heartbeat marks an expired peer as alive");
        assert_eq!(view.live_nodes(), vec![NodeId(1)]);
        assert!(view.on_heartbeat(NodeId(2), 1, 1, 600).came_up);
        assert_eq!(view.leader(key), Some((NodeId(2), LeaderEpoch(1))));
    }

    #[test]
    fn restarted_peer_is_not_a_leader_until_it_announces_leadership() {
        let mut view = ClusterView::new(NodeId(1), [NodeId(2)]);
        let key = change(None, 0).key;
        view.on_announcement(NodeId(2), 1, 1, &[change(Some(2), 1)]);
        view.on_heartbeat(NodeId(2), 7, 1, 0);
        assert_eq!(
            view.leader(key),
            Some((NodeId(2), LeaderEpoch(1))),
            "an announcement may arrive before the first heartbeat"
        );
        view.on_heartbeat(NodeId(2), 8, 0, 10);
        assert_eq!(view.leader(key), None);
        assert_eq!(
            view.leadership(key).map(|known| known.epoch),
            Some(LeaderEpoch(1)),
            "the leader epoch never decreases"
        );
        view.on_announcement(NodeId(2), 1, 1, &[change(Some(2), 2)]);
        assert_eq!(view.leader(key), Some((NodeId(2), LeaderEpoch(2))));
    }

    #[test]
    fn next_heartbeat_reveals_missed_announcement() {
        let mut view = ClusterView::new(NodeId(1), [NodeId(2)]);
        assert!(!view.on_heartbeat(NodeId(2), 1, 0, 0).stale);
        view.on_announcement(NodeId(2), 2, 2, &[change(Some(2), 1)]);
        assert!(view.on_heartbeat(NodeId(2), 1, 2, 0).stale, "version 1 never arrived");
        view.on_announcement(NodeId(2), 0, 2, &[change(Some(2), 1)]);
        assert!(!view.on_heartbeat(NodeId(2), 1, 2, 0).stale);
        assert!(view.on_heartbeat(NodeId(2), 9, 2, 0).stale, "a restart resets the received version");
    }
}
