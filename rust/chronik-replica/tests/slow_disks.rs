//! Tests that slow syncs cause no election, and that leadership leaves a stalled disk for a faster one.

use std::sync::Arc;

use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::NodeId;

const STALL_TIMEOUT_MS: u64 = 1_000;
/// The number of ticks of 10 ms after which a pending sync is a stall.
const STALL_TICKS: usize = 101;

/// Returns a cluster in which node 1 leads a partition with one record, and the disk monitors of its nodes.
fn world_with_deferred_syncs() -> (World, [Arc<DiskMonitor>; 3]) {
    let mut world = World::with_config(3, |config| HostConfig { sync: SyncMode::Deferred, ..config });
    let monitors = [1, 2, 3].map(|node| {
        let monitor = DiskMonitor::new(NodeId(node), STALL_TIMEOUT_MS);
        world.host(node).set_disk_monitor(Arc::clone(&monitor));
        monitor
    });
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world.produce(1, batch(&["a"])).unwrap();
    (world, monitors)
}

fn hold_syncs(world: &mut World, nodes: &[i32], is_held: bool) {
    nodes.iter().for_each(|node| world.node(*node).hold_syncs = is_held);
}

#[test]
fn a_leader_stays_while_the_syncs_of_its_followers_hang() {
    let (mut world, _) = world_with_deferred_syncs();
    hold_syncs(&mut world, &[2, 3], true);
    let mut response = world.append(1, batch(&["b"]));
    world.run_ticks(1_000);
    assert!(response.try_recv().is_err(), "the batch is on no follower's disk");
    assert_eq!(world.sum_counter(|counters| &counters.leaderships_lost), 0);
    world.journal = Some(Vec::new());
    hold_syncs(&mut world, &[2, 3], false);
    assert_eq!(world.wait_for_response(&mut response), appended_at(1));
    let released = world.journal.take().unwrap().len();
    assert!(released < 4 * limits::UNSYNCED_PROBE_RESPONSES_MAX, "{released} messages had accumulated");
}

#[test]
fn a_follower_does_not_respond_to_heartbeats_before_its_term_is_durable() {
    let (mut world, _) = world_with_deferred_syncs();
    hold_syncs(&mut world, &[3], true);
    world.host(1).transfer_leader(KEY, NodeId(2)).unwrap();
    world.journal = Some(Vec::new());
    world.run_ticks(20);
    assert_eq!(world.established_leader(KEY), Some(NodeId(2)));
    assert!(world.journal.take().unwrap().iter().all(|(_, envelope)| envelope.from != NodeId(3)));
}

#[test]
fn a_leader_is_elected_although_syncs_take_ten_election_timeouts() {
    let (mut world, _) = world_with_deferred_syncs();
    world.kill(1);
    hold_syncs(&mut world, &[2, 3], true);
    // A vote request, a vote and the new leader's first entry need one sync each, which the next one must wait for.
    for _ in 0..6 {
        world.run_ticks(150);
        [2, 3].into_iter().for_each(|node| {
            world.node(node).hold_syncs = false;
            world.run_node(NodeId(node));
            world.node(node).hold_syncs = true;
        });
    }
    assert!(world.established_leader(KEY).is_some());
}

#[test]
fn a_leader_with_a_stalled_disk_transfers_leadership_and_is_not_given_it_back() {
    let (mut world, monitors) = world_with_deferred_syncs();
    hold_syncs(&mut world, &[1], true);
    let _unacknowledged = world.append(1, batch(&["b"]));
    world.run_ticks(STALL_TICKS - 10);
    assert_eq!(world.established_leader(KEY), Some(NodeId(1)));
    world.run_ticks(20);
    assert_eq!(world.established_leader(KEY), Some(NodeId(2)));
    assert_eq!(world.produce(2, batch(&["c"])), appended_at(2));
    monitors[1].on_peer_latency(NodeId(1), monitors[0].latency().ms);
    world.tick();
    let rejected = world.host(2).transfer_leader(KEY, NodeId(1));
    assert!(matches!(rejected, Err(ReplicaError::DiskStalled { .. })), "{rejected:?}");
}

#[test]
fn a_read_leaves_a_follower_as_soon_as_its_disk_has_stalled() {
    let (mut world, _) = world_with_deferred_syncs();
    hold_syncs(&mut world, &[3], true);
    world.produce(1, batch(&["b"])).unwrap();
    let deadline = gate::GateDeadline { at_ms: u64::MAX, if_silent_ms: 0 };
    let ticket = world.host(3).status_board().ticket();
    let mut read = world.host(3).enter_gate_with_ticket(KEY, ticket, deadline);
    let mut run_in_contact = |ticks| {
        for _ in 0..ticks {
            let now_ms = world.now_ms;
            world.host(3).status_board().record_contact(NodeId(1), now_ms);
            world.tick();
        }
    };
    run_in_contact(STALL_TICKS - 10);
    assert!(read.try_recv().is_err(), "a slow disk may still catch up");
    run_in_contact(20);
    assert_eq!(read.try_recv(), Ok(Err(GateError { kind: GateErrorKind::Behind, leader: Some(NodeId(1)) })));
}

#[test]
fn a_leader_with_a_stalled_disk_stays_unless_a_majority_is_faster() {
    let (mut world, monitors) = world_with_deferred_syncs();
    hold_syncs(&mut world, &[1], true);
    monitors[0].on_peer_latency(NodeId(3), STALL_TIMEOUT_MS);
    let _unacknowledged = world.append(1, batch(&["b"]));
    world.run_ticks(3 * STALL_TICKS);
    assert_eq!(world.established_leader(KEY), Some(NodeId(1)));
    world.run_ticks(2 * STALL_TICKS);
    assert_eq!(world.established_leader(KEY), Some(NodeId(2)), "by now it is four times as slow as node 3");
}

#[test]
fn hibernating_followers_replace_a_blocked_leader_whose_node_reports_a_stall() {
    let (mut world, monitors) = world_with_deferred_syncs();
    world.tick_until("the group hibernates", |world| world.counters(3).group_sleeps.get() > 0);
    world.node(1).frozen = true;
    world.run_ticks(100);
    assert_eq!(world.sum_counter(|counters| &counters.elections_won), 1);
    for node in [2, 3] {
        monitors[node as usize - 1].on_peer_latency(NodeId(1), STALL_TIMEOUT_MS);
        let now_ms = world.now_ms;
        world.host(node).check_disk(now_ms);
    }
    world.tick_until("another node leads", |world| world.established_leader(KEY).is_some_and(|id| id.0 != 1));
}

#[test]
fn a_leader_sends_few_appends_at_a_time_over_a_congested_link() {
    let (mut world, _) = world_with_deferred_syncs();
    world.host(1).set_congested_peers(vec![NodeId(3)]);
    world.produce(1, batch(&["a"])).unwrap();
    world.hold = Some(Box::new(|envelope| {
        envelope.to == NodeId(3) && envelope.message.is_append() && !envelope.message.is_empty_append()
    }));
    world.cut_link_one_way(3, 1);
    (0..10).for_each(|_| assert!(world.produce(1, batch(&["b"])).is_ok()));
    assert!((1..=limits::CONGESTED_APPENDS_IN_FLIGHT_MAX).contains(&world.held.len()));
}
