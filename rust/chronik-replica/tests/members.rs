//! Tests membership changes: adding, removing and replacing members (including the leader), crashes at every
//! step of a change, and the readmission of a node that lost its disk.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use chronik_log::{LogConfig, UnsyncedPolicy};
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::{NodeId, Offset};
use raft::eraftpb::MessageType;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

/// Returns a cluster of `nodes` nodes, of which the first three are members of the group. Node 1 is the
/// leader.
fn world_with_three_members(nodes: i32) -> World {
    let mut world = World::new(nodes);
    world.initial_members = 3;
    for node in 1..=3 {
        world.open_replica(NodeId(node), KEY, TopicSettings::default());
    }
    world.tick_until("node 1 leads", |world| world.established_leader(KEY) == Some(NodeId(1)));
    world
}

fn produce_records(world: &mut World, count: usize) {
    for number in 0..count {
        let leader = world.established_leader(KEY).unwrap().0;
        world.produce(leader, batch(&[&format!("v{number}")])).unwrap();
    }
}

fn wait_for_target(world: &mut World) {
    world.tick_until("the group reached its target membership", World::has_reached_target);
}

fn assert_no_replica_stopped(world: &World) {
    assert_eq!(world.sum_counter(|counters| &counters.replicas_stopped), 0);
}

fn check_member_replacement() {
    let mut world = world_with_three_members(4);
    produce_records(&mut world, 20);
    world.create_member(4, 1);
    world.set_target_voters(&[(4, 1), (1, 0), (2, 0)]);
    wait_for_target(&mut world);
    assert_eq!(world.voters(1), [1, 2, 4]);
    world.tick_until("node 4 caught up", |world| world.view(4).high_watermark == Offset(20));
    assert_eq!(world.record_values(4), world.record_values(1));
    world.pass_gate(4).unwrap();
    assert_eq!(world.counters(1).member_changes.get(), 3, "added, promoted, removed");
    // The removed node 3 no longer counts: a quorum needs two of nodes 1, 2 and 4.
    world.crash(4, UnsyncedPolicy::Drop);
    assert!(world.produce(1, batch(&["two are enough"])).is_ok());
    world.crash(2, UnsyncedPolicy::Drop);
    let mut response = world.append(1, batch(&["one is not"]));
    world.run_ticks(100);
    assert!(!matches!(response.try_recv(), Ok(Ok(_))), "the removed member still counts");
    world.drop_replica(3);
    world.restart(2);
    world.restart(4);
    world.tick_until("a leader", |world| world.established_leader(KEY).is_some());
    produce_records(&mut world, 1);
    assert_no_replica_stopped(&world);
}

#[test]
fn a_new_member_replaces_an_old_one() {
    check_member_replacement();
}

#[test]
fn a_leaving_leader_transfers_leadership_and_is_removed_by_its_successor() {
    let mut world = world_with_three_members(4);
    produce_records(&mut world, 5);
    world.create_member(4, 1);
    world.set_target_voters(&[(2, 0), (3, 0), (4, 1)]);
    wait_for_target(&mut world);
    assert_eq!(world.counters(1).leaders_leaving.get(), 1);
    let leader = world.established_leader(KEY).unwrap().0;
    assert_ne!(leader, 1);
    assert_eq!(world.voters(leader), [2, 3, 4]);
    produce_records(&mut world, 5);
    assert_no_replica_stopped(&world);
}

