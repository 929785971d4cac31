//! Tests the replication throttles in virtual time: lagging followers are paced, and commits never wait.

use std::sync::Arc;

use chronik_log::LogConfig;
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::batch::BatchBuilder;
use chronik_wire::types::{NodeId, Offset};

const RECORDS: i64 = 200;
const RECORD_BYTES: usize = 2_000;
/// The rate at which `RECORDS` take four seconds.
const RATE: u64 = 100_000;

/// Limits what node 1 sends to lagging followers.
fn throttle_leader(world: &mut World, rate: u64) -> Arc<ReplicationThrottle> {
    let throttle = Arc::new(ReplicationThrottle::default());
    let leaders = [(KEY.topic, ThrottledReplicas::All)].into();
    throttle.set_rules(ThrottleRules { leader_rate: Some(rate), leaders, ..ThrottleRules::default() });
    world.host(1).set_throttle(Arc::clone(&throttle));
    throttle
}

fn produce_records(world: &mut World) {
    for number in 0..RECORDS {
        let record = BatchBuilder::new().record(1_000, Some(&number.to_be_bytes()), Some(&[7; RECORD_BYTES]));
        world.produce(1, record.build_mut().unwrap()).unwrap();
    }
}

/// Returns a group led by node 1, in which node 3 is down and lacks all records.
fn world_with_node_3_behind(settings: TopicSettings) -> World {
    let mut world = World::new(3);
    world.log_config = Arc::new(LogConfig { segment_bytes: 50_000, ..LogConfig::default() });
    world.create_on_all_nodes(KEY, settings);
    world.tick_until("node 1 leads", |world| world.established_leader(KEY) == Some(NodeId(1)));
    world.kill(3);
    world.notify_peer_down(3, true);
    produce_records(&mut world);
    world
}

/// Returns a group in which node 3 is running, but gets no records because of a throttle of zero.
fn world_with_node_3_blocked() -> (World, Arc<ReplicationThrottle>) {
    let mut world = world_with_node_3_behind(TopicSettings::default());
    let throttle = throttle_leader(&mut world, 0);
    world.restart(3);
    world.notify_peer_up(3);
    world.run_ticks(100);
    assert_eq!(world.view(3).high_watermark, Offset(0));
    (world, throttle)
}

fn assert_takes_four_seconds(world: &mut World, done: impl Fn(&World) -> bool) {
    let started_ms = world.now_ms;
    world.tick_until("the records are copied", done);
    let elapsed_ms = world.now_ms - started_ms;
    assert!((3_600..=4_400).contains(&elapsed_ms), "{elapsed_ms} ms");
}

fn node_3_has_caught_up(world: &World) -> bool {
    world.view(3).high_watermark >= Offset(RECORDS)
}

#[test]
fn a_restarted_or_wiped_follower_catches_up_at_the_rate() {
    for is_wiped in [false, true] {
        let mut world = world_with_node_3_behind(TopicSettings::default());
        throttle_leader(&mut world, RATE);
        if is_wiped {
            world.restart_wiped(3, VoterStatus::Learner);
        } else {
            world.restart(3);
        }
        world.notify_peer_up(3);
        assert_takes_four_seconds(&mut world, node_3_has_caught_up);
    }
}

#[test]
fn compacted_files_are_copied_at_the_rate() {
    let compaction = Some(CompactionRules::default());
    let mut world =
        world_with_node_3_behind(TopicSettings { retention_ms: None, compaction, ..Default::default() });
    world.host(1).run_retention(3_600_000);
    world.settle();
    throttle_leader(&mut world, RATE);
    world.restart(3);
    world.notify_peer_up(3);
    let started_ms = world.now_ms;
    world.journal = Some(Vec::new());
    world.tick_until("node 3 caught up", node_3_has_caught_up);
    let (mut file_bytes, mut entry_bytes) = (0, 0);
    for (_, envelope) in world.journal.take().unwrap() {
        match envelope.message {
            ReplicaMessage::PrefixChunk { bytes, .. } => file_bytes += bytes.len(),
            ReplicaMessage::Raft(message) if envelope.to == NodeId(3) => {
                entry_bytes += message.get_entries().iter().map(|entry| entry.data.len()).sum::<usize>();
            }
            _ => {}
        }
    }
    let rate = (file_bytes + entry_bytes) as u64 * 1_000 / (world.now_ms - started_ms);
    assert!(rate.abs_diff(RATE) <= RATE / 10, "{file_bytes} + {entry_bytes} bytes at {rate} B/s");
    assert!((350_000..450_000).contains(&file_bytes), "{file_bytes} bytes of compacted files");
}

