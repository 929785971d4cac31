//! Tracks the markers of prepared transactions: those that the broker must write, those that it has not yet
//! reported as written, and the EndTxn requests that wait for them.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use chronik_wire::types::PartitionIndex;

use super::transaction::{Partitions, Transaction, TransactionStatus};
use crate::coordinator::{MarkerRequest, RequestId};

/// The markers that have been requested and not yet reported as written.
#[derive(Debug, Default)]
pub(crate) struct PendingMarkers {
    /// The prepared transactions, by transactional ID.
    transactions: BTreeMap<Arc<str>, PreparedTransaction>,
    requests: Vec<MarkerRequest>,
}

/// A prepared transaction whose markers are being written.
#[derive(Debug)]
struct PreparedTransaction {
    /// The partitions whose marker has not yet been reported as written.
    unwritten: Partitions,
    /// The EndTxn request that waits for the markers, if any.
    waiter: Option<RequestId>,
}

impl PendingMarkers {
    /// Requests the markers of a prepared transaction. `waiter` is the EndTxn request that waits for them, if
    /// any.
    pub(crate) fn request_markers(
        &mut self,
        id: &Arc<str>,
        prepared: &Transaction,
        waiter: Option<RequestId>,
    ) {
        self.requests.push(MarkerRequest {
            transactional_id: id.clone(),
            producer_id: prepared.producer_id,
            producer_epoch: prepared.producer_epoch,
            commit: prepared.status == TransactionStatus::PrepareCommit,
            transaction_version: i8::try_from(prepared.version).unwrap_or(i8::MAX),
            partitions: prepared.partitions.iter().cloned().collect(),
        });
        let unwritten = prepared.partitions.clone();
        self.transactions.insert(id.clone(), PreparedTransaction { unwritten, waiter });
    }

    /// Takes the marker requests created since the last call.
    pub(crate) fn take_requests(&mut self) -> Vec<MarkerRequest> {
        mem::take(&mut self.requests)
    }

    /// Records that the broker has written markers. Returns whether the transaction is tracked here and now
    /// has all of its markers.
    pub(crate) fn on_written(&mut self, id: &str, partitions: Vec<(String, PartitionIndex)>) -> bool {
        let Some(transaction) = self.transactions.get_mut(id) else { return false };
        for (topic, partition) in partitions {
            transaction.unwritten.remove(&(Arc::from(topic), partition));
        }
        transaction.unwritten.is_empty()
    }

    /// Removes the waiting EndTxn request, so that the caller can respond to it before the markers are
    /// written.
    pub(crate) fn take_waiter(&mut self, id: &str) -> Option<RequestId> {
        self.transactions.get_mut(id)?.waiter.take()
    }

    /// Stops tracking a transaction that has all of its markers. Returns the waiting EndTxn request, if any.
    pub(crate) fn stop_tracking(&mut self, id: &str) -> Option<RequestId> {
        self.transactions.remove(id)?.waiter
    }
}
