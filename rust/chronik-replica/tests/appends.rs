//! Tests the results of appends: acks levels, `min.insync.replicas`, deadlines, loss of leadership,
//! idempotence across a failover, and full disks.

use bytes::Bytes;
use chronik_log::Index;
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::{NodeId, Offset, PartitionIndex, PartitionKey};
use raft::eraftpb::MessageType;

fn is_append(envelope: &Envelope) -> bool {
    matches!(&envelope.message, ReplicaMessage::Raft(message) if message.get_msg_type() == MessageType::MsgAppend)
}

fn with_min_isr(min_insync_replicas: usize) -> TopicSettings {
    TopicSettings { min_insync_replicas, replica_lag_max_ms: 500, ..TopicSettings::default() }
}

fn world_with_settings(settings: TopicSettings) -> World {
    let mut world = World::new(3);
    world.create_on_all_nodes(KEY, settings);
    world
}

fn append_with_acks(world: &mut World, acks: Acks) -> AppendReceiver {
    world.host(1).append(KEY, batch(&["x"]), acks, NO_DEADLINE)
}

#[test]
fn only_acks_all_waits_for_replication() {
    let mut world = world_with_settings(with_min_isr(1));
    // Only the leader gets a turn at first, so the batches are written and synced there but not yet
    // replicated.
    let mut none = append_with_acks(&mut world, Acks::None);
    let mut leader = append_with_acks(&mut world, Acks::Leader);
    let mut all = append_with_acks(&mut world, Acks::All);
    assert!(is_pending(&mut none));
    world.turn(NodeId(1));
    assert_eq!(none.try_recv().unwrap(), appended_at(0));
    assert_eq!(leader.try_recv().unwrap(), appended_at(1));
    assert!(is_pending(&mut all));
    world.settle();
    assert_eq!(all.try_recv().unwrap(), appended_at(2));
}

fn world_with_held_syncs(nodes: i32) -> World {
    let mut world = World::with_config(nodes, |config| HostConfig { sync: SyncMode::Deferred, ..config });
    world.create_on_all_nodes(KEY, with_min_isr(1));
    world.produce(1, batch(&["a"])).unwrap();
    world.node(1).hold_syncs = true;
    world
}

#[test]
fn acks_1_waits_for_the_sync_only_if_every_majority_includes_the_leader() {
    for nodes in 1..=4 {
        let mut world = world_with_held_syncs(nodes);
        let mut response = append_with_acks(&mut world, Acks::Leader);
        world.turn(NodeId(1));
        assert_eq!(response.try_recv().is_ok(), nodes > 2, "{nodes} replicas");
    }
}

#[test]
fn a_leader_counts_itself_toward_a_majority_only_after_its_sync() {
    let mut world = world_with_held_syncs(3);
    world.isolate(3);
    let mut early = append_with_acks(&mut world, Acks::Leader);
    let mut all = append_with_acks(&mut world, Acks::All);
    world.run_ticks(3);
    assert_eq!(early.try_recv().unwrap(), appended_at(1));
    assert!(is_pending(&mut all));
    assert_eq!(world.view(2).high_watermark, Offset(1));
    world.node(1).hold_syncs = false;
    assert_eq!(world.wait_for_response(&mut all), appended_at(2));
}

#[test]
fn no_ack_without_a_quorum_even_with_min_insync_one() {
    let mut world = world_with_settings(with_min_isr(1));
    world.isolate(1);
    world.no_ticks.insert(NodeId(1));
    let mut all = append_with_acks(&mut world, Acks::All);
    world.run_ticks(5);
    assert!(is_pending(&mut all));
    assert_eq!(world.view(1).high_watermark, Offset(0), "the high watermark covers only committed records");
}

#[test]
fn min_insync_of_three_waits_for_all_three_replicas() {
    let mut world = world_with_settings(with_min_isr(3));
    world.hold = Some(Box::new(|envelope| is_append(envelope) && envelope.to == NodeId(3)));
    let mut all = append_with_acks(&mut world, Acks::All);
    world.settle();
    assert_eq!(world.view(1).high_watermark, Offset(1), "committed by two of three");
    assert!(is_pending(&mut all), "the ack requires all three replicas");
    world.release_held_messages();
    assert_eq!(all.try_recv().unwrap(), appended_at(0));
}

