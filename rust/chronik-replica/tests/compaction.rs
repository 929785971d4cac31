//! Tests compacted partitions. The group commits a compaction plan and each replica executes it on its own. A
//! follower that is far behind downloads the compacted log from the leader.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BytesMut;
use chronik_log::{LogConfig, UnsyncedPolicy};
use chronik_replica::testing::*;
use chronik_replica::{Cleanup, CompactionRules, MemoryUse, ReadError, ReplicaMessage, TopicSettings};
use chronik_wire::batch::{BatchBuilder, BatchView};
use chronik_wire::types::{NodeId, Offset};

const HOUR_MS: i64 = 3_600_000;

fn keyed_batch(key: &str, value: Option<&str>) -> BytesMut {
    let value = value.map(|value| format!("{value:<120}"));
    let record = BatchBuilder::new().record(1_000, Some(key.as_bytes()), value.as_deref().map(str::as_bytes));
    record.build_mut().unwrap()
}

fn compacted_topic_settings() -> TopicSettings {
    let rules = CompactionRules { delete_retention_ms: 1_000, ..CompactionRules::default() };
    TopicSettings { retention_ms: None, compaction: Some(rules), ..TopicSettings::default() }
}

/// Returns a cluster of three nodes with one compacted partition, led by node 1.
fn world_with_compacted_topic() -> World {
    let mut world = World::new(3);
    world.log_config = Arc::new(LogConfig {
        segment_bytes: 1_500,
        index_interval_bytes: 200,
        tail_bytes: 1,
        ..LogConfig::default()
    });
    world.create_on_all_nodes(KEY, compacted_topic_settings());
    world.tick_until("node 1 leads", |world| world.established_leader(KEY) == Some(NodeId(1)));
    world
}

/// Produces `count` records, numbered from `from`, that cycle through seven keys. Every fifth record is a
/// tombstone.
fn produce_keyed(world: &mut World, leader: i32, from: usize, count: usize) {
    for number in from..from + count {
        let value = format!("value {number}");
        let value = (number % 5 != 4).then_some(value.as_str());
        world.produce(leader, keyed_batch(&format!("key {}", number % 7), value)).unwrap();
    }
}

fn compact(world: &mut World, now_ms: i64) {
    for node in world.node_ids() {
        if let Some(host) = world.node(node.0).host.as_mut() {
            host.set_wall_clock(now_ms);
            host.run_retention(now_ms);
        }
    }
    world.settle();
}

fn compacted_to(world: &World, node: i32) -> Offset {
    let replica = world.nodes[&NodeId(node)].host.as_ref().unwrap().replica(KEY).unwrap();
    replica.log().compacted_prefix_info().map_or(Offset::ZERO, |compacted| compacted.up_to)
}

/// Returns the offset, key and value of every record that is readable at `node`.
fn records(world: &mut World, node: i32) -> Vec<(i64, String, Option<String>)> {
    let view = world.view(node);
    let batches = world.host(node).read(KEY, view.log_start, view.high_watermark, usize::MAX, true).unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
    let mut records = Vec::new();
    for record in batches.into_iter().flat_map(|batch| BatchView::parse(batch).unwrap().records().unwrap()) {
        let record = record.unwrap();
        let key = record.key.as_deref().map(text).unwrap_or_default();
        records.push((record.offset.0, key, record.value.as_deref().map(text)));
    }
    records
}

/// Returns the latest value of each key, as a consumer that reads the whole log at `node` would compute it.
fn latest_values(world: &mut World, node: i32) -> BTreeMap<String, String> {
    let mut table = BTreeMap::new();
    for (_, key, value) in records(world, node) {
        match value {
            Some(value) => table.insert(key, value),
            None => table.remove(&key),
        };
    }
    table
}

fn assert_same_records_on_all_nodes(world: &mut World) {
    let first = records(world, 1);
    for node in 2..=3 {
        assert_eq!(records(world, node), first, "node {node}");
    }
}

#[test]
fn a_compaction_gets_its_minimum_of_memory_when_other_shards_hold_the_share() {
    let mut world = world_with_compacted_topic();
    for number in 0..80 {
        world.produce(1, keyed_batch(&format!("key {number}"), Some("value"))).unwrap();
    }
    let memory = Arc::clone(&world.host(1).config().memory);
    let share = memory.share(MemoryUse::Compaction);
    let _other_shards = memory.charge(MemoryUse::Compaction, share);
    compact(&mut world, HOUR_MS);
    assert_eq!(world.counters(1).compactions.get(), 1);
    assert_eq!(world.counters(1).compaction_passes.get(), 1, "the key map holds all keys");
    let excess = memory.peak(MemoryUse::Compaction) - share;
    assert!((1 << 20..=(1 << 20) + share / 16).contains(&excess), "{excess}");
}

