//! Tests the confirmation of reads by statuses: its cost in complete Raft groups, its fallback, and each rule of the
//! safety argument in the header of `gate`.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};

use bytes::Bytes;
use chronik_log::UnsyncedPolicy;
use chronik_replica::gate::{Decision, NodeStatuses, ReadIndex, ReplicaStatus, STATUS_KEY, StatusResponse};
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::{NodeId, Offset};

fn hibernate(world: &mut World) {
    world.tick_until("all groups hibernate", |world| {
        world.nodes.values().filter_map(|node| node.host.as_ref()).all(|host| !host.needs_ticks())
    });
}

/// Reads partitions at `node`, and returns the messages that this takes.
fn messages_for_reads(world: &mut World, node: i32, partitions: std::ops::Range<i32>) -> Vec<Envelope> {
    world.journal = Some(Vec::new());
    let mut gates: Vec<_> =
        partitions.map(|number| world.host(node).enter_gate(key(number), NO_DEADLINE)).collect();
    world.settle();
    assert!(gates.iter_mut().all(|gate| gate.try_recv().unwrap().is_ok()));
    world.journal.take().unwrap().into_iter().map(|(_, envelope)| envelope).collect()
}

fn listed_statuses(messages: &[Envelope]) -> usize {
    let listed = |envelope: &Envelope| match &envelope.message {
        ReplicaMessage::StatusResponse(response) => response.changes.len(),
        _ => 0,
    };
    messages.iter().map(listed).sum()
}

#[test]
fn reads_of_many_partitions_take_one_exchange_per_peer_and_wake_no_group() {
    let mut world = World::new(3);
    (0..60).for_each(|number| world.create_on_all_nodes(key(number), TopicSettings::default()));
    hibernate(&mut world);
    let wakes = world.sum_counter(|counters| &counters.group_wakes);
    let first = messages_for_reads(&mut world, 3, 0..60);
    assert_eq!((first.len(), listed_statuses(&first)), (4, 120));
    let second = messages_for_reads(&mut world, 3, 0..60);
    assert_eq!((second.len(), listed_statuses(&second)), (4, 0), "unchanged statuses are not sent again");
    assert_eq!(world.sum_counter(|counters| &counters.group_wakes), wakes);
    world.produce(1, batch(&["a"])).unwrap();
    assert_eq!(listed_statuses(&messages_for_reads(&mut world, 3, 0..60)), 1);
}

#[test]
fn a_follower_requests_only_the_leaders_status_if_both_are_a_majority() {
    for (voters, expected) in [(3, vec![1]), (5, vec![1, 2, 4, 5])] {
        let mut world = World::new(voters);
        world.create_on_all_nodes(KEY, TopicSettings::default());
        let messages = messages_for_reads(&mut world, 3, 0..1);
        let (requests, responses) = messages.split_at(expected.len());
        assert_eq!(requests.iter().map(|request| request.to.0).collect::<Vec<_>>(), expected);
        assert!(responses.iter().all(|response| response.to == NodeId(3)), "one round trip: {messages:?}");
    }
}

#[test]
fn a_read_does_not_wait_for_the_request_of_an_earlier_one() {
    let mut world = World::with_leader();
    world.hold = Some(Box::new(|envelope| envelope.key == STATUS_KEY && envelope.to == NodeId(3)));
    let mut gates = Vec::new();
    for _ in 0..2 * limits::STATUS_REQUESTS_IN_FLIGHT_MAX {
        gates.push(world.enter_gate(3));
        world.settle();
    }
    assert_eq!(world.held.len(), limits::STATUS_REQUESTS_IN_FLIGHT_MAX);
    let second = world.held.remove(1);
    world.deliver(second);
    world.settle();
    assert_eq!(
        gates.iter_mut().position(is_pending),
        Some(2),
        "a response releases only the reads before it"
    );
    world.release_held_messages();
    assert!(gates[3..].iter_mut().all(|gate| gate.try_recv().unwrap().is_ok()));
}

#[test]
fn a_lost_status_message_is_repeated_and_a_missing_response_leads_to_a_round() {
    let mut world = World::with_leader();
    world.hold = Some(Box::new(|envelope| envelope.key == STATUS_KEY));
    let mut gate = world.enter_gate(3);
    world.settle();
    let hold = world.hold.take();
    assert!(world.wait_for_response(&mut gate).is_ok());
    assert_eq!(world.counters(3).read_gate_fallbacks.get(), 0);
    world.hold = hold;
    world.pass_gate(3).unwrap();
    assert_eq!(world.counters(3).read_gate_fallbacks.get(), 1);
}

