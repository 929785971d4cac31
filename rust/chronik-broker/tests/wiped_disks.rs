//! Tests of wiped disks and of bootstrap. A node whose disk was wiped follows without a vote, and a cluster
//! is bootstrapped only once, by all of its initial nodes.

use crate::harness::client::{PRODUCE_VERSION, produce_request, record_values, single_record};
use crate::harness::{Options, TestCluster};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{NodeId, PartitionKey};

/// Longer than any election.
const LONG_MS: u64 = 3_000;

/// Starts a cluster whose topic `t` is led by node 2 and has one record.
fn cluster_with_one_record() -> TestCluster {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("first", 1, &[]);
    cluster.create_topic("t", 1, &[]);
    assert_eq!(cluster.leader(cluster.partition_key("t", 0)), Some(NodeId(2)));
    assert_eq!(cluster.produce_value("t", "0"), 0);
    cluster
}

fn wipe_and_restart(cluster: &mut TestCluster, node: NodeId) {
    cluster.kill(node);
    cluster.wipe_disk(node);
    cluster.restart(node);
}

fn assert_catches_up(cluster: &mut TestCluster, node: NodeId, next_offset: i64) {
    cluster.wait_for("the wiped node to host the topic", |cluster| {
        cluster.node(node).broker.node().image().topic("t").is_some()
    });
    cluster.advance_ms(500);
    let served = cluster.node(node).fetches_served_as_follower();
    let data = cluster.fetch(node, "t", 0, 1_000);
    assert_eq!((data.error_code, data.high_watermark), (ErrorCode::NONE, next_offset));
    let expected: Vec<String> = (0..next_offset).map(|value| value.to_string()).collect();
    assert_eq!(record_values(&data), expected);
    assert_eq!(
        cluster.node(node).fetches_served_as_follower(),
        served + 1,
        "the wiped node did not serve the fetch as a follower"
    );
}

#[test]
fn a_wiped_node_catches_up_and_serves_reads_without_a_vote() {
    let mut cluster = cluster_with_one_record();
    let wiped = NodeId(3);
    wipe_and_restart(&mut cluster, wiped);
    assert_eq!(cluster.produce_value("t", "1"), 1);
    assert_catches_up(&mut cluster, wiped, 2);
    assert!(!cluster.node(wiped).broker.node().membership.is_initial_member());
    assert!(cluster.node(NodeId(1)).broker.node().membership.is_initial_member());
    let image = cluster.node(NodeId(1)).broker.node().image();
    let known: Vec<(NodeId, bool)> = image.brokers.values().map(|broker| (broker.id, broker.votes)).collect();
    assert_eq!(known, [(NodeId(1), true), (NodeId(2), true), (NodeId(3), false)]);
    // The wiped node cannot lead, so new partitions must start with another leader or their creation would
    // time out.
    cluster.create_topic("new", 6, &[]);
    let leaders = (0..6).map(|partition| cluster.leader(cluster.partition_key("new", partition)));
    assert!(leaders.into_iter().all(|leader| leader.is_some_and(|leader| leader != wiped)));
    // After a restart the node still has no vote, and catches up again.
    cluster.kill(wiped);
    assert_eq!(cluster.produce_value("t", "2"), 2);
    cluster.restart(wiped);
    assert_catches_up(&mut cluster, wiped, 3);
    assert!(!cluster.node(wiped).broker.node().membership.is_initial_member());
}

#[test]
fn wiped_node_does_not_help_elect_a_leader_that_lacks_acknowledged_records() {
    let mut cluster = cluster_with_one_record();
    let (leader, lagging, wiped) = (NodeId(2), NodeId(1), NodeId(3));
    let key = cluster.partition_key("t", 0);
    // Node 1 does not receive the record; nodes 2 and 3 acknowledge it.
    cluster.cut_link(leader, lagging);
    assert_eq!(cluster.produce_value("t", "1"), 1);
    cluster.kill(wiped);
    cluster.wipe_disk(wiped);
    cluster.kill(leader);
    cluster.heal_links();
    cluster.restart(wiped);
    cluster.advance_ms(LONG_MS);
    assert_eq!(cluster.leader(key), None, "a node without the record leads");
    assert_eq!(cluster.leader(PartitionKey::META), None, "one voter of three elected a metadata leader");
    assert!(cluster.node(wiped).votes_rejected() > 0, "the wiped node rejected no vote request");
    let rejected = cluster.produce(lagging, "t", single_record("lost"));
    assert_ne!(rejected.error_code, ErrorCode::NONE);

    cluster.restart(leader);
    cluster.wait_for("a leader", |cluster| cluster.leader(key).is_some());
    assert_eq!(cluster.leader(key), Some(leader), "only the node with the record may lead");
    assert_eq!(cluster.produce_value("t", "2"), 2);
    assert_catches_up(&mut cluster, wiped, 3);
    // Two voters are running again, so the lagging node catches up too.
    let data = cluster.fetch(lagging, "t", 0, 1_000);
    assert_eq!((data.error_code, data.high_watermark), (ErrorCode::NONE, 3));
}

