//! The membership of the metadata Raft group.
//!
//! The group starts with the nodes that the cluster was bootstrapped with. Every other broker joins it on
//! registration, because every node keeps a copy of the metadata. A broker's member is bound to the disk of
//! its first registration. If the broker later registers with another disk, it cannot vote until that disk is
//! admitted.

use std::collections::BTreeMap;

use chronik_wire::coded::coded_struct;
use chronik_wire::types::{DirectoryId, NodeId};

use crate::assignment::Member;
use crate::limits;

/// One broker's entry in the membership of the metadata group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct QuorumMember {
    pub(crate) member: Member,
    /// Whether the broker is leaving the group or has already left it.
    pub(crate) is_leaving: bool,
}
coded_struct!(QuorumMember { member: Member, is_leaving: bool });

/// Returns the generation of the metadata group's member on a disk that the cluster was not bootstrapped
/// with.
///
/// A node needs its generation before it has any metadata, so the generation is derived from the directory
/// id. This is safe because a disk's metadata log is never deleted, so a disk always represents the same
/// member.
pub fn derive_member_generation(directory: DirectoryId) -> u32 {
    let folded = (0..4).fold(0, |folded, part| folded ^ (directory.0 >> (32 * part)) as u32);
    // Generation 0 is reserved for the initial members.
    folded.max(1)
}

/// Returns the target members of the metadata group, each with whether it is a voter. Initial members that
/// still have their original disk are the first to become voters, followed by the others in order of node id.
///
/// A leaving broker remains a member while it holds replicas, because it needs the metadata to learn when
/// they have been reassigned.
pub(crate) fn target_members(
    quorum: &BTreeMap<NodeId, QuorumMember>,
    initial_members: &[NodeId],
    holds_replicas: impl Fn(NodeId) -> bool,
) -> Vec<(Member, bool)> {
    let remains_member = |entry: &&QuorumMember| !entry.is_leaving || holds_replicas(entry.member.node);
    let registered = quorum.values().filter(remains_member).map(|entry| entry.member);
    // An initial member belongs to the group even if it has never registered.
    let unregistered = initial_members.iter().filter(|node| !quorum.contains_key(node));
    let unregistered =
        unregistered.map(|node| Member { node: *node, generation: 0, directory: DirectoryId(0) });
    let mut members: Vec<Member> = registered.chain(unregistered).collect();
    members.sort_by_key(|member| (member.generation != 0, member.node));
    let with_voter_flag = |(position, member)| (member, position < limits::METADATA_VOTERS_MAX);
    members.into_iter().enumerate().map(with_voter_flag).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quorum_entry(node: i32, generation: u32, is_leaving: bool) -> (NodeId, QuorumMember) {
        let member = Member { node: NodeId(node), generation, directory: DirectoryId(7) };
        (member.node, QuorumMember { member, is_leaving })
    }

    #[test]
    fn initial_members_come_first_and_stay_members_before_registering() {
        let quorum =
            BTreeMap::from([quorum_entry(0, 9, false), quorum_entry(1, 0, false), quorum_entry(2, 0, true)]);
        let initial_members = [1, 2, 3].map(NodeId);
        let nodes = |holds_replicas: bool| {
            let target = target_members(&quorum, &initial_members, |_| holds_replicas);
            target.iter().map(|(member, votes)| (member.node.0, *votes)).collect::<Vec<_>>()
        };
        assert_eq!(nodes(false), [(1, true), (3, true), (0, true)]);
        assert_eq!(nodes(true), [(1, true), (2, true), (3, true), (0, true)], "2 still holds replicas");
    }

    #[test]
    fn voter_count_is_limited_and_generation_depends_on_directory() {
        let quorum = (1..20).map(|node| quorum_entry(node, 5, false)).collect();
        let voters = target_members(&quorum, &[], |_| false).into_iter().filter(|(_, votes)| *votes).count();
        assert_eq!(voters, limits::METADATA_VOTERS_MAX);
        assert!(derive_member_generation(DirectoryId(0)) > 0);
        assert_ne!(
            derive_member_generation(DirectoryId(1)),
            derive_member_generation(DirectoryId(1 << 64 | 2))
        );
    }
}
