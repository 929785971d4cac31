//! Tests the basics of Raft groups: elections, replication, leadership transfer, restarts and failover time.

use chronik_log::{MemDisk, UnsyncedPolicy};
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::{LeaderEpoch, NodeId, Offset};

#[test]
fn the_designated_voter_leads_without_waiting() {
    let mut world = World::new(3);
    world.create_on_all_nodes(KEY, TopicSettings::default());
    assert_eq!(world.established_leader(KEY), Some(NodeId(1)), "elected without a single tick");
    for node in 1..=3 {
        let view = world.view(node);
        assert_eq!(view.leader, Some(NodeId(1)));
        assert_eq!(view.leader_epoch, LeaderEpoch(1));
        assert_eq!((view.high_watermark, view.applied), (Offset(0), Index(1)));
    }
    let changes = world.take_leader_changes(1);
    let isr = vec![NodeId(1), NodeId(2), NodeId(3)];
    let expected = LeaderChange { key: KEY, leader: Some(NodeId(1)), epoch: LeaderEpoch(1), isr };
    assert_eq!(changes, vec![expected]);
}

#[test]
fn a_turn_handles_a_bounded_number_of_replicas_and_starves_none() {
    let replicas = 3 * limits::REPLICAS_PER_TURN_MAX as i32;
    let mut world = World::new(1);
    (0..replicas)
        .for_each(|partition| world.open_replica(NodeId(1), key(partition), TopicSettings::default()));
    let led_count = |world: &World| {
        (0..replicas).filter(|partition| world.established_leader(key(*partition)).is_some()).count()
    };
    let mut before = led_count(&world);
    let mut turns = 0;
    while world.turn(NodeId(1)) {
        let now = led_count(&world);
        assert!(now <= before + limits::REPLICAS_PER_TURN_MAX, "{now} after {before}");
        (before, turns) = (now, turns + 1);
    }
    assert_eq!(before, replicas as usize);
    assert!((3..20).contains(&turns), "{turns} turns");
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn groups_that_wait_longer_than_an_election_timeout_for_a_turn_elect_once() {
    let mut world = World::with_config(3, |config| HostConfig { election_ticks: 10, ..config });
    let groups = 12 * limits::REPLICAS_PER_TURN_MAX as i32;
    for node in world.node_ids() {
        (0..groups).for_each(|at| world.open_replica(node, key(at), TopicSettings::default()));
    }
    let all_hibernate = (0..300).any(|_| {
        world.busy_tick();
        (1..=3).all(|node| !world.host(node).needs_ticks())
    });
    assert!(
        all_hibernate,
        "the groups are still awake after {} campaigns",
        world.sum_counter(|counters| &counters.campaigns)
    );
    assert_eq!(world.sum_counter(|counters| &counters.elections_won), groups as u64);
    assert!(world.sum_counter(|counters| &counters.ticks_skipped) > 0);
}

#[test]
fn a_candidate_does_not_campaign_again_while_its_vote_is_being_synced() {
    let mut world = World::with_config(3, |config| HostConfig { sync: SyncMode::Deferred, ..config });
    world.node(1).hold_syncs = true;
    world.no_ticks.extend([NodeId(2), NodeId(3)]);
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world.run_ticks(100);
    world.node(1).hold_syncs = false;
    world.settle();
    assert_eq!(world.established_leader(KEY), Some(NodeId(1)));
    assert_eq!(world.counters(1).campaigns.get(), 1);
}

#[test]
fn batches_get_offsets_and_reach_every_replica() {
    let mut world = World::with_leader();
    assert_eq!(world.produce(1, batch(&["a", "b", "c"])), appended_at(0));
    assert_eq!(world.produce(1, batch(&["d", "e"])), appended_at(3));
    for node in 1..=3 {
        assert_eq!(world.view(node).high_watermark, Offset(5));
        assert_eq!(world.record_values(node), ["a", "b", "c", "d", "e"]);
    }
    let batches = world.host(2).read(KEY, Offset(3), Offset(5), 1, true).unwrap();
    let header = chronik_wire::batch::BatchHeader::parse(&batches[0]).unwrap();
    assert_eq!((header.base_offset, header.partition_leader_epoch), (Offset(3), LeaderEpoch(1)));
}

#[test]
fn batches_of_one_turn_share_one_ready() {
    let mut world = World::with_leader();
    world.delivered = 0;
    let mut responses: Vec<_> = (0..100).map(|_| world.append(1, batch(&["x"]))).collect();
    world.settle();
    for (offset, response) in responses.iter_mut().enumerate() {
        assert_eq!(response.try_recv().unwrap(), appended_at(offset as i64));
    }
    assert!(world.delivered <= 12, "{} messages for 100 batches", world.delivered);
}

#[test]
fn appends_to_a_follower_or_unknown_partition_or_of_garbage_are_rejected() {
    let mut world = World::with_leader();
    let rejected = world.produce(2, batch(&["x"]));
    assert_eq!(rejected, Err(AppendError::NotLeader { hint: Some(NodeId(1)) }));
    let not_hosted = world.host(2).append(key(9), batch(&["x"]), Acks::All, NO_DEADLINE).try_recv().unwrap();
    assert_eq!(not_hosted, Err(AppendError::NotHosted(key(9))));
    let garbage = bytes::BytesMut::from(&b"no batch"[..]);
    assert_eq!(world.produce(1, garbage), Err(AppendError::InvalidBatch));
}

#[test]
fn leadership_moves_when_the_leader_is_isolated_and_on_request() {
    let mut world = World::with_leader();
    world.produce(1, batch(&["a"])).unwrap();
    world.isolate(1);
    world.tick_until("another leader", |world| matches!(world.established_leader(KEY), Some(NodeId(2 | 3))));
    let leader = world.established_leader(KEY).unwrap();
    assert_eq!(world.produce(leader.0, batch(&["b"])), appended_at(1));
    world.tick_until("the old leader steps down", |world| world.view(1).role == Role::Follower);
    world.heal_network();
    world.tick_until("the old leader follows", |world| world.view(1).high_watermark == Offset(2));
    assert_eq!(world.record_values(1), ["a", "b"]);

    let target = if leader == NodeId(2) { NodeId(3) } else { NodeId(2) };
    world.host(leader.0).transfer_leader(KEY, target).unwrap();
    world.settle();
    assert_eq!(world.established_leader(KEY), Some(target), "a transfer takes no tick");
    assert_eq!(world.produce(target.0, batch(&["c"])), appended_at(2));
    let lost = world.take_leader_changes(leader.0).pop().unwrap();
    assert_eq!((lost.leader.is_some_and(|node| node == leader), lost.isr), (false, vec![]));
    world.host(target.0).step_down(KEY).unwrap();
    world.settle();
    assert_ne!(world.established_leader(KEY), Some(target));
}

#[test]
fn a_single_replica_group_commits_alone_and_reads_without_waiting() {
    let mut world = World::new(1);
    world.create_on_all_nodes(KEY, TopicSettings::default());
    assert_eq!(world.produce(1, batch(&["a"])), appended_at(0));
    let passed = world.enter_gate(1).try_recv().unwrap().unwrap();
    assert!(!passed.waited, "the read passes immediately");
}

#[test]
fn a_single_replica_leads_as_soon_as_it_has_replayed_its_log() {
    let mut world = World::new(1);
    world.create_on_all_nodes(KEY, TopicSettings::default());
    let large = "x".repeat(700_000);
    for offset in 0..5 {
        assert_eq!(world.produce(1, batch(&[&large])), appended_at(offset));
    }
    // Give the replica time to write its commit index.
    world.run_ticks(2);
    world.crash(1, UnsyncedPolicy::Keep);
    world.restart(1);
    let ticks = world.tick_until("a leader again", |world| world.established_leader(KEY).is_some());
    assert!(ticks <= 1, "{ticks} ticks; a single replica must not wait for an election timeout");
    assert_eq!(world.produce(1, batch(&["after"])), appended_at(5));
}

#[test]
fn everything_survives_the_crash_of_all_nodes() {
    let mut world = World::with_leader();
    for value in 0..20 {
        world.produce(1, batch(&[&value.to_string()])).unwrap();
    }
    for node in 1..=3 {
        world.crash(node, UnsyncedPolicy::Drop);
    }
    for node in 1..=3 {
        world.restart(node);
    }
    world.tick_until("a leader again", |world| world.established_leader(KEY).is_some());
    let leader = world.established_leader(KEY).unwrap().0;
    assert_eq!(world.produce(leader, batch(&["after"])), appended_at(20));
    world
        .tick_until("all applied", |world| (1..=3).all(|node| world.view(node).high_watermark == Offset(21)));
    for node in 1..=3 {
        assert_eq!(world.record_values(node).len(), 21);
        assert_eq!(world.record_values(node)[20], "after");
    }
    assert!(world.view(1).leader_epoch > LeaderEpoch(1));
}

#[test]
fn a_leader_known_to_be_down_is_replaced_within_a_few_ticks() {
    for partition in 0..6 {
        let mut world = World::new(3);
        let key = key(partition);
        world.create_on_all_nodes(key, TopicSettings::default());
        let leader = world.established_leader(key).unwrap();
        world.crash(leader.0, UnsyncedPolicy::Drop);
        world.notify_peer_down(leader.0, true);
        let ticks = world.tick_until("another leader", |world| {
            world.established_leader(key).is_some_and(|other| other != leader)
        });
        assert!(ticks <= 8, "partition {partition} took {ticks} ticks, an election timeout has 15");
    }
}

#[test]
fn messages_for_a_group_that_does_not_exist_yet_wait_for_it() {
    let mut world = World::new(3);
    world.open_replica(NodeId(1), KEY, TopicSettings::default());
    world.settle();
    assert_eq!(world.established_leader(KEY), None);
    assert!(world.counters(2).early_messages_kept.get() > 0);
    world.open_replica(NodeId(2), KEY, TopicSettings::default());
    world.settle();
    assert_eq!(world.established_leader(KEY), Some(NodeId(1)), "no tick was needed");
    world.run_ticks(200);
    assert!(world.counters(3).early_messages_dropped.get() > 0, "node 3 never created the replica");
}

#[test]
fn a_panic_stops_only_the_affected_replica() {
    let mut world = World::with_leader();
    world.create_on_all_nodes(key(3), TopicSettings::default());
    world.produce(1, batch(&["a"])).unwrap();
    // An append whose entries leave a gap violates an invariant of raft-rs. It is passed directly to the
    // host, because the codec would reject it.
    let mut invalid_append = raft::eraftpb::Message::default();
    invalid_append.set_msg_type(raft::eraftpb::MessageType::MsgAppend);
    (
        invalid_append.to,
        invalid_append.from,
        invalid_append.term,
        invalid_append.index,
        invalid_append.log_term,
    ) = (3, 2, 1, 2, 1);
    invalid_append.set_entries(vec![raft::eraftpb::Entry { index: 9, term: 1, ..Default::default() }].into());
    world.host(2).on_message(NodeId(1), KEY, ReplicaMessage::Raft(invalid_append));
    assert!(world.view(2).stopped);
    assert!(world.host(2).replica(KEY).unwrap().stop_reason().unwrap().contains("broken invariant"));
    assert_eq!(world.counters(2).replicas_stopped.get(), 1);
    let rejected = world.enter_gate(2).try_recv().unwrap().unwrap_err();
    assert_eq!(rejected.kind, GateErrorKind::Stopped);
    assert_eq!(world.produce(1, batch(&["b"])), appended_at(1), "the other two replicas keep working");
    let other = world.established_leader(key(3)).unwrap().0;
    let mut response = world.host(other).append(key(3), batch(&["c"]), Acks::All, NO_DEADLINE);
    assert_eq!(
        world.wait_for_response(&mut response),
        appended_at(0),
        "the host's other groups keep working"
    );
    world.host(2).close_replica(KEY).unwrap();
    world.open_replica(NodeId(2), KEY, TopicSettings::default());
    let log_end = world.host(2).replica(KEY).unwrap().log().log_end();
    assert_eq!(log_end, Offset(1), "the stopped replica has kept its files");
    world.tick_until("the reopened replica caught up", |world| world.view(2).high_watermark == Offset(2));
}

#[test]
fn removing_a_replica_fails_pending_reads_and_wakes_its_watches() {
    let mut world = World::with_leader();
    world.isolate(2);
    let mut gate = world.enter_gate(2);
    let mut watch = Watch::new(world.host(2).status_board());
    watch.add(KEY);
    world.settle();
    assert!(is_pending(&mut gate));
    assert!(remove_replica_and_data(world.host(2)));
    assert_eq!(gate.try_recv().unwrap().unwrap_err().kind, GateErrorKind::Removed);
    assert_eq!(watch.take_changes(), vec![KEY]);
    assert!(world.host(2).view(KEY).is_err());
    let entered = world.enter_gate(2).try_recv().unwrap().unwrap_err();
    assert_eq!(entered.kind, GateErrorKind::Removed);
    assert_eq!(world.counters(2).replicas_removed.get(), 1);
}

#[test]
fn a_watch_reports_every_advance_of_the_high_watermark() {
    let mut world = World::with_leader();
    let mut watch = Watch::new(world.host(3).status_board());
    watch.add(KEY);
    for value in ["a", "b"] {
        world.produce(1, batch(&[value])).unwrap();
        assert_eq!(watch.take_changes(), vec![KEY]);
    }
    world.run_ticks(10);
    assert!(watch.take_changes().is_empty(), "heartbeats are no change");
    watch.remove(KEY);
    world.produce(1, batch(&["c"])).unwrap();
    assert!(watch.take_changes().is_empty());
}

#[test]
fn elections_are_deterministic_and_split_votes_resolve() {
    let run = |seed: u64| {
        // Hibernation is disabled, because this test does not notify the followers that their leader is down.
        let mut world = World::with_config(5, |config| HostConfig { seed, hibernates: false, ..config });
        world.create_on_all_nodes(KEY, TopicSettings::default());
        let mut trace = Vec::new();
        for _ in 0..6 {
            let leader = world.established_leader(KEY).unwrap();
            world.isolate(leader.0);
            let ticks = world.tick_until("another leader", |world| {
                world.established_leader(KEY).is_some_and(|other| other != leader)
            });
            trace.push((ticks, world.established_leader(KEY).unwrap()));
            world.heal_network();
            world.run_ticks(40);
        }
        trace
    };
    for seed in 0..5 {
        let trace = run(seed);
        assert_eq!(trace, run(seed), "same seed, same elections");
        assert!(trace.iter().all(|(ticks, _)| *ticks <= 90), "{trace:?}");
    }
    assert_ne!(run(1), run(2));
}

#[test]
fn a_thousand_groups_elect_leaders_without_waiting_for_a_timeout() {
    let mut world = World::new(3);
    for partition in 0..1_000 {
        for id in world.node_ids() {
            world.open_replica(id, key(partition), TopicSettings::default());
        }
    }
    // This only delivers messages. The simulated clock does not advance.
    world.settle();
    for partition in 0..1_000 {
        assert!(world.established_leader(key(partition)).is_some(), "partition {partition} has no leader");
    }
}

#[test]
fn a_disk_error_stops_the_replica_and_leadership_moves() {
    let mut world = World::with_leader();
    let disk: MemDisk = world.node(1).disk.clone();
    disk.fail_next_syncs(1);
    let mut response = world.append(1, batch(&["a"]));
    world.settle();
    assert!(world.view(1).stopped);
    // The entry was sent to the followers before the leader's own sync failed, so the outcome of the append
    // is unknown.
    assert_eq!(response.try_recv().unwrap(), Err(AppendError::TimedOut));
    assert_eq!(world.produce(1, batch(&["b"])), Err(AppendError::Storage));
    world.tick_until("another leader", |world| matches!(world.established_leader(KEY), Some(NodeId(2 | 3))));
    let leader = world.established_leader(KEY).unwrap().0;
    world.produce(leader, batch(&["c"])).unwrap();
}
