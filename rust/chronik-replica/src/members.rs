//! The membership of a Raft group, the changes to it, and the choice of the next change toward a target
//! membership. This module is pure; `replica/reassignment` proposes the changes.
//!
//! A group changes by one member at a time, so the majorities before and after each change overlap. For
//! example, to move a partition from nodes 1, 2 and 3 to nodes 1, 2 and 4:
//!
//! 1. `Add(4)`: the new member joins without a vote and replicates the log.
//! 2. `Promote(4)`: once it has caught up, it becomes a voter.
//! 3. `Remove(3)`: only now is the old member removed. If it is the leader, it first transfers its
//!    leadership.
//!
//! A node hosts at most one member of a group at any time. If the target has a new generation on a node that
//! is already a member, for example after a disk was replaced, the old member is removed first.

use bytes::{BufMut, Bytes, BytesMut};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::codec::{DecodeError, Reader, put_unsigned_varlong};
use raft::eraftpb::{ConfChangeSingle, ConfChangeType, ConfChangeV2, ConfState};

use crate::ids::{MemberId, member_of, raft_id};
use crate::limits;

const ADD: u8 = 1;
const PROMOTE: u8 = 2;
const REMOVE: u8 = 3;
const RESET: u8 = 4;

/// The members of a group, as sorted Raft ids. The value depends only on the applied entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Members {
    voters: Vec<u64>,
    /// The members that replicate the log but have no vote (learners in Raft).
    joining: Vec<u64>,
}

/// One member of a group's target membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TargetMember {
    pub id: MemberId,
    /// Whether the member must be a voter. `false` does not demote an existing voter; a member loses its vote
    /// only by being removed.
    pub is_voter: bool,
}

/// The membership of a group as one replica has applied it. Both lists are sorted by node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    pub voters: Vec<MemberId>,
    /// The members that replicate the log but have no vote.
    pub joining: Vec<MemberId>,
}

/// One membership change, as stored in a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberChange {
    /// Adds the member without a vote.
    Add(MemberId),
    /// Makes a joining member a voter.
    Promote(MemberId),
    /// Removes the member.
    Remove(MemberId),
    /// Makes the member a voter and removes all others, after an unclean election.
    Reset(MemberId),
}

/// A leader's next step toward the target membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MembershipStep {
    TargetReached,
    /// No change can be made yet, for example because a member has to catch up.
    Wait,
    /// The leader should propose this change.
    Propose(MemberChange),
    /// The leader is not part of the target, so it must transfer its leadership before it can be removed.
    TransferLeadership,
}

impl Members {
    /// Creates a membership that consists of these voters.
    pub(crate) fn from_voters(voters: impl IntoIterator<Item = MemberId>) -> Members {
        let mut voters: Vec<u64> = voters.into_iter().map(raft_id).collect();
        voters.sort_unstable();
        Members { voters, joining: Vec::new() }
    }

    pub(crate) fn voters(&self) -> &[u64] {
        &self.voters
    }

    pub(crate) fn is_voter(&self, id: u64) -> bool {
        self.voters.contains(&id)
    }

    pub(crate) fn contains(&self, id: u64) -> bool {
        self.is_voter(id) || self.joining.contains(&id)
    }

