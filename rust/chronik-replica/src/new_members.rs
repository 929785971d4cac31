//! Limits how many new members catch up at the same time with the groups that one shard leads.
//!
//! Each of them can hold many megabytes of appends in the leader's memory. Slots are counted per destination node, so
//! that moves to a node that does not respond delay only other moves to the same node.

use std::collections::{BTreeMap, BTreeSet};

use chronik_wire::types::{NodeId, PartitionKey};

use crate::limits;

/// The slots of the members that are catching up.
#[derive(Debug, Default)]
pub(crate) struct NewMembers {
    slots: BTreeSet<(PartitionKey, NodeId)>,
    /// Per node, the time before which no further wait for it is logged.
    quiet_until_ms: BTreeMap<NodeId, u64>,
}

impl NewMembers {
    /// Takes a slot for a group's new member on `node`, if one is free. The metadata group needs none.
    pub(crate) fn try_take(&mut self, key: PartitionKey, node: NodeId, down: &BTreeSet<NodeId>) -> bool {
        if key == PartitionKey::META || self.slots.contains(&(key, node)) {
            return true;
        }
        let nodes = || self.slots.iter().map(|(_, node)| node);
        let is_free = nodes().filter(|other| **other == node).count() < limits::GROUPS_ADDING_MEMBERS_MAX
            && nodes().filter(|other| !down.contains(other)).count() < limits::NEW_MEMBERS_MAX;
        is_free && self.slots.insert((key, node))
    }

    /// Frees the slots of a group, except those on nodes for which `keeps` is true.
    pub(crate) fn retain(&mut self, key: PartitionKey, keeps: impl Fn(NodeId) -> bool) {
        self.slots.retain(|(group, node)| *group != key || keeps(*node));
    }

    /// Frees all slots of a group.
    pub(crate) fn release(&mut self, key: PartitionKey) {
        self.retain(key, |_| false);
    }

    /// Whether to log now that a group waits for `node`. Thousands of groups may wait for the same one.
    pub(crate) fn should_log_wait(&mut self, node: NodeId, now_ms: u64) -> bool {
        self.quiet_until_ms.retain(|_, until_ms| now_ms < *until_ms);
        let is_due = !self.quiet_until_ms.contains_key(&node);
        if is_due {
            self.quiet_until_ms.insert(node, now_ms + limits::MOVE_WAIT_LOG_INTERVAL_MS);
        }
        is_due
    }
}
