//! Tests of share group membership and offset administration through the Kafka protocol, including
//! coordinator failover.

use crate::harness::{Options, TestCluster};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use chronik_wire::messages::delete_groups::DeleteGroupsRequest;
use chronik_wire::messages::delete_share_group_offsets::{
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
};
use chronik_wire::messages::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
    DescribeShareGroupOffsetsRequestTopic, DescribeShareGroupOffsetsResponseGroup,
};
use chronik_wire::messages::find_coordinator::FindCoordinatorRequest;
use chronik_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use chronik_wire::messages::list_groups::ListGroupsRequest;
use chronik_wire::messages::share_group_describe::{DescribedGroup, ShareGroupDescribeRequest};
use chronik_wire::messages::share_group_heartbeat::{
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};
use chronik_wire::types::{NodeId, PartitionKey};

const GROUP: &str = "sharers";
const BOOTSTRAP_NODE: NodeId = NodeId(1);

fn start_cluster() -> TestCluster {
    let config = [
        ("offsets.topic.num.partitions", "2"),
        ("share.coordinator.state.topic.num.partitions", "2"),
        ("group.share.min.session.timeout.ms", "1"),
        ("group.share.min.heartbeat.interval.ms", "1"),
    ];
    let config = config.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let mut cluster = TestCluster::start(3, &Options { config, ..Options::default() });
    cluster.create_topic("t", 3, &[]);
    cluster
}

fn heartbeat_request(member: &str, epoch: i32) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest {
        group_id: GROUP.to_owned(),
        member_id: member.to_owned(),
        member_epoch: epoch,
        rack_id: None,
        subscribed_topic_names: (epoch == 0).then(|| vec!["t".to_owned()]),
    }
}

fn assigned_partitions(response: &ShareGroupHeartbeatResponse) -> Vec<i32> {
    let assignment = response.assignment.as_ref().expect("an assignment");
    assignment.topic_partitions.iter().flat_map(|topic| topic.partitions.clone()).collect()
}

impl TestCluster {
    /// Waits until the group's coordinator is active, and returns its node.
    fn await_share_group_coordinator(&mut self, via: NodeId) -> NodeId {
        let request = FindCoordinatorRequest {
            coordinator_keys: vec![GROUP.to_owned()],
            ..FindCoordinatorRequest::default()
        };
        for _ in 0..1_000 {
            let found = self.call(via, 4, &request).coordinators.remove(0);
            let node = NodeId(found.node_id);
            // FindCoordinator may still return a node that has just been killed.
            if found.error_code.is_none() && self.nodes.contains_key(&node) {
                let retriable = [ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, ErrorCode::NOT_COORDINATOR];
                if !retriable.contains(&self.describe_share_group(node).error_code) {
                    return node;
                }
            }
            self.advance_ms(10);
        }
        panic!("no coordinator became active in time");
    }

    fn share_heartbeat(
        &mut self,
        node: NodeId,
        request: &ShareGroupHeartbeatRequest,
    ) -> ShareGroupHeartbeatResponse {
        self.call(node, 1, request)
    }

    fn join_share_group(&mut self, node: NodeId, member: &str) -> ShareGroupHeartbeatResponse {
        let joined = self.share_heartbeat(node, &heartbeat_request(member, 0));
        assert_eq!(joined.error_code, ErrorCode::NONE, "{joined:?}");
        joined
    }

    fn describe_share_group(&mut self, node: NodeId) -> DescribedGroup {
        let request = ShareGroupDescribeRequest { group_ids: vec![GROUP.to_owned()], ..Default::default() };
        self.call(node, 1, &request).groups.remove(0)
    }

    fn describe_share_offsets(
        &mut self,
        node: NodeId,
        topics: Option<&[(&str, &[i32])]>,
    ) -> DescribeShareGroupOffsetsResponseGroup {
        let topic = |(name, partitions): &(&str, &[i32])| DescribeShareGroupOffsetsRequestTopic {
            topic_name: (*name).to_owned(),
            partitions: partitions.to_vec(),
        };
        let group = DescribeShareGroupOffsetsRequestGroup {
            group_id: GROUP.to_owned(),
            topics: topics.map(|topics| topics.iter().map(topic).collect()),
        };
        let request = DescribeShareGroupOffsetsRequest { groups: vec![group] };
        self.call(node, 1, &request).groups.remove(0)
    }

