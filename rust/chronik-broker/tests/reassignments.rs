//! Tests of partition reassignment, of adding and removing nodes, and of readmitting a node whose disk was
//! replaced.

use crate::harness::client::{record_values, single_record};
use crate::harness::{Options, TestCluster};
use chronik_metadata::{Action, Assignment, DrainBroker, ReplyBody};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use chronik_wire::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use chronik_wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsTopics,
};
use chronik_wire::messages::unregister_broker::UnregisterBrokerRequest;
use chronik_wire::types::{NodeId, PartitionKey};

const FOUR: NodeId = NodeId(4);

fn image(cluster: &TestCluster, node: i32) -> std::sync::Arc<chronik_metadata::MetaImage> {
    cluster.node(NodeId(node)).broker.node().image()
}

fn assignment(cluster: &TestCluster) -> Assignment {
    image(cluster, 2).topic("t").expect("the topic exists").partitions[0].clone()
}

/// Starts three nodes with five records in topic `t`, and then adds node 4, which has no replica of `t`.
fn four_node_cluster() -> TestCluster {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    for value in 0..5 {
        assert_eq!(cluster.produce_value("t", &value.to_string()), value);
    }
    cluster.add_node(FOUR);
    cluster
}

fn reassign(cluster: &mut TestCluster, topic: &str, replicas: Option<&[i32]>) -> ErrorCode {
    let partition = ReassignablePartition { partition_index: 0, replicas: replicas.map(<[i32]>::to_vec) };
    let topic = ReassignableTopic { name: topic.to_owned(), partitions: vec![partition] };
    let request = AlterPartitionReassignmentsRequest {
        topics: vec![topic],
        ..AlterPartitionReassignmentsRequest::default()
    };
    let response = cluster.call(NodeId(2), 1, &request);
    assert_eq!(response.error_code, ErrorCode::NONE);
    response.responses[0].partitions[0].error_code
}

/// Returns the replicas, adding replicas and removing replicas of each reassignment in progress, according to
/// node `at`.
fn list_reassignments(cluster: &mut TestCluster, at: i32) -> Vec<(Vec<i32>, Vec<i32>, Vec<i32>)> {
    let request = ListPartitionReassignmentsRequest::default();
    let response = cluster.call(NodeId(at), 0, &request);
    assert_eq!(response.error_code, ErrorCode::NONE);
    let partitions = response.topics.into_iter().flat_map(|topic| topic.partitions);
    partitions.map(|p| (p.replicas, p.adding_replicas, p.removing_replicas)).collect()
}

fn await_reassignment(cluster: &mut TestCluster) {
    cluster.wait_for("the end of the reassignment", |cluster| {
        // Skip nodes that are being removed (drained), because a node stops receiving metadata once it is
        // drained.
        let newest = image(cluster, 2);
        let nodes = cluster.nodes.values().filter(|node| !newest.is_draining(node.id));
        nodes
            .map(|node| node.broker.node().image())
            .all(|image| image.topic("t").is_some_and(|topic| !topic.partitions[0].is_reassigning()))
    });
}

fn hosts_replica(cluster: &TestCluster, node: i32, key: PartitionKey) -> bool {
    cluster.node(NodeId(node)).host.borrow().replica(key).is_some()
}

/// Returns the voters of the metadata group as its leader has applied them, or an empty list if there is no
/// leader.
fn metadata_voters(cluster: &TestCluster) -> Vec<i32> {
    let leader = cluster.nodes.values().find(|node| {
        node.host.borrow().view(PartitionKey::META).is_ok_and(|view| view.is_established_leader)
    });
    let Some(leader) = leader else { return Vec::new() };
    let host = leader.host.borrow();
    let voters =
        host.replica(PartitionKey::META).expect("every node has a metadata replica").membership().voters;
    voters.iter().map(|voter| voter.node.0).collect()
}

fn has_vote(cluster: &TestCluster, node: i32) -> bool {
    cluster.node(NodeId(node)).broker.node().membership.has_vote()
}

