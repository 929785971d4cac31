//! Writes the commit or abort marker of a transaction to a partition.
//!
//! The sender is responsible for retrying a failed write.

use std::sync::Arc;

use chronik_replica::{AppendError, EndMarker};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::PartitionKey;

use crate::api::request::Context;
use crate::shard::errors;
use crate::state::counters::increment;
use crate::state::fences::requester::Requester;
use crate::state::fences::subject::Subject;

/// The first transaction version in which ending a transaction bumps the producer epoch (KIP-890).
const EPOCH_BUMP_FROM: i8 = 2;

/// Whether markers of this transaction version have a higher producer epoch than the transaction's records.
pub(crate) fn bumps_epoch(transaction_version: i8) -> bool {
    transaction_version >= EPOCH_BUMP_FROM
}

/// Writes a marker to a partition that this node leads. The write starts before this function returns, not
/// when the future is first polled.
///
/// The future yields `ErrorCode::NONE` once the marker is committed. Every later linearizable read, at any
/// replica, then sees the outcome of the transaction.
pub(crate) fn write_marker(
    Context { broker, connection, .. }: &Context,
    key: PartitionKey,
    marker: EndMarker,
    deadline_ms: u64,
) -> impl Future<Output = ErrorCode> + use<> {
    let (fences, counters) = (Arc::clone(&broker.node.fences), Arc::clone(&broker.node.counters));
    // An administrator's abort is meant for whichever transaction is open.
    let requester = if connection.is_client() { Requester::ThisNode } else { connection.requester.clone() };
    let reply = broker.hosts.run_on_host(key, move |host| {
        let admitted =
            fences.admit_to_replica((host, key), &requester, &Subject::Markers(marker.producer).into());
        admitted.map(|()| host.append_marker(key, marker, deadline_ms))
    });
    async move {
        let outcome = match reply.await {
            Ok(Ok(receiver)) => receiver.await.unwrap_or(Err(AppendError::TimedOut)),
            Ok(Err(_late)) => return ErrorCode::NOT_LEADER_OR_FOLLOWER,
            Err(_) => Err(AppendError::TimedOut),
        };
        let code = outcome.map_or_else(|error| errors::from_append_error(&error), |_| ErrorCode::NONE);
        if code == ErrorCode::NONE {
            increment(&counters.transaction_markers_written);
        } else {
            counters.count_partition_error(code);
        }
        code
    }
}