#[test]
fn a_hibernating_follower_finds_a_leader_that_has_restarted() {
    let mut world = World::with_leader();
    world.produce(1, batch(&["a"])).unwrap();
    world.pass_gate(3).unwrap();
    hibernate(&mut world);
    world.crash(1, UnsyncedPolicy::Drop);
    world.restart(1);
    assert!(world.pass_gate(3).unwrap().index > Index(2), "the read needs a new leader");
    assert_eq!(world.counters(3).read_gate_fallbacks.get(), 1);
}

#[test]
fn a_follower_of_a_deposed_leader_confirms_no_read() {
    let mut world = World::new(5);
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world.pass_gate(2).unwrap();
    for (old, other) in [1, 2].into_iter().flat_map(|old| [3, 4, 5].map(|other| (old, other))) {
        world.cut_link_one_way(old, other);
        world.cut_link_one_way(other, old);
    }
    world.no_ticks.extend([NodeId(1), NodeId(2)]);
    world.tick_until("another leader", |world| world.established_leader(KEY) != Some(NodeId(1)));
    world.produce(world.established_leader(KEY).unwrap().0, batch(&["a"])).unwrap();
    // Only the statuses get through, and show the new term.
    world.heal_network();
    world.hold = Some(Box::new(|envelope| envelope.key != STATUS_KEY));
    let mut gates = [world.enter_gate(1), world.enter_gate(2)];
    world.settle();
    assert!(gates.iter_mut().all(is_pending));
    assert_eq!(world.sum_counter(|counters| &counters.read_gate_fallbacks), 2);
}

#[test]
fn a_replica_on_a_replaced_disk_does_not_complete_a_majority() {
    let mut world = World::with_leader();
    world.isolate(1);
    world.no_ticks.insert(NodeId(1));
    mark_down(world.host(2), 1, true);
    mark_down(world.host(3), 1, true);
    world.tick_until("node 2 leads", |world| world.established_leader(KEY) == Some(NodeId(2)));
    world.produce(2, batch(&["a"])).unwrap();
    // Node 3 forgets its vote for node 2, and follows the deposed leader again.
    world.heal_network();
    world.isolate(2);
    world.restart_wiped(3, VoterStatus::Learner);
    world.no_ticks.clear();
    world.tick_until("node 3 follows node 1", |world| world.view(3).leader == Some(NodeId(1)));
    let mut gates = [world.enter_gate(1), world.enter_gate(3)];
    world.settle();
    assert!(gates.iter_mut().all(is_pending));
}

/// Checks for each applied entry what another shard would report to a peer at that moment.
struct ChecksPublishedCommit(Arc<StatusBoard>);