#[test]
fn partition_moves_to_a_new_node_and_the_reassignment_is_listed() {
    let mut cluster = four_node_cluster();
    let key = cluster.partition_key("t", 0);
    assert_eq!(reassign(&mut cluster, "t", Some(&[4, 1, 2])), ErrorCode::NONE);
    let seen = list_reassignments(&mut cluster, 1);
    if !seen.is_empty() {
        assert_eq!(seen, [(vec![4, 1, 2, 3], vec![4], vec![3])]);
    }
    await_reassignment(&mut cluster);
    assert!(list_reassignments(&mut cluster, 3).is_empty());
    assert_eq!(assignment(&cluster).replicas, [4, 1, 2].map(NodeId));
    cluster.wait_for("node 3 to remove its replica", |cluster| !hosts_replica(cluster, 3, key));
    let remaining = cluster.node(NodeId(3)).host.borrow().list_disk_directories().expect("the disk works");
    assert!(remaining.iter().all(|name| !name.starts_with(&key.topic.to_string())), "{remaining:?}");
    assert_eq!(cluster.produce_value("t", "5"), 5);
    let data = cluster.fetch(FOUR, "t", 0, 1_000);
    assert_eq!(data.error_code, ErrorCode::NONE);
    assert_eq!(record_values(&data), ["0", "1", "2", "3", "4", "5"]);
    // The partition now tolerates the failure of any one of its three replicas.
    cluster.kill(NodeId(1));
    cluster.wait_for("a leader without node 1", |cluster| {
        let view = |node: i32| {
            cluster.node(NodeId(node)).broker.node().with_cluster_view(|view| view.live_leader(key))
        };
        view(2).is_some_and(|(leader, _)| leader != NodeId(1))
    });
    // Node 4 keeps its replica across a restart.
    cluster.kill(FOUR);
    cluster.restart(FOUR);
    cluster.wait_for("node 4 to reopen its replica", |cluster| hosts_replica(cluster, 4, key));
}

