//! OffsetForLeaderEpoch (key 23), versions 2-4.
//!
//! Any replica serves the request after passing the read gate. It returns the largest epoch that is not above
//! the requested one, and that epoch's end offset. Only applied entries are considered.
//!
//! A request that names the current leader epoch is meant for that leader, and fails as soon as this node is cut off. The
//! consumer does not fetch the partition until it has a response, even if it learns of a new leader meanwhile.
//!
//! Version 2 adds the client's current leader epoch, version 3 adds the replica id, and version 4 is
//! flexible.
//!
//! Not supported: requests from replicas, because replication uses Raft instead of this API.
//!
//! Tests: tests/offset_queries.rs, tests/multi_partition.rs.

use chronik_replica::{GateDeadline, GateError, GatePass, Host, Index};
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderPartition,
    OffsetForLeaderTopic, OffsetForLeaderTopicResult,
};
use chronik_wire::types::{LeaderEpoch, PartitionKey};
use tokio::sync::oneshot;

use super::{Context, HandlerResult};
use crate::limits;
use crate::shard::errors;
use crate::shard::metadata::lookup::PartitionLookupError;
use crate::state::connection::CloseReason;
use crate::state::hosts::HostReply;

pub(crate) async fn handle(
    context: Context,
    request: OffsetForLeaderEpochRequest,
) -> HandlerResult<OffsetForLeaderEpochResponse> {
    let count: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    if count > limits::REQUEST_PARTITIONS_MAX {
        return Err(CloseReason::TooManyItems("too many partitions in OffsetForLeaderEpoch request"));
    }
    let mut partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
    let names_epoch = partitions.any(|requested| requested.current_leader_epoch != LeaderEpoch::NONE.0);
    let deadline = match names_epoch && context.can_move() {
        true => context.fetch_gate_deadline(0),
        false => GateDeadline::at(context.gate_deadline_ms()),
    };
    context.serve_or_forward(request, |context, request| serve(context, request, deadline)).await
}

async fn serve(
    context: Context,
    request: OffsetForLeaderEpochRequest,
    deadline: GateDeadline,
) -> OffsetForLeaderEpochResponse {
    let ticket = context.broker.node.statuses.ticket();
    let name = |topic: &OffsetForLeaderTopic| TopicNameOrId::Name(topic.topic.clone());
    let requested: Vec<_> = request
        .topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(move |requested| (name(topic), requested.partition)))
        .collect();
    // Enter all read gates before awaiting any, so that they proceed concurrently.
    let gates =
        context.broker.lookup.resolve_partitions(deadline.if_silent_ms, &requested, |_, _, target| {
            let key = target.key;
            (
                key,
                context
                    .broker
                    .hosts
                    .run_on_host(key, move |host| host.enter_gate_with_ticket(key, ticket, deadline)),
            )
        });
    let mut gates = gates.await.into_iter();
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for requested in topic.partitions {
            let result = match gates.next() {
                Some(Ok(gate)) => read_after_gate(&context, gate, &requested).await,
                Some(Err(PartitionLookupError::Unknown(code))) => Err(code),
                Some(Err(PartitionLookupError::Unconfirmed)) => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
                None => Err(ErrorCode::UNKNOWN_SERVER_ERROR),
            };
            partitions.push(match result {
                Ok((epoch, end_offset)) => EpochEndOffset {
                    partition: requested.partition,
                    error_code: ErrorCode::NONE,
                    leader_epoch: epoch,
                    end_offset,
                },
                Err(code) => {
                    context.broker.node.counters.count_partition_error(code);
                    EpochEndOffset {
                        partition: requested.partition,
                        error_code: code,
                        leader_epoch: -1,
                        end_offset: -1,
                    }
                }
            });
        }
        topics.push(OffsetForLeaderTopicResult { topic: topic.topic, partitions });
    }
    OffsetForLeaderEpochResponse { throttle_time_ms: 0, topics }
}

type PendingGate = HostReply<oneshot::Receiver<Result<GatePass, GateError>>>;

async fn read_after_gate(
    context: &Context,
    (key, gate): (PartitionKey, PendingGate),
    requested: &OffsetForLeaderPartition,
) -> Result<(i32, i64), ErrorCode> {
    let not_hosted = ErrorCode::NOT_LEADER_OR_FOLLOWER;
    let gate = gate.await.map_err(|_| not_hosted)?;
    let gate_index = gate
        .await
        .map_err(|_| not_hosted)?
        .map_err(|error| {
            errors::from_gate_error(
                error.kind,
                (ApiKey::OffsetForLeaderEpoch, context.version),
                context.retry_for(key),
            )
        })?
        .index;
    let requested = requested.clone();
    context
        .broker
        .logs
        .read(key, move |host| {
            find_epoch_end(host, (key, gate_index), requested.current_leader_epoch, requested.leader_epoch)
        })
        .await
        .map_err(|_| not_hosted)?
}

/// Returns the epoch and its end offset, or -1 for both if the requested epoch is -1 or newer than the
/// current one.
fn find_epoch_end(
    host: &Host,
    (key, gate_index): (PartitionKey, Index),
    client_epoch: i32,
    epoch: i32,
) -> Result<(i32, i64), ErrorCode> {
    let view = host.view(key).map_err(|error| errors::from_replica_error(&error))?;
    errors::check_gate_index_applied(gate_index, &view)?;
    errors::check_leader_epoch(client_epoch, view.leader_epoch)?;
    if epoch > view.leader_epoch.0 {
        return Ok((-1, -1));
    }
    let end =
        host.epoch_end_offset(key, LeaderEpoch(epoch)).map_err(|error| errors::from_read_error(&error))?;
    // `end` is `None` if the epoch is negative or the replica has not applied any entry.
    let fallback = if epoch == -1 { (-1, -1) } else { (epoch, view.log_start.0) };
    Ok(end.map_or(fallback, |end| (end.epoch.0, end.end_offset.0)))
}