impl StateMachine for ChecksPublishedCommit {
    fn apply(&mut self, _: &Bytes, _: Offset, index: Index) -> Result<(), StateMachineError> {
        assert!(self.0.own_status(KEY).unwrap().read_index.unwrap().committed >= index);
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
fn a_commit_index_is_published_before_its_entries_are_applied() {
    let mut world = World::new(1);
    let machine = Box::new(ChecksPublishedCommit(Arc::clone(world.host(1).status_board())));
    let spec =
        ReplicaSpec { state_machine: Some(machine), ..world.replica_spec(KEY, TopicSettings::default()) };
    world.host(1).create_replica(spec).unwrap();
    world.settle();
    assert_eq!(world.produce(1, batch(&["a"])), appended_at(0));
}

/// Records whether another shard would report an acknowledged entry at the moment when the producer is woken.
struct ChecksPublishedWrite(Arc<StatusBoard>, AtomicBool);

impl Wake for ChecksPublishedWrite {
    fn wake(self: Arc<Self>) {
        let read_index = self.0.own_status(KEY).and_then(|status| status.read_index);
        self.1.store(read_index.is_some_and(|index| index.acknowledged.is_some()), Ordering::Relaxed);
    }
}

#[test]
fn a_write_with_acks_1_is_published_before_it_is_acknowledged() {
    let mut world = World::with_leader();
    let check =
        Arc::new(ChecksPublishedWrite(Arc::clone(world.host(1).status_board()), AtomicBool::new(false)));
    let mut append = world.host(1).append(KEY, batch(&["a"]), Acks::Leader, NO_DEADLINE);
    let waker = Waker::from(Arc::clone(&check));
    assert!(Pin::new(&mut append).poll(&mut Context::from_waker(&waker)).is_pending());
    world.turn(NodeId(1));
    assert!(check.1.load(Ordering::Relaxed));
}

#[test]
fn a_write_with_acks_all_changes_no_status_before_its_commit() {
    let mut world = World::with_leader();
    let before = world.host(1).status_board().own_status(KEY);
    let _append = world.append(1, batch(&["a"]));
    world.turn(NodeId(1));
    assert_eq!(world.host(1).status_board().own_status(KEY), before);
}

// The remaining tests use the statuses of two nodes without Raft. Node 1 leads term 1, and node 2 reads.

const LEADER: NodeId = NodeId(1);
const READER: NodeId = NodeId(2);

fn status(node: NodeId, voters: &[u64], commit: Option<u64>) -> Option<ReplicaStatus> {
    let (member, voters) = (node.0 as u64 + 1, voters.iter().map(|voter| voter + 1).collect());
    Some(ReplicaStatus {
        member,
        term: Term(1),
        leader: 2,
        voters,
        read_index: commit.map(|commit| ReadIndex::at(Index(commit))),
        checkpoint: None,
    })
}

fn leader(incarnation: u64, voters: &[u64], commit: u64) -> NodeStatuses {
    let mut statuses = NodeStatuses::new(incarnation);
    statuses.publish(KEY, status(LEADER, voters, Some(commit)), &[READER]);
    statuses
}

fn reader(incarnation: u64, voters: &[u64]) -> NodeStatuses {
    let mut statuses = NodeStatuses::new(incarnation);
    statuses.publish(KEY, status(READER, voters, None), &[LEADER]);
    statuses
}

/// Starts a read, and returns its ticket and the leader's response.
fn request(reader: &mut NodeStatuses, leader: &mut NodeStatuses) -> (Ticket, StatusResponse) {
    let ticket = reader.ticket();
    assert_eq!(reader.decide(KEY, ticket, |_| true), Decision::Pending);
    let requests = reader.take_requests(0, 100);
    let (_, request) = requests.into_iter().find(|(node, _)| *node == LEADER).unwrap();
    (ticket, leader.respond(READER, request))
}

fn confirmed_index(reader: &mut NodeStatuses, ticket: Ticket) -> Option<u64> {
    match reader.decide(KEY, ticket, |_| true) {
        Decision::Confirmed(confirmation) => Some(confirmation.read_index.committed.0),
        Decision::Pending | Decision::Doubtful => None,
    }
}

/// Returns the index that the leader's node alone confirms for a new read.
fn read(reader: &mut NodeStatuses, leader: &mut NodeStatuses) -> Option<u64> {
    let (ticket, response) = request(reader, leader);
    reader.on_response(LEADER, response);
    confirmed_index(reader, ticket)
}

#[test]
fn only_voters_of_the_leaders_membership_form_a_majority() {
    assert_eq!(read(&mut reader(1, &[1, 2, 3]), &mut leader(1, &[1, 2, 3], 5)), Some(5));
    assert_eq!(read(&mut reader(1, &[1, 3, 4]), &mut leader(1, &[1, 3, 4], 5)), None, "not a voter");
    assert_eq!(read(&mut reader(1, &[1, 2, 3]), &mut leader(1, &[1, 3, 4], 5)), None, "removed unknowingly");
}

#[test]
fn a_withdrawn_status_confirms_no_read_even_after_its_entry_is_dropped() {
    for other_withdrawals in [0, limits::WITHDRAWN_STATUSES_MAX as i32] {
        let (mut reader, mut leader) = (reader(1, &[1, 2, 3]), leader(1, &[1, 2, 3], 5));
        assert_eq!(read(&mut reader, &mut leader), Some(5));
        (0..=other_withdrawals).for_each(|number| leader.publish(key(number), None, &[]));
        let (ticket, response) = request(&mut reader, &mut leader);
        assert_eq!(response.since == 0, other_withdrawals > 0);
        assert_eq!(reader.on_response(LEADER, response), Some(vec![KEY]));
        assert_eq!(reader.decide(KEY, ticket, |_| true), Decision::Doubtful);
    }
}

#[test]
fn a_restarted_peer_sends_all_its_statuses() {
    let mut reader = reader(1, &[1, 2, 3]);
    assert_eq!(read(&mut reader, &mut leader(1, &[1, 2, 3], 5)), Some(5));
    let mut restarted = NodeStatuses::new(2);
    restarted.publish(key(1), status(LEADER, &[1, 2, 3], Some(9)), &[READER]);
    assert_eq!(read(&mut reader, &mut restarted), None);
}

#[test]
fn a_response_counts_however_often_its_request_was_repeated() {
    let (mut reader, mut leader) = (reader(1, &[1, 2, 3]), leader(1, &[1, 2, 3], 5));
    let (ticket, response) = request(&mut reader, &mut leader);
    for repetition in 1..=2 * limits::STATUS_REQUESTS_IN_FLIGHT_MAX as u64 {
        assert_eq!(reader.take_requests(repetition * 100, 100).len(), 1);
    }
    assert!(reader.on_response(LEADER, response).is_some());
    assert_eq!(confirmed_index(&mut reader, ticket), Some(5));
}

#[test]
fn a_stale_or_inconsistent_response_confirms_no_read() {
    let mut leader = leader(1, &[1, 2, 3], 5);
    let (_, before_restart) = request(&mut reader(1, &[1, 2, 3]), &mut leader);
    let mut reader = reader(2, &[1, 2, 3]);
    let (ticket, valid) = request(&mut reader, &mut leader);
    let unrequested = StatusResponse { ticket: Ticket(9), ..valid.clone() };
    let after_a_gap = StatusResponse { since: 1, ..valid.clone() };
    for (from, response) in
        [(LEADER, before_restart), (LEADER, unrequested), (LEADER, after_a_gap), (NodeId(3), valid.clone())]
    {
        assert_eq!(reader.on_response(from, response), None);
        assert_eq!(reader.decide(KEY, ticket, |_| true), Decision::Pending);
    }
    assert!(reader.on_response(LEADER, valid.clone()).is_some());
    assert_eq!(confirmed_index(&mut reader, ticket), Some(5));
    let later = reader.ticket();
    assert_eq!(reader.on_response(LEADER, valid), None, "a duplicate");
    assert_eq!(reader.decide(KEY, later, |_| true), Decision::Pending);
}

#[test]
fn a_status_that_contradicts_itself_does_not_decode() {
    let (_, mut response) = request(&mut reader(1, &[1, 2, 3]), &mut leader(1, &[1, 2, 3], 5));
    let decodes = |response: &StatusResponse| {
        ReplicaMessage::decode(ReplicaMessage::StatusResponse(response.clone()).encode().concat().into())
            .is_ok()
    };
    assert!(decodes(&response));
    response.changes = vec![(KEY, status(READER, &[1, 2, 3], Some(5)))];
    assert!(!decodes(&response), "only a leader states a commit index");
}

/// Checks that each of these tests fails with the corresponding mutant enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;

    assert_mutant_killed(Mutant::StatusPredatesRead, a_read_does_not_wait_for_the_request_of_an_earlier_one);
    assert_mutant_killed(Mutant::StatusMajoritySkipped, a_follower_of_a_deposed_leader_confirms_no_read);
    assert_mutant_killed(Mutant::StatusTermIgnored, a_follower_of_a_deposed_leader_confirms_no_read);
    assert_mutant_killed(Mutant::LearnerHasStatus, a_replica_on_a_replaced_disk_does_not_complete_a_majority);
    assert_mutant_killed(
        Mutant::StatusPublishedLate,
        a_commit_index_is_published_before_its_entries_are_applied,
    );
    assert_mutant_killed(
        Mutant::AcknowledgedPublishedLate,
        a_write_with_acks_1_is_published_before_it_is_acknowledged,
    );
    assert_mutant_killed(Mutant::NonVoterCounted, only_voters_of_the_leaders_membership_form_a_majority);
    assert_mutant_killed(Mutant::StatusVotersIgnored, only_voters_of_the_leaders_membership_form_a_majority);
    assert_mutant_killed(
        Mutant::StatusWithdrawalOmitted,
        a_withdrawn_status_confirms_no_read_even_after_its_entry_is_dropped,
    );
    assert_mutant_killed(Mutant::StatusVersionOutlivesRestart, a_restarted_peer_sends_all_its_statuses);
    assert_mutant_killed(
        Mutant::StatusResponseOutlivesRestart,
        a_stale_or_inconsistent_response_confirms_no_read,
    );
}