#[test]
fn all_members_are_replaced_while_writes_continue() {
    let mut world = world_with_three_members(6);
    produce_records(&mut world, 10);
    for (node, generation) in [(4, 1), (5, 2), (6, 3)] {
        world.create_member(node, generation);
    }
    world.set_target_voters(&[(4, 1), (5, 2), (6, 3)]);
    let mut acknowledged = 10;
    for number in 0..400 {
        if let Some(leader) = world.established_leader(KEY) {
            let mut response = world.append(leader.0, batch(&[&number.to_string()]));
            world.tick();
            acknowledged += i64::from(matches!(response.try_recv(), Ok(Ok(_))));
        } else {
            world.tick();
        }
    }
    wait_for_target(&mut world);
    let leader = world.established_leader(KEY).unwrap().0;
    assert!((4..=6).contains(&leader));
    for node in 1..=3 {
        world.drop_replica(node);
    }
    for node in 4..=6 {
        world.tick_until("the new member has all acknowledged records", |world| {
            world.view(node).high_watermark.0 >= acknowledged
        });
        assert_eq!(world.record_values(node), world.record_values(leader));
    }
    assert!(acknowledged > 300, "only {acknowledged} records were acknowledged during the reassignment");
    assert_no_replica_stopped(&world);
}

#[test]
fn a_removed_replica_rejects_reads() {
    let mut world = world_with_three_members(3);
    produce_records(&mut world, 3);
    world.set_target_voters(&[(1, 0), (2, 0)]);
    wait_for_target(&mut world);
    world.run_ticks(5);
    assert_eq!(world.voters(1), [1, 2]);
    assert_eq!(world.counters(3).members_left.get(), 1, "node 3 learned of its removal");
    assert!(matches!(world.pass_gate(3), Err(GateError { kind: GateErrorKind::Removed, .. })));
    world.drop_replica(3);
    assert!(matches!(world.pass_gate(3), Err(GateError { kind: GateErrorKind::Removed, .. })));
}

#[test]
fn a_replica_unaware_of_its_removal_does_not_disrupt_the_group() {
    let mut world = world_with_three_members(4);
    world.isolate(3);
    world.create_member(4, 1);
    world.set_target_voters(&[(1, 0), (2, 0), (4, 1)]);
    wait_for_target(&mut world);
    let term = world.host(1).replica(KEY).unwrap().term();
    world.run_ticks(200);
    world.heal_network();
    world.run_ticks(300);
    assert!(world.counters(3).campaigns.get() > 0, "node 3 never campaigned");
    assert!(world.sum_counter(|counters| &counters.votes_refused_left) > 0);
    assert_eq!(world.host(1).replica(KEY).unwrap().term(), term, "the term must not change");
    assert_eq!(world.established_leader(KEY), Some(NodeId(1)));
}

#[test]
fn a_new_member_catches_up_from_a_snapshot_taken_before_it_joined() {
    let mut world = World::new(4);
    world.initial_members = 3;
    world.log_config = Arc::new(LogConfig { segment_bytes: 4 * 1024, ..LogConfig::default() });
    for node in 1..=3 {
        world.open_replica(NodeId(node), KEY, TopicSettings::default());
    }
    world.tick_until("node 1 leads", |world| world.established_leader(KEY) == Some(NodeId(1)));
    let value = "v".repeat(1_000);
    for _ in 0..40 {
        world.produce(1, batch(&[&value])).unwrap();
    }
    world.host(1).move_log_start(KEY, Offset(30)).unwrap();
    world.settle();
    world.create_member(4, 1);
    world.set_target_voters(&[(1, 0), (2, 0), (4, 1)]);
    wait_for_target(&mut world);
    world.tick_until("node 4 caught up", |world| world.view(4).high_watermark == Offset(40));
    assert!(world.counters(4).snapshots_installed.get() > 0);
    assert_eq!(world.voters(4), [1, 2, 4]);
    // Node 4 can restart from the installed snapshot and its log, and can become the leader.
    for _ in 0..10 {
        world.produce(1, batch(&[&value])).unwrap();
    }
    world.crash(4, UnsyncedPolicy::Drop);
    world.restart(4);
    world.tick_until("node 4 is back", |world| world.view(4).high_watermark == Offset(50));
    assert_eq!(world.voters(4), [1, 2, 4]);
    world.host(1).transfer_leader(KEY, NodeId(4)).unwrap();
    world.tick_until("node 4 leads", |world| world.established_leader(KEY) == Some(NodeId(4)));
    assert_no_replica_stopped(&world);
}

