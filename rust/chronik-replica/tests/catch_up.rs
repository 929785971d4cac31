//! Tests the flow control of follower catch-up: only a few lagging followers catch up at a time, each is sent
//! entries no faster than it responds, and all of them eventually receive the whole log.

use std::cell::Cell;
use std::collections::BTreeSet;

use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::{NodeId, Offset, PartitionKey};
use raft::eraftpb::{Entry, MessageType};

const PARTITIONS: i32 = 5 * limits::CATCH_UP_FOLLOWERS_MAX as i32;

fn high_watermark(world: &World, node: i32, key: PartitionKey) -> Offset {
    let host = world.nodes[&NodeId(node)].host.as_ref().unwrap();
    host.view(key).unwrap().high_watermark
}

/// Returns a cluster in which every partition has one record and hibernates, so that no replica has the
/// record cached in memory.
fn hibernating_world() -> World {
    let mut world = World::new(3);
    for partition in 0..PARTITIONS {
        world.create_on_all_nodes(key(partition), TopicSettings::default());
    }
    world.tick_until("every partition has a leader", |world| {
        (0..PARTITIONS).all(|number| world.established_leader(key(number)).is_some())
    });
    for partition in 0..PARTITIONS {
        let leader = world.established_leader(key(partition)).unwrap();
        let mut response = world.host(leader.0).append(key(partition), batch(&["a"]), Acks::All, NO_DEADLINE);
        world.wait_for_response(&mut response).unwrap();
    }
    world.tick_until("all groups hibernate", |world| {
        world.nodes.values().all(|node| !node.host.as_ref().unwrap().needs_ticks())
    });
    world.release_unused_tails();
    world
}

/// Whether the message is an append that starts with the log's first entry, which the leader had to read from
/// disk.
fn carries_first_entry(envelope: &Envelope) -> bool {
    matches!(&envelope.message, ReplicaMessage::Raft(message)
        if message.get_msg_type() == MessageType::MsgAppend
            && message.get_entries().first().is_some_and(|entry| entry.index == 1))
}

#[test]
fn wiped_followers_catch_up_a_few_at_a_time() {
    let mut world = hibernating_world();
    world.restart_wiped(3, VoterStatus::Learner);
    world.notify_peer_down(3, true);
    world.notify_peer_up(3);
    world.hold = Some(Box::new(|envelope| envelope.to == NodeId(3) && carries_first_entry(envelope)));
    world.tick_until("a follower waits for a catch-up slot", |world| {
        world.sum_counter(|counters| &counters.catch_up_waits) > 0
    });
    for leader in [1, 2] {
        let from_leader = world.held.iter().filter(|envelope| envelope.from == NodeId(leader));
        let catching_up: BTreeSet<PartitionKey> = from_leader.map(|envelope| envelope.key).collect();
        assert!((1..=limits::CATCH_UP_FOLLOWERS_MAX).contains(&catching_up.len()), "{catching_up:?}");
    }
    // A read at a waiting follower gives that follower the next free catch-up slot.
    let is_waiting = |key: &PartitionKey| world.held.iter().all(|envelope| envelope.key != *key);
    let last = (0..PARTITIONS).map(key).rfind(is_waiting).unwrap();
    let mut gate = world.host(3).enter_gate(last, NO_DEADLINE);
    let since_ms = world.now_ms;
    world.release_held_messages();
    world.wait_for_response(&mut gate).unwrap();
    assert_eq!(high_watermark(&world, 3, last), Offset(1));
    assert!(
        world.now_ms < since_ms + limits::CATCH_UP_IDLE_TIMEOUT_MS,
        "the follower with a pending read was not prioritized"
    );
    world.tick_until("node 3 caught up", |world| {
        (0..PARTITIONS).all(|partition| high_watermark(world, 3, key(partition)) == Offset(1))
    });
}

/// Enough large records to fill the window of in-flight appends twice.
const LARGE_RECORDS: usize = 2 * limits::APPEND_MESSAGES_IN_FLIGHT_MAX;

/// Builds a batch so large that two of them do not fit into one append message.
fn large_batch() -> bytes::BytesMut {
    batch(&[&"x".repeat(limits::APPEND_MESSAGE_BYTES_MAX as usize / 2)])
}

/// Returns a cluster in which node 3 has restarted and lacks `LARGE_RECORDS` records. The append to node 3
/// that carries the entry after `last_delivered_index` is held, and so are all later appends to it.
fn world_with_a_lagging_follower(status: VoterStatus, last_delivered_index: u64) -> World {
    let mut world = World::with_leader();
    world.kill(3);
    for _ in 0..LARGE_RECORDS {
        world.produce(1, large_batch()).unwrap();
    }
    restart_node_3(&mut world, status);
    // Later appends must not overtake a held one, because a real connection preserves their order.
    let is_blocked = Cell::new(false);
    world.hold = Some(Box::new(move |envelope| {
        let is_append = envelope.to == NodeId(3) && envelope.message.is_append();
        let mut entries = entries_of(envelope).iter();
        let is_next = entries.any(|entry| entry.index == last_delivered_index + 1);
        is_blocked.set(is_blocked.get() || is_append && is_next);
        is_append && is_blocked.get()
    }));
    world.tick_until("an append is held", |world| !world.held.is_empty());
    world
}

/// Restarts node 3: as a voter with its old disk, or as a learner with an empty disk.
fn restart_node_3(world: &mut World, status: VoterStatus) {
    match status {
        VoterStatus::Voter => world.restart(3),
        VoterStatus::Learner => world.restart_wiped(3, status),
    }
    world.notify_peer_up(3);
}