#[test]
fn any_one_node_can_lose_its_disk_including_the_designated_leader() {
    for wiped in [1, 2, 3].map(NodeId) {
        let mut cluster = cluster_with_one_record();
        let key = cluster.partition_key("t", 0);
        wipe_and_restart(&mut cluster, wiped);
        let members: Vec<NodeId> = [1, 2, 3].map(NodeId).into_iter().filter(|node| *node != wiped).collect();
        cluster.wait_for("a member to lead", |cluster| {
            let view = cluster.node(members[0]).broker.node().with_cluster_view(|view| view.live_leader(key));
            view.is_some_and(|(leader, _)| members.contains(&leader))
        });
        let (leader, _) = cluster
            .node(members[0])
            .broker
            .node()
            .with_cluster_view(|view| view.live_leader(key))
            .expect("a leader");
        let produced = cluster.produce(leader, "t", single_record("1"));
        assert_eq!((produced.error_code, produced.base_offset), (ErrorCode::NONE, 1));
        assert_catches_up(&mut cluster, wiped, 2);
        assert!(!cluster.node(wiped).broker.node().membership.is_initial_member(), "node {wiped}");
    }
}

#[test]
fn wiped_node_does_not_count_toward_a_quorum() {
    let mut cluster = cluster_with_one_record();
    let (leader, wiped) = (NodeId(2), NodeId(3));
    let key = cluster.partition_key("t", 0);
    wipe_and_restart(&mut cluster, wiped);
    assert_catches_up(&mut cluster, wiped, 1);
    cluster.kill(NodeId(1));
    let request = produce_request("t", 0, single_record("1"), -1, 1_000);
    let response = cluster.call(leader, PRODUCE_VERSION, &request);
    let error = response.responses[0].partition_responses[0].error_code;
    assert_ne!(error, ErrorCode::NONE, "the leader and a wiped node acknowledged");
    cluster.restart(NodeId(1));
    cluster.wait_for("a leader", |cluster| {
        cluster.leader(key).is_some() && cluster.node(NodeId(1)).broker.node().image().topic("t").is_some()
    });
    cluster.produce_value("t", "2");
}

#[test]
fn bootstrap_waits_for_all_three_initial_nodes() {
    for late in [1, 2, 3].map(NodeId) {
        let mut cluster = TestCluster::start_without_waiting(3, &Options::default(), &[late]);
        cluster.advance_ms(LONG_MS);
        assert!(
            cluster.nodes.values().all(|node| !node.broker.node().membership.is_initial_member()),
            "without node {late}"
        );
        cluster.restart(late);
        cluster.wait_for("every node to know all nodes", |cluster| {
            cluster.nodes.values().all(|node| node.broker.node().image().brokers.len() == 3)
        });
        assert!(cluster.nodes.values().all(|node| node.broker.node().membership.is_initial_member()));
    }
}

#[test]
fn nodes_that_die_during_the_bootstrap_complete_it_when_they_return() {
    // Kill each node at every step of the bootstrap. It restarts with whatever its disk holds at that point.
    for kill_after_ms in (0..60).step_by(5) {
        for victim in [1, 2, 3].map(NodeId) {
            let mut cluster = TestCluster::start_without_waiting(3, &Options::default(), &[]);
            cluster.hold_link(NodeId(1), NodeId(3));
            cluster.advance_ms(kill_after_ms);
            cluster.kill(victim);
            cluster.advance_ms(200);
            cluster.restart(victim);
            cluster.release_link(NodeId(1), NodeId(3));
            cluster.wait_for("every node to know all nodes", |cluster| {
                cluster.nodes.values().all(|node| node.broker.node().image().brokers.len() == 3)
            });
            assert!(cluster.nodes.values().all(|node| node.broker.node().membership.is_initial_member()));
        }
    }
}

/// Checks that each scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed;
    use chronik_mutants::Mutant;

    assert_mutant_killed(
        Mutant::WipedDiskVotes,
        wiped_node_does_not_help_elect_a_leader_that_lacks_acknowledged_records,
    );
    assert_mutant_killed(Mutant::WipedDiskVotes, wiped_node_does_not_count_toward_a_quorum);
}