/// Each run crashes one node during a change that replaces two of the three members. The runs cover every
/// node and each of the first 14 ticks.
#[test]
fn a_crash_at_any_step_delays_the_change_and_loses_nothing() {
    for victim in 1..=5 {
        for crash_tick in 0..14 {
            let mut world = world_with_three_members(5);
            produce_records(&mut world, 8);
            world.create_member(4, 1);
            world.create_member(5, 2);
            world.set_target_voters(&[(1, 0), (4, 1), (5, 2)]);
            world.run_ticks(crash_tick);
            world.crash(victim, UnsyncedPolicy::Drop);
            world.notify_peer_down(victim, crash_tick % 2 == 0);
            world.run_ticks(crash_tick * 3);
            world.restart(victim);
            world.notify_peer_up(victim);
            wait_for_target(&mut world);
            produce_records(&mut world, 1);
            let leader = world.established_leader(KEY).unwrap().0;
            assert_eq!(world.voters(leader), [1, 4, 5], "victim {victim} at {crash_tick}");
            for node in [1, 4, 5] {
                let description = format!("catch-up of node {node}, victim {victim} at {crash_tick}");
                world.tick_until(&description, |world| world.view(node).high_watermark == Offset(9));
                assert_eq!(world.record_values(node), world.record_values(leader));
            }
            assert_no_replica_stopped(&world);
        }
    }
}

#[test]
fn a_membership_change_completes_after_all_nodes_crash() {
    for crash_tick in 0..8 {
        let mut world = world_with_three_members(4);
        produce_records(&mut world, 8);
        world.create_member(4, 1);
        world.set_target_voters(&[(1, 0), (2, 0), (4, 1)]);
        world.run_ticks(crash_tick);
        for node in 1..=4 {
            world.crash(node, UnsyncedPolicy::Drop);
        }
        for node in 1..=4 {
            world.restart(node);
        }
        wait_for_target(&mut world);
        produce_records(&mut world, 1);
        let leader = world.established_leader(KEY).unwrap().0;
        assert_eq!(world.voters(leader), [1, 2, 4]);
        assert_eq!(world.record_values(leader).len(), 9);
    }
}

#[test]
fn a_minority_cannot_change_the_members() {
    let mut world = world_with_three_members(4);
    world.create_member(4, 1);
    world.node(1).frozen = false;
    // Partition the network into nodes 1 and 4 on one side, and nodes 2 and 3 on the other.
    for node in [1, 4] {
        for other in [2, 3] {
            world.cut_link_one_way(node, other);
            world.cut_link_one_way(other, node);
        }
    }
    world.set_target_voters(&[(1, 0), (4, 1)]);
    world.run_ticks(300);
    assert_eq!(world.voters(1), [1, 2, 3], "nothing was committed");
    world.heal_network();
    wait_for_target(&mut world);
    let leader = world.established_leader(KEY).unwrap().0;
    assert_eq!(world.voters(leader), [1, 4]);
}

#[test]
fn a_reverted_target_restores_the_original_members() {
    let mut world = world_with_three_members(4);
    produce_records(&mut world, 3);
    for ticks in 0..6 {
        world.create_member(4, 10 + ticks as u32);
        world.set_target_voters(&[(1, 0), (2, 0), (4, 10 + ticks as u32)]);
        world.run_ticks(ticks);
        world.set_target_voters(&[(1, 0), (2, 0), (3, 0)]);
        wait_for_target(&mut world);
        world.drop_replica(4);
        let leader = world.established_leader(KEY).unwrap().0;
        assert_eq!(world.voters(leader), [1, 2, 3]);
        produce_records(&mut world, 1);
    }
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(9));
    assert_no_replica_stopped(&world);
}