#[test]
fn min_insync_is_capped_at_one_in_a_single_replica_group() {
    let mut world = World::new(1);
    world.create_on_all_nodes(KEY, with_min_isr(2));
    assert_eq!(world.produce(1, batch(&["x"])), appended_at(0));
}

#[test]
fn not_enough_replicas_after_append_is_reported_at_the_deadline() {
    let mut world = world_with_settings(with_min_isr(3));
    world.hold = Some(Box::new(|envelope| is_append(envelope) && envelope.to == NodeId(3)));
    let deadline_ms = world.now_ms + 200;
    let mut all = world.host(1).append(KEY, batch(&["x"]), Acks::All, deadline_ms);
    assert_eq!(world.wait_for_response(&mut all), Err(AppendError::NotEnoughReplicasAfterAppend));
    assert_eq!(world.now_ms, deadline_ms);
    assert_eq!(world.view(1).high_watermark, Offset(1), "the record is visible");
    assert_eq!(world.counters(1).appends_short.get(), 1);
}

#[test]
fn isr_below_min_insync_rejects_the_batch_before_appending() {
    let mut world = world_with_settings(with_min_isr(2));
    world.isolate(3);
    world.produce(1, batch(&["a"])).unwrap();
    world.run_ticks(60);
    assert_eq!(world.view(1).in_sync, [NodeId(1), NodeId(2)]);
    assert_eq!(world.produce(1, batch(&["b"])), appended_at(1), "two are enough");
    world.host(1).set_topic_settings(KEY, with_min_isr(3));
    let rejected = world.produce(1, batch(&["c"]));
    assert_eq!(rejected, Err(AppendError::NotEnoughReplicas { in_sync: 2, required: 3 }));
    let mut leader_ack = append_with_acks(&mut world, Acks::Leader);
    assert_eq!(
        world.wait_for_response(&mut leader_ack),
        appended_at(2),
        "nothing was appended in between, and acks=1 ignores min.insync.replicas"
    );
    let change = world.take_leader_changes(1).pop().unwrap();
    assert_eq!(change.isr, [NodeId(1), NodeId(2)], "the smaller ISR was announced");
    world.heal_network();
    world.tick_until("node 3 is back in sync", |world| world.view(1).in_sync.len() == 3);
    assert_eq!(world.produce(1, batch(&["d"])), appended_at(3));
    world.tick();
    assert_eq!(world.take_leader_changes(1).pop().unwrap().isr.len(), 3);
}

#[test]
fn a_slow_follower_does_not_delay_acks() {
    let mut world = world_with_settings(with_min_isr(2));
    world.isolate(3);
    for value in 0..20 {
        assert_eq!(world.produce(1, batch(&["x"])), appended_at(value));
    }
    let slow = world.view(1).followers.iter().find(|member| member.node == NodeId(3)).copied().unwrap();
    assert_eq!(slow.lag_entries, 20);
    assert!(slow.in_sync, "within the allowed lag");
    world.run_ticks(30);
    let slow = world.view(1).followers.iter().find(|member| member.node == NodeId(3)).copied().unwrap();
    assert!(!slow.active, "no contact for an election timeout");
}

#[test]
fn append_at_a_deposed_leader_fails_once_its_entry_is_overwritten() {
    let mut world = world_with_settings(with_min_isr(1));
    world.isolate(1);
    world.no_ticks.insert(NodeId(1));
    let mut lost = append_with_acks(&mut world, Acks::All);
    world.settle();
    world.tick_until("another leader", |world| world.established_leader(KEY) != Some(NodeId(1)));
    let leader = world.established_leader(KEY).unwrap().0;
    assert_eq!(world.produce(leader, batch(&["other"])), appended_at(0));
    assert!(is_pending(&mut lost), "the outcome is unknown while the old leader is isolated");
    world.no_ticks.clear();
    world.heal_network();
    let error = world.wait_for_response(&mut lost).unwrap_err();
    assert_eq!(error, AppendError::NotLeader { hint: Some(NodeId(leader)) }, "replaced by a committed entry");
    assert_eq!(world.record_values(1), ["other"]);
    let counters = world.counters(1);
    assert_eq!((counters.appends_replaced.get(), counters.log_truncations.get()), (1, 1));
    assert_eq!(counters.appends_at_deposed_leader.get(), 1);
}

