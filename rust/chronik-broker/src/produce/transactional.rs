//! Batches of transactions on their way into partitions: appended where their transaction is open, else verified first.
//!
//! Works on the batches of one Produce while its connection's turn lasts, so that nothing of the same producer
//! overtakes a batch that waits for its coordinator's word.

use std::sync::Arc;

use bytes::BytesMut;
use chronik_replica::Acks;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::PartitionKey;

use crate::counters::count;
use crate::errors;
use crate::hosts::HostReply;
use crate::produce::pending::{AppendStart, PendingBatch, PendingVerification};
use crate::produce::record_rules::BatchRejection;
use crate::produce::verification::{ProduceTransaction, TransactionCheck};
use crate::request::Context;

/// A batch that waits for the coordinator's word.
struct UnverifiedBatch {
    index: usize,
    key: PartitionKey,
    topic: Arc<str>,
    batch: BytesMut,
    unverified: PendingVerification,
}

/// Has the coordinator asked about every batch that would open a transaction, with one question, and appends those
/// that it does not object to.
pub(crate) async fn verify_and_append(
    transaction: &ProduceTransaction,
    context: &Context,
    pending: &mut [PendingBatch],
    acks: Acks,
    deadline_ms: u64,
) {
    let waiting = take_unverified(pending).await;
    let Some(first) = waiting.first().map(|waiting| waiting.unverified) else { return };
    let has_same_producer = |waiting: &UnverifiedBatch| {
        (waiting.unverified.producer, waiting.unverified.epoch) == (first.producer, first.epoch)
    };
    let (to_verify, other_producers): (Vec<_>, Vec<_>) = waiting.into_iter().partition(has_same_producer);
    for mismatched in other_producers {
        // A transaction has one producer.
        reject_batch(pending, mismatched.index, ErrorCode::INVALID_PRODUCER_ID_MAPPING, None);
    }
    let check = TransactionCheck {
        transactional_id: transaction.id.clone(),
        producer_id: first.producer,
        producer_epoch: first.epoch,
        partitions: to_verify.iter().map(|waiting| (waiting.key, Arc::clone(&waiting.topic))).collect(),
        adds_partitions: transaction.adds_partitions,
    };
    count(&context.broker.node.counters.transactions_verified);
    let mut codes = context.broker.transactions.verify(&check, deadline_ms).await.into_iter();
    for UnverifiedBatch { index, key, batch, unverified, .. } in to_verify {
        match codes.next().unwrap_or(ErrorCode::COORDINATOR_NOT_AVAILABLE) {
            ErrorCode::NONE => {
                // Only transactions of version 2 add their partitions by writing to them.
                let (guard, from_zero) = (Some(unverified.guard), transaction.adds_partitions);
                let started = context.broker.hosts.with(key, move |host| {
                    AppendStart::Appending(host.append_verified(
                        key,
                        batch,
                        acks,
                        deadline_ms,
                        guard,
                        from_zero,
                    ))
                });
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

/// The batches that came back from their replicas; the answers of the others stay where they are.
async fn take_unverified(pending: &mut [PendingBatch]) -> Vec<UnverifiedBatch> {
    let mut waiting = Vec::new();
    for (index, batch_state) in pending.iter_mut().enumerate() {
        let PendingBatch::Appending { target, reply, .. } = batch_state else { continue };
        let started = std::mem::replace(reply, HostReply::Local(None)).await;
        match started {
            Ok(AppendStart::Unverified(batch, unverified)) => {
                let (key, topic) = (target.key, Arc::clone(&target.topic.name));
                waiting.push(UnverifiedBatch { index, key, topic, batch, unverified });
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
