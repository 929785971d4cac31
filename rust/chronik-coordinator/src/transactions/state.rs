//! The hard state of the transaction coordinator: the transactional IDs in one partition of
//! `__transaction_state`.
//!
//! Every replica builds it from the log. This module also encodes its snapshot, and must not depend on
//! requests or clocks.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::codec::DecodeError;
use chronik_wire::coded::{self, Coded, coded_by_number, coded_struct};
use chronik_wire::types::Offset;

use super::transaction::{Partitions, Transaction, TransactionStatus};
use super::{limits, record};
use crate::coordinator::{CoordinatorRecord, CoordinatorState, OpenTransaction};

/// The first byte of every snapshot.
const SNAPSHOT_VERSION: u8 = 1;

/// The states of all transactional IDs that one partition of `__transaction_state` stores.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TransactionsState {
    transactions: BTreeMap<Arc<str>, Arc<Transaction>>,
    /// The sum of [`estimate_snapshot_bytes`] over all transactional IDs.
    bytes: usize,
    /// The sum of [`overhead_bytes`] over all transactional IDs.
    overhead_bytes: usize,
}

impl TransactionsState {
    /// Returns the state of a transactional ID.
    pub fn get(&self, transactional_id: &str) -> Option<&Transaction> {
        self.transactions.get(transactional_id).map(|transaction| &**transaction)
    }

    /// Returns the stored key and the state of a transactional ID, both of which are cheap to clone.
    pub(crate) fn entry(&self, transactional_id: &str) -> Option<(&Arc<str>, &Arc<Transaction>)> {
        self.transactions.get_key_value(transactional_id)
    }

    /// Iterates over all transactional IDs in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Transaction)> {
        self.transactions.iter().map(|(id, transaction)| (id, &**transaction))
    }

    /// Returns the records that delete the transactional IDs whose status `is_forgotten`.
    pub fn tombstones(&self, is_forgotten: impl Fn(TransactionStatus) -> bool) -> Vec<CoordinatorRecord> {
        let forgotten = self.iter().filter(|(_, transaction)| is_forgotten(transaction.status));
        forgotten.map(|(id, _)| record::encode_tombstone(id)).collect()
    }

    /// Returns the number of transactional IDs.
    pub fn len(&self) -> usize {
        self.transactions.len()
    }

    pub fn is_empty(&self) -> bool {
        self.transactions.is_empty()
    }

    pub(crate) fn put(&mut self, transactional_id: Arc<str>, transaction: Transaction) {
        self.bytes += estimate_snapshot_bytes(&transactional_id, &transaction.partitions);
        self.bytes -= self.snapshot_bytes_of(&transactional_id);
        self.overhead_bytes += overhead_bytes(&transaction);
        let replaced = self.transactions.insert(transactional_id, Arc::new(transaction));
        self.overhead_bytes -= replaced.as_deref().map_or(0, overhead_bytes);
    }

    pub(crate) fn remove(&mut self, transactional_id: &str) {
        self.bytes -= self.snapshot_bytes_of(transactional_id);
        self.overhead_bytes -=
            self.transactions.remove(transactional_id).as_deref().map_or(0, overhead_bytes);
    }

    /// Returns the estimated size of a snapshot.
    pub(crate) fn snapshot_bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the estimated size of one transactional ID, or 0 if it does not exist.
    pub(crate) fn snapshot_bytes_of(&self, transactional_id: &str) -> usize {
        self.get(transactional_id)
            .map_or(0, |transaction| estimate_snapshot_bytes(transactional_id, &transaction.partitions))
    }
}

/// Estimates the size in a snapshot of a transactional ID with these partitions.
pub(crate) fn estimate_snapshot_bytes(transactional_id: &str, partitions: &Partitions) -> usize {
    const FIXED_BYTES: usize = 64;
    FIXED_BYTES + transactional_id.len() + partitions.iter().map(|(topic, _)| topic.len() + 8).sum::<usize>()
}

