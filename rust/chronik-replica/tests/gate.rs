//! Tests the read gate in complete Raft groups: every replica serves all acknowledged writes, no stale read
//! passes, and every read ends with a result or an error. The tests of ReadIndex rounds run in a mode in which
//! every read uses them. `statuses` tests the confirmation by statuses.

use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::{NodeId, Offset};
use raft::eraftpb::MessageType;

const GATES: [GateMode; 2] = [GateMode::RoundsOnly, GateMode::On];

fn world_with_rounds() -> World {
    World::with_leader().with_rounds_only()
}

fn world_with_gate_mode(gate: GateMode) -> World {
    let mut world = World::with_config(3, |config| HostConfig { faults: Faults { gate }, ..config });
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world
}

fn raft_type(envelope: &Envelope) -> Option<MessageType> {
    match &envelope.message {
        ReplicaMessage::Raft(message) => Some(message.get_msg_type()),
        _ => None,
    }
}

/// Reads at node 3 while it still lacks an acknowledged record. Returns the high watermark that the read
/// sees, and the number of ReadIndex rounds at node 3.
fn read_at_a_lagging_follower(gate: GateMode) -> (Offset, u64) {
    let mut world = world_with_gate_mode(gate);
    world.hold = Some(Box::new(|envelope| {
        envelope.to == NodeId(3) && raft_type(envelope) == Some(MessageType::MsgAppend)
    }));
    world.produce(1, batch(&["v1"])).unwrap();
    let mut gate = world.enter_gate(3);
    world.settle();
    let passed = gate.try_recv().unwrap_or_else(|_| {
        world.release_held_messages();
        gate.try_recv().unwrap()
    });
    passed.unwrap();
    (world.view(3).high_watermark, world.counters(3).read_gate_rounds.get())
}

#[test]
fn a_lagging_follower_serves_acknowledged_records_only_with_the_read_gate() {
    for gate in GATES {
        assert_eq!(read_at_a_lagging_follower(gate), (Offset(1), 1));
        assert_eq!(read_at_a_lagging_follower(GateMode::Off), (Offset(0), 0), "stale without the gate");
    }
}

/// Isolates the leader and lets a new leader acknowledge a record. Returns whether a read then passes the
/// gate at the old leader.
fn read_passes_at_a_deposed_leader(gate: GateMode) -> bool {
    let mut world = world_with_gate_mode(gate);
    world.produce(1, batch(&["v1"])).unwrap();
    world.isolate(1);
    world.no_ticks.insert(NodeId(1));
    world.tick_until("another leader", |world| world.established_leader(KEY) != Some(NodeId(1)));
    let leader = world.established_leader(KEY).unwrap();
    world.produce(leader.0, batch(&["v2"])).unwrap();
    assert_eq!(world.view(1).role, Role::Leader, "node 1 still considers itself the leader");
    let mut gate = world.enter_gate_until(1, NO_DEADLINE);
    world.run_ticks(20);
    world.no_ticks.clear();
    let passed = world.wait_for_response(&mut gate).is_ok();
    assert_eq!(world.view(1).high_watermark, Offset(1));
    passed
}

#[test]
fn a_deposed_leader_never_passes_the_gate() {
    for gate in GATES {
        assert!(!read_passes_at_a_deposed_leader(gate));
        assert!(read_passes_at_a_deposed_leader(GateMode::Off), "stale without the gate");
    }
}

