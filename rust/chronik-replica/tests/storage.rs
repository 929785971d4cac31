//! Tests durability and storage: votes and acknowledgements are sent only after the sync, and crashes lose no
//! acknowledged record. Also covers snapshots, retention, restarts and read errors.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use chronik_log::{Disk, DiskFault, FaultPlan, FileScope, LogConfig, LogError, UnsyncedPolicy};
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::{LeaderEpoch, NodeId, Offset};
use raft::eraftpb::MessageType;

fn world_with_deferred_sync() -> World {
    let mut world = World::with_config(3, |config| HostConfig { sync: SyncMode::Deferred, ..config });
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world.tick_until("a leader", |world| world.established_leader(KEY) == Some(NodeId(1)));
    world
}

fn small_segment_config() -> Arc<LogConfig> {
    Arc::new(LogConfig { segment_bytes: 4 * 1024, ..LogConfig::default() })
}

fn kilobyte_value() -> String {
    "x".repeat(1_000)
}

#[test]
fn a_follower_acknowledges_only_after_its_sync() {
    let mut world = world_with_deferred_sync();
    world.node(2).hold_syncs = true;
    world.node(3).hold_syncs = true;
    let mut response = world.append(1, batch(&["a"]));
    world.settle();
    assert!(is_pending(&mut response));
    assert_eq!(
        world.view(1).high_watermark,
        Offset(0),
        "the followers wrote the entry but have not acknowledged it"
    );
    world.node(2).hold_syncs = false;
    world.settle();
    assert_eq!(response.try_recv().unwrap(), appended_at(0));
}

#[test]
fn a_leader_sends_before_its_own_sync_and_completes_acks_all_after_it() {
    let mut world = world_with_deferred_sync();
    world.node(1).hold_syncs = true;
    let mut leader = world.host(1).append(KEY, batch(&["a"]), Acks::Leader, NO_DEADLINE);
    let mut all = world.append(1, batch(&["b"]));
    world.settle();
    assert_eq!(world.view(2).log_start, Offset(0));
    let at_follower = world.host(2).replica(KEY).unwrap().log().log_end();
    assert_eq!(at_follower, Offset(2), "the follower already has both batches");
    assert_eq!(leader.try_recv().unwrap(), appended_at(0));
    assert!(is_pending(&mut all));
    world.node(1).hold_syncs = false;
    world.settle();
    assert_eq!(all.try_recv().unwrap(), appended_at(1));
}

#[test]
fn appends_that_arrive_during_a_sync_share_the_next_sync() {
    let mut world = world_with_deferred_sync();
    world.create_on_all_nodes(key(3), TopicSettings::default());
    world.tick_until("a second leader", |world| world.established_leader(key(3)) == Some(NodeId(1)));
    let before = world.node(1).disk.sync_count();
    world.node(1).hold_syncs = true;
    let mut responses = vec![world.append(1, batch(&["first"]))];
    world.settle();
    for _ in 0..50 {
        responses.push(world.append(1, batch(&["later"])));
        responses.push(world.host(1).append(key(3), batch(&["other"]), Acks::All, NO_DEADLINE));
        world.settle();
    }
    world.node(1).hold_syncs = false;
    world.settle();
    for mut response in responses {
        response.try_recv().unwrap().unwrap();
    }
    let syncs = world.node(1).disk.sync_count() - before;
    assert!(syncs <= 8, "{syncs} syncs for 101 batches of two partitions");
}

#[test]
fn a_vote_is_durable_before_it_is_sent() {
    let mut world = world_with_deferred_sync();
    world.isolate(1);
    world.node(2).hold_syncs = true;
    world.node(3).hold_syncs = true;
    world.run_ticks(120);
    assert!(
        [2, 3].iter().all(|node| world.view(*node).role == Role::Follower),
        "no candidate wins while no vote is durable"
    );
    world.node(2).hold_syncs = false;
    world.run_ticks(120);
    assert_eq!(
        world.view(2).role,
        Role::Follower,
        "the vote of node 2 is durable, but that of node 3 is not"
    );
    // A member that won with an unsynced vote may have stepped down again, so the role alone proves nothing.
    assert_eq!([2, 3].map(|node| world.counters(node).elections_won.get()), [0, 0]);
    world.node(3).hold_syncs = false;
    world.tick_until("a leader", |world| {
        world.established_leader(KEY).is_some_and(|leader| leader != NodeId(1))
    });
}

#[test]
fn a_read_waits_until_committed_entries_are_synced_locally() {
    let mut world = world_with_deferred_sync();
    world.node(3).hold_syncs = true;
    world.produce(1, batch(&["a"])).unwrap();
    world.run_ticks(5);
    let mut reader = world.enter_gate(3);
    world.run_ticks(1);
    assert_eq!(world.view(3).high_watermark, Offset(0), "written and not persisted, so not applied");
    assert!(is_pending(&mut reader));
    world.node(3).hold_syncs = false;
    assert!(world.wait_for_response(&mut reader).is_ok());
    assert_eq!(world.view(3).high_watermark, Offset(1));
}

