//! Decides from the statuses of this node and its peers whether a read is confirmed. The [parent
//! module](super) explains why the rule is safe.
//!
//! This is a pure data structure, which the model checker runs as it is.

use std::collections::BTreeMap;

use chronik_log::Term;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::{NodeId, PartitionKey};
use smallvec::SmallVec;

use super::own_statuses::OwnStatuses;
use super::peer_statuses::PeerStatuses;
use super::status::{ReadIndex, ReplicaStatus, StatusRequest, StatusResponse, Ticket};
use crate::checksum::Checkpoint;
use crate::ids::node_of;

/// The peers whose statuses, together with this node's, confirm a read.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Witnesses {
    /// The leader, unless it is on this node.
    leader: Option<NodeId>,
    /// The other voters, of which `needed` complete the majority. Empty if none is needed.
    voters: SmallVec<NodeId, 4>,
    needed: usize,
}

impl Witnesses {
    /// Whether `holds` is true for the leader and for enough of the voters.
    pub(super) fn is_quorum(&self, holds: impl Fn(NodeId) -> bool) -> bool {
        self.leader.is_none_or(&holds)
            && self.voters.iter().filter(|node| holds(**node)).count() >= self.needed
    }

    fn nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.leader.into_iter().chain(self.voters.iter().copied())
    }
}

/// The read index that the statuses confirm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Confirmation {
    /// The leader's read index at some time after the read arrived.
    pub read_index: ReadIndex,
    pub term: Term,
    /// The leader's log checksum, which the replica must compare with its own.
    pub checkpoint: Option<Checkpoint>,
}

/// What the statuses show for one read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    Confirmed(Confirmation),
    /// A response from a peer is outstanding.
    Pending,
    /// The statuses cannot confirm the read, so it needs a ReadIndex round.
    Doubtful,
}

/// The statuses of this node's replicas and its copies of the peers' statuses.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NodeStatuses {
    incarnation: u64,
    ticket: Ticket,
    own: OwnStatuses,
    peers: BTreeMap<NodeId, PeerStatuses>,
}

impl NodeStatuses {
    /// Creates the state of a node that has just started. `incarnation` must differ from that of earlier starts.
    pub fn new(incarnation: u64) -> NodeStatuses {
        NodeStatuses {
            incarnation,
            ticket: Ticket(1),
            own: OwnStatuses::new(incarnation),
            peers: BTreeMap::new(),
        }
    }

    /// Returns the ticket for a read that has arrived.
    pub fn ticket(&self) -> Ticket {
        self.ticket
    }

    /// Sets or withdraws the status of a local replica, whose group has members on the nodes `members`. The
    /// replica must call this before a new term or read index has any effect outside it.
    pub fn publish(&mut self, key: PartitionKey, status: Option<ReplicaStatus>, members: &[NodeId]) {
        self.own.set(key, status, members);
    }

    /// Decides on a read at the local replica. If the result is `Pending`, the caller must send the requests
    /// that [`take_requests`](Self::take_requests) returns, and decide again after a response.
    pub fn decide(
        &mut self,
        key: PartitionKey,
        ticket: Ticket,
        is_alive: impl Fn(NodeId) -> bool,
    ) -> Decision {
        let is_fresh = |node| self.is_fresh(node, ticket);
        // A peer can still become a witness until a fresh status shows otherwise.
        let Some(witnesses) = self.find_witnesses(key, |node| !is_fresh(node) && is_alive(node)) else {
            return Decision::Doubtful;
        };
        if !self.poll_witnesses(&witnesses, ticket, is_alive) {
            return Decision::Pending;
        }
        let leader = match witnesses.leader {
            Some(node) => self.peer_status(node, key),
            None => self.own_status(key),
        };
        let confirmation = leader.and_then(|leader| {
            Some(Confirmation {
                read_index: leader.read_index?,
                term: leader.term,
                checkpoint: leader.checkpoint,
            })
        });
        confirmation.map_or(Decision::Doubtful, Decision::Confirmed)
    }

    /// Returns the peers whose statuses agree with that of the local replica, if they are enough to confirm a
    /// read. For as long as no status of the partition changes, [`decide`](Self::decide) confirms the same index
    /// whenever [`poll_witnesses`](Self::poll_witnesses) returns true for them.
    pub fn witnesses(&self, key: PartitionKey) -> Option<Witnesses> {
        self.find_witnesses(key, |_| false)
    }

