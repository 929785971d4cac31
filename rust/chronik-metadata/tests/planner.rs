//! Property tests of the replica planner. On small clusters, its plans are compared with an exhaustive search.

use std::collections::{BTreeMap, BTreeSet};

use chronik_metadata::limits;
use chronik_metadata::planner::{
    Move, Nodes, Partition, PlanError, plan_growth, plan_rebalance, plan_resize,
};
use chronik_wire::types::{NodeId, PartitionIndex};
use proptest::prelude::*;
use proptest::sample::subsequence;

fn nodes_without_racks(count: i32) -> Nodes {
    (0..count).map(|id| (NodeId(id), None)).collect()
}

fn partition(topic: &str, index: i32, replicas: impl IntoIterator<Item = i32>) -> Partition {
    let replicas: Vec<_> = replicas.into_iter().map(NodeId).collect();
    Partition {
        topic: topic.to_owned(),
        index: PartitionIndex(index),
        replication_factor: replicas.len(),
        replicas,
    }
}

fn round_robin(topic: &str, partitions: i32, factor: i32, nodes: i32) -> Vec<Partition> {
    (0..partitions)
        .map(|index| partition(topic, index, (index..index + factor).map(|id| id % nodes)))
        .collect()
}

/// Generates nodes in random racks, and partitions that may also have a replica on the dead node -1.
fn any_cluster(nodes_max: usize, partitions_max: usize) -> impl Strategy<Value = (Nodes, Vec<Partition>)> {
    prop::collection::vec(prop::option::weighted(0.8, "[abc]"), 1..=nodes_max).prop_flat_map(move |racks| {
        let ids: Vec<i32> = (-1..racks.len() as i32).collect();
        let replicas = subsequence(ids, 1..=racks.len().min(5)).prop_shuffle();
        let partitions = prop::collection::vec(replicas, 0..=partitions_max)
            .prop_map(|lists| (0..).zip(lists).map(|(index, list)| partition("t", index, list)).collect());
        (Just((0..).map(NodeId).zip(racks).collect()), partitions)
    })
}

/// Applies moves to the partitions of a single topic.
fn apply(partitions: &[Partition], moves: &[Move]) -> Vec<Partition> {
    let mut after = partitions.to_vec();
    for planned in moves {
        after[planned.partition.index.0 as usize].replicas = planned.target.clone();
    }
    after
}

fn copies(moves: &[Move]) -> usize {
    moves.iter().flat_map(Move::added_nodes).count()
}

/// Returns the sum of the squared frequencies of the items, which is lowest if they are equally frequent.
fn skew<T: Ord>(items: impl IntoIterator<Item = T>) -> usize {
    let mut counts = BTreeMap::new();
    items.into_iter().for_each(|item| *counts.entry(item).or_insert(0) += 1);
    counts.values().map(|count| count * count).sum()
}

fn rack_skew(nodes: &Nodes, replicas: &[NodeId]) -> usize {
    skew(replicas.iter().map(|node| nodes[node].as_ref().ok_or(node)))
}

/// Returns all sets of `count` nodes that have the best possible rack spread.
fn best_spreads(nodes: &Nodes, count: usize) -> Vec<Vec<NodeId>> {
    let masks = (0u32..1 << nodes.len()).filter(|mask| mask.count_ones() as usize == count);
    let mut sets: Vec<Vec<NodeId>> =
        masks.map(|mask| nodes.keys().copied().filter(|node| mask & (1 << node.0) != 0).collect()).collect();
    let best = sets.iter().map(|set| rack_skew(nodes, set)).min();
    sets.retain(|set| Some(rack_skew(nodes, set)) == best);
    sets
}