#[test]
fn a_delayed_heartbeat_response_confirms_no_read_at_a_deposed_leader() {
    let mut world = world_with_rounds();
    world.produce(1, batch(&["v1"])).unwrap();
    // Start a read at the leader. The periodic heartbeat repeats the read's context, so node 3 responds to it
    // at least twice.
    world.cut_link_one_way(1, 2);
    world.hold = Some(Box::new(|envelope| {
        envelope.from == NodeId(3) && raft_type(envelope) == Some(MessageType::MsgHeartbeatResponse)
    }));
    let mut first = world.enter_gate(1);
    world.settle();
    world.run_ticks(3);
    let mut delayed: Vec<Envelope> = std::mem::take(&mut world.held);
    world.hold = None;
    let context = |envelope: &Envelope| match &envelope.message {
        ReplicaMessage::Raft(message) => message.context.clone(),
        _ => bytes::Bytes::new(),
    };
    delayed.retain(|envelope| !context(envelope).is_empty());
    assert!(delayed.len() >= 2, "expected two responses with the same context");
    assert_eq!(context(&delayed[0]), context(&delayed[1]));
    world.deliver(delayed[0].clone());
    world.settle();
    assert!(first.try_recv().unwrap().is_ok(), "the first response confirms the first read");

    world.isolate(1);
    world.no_ticks.insert(NodeId(1));
    world.tick_until("another leader", |world| world.established_leader(KEY) != Some(NodeId(1)));
    let leader = world.established_leader(KEY).unwrap();
    world.produce(leader.0, batch(&["v2"])).unwrap();

    // Start a new read at the deposed leader. Its rounds time out and are retried, and the delayed response
    // arrives after each retry.
    let mut reader = world.enter_gate(1);
    world.settle();
    for round in 0..3 {
        world.now_ms += 1_000;
        let now_ms = world.now_ms;
        world.host(1).on_tick(now_ms);
        world.settle();
        world.deliver(delayed[1].clone());
        world.settle();
        if !is_pending(&mut reader) {
            panic!("stale read in round {round}");
        }
    }
    assert!(world.counters(1).read_gate_retries.get() >= 1, "the reader's rounds were sent again");
    world.no_ticks.clear();
    let error = world.wait_for_response(&mut reader).unwrap_err();
    assert!(matches!(error.kind, GateErrorKind::NoLeader | GateErrorKind::Behind));
}

#[test]
fn a_thousand_readers_need_at_most_two_read_index_rounds() {
    for node in 1..=3 {
        let mut world = world_with_rounds();
        world.produce(1, batch(&["v1"])).unwrap();
        let before = world.counters(node).read_gate_rounds.get();
        let mut gates: Vec<GateReceiver> = (0..500).map(|_| world.enter_gate(node)).collect();
        world.turn(NodeId(node));
        gates.extend((0..500).map(|_| world.enter_gate(node)));
        world.settle();
        for gate in &mut gates {
            assert!(gate.try_recv().unwrap().is_ok());
        }
        let rounds = world.counters(node).read_gate_rounds.get() - before;
        assert!((1..=2).contains(&rounds), "{rounds} rounds at node {node}");
        assert_eq!(world.counters(node).read_gate_waits.get(), 1_000);
    }
}

#[test]
fn readers_of_all_nodes_in_one_turn_share_one_context_at_the_leader() {
    let mut world = world_with_rounds();
    let mut gates: Vec<GateReceiver> = (1..=3).map(|node| world.enter_gate(node)).collect();
    world.turn(NodeId(2));
    world.turn(NodeId(3));
    world.settle();
    for gate in &mut gates {
        assert!(gate.try_recv().unwrap().is_ok());
    }
    assert!(world.counters(1).read_index_calls.get() <= 2);
    assert_eq!(world.counters(1).barriers_served.get(), 2);
}

#[test]
fn without_a_leader_a_read_is_rejected_at_its_deadline() {
    let mut world = world_with_rounds();
    for node in 1..=3 {
        world.isolate_and_notify(node);
    }
    world.tick_until("no node knows a leader", |world| (1..=3).all(|node| world.view(node).leader.is_none()));
    let deadline_ms = world.now_ms + 300;
    let mut gate = world.enter_gate_until(2, deadline_ms);
    assert_eq!(
        world.wait_for_response(&mut gate),
        Err(GateError { kind: GateErrorKind::NoLeader, leader: None }),
    );
    assert_eq!(world.now_ms, deadline_ms);
    assert_eq!(world.counters(2).read_gate_timeouts.get(), 1);
    // A read without a deadline of its own fails after the maximum wait.
    let entered_ms = world.now_ms;
    world.pass_gate(3).unwrap_err();
    assert_eq!(world.now_ms - entered_ms, 5_000);
}

#[test]
fn a_reader_waits_for_the_leader_to_commit_in_its_own_term() {
    GATES.into_iter().for_each(read_before_the_leader_commits_in_its_own_term);
}

