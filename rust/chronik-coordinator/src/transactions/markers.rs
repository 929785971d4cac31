//! The markers of decided transactions: which the broker is to write, which it has not reported yet, and who waits for
//! them.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

use chronik_wire::types::PartitionIndex;

use super::transaction::{Partitions, Transaction, TransactionStatus};
use crate::coordinator::{MarkerOrder, RequestId};

/// The markers that are under way.
#[derive(Debug, Default)]
pub(crate) struct Markers {
    /// The decided transactions.
    endings: BTreeMap<Arc<str>, Ending>,
    orders: Vec<MarkerOrder>,
}

/// A decided transaction whose markers are under way.
#[derive(Debug)]
struct Ending {
    /// Partitions whose marker was not reported yet.
    unwritten: Partitions,
    /// The EndTxn that decided, unless nobody waits.
    waiter: Option<RequestId>,
}

impl Markers {
    /// Orders the markers of a decided transaction. `waiter` is the EndTxn that decided, if it waits for them.
    pub(crate) fn request_markers(
        &mut self,
        id: &Arc<str>,
        decided: &Transaction,
        waiter: Option<RequestId>,
    ) {
        self.orders.push(MarkerOrder {
            transactional_id: id.clone(),
            producer_id: decided.producer_id,
            producer_epoch: decided.producer_epoch,
            commit: decided.status == TransactionStatus::PrepareCommit,
            transaction_version: i8::try_from(decided.version).unwrap_or(i8::MAX),
            partitions: decided.partitions.iter().cloned().collect(),
        });
        let unwritten = decided.partitions.clone();
        self.endings.insert(id.clone(), Ending { unwritten, waiter });
    }

    /// The orders since the last call.
    pub(crate) fn take_orders(&mut self) -> Vec<MarkerOrder> {
        mem::take(&mut self.orders)
    }

    /// The broker has written markers. Says whether those were the last of a transaction that is under way.
    pub(crate) fn on_written(&mut self, id: &str, partitions: Vec<(String, PartitionIndex)>) -> bool {
        let Some(ending) = self.endings.get_mut(id) else { return false };
        for (topic, partition) in partitions {
            ending.unwritten.remove(&(Arc::from(topic), partition));
        }
        ending.unwritten.is_empty()
    }

    /// Takes out who waits for the markers of a transaction: it is answered before they are written.
    pub(crate) fn take_waiter(&mut self, id: &str) -> Option<RequestId> {
        self.endings.get_mut(id)?.waiter.take()
    }

    /// Forgets a transaction that has all its markers. Gives who waits for them.
    pub(crate) fn finish(&mut self, id: &str) -> Option<RequestId> {
        self.endings.remove(id)?.waiter
    }
}