#[test]
fn reassignments_are_validated_listed_by_partition_and_cancellable() {
    let mut cluster = four_node_cluster();
    assert_eq!(reassign(&mut cluster, "x", Some(&[1])), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(reassign(&mut cluster, "t", Some(&[1, 9])), ErrorCode::INVALID_REPLICA_ASSIGNMENT);
    assert_eq!(reassign(&mut cluster, "t", None), ErrorCode::NO_REASSIGNMENT_IN_PROGRESS);
    // Node 4 is isolated, so the reassignment cannot complete.
    cluster.isolate(FOUR);
    assert_eq!(reassign(&mut cluster, "t", Some(&[1, 2, 4])), ErrorCode::NONE);
    cluster.advance_ms(1_000);
    assert_eq!(list_reassignments(&mut cluster, 1), [(vec![1, 2, 4, 3], vec![4], vec![3])]);
    let list_request = |index| ListPartitionReassignmentsRequest {
        topics: Some(vec![ListPartitionReassignmentsTopics {
            name: "t".to_owned(),
            partition_indexes: vec![index],
        }]),
        ..ListPartitionReassignmentsRequest::default()
    };
    assert_eq!(cluster.call(NodeId(1), 0, &list_request(0)).topics.len(), 1);
    assert!(cluster.call(NodeId(1), 0, &list_request(1)).topics.is_empty());
    assert_eq!(reassign(&mut cluster, "t", None), ErrorCode::NONE);
    // The controller cannot rule out that node 4 has joined the Raft group, so the cancellation completes
    // only when the group reports a membership without it.
    await_reassignment(&mut cluster);
    assert!(list_reassignments(&mut cluster, 1).is_empty());
    assert_eq!(assignment(&cluster).replicas, [1, 2, 3].map(NodeId));
    cluster.heal_links();
    assert_eq!(cluster.produce_value("t", "5"), 5);
}

#[test]
fn added_node_becomes_a_metadata_voter_and_drained_node_leaves_the_quorum() {
    let mut cluster = four_node_cluster();
    let key = cluster.partition_key("t", 0);
    cluster.wait_for("four voters", |cluster| metadata_voters(cluster) == [1, 2, 3, 4]);
    assert!(has_vote(&cluster, 4));
    let three = NodeId(3);
    let drain = Action::DrainBroker(DrainBroker { id: three, live: [1, 2, 3, 4].map(NodeId).to_vec() });
    assert_eq!(cluster.call_controller(NodeId(1), drain), ReplyBody::Done);
    await_reassignment(&mut cluster);
    assert!(hosts_replica(&cluster, 4, key));
    cluster.wait_for("three voters", |cluster| metadata_voters(cluster) == [1, 2, 4]);
    cluster
        .wait_for("node 3 to be empty", |cluster| image(cluster, 1).partitions_on_node(three).count() == 0);
    assert_eq!(cluster.call_controller(NodeId(1), Action::UnregisterBroker { id: three }), ReplyBody::Done);
    cluster.kill(three);
    assert_eq!(cluster.produce_value("t", "5"), 5);
    // Node 4 counts toward the quorum, so the cluster survives the failure of another initial member.
    cluster.kill(NodeId(1));
    cluster.wait_for("a controller", |cluster| {
        cluster.nodes.values().all(|node| {
            node.broker
                .node()
                .with_cluster_view(|view| view.live_leader(PartitionKey::META))
                .is_some_and(|(leader, _)| leader != NodeId(1))
        })
    });
    cluster.wait_for("a leader", |cluster| {
        cluster
            .node(NodeId(2))
            .broker
            .node()
            .with_cluster_view(|view| view.live_leader(key))
            .is_some_and(|(leader, _)| leader != NodeId(1))
    });
}

#[test]
fn readmitted_wiped_node_votes_again_so_another_node_may_fail() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[]);
    for value in 0..5 {
        assert_eq!(cluster.produce_value("t", &value.to_string()), value);
    }
    let key = cluster.partition_key("t", 0);
    let three = NodeId(3);
    cluster.kill(three);
    cluster.wipe_disk(three);
    cluster.restart(three);
    cluster.wait_for("the wiped node to register", |cluster| {
        image(cluster, 1).brokers.get(&three).is_some_and(|broker| !broker.votes)
    });
    assert!(!has_vote(&cluster, 3));
    assert_eq!(cluster.call_controller(NodeId(1), Action::ReadmitBroker { id: three }), ReplyBody::Done);
    cluster.wait_for("node 3 to be a voter of the partition again", |cluster| {
        let leader = cluster.leader(key).expect("a leader");
        let host = cluster.node(leader).host.borrow();
        host.replica(key).is_some_and(|replica| {
            let voters = replica.membership().voters;
            voters.iter().any(|voter| voter.node == three && voter.generation == 1)
        })
    });
    cluster.wait_for("three voters of the metadata", |cluster| metadata_voters(cluster) == [1, 2, 3]);
    cluster.wait_for("node 3 to learn that it has a vote", |cluster| has_vote(cluster, 3));
    let leader = cluster.leader(key).expect("a leader");
    let dead = if leader == NodeId(1) { NodeId(2) } else { leader };
    cluster.kill(dead);
    let survivor = if dead == NodeId(1) { NodeId(2) } else { NodeId(1) };
    cluster.wait_for("a leader without the dead node", |cluster| {
        cluster
            .node(survivor)
            .broker
            .node()
            .with_cluster_view(|view| view.live_leader(key))
            .is_some_and(|(leader, _)| leader != dead)
    });
    cluster.wait_for("a controller without the dead node", |cluster| {
        cluster
            .node(survivor)
            .broker
            .node()
            .with_cluster_view(|view| view.live_leader(PartitionKey::META))
            .is_some_and(|(leader, _)| leader != dead)
    });
    assert_eq!(cluster.produce_value("t", "5"), 5);
    cluster.advance_ms(500);
    let data = cluster.fetch(three, "t", 0, 1_000);
    assert_eq!(record_values(&data), ["0", "1", "2", "3", "4", "5"]);
    // Node 3 remains a voter after a restart, based on the metadata on its disk.
    cluster.kill(three);
    cluster.restart(three);
    cluster.wait_for("node 3 to reopen its replica", |cluster| hosts_replica(cluster, 3, key));
    cluster.wait_for("a leader again", |cluster| {
        cluster.node(survivor).broker.node().with_cluster_view(|view| view.live_leader(key)).is_some()
    });
    assert_eq!(cluster.produce_value("t", "6"), 6);
}

