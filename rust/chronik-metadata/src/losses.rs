//! The losses of records that the operator has accepted, until the coordinators have adjusted to them.
//!
//! New records reuse the offsets of lost ones. A coordinator that a loss concerns therefore adjusts its state, as a
//! restore does, and settles the loss before it serves another request.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_wire::coded::coded_struct;
use chronik_wire::types::{Offset, PartitionKey};

use crate::limits;

/// The offsets at which partitions continue after they have lost records.
pub type LogEnds = BTreeMap<PartitionKey, Offset>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Losses {
    /// How many losses the cluster has recorded. Each has the count that it has reached as its number.
    pub count: u64,
    pending: BTreeMap<u64, Loss>,
}
coded_struct!(Losses { count: u64, pending: BTreeMap<u64, Loss> });

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Loss {
    pub(crate) ends: Arc<LogEnds>,
    /// The coordinator partitions that have not adjusted yet.
    pub(crate) waiting: BTreeSet<PartitionKey>,
}
coded_struct!(Loss { ends: Arc<LogEnds>, waiting: BTreeSet<PartitionKey> });

impl Losses {
    /// Whether the coordinator of this partition has yet to adjust to a loss.
    pub fn await_coordinator(&self, coordinator: PartitionKey) -> bool {
        self.pending.values().any(|loss| loss.waiting.contains(&coordinator))
    }

    /// Whether all coordinators have adjusted.
    pub fn are_settled(&self) -> bool {
        self.pending.is_empty()
    }

    /// Returns the lowest end of `partition` among the losses that `coordinator` has yet to adjust to.
    pub fn log_end(&self, coordinator: PartitionKey, partition: PartitionKey) -> Option<Offset> {
        let awaited = self.pending.values().filter(|loss| loss.waiting.contains(&coordinator));
        awaited.filter_map(|loss| loss.ends.get(&partition).copied()).min()
    }

    /// Records that `coordinator` has adjusted to the first `count` losses.
    pub(crate) fn settle(&mut self, coordinator: PartitionKey, count: u64) {
        self.pending.retain(|number, loss| {
            if *number <= count {
                loss.waiting.remove(&coordinator);
            }
            !loss.waiting.is_empty()
        });
    }

    pub(crate) fn add(&mut self, mut loss: Loss) {
        // A repair must not fail because a coordinator is offline. Merging can only repeat an adjustment.
        if self.pending.len() >= limits::LOSSES_PENDING_MAX
            && let Some((_, oldest)) = self.pending.pop_first()
        {
            let ends = Arc::make_mut(&mut loss.ends);
            for (key, end) in oldest.ends.iter() {
                let merged = ends.entry(*key).or_insert(*end);
                *merged = (*merged).min(*end);
            }
            loss.waiting.extend(oldest.waiting);
        }
        self.count += 1;
        if !loss.waiting.is_empty() {
            self.pending.insert(self.count, loss);
        }
    }
}

#[cfg(test)]
mod tests {
    use chronik_wire::types::{PartitionIndex, TopicId};

    use super::*;

    fn key(index: i32) -> PartitionKey {
        PartitionKey::new(TopicId(7), PartitionIndex(index))
    }

    fn loss(partition: i32, end: i64, waiting: &[i32]) -> Loss {
        let ends = Arc::new([(key(partition), Offset(end))].into_iter().collect());
        Loss { ends, waiting: waiting.iter().copied().map(key).collect() }
    }

    #[test]
    fn a_coordinator_settles_only_the_losses_that_it_has_seen() {
        let mut losses = Losses::default();
        losses.add(loss(0, 10, &[1, 2]));
        losses.add(loss(0, 20, &[1, 2]));
        losses.settle(key(1), 1);
        assert_eq!([1, 2].map(|at| losses.log_end(key(at), key(0))), [Some(Offset(20)), Some(Offset(10))]);
        losses.settle(key(1), 2);
        assert!(!losses.await_coordinator(key(1)) && !losses.are_settled());
        losses.settle(key(2), 2);
        assert!(losses.are_settled());
    }

    #[test]
    fn no_loss_is_forgotten_at_the_limit() {
        let mut losses = Losses::default();
        losses.add(loss(0, 10, &[1]));
        (0..2 * limits::LOSSES_PENDING_MAX).for_each(|_| losses.add(loss(3, 5, &[2])));
        assert_eq!(losses.pending.len(), limits::LOSSES_PENDING_MAX);
        assert_eq!(losses.log_end(key(1), key(0)), Some(Offset(10)));
    }
}
