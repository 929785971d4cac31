//! Limits how many new members catch up at the same time with the groups that one shard leads.
//!
//! Each of them can hold many megabytes of appends in the leader's memory. Slots are counted per destination node, so
//! that moves to a node that does not respond delay only other moves to the same node.

use std::collections::{BTreeMap, BTreeSet};

use chronik_wire::types::{NodeId, PartitionKey};

use crate::limits;

/// The slots of the members that are catching up.
#[derive(Debug, Default)]
pub(crate) struct NewMemberSlots {
    slots: BTreeSet<(PartitionKey, NodeId)>,
    /// Per node, the time before which no further wait for it is logged.
    next_log_ms: BTreeMap<NodeId, u64>,
}

impl NewMemberSlots {
    /// Takes a slot for a group's new member on `node`, if one is free. The metadata group needs none.
    pub(crate) fn try_take(&mut self, key: PartitionKey, node: NodeId, down: &BTreeSet<NodeId>) -> bool {
        if key == PartitionKey::META || self.slots.contains(&(key, node)) {
            return true;
        }
        let nodes = || self.slots.iter().map(|(_, node)| node);
        let is_free = nodes().filter(|other| **other == node).count() < limits::NEW_MEMBERS_PER_NODE_MAX
            && nodes().filter(|other| !down.contains(other)).count() < limits::NEW_MEMBERS_MAX;
        is_free && self.slots.insert((key, node))
    }

    /// Frees the slots of a group, except those on nodes for which `should_keep` is true.
    pub(crate) fn retain(&mut self, key: PartitionKey, should_keep: impl Fn(NodeId) -> bool) {
        self.slots.retain(|(group, node)| *group != key || should_keep(*node));
    }

    /// Frees all slots of a group.
    pub(crate) fn release(&mut self, key: PartitionKey) {
        self.retain(key, |_| false);
    }

    /// Whether to log now that a group waits for `node`. Thousands of groups may wait for the same one.
    pub(crate) fn should_log_wait(&mut self, node: NodeId, now_ms: u64) -> bool {
        self.next_log_ms.retain(|_, until_ms| now_ms < *until_ms);
        let is_due = !self.next_log_ms.contains_key(&node);
        if is_due {
            self.next_log_ms.insert(node, now_ms + limits::REASSIGNMENT_LOG_INTERVAL_MS);
        }
        is_due
    }
}
