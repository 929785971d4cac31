//! DescribeProducers (key 61), version 0.
//!
//! Any replica returns a partition's producers from its applied state, after passing the read gate. The gate
//! ensures that an operator who wants to abort a hanging transaction is not shown a transaction that has
//! already ended. A node that has no replica, or cannot confirm that its replica is up to date, responds with
//! NOT_LEADER_OR_FOLLOWER.
//!
//! Tests: tests/transactions.rs.

use chronik_replica::{GateDeadline, GateError, GatePass, Host, Index};
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, PartitionResponse, ProducerState, TopicRequest,
    TopicResponse,
};
use chronik_wire::types::PartitionKey;
use tokio::sync::oneshot;

use super::{Context, HandlerResult};
use crate::api::response_items::ResponseItems;
use crate::limits;
use crate::shard::errors;
use crate::shard::metadata::lookup::PartitionLookupError;
use crate::shard::metadata::topics::missing_topic_error;
use crate::state::connection::CloseReason;
use crate::state::hosts::HostReply;

pub(crate) async fn handle(
    context: Context,
    request: DescribeProducersRequest,
) -> HandlerResult<DescribeProducersResponse> {
    let count: usize = request.topics.iter().map(|topic| topic.partition_indexes.len()).sum();
    if count > limits::REQUEST_PARTITIONS_MAX {
        return Err(CloseReason::TooManyItems("too many partitions in DescribeProducers request"));
    }
    context.serve_or_forward(request, serve).await
}

async fn serve(context: Context, request: DescribeProducersRequest) -> DescribeProducersResponse {
    let deadline_ms = context.gate_deadline_ms();
    let topic_partitions = |topic: &TopicRequest| {
        let name = TopicNameOrId::Name(topic.name.clone());
        topic.partition_indexes.iter().map(move |partition| (name.clone(), *partition)).collect::<Vec<_>>()
    };
    let requested: Vec<_> = request.topics.iter().flat_map(topic_partitions).collect();
    // Enter all read gates before awaiting any, so that they proceed concurrently.
    let gates = context.broker.lookup.resolve_partitions(deadline_ms, &requested, |_, _, target| {
        let key = target.key;
        (key, context.broker.hosts.run_on_host(key, move |host| host.enter_gate(key, deadline_ms)))
    });
    let mut gates = gates.await.into_iter();
    let (mut items, mut is_too_large) = (ResponseItems::new(&context, requested.len()), false);
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
        for partition in topic.partition_indexes {
            let found = match gates.next() {
                _ if is_too_large => Err(ErrorCode::POLICY_VIOLATION),
                Some(Ok(gate)) => read_after_gate(&context, gate).await,
                Some(Err(PartitionLookupError::Unknown(_))) => Err(missing_topic_error(&topic.name)),
                Some(Err(PartitionLookupError::Unconfirmed)) | None => Err(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            };
            let found = found.and_then(|producers| {
                items.admit(producers).map_err(|_| {
                    is_too_large = true;
                    ErrorCode::POLICY_VIOLATION
                })
            });
            partitions.push(to_partition_response(&context, partition, found));
        }
        topics.push(TopicResponse { name: topic.name, partitions });
    }
    DescribeProducersResponse { throttle_time_ms: 0, topics }
}

type PendingGate = HostReply<oneshot::Receiver<Result<GatePass, GateError>>>;

async fn read_after_gate(
    context: &Context,
    (key, gate): (PartitionKey, PendingGate),
) -> Result<Vec<ProducerState>, ErrorCode> {
    let not_hosted = ErrorCode::NOT_LEADER_OR_FOLLOWER;
    let gate = gate.await.map_err(|_| not_hosted)?;
    let hosts = &context.broker.hosts;
    let to_code = |kind| {
        errors::from_gate_error(kind, (ApiKey::DescribeProducers, context.version), context.retry_for(key))
    };
    let pass = gate.await.map_err(|_| not_hosted)?.map_err(|error| to_code(error.kind))?;
    let deadline = GateDeadline::at(context.gate_deadline_ms());
    let pass = hosts.await_acknowledged(key, pass, deadline).await.map_err(to_code)?;
    hosts.run_on_host(key, move |host| read_producers(host, key, pass.index)).await.map_err(|_| not_hosted)?
}

fn read_producers(
    host: &Host,
    key: PartitionKey,
    gate_index: Index,
) -> Result<Vec<ProducerState>, ErrorCode> {
    let view = host.view(key).map_err(|error| errors::from_replica_error(&error))?;
    errors::check_gate_index_applied(gate_index, &view)?;
    let producers = host.producers(key).map_err(|error| errors::from_read_error(&error))?;
    let to_wire = |state: chronik_replica::ProducerState| ProducerState {
        producer_id: state.producer,
        producer_epoch: i32::from(state.epoch),
        last_sequence: state.last_sequence.unwrap_or(-1),
        last_timestamp: state.last_timestamp_ms,
        coordinator_epoch: state.coordinator_epoch.unwrap_or(-1),
        current_txn_start_offset: state.open_transaction_start.map_or(-1, |offset| offset.0),
    };
    Ok(producers.into_iter().map(to_wire).collect())
}

fn to_partition_response(
    context: &Context,
    partition: i32,
    found: Result<Vec<ProducerState>, ErrorCode>,
) -> PartitionResponse {
    let error_code = *found.as_ref().err().unwrap_or(&ErrorCode::NONE);
    if error_code != ErrorCode::NONE {
        context.broker.node.counters.count_partition_error(error_code);
    }
    PartitionResponse {
        partition_index: partition,
        error_code,
        error_message: None,
        active_producers: found.unwrap_or_default(),
    }
}
