//! Tests transactions within one partition: what `read_committed` consumers see at every replica across
//! failovers, snapshots and restarts, and how fencing, duplicate markers and verification work.

use std::sync::Arc;

use chronik_log::{LogConfig, UnsyncedPolicy};
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::{NodeId, Offset};

/// Returns a cluster with small segments, led by node 1.
fn world_with_small_segments() -> World {
    let mut world = World::new(3);
    world.log_config = Arc::new(LogConfig { segment_bytes: 4 * 1024, ..LogConfig::default() });
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world
}

fn produce_filler(world: &mut World, node: i32, batches: usize) {
    let filler = "x".repeat(1_000);
    for _ in 0..batches {
        world.produce(node, batch(&[&filler])).unwrap();
    }
}

/// Passes the read gate at each node and returns the committed values there, without the filler records.
fn read_committed_on_all_nodes(world: &mut World) -> Vec<Vec<String>> {
    (1..=3)
        .map(|node| {
            world.pass_gate(node).unwrap();
            world.committed_values(node).into_iter().filter(|value| value.len() < 100).collect()
        })
        .collect()
}

fn last_stable_offsets(world: &World) -> Vec<i64> {
    (1..=3).map(|node| world.view(node).last_stable_offset.0).collect()
}

fn transfer_leadership_to(world: &mut World, node: i32) {
    let leader = world.established_leader(KEY).unwrap().0;
    world.host(leader).transfer_leader(KEY, NodeId(node)).unwrap();
    world
        .tick_until("the transfer target leads", |world| world.established_leader(KEY) == Some(NodeId(node)));
}

#[test]
fn open_records_are_hidden_and_a_commit_is_visible_at_every_replica() {
    let mut world = World::with_leader();
    world.produce(1, batch(&["plain"])).unwrap();
    world.produce(1, transactional_batch(7, 0, 0, "a")).unwrap();
    world.produce(1, transactional_batch(7, 0, 1, "b")).unwrap();
    world.produce(1, batch(&["behind"])).unwrap();
    assert_eq!(read_committed_on_all_nodes(&mut world), [["plain"], ["plain"], ["plain"]]);
    assert_eq!(last_stable_offsets(&world), [1, 1, 1]);
    assert_eq!(world.view(2).high_watermark, Offset(4), "read_uncommitted consumers see all records");
    assert_eq!(
        world.end_transaction(1, end_marker(7, 0, true)),
        appended_at(4),
        "the marker takes an offset"
    );
    assert_eq!(read_committed_on_all_nodes(&mut world), vec![["plain", "a", "b", "behind"]; 3]);
    assert_eq!(last_stable_offsets(&world), [5, 5, 5]);
}

#[test]
fn aborted_records_are_seen_at_no_replica() {
    let mut world = World::with_leader();
    // All three appends are handled in one turn, so the marker is validated against a batch that is still in
    // flight.
    let mut record = world.append(1, transactional_batch(7, 0, 0, "gone"));
    let mut marker = world.host(1).append_marker(KEY, end_marker(7, 0, false), NO_DEADLINE);
    let mut next = world.append(1, transactional_batch(7, 0, 1, "kept"));
    assert_eq!(
        (world.wait_for_response(&mut record), world.wait_for_response(&mut marker)),
        (appended_at(0), appended_at(1))
    );
    assert_eq!(world.wait_for_response(&mut next), appended_at(2));
    assert_eq!(last_stable_offsets(&world), [2, 2, 2], "the next transaction is open");
    world.end_transaction(1, end_marker(7, 0, true)).unwrap();
    assert_eq!(read_committed_on_all_nodes(&mut world), [["kept"], ["kept"], ["kept"]]);
}

