//! Tests partition reassignments, the removal of brokers, the readmission of replaced disks and the
//! replacement of corrupt replicas.

use chronik_metadata::{
    Action, AlterReassignment, AlterReassignments, ArrivedPartition, Assignment, BrokerRegistration,
    Controller, DamagedReplica, DrainBroker, NewTopic, ReplyBody,
};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{DirectoryId, NodeId, PartitionIndex, TopicId};

use crate::common::{TestController, broker_registration, default_new_topic};

const TOPIC_ID: TopicId = TopicId(7);
const PARTITION: PartitionIndex = PartitionIndex(0);

fn nodes(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

/// Creates a controller with `brokers` brokers and a topic "t" whose only partition is on brokers 1, 2 and 3.
fn controller_with_topic(brokers: i32) -> TestController {
    let mut fixture = TestController::new(brokers);
    let manual =
        NewTopic { assignments: vec![(PARTITION, nodes(&[1, 2, 3]))], ..default_new_topic("t", TOPIC_ID.0) };
    assert_eq!(fixture.create_topic(manual), None);
    fixture
}

fn reassign(
    fixture: &mut TestController,
    topic: &str,
    replicas: Option<&[i32]>,
    change_factor: bool,
) -> Option<ErrorCode> {
    let replicas = replicas.map(nodes);
    let partitions = vec![AlterReassignment { topic: topic.into(), partition: PARTITION, replicas }];
    let alter = AlterReassignments { partitions, allow_replication_factor_change: change_factor };
    match fixture.apply(Action::AlterReassignments(alter)).body {
        ReplyBody::ReassignmentsAltered(mut outcomes) => {
            outcomes.pop().unwrap().err().map(|error| error.code)
        }
        other => panic!("unexpected reply: {other:?}"),
    }
}

fn assignment(fixture: &TestController) -> Assignment {
    fixture.controller.image().topic("t").unwrap().partitions[0].clone()
}

/// Completes the reassignment by reporting the target members, as the partition's leader would.
fn complete_reassignment(fixture: &mut TestController) {
    let members =
        assignment(fixture).target_members().map(|member| (member.node, member.generation)).rev_sorted();
    let completed = vec![ArrivedPartition { topic: TOPIC_ID, partition: PARTITION, members }];
    assert_eq!(fixture.apply(Action::CompleteReassignments { arrived: completed }).body, ReplyBody::Done);
}

trait RevSorted<T> {
    fn rev_sorted(self) -> Vec<T>;
}

impl<T: Ord, I: Iterator<Item = T>> RevSorted<T> for I {
    fn rev_sorted(self) -> Vec<T> {
        let mut all: Vec<T> = self.collect();
        all.sort_by(|a, b| b.cmp(a));
        all
    }
}

fn drain(fixture: &mut TestController, id: i32, live: &[i32]) -> ReplyBody {
    fixture.apply(Action::DrainBroker(DrainBroker { id: NodeId(id), live: nodes(live) })).body
}

#[test]
fn invalid_reassignments_are_rejected_with_kafka_error_codes() {
    let mut fixture = controller_with_topic(4);
    let before = fixture.controller.snapshot();
    assert_eq!(reassign(&mut fixture, "x", Some(&[1]), true), Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION));
    assert_eq!(reassign(&mut fixture, "t", None, true), Some(ErrorCode::NO_REASSIGNMENT_IN_PROGRESS));
    for wrong in [&[][..], &[1, 1, 2], &[1, 2, 9], &[-1, 2, 3]] {
        assert_eq!(
            reassign(&mut fixture, "t", Some(wrong), true),
            Some(ErrorCode::INVALID_REPLICA_ASSIGNMENT)
        );
    }
    assert_eq!(
        reassign(&mut fixture, "t", Some(&[1, 2]), false),
        Some(ErrorCode::INVALID_REPLICATION_FACTOR)
    );
    assert_eq!(assignment(&fixture), assignment(&self::controller_with_topic(4)));
    assert_ne!(before, fixture.controller.snapshot(), "the replies must be cached");
}

#[test]
fn reassignment_completes_only_when_current_target_is_reached() {
    let mut fixture = controller_with_topic(5);
    assert_eq!(reassign(&mut fixture, "t", Some(&[4, 1, 2]), false), None);
    let in_progress = assignment(&fixture);
    assert_eq!(in_progress.replicas, nodes(&[4, 1, 2, 3]));
    let stale_report = vec![ArrivedPartition {
        topic: TOPIC_ID,
        partition: PARTITION,
        members: in_progress.target_members().map(|member| (member.node, member.generation)).collect(),
    }];
    // After the target changes, the completion report for the previous target is stale.
    assert_eq!(reassign(&mut fixture, "t", Some(&[5, 1, 2]), false), None);
    fixture.apply(Action::CompleteReassignments { arrived: stale_report });
    assert!(assignment(&fixture).is_reassigning());
    complete_reassignment(&mut fixture);
    assert_eq!(assignment(&fixture).replicas, nodes(&[5, 1, 2]));
    assert_eq!(assignment(&fixture).designated, NodeId(5));
    assert!(!assignment(&fixture).is_reassigning());
    let restored = Controller::restore(&fixture.controller.snapshot()).unwrap();
    assert_eq!(restored, fixture.controller);
}