#[test]
fn an_entry_that_survives_a_change_of_leader_succeeds() {
    let mut world = world_with_settings(with_min_isr(1));
    // The followers receive the entry, but their responses are lost. Then one of them becomes the leader.
    world.hold = Some(Box::new(|envelope| envelope.to == NodeId(1)));
    let mut survivor = append_with_acks(&mut world, Acks::All);
    world.settle();
    world.held.clear();
    world.hold = None;
    world.isolate(1);
    world.no_ticks.insert(NodeId(1));
    world.tick_until("another leader", |world| world.established_leader(KEY) != Some(NodeId(1)));
    assert!(is_pending(&mut survivor), "the old leader cannot know the outcome yet");
    world.heal_network();
    world.no_ticks.clear();
    assert_eq!(world.wait_for_response(&mut survivor), appended_at(0));
}

#[test]
fn a_new_leader_counts_offsets_from_the_end_of_its_log() {
    let mut world = world_with_settings(with_min_isr(1));
    // The followers receive the entry, but their acknowledgements are lost, so the old leader never commits
    // it.
    world.hold = Some(Box::new(|envelope| envelope.to == NodeId(1)));
    let mut survivor = append_with_acks(&mut world, Acks::All);
    world.settle();
    world.held.clear();
    world.isolate(1);
    world.tick_until("another leader", |world| world.established_leader(KEY) != Some(NodeId(1)));
    let leader = world.established_leader(KEY).unwrap().0;
    assert_eq!(
        world.produce(leader, batch(&["next"])),
        appended_at(1),
        "the batch follows the old leader's entry"
    );
    assert!(matches!(world.wait_for_response(&mut survivor), Err(AppendError::TimedOut)));
}

#[test]
fn an_isolated_leader_times_out_pending_appends_before_their_deadline() {
    let mut world = world_with_settings(with_min_isr(1));
    world.isolate(1);
    let start_ms = world.now_ms;
    let mut pending = append_with_acks(&mut world, Acks::All);
    assert_eq!(
        world.wait_for_response(&mut pending),
        Err(AppendError::TimedOut),
        "the append times out long before its deadline"
    );
    assert_eq!(world.view(1).role, Role::Follower);
    let took_ms = world.now_ms - start_ms;
    assert!(
        took_ms <= 500,
        "completed after {took_ms} ms: expected at most two election timeouts to step down and one as a grace period"
    );
}

#[test]
fn an_uncommitted_append_times_out_at_its_deadline() {
    let mut world = world_with_settings(with_min_isr(1));
    world.isolate(1);
    let deadline_ms = world.now_ms + 100;
    let mut pending = world.host(1).append(KEY, batch(&["x"]), Acks::All, deadline_ms);
    assert_eq!(world.wait_for_response(&mut pending), Err(AppendError::TimedOut));
    assert_eq!(world.now_ms, deadline_ms);
    assert_eq!(world.counters(1).appends_timed_out.get(), 1);
}

#[test]
fn a_new_leader_queues_batches_until_it_commits_in_its_own_term() {
    let mut world = world_with_settings(with_min_isr(1));
    world.hold = Some(Box::new(|envelope| is_append(envelope) && envelope.from == NodeId(2)));
    world.host(1).transfer_leader(KEY, NodeId(2)).unwrap();
    world.tick_until("node 2 leads", |world| world.view(2).role == Role::Leader);
    let deadline_ms = world.now_ms + 50;
    let mut short_deadline = world.host(2).append(KEY, batch(&["x"]), Acks::All, deadline_ms);
    let mut long_deadline = world.append(2, batch(&["y"]));
    assert_eq!(
        world.wait_for_response(&mut short_deadline),
        Err(AppendError::NotLeader { hint: None }),
        "nothing was appended"
    );
    world.release_held_messages();
    assert_eq!(world.wait_for_response(&mut long_deadline), appended_at(0));
    assert_eq!(world.record_values(3), ["y"]);
}

