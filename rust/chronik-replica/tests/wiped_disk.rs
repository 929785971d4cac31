//! Tests nodes that return under the same node id with a wiped disk, or with a disk that lost acknowledged
//! entries.
//!
//! Each safety hazard is tested twice. If the wiped node counts as a voter, it causes data loss or a stale
//! read; as a learner, it cannot. The first case proves that the scenario really triggers the hazard.

use std::sync::Arc;

use chronik_log::{LogConfig, MemDisk, UnsyncedPolicy};
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::{NodeId, Offset};
use raft::eraftpb::MessageType;

fn raft_type(envelope: &Envelope) -> Option<MessageType> {
    match &envelope.message {
        ReplicaMessage::Raft(message) | ReplicaMessage::LearnerResponse(message) => {
            Some(message.get_msg_type())
        }
        _ => None,
    }
}

/// Nodes 1 and 3 acknowledge the record "kept" while node 2 is isolated. Then node 3 loses its disk and node
/// 1 crashes.
fn world_where_only_node_1_has_the_record(voter_status: VoterStatus) -> World {
    let mut world = World::with_leader();
    world.isolate(2);
    assert_eq!(world.produce(1, batch(&["kept"])), appended_at(0));
    world.restart_wiped(3, voter_status);
    world.crash(1, UnsyncedPolicy::Keep);
    world.heal_network();
    world
}

#[test]
fn a_wiped_voter_elects_a_leader_that_lacks_an_acknowledged_record() {
    let mut world = world_where_only_node_1_has_the_record(VoterStatus::Voter);
    world.tick_until("the unsafe election", |world| world.established_leader(KEY).is_some());
    assert!(world.record_values(2).is_empty(), "an acknowledged record is lost");
}

#[test]
fn a_wiped_learner_does_not_vote_so_the_acknowledged_record_survives() {
    let mut world = world_where_only_node_1_has_the_record(VoterStatus::Learner);
    world.notify_peer_down(1, true);
    world.run_ticks(200);
    assert_eq!(world.established_leader(KEY), None);
    assert!(world.counters(2).campaigns.get() > 0, "node 2 never campaigned");
    assert!(world.counters(3).votes_refused_unknown_directory.get() > 0, "node 3 rejected no vote request");
    assert_eq!(world.counters(3).campaigns.get(), 0);

    world.restart(1);
    world.tick_until("node 1 leads again", |world| world.established_leader(KEY) == Some(NodeId(1)));
    assert_eq!(world.produce(1, batch(&["more"])), appended_at(1));
    world.tick_until("the wiped node caught up", |world| world.view(3).high_watermark == Offset(2));
    world.pass_gate(3).unwrap();
    assert_eq!(world.record_values(3), ["kept", "more"]);
    assert!(
        world.counters(1).learner_answers.get() > 0,
        "the responses of node 3 were not marked as a learner's"
    );
    let followers = world.view(1).followers;
    let wiped = followers.iter().find(|follower| follower.node == NodeId(3)).unwrap();
    assert_eq!((wiped.lag_entries, wiped.active, wiped.in_sync), (0, true, false), "{wiped:?}");
}

/// Node 3 votes for node 2, and the vote is delayed. Node 3 then loses its disk and follows the old leader
/// again, which appends a record before the vote arrives. Returns the cluster, and whether that append was
/// acknowledged.
fn deliver_a_vote_after_the_voter_is_wiped(voter_status: VoterStatus) -> (World, bool) {
    let mut world = World::with_leader();
    world.isolate(1);
    // Node 1 gets no ticks, so it still considers itself the leader.
    world.no_ticks.insert(NodeId(1));
    world.hold = Some(Box::new(|envelope| {
        envelope.to == NodeId(2) && raft_type(envelope) == Some(MessageType::MsgRequestVoteResponse)
    }));
    mark_down(world.host(3), 1, true);
    mark_down(world.host(2), 1, true);
    world.settle();
    let vote = world.held.pop().expect("node 2 campaigned and node 3 voted");
    world.hold = None;
    world.restart_wiped(3, voter_status);
    world.heal_network();
    world.isolate(2);
    world.no_ticks.extend([NodeId(2), NodeId(3)]);
    let mut response = world.append(1, batch(&["kept"]));
    world.settle();
    let acknowledged = matches!(response.try_recv(), Ok(Ok(_)));
    world.deliver(vote);
    world.settle();
    assert!(world.host(2).replica(KEY).unwrap().is_leader(), "the old vote makes node 2 leader");
    world.no_ticks.clear();
    world.heal_network();
    world.run_ticks(50);
    (world, acknowledged)
}