#[test]
fn the_oldest_open_transaction_holds_back_the_last_stable_offset() {
    let mut world = World::with_leader();
    world.produce(1, transactional_batch(1, 0, 0, "one")).unwrap();
    world.produce(1, transactional_batch(2, 0, 0, "two")).unwrap();
    world.end_transaction(1, end_marker(2, 0, true)).unwrap();
    assert_eq!(last_stable_offsets(&world), [0, 0, 0], "an earlier open transaction hides the committed one");
    world.end_transaction(1, end_marker(1, 0, false)).unwrap();
    assert_eq!(last_stable_offsets(&world), [4, 4, 4]);
    assert_eq!(read_committed_on_all_nodes(&mut world), [["two"], ["two"], ["two"]]);
    let aborted = |world: &mut World, from, up_to| {
        world.host(3).aborted_transactions(KEY, Offset(from), Offset(up_to)).unwrap()
    };
    let first_aborted = AbortedTransaction { producer: 1, first_offset: Offset(0) };
    assert_eq!(aborted(&mut world, 0, 4), [first_aborted]);
    assert_eq!(aborted(&mut world, 2, 3), [first_aborted], "a range between its record and its marker");
    assert!(aborted(&mut world, 4, 9).is_empty());
}

#[test]
fn a_duplicate_marker_is_a_no_op() {
    let mut world = World::with_leader();
    world.produce(1, transactional_batch(7, 0, 0, "first")).unwrap();
    world.end_transaction(1, end_marker(7, 0, true)).unwrap();
    let retry = world.end_transaction(1, end_marker(7, 0, true)).unwrap();
    assert!(retry.duplicate);
    assert_eq!(world.view(1).high_watermark, Offset(2), "no second marker");
    assert_eq!(world.counters(1).duplicate_markers.get(), 1);

    // With an epoch bump in every marker, a duplicate is recognised even while the next transaction is open.
    let bumped = |commit| EndMarker { bumps_epoch: true, ..end_marker(7, 1, commit) };
    world.produce(1, transactional_batch(7, 0, 1, "second")).unwrap();
    world.end_transaction(1, bumped(true)).unwrap();
    world.produce(1, transactional_batch(7, 1, 0, "third")).unwrap();
    assert!(world.end_transaction(1, bumped(true)).unwrap().duplicate);
    assert_eq!(read_committed_on_all_nodes(&mut world)[1], ["first", "second"], "the third is undecided");
}

#[test]
fn a_deposed_leader_does_not_acknowledge_a_marker_as_a_duplicate() {
    let mut world = World::with_leader();
    world.produce(1, transactional_batch(7, 0, 0, "first")).unwrap();
    world.end_transaction(1, end_marker(7, 0, true)).unwrap();
    world.isolate(1);
    world.no_ticks.insert(NodeId(1));
    world.tick_until("another leader", |world| world.established_leader(KEY) != Some(NodeId(1)));
    let leader = world.established_leader(KEY).unwrap().0;
    world.produce(leader, transactional_batch(7, 0, 1, "second")).unwrap();
    // The deposed leader knows of no open transaction, so the marker looks like a duplicate there.
    let mut marker = world.host(1).append_marker(KEY, end_marker(7, 0, true), NO_DEADLINE);
    world.run_ticks(20);
    assert!(is_pending(&mut marker), "no quorum confirms the old leader");
    world.no_ticks.clear();
    world.heal_network();
    let error = world.wait_for_response(&mut marker).unwrap_err();
    assert!(matches!(error, AppendError::NotLeader { .. }), "{error}");
    world.end_transaction(leader, end_marker(7, 0, true)).unwrap();
    assert_eq!(read_committed_on_all_nodes(&mut world)[0], ["first", "second"]);
}