#[test]
fn appends_during_a_transfer_are_rejected_with_the_target_as_leader_hint() {
    let mut world = world_with_settings(with_min_isr(1));
    world.hold = Some(Box::new(|envelope| envelope.from == NodeId(1)));
    world.host(1).transfer_leader(KEY, NodeId(3)).unwrap();
    let rejected = world.produce(1, batch(&["x"]));
    assert_eq!(rejected, Err(AppendError::NotLeader { hint: Some(NodeId(3)) }));
    assert!(world.host(1).transfer_leader(KEY, NodeId(9)).is_err(), "node 9 is not a voter");
    assert!(world.host(2).transfer_leader(KEY, NodeId(3)).is_err(), "node 2 is not the leader");
}

#[test]
fn a_long_append_queue_delays_batches_and_keeps_their_order() {
    let mut world = world_with_settings(with_min_isr(1));
    let mut responses: Vec<_> =
        (0..=2 * limits::PROPOSALS_IN_FLIGHT_MAX).map(|_| world.append(1, batch(&["x"]))).collect();
    world.settle();
    for (offset, response) in responses.iter_mut().enumerate() {
        assert_eq!(response.try_recv().unwrap(), appended_at(offset as i64));
    }
}

#[test]
fn a_duplicate_batch_gets_its_original_offset() {
    let mut world = world_with_settings(with_min_isr(1));
    for sequence in 0..3 {
        world.produce(1, idempotent_batch(9, 0, sequence, &sequence.to_string())).unwrap();
    }
    let retry = world.produce(1, idempotent_batch(9, 0, 1, "1")).unwrap();
    assert_eq!((retry.base_offset, retry.duplicate), (Offset(1), true));
    let gap = world.produce(1, idempotent_batch(9, 0, 7, "7"));
    assert_eq!(gap, Err(AppendError::OutOfOrderSequence { producer: 9, first: 7, last: 2 }));
    world.produce(1, idempotent_batch(9, 1, 0, "new epoch")).unwrap();
    let fenced = world.produce(1, idempotent_batch(9, 0, 3, "3"));
    assert_eq!(fenced, Err(AppendError::InvalidProducerEpoch { producer: 9, epoch: 0, current: 1 }));
    assert_eq!(world.record_values(2), ["0", "1", "2", "new epoch"]);
}

#[test]
fn a_deposed_leader_does_not_report_a_sequence_gap_that_its_successor_has_filled() {
    let mut world = world_with_settings(with_min_isr(1));
    world.produce(1, idempotent_batch(9, 0, 0, "0")).unwrap();
    world.isolate(1);
    world.no_ticks.insert(NodeId(1));
    world.tick_until("another node leads", |world| world.established_leader(KEY).is_some_and(|id| id.0 != 1));
    let leader = world.established_leader(KEY).unwrap().0;
    world.produce(leader, idempotent_batch(9, 0, 1, "1")).unwrap();
    let mut response = world.append(1, idempotent_batch(9, 0, 2, "2"));
    world.settle();
    world.heal_network();
    assert!(matches!(world.wait_for_response(&mut response), Err(AppendError::NotLeader { .. })));
}

#[test]
fn a_duplicate_of_an_in_flight_batch_completes_with_the_original() {
    let mut world = world_with_settings(with_min_isr(1));
    world.hold = Some(Box::new(is_append));
    let mut first = world.append(1, idempotent_batch(9, 0, 0, "a"));
    world.settle();
    let mut retry = world.append(1, idempotent_batch(9, 0, 0, "a"));
    world.settle();
    assert!(is_pending(&mut first) && is_pending(&mut retry), "not acknowledged before the original is");
    world.release_held_messages();
    assert_eq!(first.try_recv().unwrap(), appended_at(0));
    let retry = retry.try_recv().unwrap().unwrap();
    assert_eq!((retry.base_offset, retry.duplicate), (Offset(0), true));
    assert_eq!(world.record_values(3), ["a"]);
}

