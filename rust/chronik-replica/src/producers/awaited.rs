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
pub(crate) struct Awaited {
    by_producer: BTreeMap<i64, RejectedBatch>,
}

impl Awaited {
    /// The batch was refused with an error after which clients repeat it.
    pub(crate) fn on_rejected(&mut self, batch: &ProducerBatch, now_ms: u64) {
        let Some(numbers) = batch.numbers else { return };
        if self.by_producer.len() >= limits::AWAITED_PRODUCERS_MAX {
            self.by_producer.retain(|_, rejected| rejected.until_ms > now_ms);
        }
        let earlier = self.by_producer.get(&batch.producer);
        if earlier.is_none() && self.by_producer.len() >= limits::AWAITED_PRODUCERS_MAX {
            return;
        }
        let same = earlier.filter(|rejected| rejected.epoch == batch.epoch && rejected.until_ms > now_ms);
        let again = RejectedBatch {
            epoch: batch.epoch,
            first: same.map_or(numbers.first, |rejected| rejected.first.min(numbers.first)),
            until_ms: now_ms.saturating_add(limits::AWAITED_MS),
        };
        self.by_producer.insert(batch.producer, again);
    }

    /// Whether the batch was sent behind one that has to come first.
    pub(crate) fn is_early(&self, batch: &ProducerBatch, now_ms: u64) -> bool {
        let rejected = self.by_producer.get(&batch.producer);
        rejected.zip(batch.numbers).is_some_and(|(rejected, numbers)| {
            rejected.epoch == batch.epoch && rejected.first < numbers.first && rejected.until_ms > now_ms
        })
    }

    /// A batch of the producer is appended: from now on its sequence numbers are known.
    pub(crate) fn begun(&mut self, producer: i64) {
        self.by_producer.remove(&producer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::producers::Numbers;

    fn batch(producer: i64, epoch: i16, first: i32) -> ProducerBatch {
        ProducerBatch { producer, epoch, numbers: Some(Numbers { first, last: first }), transactional: false }
    }

    #[test]
    fn what_was_sent_behind_a_refused_batch_waits_for_it_but_not_for_ever() {
        let mut awaited = Awaited::default();
        assert!(!awaited.is_early(&batch(7, 0, 5), 0));
        awaited.on_rejected(&batch(7, 0, 4), 0);
        awaited.on_rejected(&batch(7, 0, 5), 0);
        assert!(awaited.is_early(&batch(7, 0, 5), 1) && !awaited.is_early(&batch(7, 0, 4), 1));
        assert!(!awaited.is_early(&batch(8, 0, 5), 1) && !awaited.is_early(&batch(7, 1, 5), 1));
        assert!(!awaited.is_early(&batch(7, 0, 5), limits::AWAITED_MS));
        awaited.begun(7);
        assert!(!awaited.is_early(&batch(7, 0, 5), 1));
    }

    #[test]
    fn many_producers_take_bounded_room() {
        let mut awaited = Awaited::default();
        for producer in 0..=limits::AWAITED_PRODUCERS_MAX as i64 {
            awaited.on_rejected(&batch(producer, 0, 0), 0);
        }
        assert_eq!(awaited.by_producer.len(), limits::AWAITED_PRODUCERS_MAX);
        awaited.on_rejected(&batch(-1, 0, 0), limits::AWAITED_MS);
        assert_eq!(awaited.by_producer.len(), 1, "old ones make room");
    }
}
