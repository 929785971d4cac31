//! Which batch a producer begins with that is not known here.
//!
//! It may begin at any sequence number, as its past may lie in a topic that was deleted, or in records that are gone.
//! But a batch that was refused comes again, and what its client has sent behind it must not take its place. Soft state
//! of one replica: where it is lost, a retry is out of order, and its client is told so.

use std::collections::BTreeMap;

use super::ProducerBatch;
use crate::limits;

/// A refused batch.
#[derive(Clone, Copy, Debug)]
struct RejectedBatch {
    epoch: i16,
    first: i32,
    until_ms: u64,
}

/// For each producer the first batch that was refused and has not come again.
#[derive(Debug, Default)]
pub(crate) struct ExpectedRetries {
    by_producer: BTreeMap<i64, RejectedBatch>,
}

impl ExpectedRetries {
    /// The batch was refused with an error after which clients repeat it.
    pub(crate) fn on_rejected(&mut self, batch: &ProducerBatch, now_ms: u64) {
        let Some(sequences) = batch.sequences else { return };
        if self.by_producer.len() >= limits::EXPECTED_RETRIES_MAX {
            self.by_producer.retain(|_, rejected| rejected.until_ms > now_ms);
        }
        let earlier = self.by_producer.get(&batch.producer);
        if earlier.is_none() && self.by_producer.len() >= limits::EXPECTED_RETRIES_MAX {
            return;
        }
        let same = earlier.filter(|rejected| rejected.epoch == batch.epoch && rejected.until_ms > now_ms);
        let updated = RejectedBatch {
            epoch: batch.epoch,
            first: same.map_or(sequences.first, |rejected| rejected.first.min(sequences.first)),
            until_ms: now_ms.saturating_add(limits::EXPECTED_RETRY_TIMEOUT_MS),
        };
        self.by_producer.insert(batch.producer, updated);
    }

    /// Whether the batch was sent behind one that has to come first.
    pub(crate) fn is_ahead_of_retry(&self, batch: &ProducerBatch, now_ms: u64) -> bool {
        let rejected = self.by_producer.get(&batch.producer);
        rejected.zip(batch.sequences).is_some_and(|(rejected, sequences)| {
            rejected.epoch == batch.epoch && rejected.first < sequences.first && rejected.until_ms > now_ms
        })
    }

    /// A batch of the producer is appended: from now on its sequence numbers are known.
    pub(crate) fn on_appended(&mut self, producer: i64) {
        self.by_producer.remove(&producer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::producers::SequenceRange;

    fn batch(producer: i64, epoch: i16, first: i32) -> ProducerBatch {
        ProducerBatch {
            producer,
            epoch,
            sequences: Some(SequenceRange { first, last: first }),
            transactional: false,
        }
    }

    #[test]
    fn later_batches_wait_for_the_retry_of_a_rejected_one_until_a_timeout() {
        let mut retries = ExpectedRetries::default();
        assert!(!retries.is_ahead_of_retry(&batch(7, 0, 5), 0));
        retries.on_rejected(&batch(7, 0, 4), 0);
        retries.on_rejected(&batch(7, 0, 5), 0);
        assert!(
            retries.is_ahead_of_retry(&batch(7, 0, 5), 1) && !retries.is_ahead_of_retry(&batch(7, 0, 4), 1)
        );
        assert!(
            !retries.is_ahead_of_retry(&batch(8, 0, 5), 1) && !retries.is_ahead_of_retry(&batch(7, 1, 5), 1)
        );
        assert!(!retries.is_ahead_of_retry(&batch(7, 0, 5), limits::EXPECTED_RETRY_TIMEOUT_MS));
        retries.on_appended(7);
        assert!(!retries.is_ahead_of_retry(&batch(7, 0, 5), 1));
    }

    #[test]
    fn number_of_tracked_producers_is_bounded() {
        let mut retries = ExpectedRetries::default();
        for producer in 0..=limits::EXPECTED_RETRIES_MAX as i64 {
            retries.on_rejected(&batch(producer, 0, 0), 0);
        }
        assert_eq!(retries.by_producer.len(), limits::EXPECTED_RETRIES_MAX);
        retries.on_rejected(&batch(-1, 0, 0), limits::EXPECTED_RETRY_TIMEOUT_MS);
        assert_eq!(retries.by_producer.len(), 1, "expired entries are evicted");
    }
}