    /// Returns the start offset and the lag of each given partition of `t`.
    fn start_offsets_and_lags(&mut self, node: NodeId, partitions: &[i32]) -> Vec<(i64, i64)> {
        let mut group = self.describe_share_offsets(node, Some(&[("t", partitions)]));
        assert_eq!(group.error_code, ErrorCode::NONE);
        let partitions = group.topics.remove(0).partitions;
        assert!(partitions.iter().all(|partition| partition.error_code.is_none()), "{partitions:?}");
        partitions.iter().map(|partition| (partition.start_offset, partition.lag)).collect()
    }

    fn alter_share_offsets(
        &mut self,
        node: NodeId,
        topic: &str,
        start_offsets: &[(i32, i64)],
    ) -> (ErrorCode, Vec<ErrorCode>) {
        let partition = |&(partition_index, start_offset): &(i32, i64)| {
            AlterShareGroupOffsetsRequestPartition { partition_index, start_offset }
        };
        let request = AlterShareGroupOffsetsRequest {
            group_id: GROUP.to_owned(),
            topics: vec![AlterShareGroupOffsetsRequestTopic {
                topic_name: topic.to_owned(),
                partitions: start_offsets.iter().map(partition).collect(),
            }],
        };
        let response = self.call(node, 0, &request);
        let partitions = response.responses.into_iter().flat_map(|topic| topic.partitions);
        (response.error_code, partitions.map(|partition| partition.error_code).collect())
    }

    fn delete_share_offsets(&mut self, node: NodeId, topics: &[&str]) -> (ErrorCode, Vec<ErrorCode>) {
        let topic = |name: &&str| DeleteShareGroupOffsetsRequestTopic { topic_name: (*name).to_owned() };
        let request = DeleteShareGroupOffsetsRequest {
            group_id: GROUP.to_owned(),
            topics: topics.iter().map(topic).collect(),
        };
        let response = self.call(node, 0, &request);
        (response.error_code, response.responses.into_iter().map(|topic| topic.error_code).collect())
    }

    fn delete_share_group(&mut self, node: NodeId) -> ErrorCode {
        let request = DeleteGroupsRequest { groups_names: vec![GROUP.to_owned()] };
        self.call(node, 2, &request).results[0].error_code
    }
}

#[test]
fn first_heartbeat_returns_the_assignment() {
    let mut cluster = start_cluster();
    let node = cluster.await_share_group_coordinator(BOOTSTRAP_NODE);
    let joined = cluster.join_share_group(node, "a");
    assert_eq!(assigned_partitions(&joined), [0, 1, 2]);
    let unchanged = cluster.share_heartbeat(node, &heartbeat_request("a", joined.member_epoch));
    assert_eq!((unchanged.error_code, unchanged.assignment), (ErrorCode::NONE, None));
    let b = cluster.join_share_group(node, "b");
    let a = cluster.share_heartbeat(node, &heartbeat_request("a", joined.member_epoch));
    let mut both = [assigned_partitions(&a), assigned_partitions(&b)].concat();
    both.sort_unstable();
    assert_eq!(both, [0, 1, 2]);
    let described = cluster.describe_share_group(node);
    assert_eq!((&*described.group_state, described.members.len()), ("Stable", 2));
    assert_eq!(described.members[0].assignment.topic_partitions[0].topic_name, "t");
    let request = ListGroupsRequest { types_filter: vec!["share".to_owned()], ..Default::default() };
    let listed = cluster.call(node, 5, &request).groups;
    assert_eq!(listed.len(), 1);
    assert_eq!((&*listed[0].group_id, &*listed[0].group_type), (GROUP, "share"));
    let other = if node == NodeId(1) { NodeId(2) } else { NodeId(1) };
    assert_eq!(cluster.describe_share_group(other).error_code, ErrorCode::NOT_COORDINATOR);
    assert_eq!(
        cluster.share_heartbeat(other, &heartbeat_request("a", 3)).error_code,
        ErrorCode::NOT_COORDINATOR
    );
    assert_eq!(cluster.describe_share_offsets(other, None).error_code, ErrorCode::NOT_COORDINATOR);
    let starts = cluster.start_offsets_and_lags(node, &[0, 1, 2]);
    assert_eq!(starts, [(-1, -1); 3], "start offsets are unset before the first fetch");
}