#[test]
fn stale_producer_and_coordinator_epochs_are_fenced() {
    let mut world = World::with_leader();
    world.produce(1, transactional_batch(7, 1, 0, "a")).unwrap();
    let old = world.end_transaction(1, end_marker(7, 0, true));
    assert_eq!(old, Err(AppendError::InvalidProducerEpoch { producer: 7, epoch: 0, current: 1 }));
    world.end_transaction(1, EndMarker { coordinator_epoch: 5, ..end_marker(7, 2, false) }).unwrap();
    let zombie = world.produce(1, transactional_batch(7, 1, 1, "late"));
    assert_eq!(zombie, Err(AppendError::InvalidProducerEpoch { producer: 7, epoch: 1, current: 2 }));
    world.produce(1, transactional_batch(7, 2, 0, "b")).unwrap();
    let deposed = world.end_transaction(1, EndMarker { coordinator_epoch: 4, ..end_marker(7, 2, false) });
    assert_eq!(deposed, Err(AppendError::CoordinatorFenced { producer: 7, epoch: 4, current: 5 }));
    let plain = world.produce(1, idempotent_batch(7, 2, 1, "no"));
    assert!(matches!(plain, Err(AppendError::InvalidTransactionState { producer: 7, .. })));
    let early = world.produce(1, transactional_batch(7, 3, 0, "no"));
    assert_eq!(
        early,
        Err(AppendError::Unverified { producer: 7 }),
        "retriable, because the marker of the open transaction may still arrive"
    );
    // A marker fences older epochs even if the producer never wrote to this partition.
    world.end_transaction(1, end_marker(8, 3, true)).unwrap();
    let fenced = world.produce(1, transactional_batch(8, 2, 0, "no"));
    assert_eq!(fenced, Err(AppendError::InvalidProducerEpoch { producer: 8, epoch: 2, current: 3 }));
    // A newer coordinator repeats the older coordinator's marker. It is appended, because it fences the older
    // coordinator.
    let newer =
        world.end_transaction(1, EndMarker { coordinator_epoch: 6, ..end_marker(8, 3, true) }).unwrap();
    assert!(!newer.duplicate);
    let known = world.host(1).producers(KEY).unwrap();
    let summary = |producer: &ProducerState| {
        (producer.epoch, producer.coordinator_epoch, producer.open_transaction_start)
    };
    let summary: Vec<_> = known.iter().map(summary).collect();
    assert_eq!(summary, [(2, Some(5), Some(Offset(2))), (3, Some(6), None)]);
}

/// This scenario detects the mutant `AbortedListLost`.
fn check_transactions_across_failover() {
    let mut world = World::with_leader();
    world.produce(1, transactional_batch(1, 0, 0, "gone")).unwrap();
    world.end_transaction(1, end_marker(1, 0, false)).unwrap();
    world.produce(1, transactional_batch(2, 0, 0, "open")).unwrap();
    world.crash(1, UnsyncedPolicy::Drop);
    world.notify_peer_down(1, true);
    world.tick_until("another leader", |world| world.established_leader(KEY).is_some());
    let leader = world.established_leader(KEY).unwrap().0;
    assert_eq!(world.view(leader).last_stable_offset, Offset(2));
    world.produce(leader, transactional_batch(2, 0, 1, "going on")).unwrap();
    world.end_transaction(leader, end_marker(2, 0, true)).unwrap();
    world.restart(1);
    world.notify_peer_up(1);
    assert_eq!(read_committed_on_all_nodes(&mut world), vec![["open", "going on"]; 3]);
}

#[test]
fn a_new_leader_knows_open_and_aborted_transactions() {
    check_transactions_across_failover();
}