#[test]
fn pipelined_retries_are_deduplicated_across_a_failover() {
    for survive in [true, false] {
        let mut world = world_with_settings(with_min_isr(1));
        world.produce(1, idempotent_batch(9, 0, 0, "0")).unwrap();
        // Five batches are in flight when the leader is isolated. They reach the followers only if `survive`
        // is set.
        world.hold =
            Some(Box::new(move |envelope| envelope.to == NodeId(1) || (!survive && is_append(envelope))));
        let mut lost: Vec<_> = (1..=5)
            .map(|sequence| world.append(1, idempotent_batch(9, 0, sequence, &sequence.to_string())))
            .collect();
        world.settle();
        world.held.clear();
        world.hold = None;
        world.isolate(1);
        world.no_ticks.insert(NodeId(1));
        world.tick_until("another leader", |world| world.established_leader(KEY) != Some(NodeId(1)));
        let leader = world.established_leader(KEY).unwrap().0;
        // The client retries all five without waiting for responses, as a pipelining producer does.
        let mut retries: Vec<_> = (1..=5)
            .map(|sequence| world.append(leader, idempotent_batch(9, 0, sequence, &sequence.to_string())))
            .collect();
        world.settle();
        for (response, offset) in retries.iter_mut().zip(1..) {
            let appended = response.try_recv().unwrap().unwrap();
            assert_eq!((appended.base_offset, appended.duplicate), (Offset(offset), survive));
        }
        assert_eq!(world.produce(leader, idempotent_batch(9, 0, 6, "6")).unwrap().base_offset, Offset(6));
        world.heal_network();
        world.no_ticks.clear();
        world.tick_until("the old leader follows", |world| world.view(1).high_watermark == Offset(7));
        assert_eq!(
            world.record_values(1),
            ["0", "1", "2", "3", "4", "5", "6"],
            "no duplicate, no reordering"
        );
        for response in &mut lost {
            let outcome = response.try_recv().unwrap();
            assert_eq!(outcome.is_ok(), survive, "{outcome:?}");
        }
    }
}

#[test]
fn an_unknown_producer_may_start_at_any_sequence_but_not_skip_a_rejected_batch() {
    let mut world = world_with_settings(with_min_isr(1));
    assert_eq!(world.produce(1, idempotent_batch(8, 0, 7, "of an older topic")), appended_at(0));
    world.host(1).set_topic_settings(KEY, with_min_isr(3));
    world.isolate_and_notify(3);
    world.tick_until("too few in sync", |world| world.view(1).in_sync.len() == 2);
    let mut previous = None;
    let mut send_next = |world: &mut World, sequence| {
        let own = BatchStatus::default();
        let order = Some(BatchOrder { previous: previous.replace(own.clone()), own });
        let (batch, condition) = (idempotent_batch(9, 0, sequence, "v"), AppendCondition::Unconditional);
        let request = AppendRequest { batch, acks: Acks::All, condition, deadline_ms: NO_DEADLINE, order };
        let mut response = world.host(1).submit(KEY, request);
        world.wait_for_response(&mut response)
    };
    assert_eq!(send_next(&mut world, 5), Err(AppendError::NotEnoughReplicas { in_sync: 2, required: 3 }));
    world.host(1).set_topic_settings(KEY, with_min_isr(1));
    assert_eq!(send_next(&mut world, 6), Err(AppendError::EarlierBatchFailed));
    assert_eq!(world.produce(1, idempotent_batch(9, 0, 5, "5")), appended_at(1));
    assert_eq!(world.produce(1, idempotent_batch(9, 0, 6, "6")), appended_at(2));
}

#[test]
fn sequence_numbers_wrap_around() {
    let mut world = world_with_settings(with_min_isr(1));
    world.produce(1, idempotent_batch(9, 0, 0, "0")).unwrap();
    // Let the producer's state expire. The producer may then continue at any sequence number, which lets the
    // test skip to the maximum.
    const DAY_MS: i64 = 24 * 3_600_000;
    world.host(1).run_retention(DAY_MS);
    world.settle();
    world.host(1).run_retention(3 * DAY_MS);
    world.settle();
    world.produce(1, idempotent_batch(9, 0, i32::MAX, "last")).unwrap();
    world.produce(1, idempotent_batch(9, 0, 0, "first")).unwrap();
    assert_eq!(world.produce(1, idempotent_batch(9, 0, i32::MAX, "last")).unwrap().base_offset, Offset(1));
    assert_eq!(world.record_values(3), ["0", "last", "first"]);
}

