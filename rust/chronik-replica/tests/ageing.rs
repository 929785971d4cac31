//! Tests the state that grows with the age of a partition: producers, snapshots and records without timestamps.

use std::sync::Arc;

use chronik_log::LogConfig;
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::batch::BatchBuilder;
use chronik_wire::types::{NodeId, Offset};

const MINUTE_MS: i64 = 60_000;

/// Returns three nodes with different memory limits, of which the leader has the largest.
fn start(segment_bytes: u64) -> World {
    let memory = |node: NodeId| MemoryBudget::new(if node == NodeId(1) { 1_200_000 } else { 1 << 10 });
    let mut world = World::with_config(3, |config| HostConfig { memory: memory(config.node), ..config });
    world.log_config = Arc::new(LogConfig { segment_bytes, ..LogConfig::default() });
    world.create_on_all_nodes(
        KEY,
        TopicSettings { retention_ms: Some(60 * MINUTE_MS as u64), ..TopicSettings::default() },
    );
    world.tick_until("node 1 leads", |world| world.established_leader(KEY) == Some(NodeId(1)));
    world
}

fn check_at(world: &mut World, minutes: i64) {
    let leader = world.established_leader(KEY).unwrap();
    world.host(leader.0).run_retention(minutes * MINUTE_MS);
    world.run_ticks(1);
}

/// Adds producers until one is rejected, and returns their number.
fn fill_with_producers(world: &mut World) -> usize {
    (0..2_000).position(|id| world.produce(1, idempotent_batch(id, 0, 0, "x")).is_err()).expect("a rejection")
}

fn producer_counts(world: &mut World) -> [usize; 3] {
    [1, 2, 3].map(|node| world.host(node).replica(KEY).unwrap().producer_count())
}

#[test]
fn a_full_partition_rejects_new_producers_and_evicts_only_idle_ones() {
    let mut world = start(1 << 20);
    let count = fill_with_producers(&mut world);
    let newcomer = |world: &mut World| world.produce(1, idempotent_batch(5_000, 0, 0, "x"));
    assert_eq!(newcomer(&mut world), Err(AppendError::TooManyProducers(KEY, count)));
    check_at(&mut world, 1);
    check_at(&mut world, 16);
    assert_eq!(producer_counts(&mut world), [count; 3]);
    assert_eq!(world.produce(1, idempotent_batch(0, 0, 0, "x")).unwrap().base_offset, Offset(0));

    world.produce(1, idempotent_batch(1, 0, 1, "x")).unwrap();
    check_at(&mut world, 17);
    assert_eq!(producer_counts(&mut world), [1; 3]);
    newcomer(&mut world).unwrap();
    let config = world.host(1).config();
    assert_eq!(Vec::from_iter(config.reached_limits.counts()), [("producer_evictions", 1), ("producers", 2)]);
    assert!(config.memory.used(MemoryUse::Producers) < 1_000);
}

#[test]
fn a_producer_that_has_expired_continues_its_sequence_after_a_repeated_marker() {
    let mut world = start(1 << 20);
    world.produce(1, transactional_batch(7, 0, 0, "a")).unwrap();
    world.end_transaction(1, end_marker(7, 0, true)).unwrap();
    [1, 2 * 24 * 60, 4 * 24 * 60].into_iter().for_each(|minutes| check_at(&mut world, minutes));
    assert_eq!(producer_counts(&mut world), [0; 3]);
    world.end_transaction(1, end_marker(7, 0, true)).unwrap();
    world.produce(1, transactional_batch(7, 0, 1, "b")).unwrap();
    assert!(world.produce(1, transactional_batch(7, 0, 5, "gap")).is_err());
}

#[test]
fn a_full_partition_leaves_memory_for_the_producers_of_another() {
    let mut world = start(1 << 20);
    fill_with_producers(&mut world);
    world.create_on_all_nodes(key(3), TopicSettings::default());
    world.tick_until("a leader", |world| world.established_leader(key(3)) == Some(NodeId(1)));
    for id in 0..2 * limits::PRODUCERS_GUARANTEED as i64 {
        let mut response = world.host(1).append(key(3), idempotent_batch(id, 0, 0, "x"), Acks::All, u64::MAX);
        world.wait_for_response(&mut response).unwrap();
    }
}

#[test]
fn frequent_checks_do_not_add_an_entry_for_each_batch_of_many_producers() {
    let mut world = start(1 << 20);
    let last_index = |world: &mut World| world.host(1).replica(KEY).unwrap().log().last_index().0;
    let (before, producers) = (last_index(&mut world), 2 * limits::PRODUCERS_GUARANTEED as i64);
    for id in 0..producers {
        world.produce(1, idempotent_batch(id, 0, 0, "x")).unwrap();
        world.host(1).run_retention(MINUTE_MS + id);
        world.run_ticks(1);
    }
    assert_eq!(last_index(&mut world) - before, producers as u64 + 1);
}

#[test]
fn large_snapshots_stay_a_fraction_of_the_log_and_still_allow_its_deletion() {
    let mut world = start(32 << 10);
    for id in 0..800 {
        world.produce(1, idempotent_batch(i64::MAX - id, 0, 0, "x")).unwrap();
    }
    for _ in 0..40 {
        world.produce(1, batch(&[&"x".repeat(30_000)])).unwrap();
    }
    world.kill(2);
    world.restart(2);
    let log = world.host(2).replica(KEY).unwrap().log();
    assert!((60_000..log.size_bytes() / 5).contains(&log.snapshot_bytes()), "{}", log.snapshot_bytes());
    world.host(1).move_log_start(KEY, Offset(840)).unwrap();
    world.run_ticks(20);
    assert!(world.host(2).replica(KEY).unwrap().log().size_bytes() < 1_000);
}

#[test]
fn records_without_timestamps_age_from_the_first_check_also_across_restarts() {
    let mut world = start(1_000);
    for minutes in [100, 130] {
        for _ in 0..10 {
            world.produce(1, BatchBuilder::new().record(-1, None, Some(b"x")).build_mut().unwrap()).unwrap();
        }
        check_at(&mut world, minutes);
    }
    (1..=3).for_each(|node| world.kill(node));
    (1..=3).for_each(|node| world.restart(node));
    world.tick_until("a leader", |world| world.established_leader(KEY).is_some());
    for (minutes, log_start) in [(160, 0), (161, 10), (190, 10), (191, 20)] {
        check_at(&mut world, minutes);
        assert_eq!(world.view(2).log_start, Offset(log_start));
    }
}
