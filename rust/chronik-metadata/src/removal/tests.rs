use chronik_wire::types::{DirectoryId, PartitionIndex, TopicId};

use super::*;
use crate::command::{
    Action, AlterReassignment, AlterReassignments, ArrivedPartition, BrokerRegistration, CreatePartitions,
    Endpoint, MorePartitions,
};
use crate::image::Topic;
use crate::reply::ReplyBody;
use crate::{apply, snapshot};

const KEY: PartitionKey = PartitionKey { topic: TopicId(7), partition: PartitionIndex(0) };

fn nodes(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

/// A cluster with one partition, `t-0`.
struct Rig(State);

impl Rig {
    fn new(level: Level, brokers: i32, replicas: &[i32]) -> Rig {
        let mut rig = Rig(State::default());
        rig.0.image.level = level;
        (1..=brokers).for_each(|id| rig.register(id, id as u128, None));
        let partitions = vec![Assignment::initial(nodes(replicas), &rig.0.image.brokers)];
        rig.0.image.put_topic(Topic {
            name: "t".into(),
            id: KEY.topic,
            partitions,
            configs: Default::default(),
        });
        rig
    }

    /// Applies an action, and checks that a snapshot keeps the result.
    fn run(&mut self, action: Action) -> ReplyBody {
        let reply = apply::run(&mut self.0, &action);
        let restored = snapshot::decode(&snapshot::encode(&self.0.image, 0, Vec::new()).into()).unwrap();
        assert!(restored.image.topics().eq(self.0.image.topics()));
        reply
    }

    fn register(&mut self, id: i32, directory: u128, rack: Option<&str>) {
        let registration = BrokerRegistration {
            id: NodeId(id),
            incarnation: 1,
            endpoint: Endpoint { host: "localhost".into(), port: 9_092 },
            pinned: None,
            peer: None,
            rack: rack.map(str::to_owned),
            directory: DirectoryId(directory),
            votes: id <= 3,
        };
        assert_eq!(self.run(Action::RegisterBroker(registration)), ReplyBody::Done);
    }

    fn check(&self, node: i32, live: &[i32]) -> Result<Vec<String>, String> {
        let check =
            RemovalCheck { image: &self.0.image, live: &nodes(live), initial_members: &nodes(&[1, 2, 3]) };
        check.check(NodeId(node)).map_err(|error| error.message)
    }

    fn drain(&mut self, id: i32) {
        assert_eq!(
            self.run(Action::DrainBroker(DrainBroker { id: NodeId(id), live: vec![] })),
            ReplyBody::Done
        );
    }

    fn remove(&mut self, id: i32) {
        self.drain(id);
        self.arrive();
        assert_eq!(self.run(Action::UnregisterBroker { id: NodeId(id) }), ReplyBody::Done);
    }

    fn cancel(&mut self, id: i32) -> ReplyBody {
        self.run(Action::CancelRemoval { id: NodeId(id) })
    }

    fn arrive(&mut self) {
        let members =
            self.partition().target_members().map(|member| (member.node, member.generation)).collect();
        let completed = vec![ArrivedPartition { topic: KEY.topic, partition: KEY.partition, members }];
        self.run(Action::CompleteReassignments { arrived: completed });
    }

    fn reassign(&mut self, replicas: Option<&[i32]>) -> bool {
        let one =
            AlterReassignment { topic: "t".into(), partition: KEY.partition, replicas: replicas.map(nodes) };
        let alter = AlterReassignments { partitions: vec![one], allow_replication_factor_change: true };
        self.run(Action::AlterReassignments(alter)) == ReplyBody::ReassignmentsAltered(vec![Ok(())])
    }

    fn partition(&self) -> &Assignment {
        self.0.image.assignment(KEY).unwrap()
    }

    #[track_caller]
    fn assert_target(&self, target: &[i32], replication_factor: usize) {
        let partition = self.partition();
        assert_eq!(
            (partition.target_nodes(), partition.replication_factor()),
            (nodes(target), replication_factor)
        );
    }
}

#[test]
fn removing_a_live_node_while_another_is_down_is_rejected_at_every_level() {
    for level in [Level::V1, Level::V2] {
        let rig = Rig::new(level, 3, &[1, 2, 3]);
        assert_eq!(
            rig.check(2, &[1, 2]).unwrap_err(),
            "Removing node 2 would leave the metadata quorum and partition t-0 without a live majority, because \
             node 3 is down. Restart, readmit or remove the unavailable nodes first."
        );
        assert!(rig.check(3, &[1, 2]).is_ok(), "the dead node can be removed");
    }
}

#[test]
fn a_wiped_disk_is_no_part_of_a_majority() {
    let mut rig = Rig::new(Level::V2, 3, &[1]);
    rig.register(3, 99, None);
    let error = rig.check(2, &[1, 2, 3]).unwrap_err();
    assert!(
        error.contains("the metadata quorum without") && error.contains("node 3 is on a disk"),
        "{error}"
    );
}

#[test]
fn a_dead_node_with_the_only_replica_cannot_be_removed() {
    let error = Rig::new(Level::V2, 3, &[3]).check(3, &[1, 2]).unwrap_err();
    assert!(error.contains("partition t-0") && error.contains("delete the affected topics"), "{error}");
}

#[test]
fn warnings_name_lost_replicas_racks_and_dead_successors() {
    let only = |warnings: Result<Vec<String>, String>| {
        <[String; 1]>::try_from(warnings.unwrap()).unwrap()[0].clone()
    };
    assert!(only(Rig::new(Level::V2, 3, &[1, 2, 3]).check(3, &[1, 2, 3])).contains("until a node joins"));
    assert!(only(Rig::new(Level::V1, 3, &[1, 2, 3]).check(3, &[1, 2, 3])).contains("drops permanently"));
    let mut rig = Rig::new(Level::V2, 4, &[1, 2, 3]);
    assert_eq!(rig.check(3, &[1, 2, 3, 4]), Ok(vec![]));
    assert!(only(rig.check(3, &[1, 2, 3])).contains("node 4 is down"));
    for (id, rack) in [(1, "a"), (2, "b"), (3, "c"), (4, "a")] {
        rig.register(id, id as u128, Some(rack));
    }
    assert!(only(rig.check(3, &[1, 2, 3, 4])).contains("fewer racks"));
    assert_eq!(rig.check(1, &[1, 2, 3, 4]), Ok(vec![]));
}

#[test]
fn vacancies_keep_the_replication_factor_and_are_filled_by_joining_nodes() {
    let mut rig = Rig::new(Level::V2, 3, &[1, 2, 3]);
    rig.remove(3);
    rig.remove(2);
    rig.assert_target(&[1], 3);
    rig.register(4, 4, None);
    rig.assert_target(&[1, 4], 3);
    assert!(rig.reassign(None));
    rig.assert_target(&[1], 3);
    rig.register(4, 4, None);
    rig.register(2, 22, None);
    rig.register(5, 5, None);
    rig.assert_target(&[1, 4, 2], 3);
    rig.arrive();
    assert_eq!(rig.partition().displaced, []);
}

#[test]
fn added_partitions_inherit_vacancies() {
    let mut rig = Rig::new(Level::V2, 3, &[1, 2, 3]);
    rig.remove(3);
    let topics = vec![MorePartitions { name: "t".into(), count: 2, assignments: None }];
    rig.run(Action::CreatePartitions(CreatePartitions { topics, live: vec![] }));
    rig.register(4, 4, None);
    assert_eq!(rig.0.image.partitions_of(NodeId(4)).count(), 2);
}

#[test]
fn an_explicit_reassignment_sets_a_new_replication_factor() {
    let mut rig = Rig::new(Level::V2, 3, &[1, 2, 3]);
    rig.remove(3);
    assert!(rig.reassign(Some(&[1, 2])));
    rig.register(4, 4, None);
    rig.assert_target(&[1, 2], 2);
}

#[test]
fn level_1_lowers_the_replication_factor_like_release_0_1() {
    let mut rig = Rig::new(Level::V1, 3, &[1, 2, 3]);
    rig.drain(3);
    assert_eq!(rig.partition().displaced, []);
    assert!(rig.reassign(None));
    rig.remove(3);
    rig.register(4, 4, None);
    rig.assert_target(&[1, 2], 2);
}

#[test]
fn a_cancellation_returns_replicas_whether_or_not_they_have_moved() {
    for (brokers, has_moved) in [(3, false), (3, true), (4, false), (4, true)] {
        let mut rig = Rig::new(Level::V2, brokers, &[1, 2, 3]);
        let quorum = rig.0.image.target_quorum(&nodes(&[1, 2, 3]));
        assert!(rig.cancel(3).rejection().is_some());
        rig.drain(3);
        assert!(!rig.reassign(None), "the move belongs to the removal");
        if has_moved {
            rig.arrive();
        }
        assert_eq!(rig.cancel(3), ReplyBody::Done);
        rig.assert_target(&[1, 2, 3], 3);
        assert_eq!(rig.0.image.target_quorum(&nodes(&[1, 2, 3])), quorum);
        rig.arrive();
        assert_eq!((&rig.partition().replicas, rig.partition().displaced.len()), (&nodes(&[1, 2, 3]), 0));
    }
}

#[test]
fn a_removal_that_began_at_level_1_can_be_cancelled_at_level_2() {
    let mut rig = Rig::new(Level::V1, 4, &[1, 2, 3]);
    rig.drain(3);
    rig.0.image.level = Level::V2;
    assert_eq!(rig.cancel(3), ReplyBody::Done);
    assert!(rig.partition().target_nodes().contains(&NodeId(3)));
}