/// Node 3 learns of the open transaction only from a snapshot. This scenario detects the mutant
/// `OpenTransactionsNotSaved`.
fn check_open_transactions_in_snapshot() {
    let mut world = world_with_small_segments();
    world.produce(1, transactional_batch(1, 0, 0, "gone")).unwrap();
    produce_filler(&mut world, 1, 20);
    world.end_transaction(1, end_marker(1, 0, false)).unwrap();
    world.produce(1, transactional_batch(2, 0, 0, "open")).unwrap();
    let opened = world.view(1).high_watermark.0 - 1;
    world.isolate(3);
    produce_filler(&mut world, 1, 20);
    world.host(1).move_log_start(KEY, Offset(opened)).unwrap();
    produce_filler(&mut world, 1, 20);
    // The log now starts at the open transaction's record. Move the log start further, so that the segment
    // with that record is deleted.
    world.host(1).move_log_start(KEY, Offset(opened + 10)).unwrap();
    world.settle();
    let installed = world.counters(3).snapshots_installed.get();
    world.heal_network();
    world
        .tick_until("node 3 caught up", |world| world.view(3).high_watermark == world.view(1).high_watermark);
    assert_eq!(world.counters(3).snapshots_installed.get(), installed + 1);
    assert_eq!(
        last_stable_offsets(&world),
        vec![opened + 10; 3],
        "the open transaction holds the last stable offset at the log start"
    );
    transfer_leadership_to(&mut world, 3);
    world.produce(3, transactional_batch(2, 0, 1, "going on")).unwrap();
    assert!(read_committed_on_all_nodes(&mut world).iter().all(Vec::is_empty));
    world.end_transaction(3, end_marker(2, 0, false)).unwrap();
    assert!(
        read_committed_on_all_nodes(&mut world).iter().all(Vec::is_empty),
        "all records of the transaction are aborted"
    );
}

#[test]
fn a_lagging_follower_gets_open_transactions_with_the_snapshot() {
    check_open_transactions_in_snapshot();
}

#[test]
fn aborted_transactions_survive_snapshots_and_a_power_cut() {
    let mut world = world_with_small_segments();
    for round in 0..4 {
        world.produce(1, transactional_batch(1, 0, round, "gone")).unwrap();
        produce_filler(&mut world, 1, 6);
        world.end_transaction(1, end_marker(1, 0, false)).unwrap();
        world.produce(1, transactional_batch(2, 0, round, "kept")).unwrap();
        world.end_transaction(1, end_marker(2, 0, true)).unwrap();
    }
    world.produce(1, transactional_batch(1, 0, 4, "open")).unwrap();
    let before = (read_committed_on_all_nodes(&mut world), last_stable_offsets(&world));
    assert_eq!(before.0, vec![["kept"; 4]; 3]);
    for node in 1..=3 {
        world.crash(node, UnsyncedPolicy::Drop);
    }
    for node in 1..=3 {
        world.restart(node);
    }
    world.tick_until("a leader", |world| world.established_leader(KEY).is_some());
    assert_eq!((read_committed_on_all_nodes(&mut world), last_stable_offsets(&world)), before);
    let log = world.host(1).replica(KEY).unwrap().log();
    assert!(log.newest_snapshot().unwrap().is_some_and(|snapshot| snapshot.index > Index(20)));
}

#[test]
fn aborted_transactions_below_the_log_start_are_forgotten() {
    let mut world = World::with_leader();
    world.produce(1, transactional_batch(1, 0, 0, "gone")).unwrap();
    world.end_transaction(1, end_marker(1, 0, false)).unwrap();
    world.produce(1, transactional_batch(2, 0, 0, "open")).unwrap();
    world.produce(1, batch(&["plain", "plainer"])).unwrap();
    let listed =
        |world: &mut World| world.host(2).aborted_transactions(KEY, Offset(0), Offset(9)).unwrap().len();
    assert_eq!(listed(&mut world), 1);
    world.host(1).move_log_start(KEY, Offset(4)).unwrap();
    world.settle();
    assert_eq!(listed(&mut world), 0);
    assert_eq!(
        last_stable_offsets(&world),
        [4, 4, 4],
        "the open transaction holds the last stable offset at the log start"
    );
    world.end_transaction(1, end_marker(2, 0, true)).unwrap();
    assert_eq!(
        read_committed_on_all_nodes(&mut world)[2],
        ["plain", "plainer"],
        "the batch that contains the log start is returned in full"
    );
}

