//! Checks, across all incarnations of a node, that a replica votes at most once per term and still has its
//! acknowledged entries after a restart. Clients rarely notice such a violation, because it loses data only
//! if a second fault follows.
//!
//! A node may lose entries that a new leader replaced, replicas that were deleted, reassigned or replaced by
//! a new member, everything on a disk that was wiped or restored, and a corrupt metadata log if it suspends its votes.

use std::collections::{BTreeMap, BTreeSet};

use chronik_replica::{DurableResponse, Index, MemberId, Replica, ReplicaMessage, Term};
use chronik_wire::types::{NodeId, PartitionKey};

/// The state that a replica must still have after its node restarts.
#[derive(Clone, Debug, Default)]
struct DurableState {
    /// The incarnation of the node in which the replica was last checked.
    incarnation: u64,
    /// The replica's member ID at the last check.
    member: Option<MemberId>,
    /// The last entry that the replica acknowledged, unless it has since been replaced.
    acknowledged: Option<(Index, Term)>,
    /// The term and candidate of the replica's latest vote.
    vote: Option<(Term, NodeId)>,
    /// The highest applied index; entries are synced before they are applied. The commit index cannot be used
    /// instead, because it is synced together with a vote while earlier entries may still be waiting for
    /// their own sync.
    applied: Index,
}

/// The durable state that a replica had when its node removed it.
#[derive(Clone, Debug)]
pub(super) struct RemovedReplica(DurableState);

impl RemovedReplica {
    /// Whether `replica` was created again after the removal.
    ///
    /// A crash can undo a removal, and the node then reopens the old files. That replica has an empty log only
    /// if the removed one had acknowledged no entry, and it still has its vote.
    pub(super) fn is_recreated_as(&self, replica: &Replica, incarnation: u64) -> bool {
        let (old, log) = (&self.0, replica.log());
        let had_entries = old.applied > Index::ZERO || old.acknowledged.is_some();
        let has_lost_vote = old.vote.is_some_and(|(term, _)| log.hard_state().term < term);
        log.last_index() == Index::ZERO && (incarnation == old.incarnation || had_entries || has_lost_vote)
    }
}

/// Tracks the votes and acknowledgements of all replicas.
#[derive(Clone, Debug, Default)]
pub(super) struct DurabilityChecker {
    /// The candidate that each member voted for in each term. A vote for a second candidate is a violation
    /// even after a disk wipe. Once an operator has readmitted the wiped disk, its replica is a different
    /// member.
    votes: BTreeMap<(PartitionKey, MemberId, Term), NodeId>,
    expected: BTreeMap<(PartitionKey, NodeId), DurableState>,
    /// Members whose disk was wiped, and which must not vote again. Their nodes may still vote in groups
    /// created later, where they have lost no state.
    wiped: BTreeSet<(PartitionKey, MemberId)>,
    /// For the leader of each term, the last index of each term in its log when it was elected.
    leader_logs: BTreeMap<(PartitionKey, Term), BTreeMap<Term, Index>>,
}

impl DurabilityChecker {
    /// Checks, before a replica's first turn in an incarnation, that it has the durable state of earlier
    /// incarnations. Returns the violation, if any.
    pub(super) fn check_before_turn(
        &mut self,
        node: NodeId,
        incarnation: u64,
        replica: &Replica,
        is_disk_corrupt: bool,
    ) -> Option<String> {
        let key = replica.key();
        let expected = self.expected.entry((key, node)).or_default();
        if std::mem::replace(&mut expected.incarnation, incarnation) == incarnation {
            return None;
        }
        // A corrupt replica is replaced with a new member on the same disk. The metadata replica is cut instead.
        let may_be_cut = key == PartitionKey::META && is_disk_corrupt && replica.is_suspended();
        if may_be_cut || expected.member.is_some_and(|before| before != replica.member_id()) {
            *expected = DurableState { incarnation, ..DurableState::default() };
            return None;
        }
        let last = replica.log().last_index();
        let hard_state = replica.log().hard_state();
        if let Some((term, candidate)) = expected.vote
            && (hard_state.term < term
                || (hard_state.term == term && node_of_raft_id(hard_state.vote) != candidate))
        {
            return Some(format!(
                "{key:?}: node {node} voted for node {candidate} in term {term} and remembers {hard_state:?} \
                 after a restart"
            ));
        }
        if last < expected.applied {
            let applied = expected.applied;
            return Some(format!(
                "{key:?}: node {node} had applied {applied} and holds {last} after a restart"
            ));
        }
        let (index, term) = expected.acknowledged?;
        if index > last {
            return Some(format!(
                "{key:?}: node {node} acknowledged {index} and holds {last} after a restart"
            ));
        }
        let entry_term = replica.log().term(index).ok().filter(|entry_term| *entry_term != term)?;
        Some(format!(
            "{key:?}: node {node} acknowledged {index} of term {term} and holds term {entry_term} after a restart"
        ))
    }

    /// Updates the expected state after a turn, and forgets an acknowledged entry that a new leader has
    /// replaced.
    pub(super) fn update_expected_state(&mut self, node: NodeId, replica: &Replica) {
        let log = replica.log();
        let expected = self.expected.entry((replica.key(), node)).or_default();
        let member = replica.member_id();
        if expected.member.is_some_and(|before| before != member) {
            // A new member on the same disk starts without votes or acknowledgements.
            *expected = DurableState { incarnation: expected.incarnation, ..DurableState::default() };
        }
        expected.member = Some(member);
        expected.applied = expected.applied.max(replica.applied_index());
        expected.acknowledged = expected.acknowledged.filter(|(index, term)| {
            *index <= log.last_index() && log.term(*index).is_ok_and(|entry_term| entry_term == *term)
        });
    }

