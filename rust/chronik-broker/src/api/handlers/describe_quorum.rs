//! DescribeQuorum (key 55), versions 0-2.
//!
//! Describes the metadata Raft group under Kafka's name for its log, partition 0 of `__cluster_metadata`. Any
//! other partition gets UNKNOWN_TOPIC_OR_PARTITION. Any node accepts the request and forwards it to the
//! group's leader, because only the leader knows the progress of the other members. Offsets refer to the
//! metadata log. If no leader responds in time, the error is REQUEST_TIMED_OUT.
//!
//! Version 1 adds the replicas' timestamps. Version 2 adds error messages, directory ids and node endpoints.
//!
//! Tests: tests/administration/quorum.rs.

use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_replica::{FollowerProgress, Host, ReadView, Role};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_quorum::{
    DescribeQuorumRequest, DescribeQuorumResponse, Listener, Node, PartitionData, ReplicaState, TopicData,
};
use chronik_wire::types::{NodeId, Offset, PartitionKey, TopicId};

use super::{Context, HandlerResult};
use crate::state::runtime::timeout_at;

/// Kafka's topic name for the metadata log.
const METADATA_LOG: &str = "__cluster_metadata";
/// The listener name that the response reports for each voter.
const LISTENER: &str = "PLAINTEXT";
/// The DescribeQuorum version that is used to forward a request to the leader.
const FORWARD_VERSION: i16 = 2;
const UNKNOWN_TIME: i64 = -1;

pub(crate) async fn handle(
    context: Context,
    request: DescribeQuorumRequest,
) -> HandlerResult<DescribeQuorumResponse> {
    let is_metadata_log = |topic: &str, partition: i32| topic == METADATA_LOG && partition == 0;
    let mut requested =
        request.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |part| (topic, part)));
    if !requested.all(|(topic, partition)| is_metadata_log(&topic.topic_name, partition.partition_index)) {
        return Ok(Some(unknown_partition_response(&request)));
    }
    let deadline = context.metadata_gate_deadline();
    let mut view_changes = context.broker.node.view.subscribe();
    loop {
        view_changes.borrow_and_update();
        if let Some(response) = describe_from_leader(&context, &request, deadline.at_ms).await {
            return Ok(Some(response));
        }
        // The leader has changed or an election is in progress. Retry when the cluster view changes.
        // This wait has the shorter timeout, because the node may be partitioned.
        let changed =
            timeout_at(&*context.broker.runtime, deadline.if_silent_ms, view_changes.changed()).await;
        if context.connection.is_forwarded || !matches!(changed, Some(Ok(()))) {
            return Ok(Some(DescribeQuorumResponse {
                error_code: ErrorCode::REQUEST_TIMED_OUT,
                error_message: Some(
                    "The request timed out. The controller did not respond; retry the request.".to_owned(),
                ),
                ..DescribeQuorumResponse::default()
            }));
        }
    }
}

fn unknown_partition_response(request: &DescribeQuorumRequest) -> DescribeQuorumResponse {
    let partition = |index| PartitionData {
        partition_index: index,
        error_code: ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        error_message: Some(format!(
            "This server does not host this topic-partition. Only {METADATA_LOG}-0 has a quorum."
        )),
        ..PartitionData::default()
    };
    let topics = request.topics.iter().map(|topic| TopicData {
        topic_name: topic.topic_name.clone(),
        partitions: topic.partitions.iter().map(|requested| partition(requested.partition_index)).collect(),
    });
    DescribeQuorumResponse { topics: topics.collect(), ..DescribeQuorumResponse::default() }
}

/// Builds the response if this node is the leader, and otherwise forwards the request to the leader. Returns
/// `None` if no leader responds. A forwarded request is not forwarded again.
async fn describe_from_leader(
    context: &Context,
    request: &DescribeQuorumRequest,
    deadline_ms: u64,
) -> Option<DescribeQuorumResponse> {
    let broker = &context.broker;
    let leader = broker.controller.controller_node().await?;
    if leader != broker.node.config.node {
        if context.connection.is_forwarded {
            return None;
        }
        let response = context.forward_read(leader, FORWARD_VERSION, request, deadline_ms).await?;
        return Some(response).filter(|response| !response.error_code.is_error());
    }
    let quorum = broker.hosts.run_on_host(PartitionKey::META, QuorumState::read_if_leader).await.ok()??;
    Some(quorum.to_response(broker.node.image(), leader, broker.runtime.wall_ms()))
}

