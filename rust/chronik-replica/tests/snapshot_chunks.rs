//! Tests the transfer of snapshots that are larger than one chunk.

use std::sync::Arc;

use bytes::Bytes;
use chronik_log::{LogConfig, UnsyncedPolicy};
use chronik_replica::limits::SNAPSHOT_CHUNKS_IN_FLIGHT_MAX;
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::{NodeId, Offset};

const CHUNK_BYTES: usize = 16;
const END: Offset = Offset(40);

/// Returns a cluster in which node 3 is isolated and needs a snapshot of a few dozen chunks.
fn world_with_a_follower_behind() -> World {
    let mut world =
        World::with_config(3, |config| HostConfig { snapshot_chunk_bytes: CHUNK_BYTES, ..config });
    world.log_config = Arc::new(LogConfig { segment_bytes: 1_000, ..LogConfig::default() });
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world.tick_until("node 1 leads", |world| world.established_leader(KEY) == Some(NodeId(1)));
    world.isolate(3);
    for producer in 0..END.0 {
        world.produce(1, idempotent_batch(producer, 0, 0, "value")).unwrap();
    }
    world.host(1).move_log_start(KEY, Offset(35)).unwrap();
    world.tick_until("the log start moved", |world| world.view(2).log_start == Offset(35));
    world
}

fn assert_catches_up(world: &mut World) {
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == END);
    assert_eq!(world.record_values(3), world.record_values(2));
}

fn chunk_position(envelope: &Envelope) -> Option<usize> {
    match envelope.message {
        ReplicaMessage::SnapshotChunk { position, .. } => Some(position),
        _ => None,
    }
}

/// Reconnects node 3, delivers the first `count` chunks and holds the next window of chunks.
fn stall_transfer_after_chunks(world: &mut World, count: usize) {
    world.hold = Some(Box::new(move |envelope| chunk_position(envelope) >= Some(count * CHUNK_BYTES)));
    world.heal_network();
    world.tick_until("chunks are held", |world| !world.held.is_empty());
}

#[test]
fn the_follower_limits_the_chunks_in_flight() {
    let mut world = world_with_a_follower_behind();
    stall_transfer_after_chunks(&mut world, 3);
    assert_eq!(world.held.len(), SNAPSHOT_CHUNKS_IN_FLIGHT_MAX);
    world.held.reverse();
    world.release_held_messages();
    assert_catches_up(&mut world);
    assert_eq!(world.counters(1).snapshots_sent.get(), 1);
    assert_eq!(world.counters(3).snapshots_installed.get(), 1);
    assert_eq!(world.counters(3).snapshot_chunk_retries.get(), 0);
}

#[test]
fn duplicated_chunks_are_ignored() {
    let mut world = world_with_a_follower_behind();
    world.duplicate_percent = 100;
    world.heal_network();
    assert_catches_up(&mut world);
    assert_eq!(world.counters(3).snapshots_installed.get(), 1);
}

#[test]
fn loss_reordering_and_crashes_only_delay_the_transfer() {
    let mut retries = 0;
    for seed in 1..=6 {
        let mut world = world_with_a_follower_behind();
        world.seed(seed);
        world.heal_network();
        (world.drop_percent, world.duplicate_percent, world.delay_percent) = (15, 15, 15);
        world.run_ticks(30);
        world.crash(3, UnsyncedPolicy::Torn { seed });
        world.restart(3);
        assert_catches_up(&mut world);
        retries += world.counters(3).snapshot_chunk_retries.get();
    }
    assert!(retries > 0);
}

#[test]
fn a_corrupt_chunk_fails_the_checksum_and_the_snapshot_is_fetched_again() {
    let mut world = world_with_a_follower_behind();
    stall_transfer_after_chunks(&mut world, 6);
    let ReplicaMessage::SnapshotChunk { bytes, .. } = &mut world.held[0].message else { unreachable!() };
    *bytes = bytes.iter().map(|byte| byte ^ 1).collect::<Bytes>();
    world.release_held_messages();
    assert_eq!(world.counters(3).snapshots_installed.get(), 0);
    assert_catches_up(&mut world);
}

#[test]
fn a_new_leader_continues_the_transfer() {
    let mut world = world_with_a_follower_behind();
    stall_transfer_after_chunks(&mut world, 10);
    world.crash(1, UnsyncedPolicy::Drop);
    (world.hold, world.held, world.journal) = (None, Vec::new(), Some(Vec::new()));
    assert_catches_up(&mut world);
    let positions = world.journal.iter().flatten().filter_map(|(_, envelope)| chunk_position(envelope));
    assert_eq!(positions.min(), Some(10 * CHUNK_BYTES));
}

#[test]
fn an_installed_snapshot_is_not_fetched_again_when_its_acknowledgement_is_lost() {
    let mut world = world_with_a_follower_behind();
    world.hold = Some(Box::new(|envelope| {
        envelope.from == NodeId(3) && envelope.message.as_durable_response().is_some()
    }));
    world.heal_network();
    world.tick_until("node 3 installed the snapshot", |world| {
        world.counters(3).snapshots_installed.get() == 1
    });
    let chunks = world.counters(1).snapshot_chunks_sent.get();
    (world.hold, world.held) = (None, Vec::new());
    assert_catches_up(&mut world);
    assert_eq!(world.counters(1).snapshot_chunks_sent.get(), chunks);
}

#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    assert_mutant_killed(chronik_mutants::Mutant::SnapshotChunksUnordered, duplicated_chunks_are_ignored);
}
