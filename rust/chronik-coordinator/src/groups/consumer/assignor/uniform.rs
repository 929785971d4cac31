//! The `uniform` assignor, which gives all members the same number of partitions as far as their
//! subscriptions allow. It is sticky: members keep their previous partitions unless that would leave the
//! group unbalanced.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_wire::types::TopicId;

use super::{AssignorInput, Targets};
use crate::groups::partitions::Partitions;

/// The maximum number of balancing passes over all topics. Every move reduces the imbalance, so a few passes
/// normally suffice. Any imbalance that remains at this limit is accepted.
const BALANCE_PASSES_MAX: usize = 64;

pub(super) fn assign(input: &AssignorInput) -> Targets {
    let mut targets = retain_previous_targets(input);
    if input.is_homogeneous() {
        assign_homogeneous(input, &mut targets);
    } else {
        assign_unowned(input, &mut targets);
        balance(input, &mut targets);
    }
    targets
}

/// Returns the part of its previous target that each member may keep. If two members had the same partition,
/// the one with the lower id keeps it.
fn retain_previous_targets(input: &AssignorInput) -> Targets {
    let mut taken = BTreeSet::new();
    let mut targets = Targets::new();
    for (id, subscription) in &input.members {
        let keep = subscription.previous_target.filtered(|&topic, partition| {
            input.may_keep_partition(subscription, topic, partition) && taken.insert((topic, partition))
        });
        targets.insert(id.clone(), keep);
    }
    targets
}

/// Completes the assignment of a group whose members all subscribe to the same topics. First each member
/// gives up the partitions above its quota, then the members are filled up to their quotas in id order.
///
/// If the partitions do not divide evenly, members that already have an extra partition keep it, and the
/// remaining extras go to the last members. This matches Apache Kafka, whose exact assignments users' tests
/// may expect.
fn assign_homogeneous(input: &AssignorInput, targets: &mut Targets) {
    let Some(topics) = input.members.values().next().map(|subscription| &subscription.topics) else { return };
    let subscribed: Vec<_> = input.partitions().filter(|(topic, _)| topics.contains(topic)).collect();
    let taken: BTreeSet<_> = targets.values().flat_map(Partitions::iter).collect();
    let mut free: Vec<_> =
        subscribed.iter().copied().filter(|partition| !taken.contains(partition)).collect();
    let min_quota = subscribed.len() / input.members.len();
    let mut extra = subscribed.len() % input.members.len();
    let mut below_quota = Vec::new();
    for (index, (id, target)) in targets.iter_mut().enumerate() {
        let members_left = input.members.len() - index;
        let takes_extra = extra > 0 && (target.len() > min_quota || members_left <= extra);
        extra -= usize::from(takes_extra);
        let quota = min_quota + usize::from(takes_extra);
        free.extend(target.iter().skip(quota));
        if target.len() < quota {
            below_quota.push((id.clone(), quota - target.len()));
        } else {
            *target = target.iter().take(quota).collect();
        }
    }
    let mut free = free.into_iter();
    for (id, missing) in below_quota {
        if let Some(target) = targets.get_mut(&id) {
            *target = target.iter().chain(free.by_ref().take(missing)).collect();
        }
    }
}

/// Assigns each unowned partition to the subscriber with the fewest partitions, starting with the topics that
/// have the fewest subscribers.
fn assign_unowned(input: &AssignorInput, targets: &mut Targets) {
    let mut taken: BTreeSet<(TopicId, i32)> = BTreeSet::new();
    for target in targets.values() {
        taken.extend(target.iter());
    }
    let mut topics: Vec<(usize, TopicId)> = input
        .partition_counts
        .keys()
        .map(|topic| (input.subscribers(*topic).count(), *topic))
        .filter(|(subscribers, _)| *subscribers > 0)
        .collect();
    topics.sort();
    for (_, topic) in topics {
        let mut by_load = subscribers_by_load(input, targets, topic);
        let count = input.partition_counts.get(&topic).copied().unwrap_or(0);
        for partition in (0..count).filter(|partition| !taken.contains(&(topic, *partition))) {
            let Some((load, id)) = by_load.pop_first() else { break };
            if let Some(target) = targets.get_mut(&id) {
                target.insert(topic, partition);
            }
            by_load.insert((load + 1, id));
        }
    }
}

