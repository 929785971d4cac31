//! The server-side assignors of consumer groups. Each is a pure function from subscriptions, partition counts
//! and previous targets to a new target assignment. Like Kafka's default assignors, they ignore racks.

mod input;
mod range;
mod uniform;

pub(crate) use input::{AssignorInput, MemberSubscription, Targets};

/// Returns the assignor with this name, or `None` if there is none.
pub(crate) fn by_name(name: &str) -> Option<fn(&AssignorInput) -> Targets> {
    match name {
        "range" => Some(range::assign),
        "uniform" => Some(uniform::assign),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};
    use std::sync::Arc;

    use chronik_wire::types::TopicId;
    use proptest::prelude::*;

    use super::*;

    /// A member id, its subscribed topics and its previous target.
    type MemberRow<'a> = (&'a str, &'a [u128], &'a [(u128, i32)]);

    pub(super) fn build_input(members: &[MemberRow<'_>], counts: &[(u128, i32)]) -> AssignorInput {
        AssignorInput {
            members: members
                .iter()
                .map(|&(id, topics, previous_target)| {
                    let subscription = MemberSubscription {
                        instance_id: None,
                        topics: topics.iter().map(|topic| TopicId(*topic)).collect(),
                        previous_target: previous_target
                            .iter()
                            .map(|&(topic, partition)| (TopicId(topic), partition))
                            .collect(),
                    };
                    (Arc::from(id), subscription)
                })
                .collect(),
            partition_counts: counts.iter().map(|&(topic, count)| (TopicId(topic), count)).collect(),
        }
    }

    fn any_input() -> impl Strategy<Value = AssignorInput> {
        let member = (
            proptest::collection::btree_set(0_u128..5, 0..5),
            proptest::collection::vec((0_u128..6, 0_i32..12), 0..12),
        );
        (proptest::collection::vec(member, 0..8), proptest::collection::vec(0_i32..10, 5)).prop_map(
            |(members, counts)| {
                let mut taken = BTreeSet::new();
                let members = members.into_iter().enumerate().map(|(index, (topics, previous_target))| {
                    let previous_target =
                        previous_target.into_iter().filter(|partition| taken.insert(*partition));
                    let subscription = MemberSubscription {
                        instance_id: None,
                        topics: topics.into_iter().map(TopicId).collect(),
                        previous_target: previous_target
                            .map(|(topic, partition)| (TopicId(topic), partition))
                            .collect(),
                    };
                    (Arc::from(format!("m{index}")), subscription)
                });
                AssignorInput {
                    members: members.collect(),
                    partition_counts: (0_u128..).map(TopicId).zip(counts).collect(),
                }
            },
        )
    }

    /// Asserts that every partition of a subscribed topic is assigned to exactly one of its subscribers.
    fn assert_valid_assignment(input: &AssignorInput, targets: &Targets) {
        let mut owners: BTreeMap<(TopicId, i32), usize> = BTreeMap::new();
        assert_eq!(targets.keys().collect::<Vec<_>>(), input.members.keys().collect::<Vec<_>>());
        for (id, target) in targets {
            for (topic, partition) in target.iter() {
                assert!(input.may_keep_partition(&input.members[id], topic, partition));
                *owners.entry((topic, partition)).or_default() += 1;
            }
        }
        for partition in input.partitions() {
            let is_subscribed = input.subscribers(partition.0).next().is_some();
            assert_eq!(
                owners.get(&partition).copied().unwrap_or(0),
                usize::from(is_subscribed),
                "{partition:?}"
            );
        }
    }

    proptest! {
        #[test]
        fn each_subscribed_partition_is_assigned_to_exactly_one_subscriber(input in any_input()) {
            for name in ["range", "uniform"] {
                assert_valid_assignment(&input, &by_name(name).expect("known")(&input));
            }
        }

        #[test]
        fn uniform_assignment_is_balanced_and_sticky(mut input in any_input()) {
            let targets = uniform::assign(&input);
            for (id, target) in &targets {
                for (topic, _) in target.iter() {
                    for other in input.subscribers(topic) {
                        prop_assert!(target.len() <= targets[other].len() + 1, "{id} to {other}");
                    }
                }
            }
            for (id, subscription) in &mut input.members {
                subscription.previous_target = targets[id].clone();
            }
            prop_assert_eq!(uniform::assign(&input), targets, "a second run must move no partition");
        }
    }
}
