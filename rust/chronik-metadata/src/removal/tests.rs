use chronik_wire::level::Level;
use chronik_wire::types::{DirectoryId, PartitionIndex, TopicId};

use super::*;
use crate::command::{
    Action, AlterReassignment, AlterReassignments, ArrivedPartition, BrokerRegistration, CreatePartitions,
    ElectUnclean, Endpoint, MorePartitions, UncleanElection,
};
use crate::image::Topic;
use crate::reply::ReplyBody;
use crate::{apply, snapshot};

const KEY: PartitionKey = PartitionKey { topic: TopicId(7), partition: PartitionIndex(0) };

fn nodes(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

/// The controller state of a cluster with one partition, `t-0`.
struct TestCluster(ControllerState);

impl TestCluster {
    fn new(level: Level, brokers: i32, replicas: &[i32]) -> TestCluster {
        let mut cluster = TestCluster(ControllerState::default());
        cluster.0.image.level = level;
        (1..=brokers).for_each(|id| cluster.register_broker(id, id as u128, None));
        let partitions = vec![Assignment::initial(nodes(replicas), &cluster.0.image.brokers)];
        cluster.0.image.put_topic(Topic {
            name: "t".into(),
            id: KEY.topic,
            partitions,
            configs: Default::default(),
        });
        cluster
    }

    /// Applies an action, and checks that the resulting topics survive a snapshot round trip.
    fn apply(&mut self, action: Action) -> ReplyBody {
        let reply = apply::apply_action(&mut self.0, &action);
        let restored = snapshot::decode(&snapshot::encode(&self.0.image, 0, Vec::new()).into()).unwrap();
        assert!(restored.image.topics().eq(self.0.image.topics()));
        reply
    }

    fn register_broker(&mut self, id: i32, directory: u128, rack: Option<&str>) {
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
        assert_eq!(self.apply(Action::RegisterBroker(registration)), ReplyBody::Done);
    }

    fn check_removal(&self, node: i32, live: &[i32]) -> Result<Vec<String>, String> {
        self.plan_removal(node, live, &DiskUsage::default()).map(|plan| plan.warnings)
    }

    fn plan_removal(&self, node: i32, live: &[i32], disks: &DiskUsage) -> Result<RemovalPlan, String> {
        let (live, initial_members) = (&nodes(live), &nodes(&[1, 2, 3]));
        let check =
            RemovalCheck { image: &self.0.image, live, initial_members, led: &BTreeSet::new(), disks };
        check.check(NodeId(node)).map_err(|error| error.message)
    }

    fn drain(&mut self, id: i32) {
        assert_eq!(
            self.apply(Action::DrainBroker(DrainBroker { id: NodeId(id), live: vec![] })),
            ReplyBody::Done
        );
    }

    fn remove_broker(&mut self, id: i32) {
        self.drain(id);
        self.complete_reassignment();
        assert_eq!(self.apply(Action::UnregisterBroker { id: NodeId(id) }), ReplyBody::Done);
    }

    fn cancel_removal(&mut self, id: i32) -> ReplyBody {
        self.apply(Action::CancelRemoval { id: NodeId(id) })
    }

    fn complete_reassignment(&mut self) {
        let members =
            self.assignment().target_members().map(|member| (member.node, member.generation)).collect();
        let completed = vec![ArrivedPartition { topic: KEY.topic, partition: KEY.partition, members }];
        self.apply(Action::CompleteReassignments { arrived: completed });
    }

    fn reassign(&mut self, replicas: Option<&[i32]>) -> bool {
        let request =
            AlterReassignment { topic: "t".into(), partition: KEY.partition, replicas: replicas.map(nodes) };
        let alter = AlterReassignments { partitions: vec![request], allow_replication_factor_change: true };
        self.apply(Action::AlterReassignments(alter)) == ReplyBody::ReassignmentsAltered(vec![Ok(())])
    }

    fn assignment(&self) -> &Assignment {
        self.0.image.assignment(KEY).unwrap()
    }

    #[track_caller]
    fn assert_target(&self, target: &[i32], replication_factor: usize) {
        let partition = self.assignment();
        assert_eq!(
            (partition.target_nodes(), partition.replication_factor()),
            (nodes(target), replication_factor)
        );
    }
}

#[test]
fn removing_a_live_node_while_another_is_down_is_rejected() {
    let cluster = TestCluster::new(Level::LATEST, 3, &[1, 2, 3]);
    assert_eq!(
        cluster.check_removal(2, &[1, 2]).unwrap_err(),
        "Removing node 2 would leave the metadata quorum and partition t-0 without a live majority, because \
             node 3 is down. Restart, readmit or remove the unavailable nodes first."
    );
    assert!(cluster.check_removal(3, &[1, 2]).is_ok(), "the dead node can be removed");
}

#[test]
fn an_unclean_election_ends_the_warning_about_an_offline_partition() {
    let mut cluster = TestCluster::new(Level::V4, 5, &[4, 5, 3]);
    assert!(cluster.check_removal(5, &[1, 2, 3]).unwrap()[0].contains("chronik-server repair"));
    let elect = |election| {
        Action::ElectUnclean(ElectUnclean {
            elections: [((KEY.topic, KEY.partition), election)].into(),
            live: nodes(&[1, 2, 3]),
        })
    };
    let current = UncleanElection {
        node: NodeId(3),
        generation: 0,
        incarnation: 1,
        applied: 1,
        term: 9,
        first_generation: 1,
    };
    for outdated in [
        UncleanElection { incarnation: 2, ..current },
        UncleanElection { generation: 1, ..current },
        UncleanElection { first_generation: 0, ..current },
    ] {
        cluster.apply(elect(outdated));
        cluster.assert_target(&[4, 5, 3], 3);
    }
    cluster.apply(elect(current));
    cluster.assert_target(&[1, 2, 3], 3);
    assert_eq!(cluster.check_removal(5, &[1, 2, 3]), Ok(vec![]));
}

#[test]
fn wiped_disk_does_not_count_toward_a_majority() {
    let mut cluster = TestCluster::new(Level::V2, 3, &[1]);
    cluster.register_broker(3, 99, None);
    let error = cluster.check_removal(2, &[1, 2, 3]).unwrap_err();
    assert!(
        error.contains("the metadata quorum without") && error.contains("node 3 is on a disk"),
        "{error}"
    );
}

#[test]
fn the_only_replica_on_a_dead_node_is_reported_before_and_after_the_removal_starts() {
    let mut cluster = TestCluster::new(Level::V2, 3, &[3]);
    for _ in 0..2 {
        let warning = cluster.check_removal(3, &[1, 2]).unwrap().remove(0);
        assert!(
            warning.starts_with("partition t-0 cannot move without a live majority, because node 3 is down")
        );
        assert!(warning.contains("chronik-server repair"), "{warning}");
        cluster.drain(3);
    }
}

#[test]
fn removal_warns_about_lost_replicas_fewer_racks_and_dead_successors() {
    let single_warning = |warnings: Result<Vec<String>, String>| {
        <[String; 1]>::try_from(warnings.unwrap()).unwrap()[0].clone()
    };
    assert!(
        single_warning(TestCluster::new(Level::V2, 3, &[1, 2, 3]).check_removal(3, &[1, 2, 3]))
            .contains("until a node joins")
    );

    let mut cluster = TestCluster::new(Level::V2, 4, &[1, 2, 3]);
    assert_eq!(cluster.check_removal(3, &[1, 2, 3, 4]), Ok(vec![]));
    assert!(single_warning(cluster.check_removal(3, &[1, 2, 3])).contains("node 4 is down"));
    for (id, rack) in [(1, "a"), (2, "b"), (3, "c"), (4, "a")] {
        cluster.register_broker(id, id as u128, Some(rack));
    }
    assert!(single_warning(cluster.check_removal(3, &[1, 2, 3, 4])).contains("fewer racks"));
    assert_eq!(cluster.check_removal(1, &[1, 2, 3, 4]), Ok(vec![]));
}

/// Returns disks with this much free space in MiB, and a replica of 100 MiB on node 1.
fn disks(free_mib: &[(i32, u64)]) -> DiskUsage {
    DiskUsage {
        free_bytes: free_mib.iter().map(|(node, mib)| (NodeId(*node), mib << 20)).collect(),
        replica_bytes: [((KEY, NodeId(1)), 100 << 20)].into(),
        ..DiskUsage::default()
    }
}

#[test]
fn replicas_move_to_a_node_that_has_space() {
    let unresponsive = DiskUsage { unresponsive: [NodeId(4)].into(), ..disks(&[]) };
    for (disks, receiver) in [(disks(&[(4, 228)]), 4), (disks(&[(4, 227), (5, 228)]), 5), (unresponsive, 5)] {
        let mut cluster = TestCluster::new(Level::V1, 5, &[1, 2, 3]);
        let plan = cluster.plan_removal(3, &[1, 2, 3, 4, 5], &disks).unwrap();
        assert_eq!(plan.warnings, [""; 0]);
        cluster.apply(Action::DrainBroker(plan.drain));
        cluster.assert_target(&[1, 2, receiver], 3);
    }
}

#[test]
fn a_removal_that_would_fill_a_disk_is_rejected_unless_it_is_in_progress() {
    let (mut cluster, live) = (TestCluster::new(Level::V2, 4, &[1, 2, 3]), [1, 2, 3, 4]);
    let full = disks(&[(1, 0), (4, 227)]);
    assert_eq!(
        cluster.plan_removal(3, &live, &full).unwrap_err(),
        "Removing node 3 would fill a disk: node 4 needs 228 MiB of free disk space, of which 100 MiB are for new \
         replicas, but has 227 MiB. Free some space or add a node, and try again."
    );
    let unresponsive = DiskUsage { unresponsive: [NodeId(4)].into(), ..disks(&[]) };
    assert!(cluster.plan_removal(3, &live, &unresponsive).unwrap().warnings[0].contains("was not checked"));
    cluster.drain(3);
    assert!(cluster.plan_removal(3, &live, &full).is_ok());
}

#[test]
fn what_a_receiver_still_has_to_copy_for_other_reassignments_counts() {
    let mut cluster = TestCluster::new(Level::V2, 4, &[1]);
    assert!(cluster.reassign(Some(&[4])));
    let partitions = vec![Assignment::initial(nodes(&[1, 2, 3]), &cluster.0.image.brokers)];
    cluster.0.image.put_topic(Topic {
        name: "u".into(),
        id: TopicId(8),
        partitions,
        configs: Default::default(),
    });
    let mut disks = disks(&[(4, 200)]);
    assert!(cluster.plan_removal(3, &[1, 2, 3, 4], &disks).unwrap_err().contains("needs 228 MiB"));
    disks.replica_bytes.insert((KEY, NodeId(4)), 28 << 20);
    assert!(cluster.plan_removal(3, &[1, 2, 3, 4], &disks).is_ok());
}

#[test]
fn vacancies_keep_the_replication_factor_and_are_filled_by_joining_nodes() {
    let mut cluster = TestCluster::new(Level::V2, 3, &[1, 2, 3]);
    cluster.remove_broker(3);
    cluster.remove_broker(2);
    cluster.assert_target(&[1], 3);
    cluster.register_broker(4, 4, None);
    cluster.assert_target(&[1, 4], 3);
    assert!(cluster.reassign(None));
    cluster.assert_target(&[1], 3);
    cluster.register_broker(4, 4, None);
    cluster.register_broker(2, 22, None);
    cluster.register_broker(5, 5, None);
    cluster.assert_target(&[1, 4, 2], 3);
    cluster.complete_reassignment();
    assert_eq!(cluster.assignment().displaced, []);
}

#[test]
fn added_partitions_inherit_vacancies() {
    let mut cluster = TestCluster::new(Level::V2, 3, &[1, 2, 3]);
    cluster.remove_broker(3);
    let topics = vec![MorePartitions { name: "t".into(), count: 2, assignments: None }];
    cluster.apply(Action::CreatePartitions(CreatePartitions { topics, live: vec![] }));
    cluster.register_broker(4, 4, None);
    assert_eq!(cluster.0.image.partitions_on_node(NodeId(4)).count(), 2);
}

#[test]
fn an_explicit_reassignment_sets_a_new_replication_factor() {
    let mut cluster = TestCluster::new(Level::V2, 3, &[1, 2, 3]);
    cluster.remove_broker(3);
    assert!(cluster.reassign(Some(&[1, 2])));
    cluster.register_broker(4, 4, None);
    cluster.assert_target(&[1, 2], 2);
}

#[test]
fn level_1_lowers_the_replication_factor_like_release_0_1() {
    let mut cluster = TestCluster::new(Level::V1, 3, &[1, 2, 3]);
    cluster.drain(3);
    assert_eq!(cluster.assignment().displaced, []);
    assert!(cluster.reassign(None));
    cluster.remove_broker(3);
    cluster.register_broker(4, 4, None);
    cluster.assert_target(&[1, 2], 2);
}

#[test]
fn cancelling_removal_restores_replicas_whether_or_not_they_have_moved() {
    for (brokers, has_moved) in [(3, false), (3, true), (4, false), (4, true)] {
        let mut cluster = TestCluster::new(Level::V2, brokers, &[1, 2, 3]);
        let quorum = cluster.0.image.target_quorum(&nodes(&[1, 2, 3]));
        assert!(cluster.cancel_removal(3).rejection().is_some());
        cluster.drain(3);
        assert!(
            !cluster.reassign(None),
            "a reassignment started by a removal cannot be cancelled separately"
        );
        if has_moved {
            cluster.complete_reassignment();
        }
        assert_eq!(cluster.cancel_removal(3), ReplyBody::Done);
        cluster.assert_target(&[1, 2, 3], 3);
        assert_eq!(cluster.0.image.target_quorum(&nodes(&[1, 2, 3])), quorum);
        cluster.complete_reassignment();
        assert_eq!(
            (&cluster.assignment().replicas, cluster.assignment().displaced.len()),
            (&nodes(&[1, 2, 3]), 0)
        );
    }
}

#[test]
fn a_removal_that_began_at_level_1_can_be_cancelled_at_level_2() {
    let mut cluster = TestCluster::new(Level::V1, 4, &[1, 2, 3]);
    cluster.drain(3);
    cluster.0.image.level = Level::V2;
    assert_eq!(cluster.cancel_removal(3), ReplyBody::Done);
    assert!(cluster.assignment().target_nodes().contains(&NodeId(3)));
}