/// Sends node 3 a vote request from candidate `from` for `term`, and returns the number of granted votes that
/// node 3 then sends.
fn request_vote_from_node_3(world: &mut World, from: i32, term: u64) -> usize {
    let log = world.host(3).replica(KEY).unwrap().log();
    let last = log.last_index();
    let mut request = raft::eraftpb::Message::default();
    request.set_msg_type(MessageType::MsgRequestVote);
    (request.from, request.to) = (from as u64 + 1, 4);
    (request.term, request.index, request.log_term) = (term, last.0, log.term(last).unwrap().0);
    world.heal_network();
    world.hold = Some(Box::new(|_| true));
    world.host(3).on_message(NodeId(from), KEY, ReplicaMessage::Raft(request));
    world.settle();
    let granted = |envelope: &Envelope| {
        matches!(
            &envelope.message,
            ReplicaMessage::Raft(message)
                if message.get_msg_type() == MessageType::MsgRequestVoteResponse && !message.reject
        )
    };
    let votes = world.held.iter().filter(|envelope| granted(envelope)).count();
    world.held.clear();
    world.hold = None;
    world.isolate(3);
    votes
}

#[test]
fn a_replica_votes_once_per_term_even_across_a_crash() {
    let mut world = world_with_deferred_sync();
    world.isolate(3);
    world.tick_until("node 3 knows no leader", |world| world.view(3).leader.is_none());
    assert_eq!(request_vote_from_node_3(&mut world, 1, 99), 1);
    world.crash(3, UnsyncedPolicy::Drop);
    world.restart(3);
    assert_eq!(request_vote_from_node_3(&mut world, 2, 99), 0, "node 3 has already voted in this term");
    assert_eq!(request_vote_from_node_3(&mut world, 2, 100), 1, "node 3 may vote again in a later term");
}

#[test]
fn a_vote_recovered_from_the_page_cache_is_synced_before_it_is_sent() {
    let mut world = world_with_deferred_sync();
    world.isolate(3);
    world.tick_until("node 3 knows no leader", |world| world.view(3).leader.is_none());
    world.node(3).hold_syncs = true;
    assert_eq!(request_vote_from_node_3(&mut world, 1, 99), 0);
    world.kill(3);
    world.restart(3);
    assert_eq!(request_vote_from_node_3(&mut world, 1, 99), 0, "a power failure could still lose the vote");
    world.node(3).hold_syncs = false;
    assert_eq!(
        request_vote_from_node_3(&mut world, 1, 99),
        2,
        "this response and the one that waited for the sync"
    );
}

#[test]
fn uncommitted_records_are_not_visible_after_a_restart() {
    let mut world = world_with_deferred_sync();
    world.produce(1, batch(&["a"])).unwrap();
    world.run_ticks(2);
    world.isolate(1);
    let mut pending = world.append(1, batch(&["b"]));
    world.settle();
    assert!(is_pending(&mut pending));
    world.crash(1, UnsyncedPolicy::Keep);
    world.restart(1);
    world.run_ticks(5);
    assert_eq!(world.view(1).high_watermark, Offset(1));
}

#[test]
fn a_failed_deferred_sync_stops_the_replica() {
    let mut world = world_with_deferred_sync();
    let disk = world.node(3).disk.clone();
    disk.fail_next_syncs(1);
    world.produce(1, batch(&["a"])).unwrap();
    assert!(world.view(3).stopped);
    assert_eq!(world.produce(1, batch(&["b"])), appended_at(1));
    assert_eq!(world.enter_gate(3).try_recv().unwrap().unwrap_err().kind, GateErrorKind::Stopped);
    assert_eq!(world.counters(3).sync_failures.get(), 1);
}

#[test]
fn a_torn_tail_is_truncated_but_corruption_of_synced_data_is_an_error() {
    let mut world = world_with_deferred_sync();
    world.log_config = small_segment_config();
    world.produce(1, batch(&["a"])).unwrap();
    world.node(3).hold_syncs = true;
    world.produce(1, batch(&["b"])).unwrap();
    // Leave a partial record on the disk, as a power failure would.
    let dir = world.replica_spec(KEY, TopicSettings::default()).dir;
    let disk = world.node(3).disk.clone();
    let segment = disk.list(&dir).unwrap().into_iter().find(|name| name.ends_with(".log")).unwrap();
    let torn = disk.open(&dir, &segment).unwrap();
    torn.truncate(torn.len() - 20).unwrap();
    drop(torn);
    world.node(3).hold_syncs = false;
    world.crash(3, UnsyncedPolicy::Keep);
    world.restart(3);
    assert_eq!(world.counters(3).torn_tails_cut.get(), 1);
    world.tick_until("node 3 has the truncated entry again", |world| {
        world.view(3).high_watermark == Offset(2)
    });

    world.crash(3, UnsyncedPolicy::Keep);
    assert!(disk.flip_bit(&dir, &segment, 100, 1), "the bit must be inside a synced entry");
    let spec = world.replica_spec(KEY, TopicSettings::default());
    world.node(3).partitions.clear();
    world.restart(3);
    let error = world.host(3).create_replica(spec).unwrap_err();
    assert!(matches!(error, ReplicaError::Log { source: LogError::Corrupt { .. }, .. }), "{error}");
    assert_eq!(world.counters(3).damage_refusals.get(), 1);
}