/// Estimates how much more a transactional ID takes in memory than in a snapshot.
fn overhead_bytes(transaction: &Transaction) -> usize {
    const ID_BYTES: usize = 130;
    const SET_BYTES: usize = 250;
    const PARTITION_BYTES: usize = 64;
    let partitions = transaction.partitions.len();
    ID_BYTES + partitions.min(1) * SET_BYTES + partitions * PARTITION_BYTES
}

impl CoordinatorState for TransactionsState {
    fn apply(
        &mut self,
        record: &CoordinatorRecord,
        _at: Offset,
        _timestamp_ms: i64,
        transaction: Option<OpenTransaction>,
    ) -> Result<(), DecodeError> {
        if transaction.is_some() {
            return Err(DecodeError::inconsistent("a transaction state record is part of a transaction"));
        }
        match record::decode(record)? {
            (transactional_id, Some(transaction)) => self.put(transactional_id, transaction),
            (transactional_id, None) => self.remove(&transactional_id),
        }
        Ok(())
    }

    /// Does nothing: this log contains no transactional records.
    fn apply_marker(&mut self, _transaction: OpenTransaction, _committed: bool) {}

    fn memory_bytes(&self) -> usize {
        self.bytes + self.overhead_bytes
    }

    fn snapshot(&self) -> Bytes {
        let mut out = vec![SNAPSHOT_VERSION];
        self.transactions.put(&mut out);
        out.into()
    }

    fn restore(snapshot: &Bytes) -> Result<Self, DecodeError> {
        let transactions: BTreeMap<Arc<str>, Arc<Transaction>> =
            coded::decode_versioned(snapshot, SNAPSHOT_VERSION, "snapshot", limits::SNAPSHOT_BYTES_MAX)?;
        let bytes = transactions
            .iter()
            .map(|(id, transaction)| estimate_snapshot_bytes(id, &transaction.partitions))
            .sum();
        let overhead_bytes = transactions.values().map(|transaction| overhead_bytes(transaction)).sum();
        Ok(TransactionsState { transactions, bytes, overhead_bytes })
    }
}

coded_struct!(Transaction {
    producer_id: i64,
    previous_producer_id: i64,
    next_producer_id: i64,
    producer_epoch: i16,
    last_producer_epoch: i16,
    timeout_ms: i32,
    status: TransactionStatus,
    partitions: Partitions,
    started_ms: i64,
    updated_ms: i64,
    version: i16,
});

coded_by_number!(TransactionStatus, "transaction status");

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_wire::types::PartitionIndex;

    fn state() -> TransactionsState {
        let mut state = TransactionsState::default();
        let added = [("b", 2), ("a", 1)].map(|(topic, id)| (Arc::from(topic), PartitionIndex(id)));
        let open =
            Transaction::new(7, 60_000, 1_000).with_added_partitions(Partitions::from(added), 2, 1_500);
        state.put(Arc::from("pay"), open);
        state.put(Arc::from("idle"), Transaction::new(8, 1_000, 500));
        state
    }

    fn apply(state: &mut TransactionsState, record: &CoordinatorRecord) {
        state.apply(record, Offset(0), 0, None).expect("the record applies");
    }

    #[test]
    fn replaying_the_log_restores_the_state() {
        let written = state();
        let mut read = TransactionsState::default();
        for (id, transaction) in written.iter() {
            apply(&mut read, &record::encode(id, transaction));
        }
        assert_eq!(read.snapshot(), written.snapshot());
        apply(&mut read, &record::encode_tombstone("pay"));
        assert_eq!((read.len(), read.get("pay")), (1, None));
    }

    #[test]
    fn snapshot_round_trips_and_truncated_snapshot_is_rejected() {
        let snapshot = state().snapshot();
        assert_eq!(TransactionsState::restore(&snapshot), Ok(state()));
        for length in 0..snapshot.len() {
            assert!(TransactionsState::restore(&snapshot.slice(..length)).is_err(), "{length} bytes");
        }
    }

    #[test]
    fn transactional_record_is_rejected() {
        let mut state = TransactionsState::default();
        let record = record::encode("pay", &Transaction::new(7, 60_000, 1_000));
        let open = Some(OpenTransaction { producer: 1, epoch: 0 });
        assert!(state.apply(&record, Offset(0), 0, open).is_err());
        assert!(state.is_empty());
    }
}
