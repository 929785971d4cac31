//! Limits how many new members catch up at the same time with the groups that one shard leads.
//!
//! Each new member can keep many megabytes of appends in the leader's memory. Slots are counted per
//! destination node, so that reassignments to an unresponsive node delay only other reassignments to the same
//! node. They are also counted per [`Lane`], because a throttled member can hold its slot for hours. Such a member
//! has only one small append in flight, so the additional lanes cost little memory.

use std::collections::BTreeMap;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::{NodeId, PartitionKey};

use crate::cluster::LiveNodes;
use crate::limits;

/// The kind of a new member. It waits only for the slots of its own kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lane {
    Unthrottled,
    ThrottledRepair,
    ThrottledMove,
}

/// What determines the lane of a new member.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NewMember {
    /// Whether a replication throttle covers the member.
    pub(crate) is_throttled: bool,
    /// Whether the group had fewer voters than its target when the member was added.
    pub(crate) is_repair: bool,
}

impl NewMember {
    fn lane(self) -> Lane {
        match (self.is_throttled && !is_injected(Mutant::RepairsWaitBehindMoves), self.is_repair) {
            (false, _) => Lane::Unthrottled,
            (true, true) => Lane::ThrottledRepair,
            (true, false) => Lane::ThrottledMove,
        }
    }
}

/// The slots held by the new members that are catching up.
#[derive(Debug, Default)]
pub(crate) struct NewMemberSlots {
    slots: BTreeMap<(PartitionKey, NodeId), NewMember>,
    /// Per node, the earliest time for the next warning about reassignments that wait for it.
    next_log_ms: BTreeMap<NodeId, u64>,
}

impl NewMemberSlots {
    /// Takes a slot for a group's new member on `node`. Returns false if none is free. The metadata group
    /// needs no slot.
    pub(crate) fn try_take(
        &mut self,
        key: PartitionKey,
        node: NodeId,
        member: NewMember,
        live: &LiveNodes,
    ) -> bool {
        if key == PartitionKey::META || self.slots.contains_key(&(key, node)) {
            return true;
        }
        let lane = member.lane();
        let nodes = || self.slots.iter().filter(|(_, other)| other.lane() == lane).map(|((_, node), _)| node);
        let is_free = nodes().filter(|other| **other == node).count() < limits::NEW_MEMBERS_PER_NODE_MAX
            && nodes().filter(|other| live.contains(**other)).count() < limits::NEW_MEMBERS_MAX;
        is_free && self.slots.insert((key, node), member).is_none()
    }

    /// Updates the lanes of a group's new members, because a throttle can be set or removed during a move.
    pub(crate) fn update_lanes(&mut self, key: PartitionKey, is_throttled: impl Fn(NodeId) -> bool) {
        for ((_, node), member) in self.slots.range_mut((key, NodeId(i32::MIN))..=(key, NodeId(i32::MAX))) {
            member.is_throttled = is_throttled(*node);
        }
    }

    /// Frees the slots of a group, except those on nodes for which `should_keep` returns true.
    pub(crate) fn release_except(&mut self, key: PartitionKey, should_keep: impl Fn(NodeId) -> bool) {
        self.slots.retain(|(group, node), _| *group != key || should_keep(*node));
    }

    /// Frees all slots of a group.
    pub(crate) fn release(&mut self, key: PartitionKey) {
        self.release_except(key, |_| false);
    }

    /// Whether to log now that a group is waiting for `node`. The warning is rate-limited, because thousands
    /// of groups may wait for the same node.
    pub(crate) fn should_log_wait(&mut self, node: NodeId, now_ms: u64) -> bool {
        self.next_log_ms.retain(|_, until_ms| now_ms < *until_ms);
        let is_due = !self.next_log_ms.contains_key(&node);
        if is_due {
            self.next_log_ms.insert(node, now_ms + limits::REASSIGNMENT_LOG_INTERVAL_MS);
        }
        is_due
    }
}
