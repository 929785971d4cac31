//! DeleteRecords (key 21), versions 0-2.
//!
//! The partition's leader passes the read gate to confirm its high watermark, and then proposes the new log
//! start offset. The response is sent once that entry is committed and applied. Offset -1 means the high
//! watermark, and an offset below the current log start changes nothing. On the pinned address, the request
//! is forwarded to the leader. The request waits while a backup takes its cut.
//!
//! Errors, per partition:
//!
//! - OFFSET_OUT_OF_RANGE: the offset is above the high watermark or below -1.
//! - UNKNOWN_TOPIC_OR_PARTITION: the partition does not exist.
//! - NOT_LEADER_OR_FOLLOWER: this node is not the leader.
//! - POLICY_VIOLATION: the topic's cleanup policy is `compact` without `delete`.
//! - INVALID_TOPIC_EXCEPTION: the topic is internal.
//! - REQUEST_TIMED_OUT: the timeout expired.
//!
//! Version 2 is flexible.
//!
//! Tests: tests/administration/records.rs.

use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_replica::{GateDeadline, GateError, GatePass, Host, ReplicaError, Role, Watch};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsPartitionResult, DeleteRecordsRequest, DeleteRecordsResponse,
    DeleteRecordsTopic, DeleteRecordsTopicResult,
};
use chronik_wire::types::{NodeId, Offset, PartitionKey};
use tokio::sync::oneshot;

use super::{Context, HandlerResult};
use crate::limits;
use crate::shard::internal_rpc::peer_calls::{Callee, Leader};
use crate::shard::internal_rpc::peer_requests::RequestOrigin;
use crate::shard::metadata::lookup::{PartitionLookupError, ResolvedPartition};
use crate::state::connection::CloseReason;
use crate::state::fences::subject::Subject;
use crate::state::hosts::HostReply;
use crate::state::runtime::{LocalFuture, timeout_at};

/// The requested offset that means "delete up to the high watermark".
const HIGH_WATERMARK: i64 = -1;
/// The DeleteRecords version that is used to forward a request to the leader.
const FORWARD_VERSION: i16 = 2;

pub(crate) async fn handle(
    mut context: Context,
    request: DeleteRecordsRequest,
) -> HandlerResult<DeleteRecordsResponse> {
    let count: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    if count > limits::REQUEST_PARTITIONS_MAX {
        return Err(CloseReason::TooManyItems("too many partitions in DeleteRecords request"));
    }
    context.broker.node.backup_pause.wait_until_over().await;
    // The wait for a backup does not count toward the request's timeouts.
    context.arrived_ms = context.broker.runtime.now_ms();
    let deadline_ms = context.deadline_ms(request.timeout_ms.max(limits::QUORUM_WAIT_MS_MIN));
    let requested: Vec<_> = request
        .topics
        .iter()
        .flat_map(|topic| {
            let name = |requested: &DeleteRecordsPartition| {
                (TopicNameOrId::Name(topic.name.clone()), requested.partition_index)
            };
            topic.partitions.iter().map(name)
        })
        .collect();
    let offsets: Vec<i64> = request
        .topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|requested| requested.offset))
        .collect();
    // Start all partitions before awaiting any, so that they proceed concurrently.
    let started = context.broker.lookup.resolve_partitions(
        context.gate_deadline_ms(),
        &requested,
        |index, image, target| {
            let offset = offsets.get(index).copied().unwrap_or(HIGH_WATERMARK);
            start_deletion(&context, image, &target, offset, deadline_ms)
        },
    );
    let mut proposed = Vec::with_capacity(count);
    for started in started.await {
        proposed.push(match started {
            Ok(step) => propose_deletion(&context, step, deadline_ms).await,
            Err(PartitionLookupError::Unknown(code)) => Err(code),
            Err(PartitionLookupError::Unconfirmed) => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        });
    }
    let mut proposed = proposed.into_iter();
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for requested in topic.partitions {
            let result = match proposed.next().unwrap_or(Err(ErrorCode::UNKNOWN_SERVER_ERROR)) {
                Ok(proposed) => wait_for_deletion(&context, proposed, deadline_ms).await,
                Err(code) => Err(code),
            };
            partitions.push(DeleteRecordsPartitionResult {
                partition_index: requested.partition_index,
                low_watermark: result.as_ref().map_or(Offset::UNKNOWN.0, |log_start| log_start.0),
                error_code: result.err().unwrap_or(ErrorCode::NONE),
            });
        }
        topics.push(DeleteRecordsTopicResult { name: topic.name, partitions });
    }
    Ok(Some(DeleteRecordsResponse { throttle_time_ms: 0, topics }))
}

type PendingGate = HostReply<oneshot::Receiver<Result<GatePass, GateError>>>;

/// The deletion in one partition, before the new log start offset is proposed.
enum StartedDeletion {
    /// Waiting at the local replica's read gate, with the requested offset.
    Local(PartitionKey, i64, PendingGate),
    /// Forwarded to the leader for a client of the pinned address.
    Forwarded(LocalFuture<Option<DeleteRecordsResponse>>),
    Rejected(ErrorCode),
}

/// The deletion in one partition, after the new log start offset was proposed locally or the request was
/// forwarded.
enum ProposedDeletion {
    Local(PartitionKey, Offset),
    Forwarded(LocalFuture<Option<DeleteRecordsResponse>>),
}

