//! One partition of the model: a list of records that grows at its end and is deleted from its start.

use std::collections::BTreeSet;

use crate::operation::{Isolation, Record};
use crate::text::Text;

/// The record or transaction marker at one offset.
#[derive(Debug, Clone)]
struct Entry {
    /// `None` for a transaction marker.
    value: Option<Text>,
    /// The transaction that wrote the record, if any.
    transaction: Option<usize>,
}

/// The result of a read: records and watermarks from a single instant.
#[derive(Debug, Clone)]
pub(super) struct Snapshot {
    pub(super) hw: i64,
    pub(super) lso: i64,
    pub(super) log_start: i64,
    pub(super) records: Vec<Record>,
    pub(super) next: i64,
}

/// An unreplicated in-memory log, in which every append is committed immediately.
#[derive(Debug)]
pub(super) struct Partition {
    pub(super) key: Text,
    log: Vec<Entry>,
    log_start: usize,
    /// The open transactions, each with its first offset.
    open: Vec<(usize, i64)>,
    /// The aborted transactions that wrote to this partition.
    aborted: BTreeSet<usize>,
}

impl Partition {
    pub(super) fn new(key: Text) -> Self {
        Self { key, log: Vec::new(), log_start: 0, open: Vec::new(), aborted: BTreeSet::new() }
    }

    pub(super) fn hw(&self) -> i64 {
        self.log.len() as i64
    }

    pub(super) fn lso(&self) -> i64 {
        self.open.iter().map(|(_, first)| *first).min().unwrap_or(self.hw())
    }

    pub(super) fn log_start(&self) -> i64 {
        self.log_start as i64
    }

    /// Appends a batch and returns its base offset.
    pub(super) fn append(&mut self, values: &[Text], transaction: Option<usize>) -> i64 {
        let offset = self.hw();
        if let Some(transaction) = transaction
            && !self.open.iter().any(|(open, _)| *open == transaction)
        {
            self.open.push((transaction, offset));
        }
        self.log.extend(values.iter().map(|value| Entry { value: Some(value.clone()), transaction }));
        offset
    }

    /// Ends a transaction by appending a marker. Does nothing if the transaction did not write to this
    /// partition.
    pub(super) fn end_transaction(&mut self, transaction: usize, commit: bool) {
        let before = self.open.len();
        self.open.retain(|(open, _)| *open != transaction);
        if self.open.len() == before {
            return;
        }
        self.log.push(Entry { value: None, transaction: None });
        if !commit {
            self.aborted.insert(transaction);
        }
    }

    /// Advances the log start offset to `offset`, but not beyond the last stable offset.
    pub(super) fn advance_log_start(&mut self, offset: i64) {
        self.log_start = self.log_start.max(offset.min(self.lso()).max(0) as usize);
    }

    /// Returns the result of a fetch at offset `from`, or `None` if the offset is out of range.
    pub(super) fn read(&self, from: i64, isolation: Isolation, records_max: usize) -> Option<Snapshot> {
        if from < self.log_start() || from > self.hw() {
            return None;
        }
        let end = match isolation {
            Isolation::ReadUncommitted => self.hw(),
            Isolation::ReadCommitted => self.lso(),
        };
        let mut records = Vec::new();
        let mut next = from;
        while next < end && records.len() < records_max {
            let Some(entry) = self.log.get(next as usize) else { break };
            let is_aborted = isolation == Isolation::ReadCommitted
                && entry.transaction.is_some_and(|transaction| self.aborted.contains(&transaction));
            if let (Some(value), false) = (&entry.value, is_aborted) {
                records.push(Record { offset: next, value: value.clone() });
            }
            next += 1;
        }
        Some(Snapshot { hw: self.hw(), lso: self.lso(), log_start: self.log_start(), records, next })
    }
}
