//! Writes the commit or abort marker of a transaction to a partition.
//!
//! Both the WriteTxnMarkers handler and the transaction coordinators on this node use this module. The caller
//! is responsible for retrying a failed write. Retries are safe, because a duplicate marker is a no-op.

use std::sync::Arc;

use chronik_replica::{AppendError, EndMarker};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::PartitionKey;

use crate::shard::errors;
use crate::state::counters::{BrokerCounters, increment};
use crate::state::hosts::Hosts;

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
    hosts: &Hosts,
    counters: &Arc<BrokerCounters>,
    key: PartitionKey,
    marker: EndMarker,
    deadline_ms: u64,
) -> impl Future<Output = ErrorCode> + use<> {
    let reply = hosts.run_on_host(key, move |host| host.append_marker(key, marker, deadline_ms));
    let counters = Arc::clone(counters);
    async move {
        let outcome = match reply.await {
            Ok(receiver) => receiver.await.unwrap_or(Err(AppendError::TimedOut)),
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
