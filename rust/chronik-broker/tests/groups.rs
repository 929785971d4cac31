//! Tests of the group coordinator with the classic protocol. Each partition of `__consumer_offsets` has one
//! coordinator, which runs at that partition's leader.

use std::pin::pin;

use crate::harness::client::{PRODUCE_VERSION, produce_request, single_record};
use crate::harness::{Options, TestCluster, new_connection};
use bytes::Bytes;
use chronik_broker::CloseReason;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use chronik_wire::messages::find_coordinator::{Coordinator, FindCoordinatorRequest};
use chronik_wire::messages::heartbeat::HeartbeatRequest;
use chronik_wire::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse};
use chronik_wire::messages::list_groups::ListGroupsRequest;
use chronik_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use chronik_wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use chronik_wire::messages::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use chronik_wire::types::{NodeId, PartitionKey, TopicId};

pub(crate) const GROUP: &str = "readers";
const JOIN_VERSION: i16 = 5;
const COMMIT_VERSION: i16 = 8;
const OFFSET_FETCH_VERSION: i16 = 8;

fn start_cluster() -> TestCluster {
    let config = [
        ("group.initial.rebalance.delay.ms", "0"),
        ("group.min.session.timeout.ms", "1"),
        ("offsets.topic.num.partitions", "2"),
        // This is below the minimum segment size of user topics.
        ("offsets.topic.segment.bytes", "4096"),
    ];
    let config = config.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let mut cluster = TestCluster::start(3, &Options { config, ..Options::default() });
    cluster.create_topic("t", 2, &[]);
    cluster
}

fn join_request(member: &str) -> JoinGroupRequest {
    JoinGroupRequest {
        group_id: GROUP.to_owned(),
        session_timeout_ms: 1_000,
        rebalance_timeout_ms: 2_000,
        member_id: member.to_owned(),
        protocol_type: "consumer".to_owned(),
        protocols: vec![JoinGroupRequestProtocol {
            name: "range".to_owned(),
            metadata: Bytes::from_static(b"wants t"),
        }],
        ..JoinGroupRequest::default()
    }
}

fn commit_request(member: Option<&(String, i32)>, topic: &str, offset: i64) -> OffsetCommitRequest {
    let (member_id, generation) = member.cloned().unwrap_or((String::new(), -1));
    OffsetCommitRequest {
        group_id: GROUP.to_owned(),
        generation_id_or_member_epoch: generation,
        member_id,
        topics: vec![OffsetCommitRequestTopic {
            name: topic.to_owned(),
            partitions: vec![OffsetCommitRequestPartition {
                partition_index: 0,
                committed_offset: offset,
                committed_metadata: Some("mine".to_owned()),
                ..OffsetCommitRequestPartition::default()
            }],
            ..OffsetCommitRequestTopic::default()
        }],
        ..OffsetCommitRequest::default()
    }
}

fn offset_fetch_request(topic: &str, partition: i32) -> OffsetFetchRequest {
    OffsetFetchRequest {
        groups: vec![OffsetFetchRequestGroup {
            group_id: GROUP.to_owned(),
            topics: Some(vec![OffsetFetchRequestTopics {
                name: topic.to_owned(),
                partition_indexes: vec![partition],
                ..OffsetFetchRequestTopics::default()
            }]),
            ..OffsetFetchRequestGroup::default()
        }],
        ..OffsetFetchRequest::default()
    }
}

impl TestCluster {
    /// Sends FindCoordinator to node `via` until a coordinator is available, and returns it.
    fn find_group_coordinator(&mut self, via: NodeId, pinned: bool) -> Coordinator {
        let request =
            FindCoordinatorRequest { coordinator_keys: vec![GROUP.to_owned()], ..Default::default() };
        for _ in 0..1_000 {
            let response = self.start_request(via, pinned, 4, &request);
            let response = self.run(response).expect("open").expect("a response");
            let found = response.coordinators.into_iter().next().expect("one result per key");
            if found.error_code != ErrorCode::COORDINATOR_NOT_AVAILABLE {
                assert_eq!(found.error_code, ErrorCode::NONE, "{found:?}");
                return found;
            }
            self.advance_ms(10);
        }
        panic!("no coordinator in time");
    }