#[test]
fn a_single_replica_accepts_writes_while_it_moves_at_the_rate() {
    let mut world = World::new(2);
    world.initial_members = 1;
    world.open_replica(NodeId(1), KEY, TopicSettings { min_insync_replicas: 2, ..TopicSettings::default() });
    world.tick_until("node 1 leads", |world| world.established_leader(KEY).is_some());
    produce_records(&mut world);
    throttle_leader(&mut world, RATE);
    world.create_member(2, 1);
    world.set_target_voters(&[(2, 1)]);
    world.produce(1, batch(&["during the move"])).unwrap();
    assert_takes_four_seconds(&mut world, World::has_reached_target);
}

#[test]
fn a_new_member_is_promoted_under_continuous_writes() {
    let mut world = World::new(2);
    world.initial_members = 1;
    world.open_replica(NodeId(1), KEY, TopicSettings::default());
    world.tick_until("node 1 leads", |world| world.established_leader(KEY).is_some());
    produce_records(&mut world);
    throttle_leader(&mut world, RATE);
    world.create_member(2, 1);
    world.set_target_voters(&[(1, 0), (2, 1)]);
    let started_ms = world.now_ms;
    while !world.has_reached_target() {
        assert!(world.now_ms < started_ms + 10_000, "the member was not promoted");
        // The writes take half of the rate.
        world.produce(1, batch(&[&"x".repeat(430)])).unwrap();
        world.tick();
    }
    assert!(world.now_ms > started_ms + 7_000);
}

#[test]
fn in_sync_followers_are_exempt_and_removing_the_throttle_resumes_the_others() {
    let (mut world, throttle) = world_with_node_3_blocked();
    let before_ms = world.now_ms;
    produce_records(&mut world);
    assert_eq!((world.now_ms, world.view(3).high_watermark), (before_ms, Offset(0)));
    throttle.set_rules(ThrottleRules::default());
    assert!(world.tick_until("node 3 caught up", node_3_has_caught_up) < 10);
}

#[test]
fn a_follower_that_the_majority_needs_is_not_throttled() {
    let (mut world, _) = world_with_node_3_blocked();
    // No node is notified, so node 2 stays in the ISR.
    world.kill(2);
    let before_ms = world.now_ms;
    world.produce(1, batch(&["needs node 3"])).unwrap();
    assert!(world.now_ms - before_ms < 300);
}

#[test]
fn a_follower_that_the_minimum_isr_needs_is_not_throttled() {
    let (mut world, _) = world_with_node_3_blocked();
    world
        .host(1)
        .set_topic_settings(KEY, TopicSettings { min_insync_replicas: 3, ..TopicSettings::default() });
    world.run_ticks(10);
    world.produce(1, batch(&["needs all three"])).unwrap();
}

#[test]
fn a_throttled_follower_catches_up_over_an_unreliable_network() {
    for seed in 1..=8 {
        let mut world = world_with_node_3_behind(TopicSettings::default());
        world.seed(seed);
        throttle_leader(&mut world, 4 * RATE);
        (world.drop_percent, world.duplicate_percent, world.delay_percent) = (5, 15, 15);
        world.restart(3);
        world.notify_peer_up(3);
        world.tick_until("node 3 caught up", node_3_has_caught_up);
        assert_eq!(world.record_values(3), world.record_values(1), "seed {seed}");
    }
}