#[test]
fn a_full_disk_rejects_appends_until_space_is_freed() {
    let mut world = World::with_config(3, |config| HostConfig { disk_reserve_bytes: 64 * 1024, ..config });
    world.create_on_all_nodes(KEY, with_min_isr(1));
    world.produce(1, batch(&["a"])).unwrap();
    let used = world.node(1).disk.used_bytes();
    world.node(1).disk.set_quota(Some(used + 60 * 1024));
    assert_eq!(world.produce(1, batch(&["b"])), Err(AppendError::Storage));
    assert!(!world.view(1).stopped, "a full disk must not stop the replica");
    assert!(world.pass_gate(1).is_ok(), "reads continue");
    world.node(1).disk.set_quota(None);
    assert_eq!(world.produce(1, batch(&["c"])), appended_at(1), "appends resume when there is free space");
    assert_eq!(world.record_values(2), ["a", "c"]);
    let counters = world.counters(1);
    assert_eq!((counters.disk_full_refusals.get(), counters.disk_full_recoveries.get()), (1, 1));
}

/// A state machine without state. A group with a state machine counts as an internal (metadata or
/// coordinator) partition.
struct Stateless;

impl StateMachine for Stateless {
    fn apply(&mut self, _: &Bytes, _: Offset, _: Index) -> Result<(), StateMachineError> {
        Ok(())
    }

    fn snapshot(&self) -> Bytes {
        Bytes::new()
    }

    fn restore(&mut self, _: &Bytes) -> Result<(), StateMachineError> {
        Ok(())
    }
}

#[test]
fn internal_partitions_and_log_start_moves_may_use_the_disk_reserve() {
    const RESERVE_BYTES: u64 = 64 * 1024;
    let internal_key = PartitionKey { partition: PartitionIndex(3), ..KEY };
    let mut world =
        World::with_config(3, |config| HostConfig { disk_reserve_bytes: RESERVE_BYTES, ..config });
    world.create_on_all_nodes(KEY, with_min_isr(1));
    for id in world.node_ids() {
        let spec = ReplicaSpec {
            state_machine: Some(Box::new(Stateless)),
            ..world.replica_spec(internal_key, with_min_isr(1))
        };
        world.host(id.0).create_replica(spec).unwrap();
    }
    world.settle();
    world.produce(1, batch(&["a"])).unwrap();
    for node in 1..=3 {
        let disk = &world.node(node).disk;
        disk.set_quota(Some(disk.used_bytes() + RESERVE_BYTES / 4));
    }
    assert_eq!(world.produce(1, batch(&["b"])), Err(AppendError::Storage));
    let mut written = world.host(1).append(internal_key, batch(&["offsets"]), Acks::All, 10_000);
    assert_eq!(world.wait_for_response(&mut written), appended_at(0));
    world.host(1).move_log_start(KEY, Offset(1)).unwrap();
    world.tick_until("the log start moved on all nodes", |world| {
        (1..=3).all(|node| world.view(node).log_start == Offset(1))
    });
    for node in 1..=3 {
        let disk = &world.node(node).disk;
        disk.set_quota(Some(disk.used_bytes() + RESERVE_BYTES / 32));
    }
    let mut rejected = world.host(1).append(internal_key, batch(&["offsets"]), Acks::All, 10_000);
    assert_eq!(
        world.wait_for_response(&mut rejected),
        Err(AppendError::Storage),
        "the last part of the reserve is kept for Raft's own records"
    );
}

#[test]
fn a_follower_with_a_full_disk_waits_for_space_and_catches_up() {
    let mut world = World::with_config(3, |config| HostConfig { disk_reserve_bytes: 64 * 1024, ..config });
    world.create_on_all_nodes(KEY, with_min_isr(1));
    world.produce(1, batch(&["a"])).unwrap();
    let used = world.node(3).disk.used_bytes();
    world.node(3).disk.set_quota(Some(used));
    for _ in 0..10 {
        world.produce(1, batch(&["b"])).unwrap();
        world.tick();
    }
    assert!(world.counters(3).disk_full_refusals.get() > 0);
    assert!(!world.view(3).stopped);
    assert_eq!(world.view(3).high_watermark, Offset(1));
    world.node(3).disk.set_quota(None);
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(11));
    assert_eq!(world.counters(3).disk_full_recoveries.get(), 1);
}