#[test]
fn all_replicas_compact_to_the_same_records() {
    let mut world = world_with_compacted_topic();
    produce_keyed(&mut world, 1, 0, 80);
    let before = latest_values(&mut world, 1);
    let all = records(&mut world, 1);
    compact(&mut world, HOUR_MS);
    for node in 1..=3 {
        assert_eq!(world.counters(node).compactions.get(), 1, "node {node} compacted");
        assert_eq!(latest_values(&mut world, node), before, "node {node}");
        assert!(
            world.host(node).replica(KEY).unwrap().log().first_index().0 > 50,
            "node {node} discarded its compacted Raft entries"
        );
    }
    assert_same_records_on_all_nodes(&mut world);
    let remaining = records(&mut world, 1);
    assert!(
        remaining.len() < 40 && remaining.iter().all(|record| all.contains(record)),
        "{} of 80 are left",
        remaining.len()
    );
    assert!(
        remaining.iter().any(|(_, _, value)| value.is_none()),
        "tombstones stay readable for delete.retention.ms"
    );

    // Compact again after more writes. The tombstones that the first plan covered have now expired.
    produce_keyed(&mut world, 1, 80, 80);
    let before = latest_values(&mut world, 1);
    let first_plan = compacted_to(&world, 1);
    compact(&mut world, HOUR_MS + 2_000);
    assert_same_records_on_all_nodes(&mut world);
    assert_eq!(latest_values(&mut world, 2), before);
    let old_tombstones = records(&mut world, 3)
        .iter()
        .filter(|(offset, _, value)| value.is_none() && *offset < first_plan.0)
        .count();
    assert_eq!(old_tombstones, 0);
}

#[test]
fn tombstones_expire_after_delete_retention_ms_without_new_writes() {
    let mut world = world_with_compacted_topic();
    produce_keyed(&mut world, 1, 0, 80);
    compact(&mut world, HOUR_MS);
    let tombstones = |world: &mut World| compacted_tombstones(world, 2);
    let kept = tombstones(&mut world);
    assert!(kept > 0);
    compact(&mut world, HOUR_MS + 999);
    assert_eq!(tombstones(&mut world), kept);
    let before = latest_values(&mut world, 1);
    compact(&mut world, HOUR_MS + 1_000);
    assert_eq!(tombstones(&mut world), 0);
    assert_eq!(latest_values(&mut world, 1), before);
    assert_same_records_on_all_nodes(&mut world);
}

#[test]
fn a_replica_that_compacts_late_ends_with_the_same_records() {
    let mut world = world_with_compacted_topic();
    world.node(2).hold_compactions = true;
    produce_keyed(&mut world, 1, 0, 80);
    let before = latest_values(&mut world, 1);
    compact(&mut world, HOUR_MS);
    produce_keyed(&mut world, 1, 80, 60);
    let second = latest_values(&mut world, 1);
    compact(&mut world, HOUR_MS + 2_000);
    assert_eq!(compacted_to(&world, 2), Offset::ZERO, "compaction is held at node 2");
    assert_eq!(
        latest_values(&mut world, 2),
        second,
        "node 2 serves its uncompacted log (keys before the first plan: {})",
        before.len()
    );
    assert!(records(&mut world, 2).len() > records(&mut world, 1).len());

    // Node 2 loses power before it starts to compact. It executes the committed plan after the restart.
    world.crash(2, UnsyncedPolicy::Drop);
    world.node(2).hold_compactions = false;
    world.restart(2);
    world.tick_until("node 2 caught up", |world| compacted_to(world, 2) == compacted_to(world, 1));
    assert_same_records_on_all_nodes(&mut world);
}

fn compacted_tombstones(world: &mut World, node: i32) -> usize {
    let end = compacted_to(world, node).0;
    records(world, node).iter().filter(|(offset, _, value)| value.is_none() && *offset < end).count()
}

