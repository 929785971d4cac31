//! Tests of streams groups (KIP-1071) through the Kafka protocol. The first heartbeat creates an
//! application's internal topics and assigns its tasks, and the assignment survives coordinator failover.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::find_coordinator::FindCoordinatorRequest;
use chronik_wire::messages::streams_common::{KeyValue, Subtopology, TaskIds, TopicInfo, Topology};
use chronik_wire::messages::streams_group_describe::{DescribedGroup, StreamsGroupDescribeRequest};
use chronik_wire::messages::streams_group_heartbeat::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, status,
};
use chronik_wire::types::NodeId;

use crate::harness::{Options, TestCluster};

const APPLICATION: &str = "billing";
const CHANGELOG: &str = "billing-counts-changelog";

fn start_cluster() -> TestCluster {
    let config = [
        ("offsets.topic.num.partitions", "2"),
        ("group.streams.initial.rebalance.delay.ms", "0"),
        ("group.streams.assignment.interval.ms", "0"),
    ];
    let config = config.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let mut cluster = TestCluster::start(3, &Options { config, ..Options::default() });
    cluster.create_topic("orders", 3, &[]);
    cluster
}

/// Returns the first heartbeat of an application that reads `orders` and has one changelog topic with the
/// given `config`.
fn join_request(member: &str, config: (&str, &str)) -> StreamsGroupHeartbeatRequest {
    let changelog = TopicInfo {
        name: CHANGELOG.to_owned(),
        topic_configs: vec![KeyValue { key: config.0.to_owned(), value: config.1.to_owned() }],
        ..TopicInfo::default()
    };
    let subtopology = Subtopology {
        subtopology_id: "0".to_owned(),
        source_topics: vec!["orders".to_owned()],
        state_changelog_topics: vec![changelog],
        ..Subtopology::default()
    };
    StreamsGroupHeartbeatRequest {
        rebalance_timeout_ms: 60_000,
        topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some("p".to_owned()),
        ..heartbeat_request(member, 0)
    }
}

const COMPACTED: (&str, &str) = ("cleanup.policy", "compact");

fn heartbeat_request(member: &str, member_epoch: i32) -> StreamsGroupHeartbeatRequest {
    StreamsGroupHeartbeatRequest {
        group_id: APPLICATION.to_owned(),
        member_id: member.to_owned(),
        member_epoch,
        ..Default::default()
    }
}

fn all_tasks() -> Option<Vec<TaskIds>> {
    Some(vec![TaskIds { subtopology_id: "0".to_owned(), partitions: vec![0, 1, 2] }])
}

impl TestCluster {
    fn describe_application(&mut self, node: NodeId) -> DescribedGroup {
        let group_ids = vec![APPLICATION.to_owned()];
        self.call(node, 0, &StreamsGroupDescribeRequest { group_ids, ..Default::default() }).groups.remove(0)
    }

    /// Waits until the application's coordinator is active, and returns its node.
    fn await_application_coordinator(&mut self) -> NodeId {
        let coordinator_keys = vec![APPLICATION.to_owned()];
        let request = FindCoordinatorRequest { coordinator_keys, ..Default::default() };
        for _ in 0..1_000 {
            let via = self.nodes.keys().copied().next().expect("a node");
            let found = self.call(via, 4, &request).coordinators.remove(0);
            let node = NodeId(found.node_id);
            let retriable = [ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, ErrorCode::NOT_COORDINATOR];
            // FindCoordinator may still return a node that has just been killed.
            if found.error_code.is_none()
                && self.nodes.contains_key(&node)
                && !retriable.contains(&self.describe_application(node).error_code)
            {
                return node;
            }
            self.advance_ms(10);
        }
        panic!("no coordinator became active in time");
    }
}

fn status_codes(response: &StreamsGroupHeartbeatResponse) -> Vec<i8> {
    response.status.iter().flatten().map(|status| status.status_code).collect()
}

#[test]
fn first_heartbeat_creates_internal_topics_and_assigns_tasks() {
    let mut cluster = start_cluster();
    let node = cluster.await_application_coordinator();
    let joined = cluster.call(node, 0, &join_request("a", COMPACTED));
    assert_eq!((joined.error_code, status_codes(&joined)), (ErrorCode::NONE, vec![]), "{joined:?}");
    assert_eq!(joined.active_tasks, all_tasks());
    for test_node in cluster.nodes.values() {
        let image = test_node.broker.node().image();
        let changelog = image.topic(CHANGELOG).expect("known everywhere");
        assert_eq!(changelog.partitions.len(), 3);
        assert_eq!(changelog.configs.get("cleanup.policy").map(String::as_str), Some("compact"));
    }
    let described = cluster.describe_application(node);
    assert_eq!((&*described.group_state, described.members.len()), ("Stable", 1));
    let other = if node == NodeId(1) { NodeId(2) } else { NodeId(1) };
    assert_eq!(cluster.describe_application(other).error_code, ErrorCode::NOT_COORDINATOR);
    assert_eq!(cluster.call(other, 0, &heartbeat_request("a", 2)).error_code, ErrorCode::NOT_COORDINATOR);
}

#[test]
fn failed_internal_topic_creation_is_reported_with_the_reason() {
    let mut cluster = start_cluster();
    let node = cluster.await_application_coordinator();
    let joined = cluster.call(node, 0, &join_request("a", ("cleanup.policy", "shred")));
    assert_eq!(
        (joined.error_code, status_codes(&joined)),
        (ErrorCode::NONE, vec![status::MISSING_INTERNAL_TOPICS])
    );
    let detail = &joined.status.as_ref().expect("a status")[0].status_detail;
    assert!(detail.contains(CHANGELOG) && detail.contains("cleanup.policy"), "{detail}");
    assert_eq!(joined.active_tasks, Some(Vec::new()));
    // Once the topic is created manually, the next heartbeat assigns the tasks.
    cluster.create_topic(CHANGELOG, 3, &[]);
    let next = cluster.call(node, 0, &heartbeat_request("a", joined.member_epoch));
    assert_eq!((status_codes(&next), next.active_tasks), (vec![], all_tasks()));
}

#[test]
fn streams_group_survives_coordinator_failover() {
    let mut cluster = start_cluster();
    let node = cluster.await_application_coordinator();
    let joined = cluster.call(node, 0, &join_request("a", COMPACTED));
    cluster.kill(node);
    let next = cluster.await_application_coordinator();
    assert_ne!(next, node);
    let known = cluster.call(next, 0, &heartbeat_request("a", joined.member_epoch));
    assert_eq!(
        (known.error_code, known.active_tasks),
        (ErrorCode::NONE, None),
        "the assignment is unchanged"
    );
    let described = cluster.describe_application(next);
    assert_eq!((&*described.group_state, described.members.len()), ("Stable", 1));
    assert_eq!(Some(described.members[0].assignment.active_tasks.clone()), all_tasks());
}