    /// Waits until the group's coordinator is active, and returns its node.
    fn await_group_coordinator(&mut self, via: NodeId) -> NodeId {
        for _ in 0..1_000 {
            let node = NodeId(self.find_group_coordinator(via, false).node_id);
            let retriable = [ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, ErrorCode::NOT_COORDINATOR];
            // FindCoordinator may still return a node that has just been killed.
            if self.nodes.contains_key(&node)
                && !retriable.contains(&self.fetch_committed_offset(node, "t", 0).0)
            {
                return node;
            }
            self.advance_ms(10);
        }
        panic!("no coordinator became active in time");
    }

    fn join_group(&mut self, node: NodeId, pinned: bool, member: &str) -> JoinGroupResponse {
        let pending = self.start_request(node, pinned, JOIN_VERSION, &join_request(member));
        self.run(pending).expect("open").expect("a response")
    }

    /// Joins the group as its only member and completes SyncGroup. Returns the member id and the generation.
    fn join_and_sync_alone(&mut self, node: NodeId, pinned: bool) -> (String, i32) {
        let first = self.join_group(node, pinned, "");
        assert_eq!(first.error_code, ErrorCode::MEMBER_ID_REQUIRED, "{first:?}");
        let joined = self.join_group(node, pinned, &first.member_id);
        assert_eq!(joined.error_code, ErrorCode::NONE, "{joined:?}");
        assert_eq!((&joined.leader, joined.members.len()), (&joined.member_id, 1));
        let request = SyncGroupRequest {
            group_id: GROUP.to_owned(),
            generation_id: joined.generation_id,
            member_id: joined.member_id.clone(),
            assignments: vec![SyncGroupRequestAssignment {
                member_id: joined.member_id.clone(),
                assignment: Bytes::from_static(b"has t"),
            }],
            ..SyncGroupRequest::default()
        };
        let pending = self.start_request(node, pinned, 3, &request);
        let synced = self.run(pending).expect("open").expect("a response");
        assert_eq!((synced.error_code, &synced.assignment[..]), (ErrorCode::NONE, &b"has t"[..]));
        (joined.member_id, joined.generation_id)
    }

    fn heartbeat(&mut self, node: NodeId, member: &(String, i32)) -> ErrorCode {
        let request = HeartbeatRequest {
            group_id: GROUP.to_owned(),
            generation_id: member.1,
            member_id: member.0.clone(),
            ..HeartbeatRequest::default()
        };
        self.call(node, 3, &request).error_code
    }

    /// Commits an offset for partition 0 as `member`, or as a standalone consumer if it is `None`.
    pub(crate) fn commit_offset(
        &mut self,
        node: NodeId,
        member: Option<&(String, i32)>,
        topic: &str,
        offset: i64,
    ) -> ErrorCode {
        let request = commit_request(member, topic, offset);
        self.call(node, COMMIT_VERSION, &request).topics[0].partitions[0].error_code
    }

    /// Returns the group-level error code and the committed offset of a partition, or -1 if there is none.
    pub(crate) fn fetch_committed_offset(
        &mut self,
        node: NodeId,
        topic: &str,
        partition: i32,
    ) -> (ErrorCode, i64) {
        let response = self.call(node, OFFSET_FETCH_VERSION, &offset_fetch_request(topic, partition));
        let group = &response.groups[0];
        let offset = group.topics.first().map_or(-1, |topic| topic.partitions[0].committed_offset);
        (group.error_code, offset)
    }
}

