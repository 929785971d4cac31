//! Tests the detection of replicas whose committed logs differ. This can happen when a disk is restored from
//! a copy and no peer notices the rollback.

use std::sync::Arc;

use chronik_log::{LogConfig, PartitionLog, UnsyncedPolicy, is_marked_diverged};
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::{NodeId, Offset};

fn replica(world: &World, node: i32) -> &Replica {
    world.nodes[&NodeId(node)].host.as_ref().unwrap().replica(KEY).unwrap()
}

fn stopped_nodes(world: &World) -> Vec<i32> {
    let is_stopped = |node: &i32| {
        world.nodes[&NodeId(*node)].host.is_some() && replica(world, *node).stop_reason().is_some()
    };
    (1..=3).filter(is_stopped).collect()
}

fn wait_for_leader(world: &mut World) -> i32 {
    world.tick_until("a leader", |world| world.established_leader(KEY).is_some());
    world.established_leader(KEY).unwrap().0
}

/// Restarts two nodes and commits one batch for each element of `batches`. The nodes keep running.
fn restart_pair_and_commit(world: &mut World, nodes: [i32; 2], batches: &[&[&str]]) {
    nodes.into_iter().for_each(|node| world.restart(node));
    let leader = wait_for_leader(world);
    for values in batches {
        world.produce(leader, batch(values)).unwrap();
    }
    world.run_ticks(5);
}

/// Returns a cluster with two conflicting committed logs. Nodes 1 and 3 commit `first`. Node 3 is then
/// restored from an older copy and commits `second` with node 2, in the same term. Node 1 is still down.
fn world_with_diverged_logs(first: &[&[&str]], second: &[&[&str]]) -> World {
    let mut world = World::with_leader();
    world.run_ticks(5);
    (1..=3).for_each(|node| world.kill(node));
    let copy = world.node(3).disk.capture_image();
    restart_pair_and_commit(&mut world, [1, 3], first);
    let term = replica(&world, 1).term();
    [1, 3].into_iter().for_each(|node| world.kill(node));
    world.node(3).disk.restore_image(&copy);
    restart_pair_and_commit(&mut world, [2, 3], second);
    assert_eq!(replica(&world, 2).term(), term);
    world
}

fn assert_only_node_1_diverges(world: &mut World) {
    world.tick_until("node 1 stops", |world| stopped_nodes(world) == [1]);
    assert!(replica(world, 1).stop_reason().unwrap().contains("differs from that of the majority"));
    assert_eq!(world.sum_counter(|counters| &counters.replicas_diverged), 1);
    assert_eq!(world.host(1).take_corrupt_replicas(), [KEY]);
    let leader = wait_for_leader(world);
    world.produce(leader, batch(&["after"])).unwrap();
    world.run_ticks(50);
    for node in [2, 3] {
        world.pass_gate(node).unwrap();
    }
    assert_eq!(world.record_values(2), world.record_values(3));
    assert_eq!(stopped_nodes(world), [1]);
}

#[test]
fn a_diverged_idle_follower_stops_and_keeps_its_files() {
    let mut world = world_with_diverged_logs(&[&["b"]], &[&["c"]]);
    world.notify_peer_down(1, true);
    world.tick_until("the group hibernates", |world| replica(world, 2).is_hibernating());
    world.restart(1);
    world.notify_peer_up(1);
    assert_only_node_1_diverges(&mut world);
    world.crash(1, UnsyncedPolicy::Drop);
    let disk = world.node(1).disk.clone();
    assert!(is_marked_diverged(&disk, "t-0").unwrap());
    assert!(PartitionLog::open(Arc::new(disk), "t-0", Arc::default()).is_err());
}

#[test]
fn a_diverged_follower_serves_no_read() {
    let mut world = world_with_diverged_logs(&[&["b"]], &[&["c"]]);
    world.hold = Some(Box::new(|envelope| matches!(envelope.message, ReplicaMessage::Checksum { .. })));
    world.restart(1);
    world.notify_peer_up(1);
    assert_eq!(world.pass_gate(1).unwrap_err().kind, GateErrorKind::Stopped);
}

#[test]
fn divergence_is_detected_for_any_log_length_and_batch_layout() {
    let shapes: [&[&[&str]]; 4] = [&[], &[&["x"]], &[&["x", "y"]], &[&["x"], &["y"], &["z"]]];
    let others: [&[&[&str]]; 3] = [&[&["c"]], &[&["c"], &["d"]], &[&["c"], &["d"], &["e"], &["f"]]];
    for first in &shapes[1..] {
        for second in others.iter().chain(&shapes[..1]) {
            for elects_again in [false, true] {
                let mut world = world_with_diverged_logs(first, second);
                if elects_again {
                    [2, 3].into_iter().for_each(|node| world.kill(node));
                    restart_pair_and_commit(&mut world, [2, 3], &[]);
                }
                world.restart(1);
                world.notify_peer_up(1);
                assert_only_node_1_diverges(&mut world);
            }
        }
    }
}