#[test]
fn a_hibernating_group_wakes_for_a_membership_change_and_hibernates_again() {
    let mut world = world_with_three_members(4);
    produce_records(&mut world, 3);
    let is_hibernating =
        |world: &mut World| (1..=2).all(|node| world.host(node).replica(KEY).unwrap().is_hibernating());
    world.run_ticks(200);
    assert!(is_hibernating(&mut world));
    world.create_member(4, 1);
    world.set_target_voters(&[(1, 0), (2, 0), (4, 1)]);
    wait_for_target(&mut world);
    world.drop_replica(3);
    world.run_ticks(200);
    assert!(is_hibernating(&mut world) && world.host(4).replica(KEY).unwrap().is_hibernating());
    produce_records(&mut world, 1);
}

#[test]
fn the_isr_reflects_membership_changes() {
    let mut world = world_with_three_members(4);
    produce_records(&mut world, 3);
    world.create_member(4, 1);
    world.set_target_voters(&[(1, 0), (2, 0), (4, 1)]);
    wait_for_target(&mut world);
    let nodes = |world: &World| world.view(1).in_sync.iter().map(|node| node.0).collect::<Vec<_>>();
    assert_eq!(nodes(&world), [1, 2, 4]);
    world
        .host(1)
        .set_topic_settings(KEY, TopicSettings { min_insync_replicas: 3, ..TopicSettings::default() });
    assert!(world.produce(1, batch(&["held by three"])).is_ok());
}

/// A node that lost its disk regains its vote by joining as a new member. The group then tolerates the
/// failure of another node.
#[test]
fn readmitting_a_wiped_node_restores_fault_tolerance() {
    let mut world = world_with_three_members(3);
    produce_records(&mut world, 20);
    world.restart_wiped(3, VoterStatus::Learner);
    world.tick_until("node 3 caught up as a learner", |world| world.view(3).high_watermark == Offset(20));
    world.create_member(3, 1);
    world.set_target_voters(&[(1, 0), (2, 0), (3, 1)]);
    wait_for_target(&mut world);
    produce_records(&mut world, 1);
    world.crash(1, UnsyncedPolicy::Drop);
    world.tick_until("a leader without node 1", |world| {
        world.established_leader(KEY).is_some_and(|node| node.0 != 1)
    });
    produce_records(&mut world, 1);
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(22));
    assert_eq!(world.record_values(3).len(), 22);
    assert_no_replica_stopped(&world);
}

/// The metadata group readmits a node this way: the replica keeps its data and adopts the generation in
/// `ReplicaSpec::successor` when the group adds that member.
#[test]
fn an_unadmitted_replica_becomes_the_new_member_in_place() {
    let mut world = world_with_three_members(3);
    produce_records(&mut world, 20);
    world.node(3).partitions.remove(&KEY);
    world.restart_wiped(3, VoterStatus::Learner);
    let spec = ReplicaSpec { successor: Some(77), ..world.replica_spec(KEY, TopicSettings::default()) };
    world.host(3).create_replica(spec).unwrap();
    world.tick_until("node 3 caught up as a learner", |world| world.view(3).high_watermark == Offset(20));
    assert_eq!(world.host(3).replica(KEY).unwrap().member_id().generation, 0);
    world.set_target_voters(&[(1, 0), (2, 0), (3, 77)]);
    wait_for_target(&mut world);
    assert_eq!(world.host(3).replica(KEY).unwrap().member_id().generation, 77);
    produce_records(&mut world, 1);
    // The replica keeps its new identity across restarts, and its vote counts when node 1 fails.
    for _ in 0..2 {
        world.crash(3, UnsyncedPolicy::Drop);
        world.restart(3);
        let spec = ReplicaSpec { successor: Some(77), ..world.replica_spec(KEY, TopicSettings::default()) };
        world.host(3).create_replica(spec).unwrap();
        world.tick_until("node 3 caught up after the restart", |world| {
            world.view(3).high_watermark == Offset(21)
        });
    }
    world.crash(1, UnsyncedPolicy::Drop);
    world.tick_until("a leader without node 1", |world| {
        world.established_leader(KEY).is_some_and(|node| node.0 != 1)
    });
    produce_records(&mut world, 1);
    assert_no_replica_stopped(&world);
}