/// Tries every combination of the options, given with the current nodes of each partition. Returns the lowest
/// skew and the fewest changes that achieve it.
fn search<'a>(partitions: impl Iterator<Item = (&'a [NodeId], Vec<Vec<NodeId>>)>) -> (usize, usize) {
    let mut outcomes = BTreeMap::from([(Vec::new(), 0)]);
    for (current, options) in partitions {
        for (placed, changes) in std::mem::take(&mut outcomes) {
            for option in &options {
                let mut placed = [&placed[..], option].concat();
                placed.sort_unstable();
                let changes = changes + option.iter().filter(|node| !current.contains(node)).count();
                let fewest = outcomes.entry(placed).or_insert(changes);
                *fewest = changes.min(*fewest);
            }
        }
    }
    outcomes.into_iter().map(|(placed, changes)| (skew(placed), changes)).min().unwrap()
}

/// Asserts that the replica counts of the nodes differ by at most one, and their leader counts too.
fn assert_even(nodes: &Nodes, partitions: &[Partition]) {
    for counted in [usize::MAX, 1] {
        let replicas = || partitions.iter().flat_map(|partition| partition.replicas.iter().take(counted));
        let counts: BTreeSet<_> =
            nodes.keys().map(|node| replicas().filter(|id| *id == node).count()).collect();
        assert!(counts.last().unwrap() - counts.first().unwrap() <= 1, "{counts:?}");
    }
}

proptest! {
    #[test]
    fn replicas_and_leaders_are_as_even_as_possible_with_the_fewest_changes((nodes, before) in any_cluster(5, 7)) {
        let moves = plan_rebalance(&nodes, &before).unwrap();
        let after = apply(&before, &moves);
        let options = before.iter().map(|old| (&old.replicas[..], best_spreads(&nodes, old.replication_factor)));
        prop_assert_eq!((skew(after.iter().flat_map(|new| &new.replicas)), copies(&moves)), search(options));

        let pairs = || before.iter().zip(&after).map(|(old, new)| (&old.replicas, &new.replicas));
        let options = pairs().map(|(old, new)| (&old[..1], new.iter().map(|node| vec![*node]).collect()));
        let changes = pairs().filter(|(old, new)| old[0] != new[0]).count();
        prop_assert_eq!((skew(pairs().map(|(_, new)| new[0])), changes), search(options));
    }

    #[test]
    fn targets_have_the_best_rack_spread_and_need_no_second_plan((nodes, before) in any_cluster(8, 40)) {
        let after = apply(&before, &plan_rebalance(&nodes, &before).unwrap());
        prop_assert_eq!(plan_rebalance(&nodes, &after), Ok(Vec::new()));
        for mut new in after {
            new.replicas.sort_unstable();
            prop_assert!(best_spreads(&nodes, new.replication_factor).contains(&new.replicas), "{new:?}");
        }
    }

    #[test]
    fn an_interrupted_plan_resumes_without_extra_copies((nodes, before) in any_cluster(12, 60)) {
        let moves = plan_rebalance(&nodes, &before).unwrap();
        let (done, left) = moves.split_at(moves.len() / 2);
        prop_assert_eq!(copies(&plan_rebalance(&nodes, &apply(&before, done)).unwrap()), copies(left));
    }

    #[test]
    fn only_a_new_node_receives_replicas(count in 3..9, laps in 1..12, factor in 1..=3) {
        let (nodes, before) = (nodes_without_racks(count + 1), round_robin("t", count * laps, factor, count));
        let moves = plan_rebalance(&nodes, &before).unwrap();
        prop_assert!(moves.iter().flat_map(Move::added_nodes).all(|node| node == NodeId(count)));
        prop_assert_eq!(copies(&moves) as i32, count * laps * factor / (count + 1));
        assert_even(&nodes, &apply(&before, &moves));
    }

    #[test]
    fn only_the_replicas_of_a_dead_node_move(count in 4..9, laps in 1..12, factor in 1..=3) {
        let (nodes, before) = (nodes_without_racks(count - 1), round_robin("t", count * laps, factor, count));
        let moves = plan_rebalance(&nodes, &before).unwrap();
        prop_assert_eq!(copies(&moves) as i32, laps * factor);
        assert_even(&nodes, &apply(&before, &moves));
    }

    #[test]
    fn growth_keeps_the_existing_replicas((nodes, mut before) in any_cluster(8, 20)) {
        before.iter_mut().for_each(|old| old.replication_factor = nodes.len().min(old.replicas.len() + 1));
        for (old, new) in before.iter().zip(apply(&before, &plan_growth(&nodes, &before).unwrap())) {
            prop_assert_eq!(new.replicas.len(), old.replication_factor);
            prop_assert!(old.replicas.iter().all(|node| new.replicas.contains(node) == nodes.contains_key(node)));
        }
    }

    #[test]
    fn a_resize_either_adds_or_drops_replicas((nodes, mut before) in any_cluster(8, 20), factor in 1..=8_usize) {
        let factor = factor.min(nodes.len());
        before.iter_mut().for_each(|old| old.replication_factor = factor);
        let all = [before.clone(), round_robin("other", 3, 9, 9)].concat();
        let moves = plan_resize(&nodes, &all, &BTreeSet::from(["t".to_owned()])).unwrap();
        prop_assert!(moves.iter().all(|planned| planned.partition.topic == "t"));
        for (old, new) in before.iter().zip(apply(&before, &moves)) {
            let usable = old.replicas.iter().filter(|node| nodes.contains_key(node)).count();
            let kept = new.replicas.iter().filter(|node| old.replicas.contains(node)).count();
            prop_assert_eq!((new.replicas.len(), kept), (factor, usable.min(factor)));
            prop_assert!(new.replicas[0] == old.replicas[0] || !nodes.contains_key(&old.replicas[0]));
        }
    }
}