#[test]
fn opening_a_transaction_requires_a_valid_verification_guard() {
    let mut world = World::with_leader();
    let unverified = Err(AppendError::Unverified { producer: 7 });
    let append = |world: &mut World, sequence, guard| {
        let record = transactional_batch(7, 0, sequence, "a");
        let mut response = world.host(1).submit(KEY, verified_request(record, NO_DEADLINE, guard, false));
        world.wait_for_response(&mut response)
    };
    assert_eq!(append(&mut world, 0, None), unverified);
    let guard = world.host(1).begin_transaction_verification(KEY, 7, 0);
    assert!(guard.is_some());
    assert_eq!(append(&mut world, 0, guard), appended_at(0));
    assert_eq!(
        world.host(1).begin_transaction_verification(KEY, 7, 0),
        None,
        "an open transaction needs no verification"
    );
    assert!(
        world.host(1).begin_transaction_verification(KEY, 7, 1).is_some(),
        "a new epoch needs verification"
    );
    assert_eq!(append(&mut world, 1, None), appended_at(1));
    world.end_transaction(1, end_marker(7, 0, true)).unwrap();

    let guard = world.host(1).begin_transaction_verification(KEY, 7, 0);
    assert!(world.end_transaction(1, end_marker(7, 0, true)).unwrap().duplicate);
    assert_eq!(append(&mut world, 2, guard), unverified, "its transaction may have ended meanwhile");
    let guard = world.host(1).begin_transaction_verification(KEY, 7, 0);
    transfer_leadership_to(&mut world, 2);
    assert_eq!(world.host(1).begin_transaction_verification(KEY, 7, 0), None, "only a leader issues guards");
    transfer_leadership_to(&mut world, 1);
    assert_eq!(
        append(&mut world, 2, guard),
        unverified,
        "another leader may have appended a marker meanwhile"
    );
    let repeated = append(&mut world, 1, None).unwrap();
    assert_eq!(
        (repeated.base_offset, repeated.duplicate),
        (Offset(1), true),
        "a duplicate batch needs no guard"
    );
}

#[test]
fn open_transactions_are_bounded() {
    let mut world = World::with_leader();
    let count = limits::OPEN_TRANSACTIONS_MAX as i64;
    let mut responses = Vec::new();
    for producer in 0..count {
        responses.push(world.append(1, transactional_batch(producer, 0, 0, "")));
        if responses.len() >= 1_000 || producer == count - 1 {
            for mut response in std::mem::take(&mut responses) {
                world.wait_for_response(&mut response).unwrap();
            }
        }
    }
    assert_eq!(world.produce(1, transactional_batch(count, 0, 0, "")), Err(AppendError::Overloaded(KEY)));
    assert!(
        world.produce(1, transactional_batch(3, 0, 1, "")).is_ok(),
        "transactions that are already open can continue"
    );
    world.end_transaction(1, end_marker(0, 0, true)).unwrap();
    assert!(world.produce(1, transactional_batch(count, 0, 0, "")).is_ok());
}

#[cfg(feature = "mutants")]
mod mutants {
    use chronik_mutants::Mutant;

    use chronik_replica::testing::assert_mutant_killed;

    #[test]
    fn scenarios_kill_their_mutants() {
        assert_mutant_killed(
            Mutant::OpenTransactionsVisible,
            super::open_records_are_hidden_and_a_commit_is_visible_at_every_replica,
        );
        assert_mutant_killed(Mutant::AbortedListLost, super::check_transactions_across_failover);
        assert_mutant_killed(Mutant::MarkerRepeated, super::a_duplicate_marker_is_a_no_op);
        assert_mutant_killed(
            Mutant::LateBatchOpens,
            super::opening_a_transaction_requires_a_valid_verification_guard,
        );
        assert_mutant_killed(Mutant::OpenTransactionsNotSaved, super::check_open_transactions_in_snapshot);
    }
}