/// Runs one seed of random writes and power failures, and checks that every acknowledged record ends up at
/// its offset on all replicas.
fn run_with_random_crashes(seed: u64, sync: SyncMode) {
    let mut world = World::with_config(3, |config| HostConfig { sync, ..config });
    world.log_config = small_segment_config();
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world.seed(seed);
    let (mut acked, mut sent) = (Vec::<(i64, String)>::new(), 0);
    let mut pending: Vec<(String, AppendReceiver)> = Vec::new();
    for step in 0..400 {
        if step % 25 == 24 {
            let policy = if world.random_below(2) == 0 {
                UnsyncedPolicy::Drop
            } else {
                UnsyncedPolicy::Torn { seed: world.random_below(1_000) }
            };
            let victims = if world.random_below(4) == 0 {
                vec![1, 2, 3]
            } else {
                vec![1 + world.random_below(3) as i32]
            };
            for node in &victims {
                world.crash(*node, policy);
            }
            let pause = world.random_below(40) as usize;
            world.run_ticks(pause);
            for node in victims {
                world.restart(node);
            }
        }
        if sync == SyncMode::Deferred {
            for node in 1..=3 {
                world.node(node).hold_syncs = world.random_below(3) == 0;
            }
        }
        for node in 1..=3 {
            if world.view(node).role == Role::Leader {
                sent += 1;
                let value = format!("{sent}-{}", "y".repeat(world.random_below(300) as usize));
                let deadline_ms = world.now_ms + 1_000;
                if let Some(response) = world.try_append(node, batch(&[&value]), deadline_ms) {
                    pending.push((value, response));
                }
            }
        }
        world.tick();
        pending.retain_mut(|(value, response)| match response.try_recv() {
            Ok(Ok(appended)) => {
                acked.push((appended.base_offset.0, value.clone()));
                false
            }
            Ok(Err(_)) => false,
            Err(tokio::sync::oneshot::error::TryRecvError::Closed) => false,
            Err(_) => true,
        });
    }
    for node in 1..=3 {
        world.node(node).hold_syncs = false;
    }
    world.tick_until("a leader", |world| world.established_leader(KEY).is_some());
    let leader = world.established_leader(KEY).unwrap().0;
    let last = world.produce(leader, batch(&["end"])).unwrap().base_offset;
    world.tick_until("all nodes applied the last record", |world| {
        (1..=3).all(|node| world.view(node).high_watermark == Offset(last.0 + 1))
    });
    let values = world.record_values(1);
    assert!(acked.len() > 50, "seed {seed}: only {} acknowledged", acked.len());
    for (offset, value) in acked {
        assert_eq!(
            values[offset as usize], value,
            "seed {seed}: the record acknowledged at offset {offset} was lost"
        );
    }
    for node in [2, 3] {
        assert!(world.record_values(node) == values, "seed {seed}: replicas differ");
    }
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn crashes_with_unsynced_bytes_lose_nothing_acknowledged() {
    for seed in 1..=10 {
        run_with_random_crashes(seed, SyncMode::Inline);
        run_with_random_crashes(seed, SyncMode::Deferred);
    }
}

#[test]
fn crashes_of_one_seed_lose_nothing_acknowledged() {
    run_with_random_crashes(1, SyncMode::Deferred);
}

/// Fills several segments and moves the log start past some of them while node 3 is isolated.
fn world_with_a_moved_log_start() -> World {
    let mut world = World::new(3);
    world.log_config = small_segment_config();
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world.produce(1, idempotent_batch(9, 0, 0, "first")).unwrap();
    world.isolate(3);
    for sequence in 1..40 {
        world.produce(1, idempotent_batch(9, 0, sequence, &kilobyte_value())).unwrap();
    }
    world.host(1).move_log_start(KEY, Offset(30)).unwrap();
    world.settle();
    assert_eq!(world.view(1).log_start, Offset(30));
    assert_eq!(world.view(2).log_start, Offset(30), "every replica moves it at the same entry");
    let first = world.host(1).replica(KEY).unwrap().log().first_index();
    assert!(first > Index(10), "old segments are gone: first index {first}");
    world
}

#[test]
fn a_follower_behind_the_log_start_catches_up_by_snapshot() {
    let mut world = world_with_a_moved_log_start();
    assert_eq!(world.view(3).high_watermark, Offset(1));
    world.heal_network();
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(40));
    assert_eq!(world.counters(3).snapshots_installed.get(), 1);
    assert_eq!(world.view(3).log_start, Offset(30));
    assert_eq!(world.record_values(3), world.record_values(1));
    assert_eq!(world.produce(1, batch(&["more"])).unwrap().base_offset, Offset(40));
    assert_eq!(world.view(3).high_watermark, Offset(41));

    // The snapshot included the producer state, so node 3 recognises a retry once it is the leader.
    world.host(1).transfer_leader(KEY, NodeId(3)).unwrap();
    world.settle();
    let retry = world.produce(3, idempotent_batch(9, 0, 39, &kilobyte_value())).unwrap();
    assert_eq!((retry.base_offset, retry.duplicate), (Offset(39), true));
    assert!(world.produce(3, idempotent_batch(9, 0, 40, "next")).is_ok());
    assert!(matches!(
        world.produce(3, idempotent_batch(9, 0, 5, "old")),
        Err(AppendError::OutOfOrderSequence { .. })
    ));
}

#[test]
fn a_snapshot_keeps_the_producer_state_of_deleted_records() {
    let mut world = World::new(3);
    world.log_config = small_segment_config();
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world.isolate(3);
    world.produce(1, idempotent_batch(8, 0, 0, "once")).unwrap();
    for sequence in 0..39 {
        world.produce(1, idempotent_batch(9, 0, sequence, &kilobyte_value())).unwrap();
    }
    world.host(1).move_log_start(KEY, Offset(30)).unwrap();
    world.settle();
    world.heal_network();
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(40));
    assert_eq!(world.counters(3).snapshots_installed.get(), 1);
    world.host(1).transfer_leader(KEY, NodeId(3)).unwrap();
    world.settle();
    let retry = world.produce(3, idempotent_batch(8, 0, 0, "once")).unwrap();
    assert_eq!((retry.base_offset, retry.duplicate), (Offset(0), true));
}

