//! Tests of unclean elections, which rebuild a partition that has lost its majority.

use chronik_log::{Disk, UnsyncedPolicy, is_marked_diverged};
use chronik_metadata::limits::UNCLEAN_ELECTION_TERM_GAP;
use chronik_metadata::{Action, Assignment, CreateTopics, DeleteTopics, NewTopic, TopicDefaults, TopicRef};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey, TopicId};

use crate::harness::client::{record_values, single_record};
use crate::harness::{Options, TestCluster};

pub(crate) const KEY: PartitionKey = PartitionKey { topic: TopicId(7_000), partition: PartitionIndex(0) };
/// Longer than any election or peer timeout.
pub(crate) const LONG_MS: u64 = 2_000;

/// Creates the topic `t` on `replicas`, led by the first, with the record "a".
pub(crate) fn create_topic(cluster: &mut TestCluster, replicas: &[i32]) {
    let topic = NewTopic {
        name: "t".to_owned(),
        id: KEY.topic,
        partitions: -1,
        replication_factor: -1,
        assignments: vec![(KEY.partition, replicas.iter().copied().map(NodeId).collect())],
        configs: Vec::new(),
    };
    let defaults = TopicDefaults { partitions: 1, replication_factor: -1 };
    cluster.call_controller(
        NodeId(1),
        Action::CreateTopics(CreateTopics { topics: vec![topic], live: Vec::new(), defaults }),
    );
    cluster.wait_for("a leader", |cluster| cluster.leader(KEY) == Some(NodeId(replicas[0])));
    cluster.produce_value("t", "a");
}

pub(crate) fn start(nodes: i32, replicas: &[i32]) -> TestCluster {
    let mut cluster = TestCluster::start(nodes, &Options::default());
    create_topic(&mut cluster, replicas);
    cluster
}

pub(crate) fn request() -> ElectLeadersRequest {
    let topic = TopicPartitions { topic: "t".to_owned(), partitions: vec![0] };
    ElectLeadersRequest {
        election_type: 1,
        topic_partitions: Some(vec![topic]),
        timeout_ms: 8_000,
        ..Default::default()
    }
}

/// Lets the cluster notice its faults, requests an election at node 1, and checks the result.
#[track_caller]
pub(crate) fn elect(cluster: &mut TestCluster, code: ErrorCode, text: &str) {
    cluster.advance_ms(LONG_MS);
    let before = assignment(cluster);
    let response = cluster.call(NodeId(1), 2, &request());
    let result = &response.replica_election_results[0].partition_result[0];
    assert_eq!(result.error_code, code, "{result:?}");
    assert!(result.error_message.as_ref().is_some_and(|message| message.contains(text)), "{result:?}");
    assert_eq!(
        assignment(cluster) == before,
        code.is_error(),
        "only a successful election changes the partition"
    );
}

fn assignment(cluster: &TestCluster) -> Assignment {
    cluster.node(NodeId(1)).broker.node().image().assignment(KEY).expect("the partition exists").clone()
}

/// Waits until exactly `nodes` vote, and checks the records of each.
#[track_caller]
pub(crate) fn assert_replicated(cluster: &mut TestCluster, nodes: &[i32], values: &[&str]) {
    // A leader may have just restarted.
    cluster.advance_ms(LONG_MS / 2);
    for node in nodes.iter().copied().map(NodeId) {
        cluster.wait_for("all replicas to vote", |cluster| {
            cluster.node(node).host.borrow().replica(KEY).is_some_and(|replica| {
                let voters = replica.membership().voters;
                voters.iter().map(|voter| &voter.node.0).eq(nodes)
                    && replica.leader_epoch().0 as u64 > assignment(cluster).first_term()
            })
        });
        let data = cluster.fetch(node, "t", 0, 1_000);
        assert_eq!(record_values(&data), values, "node {node}: {data:?}");
    }
}

pub(crate) fn first_directory() -> String {
    format!("{}-0", KEY.topic)
}

fn keeps_old_records(cluster: &TestCluster, node: i32) -> bool {
    let (disk, dir) = (&cluster.node(NodeId(node)).disk, first_directory());
    is_marked_diverged(disk, &dir).expect("a listing")
        && disk.list(&dir).expect("a listing").iter().any(|name| name.ends_with(".log"))
}

fn restart(cluster: &mut TestCluster, node: i32) {
    cluster.kill(NodeId(node));
    cluster.restart(NodeId(node));
}

fn replace_disk(cluster: &mut TestCluster, node: i32) {
    cluster.kill(NodeId(node));
    cluster.wipe_disk(NodeId(node));
    cluster.restart(NodeId(node));
}

fn corrupt_replica(cluster: &mut TestCluster, node: i32) {
    cluster.kill(NodeId(node));
    cluster.stopped_disk(NodeId(node)).remove(&first_directory(), "state").expect("the file exists");
    cluster.restart(NodeId(node));
}