#[test]
fn tombstones_age_from_the_compaction_of_the_slowest_replica() {
    for (slow, loses_reports) in [(1, false), (2, false), (2, true)] {
        let mut world = world_with_compacted_topic();
        world.node(slow).hold_compactions = true;
        produce_keyed(&mut world, 1, 0, 80);
        compact(&mut world, HOUR_MS);
        let kept = compacted_tombstones(&mut world, 3);
        assert!(kept > 0);
        compact(&mut world, 2 * HOUR_MS);
        assert_eq!(records(&mut world, slow).len(), 80, "the slow replica serves the old values");

        world.hold = Some(Box::new(move |envelope| {
            loses_reports && matches!(envelope.message, ReplicaMessage::Compacted { .. })
        }));
        world.node(slow).hold_compactions = false;
        world.settle();
        world.held.clear();
        world.release_held_messages();
        for (after_ms, expected) in [(0, kept), (999, kept), (1_000, 0)] {
            compact(&mut world, 2 * HOUR_MS + after_ms);
            for node in 1..=3 {
                assert_eq!(compacted_tombstones(&mut world, node), expected, "node {node}, {after_ms} ms");
            }
        }
    }
}

#[test]
fn a_check_with_an_old_time_does_not_shorten_the_retention_of_tombstones() {
    let mut world = world_with_compacted_topic();
    produce_keyed(&mut world, 1, 0, 80);
    world.host(1).set_wall_clock(HOUR_MS);
    world.host(1).run_compaction(HOUR_MS - 3_000);
    world.settle();
    compact(&mut world, HOUR_MS + 999);
    assert!(compacted_tombstones(&mut world, 1) > 0);
    compact(&mut world, HOUR_MS + 1_000);
    assert_eq!(compacted_tombstones(&mut world, 1), 0);
}

#[test]
fn tombstones_age_from_the_time_of_a_requested_cleanup() {
    for begins_with_retention in [false, true] {
        let mut world = world_with_compacted_topic();
        compact(&mut world, HOUR_MS);
        produce_keyed(&mut world, 1, 0, 80);
        // The ticks move the host's clock ahead of the requested time.
        if begins_with_retention {
            world.host(1).run_requested_retention(HOUR_MS);
            world.tick();
        }
        while !world.host(1).run_cleanup_step(KEY, HOUR_MS, Cleanup { end: Offset::ZERO, is_forced: true }) {
            world.tick();
        }
        compact(&mut world, HOUR_MS + 999);
        assert!(compacted_tombstones(&mut world, 1) > 0);
        compact(&mut world, HOUR_MS + 1_000);
        assert_eq!(compacted_tombstones(&mut world, 1), 0, "begins with retention: {begins_with_retention}");
    }
}

#[test]
fn a_replica_that_missed_the_confirmation_serves_no_old_values() {
    let mut world = world_with_compacted_topic();
    world.node(2).hold_compactions = true;
    produce_keyed(&mut world, 1, 0, 80);
    // A requested cleanup waits for no follower.
    while !world.host(1).run_cleanup_step(KEY, HOUR_MS, Cleanup { end: Offset::ZERO, is_forced: true }) {
        world.settle();
    }
    let end = compacted_to(&world, 1);
    let mut read_from = |from| world.host(2).read(KEY, from, Offset(80), usize::MAX, true);
    assert!(matches!(read_from(Offset::ZERO), Err(ReadError::NotCompacted(_))));
    assert!(read_from(end).is_ok());

    world.node(2).hold_compactions = false;
    world.settle();
    assert_same_records_on_all_nodes(&mut world);
}

#[test]
fn tombstones_expire_without_a_follower_that_needs_the_compacted_files() {
    let mut world = world_with_a_follower_behind();
    assert!(compacted_tombstones(&mut world, 1) > 0);
    compact(&mut world, HOUR_MS + 1_000);
    assert_eq!(compacted_tombstones(&mut world, 1), 0);
}

#[test]
fn turning_compaction_off_suspends_a_pending_plan() {
    let mut world = world_with_compacted_topic();
    world.node(2).hold_compactions = true;
    produce_keyed(&mut world, 1, 0, 80);
    compact(&mut world, HOUR_MS);
    let uncompacted = TopicSettings { compaction: None, ..compacted_topic_settings() };
    world.host(2).set_topic_settings(KEY, uncompacted);
    world.node(2).hold_compactions = false;
    compact(&mut world, HOUR_MS);
    assert_eq!(compacted_to(&world, 2), Offset::ZERO);

    world.host(2).set_topic_settings(KEY, compacted_topic_settings());
    world.settle();
    assert_same_records_on_all_nodes(&mut world);
}