#[test]
fn a_diverged_leader_stops_and_its_followers_keep_their_logs() {
    let mut world = world_with_diverged_logs(&[&["b"], &["b"]], &[&["c"]]);
    [2, 3].into_iter().for_each(|node| world.kill(node));
    (1..=3).for_each(|node| world.restart(node));
    world.settle();
    assert!(world.counters(1).elections_won.get() >= 2, "node 1 has the longest log and campaigns first");
    assert_only_node_1_diverges(&mut world);
    assert_eq!(world.record_values(2), ["c", "after"]);
}

#[test]
fn two_conflicting_replicas_serve_no_reads_until_the_third_decides() {
    let mut world = world_with_diverged_logs(&[&["b"]], &[&["c"]]);
    world.kill(3);
    world.restart(1);
    world.run_ticks(300);
    assert!(world.sum_counter(|counters| &counters.log_conflicts) > 0);
    assert_eq!(stopped_nodes(&world), []);
    for node in [1, 2] {
        assert!(world.pass_gate(node).is_err(), "node {node} serves a read");
    }
    world.restart(3);
    assert_only_node_1_diverges(&mut world);
}

#[test]
fn a_rollback_detected_after_the_divergence_does_not_block_the_majority() {
    let mut world = world_with_diverged_logs(&[&["b"]], &[&["c"]]);
    world.host(3).suspend_votes();
    world.restart(1);
    world.notify_peer_up(1);
    world.tick_until("node 3 votes again", |world| !replica(world, 3).is_suspended());
    assert_only_node_1_diverges(&mut world);
}

/// Returns a cluster  with small segments and 40 records, of
/// which the first 30 are deleted.
fn world_with_snapshots() -> World {
    let mut world = World::new(3);
    world.log_config = Arc::new(LogConfig { segment_bytes: 4 * 1024, ..LogConfig::default() });
    world.journal = Some(Vec::new());
    world.create_on_all_nodes(KEY, TopicSettings::default());
    for _ in 0..40 {
        world.produce(1, batch(&[&"v".repeat(1_000)])).unwrap();
    }
    world.host(1).move_log_start(KEY, Offset(30)).unwrap();
    world.run_ticks(5);
    world
}

fn wait_for_equal_checksums(world: &mut World) {
    world.tick_until("equal checksums", |world| {
        let checksums = [1, 2, 3].map(|node| replica(world, node).checksum());
        checksums[0].is_some() && checksums.iter().all(|checksum| *checksum == checksums[0])
    });
    world.tick_until("the group hibernates", |world| {
        (1..=3).all(|node| replica(world, node).is_hibernating())
    });
    assert!(world.sum_counter(|counters| &counters.checksums_compared) > 0);
    assert_eq!(world.sum_counter(|counters| &counters.log_conflicts), 0);
}

#[test]
fn the_checksum_survives_retention_a_restart_and_the_installation_of_a_snapshot() {
    let mut world = world_with_snapshots();
    let checksum = replica(&world, 1).checksum();
    world.crash(2, UnsyncedPolicy::Drop);
    world.restart(2);
    world.restart_wiped(3, VoterStatus::Learner);
    wait_for_equal_checksums(&mut world);
    assert_eq!(world.counters(3).snapshots_installed.get(), 1);
    assert_eq!(replica(&world, 3).checksum(), checksum);
}

#[test]
fn logs_without_a_checksum_get_a_common_one() {
    // A snapshot of cluster level 1 has no checksum. Either one follower or all nodes start from such a snapshot.
    for upgraded in [&[2][..], &[1, 2, 3]] {
        let mut world = world_with_snapshots();
        for node in upgraded {
            world.host(*node).forget_checksum(KEY);
            assert_eq!(replica(&world, *node).checksum(), None);
        }
        world.produce(1, batch(&["after the upgrade"])).unwrap();
        wait_for_equal_checksums(&mut world);
    }
}

/// Checks that each of these tests fails with the corresponding mutant enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;

    assert_mutant_killed(Mutant::DivergenceIgnored, a_diverged_follower_serves_no_read);
    assert_mutant_killed(
        Mutant::DivergenceIgnored,
        a_diverged_leader_stops_and_its_followers_keep_their_logs,
    );
}
