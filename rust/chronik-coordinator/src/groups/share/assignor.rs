//! The partition assignor of share groups, which Kafka calls "simple". It may assign one partition to several
//! members.
//!
//! Partitions are spread evenly over the members. If there are more members than partitions, each partition
//! is shared by up to `ceil(members / partitions)` members, so that every member gets at least one. The
//! assignor is sticky: a member keeps its previous partitions as far as the balance allows. If the members
//! have different subscriptions, each topic is distributed separately among its subscribers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_wire::types::TopicId;

use crate::groups::partitions::Partitions;

/// The assignor name that ShareGroupDescribe reports.
pub(crate) const NAME: &str = "simple";

/// The assignor's input for one member.
#[derive(Debug, Default)]
pub(crate) struct MemberSubscription {
    /// The topics that the member subscribes to.
    pub(crate) topics: BTreeSet<TopicId>,
    /// The member's previous target assignment; empty for a new member.
    pub(crate) previous_target: Partitions,
}

/// Computes the target assignment of every member from the `assignable` partitions.
pub(crate) fn assign(
    member_subscriptions: &BTreeMap<Arc<str>, MemberSubscription>,
    assignable: &Partitions,
) -> BTreeMap<Arc<str>, Partitions> {
    let mut targets: BTreeMap<Arc<str>, Partitions> =
        member_subscriptions.keys().map(|id| (id.clone(), Partitions::default())).collect();
    let subscriptions: BTreeSet<&BTreeSet<TopicId>> =
        member_subscriptions.values().map(|subscription| &subscription.topics).collect();
    let partition_sets: Vec<Partitions> = if subscriptions.len() <= 1 {
        let is_subscribed = |topic: TopicId| subscriptions.iter().all(|topics| topics.contains(&topic));
        vec![assignable.filtered(|topic, _| is_subscribed(*topic))]
    } else {
        let topic_partitions = |(topic, partitions): (TopicId, &BTreeSet<i32>)| {
            partitions.iter().map(|partition| (topic, *partition)).collect()
        };
        assignable.iter_by_topic().map(topic_partitions).collect()
    };
    for partition_set in partition_sets.iter().filter(|partition_set| !partition_set.is_empty()) {
        let subscribes_to_set = |subscription: &MemberSubscription| {
            partition_set.iter_by_topic().all(|(topic, _)| subscription.topics.contains(&topic))
        };
        let members: Vec<_> = member_subscriptions
            .iter()
            .filter(|(_, subscription)| subscribes_to_set(subscription))
            .map(|(id, subscription)| (id, &subscription.previous_target))
            .collect();
        for (id, share) in distribute_partitions(&members, partition_set) {
            let target = targets.entry(id).or_default();
            *target = target.union(&share);
        }
    }
    targets
}