#[test]
fn an_acknowledgement_of_a_wiped_voter_contradicts_its_old_vote() {
    let (mut world, acknowledged) = deliver_a_vote_after_the_voter_is_wiped(VoterStatus::Voter);
    assert!(acknowledged);
    let log_end = world.host(2).replica(KEY).unwrap().log().log_end();
    assert_eq!(log_end, Offset(0), "a leader was elected without an acknowledged record");
    assert_eq!(world.counters(2).replicas_diverged.get(), 1);
}

#[test]
fn an_acknowledgement_of_a_learner_commits_nothing() {
    let (mut world, acknowledged) = deliver_a_vote_after_the_voter_is_wiped(VoterStatus::Learner);
    assert!(!acknowledged, "only one voter has the record");
    world.tick_until("node 2 leads", |world| world.established_leader(KEY) == Some(NodeId(2)));
    assert_eq!(world.produce(2, batch(&["after"])), appended_at(0));
    assert_eq!(world.record_values(2), ["after"]);
}

/// Node 2 becomes the leader and commits "new" with node 3 while node 1 is frozen. Node 3 then loses its
/// disk, and a read starts at node 1. Returns whether a ReadIndex round confirms that read.
fn stale_read_passes_with_a_wiped_node(voter_status: VoterStatus) -> bool {
    let mut world = World::new(3).with_rounds_only();
    // Node 1 never receives a response from node 3, so its heartbeats to node 3 carry no commit index, which
    // would reveal the lost disk.
    world.cut_link_one_way(1, 3);
    world.cut_link_one_way(3, 1);
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world.tick_until("node 1 leads", |world| world.established_leader(KEY) == Some(NodeId(1)));
    world.node(1).frozen = true;
    world.tick_until("node 2 leads", |world| world.established_leader(KEY) == Some(NodeId(2)));
    assert_eq!(world.produce(2, batch(&["new"])), appended_at(0));
    world.restart_wiped(3, voter_status);
    world.heal_network();
    world.isolate(2);
    world.node(1).frozen = false;
    world.no_ticks.extend(world.node_ids());
    let mut read = world.enter_gate_until(1, NO_DEADLINE);
    world.settle();
    matches!(read.try_recv(), Ok(Ok(_)))
}

#[test]
fn a_heartbeat_response_of_a_wiped_learner_confirms_no_read() {
    assert!(
        stale_read_passes_with_a_wiped_node(VoterStatus::Voter),
        "the scenario does not trigger the stale read"
    );
    assert!(!stale_read_passes_with_a_wiped_node(VoterStatus::Learner), "a stale read was let through");
}

#[test]
fn the_leader_lowers_the_progress_of_a_wiped_follower_and_resends_the_log() {
    let mut world = World::with_leader();
    for number in 0..20 {
        world.produce(1, batch(&[&number.to_string()])).unwrap();
    }
    // No tick passes during the restart, so the leader's next heartbeat still carries the index that the old
    // disk acknowledged.
    world.restart_wiped(3, VoterStatus::Learner);
    world.tick_until("the wiped node caught up", |world| world.view(3).high_watermark == Offset(20));
    world.pass_gate(3).unwrap();
    assert_eq!(world.record_values(3), world.record_values(1));
    assert_eq!(world.counters(1).progress_lowered.get(), 1);
    assert_eq!(world.sum_counter(|counters| &counters.replicas_stopped), 0);
    let is_hibernating = |world: &mut World, node| world.host(node).replica(KEY).unwrap().is_hibernating();
    world.run_ticks(200);
    assert!(
        (1..=3).all(|node| is_hibernating(&mut world, node)),
        "a learner that has caught up lets the group hibernate"
    );
    assert_eq!(world.produce(1, batch(&["awake"])), appended_at(20));
    world
        .tick_until("node 3 woke and applied the record", |world| world.view(3).high_watermark == Offset(21));
}

#[test]
fn a_wiped_node_far_behind_starts_from_a_snapshot() {
    let mut world = World::new(3);
    world.log_config = Arc::new(LogConfig { segment_bytes: 4 * 1024, ..LogConfig::default() });
    world.create_on_all_nodes(KEY, TopicSettings::default());
    let value = "v".repeat(1_000);
    for _ in 0..40 {
        world.produce(1, batch(&[&value])).unwrap();
    }
    world.host(1).move_log_start(KEY, Offset(30)).unwrap();
    world.settle();
    world.restart_wiped(3, VoterStatus::Learner);
    world.tick_until("the wiped node caught up", |world| world.view(3).high_watermark == Offset(40));
    assert_eq!(world.counters(3).snapshots_installed.get(), 1);
    world.pass_gate(3).unwrap();
    assert_eq!(world.record_values(3), world.record_values(1));
    // The learner also keeps up when messages are lost or duplicated.
    world.seed(7);
    (world.drop_percent, world.duplicate_percent) = (20, 20);
    for number in 40..60 {
        assert_eq!(world.produce(1, batch(&["x"])).unwrap().base_offset, Offset(number));
    }
    (world.drop_percent, world.duplicate_percent) = (0, 0);
    world.tick_until("the wiped node kept up", |world| world.view(3).high_watermark == Offset(60));
    assert_eq!(world.sum_counter(|counters| &counters.replicas_stopped), 0);
}