/// Separates nodes 4 and 5 from the other three.
fn split(cluster: &mut TestCluster) {
    for (old, other) in [4, 5].into_iter().flat_map(|old| [1, 2, 3].map(|other| (NodeId(old), NodeId(other))))
    {
        cluster.cut_link(old, other);
        cluster.cut_link(other, old);
    }
}

#[test]
fn one_of_two_replicas_is_rebuilt_without_loss_and_only_on_request() {
    let mut cluster = start(3, &[3, 2]);
    cluster.kill(NodeId(3));
    cluster.advance_ms(3 * LONG_MS);
    assert_eq!(cluster.leader(KEY), None);
    elect(&mut cluster, ErrorCode::NONE, "node 2, with log end offset 1. No record that was acknowledged");
    assert_eq!(cluster.produce_value("t", "b"), 1);
    assert_replicated(&mut cluster, &[1, 2], &["a", "b"]);
    elect(&mut cluster, ErrorCode::ELECTION_NOT_NEEDED, "(2 of 2)");

    // A second election fences the survivor of the first.
    cluster.restart(NodeId(3));
    cluster.advance_ms(LONG_MS);
    cluster.kill(NodeId(2));
    elect(&mut cluster, ErrorCode::NONE, "node 1, with log end offset 2");
    cluster.restart(NodeId(2));
    assert_replicated(&mut cluster, &[1, 3], &["a", "b"]);
    cluster.wait_for("the old replicas", |cluster| {
        keeps_old_records(cluster, 2) && keeps_old_records(cluster, 3)
    });
}

#[test]
fn a_corrupt_replica_and_a_lost_disk_are_rebuilt_from_the_third_replica() {
    let mut cluster = start(3, &[1, 2, 3]);
    corrupt_replica(&mut cluster, 2);
    replace_disk(&mut cluster, 3);
    elect(&mut cluster, ErrorCode::NONE, "node 2 has a corrupt or unreadable replica");
    cluster.produce_value("t", "b");
    assert_replicated(&mut cluster, &[1, 2, 3], &["a", "b"]);
    assert!(keeps_old_records(&cluster, 2));
}

#[test]
fn a_copy_on_an_unadmitted_disk_can_be_the_survivor() {
    let mut cluster = start(3, &[1, 2, 3]);
    replace_disk(&mut cluster, 3);
    cluster.advance_ms(LONG_MS);
    corrupt_replica(&mut cluster, 1);
    corrupt_replica(&mut cluster, 2);
    elect(&mut cluster, ErrorCode::NONE, "node 3, with log end offset 1");
    assert_replicated(&mut cluster, &[1, 2, 3], &["a"]);
}

#[test]
fn a_sole_replica_restarts_empty_only_if_its_disk_is_lost() {
    let mut cluster = start(3, &[3]);
    cluster.kill(NodeId(3));
    elect(&mut cluster, ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE, "node 3 is down");
    cluster.wipe_disk(NodeId(3));
    cluster.restart(NodeId(3));
    cluster.advance_ms(LONG_MS);
    cluster.call_controller(NodeId(1), Action::ReadmitBroker { id: NodeId(3) });
    elect(&mut cluster, ErrorCode::NONE, "from offset 0 on may be lost");
    assert_eq!(cluster.produce_value("t", "b"), 0);
}

#[test]
fn a_live_majority_is_left_alone() {
    let mut cluster = start(3, &[3, 2, 1]);
    cluster.cut_raft_group(KEY);
    cluster.kill(NodeId(3));
    elect(&mut cluster, ErrorCode::ELECTION_NOT_NEEDED, "A majority of its voters is alive (2 of 3)");
    assert_eq!(cluster.leader(KEY), None);
}

#[test]
fn a_replica_that_only_the_requesting_node_cannot_reach_is_not_lost() {
    let mut cluster = start(3, &[3, 2]);
    cluster.cut_link(NodeId(3), NodeId(1));
    elect(&mut cluster, ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE, "node 3 is alive but has not reported");
}

#[test]
fn of_two_concurrent_requests_only_one_election_takes_effect() {
    let mut cluster = start(3, &[3, 2]);
    cluster.kill(NodeId(3));
    cluster.advance_ms(LONG_MS);
    let requests = [1, 2].map(|node| cluster.start_request(NodeId(node), false, 2, &request()));
    cluster.run_all(requests.into());
    assert_replicated(&mut cluster, &[1, 2], &["a"]);
    assert_eq!(assignment(&cluster).last_generation, 1);
}