/// Returns a cluster in which the isolated node 3 has only the first 3 of 123 records, and the other nodes
/// have compacted past them.
fn world_with_a_follower_behind() -> World {
    let mut world = world_with_compacted_topic();
    produce_keyed(&mut world, 1, 0, 3);
    world.isolate(3);
    // Wait for node 3 to leave the ISR, because compaction does not pass the position of an in-sync replica.
    produce_keyed(&mut world, 1, 3, 120);
    world.now_ms += 60_000;
    world.run_ticks(5);
    compact(&mut world, HOUR_MS);
    assert!(compacted_to(&world, 1) > Offset(60));
    assert_eq!(world.view(3).high_watermark, Offset(3));
    world
}

#[test]
fn a_member_far_behind_fetches_the_compacted_log_before_its_snapshot() {
    let mut world = world_with_a_follower_behind();
    let before = latest_values(&mut world, 1);
    world.heal_network();
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(123));
    assert_eq!(world.counters(3).snapshots_installed.get(), 1);
    assert!(world.counters(1).prefix_pieces_sent.get() + world.counters(2).prefix_pieces_sent.get() > 1);
    assert_same_records_on_all_nodes(&mut world);
    assert_eq!(latest_values(&mut world, 3), before);
    assert_eq!(world.view(3).log_start, Offset(0), "the log start has not moved");

    // Node 3 can lead and compact with the downloaded log, and all records survive a power failure of all
    // nodes.
    world.host(1).transfer_leader(KEY, NodeId(3)).unwrap();
    world.tick_until("node 3 leads", |world| world.established_leader(KEY) == Some(NodeId(3)));
    produce_keyed(&mut world, 3, 123, 40);
    let before = latest_values(&mut world, 3);
    compact(&mut world, 2 * HOUR_MS);
    for node in 1..=3 {
        world.crash(node, UnsyncedPolicy::Torn { seed: 7 });
    }
    for node in 1..=3 {
        world.restart(node);
    }
    world.tick_until("a leader", |world| world.established_leader(KEY).is_some());
    world.tick_until("all applied", |world| {
        (1..=3).all(|node| world.view(node).high_watermark == Offset(163))
    });
    assert_same_records_on_all_nodes(&mut world);
    assert_eq!(latest_values(&mut world, 2), before);
}

#[test]
fn lost_or_duplicated_chunks_and_receiver_crashes_only_delay_the_transfer() {
    for seed in 1..=8 {
        let mut world = world_with_a_follower_behind();
        world.seed(seed);
        let before = latest_values(&mut world, 1);
        world.heal_network();
        (world.drop_percent, world.duplicate_percent, world.delay_percent) = (15, 15, 15);
        for round in 0..6 {
            world.run_ticks(12);
            if round % 2 == 0 {
                world.crash(3, UnsyncedPolicy::Torn { seed: seed + round });
                world.restart(3);
            }
        }
        (world.drop_percent, world.duplicate_percent, world.delay_percent) = (0, 0, 0);
        world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(123));
        assert_same_records_on_all_nodes(&mut world);
        assert_eq!(latest_values(&mut world, 3), before, "seed {seed}");
    }
}

#[test]
fn a_new_leader_completes_the_transfer_of_the_compacted_log() {
    let mut world = world_with_a_follower_behind();
    let before = latest_values(&mut world, 1);
    world.heal_network();
    world.hold = Some(Box::new(|envelope| matches!(envelope.message, ReplicaMessage::PrefixChunk { .. })));
    world.tick_until("a chunk is held", |world| !world.held.is_empty());
    world.crash(1, UnsyncedPolicy::Drop);
    world.notify_peer_down(1, true);
    world.held.clear();
    world.hold = None;
    world.tick_until("node 2 leads", |world| world.established_leader(KEY) == Some(NodeId(2)));
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(123));
    assert_eq!(latest_values(&mut world, 3), before);
    world.restart(1);
    world.tick_until("node 1 is back", |world| world.view(1).high_watermark == Offset(123));
    assert_same_records_on_all_nodes(&mut world);
}

/// Builds a transactional batch of one keyed record.
fn keyed_transactional_batch(producer: i64, sequence: i32, key: &str, value: &str) -> BytesMut {
    let value = format!("{value:<120}");
    let builder = BatchBuilder::new().producer(producer, 0, sequence).transactional();
    builder.record(1_000, Some(key.as_bytes()), Some(value.as_bytes())).build_mut().unwrap()
}