    /// Returns the Raft ids of all members, voters first.
    pub(crate) fn ids(&self) -> impl Iterator<Item = u64> + '_ {
        self.voters.iter().chain(&self.joining).copied()
    }

    /// Applies a change. Returns false and changes nothing if the change does not fit the current members,
    /// would remove the last voter, or would exceed the member limit.
    pub(crate) fn try_apply_change(&mut self, change: MemberChange) -> bool {
        match change {
            MemberChange::Add(member) => {
                let id = raft_id(member);
                let full = self.voters.len() + self.joining.len() >= limits::RAFT_MEMBERS_MAX;
                let node_is_member = self.ids().any(|known| crate::ids::node_of(known) == Some(member.node));
                if full || node_is_member {
                    return false;
                }
                self.joining.push(id);
                self.joining.sort_unstable();
            }
            MemberChange::Promote(member) => {
                let id = raft_id(member);
                if !self.joining.contains(&id) {
                    return false;
                }
                self.joining.retain(|known| *known != id);
                self.voters.push(id);
                self.voters.sort_unstable();
            }
            MemberChange::Reset(member) => *self = Members::from_voters([member]),
            MemberChange::Remove(member) => {
                let id = raft_id(member);
                if !self.contains(id) || self.voters == [id] {
                    return false;
                }
                self.voters.retain(|known| *known != id);
                self.joining.retain(|known| *known != id);
            }
        }
        true
    }

    /// Converts the members to Raft's `ConfState`. If `own_id` is not a member, it is added as a learner:
    /// Raft rejects a snapshot that does not list the receiver, and a snapshot may predate the receiver's
    /// addition.
    pub(crate) fn conf_state(&self, own_id: Option<u64>) -> ConfState {
        let mut state = ConfState::default();
        let mut joining = self.joining.clone();
        joining.extend(own_id.filter(|own_id| !self.contains(*own_id)));
        state.set_voters(self.voters.clone());
        state.set_learners(joining);
        state
    }

    /// Encodes the members for a snapshot.
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        for ids in [&self.voters, &self.joining] {
            put_unsigned_varlong(&mut out, ids.len() as u64);
            ids.iter().for_each(|id| put_unsigned_varlong(&mut out, *id));
        }
        out.freeze()
    }

    /// Decodes what [`Members::encode`] wrote. Fails unless all ids are valid and on distinct nodes, and
    /// there is at least one voter.
    pub(crate) fn decode(bytes: Bytes) -> Result<Members, DecodeError> {
        let mut reader = Reader::new(bytes);
        reader.set_context("members");
        let [voters, joining] = [read_ids(&mut reader)?, read_ids(&mut reader)?];
        reader.finish()?;
        let members = Members { voters, joining };
        let mut nodes: Vec<_> = members.ids().map(crate::ids::node_of).collect();
        nodes.sort_unstable();
        let before = nodes.len();
        nodes.dedup();
        if members.voters.is_empty() || nodes.len() != before || nodes.contains(&None) {
            return Err(DecodeError::unknown("membership of size", before as u64));
        }
        Ok(members)
    }

    /// Converts the Raft ids to [`MemberId`]s.
    pub(crate) fn to_membership(&self) -> Membership {
        let sorted_members = |ids: &[u64]| {
            let mut sorted_members: Vec<MemberId> = ids.iter().copied().filter_map(member_of).collect();
            sorted_members.sort_unstable();
            sorted_members
        };
        Membership { voters: sorted_members(&self.voters), joining: sorted_members(&self.joining) }
    }

    /// Whether the group has exactly the target members, and every member that must be a voter is one.
    pub(crate) fn matches_target(&self, target: &[TargetMember]) -> bool {
        let is_satisfied = |member: &TargetMember| {
            let id = raft_id(member.id);
            if member.is_voter { self.is_voter(id) } else { self.contains(id) }
        };
        target.iter().all(is_satisfied) && self.ids().count() == target.len()
    }

    /// Returns the next step toward `target` for the leader with the Raft id `own_id`. A change for which
    /// `is_ready` returns false is postponed, and does not block the changes of other target members. Members
    /// that are not in the target are removed last.
    pub(crate) fn next_step(
        &self,
        target: &[TargetMember],
        own_id: u64,
        mut is_ready: impl FnMut(MemberChange) -> bool,
    ) -> MembershipStep {
        let mut is_waiting = false;
        for member in target {
            let id = raft_id(member.id);
            let other =
                self.ids().find(|known| *known != id && crate::ids::node_of(*known) == Some(member.id.node));
            let change = match other {
                // The target has another generation on the leader's own node, so another leader must replace
                // this member.
                Some(other) if other == own_id => return MembershipStep::TransferLeadership,
                // The node still has a member of another generation, from a lost disk or an earlier
                // assignment. That member is removed first.
                Some(other) => member_of(other).map(MemberChange::Remove),
                None if !self.contains(id) => Some(MemberChange::Add(member.id)),
                None if !member.is_voter || self.is_voter(id) => continue,
                None => Some(MemberChange::Promote(member.id)),
            };
            match change.filter(|change| is_ready(*change)) {
                Some(change) => return MembershipStep::Propose(change),
                None => is_waiting = true,
            }
        }
        if is_waiting {
            return MembershipStep::Wait;
        }
        let is_target = |id: &u64| target.iter().any(|member| raft_id(member.id) == *id);
        let leaving = || self.ids().filter(|id| *id != own_id && !is_target(id)).filter_map(member_of);
        match leaving().map(MemberChange::Remove).find(|change| is_ready(*change)) {
            Some(change) => MembershipStep::Propose(change),
            None if leaving().next().is_some() => MembershipStep::Wait,
            None if is_target(&own_id) => MembershipStep::TargetReached,
            None => MembershipStep::TransferLeadership,
        }
    }

    /// Whether a majority of the voters after `change` is live.
    pub(crate) fn has_majority_after(&self, change: MemberChange, is_live: impl Fn(u64) -> bool) -> bool {
        let mut after = self.clone();
        after.try_apply_change(change);
        2 * after.voters.iter().filter(|id| is_live(**id)).count() > after.voters.len()
    }
}