#[test]
fn every_node_finds_the_coordinator_and_others_return_not_coordinator() {
    let mut cluster = start_cluster();
    let node = cluster.await_group_coordinator(NodeId(1));
    for via in [1, 2, 3].map(NodeId) {
        assert_eq!(cluster.find_group_coordinator(via, false).node_id, node.0);
    }
    let member = cluster.join_and_sync_alone(node, false);
    assert_eq!(cluster.heartbeat(node, &member), ErrorCode::NONE);
    assert_eq!(cluster.commit_offset(node, Some(&member), "t", 7), ErrorCode::NONE);
    assert_eq!(cluster.fetch_committed_offset(node, "t", 0), (ErrorCode::NONE, 7));
    assert_eq!(cluster.fetch_committed_offset(node, "t", 1), (ErrorCode::NONE, -1), "never committed");
    assert_eq!(
        cluster.commit_offset(node, Some(&member), "absent", 1),
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
    );
    for other in [1, 2, 3].map(NodeId).into_iter().filter(|other| *other != node) {
        assert_eq!(cluster.heartbeat(other, &member), ErrorCode::NOT_COORDINATOR);
        assert_eq!(cluster.fetch_committed_offset(other, "t", 0).0, ErrorCode::NOT_COORDINATOR);
    }
    let listed = cluster.call(node, 4, &ListGroupsRequest::default());
    let groups: Vec<_> =
        listed.groups.iter().map(|group| (&group.group_id[..], &group.group_state[..])).collect();
    assert_eq!((listed.error_code, groups), (ErrorCode::NONE, vec![(GROUP, "Stable")]));
}

