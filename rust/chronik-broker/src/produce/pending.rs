//! Where the batches of one Produce stand on their way into their partitions.

use bytes::BytesMut;
use chronik_replica::{Acks, AppendReceiver, Host, VerificationGuard};
use chronik_wire::batch::BatchHeader;
use chronik_wire::types::PartitionKey;

use crate::hosts::HostReply;
use crate::metadata::lookup::ResolvedPartition;
use crate::produce::forwarded::ForwardedProduce;
use crate::produce::record_rules::BatchRejection;

/// Where one batch stands.
pub(crate) enum PendingBatch {
    /// Carried to the leader for a client of the pinned address.
    Forwarded(ResolvedPartition, ForwardedProduce),
    /// Waiting for the replica. The broker's timestamp is part of it where the topic wants one.
    Appending {
        target: ResolvedPartition,
        reply: HostReply<AppendStart>,
        records_and_bytes: (usize, usize),
        append_time_ms: i64,
    },
    /// Decided without a replica.
    Rejected(BatchRejection),
}

/// How a replica took a batch.
pub(crate) enum AppendStart {
    /// It is on its way.
    Appending(AppendReceiver),
    /// It would open a transaction, so the coordinator has to be asked; the batch comes back.
    Unverified(BytesMut, PendingVerification),
}

/// A batch that would open a transaction.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PendingVerification {
    /// The producer id.
    pub(crate) producer: i64,
    pub(super) epoch: i16,
    pub(super) guard: VerificationGuard,
}

/// Appends a batch whose transaction is open, or tells under which guard it is to be verified.
pub(crate) fn start_transactional_append(
    host: &mut Host,
    key: PartitionKey,
    batch: BytesMut,
    header: &BatchHeader,
    acks: Acks,
    deadline_ms: u64,
) -> AppendStart {
    let (producer, epoch) = (header.producer_id, header.producer_epoch);
    match host.begin_verification(key, producer, epoch) {
        Some(guard) => AppendStart::Unverified(batch, PendingVerification { producer, epoch, guard }),
        None => AppendStart::Appending(host.append_verified(key, batch, acks, deadline_ms, None, false)),
    }
}