fn read_ids(reader: &mut Reader) -> Result<Vec<u64>, DecodeError> {
    let count = reader.read_count(limits::RAFT_MEMBERS_MAX, 1)?;
    (0..count).map(|_| reader.read_unsigned_varlong()).collect()
}

impl MemberChange {
    /// Encodes the change as the data of a log entry.
    pub(crate) fn encode(self) -> Bytes {
        let (kind, member) = match self {
            MemberChange::Add(member) => (ADD, member),
            MemberChange::Promote(member) => (PROMOTE, member),
            MemberChange::Remove(member) => (REMOVE, member),
            MemberChange::Reset(member) => (RESET, member),
        };
        let mut out = BytesMut::with_capacity(11);
        out.put_u8(kind);
        put_unsigned_varlong(&mut out, raft_id(member));
        out.freeze()
    }

    /// Decodes the data of a log entry. An unknown change is an error that stops the replica, because
    /// skipping it would make the replicas' memberships differ.
    pub(crate) fn decode(data: Bytes) -> Result<MemberChange, DecodeError> {
        let mut reader = Reader::new(data);
        reader.set_context("membership change");
        let (kind, id) = (reader.read_u8()?, reader.read_unsigned_varlong()?);
        reader.finish()?;
        let member = member_of(id).ok_or(DecodeError::unknown("member", id))?;
        match kind {
            ADD => Ok(MemberChange::Add(member)),
            PROMOTE => Ok(MemberChange::Promote(member)),
            REMOVE => Ok(MemberChange::Remove(member)),
            RESET => Ok(MemberChange::Reset(member)),
            other => Err(DecodeError::unknown("membership change", other)),
        }
    }

