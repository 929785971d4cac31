//! The `range` assignor, which splits each topic into one contiguous range of partitions per subscriber. The
//! sizes of the ranges differ by at most one. Topics with the same partition count and subscribers are split
//! identically (co-partitioned), so records with the same key go to the same member.

use std::sync::Arc;

use super::{AssignorInput, MemberSubscription, Targets};
use crate::groups::partitions::Partitions;

pub(super) fn assign(input: &AssignorInput) -> Targets {
    let mut targets: Targets = input.members.keys().map(|id| (id.clone(), Partitions::default())).collect();
    // Static members come first, sorted by instance id, so that their ranges survive restarts.
    let mut ordered: Vec<(&Arc<str>, &MemberSubscription)> = input.members.iter().collect();
    ordered.sort_by_key(|(id, subscription)| {
        (subscription.instance_id.is_none(), subscription.instance_id.as_deref(), *id)
    });
    for (&topic, &count) in &input.partition_counts {
        let subscribers: Vec<&Arc<str>> = ordered
            .iter()
            .filter(|(_, subscription)| subscription.topics.contains(&topic))
            .map(|(id, _)| *id)
            .collect();
        let Ok(range_count) = i32::try_from(subscribers.len()) else { continue };
        let mut next = 0;
        for (range_index, id) in (0..range_count).zip(subscribers) {
            let length = count / range_count + i32::from(range_index < count % range_count);
            let Some(target) = targets.get_mut(id) else { continue };
            (next..next + length).for_each(|partition| target.insert(topic, partition));
            next += length;
        }
    }
    targets
}

#[cfg(test)]
mod tests {
    use super::super::tests::build_input;
    use super::*;
    use chronik_wire::types::TopicId;

    #[test]
    fn range_sizes_differ_by_at_most_one_and_static_members_come_first() {
        let mut input =
            build_input(&[("a", &[1, 2], &[]), ("b", &[1, 2], &[]), ("c", &[1], &[])], &[(1, 5), (2, 3)]);
        input.members.get_mut("c").expect("c").instance_id = Some("first".to_owned());
        let targets = assign(&input);
        let target_of = |id: &str| {
            targets[id].iter().map(|(TopicId(topic), partition)| (topic, partition)).collect::<Vec<_>>()
        };
        assert_eq!(target_of("c"), [(1, 0), (1, 1)]);
        assert_eq!(target_of("a"), [(1, 2), (1, 3), (2, 0), (2, 1)]);
        assert_eq!(target_of("b"), [(1, 4), (2, 2)]);
    }
}