    /// Whether the statuses of enough witnesses are fresh for a read with this ticket. If not, requests to the
    /// others become due.
    pub fn poll_witnesses(
        &mut self,
        witnesses: &Witnesses,
        ticket: Ticket,
        is_alive: impl Fn(NodeId) -> bool,
    ) -> bool {
        let are_fresh = witnesses.is_quorum(|node| self.is_fresh(node, ticket));
        if !are_fresh {
            for node in witnesses.nodes().filter(|node| is_alive(*node)) {
                self.peers.entry(node).or_default().need(ticket);
            }
        }
        are_fresh
    }

    /// Returns the requests to send now. A request without a response is repeated after `retry_ms`.
    pub fn take_requests(&mut self, now_ms: u64, retry_ms: u64) -> Vec<(NodeId, StatusRequest)> {
        let (incarnation, ticket) = (self.incarnation, self.ticket);
        let start = |(node, peer): (&NodeId, &mut PeerStatuses)| {
            let known = peer.start_request(ticket, now_ms, retry_ms)?;
            Some((*node, StatusRequest { incarnation, ticket, known }))
        };
        let requests: Vec<_> = self.peers.iter_mut().filter_map(start).collect();
        self.ticket.0 += u64::from(!requests.is_empty());
        requests
    }

    /// Returns the response to a peer's request.
    pub fn respond(&mut self, from: NodeId, request: StatusRequest) -> StatusResponse {
        self.own.respond(from, request)
    }

    /// Applies a peer's response and returns the partitions whose status has changed. Returns `None` if the
    /// response is ignored, because it is stale or inconsistent.
    pub fn on_response(&mut self, from: NodeId, response: StatusResponse) -> Option<Vec<PartitionKey>> {
        if response.incarnation != self.incarnation && !is_injected(Mutant::StatusResponseOutlivesRestart) {
            return None;
        }
        self.peers.get_mut(&from)?.apply(response)
    }

    /// Stops waiting for a peer and drops the copy of its statuses. Returns the partitions that it had.
    pub fn on_peer_down(&mut self, node: NodeId) -> Vec<PartitionKey> {
        self.peers.remove(&node).map_or_else(Vec::new, |peer| peer.keys().collect())
    }

    pub(super) fn is_fresh(&self, node: NodeId, ticket: Ticket) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.is_fresh_for(ticket))
    }

    pub(super) fn own_status(&self, key: PartitionKey) -> Option<&ReplicaStatus> {
        self.own.get(key)
    }

    fn peer_status(&self, node: NodeId, key: PartitionKey) -> Option<&ReplicaStatus> {
        self.peers.get(&node)?.get(key)
    }

    /// Returns the peers that agree with the local replica or are `undecided`. Returns `None` unless they and
    /// the local replica include the leader and a majority of the voters.
    fn find_witnesses(&self, key: PartitionKey, undecided: impl Fn(NodeId) -> bool) -> Option<Witnesses> {
        let own = self.own_status(key)?;
        let witness = |member: u64| {
            let agrees = |node| self.peer_status(node, key).is_some_and(|status| agrees(status, member, own));
            node_of(member).filter(|node| undecided(*node) || agrees(*node))
        };
        let leader = if own.member == own.leader {
            own.read_index?;
            None
        } else {
            Some(witness(own.leader)?)
        };
        let is_counted = |member: &u64| [own.member, own.leader].contains(member);
        let mut counted = own.voters.iter().filter(|member| is_counted(member)).count();
        counted += usize::from(is_injected(Mutant::NonVoterCounted) && !own.voters.contains(&own.member));
        let needed = (own.voters.len() / 2 + 1).saturating_sub(counted);
        if needed == 0 || is_injected(Mutant::StatusMajoritySkipped) {
            return Some(Witnesses { leader, ..Witnesses::default() });
        }
        let others = own.voters.iter().filter(|member| !is_counted(member));
        let voters: SmallVec<_, _> = others.filter_map(|member| witness(*member)).collect();
        (voters.len() >= needed).then_some(Witnesses { leader, voters, needed })
    }
}

/// Whether `status` is that of `member` and names the same leader, term and voters as `own`. The leader's status
/// must also have a read index.
fn agrees(status: &ReplicaStatus, member: u64, own: &ReplicaStatus) -> bool {
    let has_same_leader = (status.term, status.leader) == (own.term, own.leader);
    status.member == member
        && (has_same_leader || is_injected(Mutant::StatusTermIgnored))
        && (status.voters == own.voters || is_injected(Mutant::StatusVotersIgnored))
        && (member != own.leader || status.read_index.is_some())
}