    /// Records the vote or acknowledgement in a message that a replica sends to `to`. Returns the violation,
    /// if any.
    pub(super) fn on_message_sent(
        &mut self,
        node: NodeId,
        to: NodeId,
        replica: &Replica,
        message: &ReplicaMessage,
    ) -> Option<String> {
        let key = replica.key();
        match message.as_durable_response()? {
            // A wiped member may vote only for another wiped node. The two may mistake each other for a new
            // cluster, which is harmless because they are a minority.
            DurableResponse::Vote { term }
                if self.is_wiped(key, replica.member_id()) && !self.is_wiped_node(key, to) =>
            {
                Some(format!(
                    "{key:?}: node {node}, whose disk was wiped, voted for node {to} in term {term}"
                ))
            }
            DurableResponse::Vote { term } => {
                let expected = self.expected.entry((key, node)).or_default();
                expected.vote = expected.vote.filter(|(known, _)| *known >= term).or(Some((term, to)));
                let before = *self.votes.entry((key, replica.member_id(), term)).or_insert(to);
                (before != to).then(|| {
                    format!("{key:?}: node {node} voted for node {before} and for node {to} in term {term}")
                })
            }
            DurableResponse::Acknowledgement { term, index } => {
                // A response to a former leader may refer to entries that have since been replaced.
                let entry_term = replica.log().term(index).ok().filter(|entry_term| *entry_term <= term)?;
                let expected = self.expected.entry((key, node)).or_default();
                let newest = expected.acknowledged.is_none_or(|(known, _)| known < index);
                if newest && index <= replica.log().last_index() {
                    expected.acknowledged = Some((index, entry_term));
                }
                None
            }
        }
    }

    /// Forgets the replicas that a node hosted earlier in this incarnation and no longer hosts. Returns the
    /// partition and the last durable state of each.
    pub(super) fn forget_removed_replicas(
        &mut self,
        node: NodeId,
        incarnation: u64,
        is_hosted: impl Fn(PartitionKey) -> bool,
    ) -> Vec<(PartitionKey, RemovedReplica)> {
        let is_gone = |key: PartitionKey, owner: NodeId, expected: &DurableState| {
            owner == node && expected.incarnation == incarnation && !is_hosted(key)
        };
        let removed = self.expected.iter().filter(|((key, owner), expected)| is_gone(*key, *owner, expected));
        let removed: Vec<_> =
            removed.map(|((key, _), expected)| (*key, RemovedReplica(expected.clone()))).collect();
        self.expected.retain(|(key, owner), expected| !is_gone(*key, *owner, expected));
        removed
    }

    /// Forgets a node's acknowledgements after a power cut in the middle of a turn, because that turn may
    /// have started to replace entries.
    pub(super) fn on_power_cut(&mut self, node: NodeId) {
        self.expected
            .iter_mut()
            .filter(|((_, owner), _)| *owner == node)
            .for_each(|(_, expected)| expected.acknowledged = None);
    }

    /// Records which entries a new leader has.
    pub(super) fn on_leader_elected(&mut self, leader: &Replica) {
        let log = leader.log();
        let indexes = (log.first_index().prev().0..=log.last_index().0).map(Index);
        let term_ends = indexes.filter_map(|index| Some((log.term(index).ok()?, index))).collect();
        self.leader_logs.insert((leader.key(), leader.term()), term_ends);
    }

    /// Forgets a stopped replica's acknowledgement of an entry that a later leader lacks, because the disk may have
    /// failed while the replica removed that entry.
    pub(super) fn on_replica_stopped(&mut self, node: NodeId, replica: &Replica) {
        let key = replica.key();
        let Some(expected) = self.expected.get_mut(&(key, node)) else { return };
        expected.acknowledged.take_if(|(index, term)| {
            let leaders = self.leader_logs.range((key, Term(0))..=(key, replica.term()));
            let mut later_leaders = leaders.filter(|((_, leader_term), _)| leader_term > term);
            later_leaders.any(|(_, term_ends)| term_ends.get(term).is_none_or(|last| last < index))
        });
    }

    /// Marks all members on a node as wiped, and forgets their expected state.
    pub(super) fn on_disk_wiped(&mut self, node: NodeId) {
        let lost = self.expected.iter().filter(|((_, owner), _)| *owner == node);
        self.wiped.extend(lost.filter_map(|((key, _), expected)| Some((*key, expected.member?))));
        self.forget_node(node);
    }

    pub(super) fn on_volume_returned(&mut self, node: NodeId) {
        self.wiped.retain(|(_, member)| member.node != node);
    }

    /// Allows the survivor of an unclean election to vote, even if its disk was wiped before.
    pub(super) fn on_survivor_elected(&mut self, key: PartitionKey, member: MemberId) {
        self.wiped.remove(&(key, member));
    }

    /// Forgets the expected state of all replicas on a node.
    pub(super) fn forget_node(&mut self, node: NodeId) {
        self.expected.retain(|(_, owner), _| *owner != node);
    }

    fn is_wiped(&self, key: PartitionKey, member: MemberId) -> bool {
        self.wiped.contains(&(key, member))
    }

    fn is_wiped_node(&self, key: PartitionKey, node: NodeId) -> bool {
        self.wiped.iter().any(|(owner, member)| *owner == key && member.node == node)
    }
}

/// Returns the node of a Raft ID from the log's hard state. The lower 32 bits are the node ID plus 1, and the
/// upper 32 bits are the member's generation.
fn node_of_raft_id(vote: u64) -> NodeId {
    NodeId(i32::try_from(vote & u64::from(u32::MAX)).unwrap_or_default() - 1)
}