#[test]
fn a_snapshot_that_cannot_be_opened_now_is_sent_later() {
    let mut world = world_with_a_moved_log_start();
    let scope = FileScope::everywhere().with_suffix(".bin");
    world.node(1).disk.inject_fault(FaultPlan { fault: DiskFault::Open, scope, skip: 0, times: 2 });
    world.heal_network();
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(40));
    assert_eq!(world.node(1).disk.faults_fired(DiskFault::Open), 2);
    assert!(!world.view(1).stopped);
}

#[test]
fn a_leader_that_cannot_read_its_snapshot_stops_and_its_successor_sends_one() {
    let mut world = world_with_a_moved_log_start();
    let scope = FileScope::everywhere().with_suffix(".bin");
    world.node(1).disk.inject_fault(FaultPlan { fault: DiskFault::Read, scope, skip: 0, times: 1 });
    world.heal_network();
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(40));
    let reason = world.host(1).replica(KEY).unwrap().stop_reason().unwrap().to_owned();
    assert!(reason.starts_with("log read failed: "), "{reason}");
    assert_eq!(world.established_leader(KEY), Some(NodeId(2)));
}

#[test]
fn a_lost_snapshot_is_sent_again() {
    let mut world = world_with_a_moved_log_start();
    world.heal_network();
    world.hold = Some(Box::new(|envelope| {
        matches!(
            &envelope.message,
            ReplicaMessage::Raft(message) if message.get_msg_type() == MessageType::MsgSnapshot
        )
    }));
    world.tick_until("a snapshot was sent", |world| world.counters(1).snapshots_sent.get() == 1);
    world.settle();
    world.held.clear();
    world.hold = None;
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(40));
    assert!(world.counters(1).snapshots_sent.get() >= 2);
}

#[test]
fn a_corrupt_snapshot_is_not_installed() {
    let mut world = world_with_a_moved_log_start();
    world.heal_network();
    world.hold = Some(Box::new(|envelope| {
        matches!(
            &envelope.message,
            ReplicaMessage::Raft(message) if message.get_msg_type() == MessageType::MsgSnapshot
        )
    }));
    world.tick_until("a snapshot was sent", |world| world.counters(1).snapshots_sent.get() == 1);
    let mut envelope = world.held.pop().unwrap();
    if let ReplicaMessage::Raft(message) = &mut envelope.message {
        let mut data = message.get_snapshot().data.to_vec();
        let at = data.len() - 3;
        data[at] ^= 1;
        message.mut_snapshot().data = Bytes::from(data);
    }
    world.hold = None;
    world.deliver(envelope);
    world.settle();
    assert_eq!(world.counters(3).snapshots_installed.get(), 0);
    assert!(!world.view(3).stopped);
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(40));
}

#[test]
fn a_restarted_replica_rebuilds_producer_state_from_snapshot_and_log() {
    let mut world = world_with_a_moved_log_start();
    world.heal_network();
    world.run_ticks(2);
    for node in 1..=3 {
        world.crash(node, UnsyncedPolicy::Keep);
    }
    for node in 1..=3 {
        world.restart(node);
    }
    world.tick_until("a leader", |world| world.established_leader(KEY).is_some());
    let leader = world.established_leader(KEY).unwrap().0;
    assert_eq!(world.view(leader).high_watermark, Offset(40));
    assert_eq!(world.view(leader).log_start, Offset(30));
    let retry = world.produce(leader, idempotent_batch(9, 0, 38, &kilobyte_value())).unwrap();
    assert_eq!((retry.base_offset, retry.duplicate), (Offset(38), true));
    let follower = world.node_ids().into_iter().find(|node| node.0 != leader).unwrap().0;
    world.pass_gate(follower).unwrap();
    assert!(world.view(follower).high_watermark >= Offset(40));
}

#[test]
fn retention_is_proposed_by_the_leader_and_applied_by_all_replicas() {
    let mut world = World::new(3);
    world.log_config = small_segment_config();
    let settings =
        TopicSettings { retention_ms: None, retention_bytes: Some(8 * 1024), ..TopicSettings::default() };
    world.create_on_all_nodes(KEY, settings);
    for _ in 0..40 {
        world.produce(1, batch(&[&kilobyte_value()])).unwrap();
    }
    for node in 1..=3 {
        world.host(node).run_retention(2_000_000);
    }
    world.settle();
    let start = world.view(1).log_start;
    assert!(start > Offset(20), "{start}");
    for node in 1..=3 {
        assert_eq!(world.view(node).log_start, start);
        let below = world.host(node).read(KEY, Offset(0), Offset(40), 100, true).unwrap_err();
        assert!(matches!(below, ReadError::OutOfRange { .. }));
        let size = world.host(node).replica(KEY).unwrap().log().size_bytes();
        assert!(size < 20 * 1024, "{size} bytes at node {node}");
    }
    assert!(world.host(2).move_log_start(KEY, Offset(39)).is_err(), "only the leader moves it");
    assert!(matches!(
        world.host(1).move_log_start(KEY, Offset(41)),
        Err(ReplicaError::LogStartAboveEnd { .. })
    ));
}

