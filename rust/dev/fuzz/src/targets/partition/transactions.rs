//! A model of the transaction coordinator. Each transaction has its own producer epoch and is decided exactly
//! once.

use std::collections::BTreeMap;

use super::model::AppendOutcome;

/// The decision that ends a transaction, to be written as a marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TransactionEnd {
    pub(super) producer: usize,
    /// The producer epoch of the transaction. The marker has the next epoch.
    pub(super) epoch: i16,
    /// True for a commit, false for an abort.
    pub(super) commit: bool,
}

#[derive(Debug, Default)]
struct Producer {
    epoch: i16,
    next_sequence: i32,
    /// The decision for the current transaction, until its marker is acknowledged.
    pending_decision: Option<bool>,
    /// The most recent decision, whether or not its marker has been written.
    last_end: Option<TransactionEnd>,
}

/// The state of all transactional producers.
#[derive(Debug, Default)]
pub(super) struct Transactions {
    producers: BTreeMap<usize, Producer>,
    decided: BTreeMap<(usize, i16), bool>,
}

impl Transactions {
    /// Reserves `count` sequence numbers, and returns the epoch and the first sequence number for the
    /// producer's next batch. Returns `None` while a marker is pending.
    pub(super) fn reserve_sequences(&mut self, producer: usize, count: usize) -> Option<(i16, i32)> {
        let producer = self.producers.entry(producer).or_default();
        if producer.pending_decision.is_some() {
            return None;
        }
        let first = producer.next_sequence;
        producer.next_sequence += count as i32;
        Some((producer.epoch, first))
    }

    /// Decides the outcome of the producer's current transaction. If it is already decided, returns the
    /// earlier decision.
    pub(super) fn decide(&mut self, producer: usize, commit: bool) -> TransactionEnd {
        let state = self.producers.entry(producer).or_default();
        let commit = *state.pending_decision.get_or_insert(commit);
        let end = TransactionEnd { producer, epoch: state.epoch, commit };
        state.last_end = Some(end);
        self.decided.insert((producer, state.epoch), commit);
        end
    }

    /// Returns the producer's most recent decision, so that its marker can be sent again.
    pub(super) fn last_decision(&self, producer: usize) -> Option<TransactionEnd> {
        self.producers.get(&producer)?.last_end
    }

    /// Records the outcome of an attempt to write a marker. An acknowledgement starts the producer's next
    /// epoch.
    pub(super) fn record_marker_outcome(&mut self, end: TransactionEnd, outcome: AppendOutcome) {
        let Some(producer) = self.producers.get_mut(&end.producer) else { return };
        if matches!(outcome, AppendOutcome::Acknowledged(_)) && producer.epoch == end.epoch {
            *producer = Producer { epoch: end.epoch + 1, last_end: producer.last_end, ..Producer::default() };
        }
    }

    /// Whether a marker for `end` has been acknowledged.
    pub(super) fn has_ended(&self, end: TransactionEnd) -> bool {
        self.producers.get(&end.producer).is_some_and(|producer| producer.epoch > end.epoch)
    }

    /// Returns whether a transaction was decided to commit; `None` if it is undecided.
    pub(super) fn decision(&self, producer: usize, epoch: i16) -> Option<bool> {
        self.decided.get(&(producer, epoch)).copied()
    }
}