fn check_compaction_of_transactions() {
    let mut world = world_with_compacted_topic();
    let mut sequence = 0;
    for round in 0..30 {
        let commits = round % 3 != 1;
        for key in 0..2 {
            let value = format!("{} {round}", if commits { "good" } else { "bad" });
            world.produce(1, keyed_transactional_batch(9, sequence, &format!("key {key}"), &value)).unwrap();
            sequence += 1;
        }
        world.end_transaction(1, end_marker(9, 0, commits)).unwrap();
    }
    // This transaction stays open, so compaction must stop before its first record.
    world.produce(1, keyed_transactional_batch(8, 0, "key 0", "open")).unwrap();
    let open_from = world.view(1).last_stable_offset;
    produce_keyed(&mut world, 1, 0, 60);
    let committed = |world: &mut World, node| -> Vec<String> {
        world.committed_values(node).into_iter().map(|value| value.trim_end().to_owned()).collect()
    };
    let before = committed(&mut world, 1);
    let aborted_count =
        |world: &mut World, node| world.host(node).replica(KEY).unwrap().aborted_transaction_count();
    assert_eq!(aborted_count(&mut world, 1), 10);
    for now_ms in [HOUR_MS, HOUR_MS + 2_000] {
        compact(&mut world, now_ms);
        compact(&mut world, now_ms);
        for node in 1..=3 {
            assert!(compacted_to(&world, node) > Offset(20) && compacted_to(&world, node) <= open_from);
            let remaining = committed(&mut world, node);
            assert!(remaining.len() < before.len());
            assert_eq!(
                remaining[remaining.len() - 2..],
                before[before.len() - 2..],
                "the newest of each key, node {node}"
            );
            assert!(remaining.iter().all(|value| !value.starts_with("bad")), "node {node}");
        }
        assert_same_records_on_all_nodes(&mut world);
    }
    assert_eq!(world.view(2).last_stable_offset, open_from);
    assert!(
        (1..=3).all(|node| aborted_count(&mut world, node) < 10),
        "aborted transactions are forgotten once their markers are removed"
    );
}

#[test]
fn compaction_removes_aborted_records_and_stops_at_an_open_transaction() {
    check_compaction_of_transactions();
}

#[test]
fn an_idle_segment_is_closed_by_age_and_compacted() {
    let mut world = world_with_compacted_topic();
    world.log_config =
        Arc::new(LogConfig { segment_bytes: 1 << 20, segment_ms: Some(60_000), ..LogConfig::default() });
    let log = Arc::clone(&world.log_config);
    for node in 1..=3 {
        world.host(node).set_log_config(KEY, Arc::clone(&log));
    }
    produce_keyed(&mut world, 1, 0, 30);
    compact(&mut world, 1_000 + 59_999);
    let closed_before = compacted_to(&world, 2);
    compact(&mut world, 1_000 + 60_000);
    compact(&mut world, 1_000 + 60_001);
    assert_eq!(
        compacted_to(&world, 2),
        Offset(30),
        "compacted offset before segment.ms had passed: {closed_before}"
    );
    assert_same_records_on_all_nodes(&mut world);
}

fn is_compaction_caught_up_on_all_nodes(world: &mut World, now_ms: i64) -> bool {
    (1..=3).all(|node| world.host(node).replica(KEY).unwrap().is_compaction_caught_up(now_ms))
}

/// Configures all nodes to roll the active segment when it is one minute old.
fn enable_segment_roll_by_age(world: &mut World, segment_bytes: u64) {
    let log = Arc::new(LogConfig { segment_bytes, segment_ms: Some(60_000), ..LogConfig::default() });
    for node in 1..=3 {
        world.host(node).set_log_config(KEY, Arc::clone(&log));
    }
}

#[test]
fn retention_by_size_in_the_same_check_does_not_stop_compaction() {
    let mut world = world_with_compacted_topic();
    produce_keyed(&mut world, 1, 0, 80);
    enable_segment_roll_by_age(&mut world, 1_500);
    world.host(1).set_topic_settings(
        KEY,
        TopicSettings { retention_bytes: Some(6_000), ..compacted_topic_settings() },
    );
    assert!(!is_compaction_caught_up_on_all_nodes(&mut world, HOUR_MS));
    // The check proposes a new log start just before the compaction plan.
    world.host(1).run_retention(HOUR_MS);
    world.settle();
    assert!(world.view(1).log_start > Offset(0));
    assert_eq!(compacted_to(&world, 1), Offset(80));
    assert!(is_compaction_caught_up_on_all_nodes(&mut world, HOUR_MS));
    assert_same_records_on_all_nodes(&mut world);
}

