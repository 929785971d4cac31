//! Advances a member by one step from its current assignment towards its target assignment. The parent module
//! has an example.
//!
//! The member first revokes the partitions that are not in its target, and stays at its epoch until it no
//! longer reports them as owned. It then moves to the target epoch and receives the target partitions that no
//! other member owns. It receives the rest once their owners have revoked them. As a result, a partition
//! never has two owners.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::TopicId;

use crate::groups::partitions::Partitions;
use crate::groups::state::{ConsumerGroup, Member, MemberState};

/// Whether the member may be able to advance towards its target. `owned` is the partitions that its request
/// reports, if any.
pub(super) fn needs_reconciliation(
    group: &ConsumerGroup,
    member: &Member,
    owned: Option<&Partitions>,
) -> bool {
    match member.state {
        MemberState::Stable => member.epoch != group.target_epoch,
        MemberState::UnrevokedPartitions => !still_owns_any(owned, &member.revoking),
        MemberState::UnreleasedPartitions | MemberState::Unknown => true,
    }
}

/// Returns the member's next state. `subscribed` is the set of existing topics that it subscribes to.
///
/// # Errors
/// [`ErrorCode::FENCED_MEMBER_EPOCH`] if the member's state is unknown, because a newer version wrote it, and
/// the member does not report an empty assignment. It must give up all partitions and rejoin.
pub(super) fn reconcile_member(
    group: &ConsumerGroup,
    id: &Arc<str>,
    member: &Member,
    subscribed: &BTreeSet<TopicId>,
    owned: Option<&Partitions>,
) -> Result<Member, ErrorCode> {
    let reconciler = Reconciler { group, id, member, subscribed, owned };
    match member.state {
        MemberState::Unknown if owned.is_some_and(Partitions::is_empty) => {
            Ok(reconciler.next_member_state(group.target_epoch))
        }
        MemberState::Unknown => Err(ErrorCode::FENCED_MEMBER_EPOCH),
        _ => Ok(reconciler.next_member_state(member.epoch)),
    }
}

/// Returns the member with all its partitions pending revocation; `None` if it has none to revoke.
pub(super) fn revoke_all(member: &Member, owned: Option<&Partitions>) -> Option<Member> {
    if member.assigned.is_empty() || !still_owns_any(owned, &member.assigned) {
        return None;
    }
    let revoking = member.assigned.union(&member.revoking);
    Some(member.with_assignment(
        member.epoch,
        MemberState::UnrevokedPartitions,
        Partitions::default(),
        revoking,
    ))
}

/// Whether the member reports owning any of `partitions`. If the heartbeat omits the owned partitions, the
/// member is assumed to still own them.
fn still_owns_any(owned: Option<&Partitions>, partitions: &Partitions) -> bool {
    owned.is_none_or(|owned| owned.intersects(partitions))
}

struct Reconciler<'a> {
    group: &'a ConsumerGroup,
    id: &'a Arc<str>,
    member: &'a Member,
    subscribed: &'a BTreeSet<TopicId>,
    owned: Option<&'a Partitions>,
}

impl Reconciler<'_> {
    fn next_member_state(&self, epoch: i32) -> Member {
        let empty = Partitions::default();
        let target = self.group.targets.get(self.id).unwrap_or(&empty);
        let target = target.filtered(|topic, _| self.subscribed.contains(topic));
        let retained = self.member.assigned.filtered(|topic, partition| target.contains(topic, partition));
        let revoking = self.member.assigned.filtered(|topic, partition| !target.contains(topic, partition));
        if !revoking.is_empty() && still_owns_any(self.owned, &revoking) {
            return self.with_assignment(epoch, MemberState::UnrevokedPartitions, retained, revoking);
        }
        let missing = target.filtered(|topic, partition| !retained.contains(topic, partition));
        let free = missing.filtered(|topic, partition| self.is_free(*topic, partition));
        let state =
            if free.len() == missing.len() { MemberState::Stable } else { MemberState::UnreleasedPartitions };
        self.with_assignment(self.group.target_epoch, state, retained.union(&free), empty)
    }

    /// Whether no other member owns the partition. A partition that this member was revoking counts as free.
    fn is_free(&self, topic: TopicId, partition: i32) -> bool {
        self.group.owner(topic, partition).is_none_or(|owner| owner == self.id)
    }

    fn with_assignment(
        &self,
        epoch: i32,
        state: MemberState,
        assigned: Partitions,
        revoking: Partitions,
    ) -> Member {
        self.member.with_assignment(epoch, state, assigned, revoking)
    }
}