#[test]
fn a_node_that_was_down_when_its_replica_moved_away_cleans_up() {
    let mut cluster = four_node_cluster();
    let key = cluster.partition_key("t", 0);
    let three = NodeId(3);
    cluster.kill(three);
    cluster.advance_ms(500);
    assert_eq!(reassign(&mut cluster, "t", Some(&[1, 2, 4])), ErrorCode::NONE);
    cluster.wait_for("the end of the reassignment", |cluster| !assignment(cluster).is_reassigning());
    cluster.restart(three);
    cluster.wait_for("node 3 to remove its replica", |cluster| {
        let remaining = cluster.node(three).host.borrow().list_disk_directories().expect("the disk works");
        !hosts_replica(cluster, 3, key)
            && remaining.iter().all(|name| !name.starts_with(&key.topic.to_string()))
    });
    // Node 3 rejoins the partition as a new Raft member.
    assert_eq!(reassign(&mut cluster, "t", Some(&[1, 3, 4])), ErrorCode::NONE);
    await_reassignment(&mut cluster);
    assert_eq!(cluster.produce_value("t", "5"), 5);
    cluster.advance_ms(500);
    assert_eq!(record_values(&cluster.fetch(three, "t", 0, 1_000)).len(), 6);
}

/// Starts to remove a node through node 1.
pub(crate) fn start_node_removal(cluster: &mut TestCluster, node: i32) -> Result<Vec<String>, String> {
    let (broker, deadline_ms) = (cluster.node(NodeId(1)).broker.clone(), cluster.now_ms() + 5_000);
    cluster.run(broker.start_removal(NodeId(node), deadline_ms)).map_err(|error| error.to_string())
}

pub(crate) fn finish_node_removal(cluster: &mut TestCluster, node: i32) -> Result<(), String> {
    let (broker, deadline_ms) = (cluster.node(NodeId(1)).broker.clone(), cluster.now_ms() + 5_000);
    cluster.run(broker.finish_removal(NodeId(node), deadline_ms)).map_err(|error| error.to_string())
}

fn cancel_node_removal(cluster: &mut TestCluster, node: i32) -> Result<(), String> {
    let (broker, deadline_ms) = (cluster.node(NodeId(1)).broker.clone(), cluster.now_ms() + 5_000);
    cluster.run(broker.cancel_removal(NodeId(node), deadline_ms)).map_err(|error| error.to_string())
}

#[test]
fn a_node_that_the_majority_needs_is_not_removed() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.kill(NodeId(3));
    cluster.advance_ms(2_000);
    let response = cluster.call(NodeId(1), 0, &UnregisterBrokerRequest { broker_id: 2 });
    assert_eq!(response.error_code, ErrorCode::INVALID_REQUEST);
    assert!(response.error_message.is_some_and(|message| message.contains("the metadata quorum")));
    cluster.create_topic("t", 1, &[]);
    let error = start_node_removal(&mut cluster, 2).expect_err("node 3 is down");
    assert!(error.contains("partition t-0") && error.contains("node 3 is down"), "{error}");
    // Bypass the removal's safety check, as if node 3 had failed just after it. The Raft leaders must
    // then delay the membership changes.
    cluster.call_controller(NodeId(1), Action::DrainBroker(DrainBroker { id: NodeId(2), live: vec![] }));
    let error = finish_node_removal(&mut cluster, 2).expect_err("node 3 is down");
    assert!(error.contains("waiting for partition t-0 to move; node 3 is down"), "{error}");
    assert_eq!(cluster.produce_value("t", "0"), 0);
    cluster.restart(NodeId(3));
    assert_eq!(finish_node_removal(&mut cluster, 2), Ok(()));
}

