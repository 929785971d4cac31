//! Verifies and appends the batches of a Produce request that would open a transaction in their partition.
//! See `verification` for the protocol.
//!
//! This runs while the request holds its connection's write order lock, so a later batch of the same producer
//! cannot overtake a batch that is waiting for the transaction coordinator.

use std::sync::Arc;

use chronik_replica::{AppendCondition, AppendRequest};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::PartitionKey;

use crate::api::request::Context;
use crate::shard::errors;
use crate::shard::produce::pending::{AppendStart, PendingBatch, PendingVerification};
use crate::shard::produce::record_rules::BatchRejection;
use crate::shard::produce::verification::{ProduceTransaction, TransactionCheck};
use crate::state::counters::increment;
use crate::state::hosts::HostReply;

/// A batch that is waiting for verification by the transaction coordinator.
struct UnverifiedBatch {
    /// The batch's position in the request's list of pending batches.
    index: usize,
    key: PartitionKey,
    topic: Arc<str>,
    request: Box<AppendRequest>,
    unverified: PendingVerification,
}

/// Sends one request to the transaction coordinator to verify all batches that would open a transaction.
/// Appends the batches that pass, and rejects the others.
pub(crate) async fn verify_and_append(
    transaction: &ProduceTransaction,
    context: &Context,
    pending: &mut [PendingBatch],
    deadline_ms: u64,
) {
    let waiting = take_unverified(pending).await;
    let Some(first) = waiting.first().map(|waiting| waiting.unverified) else { return };
    let has_same_producer = |waiting: &UnverifiedBatch| {
        (waiting.unverified.producer, waiting.unverified.epoch) == (first.producer, first.epoch)
    };
    let (to_verify, other_producers): (Vec<_>, Vec<_>) = waiting.into_iter().partition(has_same_producer);
    for mismatched in other_producers {
        // All batches of a transaction must have the same producer id and epoch.
        reject_batch(pending, mismatched.index, ErrorCode::INVALID_PRODUCER_ID_MAPPING, None);
    }
    let check = TransactionCheck {
        transactional_id: transaction.id.clone(),
        producer_id: first.producer,
        producer_epoch: first.epoch,
        partitions: to_verify.iter().map(|waiting| (waiting.key, Arc::clone(&waiting.topic))).collect(),
        adds_partitions: transaction.adds_partitions,
    };
    increment(&context.broker.node.counters.transactions_verified);
    let mut codes = context.broker.transactions.verify_partitions(&check, deadline_ms).await.into_iter();
    for UnverifiedBatch { index, key, request, unverified, .. } in to_verify {
        match codes.next().unwrap_or(ErrorCode::COORDINATOR_NOT_AVAILABLE) {
            ErrorCode::NONE => {
                // A request that adds its own partitions uses transaction version 2, in which the first
                // sequence number must be 0.
                let condition = AppendCondition::Verified {
                    guard: Some(unverified.guard),
                    requires_sequence_zero: transaction.adds_partitions,
                };
                let request = AppendRequest { condition, ..*request };
                let started = context
                    .broker
                    .hosts
                    .run_on_host(key, move |host| AppendStart::Appending(host.submit(key, request)));
                if let Some(PendingBatch::Appending { reply, .. }) = pending.get_mut(index) {
                    *reply = started;
                }
            }
            code => reject_batch(
                pending,
                index,
                errors::from_verification_error(code, context.version),
                Some(code),
            ),
        }
    }
}

/// Awaits the replicas' immediate replies and returns the batches that need verification. The other replies
/// are put back into `pending`.
async fn take_unverified(pending: &mut [PendingBatch]) -> Vec<UnverifiedBatch> {
    let mut waiting = Vec::new();
    for (index, batch_state) in pending.iter_mut().enumerate() {
        let PendingBatch::Appending { target, reply, .. } = batch_state else { continue };
        let started = std::mem::replace(reply, HostReply::Local(None)).await;
        match started {
            Ok(AppendStart::Unverified(request, unverified)) => {
                let (key, topic) = (target.key, Arc::clone(&target.topic.name));
                waiting.push(UnverifiedBatch { index, key, topic, request, unverified });
            }
            started => *reply = HostReply::Local(started.ok()),
        }
    }
    waiting
}

fn reject_batch(pending: &mut [PendingBatch], index: usize, code: ErrorCode, cause: Option<ErrorCode>) {
    let message = cause.map(|cause| match code {
        ErrorCode::INVALID_TXN_STATE | ErrorCode::TRANSACTION_ABORTABLE => {
            "Partition was not added to the transaction".to_owned()
        }
        _ => format!(
            "Unable to verify the partition has been added to the transaction. Underlying error: {cause}"
        ),
    });
    if let Some(batch_state) = pending.get_mut(index) {
        *batch_state = PendingBatch::Rejected(BatchRejection { message, ..code.into() });
    }
}
