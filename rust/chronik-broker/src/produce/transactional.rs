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
use crate::produce::pending::{Begun, Pending, Unverified};
use crate::produce::record_rules::BatchRejection;
use crate::produce::verification::{ProducedTransaction, TransactionCheck};
use crate::request::Context;

/// A batch that waits for the coordinator's word.
struct Waiting {
    index: usize,
    key: PartitionKey,
    topic: Arc<str>,
    batch: BytesMut,
    unverified: Unverified,
}

/// Has the coordinator asked about every batch that would open a transaction, with one question, and appends those
/// that it does not object to.
pub(crate) async fn verify(
    transaction: &ProducedTransaction,
    context: &Context,
    pending: &mut [Pending],
    acks: Acks,
    deadline_ms: u64,
) {
    let waiting = take_unverified(pending).await;
    let Some(first) = waiting.first().map(|waiting| waiting.unverified) else { return };
    let of_one = |waiting: &Waiting| {
        (waiting.unverified.producer, waiting.unverified.epoch) == (first.producer, first.epoch)
    };
    let (to_verify, other_producers): (Vec<_>, Vec<_>) = waiting.into_iter().partition(of_one);
    for mismatched in other_producers {
        // A transaction has one producer.
        reject_batch(pending, mismatched.index, ErrorCode::INVALID_PRODUCER_ID_MAPPING, None);
    }
    let check = TransactionCheck {
        transactional_id: transaction.id.clone(),
        producer_id: first.producer,
        producer_epoch: first.epoch,
        partitions: to_verify.iter().map(|waiting| (waiting.key, Arc::clone(&waiting.topic))).collect(),
        adds: transaction.adds,
    };
    count(&context.broker.node.counters.transactions_verified);
    let mut codes = context.broker.transactions.verify(&check, deadline_ms).await.into_iter();
    for Waiting { index, key, batch, unverified, .. } in to_verify {
        match codes.next().unwrap_or(ErrorCode::COORDINATOR_NOT_AVAILABLE) {
            ErrorCode::NONE => {
                // Only transactions of version 2 add their partitions by writing to them.
                let (guard, from_zero) = (Some(unverified.guard), transaction.adds);
                let begun = context.broker.hosts.with(key, move |host| {
                    Begun::Appending(host.append_verified(key, batch, acks, deadline_ms, guard, from_zero))
                });
                if let Some(Pending::Appending { reply, .. }) = pending.get_mut(index) {
                    *reply = begun;
                }
            }
            code => reject_batch(pending, index, errors::verification(code, context.version), Some(code)),
        }
    }
}

/// The batches that came back from their replicas; the answers of the others stay where they are.
async fn take_unverified(pending: &mut [Pending]) -> Vec<Waiting> {
    let mut waiting = Vec::new();
    for (index, step) in pending.iter_mut().enumerate() {
        let Pending::Appending { target, reply, .. } = step else { continue };
        let begun = std::mem::replace(reply, HostReply::Here(None)).await;
        match begun {
            Ok(Begun::Unverified(batch, unverified)) => {
                let (key, topic) = (target.key, Arc::clone(&target.topic.name));
                waiting.push(Waiting { index, key, topic, batch, unverified });
            }
            begun => *reply = HostReply::Here(begun.ok()),
        }
    }
    waiting
}

fn reject_batch(pending: &mut [Pending], index: usize, code: ErrorCode, cause: Option<ErrorCode>) {
    let message = cause.map(|cause| match code {
        ErrorCode::INVALID_TXN_STATE | ErrorCode::TRANSACTION_ABORTABLE => {
            "Partition was not added to the transaction".to_owned()
        }
        _ => format!(
            "Unable to verify the partition has been added to the transaction. Underlying error: {cause}"
        ),
    });
    if let Some(step) = pending.get_mut(index) {
        *step = Pending::Rejected(BatchRejection { message, ..code.into() });
    }
}