#[test]
fn a_log_start_that_a_later_snapshot_covers_survives_a_crash() {
    let mut world = World::new(3);
    world.log_config = small_segment_config();
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world.produce(1, batch(&["a", "b", "c"])).unwrap();
    world.host(1).move_log_start(KEY, Offset(2)).unwrap();
    world.settle();
    for _ in 0..10 {
        world.produce(1, batch(&[&kilobyte_value()])).unwrap();
    }
    for node in 1..=3 {
        let newest = world.host(node).replica(KEY).unwrap().log().newest_snapshot().unwrap().unwrap();
        assert_eq!(newest.log_start, Offset(2), "the entry that moved the start will not be replayed");
        world.crash(node, UnsyncedPolicy::Drop);
        world.restart(node);
    }
    world.tick_until("a leader", |world| world.established_leader(KEY).is_some());
    for node in 1..=3 {
        assert_eq!(world.view(node).log_start, Offset(2));
    }
}

#[test]
fn offsets_continue_after_all_records_are_deleted() {
    let mut world = World::with_leader();
    for _ in 0..5 {
        world.produce(1, batch(&["x"])).unwrap();
    }
    world.host(1).move_log_start(KEY, Offset(5)).unwrap();
    world.settle();
    for node in 1..=3 {
        assert_eq!((world.view(node).log_start, world.view(node).high_watermark), (Offset(5), Offset(5)));
        assert!(world.record_values(node).is_empty());
    }
    assert_eq!(world.produce(1, batch(&["y"])).unwrap().base_offset, Offset(5));
    for node in 1..=3 {
        world.crash(node, UnsyncedPolicy::Drop);
        world.restart(node);
    }
    world.tick_until("a leader", |world| world.established_leader(KEY).is_some());
    let leader = world.established_leader(KEY).unwrap().0;
    assert_eq!(world.produce(leader, batch(&["z"])).unwrap().base_offset, Offset(6));
    world.tick_until("all applied", |world| (1..=3).all(|node| world.view(node).high_watermark == Offset(7)));
    for node in 1..=3 {
        assert_eq!(world.record_values(node), ["y", "z"]);
    }
}

#[test]
fn a_follower_looks_up_offsets_by_leader_epoch_and_timestamp() {
    let mut world = World::with_leader();
    world.produce(1, batch(&["a", "b"])).unwrap();
    world.host(1).transfer_leader(KEY, NodeId(2)).unwrap();
    world.settle();
    world.produce(2, batch(&["c"])).unwrap();
    let host = world.host(3);
    let end = host.epoch_end_offset(KEY, LeaderEpoch(1)).unwrap().unwrap();
    assert_eq!(end, EpochEnd { epoch: LeaderEpoch(1), end_offset: Offset(2) });
    let end = host.epoch_end_offset(KEY, LeaderEpoch(2)).unwrap().unwrap();
    assert_eq!(end, EpochEnd { epoch: LeaderEpoch(2), end_offset: Offset(3) });
    let found = host.offset_for_timestamp(KEY, 1_000, Offset(3)).unwrap().unwrap();
    assert_eq!(found, TimestampedOffset { offset: Offset(0), timestamp_ms: 1_000 });
    assert_eq!(host.offset_for_timestamp(KEY, 1_001, Offset(3)).unwrap(), None);
    assert_eq!(host.batch_with_max_timestamp(KEY, Offset(3)).unwrap().unwrap().max_timestamp, 1_000);
}

/// A state machine that records the base offset and the values of every batch that it applies.
#[derive(Clone, Default)]
struct Recorder(Rc<RefCell<Vec<Applied>>>);

type Applied = (i64, Vec<String>);

impl StateMachine for Recorder {
    fn apply(&mut self, batch: &Bytes, base_offset: Offset, _index: Index) -> Result<(), StateMachineError> {
        self.0.borrow_mut().push((base_offset.0, values_of(batch)));
        Ok(())
    }

    fn snapshot(&self) -> Bytes {
        let lines: Vec<String> =
            self.0.borrow().iter().map(|(offset, values)| format!("{offset} {}", values.join(","))).collect();
        Bytes::from(lines.join("\n"))
    }

    fn restore(&mut self, snapshot: &Bytes) -> Result<(), StateMachineError> {
        let text = std::str::from_utf8(snapshot).map_err(|error| StateMachineError(error.to_string()))?;
        let line = |line: &str| {
            let (offset, values) = line.split_once(' ').unwrap();
            (offset.parse().unwrap(), values.split(',').map(str::to_owned).collect())
        };
        *self.0.borrow_mut() = text.lines().map(line).collect();
        Ok(())
    }
}