#[test]
fn a_disk_that_fills_in_mid_write_stalls_the_replica_and_not_the_group() {
    // Without a reserve, the write itself runs out of space.
    let mut world = World::with_config(3, |config| HostConfig { disk_reserve_bytes: 0, ..config });
    world.create_on_all_nodes(KEY, with_min_isr(1));
    world.produce(1, batch(&["a"])).unwrap();
    let big = batch(&[&"x".repeat(1_000)]);
    for node in [1, 3] {
        // Leave enough space for the batch, but not for the log's framing around it.
        let used = world.node(node).disk.used_bytes();
        world.node(node).disk.set_quota(Some(used + big.len() as u64 + 10));
    }
    let mut pending = world.append(1, big);
    world.settle();
    assert!(!world.view(1).stopped && !world.view(3).stopped);
    world.run_ticks(10);
    assert!(is_pending(&mut pending));
    assert!(!world.view(1).stopped && !world.view(3).stopped);
    for node in [1, 3] {
        world.node(node).disk.set_quota(None);
    }
    assert!(world.wait_for_response(&mut pending).is_ok());
    world.tick_until("all nodes applied the batch", |world| {
        (1..=3).all(|node| world.view(node).high_watermark == Offset(2))
    });
    assert_eq!(world.sum_counter(|counters| &counters.disk_full_recoveries), 2);
}

/// Checks that each of these tests fails with the corresponding mutant enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;

    assert_mutant_killed(
        Mutant::PairAcksBeforeSync,
        acks_1_waits_for_the_sync_only_if_every_majority_includes_the_leader,
    );
    assert_mutant_killed(Mutant::AckBeforeQuorum, no_ack_without_a_quorum_even_with_min_insync_one);
    assert_mutant_killed(
        Mutant::ProposalMatchedByIndex,
        append_at_a_deposed_leader_fails_once_its_entry_is_overwritten,
    );
    assert_mutant_killed(
        Mutant::CacheNotTruncated,
        append_at_a_deposed_leader_fails_once_its_entry_is_overwritten,
    );
    assert_mutant_killed(Mutant::InFlightReportedFailed, an_entry_that_survives_a_change_of_leader_succeeds);
    assert_mutant_killed(Mutant::OffsetsFromApplied, a_new_leader_counts_offsets_from_the_end_of_its_log);
    assert_mutant_killed(
        Mutant::DuplicateAckedEarly,
        a_duplicate_of_an_in_flight_batch_completes_with_the_original,
    );
    assert_mutant_killed(
        Mutant::SequenceIgnoresInFlight,
        pipelined_retries_are_deduplicated_across_a_failover,
    );
}

#[test]
fn a_leader_commits_without_the_follower_that_is_furthest_behind() {
    let not_needed = |world: &mut World, node: i32| {
        let replica = world.host(node).replica(KEY).unwrap();
        [2, 3].map(|follower| replica.can_acknowledge_without(NodeId(follower)))
    };
    let mut world = World::with_leader();
    assert_eq!(
        not_needed(&mut world, 1),
        [false, true],
        "on a tie, the follower with the higher id is not needed"
    );
    assert_eq!(not_needed(&mut world, 2), [false, false], "a follower commits nothing");
    world.isolate(2);
    world.produce(1, batch(&["a"])).unwrap();
    assert_eq!(not_needed(&mut world, 1), [true, false]);
    world
        .host(1)
        .set_topic_settings(KEY, TopicSettings { min_insync_replicas: 3, ..TopicSettings::default() });
    assert_eq!(not_needed(&mut world, 1), [false, false], "min.insync.replicas=3 needs both followers");
}

#[test]
fn a_leader_needs_no_follower_unless_an_append_has_acks_all() {
    let mut world = World::with_leader();
    let mut needed_after = |acks| {
        let _response = append_with_acks(&mut world, acks);
        world.turn(NodeId(1));
        let replica = world.host(1).replica(KEY).unwrap();
        [2, 3].map(|follower| !replica.can_acknowledge_without(NodeId(follower)))
    };
    assert_eq!(needed_after(Acks::Leader), [false, false]);
    assert_eq!(needed_after(Acks::None), [false, false]);
    assert_eq!(needed_after(Acks::All), [true, false]);
    assert_eq!(needed_after(Acks::Leader), [true, false], "the append with acks=all is still in flight");
}
