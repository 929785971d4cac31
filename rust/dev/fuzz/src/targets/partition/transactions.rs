//! Transactional producers as their coordinator knows them: an epoch for each transaction, and one decision.

use std::collections::BTreeMap;

use super::model::AppendOutcome;

/// The end of a transaction, to be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TransactionEnd {
    /// The producer.
    pub(super) producer: usize,
    /// Epoch of the transaction; that of its marker is one above.
    pub(super) epoch: i16,
    /// What was decided.
    pub(super) commit: bool,
}

#[derive(Debug, Default)]
struct Producer {
    epoch: i16,
    next_sequence: i32,
    /// What was decided of its newest transaction, while no marker is known to be written.
    pending_decision: Option<bool>,
    /// The newest end that was written or tried.
    last_end: Option<TransactionEnd>,
}

/// All transactional producers.
#[derive(Debug, Default)]
pub(super) struct Transactions {
    producers: BTreeMap<usize, Producer>,
    decided: BTreeMap<(usize, i16), bool>,
}

impl Transactions {
    /// Epoch and first sequence number of a producer's next batch; none while its transaction is being ended.
    pub(super) fn reserve_sequences(&mut self, producer: usize, count: usize) -> Option<(i16, i32)> {
        let producer = self.producers.entry(producer).or_default();
        if producer.pending_decision.is_some() {
            return None;
        }
        let first = producer.next_sequence;
        producer.next_sequence += count as i32;
        Some((producer.epoch, first))
    }

    /// Decides how a producer's transaction ends, unless that is decided.
    pub(super) fn decide(&mut self, producer: usize, commit: bool) -> TransactionEnd {
        let state = self.producers.entry(producer).or_default();
        let commit = *state.pending_decision.get_or_insert(commit);
        let end = TransactionEnd { producer, epoch: state.epoch, commit };
        state.last_end = Some(end);
        self.decided.insert((producer, state.epoch), commit);
        end
    }

    /// The newest end of a producer's transactions once more, whether or not it is known to be written.
    pub(super) fn last_end(&self, producer: usize) -> Option<TransactionEnd> {
        self.producers.get(&producer)?.last_end
    }

    /// An attempt to write a marker was answered.
    pub(super) fn record_outcome(&mut self, end: TransactionEnd, outcome: AppendOutcome) {
        let Some(producer) = self.producers.get_mut(&end.producer) else { return };
        if matches!(outcome, AppendOutcome::Acknowledged(_)) && producer.epoch == end.epoch {
            *producer = Producer { epoch: end.epoch + 1, last_end: producer.last_end, ..Producer::default() };
        }
    }

    /// Whether a marker of this end is known to be written.
    pub(super) fn has_ended(&self, end: TransactionEnd) -> bool {
        self.producers.get(&end.producer).is_some_and(|producer| producer.epoch > end.epoch)
    }

    /// What was decided of a transaction.
    pub(super) fn decision(&self, producer: usize, epoch: i16) -> Option<bool> {
        self.decided.get(&(producer, epoch)).copied()
    }
}
