//! Limits how many new members catch up at the same time with the groups that one shard leads.
//!
//! Each new member can keep many megabytes of appends in the leader's memory. Slots are counted per
//! destination node, so that reassignments to an unresponsive node delay only other reassignments to the same
//! node.

use std::collections::{BTreeMap, BTreeSet};

use chronik_wire::types::{NodeId, PartitionKey};

use crate::limits;

/// The slots held by the new members that are catching up.
#[derive(Debug, Default)]
pub(crate) struct NewMemberSlots {
    slots: BTreeSet<(PartitionKey, NodeId)>,
    /// Per node, the earliest time for the next warning about reassignments that wait for it.
    next_log_ms: BTreeMap<NodeId, u64>,
}

impl NewMemberSlots {
    /// Takes a slot for a group's new member on `node`. Returns false if none is free. The metadata group
    /// needs no slot.
    pub(crate) fn try_take(&mut self, key: PartitionKey, node: NodeId, down: &BTreeSet<NodeId>) -> bool {
        if key == PartitionKey::META || self.slots.contains(&(key, node)) {
            return true;
        }
        let nodes = || self.slots.iter().map(|(_, node)| node);
        let is_free = nodes().filter(|other| **other == node).count() < limits::NEW_MEMBERS_PER_NODE_MAX
            && nodes().filter(|other| !down.contains(other)).count() < limits::NEW_MEMBERS_MAX;
        is_free && self.slots.insert((key, node))
    }

    /// Frees the slots of a group, except those on nodes for which `should_keep` returns true.
    pub(crate) fn release_except(&mut self, key: PartitionKey, should_keep: impl Fn(NodeId) -> bool) {
        self.slots.retain(|(group, node)| *group != key || should_keep(*node));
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