#[test]
fn deleting_records_in_the_same_turn_does_not_stop_compaction() {
    let mut world = world_with_compacted_topic();
    for round in 0..2 {
        produce_keyed(&mut world, 1, 80 * round, 80);
        world.host(1).run_compaction(HOUR_MS);
        world.host(1).move_log_start(KEY, Offset(1 + round as i64)).unwrap();
        world.settle();
        assert_eq!(world.view(2).log_start, Offset(1 + round as i64));
        assert!(compacted_to(&world, 2) > Offset(80 * round as i64 + 60), "round {round}");
    }
}

#[test]
fn one_retention_check_moves_the_log_start_expires_producers_and_compacts() {
    let mut world = world_with_compacted_topic();
    world.produce(1, idempotent_batch(9, 0, 0, "old")).unwrap();
    for round in 0..2 {
        world.host(1).set_topic_settings(KEY, compacted_topic_settings());
        produce_keyed(&mut world, 1, 80 * round, 80);
        let bounded = TopicSettings {
            retention_bytes: Some(9_000),
            producer_expiry_ms: 1_000,
            ..compacted_topic_settings()
        };
        world.host(1).set_topic_settings(KEY, bounded);
        let log_start = world.view(2).log_start;
        compact(&mut world, HOUR_MS * (1 + round as i64));
        assert!(world.view(2).log_start > log_start, "round {round}");
        assert!(compacted_to(&world, 2) > Offset(80 * round as i64 + 60), "round {round}");
    }
    assert!(world.host(2).producers(KEY).unwrap().is_empty());
}

#[test]
fn a_follower_that_cannot_store_a_snapshot_does_not_stop_compaction() {
    let mut world = world_with_a_follower_behind();
    let disk = &world.node(3).disk;
    disk.set_quota(Some(disk.used_bytes() + 4_096));
    produce_keyed(&mut world, 1, 123, 80);
    world.heal_network();
    world.tick_until("a snapshot is in flight", |world| world.counters(1).snapshots_sent.get() > 0);
    world.run_ticks(20);
    compact(&mut world, 2 * HOUR_MS);
    assert_eq!(world.counters(3).snapshots_installed.get(), 0);
    assert!(compacted_to(&world, 1) > Offset(180));
}

#[test]
fn an_expired_marker_at_the_end_is_served_as_an_empty_data_batch() {
    let mut world = world_with_compacted_topic();
    enable_segment_roll_by_age(&mut world, 1 << 20);
    world.produce(1, keyed_transactional_batch(9, 0, "key", "value")).unwrap();
    world.end_transaction(1, end_marker(9, 0, true)).unwrap();
    compact(&mut world, HOUR_MS);
    compact(&mut world, HOUR_MS + 2_000);
    for node in 1..=3 {
        let log = world.host(node).replica(KEY).unwrap().log();
        let stored = log.read(Offset(1), Offset(2), usize::MAX, true).unwrap().batches;
        assert!(is_control(&stored[0]), "the stored form is that of release 0.1");
        let served = world.host(node).read(KEY, Offset(1), Offset(2), usize::MAX, true).unwrap();
        let served = BatchView::parse(served[0].clone()).unwrap();
        served.verify_checksum().unwrap();
        let header = served.header();
        assert!(!header.attributes.is_control() && !header.attributes.is_transactional());
        assert_eq!((header.record_count, header.next_offset()), (0, Offset(2)));
    }
}

#[cfg(feature = "mutants")]
mod mutants {
    use chronik_mutants::Mutant;

    use super::*;

    #[test]
    fn scenarios_kill_their_mutants() {
        assert_mutant_killed(
            Mutant::TombstoneDroppedEarly,
            tombstones_expire_after_delete_retention_ms_without_new_writes,
        );
        assert_mutant_killed(
            Mutant::TombstonesAgeFromProposal,
            tombstones_age_from_the_compaction_of_the_slowest_replica,
        );
        assert_mutant_killed(
            Mutant::LateCompactionServes,
            a_replica_that_missed_the_confirmation_serves_no_old_values,
        );
        assert_mutant_killed(Mutant::NewestValueDropped, all_replicas_compact_to_the_same_records);
        assert_mutant_killed(
            Mutant::CompactionDisplaced,
            retention_by_size_in_the_same_check_does_not_stop_compaction,
        );
        assert_mutant_killed(
            Mutant::EmptyMarkerServed,
            an_expired_marker_at_the_end_is_served_as_an_empty_data_batch,
        );
        assert_mutant_killed(Mutant::CompactedAbortsReported, check_compaction_of_transactions);
    }
}