fn read_before_the_leader_commits_in_its_own_term(gate: GateMode) {
    let mut world = if gate == GateMode::On { World::with_leader() } else { world_with_rounds() };
    world.produce(1, batch(&["v1"])).unwrap();
    world.cut_link_one_way(3, 1);
    world.cut_link_one_way(1, 3);
    world.cut_link_one_way(3, 2);
    // Node 2 wins with the vote of node 1, but its no-op entry is held.
    world.hold = Some(Box::new(|envelope| {
        envelope.from == NodeId(2) && raft_type(envelope) == Some(MessageType::MsgAppend)
    }));
    world.host(1).transfer_leader(KEY, NodeId(2)).unwrap();
    world.tick_until("node 2 leads", |world| world.view(2).role == Role::Leader);
    assert!(!world.view(2).is_established_leader);
    let mut at_leader = world.enter_gate(2);
    let mut at_follower = world.enter_gate(1);
    world.run_ticks(2);
    assert!(is_pending(&mut at_leader) && is_pending(&mut at_follower));
    world.release_held_messages();
    let passed = world.wait_for_response(&mut at_leader).unwrap();
    assert!(passed.index >= Index(3), "the read index must include the new leader's no-op: {passed:?}");
    world.wait_for_response(&mut at_follower).unwrap();
    assert!(world.view(2).is_established_leader);
}

#[test]
fn a_follower_read_fails_if_the_leader_never_commits_in_its_term() {
    let mut world = world_with_rounds();
    world.hold = Some(Box::new(|envelope| {
        envelope.from == NodeId(2) && raft_type(envelope) == Some(MessageType::MsgAppend)
    }));
    world.host(1).transfer_leader(KEY, NodeId(2)).unwrap();
    world.tick_until("node 2 leads", |world| world.view(2).role == Role::Leader);
    world.tick_until("node 1 follows node 2", |world| world.view(1).leader == Some(NodeId(2)));
    let deadline_ms = world.now_ms + 400;
    let mut gate = world.enter_gate_until(1, deadline_ms);
    let error = world.wait_for_response(&mut gate).unwrap_err();
    assert_eq!(error, GateError { kind: GateErrorKind::Behind, leader: Some(NodeId(2)) });
    assert!(world.counters(2).barriers_parked.get() >= 1, "the leader queued the request");
    world.run_ticks(2);
    assert!(world.counters(2).barriers_refused.get() >= 1, "the leader keeps no request beyond the deadline");
}

#[test]
fn a_leader_change_immediately_starts_a_new_read_index_round() {
    let mut world = world_with_rounds();
    // The first leader's ReadIndex response is held until after a leadership transfer.
    world.hold =
        Some(Box::new(|envelope| matches!(envelope.message, ReplicaMessage::ReadIndexResponse { .. })));
    let mut gate = world.enter_gate(3);
    world.settle();
    assert!(is_pending(&mut gate));
    let stale_responses = std::mem::take(&mut world.held);
    world.hold = None;
    world.host(1).transfer_leader(KEY, NodeId(2)).unwrap();
    world.settle();
    assert!(gate.try_recv().unwrap().is_ok(), "the read passes without a tick");
    assert_eq!(world.counters(3).read_gate_rounds.get(), 2);
    assert_eq!(world.counters(3).read_gate_retries.get(), 1);
    for response in stale_responses {
        world.deliver(response);
    }
    assert_eq!(world.counters(3).barrier_answers_ignored.get(), 1);
}

#[test]
fn pending_reads_succeed_after_their_node_loses_leadership() {
    let mut world = world_with_rounds();
    world.hold = Some(Box::new(|envelope| raft_type(envelope) == Some(MessageType::MsgHeartbeatResponse)));
    let mut gate = world.enter_gate(1);
    world.settle();
    assert!(is_pending(&mut gate));
    world.hold = None;
    world.host(1).transfer_leader(KEY, NodeId(3)).unwrap();
    world.settle();
    let delayed = std::mem::take(&mut world.held);
    for response in delayed {
        world.deliver(response);
    }
    world.settle();
    assert!(world.wait_for_response(&mut gate).is_ok());
    assert_eq!(world.established_leader(KEY), Some(NodeId(3)));
    assert_eq!(world.counters(1).reads_at_deposed_leader.get(), 1);
    assert_eq!(world.counters(1).leader_transfers.get(), 1);
}

#[test]
fn a_lost_message_of_any_kind_only_delays_the_read() {
    type LossFilter = fn(&Envelope) -> bool;
    let cases: [(&str, LossFilter); 4] = [
        ("request", |envelope| matches!(envelope.message, ReplicaMessage::ReadIndexRequest { .. })),
        ("reply", |envelope| matches!(envelope.message, ReplicaMessage::ReadIndexResponse { .. })),
        ("heartbeat", |envelope| raft_type(envelope) == Some(MessageType::MsgHeartbeat)),
        ("response", |envelope| raft_type(envelope) == Some(MessageType::MsgHeartbeatResponse)),
    ];
    for (message_kind, is_lost) in cases {
        for node in [1, 3] {
            let mut world = world_with_rounds();
            world.hold = Some(Box::new(is_lost));
            let mut gate = world.enter_gate(node);
            world.settle();
            world.held.clear();
            world.hold = None;
            let start_ms = world.now_ms;
            assert!(world.wait_for_response(&mut gate).is_ok(), "{message_kind} lost, node {node}");
            let took_ms = world.now_ms - start_ms;
            assert!(took_ms <= 150, "{message_kind} lost, node {node}: {took_ms} ms");
        }
    }
}