fn entries_of(envelope: &Envelope) -> &[Entry] {
    match &envelope.message {
        ReplicaMessage::Raft(message) => message.get_entries(),
        _ => &[],
    }
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn reads_do_not_overrun_the_append_window_and_lost_appends_are_resent() {
    for status in [VoterStatus::Voter, VoterStatus::Learner] {
        for (last_delivered_index, in_flight) in [(1, 1), (4, limits::APPEND_MESSAGES_IN_FLIGHT_MAX)] {
            // Every ReadIndex round sends heartbeats, and each response to one can trigger an append.
            let mut world = world_with_a_lagging_follower(status, last_delivered_index).with_rounds_only();
            if status == VoterStatus::Voter {
                // Without node 2, only the heartbeat responses of the lagging node 3 can confirm the reads.
                world.isolate(2);
            }
            for _ in 0..2 * LARGE_RECORDS {
                world.pass_gate(1).unwrap();
            }
            let sent = world.held.iter().filter(|envelope| !entries_of(envelope).is_empty()).count();
            assert_eq!(sent, in_flight, "{status:?}");

            world.held.clear();
            world.release_held_messages();
            let end = Offset(LARGE_RECORDS as i64);
            world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == end);
            assert_eq!(world.established_leader(KEY), Some(NodeId(1)));
        }
    }
}

/// Some duplicates are expected. A probe with many small entries is split into two messages, and the append
/// that follows the response to the first message repeats the entries of the second.
#[test]
fn catch_up_sends_megabytes_of_small_entries_with_few_duplicates() {
    const RECORDS: usize = 6_000;
    let value = "x".repeat(1_000);
    for status in [VoterStatus::Voter, VoterStatus::Learner] {
        let mut world = World::with_leader();
        world.kill(3);
        let mut responses: Vec<_> = (0..RECORDS).map(|_| world.append(1, batch(&[&value]))).collect();
        world.wait_for_response(responses.last_mut().unwrap()).unwrap();
        world.journal = Some(Vec::new());
        restart_node_3(&mut world, status);
        world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(RECORDS as i64));
        let sent: usize = world.journal.unwrap().iter().map(|(_, envelope)| entries_of(envelope).len()).sum();
        assert!(sent < RECORDS * 11 / 10, "{status:?}: {sent} entries were sent");
    }
}

#[test]
fn catch_up_reads_a_bounded_number_of_bytes_ahead() {
    const BUDGET_BYTES: usize = 3 << 20;
    const RECORD_BYTES: usize = 2 << 20;
    const RECORDS: i64 = 6;
    let keys = [key(0), key(3), key(6)];
    let mut world = World::with_config(3, |config| HostConfig {
        catch_up_bytes_max: BUDGET_BYTES,
        tail_bytes_max: 0,
        ..config
    });
    keys.iter().for_each(|key| world.create_on_all_nodes(*key, TopicSettings::default()));
    world.tick_until("node 1 leads all partitions", |world| {
        keys.iter().all(|key| world.established_leader(*key) == Some(NodeId(1)))
    });
    world.kill(3);
    world.notify_peer_down(3, true);
    let record = batch(&[&"x".repeat(RECORD_BYTES)]);
    for key in keys.repeat(RECORDS as usize) {
        let mut response = world.host(1).append(key, record.clone(), Acks::All, NO_DEADLINE);
        world.wait_for_response(&mut response).unwrap();
    }
    world.hold = Some(Box::new(|envelope| !entries_of(envelope).is_empty()));
    restart_node_3(&mut world, VoterStatus::Voter);
    while keys.iter().any(|key| high_watermark(&world, 3, *key) < Offset(RECORDS)) {
        world.tick_until("an append is held", |world| !world.held.is_empty());
        let in_flight: usize = world.held.iter().map(|envelope| envelope.message.size_bytes()).sum();
        assert!(in_flight <= 2 * BUDGET_BYTES + RECORD_BYTES, "{in_flight} bytes are in flight");
        std::mem::take(&mut world.held).into_iter().for_each(|envelope| world.deliver(envelope));
        world.settle();
    }
}

#[test]
fn followers_catching_up_from_disk_share_one_append_window() {
    let window = limits::APPEND_MESSAGES_IN_FLIGHT_MAX;
    // Node 1 is the designated leader of both partitions.
    let keys = [key(0), key(3)];
    let mut world = World::new(3);
    keys.iter().for_each(|key| world.create_on_all_nodes(*key, TopicSettings::default()));
    world.tick_until("node 1 leads both partitions", |world| {
        keys.iter().all(|key| world.established_leader(*key) == Some(NodeId(1)))
    });
    world.kill(3);
    world.notify_peer_down(3, true);
    for key in keys.repeat(window) {
        let mut response = world.host(1).append(key, large_batch(), Acks::All, NO_DEADLINE);
        world.wait_for_response(&mut response).unwrap();
    }
    world.tick_until("node 1 hibernates and has dropped its cached entries", |world| {
        !world.nodes[&NodeId(1)].host.as_ref().unwrap().needs_ticks()
    });
    world.hold = Some(Box::new(|envelope| entries_of(envelope).first().is_some_and(|entry| entry.index > 2)));
    restart_node_3(&mut world, VoterStatus::Voter);
    world.tick_until("an append is held", |world| !world.held.is_empty());
    for key in keys {
        assert_eq!(world.held.iter().filter(|envelope| envelope.key == key).count(), window / 2);
    }
    world.release_held_messages();
    world.tick_until("node 3 caught up", |world| {
        keys.iter().all(|key| high_watermark(world, 3, *key) == Offset(window as i64))
    });
}