#[test]
fn a_learner_is_not_a_transfer_target_and_counts_toward_no_quorum() {
    let mut world = World::with_leader();
    world.produce(1, batch(&["a"])).unwrap();
    world.restart_wiped(3, VoterStatus::Learner);
    world.tick_until("the wiped node caught up", |world| world.view(3).high_watermark == Offset(1));
    assert!(matches!(
        world.host(1).transfer_leader(KEY, NodeId(3)),
        Err(ReplicaError::NotVoter { node: NodeId(3), .. })
    ));
    world.crash(2, UnsyncedPolicy::Drop);
    let mut response = world.append(1, batch(&["b"]));
    world.run_ticks(50);
    assert!(!matches!(response.try_recv(), Ok(Ok(_))), "one voter of three is not a quorum");
    assert!(
        !world.host(1).replica(KEY).unwrap().is_leader(),
        "the leader steps down despite the learner's responses"
    );
    assert_eq!(world.view(3).leader, None, "the learner forgets the leader that stepped down");
    world.restart(2);
    world.tick_until("a leader", |world| world.established_leader(KEY).is_some());
    let leader = world.established_leader(KEY).unwrap().0;
    world.host(leader).step_down(KEY).unwrap();
    world.tick_until("the other voter leads", |world| {
        world.established_leader(KEY) == Some(NodeId(3 - leader))
    });
}

#[test]
fn a_learner_counts_toward_the_quorum_once_its_status_becomes_voter() {
    let mut world = World::new(3);
    for node in [1, 3] {
        world.node(node).voter_status = VoterStatus::Learner;
        world.host(node).set_voter_status(VoterStatus::Learner);
    }
    world.create_on_all_nodes(KEY, TopicSettings::default());
    assert_eq!(world.counters(1).campaigns.get(), 0, "node 1 is designated and must wait");
    world.host(1).set_voter_status(VoterStatus::Voter);
    world.tick_until("node 1 leads", |world| world.established_leader(KEY) == Some(NodeId(1)));
    world.crash(2, UnsyncedPolicy::Drop);
    let mut response = world.append(1, batch(&["a"]));
    world.settle();
    assert!(is_pending(&mut response), "node 3 does not count yet");
    world.host(3).set_voter_status(VoterStatus::Voter);
    assert_eq!(world.wait_for_response(&mut response), appended_at(0));
    world.crash(1, UnsyncedPolicy::Drop);
    world.restart(2);
    world.tick_until("node 3 votes", |world| world.established_leader(KEY).is_some());
    let leader = world.established_leader(KEY).unwrap().0;
    assert_eq!(world.record_values(leader), ["a"]);
}

#[test]
fn without_sync_a_member_that_lost_its_tail_gets_it_again() {
    let mut world = World::with_config(3, |config| HostConfig { sync: SyncMode::Never, ..config });
    world.create_on_all_nodes(KEY, TopicSettings::default());
    for number in 0..10 {
        world.produce(1, batch(&[&number.to_string()])).unwrap();
    }
    world.crash(3, UnsyncedPolicy::Drop);
    world.restart(3);
    assert!(
        world.host(3).replica(KEY).unwrap().log().last_index() < Index(10),
        "the crash should have lost unsynced entries"
    );
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(10));
    assert_eq!(world.counters(1).progress_lowered.get(), 1);
    assert_eq!(world.record_values(3), world.record_values(1));
    assert_eq!(world.sum_counter(|counters| &counters.replicas_stopped), 0);
    assert_eq!(world.produce(1, batch(&["more"])), appended_at(10));
}

#[test]
fn with_sync_a_voter_that_lost_acknowledged_entries_is_suspended() {
    let mut world = World::with_leader();
    for number in 0..10 {
        world.produce(1, batch(&[&number.to_string()])).unwrap();
    }
    // Simulate a disk that loses synced data, which no crash can cause: the node restarts on an empty disk
    // but keeps its voter status.
    world.crash(3, UnsyncedPolicy::Drop);
    world.node(3).disk = MemDisk::new();
    world.restart(3);
    world.run_ticks(10);
    assert_eq!(world.counters(3).acknowledged_entries_lost.get(), 1);
    assert!(world.host(3).take_disk_activity().has_lost_entries);
    assert_eq!(world.produce(1, batch(&["more"])), appended_at(10));
    world.crash(2, UnsyncedPolicy::Drop);
    let mut response = world.append(1, batch(&["alone"]));
    world.run_ticks(10);
    assert!(is_pending(&mut response), "the acknowledgement of the suspended voter must not count");
}