#[test]
fn duplicated_messages_are_harmless() {
    let mut world = world_with_rounds();
    world.duplicate_percent = 100;
    for value in 0..20 {
        world.produce(1, batch(&[&value.to_string()])).unwrap();
        for node in 1..=3 {
            world.pass_gate(node).unwrap();
            assert_eq!(world.view(node).high_watermark, Offset(value + 1));
        }
    }
    assert!(world.sum_counter(|counters| &counters.barrier_answers_ignored) >= 20);
}

/// Starts a read at node 3 and holds the leader's ReadIndex response. A second record is then acknowledged
/// without reaching node 3. Returns the cluster and the pending read.
fn world_with_a_held_response() -> (World, GateReceiver) {
    let mut world = world_with_rounds();
    world.produce(1, batch(&["v1"])).unwrap();
    world.run_ticks(1);
    world.hold = Some(Box::new(|envelope| {
        envelope.to == NodeId(3)
            && (raft_type(envelope) == Some(MessageType::MsgAppend)
                || matches!(envelope.message, ReplicaMessage::ReadIndexResponse { .. }))
    }));
    let early = world.enter_gate(3);
    world.settle();
    world.produce(1, batch(&["v2"])).unwrap();
    (world, early)
}

fn take_held_response(world: &mut World) -> Envelope {
    let is_response =
        |envelope: &Envelope| matches!(envelope.message, ReplicaMessage::ReadIndexResponse { .. });
    let at = world.held.iter().position(is_response).unwrap();
    world.held.remove(at)
}

#[test]
fn a_read_that_arrives_during_a_round_waits_for_the_next_round() {
    let (mut world, mut early) = world_with_a_held_response();
    let mut late = world.enter_gate(3);
    world.settle();
    let response = take_held_response(&mut world);
    world.deliver(response);
    world.settle();
    assert!(early.try_recv().unwrap().is_ok(), "the early read needs only the first record");
    assert!(is_pending(&mut late), "the late read began after the second record was acknowledged");
    world.release_held_messages();
    assert!(world.wait_for_response(&mut late).is_ok());
    assert_eq!(world.view(3).high_watermark, Offset(2));
}

#[test]
fn a_response_to_a_timed_out_round_releases_no_later_read() {
    let (mut world, mut early) = world_with_a_held_response();
    let response = take_held_response(&mut world);
    let mut late = world.enter_gate(3);
    world.tick_until("a second round", |world| world.counters(3).read_gate_rounds.get() > 1);
    assert!(is_pending(&mut late));
    world.deliver(response);
    world.settle();
    assert!(early.try_recv().unwrap().is_ok(), "a late response is valid for the reads of its own round");
    assert!(is_pending(&mut late), "the late read belongs to the second round");
    world.release_held_messages();
    assert!(world.wait_for_response(&mut late).is_ok());
}

#[test]
fn the_read_gate_and_the_leaders_read_index_queue_are_bounded() {
    let mut world = world_with_rounds();
    world.isolate(2);
    let mut gates: Vec<GateReceiver> = (0..limits::GATE_WAITERS_MAX).map(|_| world.enter_gate(2)).collect();
    let error = world.enter_gate(2).try_recv().unwrap().unwrap_err();
    assert_eq!(error.kind, GateErrorKind::Behind);
    world.settle();
    assert!(is_pending(&mut gates[0]));
    // The leader queues a limited number of ReadIndex requests and rejects the rest. The held Raft messages
    // keep it from confirming any of them.
    let flood = limits::READ_INDEX_REQUESTS_MAX as u64 + 10;
    world.hold = Some(Box::new(|envelope| raft_type(envelope).is_some()));
    for request_id in 0..flood {
        let request = ReplicaMessage::ReadIndexRequest { request_id, wait_ms: 100 };
        world.host(1).on_message(NodeId(3), KEY, request);
    }
    assert_eq!(world.counters(1).barriers_refused.get(), 10);
    world.settle();
    world.held.clear();
    world.run_ticks(10);
    assert_eq!(world.counters(1).barriers_refused.get(), flood, "every request must get a response");
}

