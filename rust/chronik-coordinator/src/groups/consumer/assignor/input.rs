//! The input and the result that all assignors of consumer groups have in common.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_wire::types::TopicId;

use crate::groups::partitions::Partitions;

/// The subscriptions and topic metadata from which an assignor computes the target assignment.
#[derive(Debug, Default)]
pub(crate) struct AssignorInput {
    /// The members' subscriptions, by member id.
    pub(crate) members: BTreeMap<Arc<str>, MemberSubscription>,
    /// The partition count of every topic that a member subscribes to.
    pub(crate) partition_counts: BTreeMap<TopicId, i32>,
}

/// One member's subscription and previous target assignment.
#[derive(Debug, Default)]
pub(crate) struct MemberSubscription {
    /// The instance id of a static member.
    pub(crate) instance_id: Option<String>,
    /// The subscribed topics that exist.
    pub(crate) topics: BTreeSet<TopicId>,
    pub(crate) previous_target: Partitions,
}

/// The target assignment, by member id. Every partition of a subscribed topic is assigned to exactly one
/// member.
pub(crate) type Targets = BTreeMap<Arc<str>, Partitions>;

impl AssignorInput {
    /// Returns the ids of the members that subscribe to `topic`, in sorted order.
    pub(super) fn subscribers(&self, topic: TopicId) -> impl Iterator<Item = &Arc<str>> {
        self.members
            .iter()
            .filter(move |(_, subscription)| subscription.topics.contains(&topic))
            .map(|(id, _)| id)
    }

    /// Whether all members subscribe to the same topics.
    pub(super) fn is_homogeneous(&self) -> bool {
        let mut members = self.members.values();
        let first = members.next();
        members.all(|subscription| Some(&subscription.topics) == first.map(|first| &first.topics))
    }

    /// Returns all partitions of all topics, in order.
    pub(super) fn partitions(&self) -> impl Iterator<Item = (TopicId, i32)> + '_ {
        self.partition_counts
            .iter()
            .flat_map(|(topic, count)| (0..*count).map(move |partition| (*topic, partition)))
    }

    /// Whether a member may keep a partition of its previous target: it still subscribes to the topic, and
    /// the partition exists.
    pub(super) fn may_keep_partition(
        &self,
        subscription: &MemberSubscription,
        topic: TopicId,
        partition: i32,
    ) -> bool {
        let count = self.partition_counts.get(&topic).copied().unwrap_or(0);
        subscription.topics.contains(&topic) && (0..count).contains(&partition)
    }
}
