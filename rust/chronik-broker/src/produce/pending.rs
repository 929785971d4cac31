//! Where the batches of one Produce stand on their way into their partitions.

use bytes::BytesMut;
use chronik_replica::{Acks, AppendReceiver, Host, VerificationGuard};
use chronik_wire::batch::BatchHeader;
use chronik_wire::types::PartitionKey;

use crate::hosts::HostReply;
use crate::metadata::lookup::Target;
use crate::produce::forwarded::Forwarded;
use crate::produce::record_rules::BatchRejection;

/// Where one batch stands.
pub(crate) enum Pending {
    /// Carried to the leader for a client of the pinned address.
    Forwarded(Target, Forwarded),
    /// Waiting for the replica. The broker's timestamp is part of it where the topic wants one.
    Appending {
        target: Target,
        reply: HostReply<Begun>,
        records_and_bytes: (usize, usize),
        append_time_ms: i64,
    },
    /// Decided without a replica.
    Rejected(BatchRejection),
}

/// How a replica took a batch.
pub(crate) enum Begun {
    /// It is on its way.
    Appending(AppendReceiver),
    /// It would open a transaction, so the coordinator has to be asked; the batch comes back.
    Unverified(BytesMut, Unverified),
}

/// A batch that would open a transaction.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Unverified {
    /// The producer id.
    pub(crate) producer: i64,
    pub(super) epoch: i16,
    pub(super) guard: VerificationGuard,
}

/// Appends a batch whose transaction is open, or tells under which guard it is to be verified.
pub(crate) fn begin_transactional(
    host: &mut Host,
    key: PartitionKey,
    batch: BytesMut,
    header: &BatchHeader,
    acks: Acks,
    deadline_ms: u64,
) -> Begun {
    let (producer, epoch) = (header.producer_id, header.producer_epoch);
    match host.begin_verification(key, producer, epoch) {
        Some(guard) => Begun::Unverified(batch, Unverified { producer, epoch, guard }),
        None => Begun::Appending(host.append_verified(key, batch, acks, deadline_ms, None, false)),
    }
}