/// Distributes `partitions` among `members`, all of which subscribe to them. Each member is given as its ID
/// and its previous target assignment.
fn distribute_partitions(
    members: &[(&Arc<str>, &Partitions)],
    partitions: &Partitions,
) -> BTreeMap<Arc<str>, Partitions> {
    let (member_count, partition_count) = (members.len(), partitions.len());
    if member_count == 0 || partition_count == 0 {
        return BTreeMap::new();
    }
    let members_per_partition = member_count.div_ceil(partition_count);
    let slot_count = members_per_partition * partition_count;
    let quota = |index: usize| {
        (slot_count * (index + 1)).div_ceil(member_count) - (slot_count * index).div_ceil(member_count)
    };
    // First pass: members retain their previous partitions up to their quota. The second pass fills the
    // quotas with the least shared partitions.
    let mut reader_counts: BTreeMap<(TopicId, i32), usize> = partitions.iter().map(|key| (key, 0)).collect();
    let mut retained_by_member: Vec<Partitions> = Vec::with_capacity(member_count);
    for (index, (_, previous_target)) in members.iter().enumerate() {
        let mut retained = Partitions::default();
        for topic_partition in previous_target.iter() {
            if let Some(count) =
                reader_counts.get_mut(&topic_partition).filter(|count| **count < members_per_partition)
                && retained.len() < quota(index)
            {
                *count += 1;
                retained.insert(topic_partition.0, topic_partition.1);
            }
        }
        retained_by_member.push(retained);
    }
    let mut least_shared: BTreeSet<(usize, TopicId, i32)> = reader_counts
        .into_iter()
        .map(|((topic, partition), count)| (count, topic, partition))
        .filter(|(count, _, _)| *count < members_per_partition)
        .collect();
    let mut targets = BTreeMap::new();
    for (index, ((id, _), mut target)) in members.iter().zip(retained_by_member).enumerate() {
        while target.len() < quota(index) {
            let next = least_shared.iter().find(|(_, topic, partition)| !target.contains(topic, *partition));
            // Stop if the member already has every partition that can take another member.
            let Some(next @ (count, topic, partition)) = next.copied() else { break };
            least_shared.remove(&next);
            if count + 1 < members_per_partition {
                least_shared.insert((count + 1, topic, partition));
            }
            target.insert(topic, partition);
        }
        targets.insert((*id).clone(), target);
    }
    targets
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn subscription(topics: &[u128], previous_target: &[(u128, i32)]) -> MemberSubscription {
        MemberSubscription {
            topics: topics.iter().map(|topic| TopicId(*topic)).collect(),
            previous_target: previous_target
                .iter()
                .map(|&(topic, partition)| (TopicId(topic), partition))
                .collect(),
        }
    }

    fn partitions(list: &[(u128, i32)]) -> Partitions {
        list.iter().map(|&(topic, partition)| (TopicId(topic), partition)).collect()
    }

    fn assignment_sizes(
        member_subscriptions: &[(&str, MemberSubscription)],
        assignable: &Partitions,
    ) -> Vec<usize> {
        let member_subscriptions: BTreeMap<Arc<str>, MemberSubscription> = member_subscriptions
            .iter()
            .map(|(id, subscription)| {
                let subscription = MemberSubscription {
                    topics: subscription.topics.clone(),
                    previous_target: subscription.previous_target.clone(),
                };
                (Arc::from(*id), subscription)
            })
            .collect();
        assign(&member_subscriptions, assignable).values().map(Partitions::len).collect()
    }

    #[test]
    fn partitions_are_shared_only_when_members_outnumber_them() {
        let three = partitions(&[(1, 0), (1, 1), (1, 2)]);
        assert_eq!(assignment_sizes(&[("a", subscription(&[1], &[]))], &three), [3]);
        assert_eq!(
            assignment_sizes(&[("a", subscription(&[1], &[])), ("b", subscription(&[1], &[]))], &three),
            [2, 1]
        );
        let one = partitions(&[(1, 0)]);
        assert_eq!(
            assignment_sizes(&[("a", subscription(&[1], &[])), ("b", subscription(&[1], &[]))], &one),
            [1, 1]
        );
        assert_eq!(
            assignment_sizes(&[("a", subscription(&[2], &[])), ("b", subscription(&[1, 2], &[]))], &one),
            [0, 1]
        );
        let both = partitions(&[(1, 0), (1, 1), (2, 0), (2, 1)]);
        assert_eq!(
            assignment_sizes(&[("a", subscription(&[1], &[])), ("b", subscription(&[1, 2], &[]))], &both),
            [1, 3]
        );
    }

    proptest! {
        #[test]
        fn assignment_covers_all_members_and_partitions_and_is_stable(
            members in proptest::collection::vec(
                (proptest::collection::btree_set(0_u128..4, 0..4),
                 proptest::collection::vec((0_u128..5, 0_i32..6), 0..12)),
                0..9,
            ),
            counts in proptest::collection::vec(0_i32..6, 4),
        ) {
            let assignable: Partitions = (0_u128..)
                .zip(&counts)
                .flat_map(|(topic, count)| (0..*count).map(move |partition| (TopicId(topic), partition)))
                .collect();
            let mut member_subscriptions: BTreeMap<Arc<str>, MemberSubscription> = BTreeMap::new();
            for (index, (topics, previous_target)) in members.iter().enumerate() {
                let topics: Vec<u128> = topics.iter().copied().collect();
                member_subscriptions.insert(Arc::from(format!("m{index}")), subscription(&topics, previous_target));
            }
            let targets = assign(&member_subscriptions, &assignable);
            prop_assert_eq!(targets.len(), member_subscriptions.len());
            for (id, subscription) in &member_subscriptions {
                let subscribed = assignable.filtered(|topic, _| subscription.topics.contains(topic));
                prop_assert!(targets[id].is_subset(&subscribed));
                prop_assert!(subscribed.is_empty() || !targets[id].is_empty(), "{} has no partitions", id);
                for (topic, partition) in subscribed.iter() {
                    let read = targets.values().any(|target| target.contains(&topic, partition));
                    prop_assert!(read, "{:?}-{} is not assigned", topic, partition);
                }
            }
            for (id, subscription) in &mut member_subscriptions {
                subscription.previous_target = targets[id].clone();
            }
            prop_assert_eq!(assign(&member_subscriptions, &assignable), targets);
        }
    }
}