/// Moves partitions from members with many to subscribers with few, until no move improves the balance or
/// [`BALANCE_PASSES_MAX`] is reached.
fn balance(input: &AssignorInput, targets: &mut Targets) {
    for _ in 0..BALANCE_PASSES_MAX {
        let mut moved = false;
        for topic in input.partition_counts.keys() {
            while move_one_partition(input, targets, *topic) {
                moved = true;
            }
        }
        if !moved {
            return;
        }
    }
}

fn move_one_partition(input: &AssignorInput, targets: &mut Targets, topic: TopicId) -> bool {
    let by_load = subscribers_by_load(input, targets, topic);
    let Some((fewest, receiver)) = by_load.first().cloned() else { return false };
    let last_of_topic = |target: &Partitions| target.iter().filter(|(topic_id, _)| *topic_id == topic).last();
    let donor = by_load
        .iter()
        .rev()
        .take_while(|(load, _)| *load >= fewest + 2)
        .find_map(|(_, id)| targets.get(id).and_then(last_of_topic).map(|moved| (id.clone(), moved)));
    let Some((donor, moved)) = donor else { return false };
    let mut update: BTreeMap<Arc<str>, Partitions> = BTreeMap::new();
    if let (Some(from), Some(to)) = (targets.get(&donor), targets.get(&receiver)) {
        update.insert(donor, from.filtered(|topic, partition| (*topic, partition) != moved));
        update.insert(receiver, to.iter().chain([moved]).collect());
    }
    targets.extend(update);
    true
}

/// Returns the subscribers of `topic`, ordered by the total number of partitions assigned to them.
fn subscribers_by_load(
    input: &AssignorInput,
    targets: &Targets,
    topic: TopicId,
) -> BTreeSet<(usize, Arc<str>)> {
    let load = |id: &Arc<str>| targets.get(id).map_or(0, Partitions::len);
    input.subscribers(topic).map(|id| (load(id), id.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::super::tests::build_input;
    use super::*;

    #[test]
    fn a_new_member_takes_only_its_share() {
        let previous: Vec<(u128, i32)> = (0..6).map(|partition| (1, partition)).collect();
        let input = build_input(
            &[("a", &[1], &previous[..3]), ("b", &[1], &previous[3..]), ("c", &[1], &[])],
            &[(1, 6)],
        );
        let targets = assign(&input);
        assert_eq!(targets.values().map(Partitions::len).collect::<Vec<_>>(), [2, 2, 2]);
        for id in ["a", "b"] {
            assert!(
                targets[id].is_subset(&input.members[id].previous_target),
                "{id} must not gain a partition"
            );
        }
    }

    #[test]
    fn homogeneous_assignment_matches_kafka() {
        let assigned = |members: &[&str], partitions: i32| {
            let members: Vec<_> = members.iter().map(|id| (*id, &[1][..], &[][..])).collect();
            let targets = assign(&build_input(&members, &[(1, partitions)]));
            let list = |target: &Partitions| target.iter().map(|at| at.1).collect::<Vec<_>>();
            targets.values().map(list).collect::<Vec<_>>()
        };
        assert_eq!(assigned(&["a", "b", "c"], 6), [[0, 1], [2, 3], [4, 5]]);
        assert_eq!(assigned(&["a", "b", "c", "d"], 6), [&[0][..], &[1], &[2, 3], &[4, 5]]);
        assert_eq!(assigned(&["a", "b", "c"], 2), [&[][..], &[0], &[1]]);
    }

    #[test]
    fn heterogeneous_subscriptions_are_balanced() {
        let input =
            build_input(&[("a", &[1, 2], &[]), ("b", &[1], &[]), ("c", &[2], &[])], &[(1, 4), (2, 2)]);
        let targets = assign(&input);
        assert_eq!(targets.values().map(Partitions::len).collect::<Vec<_>>(), [2, 2, 2]);
    }
}