#[test]
fn late_acks_of_an_earlier_generation_do_not_affect_the_new_member() {
    let mut world = world_with_three_members(3);
    // Hold the acknowledgements of node 3 until it has been replaced by a new generation.
    world.hold = Some(Box::new(|envelope| {
        let is_ack = matches!(&envelope.message, ReplicaMessage::Raft(message)
            if message.get_msg_type() == MessageType::MsgAppendResponse);
        envelope.from == NodeId(3) && is_ack
    }));
    produce_records(&mut world, 5);
    world.set_target_voters(&[(1, 0), (2, 0)]);
    wait_for_target(&mut world);
    world.create_member(3, 1);
    world.set_target_voters(&[(1, 0), (2, 0), (3, 1)]);
    world.run_ticks(3);
    let late = std::mem::take(&mut world.held);
    assert!(!late.is_empty());
    world.hold = None;
    for envelope in late {
        world.deliver(envelope);
    }
    wait_for_target(&mut world);
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(5));
    assert_eq!(world.record_values(3), world.record_values(1));
    assert_no_replica_stopped(&world);
}

#[test]
fn the_number_of_members_joining_on_one_node_is_limited() {
    let mut world = World::new(2);
    world.initial_members = 1;
    let groups = limits::NEW_MEMBERS_PER_NODE_MAX as i32 + 3;
    for number in 0..groups {
        world.open_replica(NodeId(1), key(number), TopicSettings::default());
    }
    world.settle();
    // Node 2 has no replicas yet, so the joining members cannot catch up. They continue to occupy the
    // leader's limited slots for new members.
    let to_target = |members: &[(i32, u32)]| {
        let to_voter = |(node, generation): &(i32, u32)| TargetMember {
            id: MemberId { node: NodeId(*node), generation: *generation },
            is_voter: true,
        };
        members.iter().map(to_voter).collect::<Vec<_>>()
    };
    for number in 0..groups {
        world.host(1).set_target_members(key(number), to_target(&[(1, 0), (2, 1)]));
    }
    world.run_ticks(20);
    let joining = |world: &mut World| {
        (0..groups)
            .filter(|number| !world.host(1).replica(key(*number)).unwrap().membership().joining.is_empty())
            .count()
    };
    assert_eq!(joining(&mut world), limits::NEW_MEMBERS_PER_NODE_MAX);
    for number in 0..groups {
        let spec = ReplicaSpec {
            generation: 1,
            voter_status: Some(VoterStatus::Voter),
            ..world.replica_spec(key(number), TopicSettings::default())
        };
        world.host(2).create_replica(spec).unwrap();
    }
    world.run_ticks(100);
    for number in 0..groups {
        assert!(world.host(1).replica(key(number)).unwrap().has_reached_target(), "group {number}");
    }
}

/// The leader is not notified that node 3 is down, and its group hibernates when the target changes.
#[test]
fn a_live_voter_is_not_removed_while_the_majority_needs_it() {
    let mut world = world_with_three_members(3);
    produce_records(&mut world, 3);
    world.run_ticks(200);
    world.crash(3, UnsyncedPolicy::Drop);
    world.set_target_voters(&[(1, 0), (3, 0)]);
    world.run_ticks(100);
    assert_eq!(world.voters(1), [1, 2, 3]);
    produce_records(&mut world, 1);
    world.restart(3);
    wait_for_target(&mut world);
    produce_records(&mut world, 1);
    assert_no_replica_stopped(&world);
}