#[test]
fn group_and_offsets_survive_coordinator_failover() {
    let mut cluster = start_cluster();
    let node = cluster.await_group_coordinator(NodeId(1));
    let member = cluster.join_and_sync_alone(node, false);
    for offset in 1..=5 {
        assert_eq!(cluster.commit_offset(node, Some(&member), "t", offset), ErrorCode::NONE);
    }
    cluster.kill(node);
    let via = *cluster.nodes.keys().next().expect("a running node");
    let next = cluster.await_group_coordinator(via);
    assert_ne!(next, node);
    assert_eq!(cluster.fetch_committed_offset(next, "t", 0), (ErrorCode::NONE, 5));
    assert_eq!(cluster.heartbeat(next, &member), ErrorCode::NONE, "the generation is still valid");
    assert_eq!(cluster.commit_offset(next, Some(&member), "t", 6), ErrorCode::NONE);
    let stale = (member.0.clone(), member.1 - 1);
    assert_eq!(cluster.commit_offset(next, Some(&stale), "t", 1), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(cluster.fetch_committed_offset(next, "t", 0), (ErrorCode::NONE, 6));
}

#[test]
fn offsets_expire_only_by_the_clocks_of_a_majority() {
    const MONTH_MS: i64 = 30 * 86_400_000;
    let config = [("offsets.retention.check.interval.ms", "1000"), ("offsets.topic.num.partitions", "1")];
    let config = config.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let mut cluster = TestCluster::start(3, &Options { config, ..Options::default() });
    cluster.create_topic("t", 1, &[]);
    let node = cluster.await_group_coordinator(NodeId(1));
    cluster.set_clock_offset(node, -MONTH_MS);
    assert_eq!(cluster.commit_offset(node, None, "t", 7), ErrorCode::NONE);
    for (ahead, expected) in [(node, 7), (NodeId(node.0 % 3 + 1), -1)] {
        cluster.set_clock_offset(ahead, MONTH_MS);
        cluster.advance_ms(7_000);
        assert_eq!(cluster.fetch_committed_offset(node, "t", 0), (ErrorCode::NONE, expected));
    }
}

#[test]
fn deposed_coordinator_does_not_return_stale_offsets() {
    let mut cluster = start_cluster();
    let node = cluster.await_group_coordinator(NodeId(1));
    assert_eq!(cluster.commit_offset(node, None, "t", 1), ErrorCode::NONE);
    cluster.isolate(node);
    let via = [1, 2, 3].map(NodeId).into_iter().find(|via| *via != node).expect("another node");
    let mut next = node;
    while next == node {
        cluster.advance_ms(50);
        next = cluster.await_group_coordinator(via);
    }
    assert_eq!(cluster.commit_offset(next, None, "t", 2), ErrorCode::NONE);
    let (code, offset) = cluster.fetch_committed_offset(node, "t", 0);
    assert_ne!(code, ErrorCode::NONE, "returned offset {offset} while 2 was acknowledged elsewhere");
    assert_eq!(cluster.fetch_committed_offset(next, "t", 0), (ErrorCode::NONE, 2));
    cluster.heal_links();
    let again = cluster.await_group_coordinator(node);
    assert_eq!(cluster.fetch_committed_offset(again, "t", 0), (ErrorCode::NONE, 2));
}

#[test]
fn commit_in_flight_does_not_confirm_a_later_read_of_a_deposed_coordinator() {
    let mut cluster = start_cluster();
    let node = cluster.await_group_coordinator(NodeId(1));
    let others = [node.0 % 3 + 1, (node.0 + 1) % 3 + 1].map(NodeId);
    others.iter().for_each(|other| cluster.hold_link(*other, node));
    let commit = pin!(cluster.start_request(node, false, COMMIT_VERSION, &commit_request(None, "t", 1)));
    assert!(cluster.run_for_ms(5, commit).is_none(), "the followers' acknowledgements are held");
    cluster.freeze(node);
    while cluster.find_group_coordinator(others[0], false).node_id == node.0 {
        cluster.advance_ms(50);
    }
    let next = cluster.await_group_coordinator(others[0]);
    assert_eq!(cluster.fetch_committed_offset(next, "t", 0), (ErrorCode::NONE, 1));
    assert_eq!(cluster.commit_offset(next, None, "t", 2), ErrorCode::NONE);

    cluster.thaw(node);
    let request = offset_fetch_request("t", 0);
    let mut fetch = pin!(cluster.start_request(node, false, OFFSET_FETCH_VERSION, &request));
    assert!(cluster.run_for_ms(5, fetch.as_mut()).is_none(), "the read waits for a confirmation");
    others.iter().for_each(|other| cluster.release_link(*other, node));
    let group = cluster.run(fetch).expect("open").expect("a response").groups.remove(0);
    assert_eq!(group.error_code, ErrorCode::NOT_COORDINATOR, "{group:?}");
}

#[test]
fn offset_fetch_reports_an_unknown_topic_id_only_with_current_metadata() {
    let mut cluster = start_cluster();
    let node = cluster.await_group_coordinator(NodeId(1));
    let topic = OffsetFetchRequestTopics {
        topic_id: TopicId(0xabc),
        partition_indexes: vec![0],
        ..Default::default()
    };
    let group = OffsetFetchRequestGroup {
        group_id: GROUP.to_owned(),
        topics: Some(vec![topic]),
        ..Default::default()
    };
    let request = OffsetFetchRequest { groups: vec![group], ..Default::default() };
    let confirmed = cluster.call(node, 10, &request).groups.remove(0);
    assert_eq!(confirmed.topics[0].partitions[0].error_code, ErrorCode::UNKNOWN_TOPIC_ID);
    cluster.cut_raft_group(chronik_replica::gate::STATUS_KEY);
    cluster.cut_raft_group(PartitionKey::META);
    let unconfirmed = cluster.call(node, 10, &request).groups.remove(0);
    assert_eq!(unconfirmed.error_code, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
    assert!(unconfirmed.topics.is_empty(), "{unconfirmed:?}");
}

#[test]
fn isolated_coordinator_does_not_acknowledge_offset_commits() {
    let mut cluster = start_cluster();
    let node = cluster.await_group_coordinator(NodeId(1));
    assert_eq!(cluster.commit_offset(node, None, "t", 1), ErrorCode::NONE);
    cluster.isolate(node);
    assert_ne!(cluster.commit_offset(node, None, "t", 2), ErrorCode::NONE);
}

#[test]
fn pinned_address_forwards_requests_to_the_coordinator() {
    let mut cluster = start_cluster();
    let node = cluster.await_group_coordinator(NodeId(1));
    let other = [1, 2, 3].map(NodeId).into_iter().find(|other| *other != node).expect("another node");
    assert_eq!(
        cluster.find_group_coordinator(other, true).node_id,
        other.0,
        "a pinned client sees only one node"
    );
    let member = cluster.join_and_sync_alone(other, true);
    let forwards = |cluster: &TestCluster| cluster.node(other).counter_values()["coordinator_forwards"];
    assert_eq!(forwards(&cluster), 3, "two joins and a sync");
    assert_eq!(cluster.heartbeat(node, &member), ErrorCode::NONE, "the coordinator knows the member");
    let request = ListGroupsRequest::default();
    let pending = cluster.start_request(other, true, 4, &request);
    let listed = cluster.run(pending).expect("open").expect("a response");
    assert_eq!(listed.groups.len(), 1, "{listed:?}");
}

#[test]
fn member_without_heartbeats_is_removed_after_the_session_timeout() {
    let mut cluster = start_cluster();
    let node = cluster.await_group_coordinator(NodeId(1));
    let member = cluster.join_and_sync_alone(node, false);
    cluster.advance_ms(900);
    assert_eq!(cluster.heartbeat(node, &member), ErrorCode::NONE);
    cluster.advance_ms(900);
    assert_eq!(
        cluster.heartbeat(node, &member),
        ErrorCode::NONE,
        "each heartbeat restarts the session timeout"
    );
    cluster.advance_ms(1_100);
    assert_eq!(cluster.heartbeat(node, &member), ErrorCode::UNKNOWN_MEMBER_ID);
}

#[test]
fn clients_can_create_the_offsets_topic_but_cannot_write_to_it() {
    let mut cluster = start_cluster();
    assert_eq!(cluster.fetch_committed_offset(NodeId(1), "t", 0).0, ErrorCode::NOT_COORDINATOR);
    let topic = CreatableTopic {
        name: "__consumer_offsets".to_owned(),
        num_partitions: 5,
        replication_factor: -1,
        configs: vec![CreatableTopicConfig {
            name: "cleanup.policy".to_owned(),
            value: Some("delete".to_owned()),
        }],
        ..CreatableTopic::default()
    };
    let create =
        CreateTopicsRequest { topics: vec![topic], timeout_ms: 5_000, ..CreateTopicsRequest::default() };
    let created = cluster.call(NodeId(1), 5, &create).topics.remove(0);
    assert_eq!(
        (created.error_code, created.num_partitions, created.replication_factor),
        (ErrorCode::NONE, 5, 3)
    );
    let image = cluster.node(NodeId(1)).broker.node().image();
    assert_eq!(image.topic("__consumer_offsets").expect("created").configs["cleanup.policy"], "compact");
    assert_eq!(cluster.call(NodeId(1), 5, &create).topics[0].error_code, ErrorCode::TOPIC_ALREADY_EXISTS);
    let coordinator = cluster.await_group_coordinator(NodeId(1));
    cluster.join_and_sync_alone(coordinator, false);
    let leader = cluster.leader(cluster.partition_key("__consumer_offsets", 0)).expect("a leader");
    let request = produce_request("__consumer_offsets", 0, single_record("v"), -1, 1_000);
    let rejected = cluster.call(leader, PRODUCE_VERSION, &request);
    let result = &rejected.responses[0].partition_responses[0];
    assert_eq!(result.error_code, ErrorCode::INVALID_TOPIC_EXCEPTION);
}

#[test]
fn join_of_a_disconnected_client_takes_effect_but_does_not_wait_for_the_rebalance() {
    let mut cluster = start_cluster();
    let node = cluster.await_group_coordinator(NodeId(1));
    let (member_id, generation_id) = cluster.join_and_sync_alone(node, false);
    let connection = new_connection(false);
    connection.on_disconnect();
    let joining = cluster.start_request_on(&connection, node, 3, &join_request(""));
    assert_eq!(cluster.run(joining), Err(chronik_broker::CloseReason::Abandoned));
    let heartbeat =
        HeartbeatRequest { group_id: GROUP.to_owned(), generation_id, member_id, ..Default::default() };
    assert_eq!(cluster.call(node, 3, &heartbeat).error_code, ErrorCode::REBALANCE_IN_PROGRESS);
}

/// Checks that each scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed;
    use chronik_mutants::Mutant;

    assert_mutant_killed(Mutant::CoordinatorUngated, deposed_coordinator_does_not_return_stale_offsets);
    assert_mutant_killed(
        Mutant::CoordinatorRespondsEarly,
        isolated_coordinator_does_not_acknowledge_offset_commits,
    );
}

/// Clients that send FindCoordinator to all nodes of a new cluster concurrently, and use the coordinator
/// immediately, get no error.
#[test]
fn the_first_requests_wait_for_the_coordinator() {
    let mut cluster = start_cluster();
    cluster.slow_down_disks(20);
    let request = FindCoordinatorRequest { coordinator_keys: vec![GROUP.to_owned()], ..Default::default() };
    let mut responses: Vec<_> =
        (1..=3).map(|node| Box::pin(cluster.start_request(NodeId(node), false, 4, &request))).collect();
    let first = cluster.run(std::future::poll_fn(|context| {
        let mut polled = responses.iter_mut().map(|response| response.as_mut().poll(context));
        polled.find(std::task::Poll::is_ready).unwrap_or(std::task::Poll::Pending)
    }));
    let found = first.expect("open").expect("a response").coordinators.remove(0);
    assert_eq!(found.error_code, ErrorCode::NONE, "{found:?}");
    let joined = cluster.join_group(NodeId(found.node_id), false, "");
    assert_eq!(joined.error_code, ErrorCode::MEMBER_ID_REQUIRED, "{joined:?}");
}

/// A node that restarts without contact to its peers knows no leaders. It must not mistake that for the first
/// election of a new coordinator partition, which FindCoordinator waits for.
#[test]
fn a_node_that_restarts_isolated_does_not_wait_for_a_coordinator() {
    let mut cluster = start_cluster();
    let node = NodeId(1);
    cluster.await_group_coordinator(node);
    cluster.create_topic("later", 1, &[]);
    cluster.advance_ms(1_000);
    cluster.kill(node);
    cluster.restart(node);
    cluster.isolate(node);
    cluster.advance_ms(3_000);
    let started_ms = cluster.now_ms();
    let request = FindCoordinatorRequest { coordinator_keys: vec![GROUP.to_owned()], ..Default::default() };
    let found = cluster.call(node, 4, &request).coordinators.remove(0);
    assert_eq!((found.error_code, cluster.now_ms() - started_ms), (ErrorCode::COORDINATOR_NOT_AVAILABLE, 0));
}

/// librdkafka repeats FindCoordinator on the connection that it has, whatever the error is.
#[test]
fn a_cut_off_node_closes_a_connection_that_keeps_searching_for_a_coordinator() {
    let mut cluster = start_cluster();
    let node = NodeId(cluster.await_group_coordinator(NodeId(1)).0 % 3 + 1);
    cluster.isolate(node);
    cluster.advance_ms(3_000);
    let request = FindCoordinatorRequest { coordinator_keys: vec![GROUP.to_owned()], ..Default::default() };
    for pinned in [false, true] {
        let connection = new_connection(pinned);
        let closed_at = (0..20).position(|_| {
            let response = cluster.start_request_on(&connection, node, 4, &request);
            let outcome = cluster.run(response);
            cluster.advance_ms(500);
            matches!(outcome, Err(CloseReason::CutOff { response }) if !response.is_empty())
        });
        // The client of a pinned address has no other node.
        assert_eq!(closed_at, (!pinned).then_some(4));
    }
}