#[test]
fn a_state_machine_applies_every_batch_once_across_snapshot_and_restart() {
    let mut world = World::new(3);
    world.log_config = small_segment_config();
    let mut machines = Vec::new();
    for id in world.node_ids() {
        let recorder = Recorder::default();
        machines.push(recorder.clone());
        let spec = ReplicaSpec {
            state_machine: Some(Box::new(recorder)),
            ..world.replica_spec(KEY, TopicSettings::default())
        };
        world.host(id.0).create_replica(spec).unwrap();
    }
    world.settle();
    world.isolate(3);
    for value in 0..20 {
        world.produce(1, batch(&[&value.to_string(), &kilobyte_value()])).unwrap();
    }
    world.host(1).move_log_start(KEY, Offset(30)).unwrap();
    world.settle();
    world.heal_network();
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(40));
    assert_eq!(world.counters(3).snapshots_installed.get(), 1);
    world.produce(1, transactional_batch(7, 0, 0, "part")).unwrap();
    world.end_transaction(1, end_marker(7, 0, true)).unwrap();
    world.run_ticks(2);
    let plain = (0..20).map(|value| (value * 2, vec![value.to_string(), kilobyte_value()]));
    let ended = [(40, vec!["part".to_owned()]), (41, vec!["commit of 7".to_owned()])];
    let expected: Vec<Applied> = plain.chain(ended).collect();
    for machine in &machines {
        assert!(*machine.0.borrow() == expected);
    }
    // After a restart, node 2 restores its newest snapshot and replays the rest of the log.
    world.crash(2, UnsyncedPolicy::Drop);
    world.restart(2);
    let recorder = Recorder::default();
    let spec = ReplicaSpec {
        state_machine: Some(Box::new(recorder.clone())),
        ..world.replica_spec(KEY, TopicSettings::default())
    };
    world.host(2).create_replica(spec).unwrap();
    world.tick_until("node 2 is back", |world| world.view(2).high_watermark == Offset(42));
    assert!(*recorder.0.borrow() == expected);
}

#[test]
fn the_hosts_sync_mode_decides_whether_the_log_is_synced() {
    let mut world = World::with_config(3, |config| HostConfig { sync: SyncMode::Never, ..config });
    world.log_config = Arc::new(LogConfig { fsync: false, ..LogConfig::default() });
    world.create_on_all_nodes(KEY, TopicSettings::default());
    for value in 0..10 {
        assert_eq!(world.produce(1, batch(&["x"])), appended_at(value));
    }
    assert_eq!(world.node(1).disk.sync_count(), 0);
    // A crash that keeps the unsynced bytes loses nothing.
    for node in 1..=3 {
        world.crash(node, UnsyncedPolicy::Keep);
        world.restart(node);
    }
    world.tick_until("a leader", |world| world.established_leader(KEY).is_some());
    let leader = world.established_leader(KEY).unwrap().0;
    assert_eq!(world.produce(leader, batch(&["y"])).unwrap().base_offset, Offset(10));
    // The host's sync mode takes precedence: with `SyncMode::Deferred`, a log is synced even if its `fsync`
    // is off.
    let mut world = World::with_config(3, |config| HostConfig { sync: SyncMode::Deferred, ..config });
    world.log_config = Arc::new(LogConfig { fsync: false, ..LogConfig::default() });
    world.create_on_all_nodes(KEY, TopicSettings::default());
    assert_eq!(world.produce(1, batch(&["x"])), appended_at(0));
    assert!(world.node(1).disk.sync_count() > 0);
}

/// Restarts node 3 after `break_disk` has corrupted its disk or injected a fault. Returns the cluster and the
/// error from opening the replica.
fn world_with_an_unopened_replica(break_disk: impl FnOnce(&chronik_log::MemDisk)) -> (World, ReplicaError) {
    let mut world = World::with_leader();
    world.produce(1, batch(&["a"])).unwrap();
    world.run_ticks(5);
    world.crash(3, UnsyncedPolicy::Keep);
    break_disk(&world.node(3).disk);
    world.node(3).partitions.clear();
    world.restart(3);
    let spec = world.replica_spec(KEY, TopicSettings::default());
    let error = world.host(3).create_replica(spec).unwrap_err();
    (world, error)
}

fn corrupt_a_segment(disk: &chronik_log::MemDisk) {
    disk.flip_random_bit(1, &FileScope::everywhere().with_suffix(".log")).unwrap();
}

#[test]
fn a_partition_with_a_corrupt_log_is_stopped_without_affecting_others() {
    let (mut world, error) = world_with_an_unopened_replica(corrupt_a_segment);
    assert!(matches!(error, ReplicaError::Log { source: LogError::Corrupt { .. }, .. }), "{error}");
    assert!(!error.is_transient(), "corruption is not transient");
    world.produce(1, batch(&["b"])).unwrap();
    world.run_ticks(20);
    let host = world.host(3);
    assert!(matches!(host.view(KEY), Err(ReplicaError::Stopped { .. })));
    assert!(matches!(host.read(KEY, Offset(0), Offset(1), 1, true), Err(ReadError::Stopped(_))));
    assert!(matches!(host.step_down(KEY), Err(ReplicaError::Stopped { .. })));
    let mut gate = host.enter_gate(KEY, NO_DEADLINE);
    assert_eq!(gate.try_recv().unwrap().unwrap_err().kind, GateErrorKind::Stopped);
    assert_eq!(world.append(3, batch(&["c"])).try_recv().unwrap(), Err(AppendError::Storage));
    assert_eq!(
        world.counters(3).early_messages_kept.get(),
        0,
        "messages for a corrupt replica must not be buffered"
    );
    assert_eq!(world.record_values(1), ["a", "b"]);
    world.open_replica(NodeId(3), key(1), TopicSettings::default());
    assert!(world.host(3).view(key(1)).is_ok(), "the node serves its other partitions");
}

#[test]
fn data_of_an_unopened_replica_is_kept_until_the_partition_is_removed() {
    let (mut world, _) = world_with_an_unopened_replica(corrupt_a_segment);
    world.node(3).disk.create_dir("nobody's").unwrap();
    assert_eq!(
        world.host(3).unused_directories().unwrap(),
        ["nobody's"],
        "the unopened replica's directory is still in use"
    );
    world.node(3).disk.remove_dir("nobody's").unwrap();
    assert!(remove_replica_and_data(world.host(3)));
    assert!(world.node(3).disk.list_dirs().unwrap().is_empty());
    assert!(matches!(world.host(3).view(KEY), Err(ReplicaError::NotHosted(_))));
    world.open_replica(NodeId(3), KEY, TopicSettings::default());
}