#[test]
fn a_removal_is_cancelled_after_the_node_has_left_every_group() {
    let mut cluster = four_node_cluster();
    assert_eq!(start_node_removal(&mut cluster, 3), Ok(vec![]));
    cluster.wait_for("node 3 to leave the quorum", |cluster| metadata_voters(cluster) == [1, 2, 4]);
    assert_eq!(cancel_node_removal(&mut cluster, 3), Ok(()));
    assert_eq!(finish_node_removal(&mut cluster, 3), Err("the removal of node 3 was cancelled".to_owned()));
    cluster.wait_for("node 3 to return", |cluster| metadata_voters(cluster) == [1, 2, 3, 4]);
    await_reassignment(&mut cluster);
    assert!(
        assignment(&cluster).replicas.contains(&NodeId(3)) && !assignment(&cluster).replicas.contains(&FOUR)
    );
    assert_eq!(record_values(&cluster.fetch(NodeId(3), "t", 0, 1_000)).len(), 5);
}

#[test]
fn a_move_to_a_node_without_the_space_is_rejected() {
    let mut cluster = four_node_cluster();
    let disk = cluster.node(FOUR).disk.clone();
    disk.set_quota(Some(disk.used_bytes() + (100 << 20)));
    assert_eq!(reassign(&mut cluster, "t", Some(&[4, 1, 2])), ErrorCode::INVALID_REPLICA_ASSIGNMENT);
    assert!(list_reassignments(&mut cluster, 1).is_empty());
    disk.set_quota(None);
    assert_eq!(reassign(&mut cluster, "t", Some(&[4, 1, 2])), ErrorCode::NONE);
    await_reassignment(&mut cluster);
}

#[test]
fn a_topic_with_the_default_replication_factor_gains_replicas_as_the_cluster_grows() {
    let mut cluster = TestCluster::start(1, &Options::default());
    let topics = [("t", -1), ("single", 1)].map(|(name, replication_factor)| CreatableTopic {
        name: name.to_owned(),
        num_partitions: 1,
        replication_factor,
        ..Default::default()
    });
    cluster.call(NodeId(1), 5, &CreateTopicsRequest { topics: topics.into(), ..Default::default() });
    cluster.produce_value("t", "early");
    assert_eq!(image(&cluster, 1).topic("t").unwrap().partitions[0].replication_factor(), 1);
    for (node, replicas) in [(2, 2), (3, 3), (4, 3)] {
        cluster.add_node(NodeId(node));
        await_reassignment(&mut cluster);
        assert_eq!(assignment(&cluster).replicas.len(), replicas);
    }
    assert_eq!(record_values(&cluster.fetch(NodeId(3), "t", 0, 1_000)), ["early"]);
    assert_eq!(image(&cluster, 1).topic("single").unwrap().partitions[0].replicas.len(), 1);
}

#[test]
fn a_partition_that_has_lost_replicas_keeps_its_minimum_isr() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[("min.insync.replicas", "3")]);
    cluster.call_controller(NodeId(1), Action::DrainBroker(DrainBroker { id: NodeId(3), live: Vec::new() }));
    cluster.wait_for("the removal", |cluster| assignment(cluster).replicas.len() == 2);
    let leader = cluster.leader(cluster.partition_key("t", 0)).expect("a leader");
    assert_eq!(cluster.produce(leader, "t", single_record("a")).error_code, ErrorCode::NOT_ENOUGH_REPLICAS);
    cluster.add_node(FOUR);
    await_reassignment(&mut cluster);
    assert_eq!(cluster.produce_value("t", "a"), 0);
}