#[test]
fn draining_broker_loses_its_replicas_and_gets_no_new_ones() {
    let mut fixture = controller_with_topic(5);
    assert_eq!(drain(&mut fixture, 3, &[1, 2, 3, 5]), ReplyBody::Done);
    let moving = assignment(&fixture);
    assert_eq!((moving.adding, moving.removing), (nodes(&[5]), nodes(&[3])), "4 is not alive");
    assert!(fixture.controller.image().quorum_member(NodeId(3)).is_none());
    let rejected = fixture.apply(Action::UnregisterBroker { id: NodeId(3) }).body;
    assert!(rejected.rejection().is_some(), "the broker still hosts replicas");
    for number in 0..6 {
        assert_eq!(fixture.create_topic(default_new_topic(&format!("n{number}"), 100 + number)), None);
        let image = fixture.controller.image();
        let new = image.topic(&format!("n{number}")).unwrap();
        assert!(!new.partitions[0].replicas.contains(&NodeId(3)));
    }
    assert_eq!(
        reassign(&mut fixture, "t", Some(&[1, 2, 3]), true),
        Some(ErrorCode::INVALID_REPLICA_ASSIGNMENT)
    );
    complete_reassignment(&mut fixture);
    assert_eq!(fixture.apply(Action::UnregisterBroker { id: NodeId(3) }).body, ReplyBody::Done);
    let image = fixture.controller.image();
    assert!(!image.brokers.contains_key(&NodeId(3)) && !image.is_draining(NodeId(3)));
    let initial_members = nodes(&[1, 2, 3]);
    let quorum = image.target_quorum(&initial_members);
    assert!(
        quorum.iter().all(|(member, _)| member.node != NodeId(3)),
        "a removed initial member must leave the quorum"
    );
}

#[test]
fn removed_initial_member_leaves_quorum_even_after_disk_replacement() {
    let mut fixture = controller_with_topic(5);
    let new = BrokerRegistration { directory: DirectoryId(9), votes: false, ..broker_registration(3) };
    fixture.apply(Action::RegisterBroker(new));
    fixture.apply(Action::ReadmitBroker { id: NodeId(3) });
    assert_eq!(drain(&mut fixture, 3, &[]), ReplyBody::Done);
    complete_reassignment(&mut fixture);
    assert_eq!(fixture.apply(Action::UnregisterBroker { id: NodeId(3) }).body, ReplyBody::Done);
    let image = fixture.controller.image();
    let quorum = image.target_quorum(&nodes(&[1, 2, 3]));
    assert!(quorum.iter().all(|(member, _)| member.node != NodeId(3)), "{quorum:?}");
    assert!(image.is_removed_from_cluster(NodeId(3)));
    // A late registration with the broker's last disk is rejected, but one with a new disk is accepted.
    let late = BrokerRegistration { directory: DirectoryId(9), votes: false, ..broker_registration(3) };
    let rejected = fixture.apply(Action::RegisterBroker(late.clone())).body;
    let rejected = rejected.rejection().expect("a rejection");
    assert!(rejected.message.contains("was removed from the cluster"), "{rejected}");
    let fresh = BrokerRegistration { directory: DirectoryId(10), ..late };
    assert_eq!(fixture.apply(Action::RegisterBroker(fresh)).body, ReplyBody::Done);
    assert!(!fixture.controller.image().is_removed_from_cluster(NodeId(3)));
}

#[test]
fn removed_broker_cannot_register_again_with_its_unadmitted_disk() {
    let mut fixture = controller_with_topic(5);
    let new = BrokerRegistration { directory: DirectoryId(9), votes: false, ..broker_registration(3) };
    fixture.apply(Action::RegisterBroker(new.clone()));
    assert_eq!(drain(&mut fixture, 3, &[]), ReplyBody::Done);
    complete_reassignment(&mut fixture);
    assert_eq!(fixture.apply(Action::UnregisterBroker { id: NodeId(3) }).body, ReplyBody::Done);
    assert!(fixture.apply(Action::RegisterBroker(new)).body.rejection().is_some());
    let restored = Controller::restore(&fixture.controller.snapshot()).unwrap();
    assert_eq!(restored, fixture.controller);
}