#[test]
fn reassignments_to_a_dead_node_do_not_block_other_reassignments() {
    let mut world = World::new(3);
    world.initial_members = 1;
    world.isolate(3);
    let voter =
        |node, generation| TargetMember { id: MemberId { node: NodeId(node), generation }, is_voter: true };
    let last = limits::NEW_MEMBERS_MAX as i32 + 1;
    for number in 0..=last {
        world.open_replica(NodeId(1), key(number), TopicSettings::default());
        world.settle();
        world.host(1).set_target_members(key(number), vec![voter(1, 0), voter(3, 1)]);
    }
    world.run_ticks(20);
    let spec = ReplicaSpec {
        generation: 2,
        voter_status: Some(VoterStatus::Voter),
        ..world.replica_spec(key(last), TopicSettings::default())
    };
    world.host(2).create_replica(spec).unwrap();
    // This group waits for a slot on node 3 as well.
    world.host(1).set_target_members(key(last), vec![voter(1, 0), voter(3, 1), voter(2, 2)]);
    world.run_ticks(100);
    assert_eq!(
        world.host(1).replica(key(last)).unwrap().membership().voters,
        [voter(1, 0).id, voter(2, 2).id]
    );
}

struct WarningCounter(Arc<AtomicUsize>);

impl<S: tracing::Subscriber> Layer<S> for WarningCounter {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        self.0.fetch_add(usize::from(*event.metadata().level() == tracing::Level::WARN), Ordering::Relaxed);
    }
}

#[test]
fn a_reassignment_warns_about_a_node_only_if_it_stays_down() {
    let mut world = world_with_three_members(4);
    world.isolate(4);
    mark_down(world.host(1), 4, false);
    let voter = |node| TargetMember { id: MemberId { node: NodeId(node), generation: 0 }, is_voter: true };
    world.host(1).set_target_members(KEY, (1..=4).map(voter).collect());
    let (warnings, began_ms) = (Arc::new(AtomicUsize::new(0)), world.now_ms);
    // With a single subscriber, `tracing` would cache that the call site is disabled if another test reached it first.
    let _second = tracing::Dispatch::new(tracing_subscriber::registry());
    let subscriber = tracing_subscriber::registry().with(WarningCounter(Arc::clone(&warnings)));
    tracing::subscriber::with_default(subscriber, || {
        while world.now_ms < began_ms + limits::REASSIGNMENT_LOG_DELAY_MS {
            assert_eq!(warnings.load(Ordering::Relaxed), 0);
            world.run_ticks(1);
        }
        world.tick_until("the leader warns", |_| warnings.load(Ordering::Relaxed) == 1);
    });
}

#[cfg(feature = "mutants")]
mod mutants {
    use super::*;
    use chronik_mutants::Mutant;

    /// Nodes 1 and 3 must be able to commit on their own, which they could not if the joining node 4 counted
    /// as a fourth voter.
    fn a_joining_member_does_not_enlarge_the_quorum() {
        let mut world = world_with_three_members(4);
        produce_records(&mut world, 5);
        world.crash(2, UnsyncedPolicy::Drop);
        // Node 4 receives no appends from any leader, so it is never promoted to voter.
        world.isolate(4);
        world.create_member(4, 1);
        world.set_target_voters(&[(1, 0), (2, 0), (3, 0), (4, 1)]);
        world.run_ticks(10);
        let membership = world.host(1).replica(KEY).unwrap().membership();
        assert_eq!(membership.joining.len() + membership.voters.len(), 4, "{membership:?}");
        assert!(
            world.produce(1, batch(&["two of three"])).is_ok(),
            "the joining member must not count toward the quorum"
        );
    }

    /// One of the two remaining members is not a quorum, even if the removed third member acknowledges.
    fn a_removed_member_does_not_count_toward_the_quorum() {
        let mut world = world_with_three_members(3);
        produce_records(&mut world, 5);
        world.set_target_voters(&[(1, 0), (2, 0)]);
        wait_for_target(&mut world);
        world.crash(2, UnsyncedPolicy::Drop);
        let mut response = world.append(1, batch(&["one is not enough"]));
        world.run_ticks(100);
        assert!(
            !matches!(response.try_recv(), Ok(Ok(_))),
            "the removed member must not count toward the quorum"
        );
    }