#[test]
fn a_running_old_majority_cannot_disturb_the_new_group_and_keeps_its_records() {
    let mut cluster = start(5, &[4, 5, 3]);
    split(&mut cluster);
    assert_eq!(cluster.produce(NodeId(4), "t", single_record("lost")).error_code, ErrorCode::NONE);
    elect(&mut cluster, ErrorCode::NONE, "from offset 1 on may be lost");
    assert_eq!(cluster.produce_value("t", "b"), 1);
    assert_replicated(&mut cluster, &[1, 2, 3], &["a", "b"]);

    // The old members reach the survivor but not the metadata, and the survivor restarts.
    cluster.heal_links();
    cluster.cut_raft_group(PartitionKey::META);
    for _ in 0..2 {
        cluster.produce(NodeId(4), "t", single_record("lost"));
        cluster.advance_ms(LONG_MS);
        let term = cluster.node(NodeId(4)).host.borrow().replica(KEY).expect("the old member runs").term();
        assert!(term.0 < UNCLEAN_ELECTION_TERM_GAP, "an old member has reached term {term}");
        restart(&mut cluster, 3);
    }
    assert!(cluster.leader(KEY).is_some_and(|leader| leader.0 <= 3));
    cluster.heal_links();
    cluster.advance_ms(LONG_MS);
    assert_replicated(&mut cluster, &[1, 2, 3], &["a", "b"]);
    assert_eq!(
        cluster.produce(NodeId(4), "t", single_record("c")).error_code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER
    );

    let delete = DeleteTopics { topics: vec![TopicRef::Id(KEY.topic)] };
    cluster.call_controller(NodeId(1), Action::DeleteTopics(delete));
    restart(&mut cluster, 4);
    cluster.advance_ms(LONG_MS);
    assert!(keeps_old_records(&cluster, 4) && keeps_old_records(&cluster, 5));
}

#[test]
fn an_old_majority_that_restarts_apart_from_the_cluster_accepts_no_write() {
    let mut cluster = start(5, &[4, 5, 3]);
    let old = [4, 5].map(NodeId);
    cluster.advance_ms(LONG_MS);
    old.into_iter().for_each(|node| cluster.kill(node));
    elect(&mut cluster, ErrorCode::NONE, "node 4 is down, node 5 is down");
    split(&mut cluster);
    old.into_iter().for_each(|node| cluster.restart(node));
    cluster.advance_ms(LONG_MS);
    for node in old {
        assert_ne!(cluster.produce(node, "t", single_record("lost")).error_code, ErrorCode::NONE);
    }
    cluster.heal_links();
    cluster.wait_for("the old replicas", |cluster| {
        keeps_old_records(cluster, 4) && keeps_old_records(cluster, 5)
    });
    assert_replicated(&mut cluster, &[1, 2, 3], &["a"]);
}

#[test]
#[ignore = "long; `make test-rust-long` runs it"]
fn an_election_completes_after_the_survivor_loses_power_at_any_write() {
    let survivor = NodeId(4);
    for writes in 0.. {
        let mut cluster = start(5, &[5, 4]);
        cluster.kill(NodeId(5));
        cluster.advance_ms(LONG_MS);
        let disk = cluster.node(survivor).disk.clone();
        disk.cut_power_after(writes);
        cluster.call(NodeId(1), 2, &ElectLeadersRequest { timeout_ms: 300, ..request() });
        cluster.advance_ms(100);
        if !disk.is_power_cut() {
            return assert!(writes > 5, "the election made only {writes} writes");
        }
        assert!(assignment(&cluster).unclean_election.is_some(), "no election after {writes} writes");
        cluster.kill(survivor);
        disk.crash(UnsyncedPolicy::Torn { seed: writes });
        cluster.restart(survivor);
        cluster.restart(NodeId(5));
        assert_replicated(&mut cluster, &[1, 4], &["a"]);
    }
}

#[test]
fn a_survivor_that_is_restored_from_an_earlier_copy_does_not_rebuild_again() {
    let mut cluster = start(5, &[4, 5, 3]);
    let copy = cluster.node(NodeId(3)).disk.capture_image();
    split(&mut cluster);
    elect(&mut cluster, ErrorCode::NONE, "node 3");
    cluster.produce_value("t", "b");
    cluster.heal_links();
    cluster.advance_ms(LONG_MS);
    cluster.kill(NodeId(3));
    cluster.stopped_disk(NodeId(3)).restore_image(&copy);
    cluster.restart(NodeId(3));
    assert_replicated(&mut cluster, &[1, 2, 3], &["a", "b"]);
    assert_eq!(cluster.node(NodeId(3)).replica_counters.groups_rebuilt.get(), 0);
}

/// Checks that each scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed;
    use chronik_mutants::Mutant;

    assert_mutant_killed(
        Mutant::OldMembersUnfenced,
        a_running_old_majority_cannot_disturb_the_new_group_and_keeps_its_records,
    );
    assert_mutant_killed(
        Mutant::StaleMembersCampaign,
        an_old_majority_that_restarts_apart_from_the_cluster_accepts_no_write,
    );
}