#[test]
fn a_resize_prefers_other_racks_and_then_nodes_with_few_replicas() {
    let nodes: Nodes =
        (0..).map(NodeId).zip(["a", "a", "b", "b"].map(|rack| Some(rack.to_owned()))).collect();
    let resize = |replicas: &[i32]| {
        let resized = Partition { replication_factor: 2, ..partition("t", 0, replicas.to_vec()) };
        let partitions = [resized, partition("other", 0, [2]), partition("other", 1, [3, 2])];
        plan_resize(&nodes, &partitions, &BTreeSet::from(["t".to_owned()])).unwrap().remove(0).target
    };
    assert_eq!(resize(&[0]), [NodeId(0), NodeId(3)]);
    assert_eq!(resize(&[0, 1, 2, 3]), [NodeId(0), NodeId(3)]);
}

#[test]
fn a_new_node_gets_its_share_of_every_topic() {
    let before = [round_robin("idle", 48, 3, 3), round_robin("orders", 12, 3, 3)].concat();
    let moves = plan_rebalance(&nodes_without_racks(4), &before).unwrap();
    let orders = || moves.iter().filter(|planned| planned.partition.topic == "orders");
    assert!((8..=10).contains(&orders().flat_map(Move::added_nodes).count()));
    assert!((2..=4).contains(&orders().filter(|planned| planned.target[0] == NodeId(3)).count()));
}

#[test]
fn only_the_leaders_that_a_new_node_takes_over_change() {
    let moves = plan_rebalance(&nodes_without_racks(4), &round_robin("t", 12, 3, 3)).unwrap();
    assert_eq!(moves.iter().filter(|planned| planned.target[0] != planned.partition.replicas[0]).count(), 3);
}

#[test]
fn the_largest_numbers_of_partitions_and_nodes_are_supported() {
    for (partitions, count) in [(limits::PARTITIONS_MAX as i32, 5), (500, limits::BROKERS_MAX as i32)] {
        let (nodes, before) = (nodes_without_racks(count), round_robin("t", partitions, 3, count - 2));
        assert_even(&nodes, &apply(&before, &plan_rebalance(&nodes, &before).unwrap()));
    }
}

#[test]
fn an_unsatisfiable_plan_is_rejected_with_the_reason() {
    let error = plan_rebalance(&nodes_without_racks(2), &round_robin("t", 1, 3, 3)).unwrap_err().to_string();
    assert!(
        error.contains("t/0 has replication factor 3, but the number of available nodes is 2"),
        "{error}"
    );
    assert_eq!(plan_rebalance(&nodes_without_racks(129), &[]), Err(PlanError::TooManyNodes(129)));
}
