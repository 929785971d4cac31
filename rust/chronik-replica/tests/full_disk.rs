//! Tests that leadership moves away from a node with a full disk while a majority has free space, and does
//! not return until that node has space again.

use bytes::Bytes;
use chronik_log::{Index, UnsyncedPolicy};
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::{NodeId, Offset};

const RESERVE_BYTES: u64 = 64 * 1024;

fn empty_world(nodes: i32) -> World {
    World::with_config(nodes, |config| HostConfig { disk_reserve_bytes: RESERVE_BYTES, ..config })
}

/// Returns a cluster in which node 1 leads a partition with one record.
fn world_with_one_record() -> World {
    let mut world = empty_world(3);
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world.produce(1, batch(&["a"])).unwrap();
    world
}

/// Changes the free space of a disk, and runs the periodic check of the I/O layer.
fn set_free_disk_bytes(world: &mut World, node: i32, free_bytes: Option<u64>) {
    let disk = &world.node(node).disk;
    disk.set_quota(free_bytes.map(|free_bytes| disk.used_bytes() + free_bytes));
    world.now_ms += limits::FREE_SPACE_CACHE_MS;
    let now_ms = world.now_ms;
    world.host(node).check_disk(now_ms);
    // A hibernating follower reports the change after its first tick.
    if world.established_leader(KEY) == Some(NodeId(node)) { world.settle() } else { world.tick() }
}

/// Fills the node's disk until slightly less than the disk reserve is free, so that it rejects produce
/// requests but can still replicate as a follower.
fn fill_disk(world: &mut World, node: i32) {
    set_free_disk_bytes(world, node, Some(RESERVE_BYTES - 1024));
}

fn wait_for_hibernation(world: &mut World) {
    world.tick_until("the group hibernates", |world| {
        world.nodes.values().filter_map(|node| node.host.as_ref()).all(|host| !host.needs_ticks())
    });
}

fn wait_for_leader_other_than(world: &mut World, node: i32) -> i32 {
    world.tick_until("another node leads", |world| {
        world.established_leader(KEY).is_some_and(|id| id.0 != node)
    });
    world.established_leader(KEY).unwrap().0
}

#[test]
fn a_leader_with_a_full_disk_transfers_leadership_and_writes_continue() {
    for free_bytes in [RESERVE_BYTES - 1024, 0] {
        let mut world = world_with_one_record();
        set_free_disk_bytes(&mut world, 1, Some(free_bytes));
        assert_eq!(world.produce(1, batch(&["rejected"])), Err(AppendError::Storage));
        let leader = wait_for_leader_other_than(&mut world, 1);
        assert_eq!(world.produce(leader, batch(&["b"])), appended_at(1));
        world.run_ticks(200);
        assert_eq!(world.sum_counter(|counters| &counters.disk_full_transfers), 1);
        assert_eq!(world.established_leader(KEY), Some(NodeId(leader)));
        set_free_disk_bytes(&mut world, 1, None);
        world.tick_until("node 1 catches up", |world| world.view(1).high_watermark == Offset(2));
        assert_eq!(world.record_values(1), ["a", "b"]);
    }
}

#[test]
fn a_hibernating_leader_with_a_full_disk_transfers_without_a_client_request() {
    let mut world = world_with_one_record();
    wait_for_hibernation(&mut world);
    fill_disk(&mut world, 1);
    wait_for_leader_other_than(&mut world, 1);
    wait_for_hibernation(&mut world);
}

#[test]
fn the_successor_is_a_member_with_space() {
    let mut world = empty_world(5);
    world.create_on_all_nodes(KEY, TopicSettings::default());
    wait_for_hibernation(&mut world);
    fill_disk(&mut world, 2);
    fill_disk(&mut world, 1);
    assert_eq!(wait_for_leader_other_than(&mut world, 1), 3);
}

#[test]
fn leadership_moves_only_when_a_majority_has_free_space() {
    let mut world = world_with_one_record();
    wait_for_hibernation(&mut world);
    fill_disk(&mut world, 2);
    fill_disk(&mut world, 1);
    assert_eq!(world.produce(1, batch(&["rejected"])), Err(AppendError::Storage));
    assert!((1..=3).all(|node| world.pass_gate(node).is_ok()), "reads continue");
    wait_for_hibernation(&mut world);
    assert_eq!(world.sum_counter(|counters| &counters.elections_won), 1);
    set_free_disk_bytes(&mut world, 2, None);
    let leader = wait_for_leader_other_than(&mut world, 1);
    assert_eq!(world.produce(leader, batch(&["b"])), appended_at(1));
}

#[test]
fn a_member_that_is_down_does_not_count_as_having_space() {
    let mut world = world_with_one_record();
    world.crash(3, UnsyncedPolicy::Drop);
    world.notify_peer_down(3, true);
    fill_disk(&mut world, 1);
    world.run_ticks(100);
    assert_eq!(world.sum_counter(|counters| &counters.leader_transfers), 0);
}

#[test]
fn a_transfer_to_a_full_member_is_rejected_until_it_has_space() {
    let mut world = world_with_one_record();
    wait_for_hibernation(&mut world);
    fill_disk(&mut world, 2);
    let rejected = world.host(1).transfer_leader(KEY, NodeId(2));
    assert!(matches!(rejected, Err(ReplicaError::DiskFull { node: NodeId(2), .. })), "{rejected:?}");
    wait_for_hibernation(&mut world);
    set_free_disk_bytes(&mut world, 2, None);
    world.host(1).transfer_leader(KEY, NodeId(2)).unwrap();
    assert_eq!(wait_for_leader_other_than(&mut world, 1), 2);
}

