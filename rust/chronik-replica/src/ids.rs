//! Converts between members and Raft ids, and generates the unique ids that the read gate needs.
//!
//! Raft reserves the id 0 for "none", but a Kafka broker id may be 0, so the low 32 bits of a Raft id hold
//! the node id plus 1. The high 32 bits hold the member's generation. A replica that leaves its group and
//! returns without its data is therefore a different member, and cannot be confused with the one that voted
//! and acknowledged entries before. Only this module knows the encoding.

use std::cell::Cell;

use chronik_log::Term;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::{LeaderEpoch, NodeId};

/// Identifies a member of a Raft group. A node that rejoins a group without its data is a different member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MemberId {
    /// The node that hosts the member, to which its messages are sent.
    pub node: NodeId,
    /// Distinguishes the member from other members that the group has had on the same node. It is 0 for the
    /// initial members.
    pub generation: u32,
}

impl MemberId {
    /// Returns the id of an initial member of a group, which has generation 0.
    pub fn initial(node: NodeId) -> MemberId {
        MemberId { node, generation: 0 }
    }
}

/// Returns the Raft id of a member. A negative node id, which no cluster has, maps to `raft::INVALID_ID`.
pub(crate) fn raft_id(member: MemberId) -> u64 {
    match u64::try_from(member.node.0) {
        Ok(node) => u64::from(member.generation) << 32 | (node + 1),
        Err(_) => raft::INVALID_ID,
    }
}

/// Returns the member with this Raft id, or `None` for `raft::INVALID_ID` and other ids that encode no
/// member.
pub(crate) fn member_of(id: u64) -> Option<MemberId> {
    let node = (id & u64::from(u32::MAX)).checked_sub(1)?;
    let node = NodeId(i32::try_from(node).ok()?);
    Some(MemberId { node, generation: (id >> 32) as u32 })
}

/// Returns the node of the member with this Raft id, or `None` if the id encodes no member.
pub(crate) fn node_of(id: u64) -> Option<NodeId> {
    member_of(id).map(|member| member.node)
}

/// Generates unique ids for ReadIndex requests, read contexts and verification guards.
///
/// There is one generator per host, so that a replica that is removed and created again does not repeat its
/// earlier ids. A restarted process must not repeat them either: a delayed response to the previous process
/// could otherwise let a new request pass the read gate with an index from before that request.
#[derive(Debug)]
pub(crate) struct IdGenerator(Cell<u64>);

impl IdGenerator {
    /// Creates a generator that starts at the random number `incarnation` and wraps at 2^64, so the ids of
    /// two processes are very unlikely to overlap.
    pub(crate) fn for_incarnation(incarnation: u64) -> IdGenerator {
        if is_injected(Mutant::RoundIdsRepeat) {
            return IdGenerator(Cell::new(0));
        }
        IdGenerator(Cell::new(incarnation))
    }

    /// Returns an id that this generator has not returned before, and that is not 0.
    pub(crate) fn next(&self) -> u64 {
        let mut id = self.0.get().wrapping_add(1).max(1);
        if is_injected(Mutant::RoundIdsRepeat) {
            id %= 4;
        }
        self.0.set(id);
        id
    }
}

/// Length of a read context in bytes.
pub(crate) const CONTEXT_BYTES: usize = 24;

/// Encodes a read context from the node, the incarnation of its process and a unique number. Raft can confirm
/// a stale read if a context is ever reused, whether by this process, an earlier one or another node.
pub(crate) fn encode_read_context(node: NodeId, incarnation: u64, number: u64) -> [u8; CONTEXT_BYTES] {
    let mut context = [0; CONTEXT_BYTES];
    context[16..].copy_from_slice(&number.to_be_bytes());
    if is_injected(Mutant::RoundIdsRepeat) {
        return context;
    }
    context[..8].copy_from_slice(&i64::from(node.0).to_be_bytes());
    context[8..16].copy_from_slice(&incarnation.to_be_bytes());
    context
}

/// Returns the number in a read context that this node created in this incarnation, or `None` for any other
/// bytes.
pub(crate) fn decode_read_context(node: NodeId, incarnation: u64, context: &[u8]) -> Option<u64> {
    let context: &[u8; CONTEXT_BYTES] = context.try_into().ok()?;
    let (owner, number) = context.split_at(16);
    let number = u64::from_be_bytes(number.try_into().ok()?);
    (encode_read_context(node, incarnation, number)[..16] == *owner).then_some(number)
}

/// Converts a Raft term to a Kafka leader epoch.
///
/// # Panics
/// The term does not fit into the 31 bits of a leader epoch. The panic stops the replica, which would
/// otherwise report a wrong epoch.
pub(crate) fn epoch_of(term: Term) -> LeaderEpoch {
    LeaderEpoch(i32::try_from(term.0).expect("a raft term fits Kafka's 31-bit leader epoch"))
}

/// Names a leader in a message for clients.
pub(crate) fn leader_name(leader: &Option<NodeId>) -> String {
    leader.map_or_else(|| "unknown".to_owned(), |node| format!("node {node}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raft_ids_and_members_convert_both_ways() {
        for node in [0, 1, 7, i32::MAX].map(NodeId) {
            for generation in [0, 1, u32::MAX] {
                let member = MemberId { node, generation };
                assert_eq!(member_of(raft_id(member)), Some(member));
            }
            assert_eq!(raft_id(MemberId::initial(node)), node.0 as u64 + 1);
        }
        for invalid_id in [raft::INVALID_ID, 1 << 32, u64::MAX] {
            assert_eq!(node_of(invalid_id), None);
        }
        assert_eq!(raft_id(MemberId::initial(NodeId(-1))), raft::INVALID_ID);
    }

    #[test]
    fn read_context_is_unique_to_its_node_and_incarnation() {
        let context = encode_read_context(NodeId(2), 99, 5);
        assert_eq!(decode_read_context(NodeId(2), 99, &context), Some(5));
        assert_eq!(decode_read_context(NodeId(1), 99, &context), None);
        assert_eq!(decode_read_context(NodeId(2), 98, &context), None);
        assert_eq!(decode_read_context(NodeId(2), 99, &context[1..]), None);
        let ids = IdGenerator::for_incarnation(u64::MAX);
        assert_ne!(ids.next(), ids.next());
        assert_ne!(
            IdGenerator::for_incarnation(1 << 40).next(),
            IdGenerator::for_incarnation(2 << 40).next()
        );
    }
}