fn voters(members: &[(i32, u32)]) -> Vec<TargetMember> {
    let voter = |&(node, generation)| TargetMember {
        id: MemberId { node: NodeId(node), generation },
        is_voter: true,
    };
    members.iter().map(voter).collect()
}

/// Creates a group on node 1, and starts to bring it to `target`, which includes a new member on node 2.
fn start_copy(world: &mut World, number: i32, target: &[(i32, u32)]) {
    world.open_replica(NodeId(1), key(number), TopicSettings::default());
    world.settle();
    world.host(1).set_target_members(key(number), voters(target));
}

fn create_new_member(world: &mut World, number: i32) {
    let spec = ReplicaSpec {
        generation: 1,
        voter_status: Some(VoterStatus::Voter),
        ..world.replica_spec(key(number), TopicSettings::default())
    };
    world.host(2).create_replica(spec).unwrap();
}

/// The moves never finish, because node 2 does not create their replicas.
#[test]
fn repairs_and_unthrottled_moves_overtake_throttled_moves() {
    let mut world = World::new(2);
    world.initial_members = 1;
    let moves = limits::NEW_MEMBERS_PER_NODE_MAX as i32 + 1;
    let (throttled_repair, unthrottled_move) = (moves, moves + 1);
    (0..moves).for_each(|number| start_copy(&mut world, number, &[(2, 1)]));
    world.run_ticks(20);
    // The throttle is set after the moves have taken their slots.
    let covered = (0..=throttled_repair).map(|number| (key(number).partition, NodeId(1))).collect();
    let leaders = [(KEY.topic, ThrottledReplicas::Listed(covered))].into();
    let throttle = throttle_leader(&mut world, RATE);
    throttle.set_rules(ThrottleRules { leader_rate: Some(RATE), leaders, ..ThrottleRules::default() });
    for (number, target) in [(throttled_repair, &[(1, 0), (2, 1)][..]), (unthrottled_move, &[(2, 1)])] {
        start_copy(&mut world, number, target);
        create_new_member(&mut world, number);
        world.run_ticks(100);
        let members = world.host(2).replica(key(number)).unwrap().membership().voters;
        assert!(
            members.contains(&MemberId { node: NodeId(2), generation: 1 }),
            "group {number}: {members:?}"
        );
    }
}

#[test]
fn a_throttled_repair_gets_the_rate_before_the_moves() {
    for (repaired, moved) in [(0, 1..4), (3, 0..3)] {
        let mut world = World::new(2);
        world.initial_members = 1;
        throttle_leader(&mut world, RATE);
        for number in 0..4 {
            world.open_replica(NodeId(1), key(number), TopicSettings::default());
            world.tick_until("node 1 leads", |world| world.established_leader(key(number)).is_some());
            for _ in 0..RECORDS {
                let record = batch(&[&"x".repeat(RECORD_BYTES)]);
                let mut response = world.host(1).append(key(number), record, Acks::All, u64::MAX);
                world.wait_for_response(&mut response).unwrap();
            }
            create_new_member(&mut world, number);
        }
        moved.clone().for_each(|number| world.host(1).set_target_members(key(number), voters(&[(2, 1)])));
        world.run_ticks(20);
        world.host(1).set_target_members(key(repaired), voters(&[(1, 0), (2, 1)]));
        let has_copied = |world: &mut World, number| {
            world.host(2).replica(key(number)).unwrap().high_watermark() == Offset(RECORDS)
        };
        // One partition takes four seconds at the full rate.
        let started_ms = world.now_ms;
        while !has_copied(&mut world, repaired) {
            assert!(world.now_ms < started_ms + 5_000, "the repair of group {repaired} waits for the moves");
            world.tick();
        }
        while !moved.clone().all(|number| has_copied(&mut world, number)) {
            assert!(world.now_ms < started_ms + 20_000, "the moves do not resume");
            world.tick();
        }
    }
}