#[test]
fn opening_a_replica_can_be_retried_after_file_descriptor_exhaustion() {
    let (mut world, error) = world_with_an_unopened_replica(|disk| {
        let scope = FileScope::everywhere();
        disk.inject_fault(FaultPlan { fault: DiskFault::Open, scope, skip: 1, times: 1 });
    });
    assert!(error.is_transient(), "{error}");
    assert!(matches!(world.host(3).view(KEY), Err(ReplicaError::Stopped { .. })));
    world.open_replica(NodeId(3), KEY, TopicSettings::default());
    world.produce(1, batch(&["b"])).unwrap();
    world.run_ticks(5);
    assert_eq!(world.record_values(3), ["a", "b"]);
}

#[test]
fn index_files_written_at_shutdown_avoid_a_log_scan_at_restart() {
    for reads_all in [true, false] {
        let mut world = World::with_leader();
        for value in 0..100 {
            world.produce(1, batch(&[&format!("{value} {}", kilobyte_value())])).unwrap();
        }
        if !reads_all {
            world.host(2).write_index_files(|| true);
        }
        world.crash(2, UnsyncedPolicy::Keep);
        world.restart(2);
        assert_eq!(world.counters(2).segments_unread.get() == 0, reads_all);
        let begins_at = world.view(2).high_watermark;
        assert_eq!(
            begins_at,
            if reads_all { Offset(0) } else { Offset(100) },
            "a clean shutdown also stores the applied state"
        );
        world.tick_until("all applied", |world| world.view(2).high_watermark == Offset(100));
        assert_eq!(world.record_values(2).len(), 100);
    }
}

#[test]
fn indexing_at_shutdown_can_stop_between_the_segments_of_one_log() {
    let mut world = World::new(3);
    world.log_config = small_segment_config();
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world.node(2).hold_compactions = true;
    for _ in 0..30 {
        world.produce(1, batch(&[&kilobyte_value()])).unwrap();
    }
    let calls = std::cell::Cell::new(0);
    let indexed = world.counters(2).segments_indexed.get();
    world.host(2).write_index_files(|| calls.replace(calls.get() + 1) < 2);
    assert_eq!(
        world.counters(2).segments_indexed.get(),
        indexed + 1,
        "the two permitted checks are one for the log and one for its first segment"
    );
}

#[test]
fn index_tasks_alternate_between_logs() {
    let mut world = World::new(1);
    world.log_config = small_segment_config();
    world.node(1).hold_compactions = true;
    for key in [KEY, key(1)] {
        world.create_on_all_nodes(key, TopicSettings::default());
        for _ in 0..30 {
            let mut response = world.host(1).append(key, batch(&[&kilobyte_value()]), Acks::All, NO_DEADLINE);
            world.wait_for_response(&mut response).unwrap();
        }
    }
    let host = world.host(1);
    let indexed = [(); 4].map(|()| {
        let mut task = host.take_log_task(LogTaskKind::Long).unwrap();
        host.on_log_task_done(task.step(u64::MAX).unwrap());
        task.key()
    });
    assert_eq!(indexed, [KEY, key(1), KEY, key(1)]);
}

#[test]
fn disabling_fsync_in_the_log_config_does_not_strand_pending_acks() {
    let mut world = world_with_deferred_sync();
    world.node(2).hold_syncs = true;
    world.node(3).hold_syncs = true;
    let mut response = world.append(1, batch(&["a"]));
    world.settle();
    for node in 1..=3 {
        world.host(node).set_log_config(KEY, Arc::new(LogConfig { fsync: false, ..LogConfig::default() }));
    }
    let mut later = world.append(1, batch(&["b"]));
    world.settle();
    assert!(
        is_pending(&mut response) && is_pending(&mut later),
        "the host syncs regardless of the log configuration"
    );
    world.node(2).hold_syncs = false;
    world.settle();
    assert_eq!(response.try_recv().unwrap(), appended_at(0));
    assert_eq!(later.try_recv().unwrap(), appended_at(1));
}

/// Returns a cluster in which node 3 needs entries that node 1 no longer has in memory, and `fault` has hit
/// node 1's disk read of them.
fn world_with_a_failed_catch_up_read(fault: DiskFault) -> World {
    let mut world = World::with_leader();
    world.log_config = Arc::new(LogConfig { tail_bytes: 0, segment_bytes: 2048, ..LogConfig::default() });
    for node in 1..=3 {
        let log = Arc::clone(&world.log_config);
        world.host(node).set_log_config(KEY, log);
    }
    world.crash(3, UnsyncedPolicy::Drop);
    for _ in 0..10 {
        world.produce(1, batch(&[&kilobyte_value()])).unwrap();
    }
    let scope = FileScope::everywhere().with_suffix(".log");
    world.node(1).disk.inject_fault(FaultPlan { fault, scope, skip: 0, times: 1 });
    world.restart(3);
    world.tick_until("the fault", |world| world.nodes[&NodeId(1)].disk.faults_fired(fault) == 1);
    world
}

#[test]
fn a_leader_that_cannot_read_its_log_reports_the_file_and_retries() {
    for fault in [DiskFault::Read, DiskFault::MisdirectedRead] {
        let mut world = world_with_a_failed_catch_up_read(fault);
        world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(10));
        assert!(world.host(1).take_suspect_files().any(|suspect| suspect.blocks_raft));
        assert!(!world.view(1).stopped, "the error must not reach raft-rs");
    }
}

