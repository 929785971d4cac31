//! The states of a Produce request's batches between validation and the response.

use chronik_replica::{AppendCondition, AppendReceiver, AppendRequest, Host, VerificationGuard};
use chronik_wire::batch::BatchHeader;
use chronik_wire::messages::produce::PartitionProduceResponse;
use chronik_wire::types::PartitionKey;

use crate::shard::metadata::lookup::ResolvedPartition;
use crate::shard::produce::forwarded::ForwardedProduce;
use crate::shard::produce::record_rules::BatchRejection;
use crate::state::hosts::HostReply;

/// The state of one partition's batch after the handler has validated and submitted it.
pub(crate) enum PendingBatch {
    /// Forwarded to the leader for a client of the pinned address.
    Forwarded(ResolvedPartition, ForwardedProduce),
    /// Submitted to the local replica. `append_time_ms` is the broker's timestamp if the topic uses
    /// `LogAppendTime`, and -1 otherwise.
    Appending {
        target: ResolvedPartition,
        reply: HostReply<AppendStart>,
        records_and_bytes: (usize, usize),
        append_time_ms: i64,
    },
    /// Rejected without being appended.
    Rejected(BatchRejection),
    /// Completed before the request has submitted all its batches.
    Finished(Box<PartitionProduceResponse>),
}

/// A replica's immediate reply to a submitted batch.
pub(crate) enum AppendStart {
    /// The append has been submitted, and the receiver delivers its outcome.
    Appending(AppendReceiver),
    /// The batch would open a transaction in the partition, so it must first be verified with the transaction
    /// coordinator. The replica returns the batch without appending it.
    Unverified(Box<AppendRequest>, PendingVerification),
    /// The batch comes from another node, and its fence shows that it is late.
    Late,
}

/// The producer of a batch that needs verification, and the guard with which the batch is appended
/// afterwards.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PendingVerification {
    pub(crate) producer: i64,
    pub(crate) epoch: i16,
    pub(crate) guard: VerificationGuard,
}

/// Submits a transactional batch if its transaction is already open in the partition, or if the replica is
/// not the leader and will reject it. Otherwise returns the batch with a verification guard.
pub(crate) fn start_transactional_append(
    host: &mut Host,
    key: PartitionKey,
    request: AppendRequest,
    header: &BatchHeader,
) -> AppendStart {
    let (producer, epoch) = (header.producer_id, header.producer_epoch);
    match host.begin_transaction_verification(key, producer, epoch) {
        Some(guard) => {
            AppendStart::Unverified(Box::new(request), PendingVerification { producer, epoch, guard })
        }
        None => {
            let condition = AppendCondition::Verified { guard: None, requires_sequence_zero: false };
            AppendStart::Appending(host.submit(key, AppendRequest { condition, ..request }))
        }
    }
}