    /// Converts the change to Raft's configuration change. For a reset, that omits the removals.
    pub(crate) fn to_conf_change(self) -> ConfChangeV2 {
        let (kind, member) = match self {
            MemberChange::Add(member) if is_injected(Mutant::JoiningMemberVotes) => {
                (ConfChangeType::AddNode, member)
            }
            MemberChange::Add(member) => (ConfChangeType::AddLearnerNode, member),
            MemberChange::Promote(member) | MemberChange::Reset(member) => (ConfChangeType::AddNode, member),
            MemberChange::Remove(member) => (ConfChangeType::RemoveNode, member),
        };
        let mut single = ConfChangeSingle::default();
        single.set_change_type(kind);
        single.node_id = raft_id(member);
        let mut change = ConfChangeV2::default();
        change.mut_changes().push(single);
        change
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_wire::types::NodeId;

    fn member(node: i32, generation: u32) -> MemberId {
        MemberId { node: NodeId(node), generation }
    }

    fn target_voters(members: &[(i32, u32)]) -> Vec<TargetMember> {
        let to_voter =
            |(node, generation): &(i32, u32)| TargetMember { id: member(*node, *generation), is_voter: true };
        members.iter().map(to_voter).collect()
    }

    fn initial_members(nodes: &[i32]) -> Members {
        Members::from_voters(nodes.iter().map(|node| member(*node, 0)))
    }

    /// Applies changes until `members` matches `target`, transferring leadership to the first eligible target
    /// voter when required. Returns the steps taken.
    fn steps_to_target(mut members: Members, target: &[TargetMember], mut leader: MemberId) -> Vec<String> {
        let mut steps = Vec::new();
        for _ in 0..40 {
            let before = members.clone();
            match members.next_step(target, raft_id(leader), |_| true) {
                MembershipStep::TargetReached => return steps,
                MembershipStep::Wait => panic!("no step should wait, because every change is ready"),
                MembershipStep::TransferLeadership => {
                    let successor = target.iter().find(|successor| {
                        successor.id.node != leader.node && members.is_voter(raft_id(successor.id))
                    });
                    leader = successor.expect("the target has another voter").id;
                    steps.push(format!("lead {}", leader.node));
                }
                MembershipStep::Propose(change) => {
                    assert!(members.try_apply_change(change), "{change:?} changes nothing");
                    let voters_only_in =
                        |a: &Members, b: &Members| a.voters.iter().filter(|id| !b.is_voter(**id)).count();
                    assert!(
                        voters_only_in(&before, &members) + voters_only_in(&members, &before) <= 1,
                        "at most one voter changes per step"
                    );
                    steps.push(match change {
                        MemberChange::Reset(_) => panic!("a leader never proposes a reset"),
                        MemberChange::Add(member) => format!("+{}.{}", member.node, member.generation),
                        MemberChange::Promote(member) => format!("^{}", member.node),
                        MemberChange::Remove(member) => format!("-{}.{}", member.node, member.generation),
                    });
                }
            }
        }
        panic!("the target was not reached: {steps:?}");
    }

    #[test]
    fn new_members_are_promoted_before_old_ones_are_removed() {
        let steps = steps_to_target(
            initial_members(&[1, 2, 3]),
            &target_voters(&[(4, 1), (1, 0), (2, 0)]),
            member(1, 0),
        );
        assert_eq!(steps, ["+4.1", "^4", "-3.0"]);
        let steps = steps_to_target(
            initial_members(&[1, 2, 3]),
            &target_voters(&[(4, 1), (5, 2), (6, 3)]),
            member(1, 0),
        );
        assert_eq!(steps, ["+4.1", "^4", "+5.2", "^5", "+6.3", "^6", "-2.0", "-3.0", "lead 4", "-1.0"]);
        assert_eq!(
            steps_to_target(initial_members(&[1]), &target_voters(&[(2, 1)]), member(1, 0)),
            ["+2.1", "^2", "lead 2", "-1.0"]
        );
        assert!(
            steps_to_target(initial_members(&[1, 2]), &target_voters(&[(1, 0), (2, 0)]), member(2, 0))
                .is_empty()
        );
    }

    #[test]
    fn member_on_a_lost_disk_is_removed_before_its_replacement_is_added() {
        let steps = steps_to_target(
            initial_members(&[1, 2, 3]),
            &target_voters(&[(1, 0), (2, 0), (3, 7)]),
            member(2, 0),
        );
        assert_eq!(steps, ["-3.0", "+3.7", "^3"]);
    }

    #[test]
    fn removal_waits_for_new_voters_and_non_voters_are_not_promoted() {
        let mut members = initial_members(&[1, 2, 3]);
        let target = target_voters(&[(1, 0), (2, 0), (4, 1)]);
        members.try_apply_change(MemberChange::Add(member(4, 1)));
        assert_eq!(members.next_step(&target, 2, |_| false), MembershipStep::Wait);
        let follower = [TargetMember { id: member(4, 1), is_voter: false }];
        let all: Vec<TargetMember> =
            self::target_voters(&[(1, 0), (2, 0), (3, 0)]).into_iter().chain(follower).collect();
        assert_eq!(members.next_step(&all, 2, |_| true), MembershipStep::TargetReached);
    }

    #[test]
    fn a_dead_voter_is_removed_before_a_live_one_that_the_majority_needs() {
        let members = initial_members(&[1, 2, 3]);
        let is_safe = |change| members.has_majority_after(change, |id| id != raft_id(member(3, 0)));
        let step =
            |nodes: &[(i32, u32)]| members.next_step(&target_voters(nodes), raft_id(member(1, 0)), is_safe);
        assert_eq!(step(&[(1, 0)]), MembershipStep::Propose(MemberChange::Remove(member(3, 0))));
        assert_eq!(step(&[(1, 0), (3, 0)]), MembershipStep::Wait);
    }

    #[test]
    fn invalid_changes_are_ignored() {
        let mut members = initial_members(&[1]);
        assert!(!members.try_apply_change(MemberChange::Remove(member(1, 0))), "the last voter stays");
        assert!(
            !members.try_apply_change(MemberChange::Promote(member(2, 0))),
            "only a joining member can be promoted"
        );
        assert!(!members.try_apply_change(MemberChange::Add(member(1, 5))), "a node has at most one member");
        for node in 2..=limits::RAFT_MEMBERS_MAX as i32 {
            assert!(members.try_apply_change(MemberChange::Add(member(node, 1))));
        }
        assert!(!members.try_apply_change(MemberChange::Add(member(1_000, 1))));
    }

    #[test]
    fn members_and_changes_round_trip_and_invalid_bytes_are_rejected() {
        let mut members = initial_members(&[0, 1, i32::MAX]);
        members.try_apply_change(MemberChange::Add(member(7, u32::MAX)));
        assert_eq!(Members::decode(members.encode()), Ok(members.clone()));
        assert_eq!(
            members.encode(),
            b"\x03\x01\x02\x80\x80\x80\x80\x08\x01\x88\x80\x80\x80\xf0\xff\xff\xff\xff\x01"[..]
        );
        assert_eq!(members.conf_state(Some(99)).get_learners(), [raft_id(member(7, u32::MAX)), 99]);
        for wrong in [&[0, 0][..], &[1, 0, 0], &[2, 1, 1, 0], &[1, 1, 1, 1], &[1, 1]] {
            assert!(Members::decode(Bytes::copy_from_slice(wrong)).is_err(), "{wrong:?}");
        }
        for change in [MemberChange::Add, MemberChange::Promote, MemberChange::Remove] {
            let change = change(member(4, 9));
            assert_eq!(MemberChange::decode(change.encode()), Ok(change));
        }
        for wrong in [&[][..], &[9, 1], &[1, 0], &[1, 1, 1]] {
            assert!(MemberChange::decode(Bytes::copy_from_slice(wrong)).is_err(), "{wrong:?}");
        }
    }
}
