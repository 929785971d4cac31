//! The markers of decided transactions: which the broker is to write, which it has not reported yet, and who waits for
//! them.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use chronik_wire::types::PartitionIndex;

use super::transaction::{Partitions, Transaction, TransactionStatus};
use crate::coordinator::{MarkerRequest, RequestId};

/// The markers that are under way.
#[derive(Debug, Default)]
pub(crate) struct PendingMarkers {
    /// The decided transactions.
    transactions: BTreeMap<Arc<str>, PreparedTransaction>,
    orders: Vec<MarkerRequest>,
}

/// A decided transaction whose markers are under way.
#[derive(Debug)]
struct PreparedTransaction {
    /// Partitions whose marker was not reported yet.
    unwritten: Partitions,
    /// The EndTxn that decided, unless nobody waits.
    waiter: Option<RequestId>,
}

impl PendingMarkers {
    /// Orders the markers of a decided transaction. `waiter` is the EndTxn that decided, if it waits for them.
    pub(crate) fn request_markers(
        &mut self,
        id: &Arc<str>,
        prepared: &Transaction,
        waiter: Option<RequestId>,
    ) {
        self.orders.push(MarkerRequest {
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

    /// The orders since the last call.
    pub(crate) fn take_orders(&mut self) -> Vec<MarkerRequest> {
        mem::take(&mut self.orders)
    }

    /// The broker has written markers. Says whether those were the last of a transaction that is under way.
    pub(crate) fn on_written(&mut self, id: &str, partitions: Vec<(String, PartitionIndex)>) -> bool {
        let Some(transaction) = self.transactions.get_mut(id) else { return false };
        for (topic, partition) in partitions {
            transaction.unwritten.remove(&(Arc::from(topic), partition));
        }
        transaction.unwritten.is_empty()
    }

    /// Takes out who waits for the markers of a transaction: it is answered before they are written.
    pub(crate) fn take_waiter(&mut self, id: &str) -> Option<RequestId> {
        self.transactions.get_mut(id)?.waiter.take()
    }

    /// Forgets a transaction that has all its markers. Gives who waits for them.
    pub(crate) fn finish(&mut self, id: &str) -> Option<RequestId> {
        self.transactions.remove(id)?.waiter
    }
}