    /// An isolated leader cannot commit a change, so its membership must stay the same.
    fn a_membership_change_takes_effect_only_when_committed() {
        let mut world = world_with_three_members(4);
        world.create_member(4, 1);
        world.isolate(1);
        world.no_ticks.extend(world.node_ids());
        world.set_target_voters(&[(1, 0), (2, 0), (3, 0), (4, 1)]);
        let membership = world.host(1).replica(KEY).unwrap().membership();
        assert!(membership.joining.is_empty(), "the leader applied an uncommitted membership change");
    }

    #[test]
    fn scenarios_kill_their_mutants() {
        assert_mutant_killed(Mutant::RemovedKeepsVote, a_removed_member_does_not_count_toward_the_quorum);
        assert_mutant_killed(
            Mutant::RemovalIgnoresMajority,
            a_live_voter_is_not_removed_while_the_majority_needs_it,
        );
        assert_mutant_killed(Mutant::JoiningMemberVotes, a_joining_member_does_not_enlarge_the_quorum);
        assert_mutant_killed(
            Mutant::MembersBeforeCommit,
            a_membership_change_takes_effect_only_when_committed,
        );
        assert_mutant_killed(
            Mutant::MembersForgotten,
            a_crash_at_any_step_delays_the_change_and_loses_nothing,
        );
    }
}

/// Few entries can be a lot of data, so their number says nothing about how long the copy takes.
#[test]
fn a_new_member_gets_no_vote_while_it_lacks_committed_entries() {
    let mut world = world_with_three_members(4);
    for _ in 0..4 {
        world.produce(1, batch(&[&"x".repeat(limits::APPEND_MESSAGE_BYTES_MAX as usize)])).unwrap();
    }
    world.create_member(4, 1);
    world.hold = Some(Box::new(|envelope| {
        let ReplicaMessage::Raft(message) = &envelope.message else { return false };
        envelope.to == NodeId(4) && (2..=4).contains(&message.index) && !message.entries.is_empty()
    }));
    world.set_target_voters(&[(1, 0), (2, 0), (4, 1)]);
    world.run_ticks(100);
    assert!(world.host(4).replica(KEY).unwrap().log().last_index().0 > 0, "the copy has begun");
    assert_eq!(world.voters(1), [1, 2, 3]);
    world.release_held_messages();
    wait_for_target(&mut world);
}

#[test]
fn a_replacement_for_a_dead_voter_is_never_needed_for_the_majority() {
    let mut world = world_with_three_members(4);
    produce_records(&mut world, 3);
    world.kill(3);
    world.create_member(4, 1);
    // A node joins the metadata quorum before the node that it replaces is removed.
    world.set_target_voters(&[(1, 0), (2, 0), (3, 0), (4, 1)]);
    world.run_ticks(100);
    assert_eq!((world.voters(1), world.view(4).high_watermark), (vec![1, 2, 3], Offset(3)));
    for node in [1, 2, 4] {
        world.set_target_voters_at(node, &[(1, 0), (2, 0), (4, 1)]);
    }
    for _ in 0..100 {
        world.settle_with(&mut |world, _| assert_ne!(world.voters(1), [1, 2, 3, 4]));
        world.advance_clock();
    }
    assert_eq!(world.voters(1), [1, 2, 4]);
}

#[test]
fn two_new_members_get_their_votes_although_a_voter_is_down() {
    let mut world = world_with_three_members(5);
    world.kill(3);
    world.create_member(4, 1);
    world.create_member(5, 2);
    world.set_target_voters(&[(1, 0), (2, 0), (3, 0), (4, 1), (5, 2)]);
    wait_for_target(&mut world);
}
