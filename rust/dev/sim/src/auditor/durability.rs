//! What nodes promised, over all of their incarnations: a vote is given once per term, and what was acknowledged is
//! there after a restart. Clients seldom notice a broken promise, because something is lost by it only if
//! a second fault follows.
//!
//! Three things may be forgotten: entries that a new leader replaced, topics that were deleted, and
//! everything on a disk that was wiped or restored.

use std::collections::{BTreeMap, BTreeSet};

use chronik_replica::{DurableResponse, Index, MemberId, Replica, ReplicaMessage, Term};
use chronik_wire::types::{NodeId, PartitionKey};

/// What one replica must hold when its node starts again.
#[derive(Clone, Debug, Default)]
struct DurableState {
    /// The incarnation in which it was last looked at.
    incarnation: u64,
    /// Which member it was then.
    member: Option<MemberId>,
    /// The last entry it acknowledged and was not seen to replace.
    acknowledged: Option<(Index, Term)>,
    /// Its newest vote: the term, and who got it.
    vote: Option<(Term, NodeId)>,
    /// The last index it applied: what is applied was synced before. The commit index would not do: beside a vote it is
    /// written down, and synced, while entries below it still wait for their own sync.
    applied: Index,
}

/// The promises of all nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct DurabilityChecker {
    /// Per member and term: who got its vote. Not even a wiped disk excuses a second one; a disk that was admitted
    /// again is another member.
    votes: BTreeMap<(PartitionKey, MemberId, Term), NodeId>,
    expected: BTreeMap<(PartitionKey, NodeId), DurableState>,
    /// Replicas whose disk was wiped: they may not vote any more. In groups that began later their nodes may, since
    /// they have promised nothing there.
    wiped: BTreeSet<(PartitionKey, MemberId)>,
}

impl DurabilityChecker {
    /// A replica before its next turn. The first one of an incarnation must show what earlier incarnations promised.
    pub(super) fn before_turn(
        &mut self,
        node: NodeId,
        incarnation: u64,
        replica: &Replica,
    ) -> Option<String> {
        let key = replica.key();
        let expected = self.expected.entry((key, node)).or_default();
        if std::mem::replace(&mut expected.incarnation, incarnation) == incarnation {
            return None;
        }
        if expected.member.is_some_and(|before| before != replica.member()) {
            // Its data was damaged, and the group took another member on the same disk in its place.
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
                "{key:?}: node {node} voted for node {candidate} in term {term} and remembers {hard_state:?} after a restart"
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

    /// A replica after a turn: what a new leader replaced is promised no longer.
    pub(super) fn after_turn(&mut self, node: NodeId, replica: &Replica) {
        let log = replica.log();
        let expected = self.expected.entry((replica.key(), node)).or_default();
        let member = replica.member();
        if expected.member.is_some_and(|before| before != member) {
            // Another member of the group on the same disk: it has made no promise yet.
            *expected = DurableState { incarnation: expected.incarnation, ..DurableState::default() };
        }
        expected.member = Some(member);
        expected.applied = expected.applied.max(replica.applied());
        expected.acknowledged = expected.acknowledged.filter(|(index, term)| {
            *index <= log.last_index() && log.term(*index).is_ok_and(|entry_term| entry_term == *term)
        });
    }

    /// A replica says something to another node.
    pub(super) fn on_message_sent(
        &mut self,
        node: NodeId,
        to: NodeId,
        replica: &Replica,
        message: &ReplicaMessage,
    ) -> Option<String> {
        let key = replica.key();
        match message.as_durable_response()? {
            // Two nodes that both lost everything may take each other for a cluster that begins; they are a minority.
            DurableResponse::Vote { term }
                if self.is_wiped(key, replica.member()) && !self.is_wiped_node(key, to) =>
            {
                Some(format!(
                    "{key:?}: node {node}, whose disk was wiped, voted for node {to} in term {term}"
                ))
            }
            DurableResponse::Vote { term } => {
                let expected = self.expected.entry((key, node)).or_default();
                expected.vote = expected.vote.filter(|(known, _)| *known >= term).or(Some((term, to)));
                let before = *self.votes.entry((key, replica.member(), term)).or_insert(to);
                (before != to).then(|| {
                    format!("{key:?}: node {node} voted for node {before} and for node {to} in term {term}")
                })
            }
            DurableResponse::Acknowledgement { term, index } => {
                // An answer to a former leader may speak of entries that are replaced by now.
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

    /// Forgets the replicas of a node that were there in this incarnation and are no more, and names them: their topics
    /// are deleted.
    pub(super) fn forget_removed(
        &mut self,
        node: NodeId,
        incarnation: u64,
        is_hosted: impl Fn(PartitionKey) -> bool,
    ) -> Vec<PartitionKey> {
        let is_gone = |key: PartitionKey, owner: NodeId, expected: &DurableState| {
            owner == node && expected.incarnation == incarnation && !is_hosted(key)
        };
        let removed = self.expected.iter().filter(|((key, owner), expected)| is_gone(*key, *owner, expected));
        let removed: Vec<PartitionKey> = removed.map(|((key, _), _)| *key).collect();
        self.expected.retain(|(key, owner), _| *owner != node || !removed.contains(key));
        removed
    }

    /// The power of a node went in the middle of a turn, which may have begun to replace entries.
    pub(super) fn on_power_cut(&mut self, node: NodeId) {
        self.expected
            .iter_mut()
            .filter(|((_, owner), _)| *owner == node)
            .for_each(|(_, expected)| expected.acknowledged = None);
    }

    /// The disk of a node was wiped.
    pub(super) fn on_wiped(&mut self, node: NodeId) {
        let lost = self.expected.iter().filter(|((_, owner), _)| *owner == node);
        self.wiped.extend(lost.filter_map(|((key, _), expected)| Some((*key, expected.member?))));
        self.forget_node(node);
    }

    /// A node is no longer held to its promises.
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

/// The node of a member as the log's hard state names it: the lower half of the number, counted from 1; above it is the
/// member's generation.
fn node_of_raft_id(vote: u64) -> NodeId {
    NodeId(i32::try_from(vote & u64::from(u32::MAX)).unwrap_or_default() - 1)
}