#[test]
fn a_full_member_ignores_a_transfer_from_a_leader_that_missed_its_report() {
    let mut world = world_with_one_record();
    wait_for_hibernation(&mut world);
    world.cut_link_one_way(2, 1);
    fill_disk(&mut world, 2);
    world.heal_network();
    world.host(1).transfer_leader(KEY, NodeId(2)).unwrap();
    let heartbeat_ticks = world.host(1).config().heartbeat_ticks;
    world.run_ticks(heartbeat_ticks + 1);
    assert_eq!(world.produce(1, batch(&["b"])), appended_at(1), "the next report cancels the transfer");
    assert_eq!(world.counters(2).elections_won.get(), 0);
}

#[test]
fn a_leader_that_stops_prefers_a_successor_with_space_and_accepts_a_full_one() {
    for (full, successor) in [(&[2][..], 3), (&[2, 3], 2)] {
        let mut world = world_with_one_record();
        wait_for_hibernation(&mut world);
        full.iter().for_each(|node| fill_disk(&mut world, *node));
        world.host(1).step_down(KEY).unwrap();
        assert_eq!(wait_for_leader_other_than(&mut world, 1), successor);
    }
}

#[test]
fn a_full_member_leaves_an_election_to_a_member_with_space() {
    for (full, is_certain) in [(2, true), (3, true), (2, false), (3, false)] {
        let mut world = world_with_one_record();
        fill_disk(&mut world, full);
        world.crash(1, UnsyncedPolicy::Drop);
        world.notify_peer_down(1, is_certain);
        assert_eq!(wait_for_leader_other_than(&mut world, 1), 5 - full);
    }
}

#[test]
fn a_full_member_is_elected_if_no_other_can_be() {
    let mut world = world_with_one_record();
    world.isolate(3);
    world.produce(1, batch(&["b"])).unwrap();
    fill_disk(&mut world, 2);
    world.crash(1, UnsyncedPolicy::Drop);
    world.heal_network();
    world.notify_peer_down(1, true);
    assert_eq!(wait_for_leader_other_than(&mut world, 1), 2, "only node 2 has every committed record");
    world.restart(1);
    world.notify_peer_up(1);
    wait_for_leader_other_than(&mut world, 2);
}

#[test]
fn a_full_follower_leaves_the_isr_and_delays_no_acknowledgement() {
    let settings = |min_insync_replicas| TopicSettings {
        min_insync_replicas,
        replica_lag_max_ms: 300,
        ..TopicSettings::default()
    };
    let mut world = world_with_one_record();
    world.host(1).set_topic_settings(KEY, settings(2));
    set_free_disk_bytes(&mut world, 3, Some(0));
    let mut response = world.append(1, batch(&["b"]));
    world.settle();
    assert_eq!(response.try_recv().unwrap(), appended_at(1));
    world.tick_until("node 3 leaves the ISR", |world| world.view(1).in_sync == [NodeId(1), NodeId(2)]);
    world.host(1).set_topic_settings(KEY, settings(3));
    let rejected = Err(AppendError::NotEnoughReplicas { in_sync: 2, required: 3 });
    assert_eq!(world.produce(1, batch(&["c"])), rejected);
    set_free_disk_bytes(&mut world, 3, None);
    world.tick_until("node 3 rejoins the ISR", |world| world.view(1).in_sync.len() == 3);
    assert_eq!(world.produce(1, batch(&["c"])), appended_at(2));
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
fn leadership_of_internal_partitions_moves_to_disks_with_reserve_left() {
    let mut world = empty_world(3);
    for node in 1..=3 {
        let spec = world.replica_spec(KEY, TopicSettings::default());
        world
            .host(node)
            .create_replica(ReplicaSpec { state_machine: Some(Box::new(Stateless)), ..spec })
            .unwrap();
    }
    wait_for_hibernation(&mut world);
    fill_disk(&mut world, 1);
    assert_eq!(wait_for_leader_other_than(&mut world, 1), 2);
    fill_disk(&mut world, 3);
    fill_disk(&mut world, 2);
    wait_for_hibernation(&mut world);
    assert_eq!(world.produce(2, batch(&["a"])), appended_at(0), "equally full disks keep their leader");
    set_free_disk_bytes(&mut world, 2, Some(RESERVE_BYTES / 32));
    let leader = wait_for_leader_other_than(&mut world, 2);
    assert_eq!(world.produce(leader, batch(&["b"])), appended_at(1));
}

#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    assert_mutant_killed(
        chronik_mutants::Mutant::FullDiskKeepsLeadership,
        a_leader_with_a_full_disk_transfers_leadership_and_writes_continue,
    );
}

#[test]
fn a_move_to_a_small_disk_leaves_space_for_producers_and_can_be_cancelled() {
    let mut world = World::with_config(2, |config| HostConfig { disk_reserve_bytes: 4 << 20, ..config });
    world.initial_members = 1;
    world.open_replica(NodeId(1), KEY, TopicSettings::default());
    wait_for_leader_other_than(&mut world, 2);
    for _ in 0..24 {
        world.produce(1, batch(&[&"x".repeat(500_000)])).unwrap();
    }
    world.create_member(2, 1);
    set_free_disk_bytes(&mut world, 2, Some(12 << 20));
    world.set_target_voters(&[(2, 1)]);
    world.run_ticks(200);
    let now_ms = world.now_ms;
    world.host(2).check_disk(now_ms);
    assert!(!world.host(2).is_disk_full());
    assert!(world.host(2).config().reached_limits.counts().contains_key(ReachedLimits::COPY_SPACE));
    assert_eq!(world.voters(1), [1]);
    world.produce(1, batch(&["still writable"])).unwrap();
    world.set_target_voters(&[(1, 0)]);
    world.tick_until("the move is cancelled", World::has_reached_target);
}