fn start_deletion(
    context: &Context,
    image: &Arc<MetaImage>,
    target: &ResolvedPartition,
    offset: i64,
    deadline_ms: u64,
) -> StartedDeletion {
    let (broker, key) = (&context.broker, target.key);
    if target.topic.is_internal() {
        return StartedDeletion::Rejected(ErrorCode::INVALID_TOPIC_EXCEPTION);
    }
    let cleanup = broker.topic_configs.get(image, &target.topic, &broker.node.config).cleanup;
    if cleanup.compact && !cleanup.delete {
        return StartedDeletion::Rejected(ErrorCode::POLICY_VIOLATION);
    }
    if offset < HIGH_WATERMARK {
        return StartedDeletion::Rejected(ErrorCode::OFFSET_OUT_OF_RANGE);
    }
    let should_forward_to = |leader: &NodeId| context.connection.pinned && *leader != broker.node.config.node;
    if let Some(leader) = broker
        .node
        .with_cluster_view(|view| view.live_leader(key))
        .map(|(leader, _)| leader)
        .filter(should_forward_to)
    {
        let remaining_ms = deadline_ms.saturating_sub(broker.runtime.now_ms());
        let request = (FORWARD_VERSION, &single_partition_request(target, offset, remaining_ms));
        let leader = Callee::Leader(Leader::of(key, leader), context.connection.requester.clone());
        let response = broker.peers.call(leader, RequestOrigin::default(), request, deadline_ms);
        return StartedDeletion::Forwarded(Box::pin(response));
    }
    let gate_ms = deadline_ms.min(context.gate_deadline_ms());
    StartedDeletion::Local(
        key,
        offset,
        broker.hosts.run_on_host(key, move |host| host.enter_gate(key, gate_ms)),
    )
}

/// Builds the request that forwards one partition to its leader.
fn single_partition_request(
    target: &ResolvedPartition,
    offset: i64,
    remaining_ms: u64,
) -> DeleteRecordsRequest {
    let partition = DeleteRecordsPartition { partition_index: target.key.partition.0, offset };
    DeleteRecordsRequest {
        topics: vec![DeleteRecordsTopic { name: target.topic.name.to_string(), partitions: vec![partition] }],
        timeout_ms: i32::try_from(remaining_ms).unwrap_or(i32::MAX),
    }
}

async fn propose_deletion(
    context: &Context,
    started: StartedDeletion,
    deadline_ms: u64,
) -> Result<ProposedDeletion, ErrorCode> {
    let not_leader = ErrorCode::NOT_LEADER_OR_FOLLOWER;
    match started {
        StartedDeletion::Rejected(code) => Err(code),
        StartedDeletion::Forwarded(sent) => Ok(ProposedDeletion::Forwarded(sent)),
        StartedDeletion::Local(key, offset, gate) => {
            // A replica that cannot pass the read gate may have a stale high watermark, so it must not
            // validate the offset.
            let pass =
                gate.await.map_err(|_| not_leader)?.await.map_err(|_| not_leader)?.map_err(|_| not_leader)?;
            let deadline = GateDeadline::at(deadline_ms.min(context.gate_deadline_ms()));
            context.broker.hosts.await_acknowledged(key, pass, deadline).await.map_err(|_| not_leader)?;
            // A late request for the high watermark would delete later records.
            let moved = context.broker.node.fences.run_on_replica(
                (&context.broker.hosts, key),
                &context.connection.requester,
                Subject::LogStart.into(),
                move |host| move_log_start(host, key, offset),
            );
            let new_start = moved.await.ok_or(not_leader)?.map_err(|error| to_error_code(&error))?;
            Ok(ProposedDeletion::Local(key, new_start))
        }
    }
}

fn move_log_start(host: &mut Host, key: PartitionKey, offset: i64) -> Result<Offset, ReplicaError> {
    let new_start = if offset == HIGH_WATERMARK { host.view(key)?.high_watermark } else { Offset(offset) };
    host.move_log_start(key, new_start).map(|()| new_start)
}

fn to_error_code(error: &ReplicaError) -> ErrorCode {
    match error {
        ReplicaError::LogStartAboveEnd { .. } => ErrorCode::OFFSET_OUT_OF_RANGE,
        ReplicaError::Stopped { .. } => ErrorCode::KAFKA_STORAGE_ERROR,
        _ => ErrorCode::NOT_LEADER_OR_FOLLOWER,
    }
}

/// Waits until the log start offset has reached the proposed value, and returns the log start offset.
async fn wait_for_deletion(
    context: &Context,
    proposed: ProposedDeletion,
    deadline_ms: u64,
) -> Result<Offset, ErrorCode> {
    let broker = &context.broker;
    let (key, new_start) = match proposed {
        ProposedDeletion::Local(key, new_start) => (key, new_start),
        ProposedDeletion::Forwarded(response) => return low_watermark_from_response(response.await),
    };
    let mut watch = Watch::new(&broker.node.statuses);
    watch.add(key);
    loop {
        let view = broker.hosts.run_on_host(key, move |host| host.view(key)).await;
        let view =
            view.map_err(|_| ErrorCode::NOT_LEADER_OR_FOLLOWER)?.map_err(|error| to_error_code(&error))?;
        if view.log_start >= new_start {
            return Ok(view.log_start);
        }
        if view.role != Role::Leader {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        let woken = timeout_at(&*broker.runtime, deadline_ms, watch.wait_for_changes()).await;
        woken.ok_or(ErrorCode::REQUEST_TIMED_OUT)?;
    }
}

fn low_watermark_from_response(response: Option<DeleteRecordsResponse>) -> Result<Offset, ErrorCode> {
    let response = response.ok_or(ErrorCode::REQUEST_TIMED_OUT)?;
    let mut partitions = response.topics.into_iter().flat_map(|topic| topic.partitions);
    let partition = partitions.next().ok_or(ErrorCode::UNKNOWN_SERVER_ERROR)?;
    if partition.error_code.is_error() {
        return Err(partition.error_code);
    }
    Ok(Offset(partition.low_watermark))
}