#[test]
fn a_leader_out_of_file_descriptors_retries_the_log_read() {
    let mut world = world_with_a_failed_catch_up_read(DiskFault::Open);
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(10));
    assert_eq!(world.established_leader(KEY), Some(NodeId(1)));
}

/// Checks that each of these tests fails with the corresponding mutant enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;

    assert_mutant_killed(Mutant::AckBeforeSync, a_follower_acknowledges_only_after_its_sync);
    assert_mutant_killed(Mutant::UncommittedVisible, a_follower_acknowledges_only_after_its_sync);
    assert_mutant_killed(
        Mutant::WrittenCountsAsPersisted,
        a_leader_sends_before_its_own_sync_and_completes_acks_all_after_it,
    );
    assert_mutant_killed(Mutant::VoteBeforeSync, a_vote_is_durable_before_it_is_sent);
    assert_mutant_killed(Mutant::VoteForgotten, a_replica_votes_once_per_term_even_across_a_crash);
    assert_mutant_killed(
        Mutant::CommittedNotApplied,
        a_read_waits_until_committed_entries_are_synced_locally,
    );
    assert_mutant_killed(Mutant::TailAssumedCommitted, uncommitted_records_are_not_visible_after_a_restart);
    assert_mutant_killed(
        Mutant::CorruptionTruncated,
        a_torn_tail_is_truncated_but_corruption_of_synced_data_is_an_error,
    );
    assert_mutant_killed(Mutant::ProducersNotSaved, a_snapshot_keeps_the_producer_state_of_deleted_records);
    assert_mutant_killed(
        Mutant::ProducersNotReplayed,
        a_restarted_replica_rebuilds_producer_state_from_snapshot_and_log,
    );
    assert_mutant_killed(Mutant::LogStartMovedAlone, a_follower_behind_the_log_start_catches_up_by_snapshot);
}

#[test]
fn the_logs_of_a_host_share_one_budget_for_recent_entries() {
    const BUDGET_BYTES: usize = 64 * 1024;
    let mut world = World::with_config(3, |config| HostConfig { tail_bytes_max: BUDGET_BYTES, ..config });
    let cached_bytes = |world: &mut World| {
        let host = world.host(1);
        let logs = host.partition_keys().collect::<Vec<_>>().into_iter().filter_map(|key| host.replica(key));
        logs.map(|replica| replica.log().tail_cache_bytes()).sum::<usize>()
    };
    // Node 1 is the designated leader of every third partition.
    let keys = (0..30).map(|number| key(3 * number));
    for (number, key) in keys.clone().enumerate() {
        world.create_on_all_nodes(key, TopicSettings::default());
        let mut response = world.host(1).append(key, batch(&[&"x".repeat(10_000)]), Acks::All, NO_DEADLINE);
        assert!(world.wait_for_response(&mut response).is_ok());
        let cached_bytes = cached_bytes(&mut world);
        assert!(
            cached_bytes <= BUDGET_BYTES && (number < 6 || cached_bytes > BUDGET_BYTES / 2),
            "{cached_bytes} bytes of {number} logs"
        );
    }
    for key in keys {
        let read = world.host(1).replica(key).unwrap().log().entries(
            chronik_log::Index(2),
            chronik_log::Index(3),
            1,
        );
        assert_eq!(read.unwrap().len(), 1, "evicted entries are still readable from the segments");
    }
    world.tick_until("all groups hibernate", |world| {
        world.nodes.values().all(|node| !node.host.as_ref().unwrap().needs_ticks())
    });
    world.release_unused_tails();
    assert_eq!(cached_bytes(&mut world), 0, "hibernating partitions release their cached entries");
}

#[test]
fn a_leader_reads_cold_entries_for_a_lagging_follower_without_blocking() {
    let mut world = World::with_config(3, |config| HostConfig { tail_bytes_max: 0, ..config });
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world.isolate(3);
    for value in 0..50 {
        world.produce(1, batch(&[&value.to_string(), &kilobyte_value()])).unwrap();
    }
    let cold = FaultPlan { fault: DiskFault::ColdRead, scope: FileScope::everywhere(), skip: 0, times: 20 };
    world.node(1).disk.inject_fault(cold);
    world.heal_network();
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(100));
    assert!(world.node(1).disk.faults_fired(DiskFault::ColdRead) > 0);
}

#[test]
fn a_leader_reports_the_file_if_a_cold_read_for_a_follower_fails() {
    let mut world = World::with_config(3, |config| HostConfig { tail_bytes_max: 0, ..config });
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world.isolate(3);
    for value in 0..5 {
        world.produce(1, batch(&[&value.to_string(), &kilobyte_value()])).unwrap();
    }
    // Every non-blocking read misses the page cache, and every blocking read fails.
    for fault in [DiskFault::ColdRead, DiskFault::Read] {
        let scope = FileScope::everywhere().with_suffix(".log");
        world.node(1).disk.inject_fault(FaultPlan { fault, scope, skip: 0, times: u32::MAX });
    }
    world.heal_network();
    world.tick_until("the failed read", |world| {
        world.nodes[&NodeId(1)].disk.faults_fired(DiskFault::Read) > 0
    });
    assert!(world.host(1).take_suspect_files().any(|suspect| suspect.blocks_raft) && !world.view(1).stopped);
}