#[test]
fn describing_offsets_reports_an_unknown_topic_only_with_current_metadata() {
    let mut cluster = start_cluster();
    let node = cluster.await_share_group_coordinator(BOOTSTRAP_NODE);
    cluster.join_share_group(node, "a");
    let topics: &[(&str, &[i32])] = &[("absent", &[0])];
    assert_eq!(cluster.describe_share_offsets(node, Some(topics)).error_code, ErrorCode::NONE);
    cluster.cut_raft_group(chronik_replica::gate::STATUS_KEY);
    cluster.cut_raft_group(PartitionKey::META);
    let unconfirmed = cluster.describe_share_offsets(node, Some(topics));
    assert_eq!(unconfirmed.error_code, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
}

#[test]
fn share_group_survives_coordinator_failover() {
    let mut cluster = start_cluster();
    let node = cluster.await_share_group_coordinator(BOOTSTRAP_NODE);
    let joined = cluster.join_share_group(node, "a");
    assert_eq!(cluster.alter_share_offsets(node, "t", &[(0, 1)]).0, ErrorCode::NON_EMPTY_GROUP);
    cluster.kill(node);
    let via = cluster.nodes.keys().copied().next().expect("two are left");
    let next = cluster.await_share_group_coordinator(via);
    assert_ne!(next, node);
    let described = cluster.describe_share_group(next);
    assert_eq!((described.members.len(), described.group_epoch), (1, joined.member_epoch));
    let known = cluster.share_heartbeat(next, &heartbeat_request("a", joined.member_epoch));
    assert_eq!((known.error_code, known.assignment), (ErrorCode::NONE, None), "the assignment is unchanged");
    let again = cluster.join_share_group(next, "a");
    assert_eq!(assigned_partitions(&again), [0, 1, 2]);
    assert_eq!(cluster.share_heartbeat(next, &heartbeat_request("a", -1)).error_code, ErrorCode::NONE);
    assert_eq!(cluster.describe_share_group(next).group_state, "Empty");
}

#[test]
fn empty_group_allows_altering_and_deleting_offsets_and_group_deletion() {
    let mut cluster = start_cluster();
    for value in ["1", "2", "3", "4"] {
        cluster.produce_value("t", value);
    }
    let node = cluster.await_share_group_coordinator(BOOTSTRAP_NODE);
    let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    assert_eq!(
        cluster.alter_share_offsets(node, "t", &[(0, 1), (9, 0)]),
        (ErrorCode::NONE, vec![ErrorCode::NONE, unknown])
    );
    assert_eq!(cluster.alter_share_offsets(node, "nope", &[(0, 1)]), (ErrorCode::NONE, vec![unknown]));
    assert_eq!(cluster.start_offsets_and_lags(node, &[0]), [(1, 3)]);
    assert_eq!(
        cluster.alter_share_offsets(node, "t", &[(0, 0)]).1,
        [ErrorCode::NONE],
        "the offset can move backwards"
    );
    assert_eq!(
        cluster.alter_share_offsets(node, "t", &[(0, -2)]).1,
        [ErrorCode::INVALID_REQUEST],
        "a negative start offset is rejected"
    );
    assert_eq!(cluster.start_offsets_and_lags(node, &[0, 1]), [(0, 4), (-1, -1)]);
    let all = cluster.describe_share_offsets(node, None);
    assert_eq!((all.topics.len(), &*all.topics[0].topic_name), (1, "t"));
    assert_eq!(all.topics[0].partitions.len(), 1, "only the partition with a start offset");
    let absent =
        cluster.describe_share_offsets(node, Some(&[("nope", &[3])])).topics.remove(0).partitions.remove(0);
    assert_eq!((absent.start_offset, absent.error_code), (-1, ErrorCode::NONE));
    assert_eq!(
        cluster.delete_share_offsets(node, &["t", "nope"]),
        (ErrorCode::NONE, vec![ErrorCode::NONE, unknown])
    );
    assert_eq!(
        cluster.delete_share_offsets(node, &["t"]),
        (ErrorCode::NONE, vec![unknown]),
        "the offsets are already deleted"
    );
    assert_eq!(cluster.start_offsets_and_lags(node, &[0]), [(-1, -1)]);
    let joined = cluster.join_share_group(node, "a");
    assert_eq!(assigned_partitions(&joined), [0, 1, 2], "the state is initialized again");
    assert_eq!(cluster.delete_share_group(node), ErrorCode::NON_EMPTY_GROUP);
    assert_eq!(cluster.delete_share_offsets(node, &["t"]).0, ErrorCode::NON_EMPTY_GROUP);
    cluster.share_heartbeat(node, &heartbeat_request("a", -1));
    assert_eq!(cluster.alter_share_offsets(node, "t", &[(2, 0)]).1, [ErrorCode::NONE]);
    assert_eq!(cluster.delete_share_group(node), ErrorCode::NONE);
    assert_eq!(cluster.delete_share_group(node), ErrorCode::GROUP_ID_NOT_FOUND);
    assert_eq!(cluster.describe_share_group(node).error_code, ErrorCode::GROUP_ID_NOT_FOUND);
    assert_eq!(cluster.start_offsets_and_lags(node, &[2]), [(-1, -1)], "no state outlives its group");
}

#[test]
fn group_session_timeout_override_applies_immediately() {
    let mut cluster = start_cluster();
    let node = cluster.await_share_group_coordinator(BOOTSTRAP_NODE);
    let joined = cluster.join_share_group(node, "a");
    let config = |name: &str, value: &str| AlterableConfig {
        name: name.to_owned(),
        config_operation: 0,
        value: Some(value.to_owned()),
    };
    let configs =
        vec![config("share.heartbeat.interval.ms", "100"), config("share.session.timeout.ms", "700")];
    let group = AlterConfigsResource { resource_type: 32, resource_name: GROUP.to_owned(), configs };
    let request = IncrementalAlterConfigsRequest { resources: vec![group], validate_only: false };
    assert_eq!(cluster.call(BOOTSTRAP_NODE, 1, &request).responses[0].error_code, ErrorCode::NONE);
    assert_eq!(
        cluster.share_heartbeat(node, &heartbeat_request("a", joined.member_epoch)).heartbeat_interval_ms,
        100
    );
    cluster.advance_ms(600);
    assert_eq!(cluster.describe_share_group(node).members.len(), 1);
    cluster.advance_ms(200);
    assert_eq!(cluster.describe_share_group(node).members.len(), 0);
    assert_eq!(
        cluster.share_heartbeat(node, &heartbeat_request("a", joined.member_epoch)).error_code,
        ErrorCode::UNKNOWN_MEMBER_ID
    );
}

#[test]
fn empty_ids_and_unknown_groups_get_kafka_error_codes() {
    let mut cluster = start_cluster();
    let node = cluster.await_share_group_coordinator(BOOTSTRAP_NODE);
    assert_eq!(
        cluster.share_heartbeat(node, &heartbeat_request("a", 1)).error_code,
        ErrorCode::GROUP_ID_NOT_FOUND
    );
    assert_eq!(
        cluster.share_heartbeat(node, &heartbeat_request("", 0)).error_code,
        ErrorCode::INVALID_REQUEST
    );
    assert_eq!(cluster.delete_share_offsets(node, &["t"]).0, ErrorCode::GROUP_ID_NOT_FOUND);
    let nameless = AlterShareGroupOffsetsRequest::default();
    assert_eq!(cluster.call(node, 0, &nameless).error_code, ErrorCode::INVALID_GROUP_ID);
    let nameless = DeleteShareGroupOffsetsRequest::default();
    assert_eq!(cluster.call(node, 0, &nameless).error_code, ErrorCode::INVALID_GROUP_ID);
    let nothing = cluster.describe_share_offsets(node, None);
    assert_eq!((nothing.error_code, nothing.topics.len()), (ErrorCode::NONE, 0));
}
