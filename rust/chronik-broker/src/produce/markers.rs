//! The way from a decided transaction to the markers in its partitions.
//!
//! Requests of other brokers and of administrators come in as WriteTxnMarkers; a coordinator on this node uses the same
//! call. Who repeats a marker that failed is up to them: markers that come twice end a transaction once.

use std::sync::Arc;

use chronik_replica::{AppendError, EndMarker};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::PartitionKey;

use crate::counters::{BrokerCounters, count};
use crate::errors;
use crate::hosts::Hosts;

/// Kafka's transaction version from which on the end of a transaction raises the producer's epoch (KIP-890).
const EPOCH_BUMP_FROM: i8 = 2;

/// Whether the markers of a transaction version have an epoch above that of the records before them.
pub(crate) fn bumps_epoch(transaction_version: i8) -> bool {
    transaction_version >= EPOCH_BUMP_FROM
}

/// Writes a marker into a partition that this node leads. No error: it is committed, so every later read at any
/// replica knows how the transaction ended. It is under way when this returns.
pub(crate) fn write_marker(
    hosts: &Hosts,
    counters: &Arc<BrokerCounters>,
    key: PartitionKey,
    marker: EndMarker,
    deadline_ms: u64,
) -> impl Future<Output = ErrorCode> + use<> {
    let reply = hosts.with(key, move |host| host.append_marker(key, marker, deadline_ms));
    let counters = Arc::clone(counters);
    async move {
        let outcome = match reply.await {
            Ok(receiver) => receiver.await.unwrap_or(Err(AppendError::TimedOut)),
            Err(_) => Err(AppendError::TimedOut),
        };
        let code = outcome.map_or_else(|error| errors::from_append_error(&error), |_| ErrorCode::NONE);
        if code == ErrorCode::NONE {
            count(&counters.transaction_markers_written);
        } else {
            counters.count_partition_error(code);
        }
        code
    }
}