/// The state of the metadata Raft group, as seen by its leader.
struct QuorumState {
    view: ReadView,
    log_end: Offset,
    voters: Vec<NodeId>,
    /// The replication state and log end offset of every member other than the leader.
    members: Vec<(FollowerProgress, Option<Offset>)>,
}

impl QuorumState {
    fn read_if_leader(host: &mut Host) -> Option<QuorumState> {
        let view = host.view(PartitionKey::META).ok().filter(|view| view.role == Role::Leader)?;
        let replica = host.replica(PartitionKey::META)?;
        let voters = replica.membership().voters.iter().map(|member| member.node).collect();
        let log = replica.log();
        let members =
            view.followers.iter().map(|follower| (*follower, log.offset_after_index(follower.matched).ok()));
        Some(QuorumState { members: members.collect(), voters, log_end: log.log_end(), view: view.clone() })
    }

    fn to_response(&self, image: Arc<MetaImage>, leader: NodeId, wall_ms: i64) -> DescribeQuorumResponse {
        let directory = |node: NodeId| {
            image.brokers.get(&node).map_or(TopicId::ZERO, |broker| TopicId(broker.directory.0))
        };
        let timestamp_before = |ms: u64| wall_ms.saturating_sub(i64::try_from(ms).unwrap_or(i64::MAX));
        let leader_state = ReplicaState {
            replica_id: leader.0,
            replica_directory_id: directory(leader),
            log_end_offset: self.log_end.0,
            last_fetch_timestamp: wall_ms,
            last_caught_up_timestamp: wall_ms,
        };
        let member = |(follower, end): &(FollowerProgress, Option<Offset>)| ReplicaState {
            replica_id: follower.node.0,
            replica_directory_id: directory(follower.node),
            log_end_offset: end.unwrap_or(Offset::UNKNOWN).0,
            last_fetch_timestamp: follower
                .last_contact_and_lag_ms
                .map_or(UNKNOWN_TIME, |(since_contact_ms, _)| timestamp_before(since_contact_ms)),
            last_caught_up_timestamp: follower
                .last_contact_and_lag_ms
                .map_or(UNKNOWN_TIME, |(_, lag)| timestamp_before(lag)),
        };
        // Report a node that has lost its disk as an observer. Its old member is still a voter in the Raft
        // configuration, but can no longer vote.
        let is_voter = |state: &ReplicaState| {
            let node = NodeId(state.replica_id);
            let lost = image.brokers.contains_key(&node) && !image.is_eligible_voter(node);
            self.voters.contains(&node) && !lost
        };
        let mut states: Vec<ReplicaState> = self.members.iter().map(member).chain([leader_state]).collect();
        states.sort_by_key(|state| state.replica_id);
        let (current_voters, observers): (Vec<_>, Vec<_>) = states.into_iter().partition(is_voter);
        let nodes = current_voters.iter().filter_map(|voter| {
            let broker = image.brokers.get(&NodeId(voter.replica_id))?;
            let listener = Listener {
                name: LISTENER.to_owned(),
                host: broker.endpoint.host.clone(),
                port: broker.endpoint.port,
            };
            Some(Node { node_id: broker.id.0, listeners: vec![listener] })
        });
        let nodes = nodes.collect();
        let partition = PartitionData {
            leader_id: leader.0,
            leader_epoch: self.view.leader_epoch.0,
            high_watermark: self.view.high_watermark.0,
            current_voters,
            observers,
            ..PartitionData::default()
        };
        let topic = TopicData { topic_name: METADATA_LOG.to_owned(), partitions: vec![partition] };
        DescribeQuorumResponse { topics: vec![topic], nodes, ..DescribeQuorumResponse::default() }
    }
}