#[test]
fn tombstones_of_removed_brokers_are_limited() {
    let mut fixture = controller_with_topic(3);
    for id in 100..100 + chronik_metadata::limits::REMOVED_BROKERS_MAX as i32 + 3 {
        fixture.apply(Action::RegisterBroker(BrokerRegistration { votes: false, ..broker_registration(id) }));
        assert_eq!(fixture.apply(Action::UnregisterBroker { id: NodeId(id) }).body, ReplyBody::Done);
    }
    let image = fixture.controller.image();
    let left = (100..2_000).map(NodeId).filter(|id| image.is_removed_from_cluster(*id));
    assert_eq!(left.count(), chronik_metadata::limits::REMOVED_BROKERS_MAX);
}

#[test]
fn drain_without_spare_broker_shrinks_partition_and_rejects_last_broker() {
    let mut fixture = controller_with_topic(3);
    assert_eq!(drain(&mut fixture, 3, &[]), ReplyBody::Done);
    assert_eq!(assignment(&fixture).removing, nodes(&[3]));
    complete_reassignment(&mut fixture);
    assert_eq!(drain(&mut fixture, 2, &[]), ReplyBody::Done);
    assert!(drain(&mut fixture, 1, &[]).rejection().is_some());
    assert!(drain(&mut fixture, 9, &[]).rejection().is_some());
}

#[test]
fn drain_prefers_a_rack_unused_by_the_remaining_replicas() {
    let mut fixture = controller_with_topic(3);
    for (id, rack) in [(4, "rack-1"), (5, "rack-9")] {
        fixture.apply(Action::RegisterBroker(BrokerRegistration {
            rack: Some(rack.into()),
            ..broker_registration(id)
        }));
    }
    drain(&mut fixture, 3, &[]);
    assert_eq!(assignment(&fixture).adding, nodes(&[5]));
}

#[test]
fn replaced_disk_becomes_a_new_member_when_readmitted() {
    let mut fixture = controller_with_topic(3);
    let initial_members = nodes(&[1, 2, 3]);
    let new = BrokerRegistration { directory: DirectoryId(9), votes: false, ..broker_registration(3) };
    fixture.apply(Action::RegisterBroker(new));
    let membership = |fixture: &TestController| {
        let quorum = fixture.controller.image().target_quorum(&initial_members);
        let broker = quorum.iter().find(|(member, _)| member.node == NodeId(3)).unwrap().0;
        (assignment(fixture).member(NodeId(3)).unwrap().directory, broker.directory, broker.generation)
    };
    assert_eq!(
        membership(&fixture),
        (DirectoryId(1_003), DirectoryId(1_003), 0),
        "registration must not admit the disk"
    );
    assert_eq!(fixture.apply(Action::ReadmitBroker { id: NodeId(3) }).body, ReplyBody::Done);
    let generation = chronik_metadata::derive_member_generation(DirectoryId(9));
    assert_eq!(membership(&fixture), (DirectoryId(9), DirectoryId(9), generation));
    assert_eq!(assignment(&fixture).member(NodeId(3)).unwrap().generation, 1);
    assert!(!assignment(&fixture).is_reassigning());
    let again = fixture.controller.image();
    fixture.apply(Action::ReadmitBroker { id: NodeId(3) });
    assert_eq!(fixture.controller.image().topic("t"), again.topic("t"), "readmission must be idempotent");
    let restored = Controller::restore(&fixture.controller.snapshot()).unwrap();
    assert_eq!(restored, fixture.controller);
}

#[test]
fn corrupt_replica_is_replaced_once_by_a_new_member_on_the_same_disk() {
    let mut fixture = controller_with_topic(3);
    let before = assignment(&fixture);
    let topic = fixture.controller.image().topic("t").expect("created").id;
    let replace = |fixture: &mut TestController, broker: i32, generation: u32| {
        let replicas = vec![DamagedReplica { topic, partition: PartitionIndex(0), generation }];
        fixture.apply(Action::ReplaceReplicas { broker: NodeId(broker), replicas }).body
    };
    assert_eq!(replace(&mut fixture, 2, 0), ReplyBody::Done);
    let member = *assignment(&fixture).member(NodeId(2)).expect("a member");
    let former = *before.member(NodeId(2)).expect("a member");
    assert_eq!((former.generation, member.generation), (0, 1));
    assert_eq!((member.directory, assignment(&fixture).replicas), (former.directory, before.replicas));
    let after = fixture.controller.image();
    for (broker, generation) in [(2, 0), (3, 7)] {
        assert_eq!(replace(&mut fixture, broker, generation), ReplyBody::Done);
        assert_eq!(fixture.controller.image().topic("t"), after.topic("t"), "a stale report must be ignored");
    }
    assert!(replace(&mut fixture, 9, 0).rejection().is_some());
    let wiped = BrokerRegistration { directory: DirectoryId(9), votes: false, ..broker_registration(3) };
    fixture.apply(Action::RegisterBroker(wiped));
    assert_eq!(replace(&mut fixture, 3, 0), ReplyBody::Done);
    let member = *assignment(&fixture).member(NodeId(3)).expect("a member");
    assert_eq!(member.generation, 0, "a replica on an unadmitted disk must not be replaced");
}
