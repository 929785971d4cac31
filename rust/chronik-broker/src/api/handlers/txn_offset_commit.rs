//! TxnOffsetCommit (key 28), versions 0-6.
//!
//! Stores offsets that take effect when the transaction commits. The group coordinator accepts them only
//! after the transaction coordinator has confirmed that the group's partition of `__consumer_offsets` belongs
//! to the transaction (KIP-890).
//!
//! If the transaction ends between that verification and the write, the offsets are not written and the error
//! is NOT_COORDINATOR. The client's retry is then verified again and gets the specific error. An unknown
//! topic gets UNKNOWN_TOPIC_OR_PARTITION and does not affect the other topics.
//!
//! Versions:
//!
//! - 2: leader epoch.
//! - 3: flexible; generation and member id.
//! - 4: TRANSACTION_ABORTABLE.
//! - 5: the request itself adds the group's partition to the transaction.
//! - 6: topic ids, GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH.
//!
//! Tests: tests/transactions.rs, tests/broker/test_producers.py.

use std::sync::Arc;

use chronik_coordinator::groups::{GroupCall, GroupReply, Groups, txn_commit_error_response};
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestTopic, TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use chronik_wire::types::PartitionKey;

use super::{Context, HandlerResult};
use crate::limits;
use crate::shard::coordinators::topics::InternalTopic;
use crate::shard::errors;
use crate::shard::produce::verification::TransactionCheck;
use crate::state::connection::CloseReason;
use crate::state::coordinators::VerifiedTransaction;

const ADDS_PARTITION_FROM: i16 = 5;

pub(crate) async fn handle(
    context: Context,
    request: TxnOffsetCommitRequest,
) -> HandlerResult<TxnOffsetCommitResponse> {
    let mut response = commit_offsets(&context, request).await?;
    for partition in
        response.iter_mut().flat_map(|response| &mut response.topics).flat_map(|topic| &mut topic.partitions)
    {
        partition.error_code =
            errors::downgrade_for_version(partition.error_code, ApiKey::TxnOffsetCommit, context.version);
    }
    Ok(response)
}

async fn commit_offsets(
    context: &Context,
    mut request: TxnOffsetCommitRequest,
) -> HandlerResult<TxnOffsetCommitResponse> {
    let count: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    if count > limits::REQUEST_PARTITIONS_MAX {
        return Err(CloseReason::TooManyItems("too many partitions in offset commit request"));
    }
    let group = request.group_id.clone();
    if let Some(response) = context.forward_if_pinned::<Groups, _>(&group, &request).await {
        return Ok(Some(response));
    }
    if group.is_empty() {
        return Ok(Some(txn_commit_error_response(&request, ErrorCode::INVALID_GROUP_ID)));
    }
    let topics = std::mem::take(&mut request.topics);
    let (known, mut response) = resolve_partitions(context, topics).await;
    request.topics = known;
    if request.topics.is_empty() {
        return Ok(Some(response));
    }
    let verified = verify_transaction(context, &request).await;
    let code = verified.err().unwrap_or(ErrorCode::NONE);
    let mut results = Vec::new();
    if let Ok(verified) = verified {
        let call = GroupCall::TxnOffsetCommit(request);
        match context.call_group_coordinator_verified(&group, call, verified).await {
            GroupReply::TxnOffsetCommit(coordinator_response) => {
                results.extend(coordinator_response.topics.into_iter().flat_map(|topic| topic.partitions));
            }
            _ => return Err(CloseReason::CannotRespond("unexpected response type from coordinator")),
        }
    }
    let mut results = results.into_iter().map(|partition| partition.error_code);
    for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        if partition.error_code == ErrorCode::NONE {
            // The coordinator returns its results in request order.
            partition.error_code = if code.is_error() {
                code
            } else {
                results.next().unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR)
            };
        }
    }
    Ok(Some(response))
}

/// Verifies that the group's offsets partition belongs to the transaction, or adds it from version 5. Returns
/// `None` if verification is disabled.
///
/// # Errors
/// This node is not the group's coordinator, the partition does not belong to the transaction, or the
/// transaction coordinator is unavailable.
async fn verify_transaction(
    context: &Context,
    request: &TxnOffsetCommitRequest,
) -> Result<Option<VerifiedTransaction>, ErrorCode> {
    let broker = &context.broker;
    let key = context
        .await_local_coordinator::<Groups>(&request.group_id)
        .await
        .map_err(|error| error.error_code())?;
    let adds_partitions = context.version >= ADDS_PARTITION_FROM;
    if !adds_partitions && !broker.transactions.is_enabled() {
        return Ok(None);
    }
    let (producer, epoch) = (request.producer_id, request.producer_epoch);
    let guard = broker
        .hosts
        .run_on_host(key, move |host| host.begin_transaction_verification(key, producer, epoch))
        .await;
    let guard = guard.map_err(|_| ErrorCode::NOT_COORDINATOR)?;
    let verified = Some(VerifiedTransaction { producer, epoch, guard });
    if guard.is_none() {
        return Ok(verified);
    }
    let check = TransactionCheck {
        transactional_id: request.transactional_id.clone(),
        producer_id: producer,
        producer_epoch: epoch,
        partitions: vec![offsets_partition(key)],
        adds_partitions,
    };
    let deadline_ms = context.gate_deadline_ms();
    let codes = broker.transactions.verify_partitions(&check, deadline_ms).await;
    match codes.first().copied().unwrap_or(ErrorCode::COORDINATOR_NOT_AVAILABLE) {
        ErrorCode::NONE => Ok(verified),
        // Use the older code for fencing. A producer can recover from it by aborting, whereas PRODUCER_FENCED
        // is fatal.
        ErrorCode::PRODUCER_FENCED => Err(ErrorCode::INVALID_PRODUCER_EPOCH),
        code => Err(code),
    }
}

fn offsets_partition(key: PartitionKey) -> (PartitionKey, Arc<str>) {
    (key, InternalTopic::ConsumerOffsets.name().into())
}

/// Looks up the requested partitions. Returns the existing ones for the coordinator, and a response in which
/// only the others have an error so far.
async fn resolve_partitions(
    context: &Context,
    topics: Vec<TxnOffsetCommitRequestTopic>,
) -> (Vec<TxnOffsetCommitRequestTopic>, TxnOffsetCommitResponse) {
    let requested: Vec<_> = topics
        .iter()
        .flat_map(|topic| {
            let name = topic.name_or_id(context.version);
            topic.partitions.iter().map(move |partition| (name.clone(), partition.partition_index))
        })
        .collect();
    let mut found = context.resolve_topics(&requested).await.into_iter();
    let mut response = TxnOffsetCommitResponse::default();
    let mut known = Vec::with_capacity(topics.len());
    for mut topic in topics {
        let mut topic_response = TxnOffsetCommitResponseTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: Vec::new(),
        };
        topic.partitions.retain(|partition| {
            let error_code = match found.next() {
                Some(Ok(found)) => {
                    topic.name = found.name.to_string();
                    ErrorCode::NONE
                }
                Some(Err(code)) => code,
                None => ErrorCode::UNKNOWN_SERVER_ERROR,
            };
            let partition_index = partition.partition_index;
            topic_response.partitions.push(TxnOffsetCommitResponsePartition { partition_index, error_code });
            error_code == ErrorCode::NONE
        });
        response.topics.push(topic_response);
        if !topic.partitions.is_empty() {
            known.push(topic);
        }
    }
    (known, response)
}