/// Runs one seed with random faults, writes, and reads at every node. Returns the number of stale reads and
/// the total number of reads that passed the gate.
fn run_with_random_faults(seed: u64, gate: GateMode) -> (u64, u64) {
    let mut world = world_with_gate_mode(gate);
    world.seed(seed);
    let (mut acked, mut stale, mut passes) = (0, 0, 0);
    let mut writes: Vec<AppendReceiver> = Vec::new();
    let mut reads: Vec<(i32, i64, GateReceiver)> = Vec::new();
    for step in 0..600 {
        if step % 40 == 0 {
            world.drop_percent = [0, 0, 10, 30][world.random_below(4) as usize];
            world.delay_percent = [0, 10, 40][world.random_below(3) as usize];
            world.duplicate_percent = [0, 20][world.random_below(2) as usize];
            world.heal_network();
            world.no_ticks.clear();
            let leader = world.established_leader(KEY).map_or(1, |node| node.0);
            let victim = if world.random_below(2) == 0 { leader } else { 1 + world.random_below(3) as i32 };
            match world.random_below(4) {
                0 => world.isolate(victim),
                1 => world.cut_link_one_way(victim, 1 + victim % 3),
                2 => {
                    world.isolate(victim);
                    world.no_ticks.insert(NodeId(victim));
                }
                _ => {}
            }
        }
        for node in 1..=3 {
            let deadline_ms = world.now_ms + 300;
            if world.view(node).role == Role::Leader {
                writes.extend(world.try_append(node, batch(&[&step.to_string()]), deadline_ms));
            }
            let gate = world.enter_gate_until(node, deadline_ms);
            reads.push((node, acked, gate));
        }
        world.tick();
        writes.retain_mut(|write| match write.try_recv() {
            Ok(Ok(appended)) => {
                acked = acked.max(appended.base_offset.0 + 1);
                false
            }
            Ok(Err(_)) => false,
            Err(_) => true,
        });
        let mut still_pending = Vec::new();
        for (node, min_end, mut gate) in reads {
            match gate.try_recv() {
                Ok(Ok(_)) => {
                    passes += 1;
                    stale += u64::from(world.view(node).high_watermark.0 < min_end);
                }
                Ok(Err(_)) => {}
                Err(_) => still_pending.push((node, min_end, gate)),
            }
        }
        reads = still_pending;
    }
    assert!(acked > 0, "seed {seed} wrote nothing");
    (stale, passes)
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn random_faults_never_release_a_stale_read() {
    for (seed, gate) in (1..=24).zip(GATES.into_iter().cycle()) {
        let (stale, passes) = run_with_random_faults(seed, gate);
        assert_eq!(stale, 0, "seed {seed}");
        assert!(passes > 300, "seed {seed} passed only {passes} readers");
    }
    let stale: u64 = (1..=4).map(|seed| run_with_random_faults(seed, GateMode::Off).0).sum();
    assert!(stale > 0, "without the gate the same runs show stale reads");
}

#[test]
fn one_seed_releases_no_stale_read() {
    for gate in GATES {
        let (stale, passes) = run_with_random_faults(1, gate);
        assert!(stale == 0 && passes > 300, "{stale} of {passes} reads were stale");
    }
}

/// Checks that each of these tests fails with the corresponding mutant enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;

    assert_mutant_killed(
        Mutant::FollowerUngated,
        a_lagging_follower_serves_acknowledged_records_only_with_the_read_gate,
    );
    assert_mutant_killed(
        Mutant::ApplyNotAwaited,
        a_lagging_follower_serves_acknowledged_records_only_with_the_read_gate,
    );
    assert_mutant_killed(Mutant::LeaderUngated, a_deposed_leader_never_passes_the_gate);
    assert_mutant_killed(Mutant::LeaseReads, a_deposed_leader_never_passes_the_gate);
    assert_mutant_killed(
        Mutant::ContextReused,
        a_delayed_heartbeat_response_confirms_no_read_at_a_deposed_leader,
    );
    assert_mutant_killed(Mutant::OwnTermNotAwaited, a_reader_waits_for_the_leader_to_commit_in_its_own_term);
    assert_mutant_killed(
        Mutant::RoundInFlightJoined,
        a_read_that_arrives_during_a_round_waits_for_the_next_round,
    );
    assert_mutant_killed(
        Mutant::ResponseMatchesAnyRound,
        a_response_to_a_timed_out_round_releases_no_later_read,
    );
}
