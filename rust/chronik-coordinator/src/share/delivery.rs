//! The persisted delivery state of records, stored as batches of consecutive offsets with the same state.
//!
//! This module defines how two states of the same records are merged. A final state (acknowledged or
//! archived) never changes, and the delivery count of an available record never decreases. A duplicate or
//! delayed write therefore cannot undo progress.

use std::collections::BTreeMap;
use std::ops::Range;

use chronik_wire::types::Offset;

/// The persisted state of a record. Kafka's Acquired state is not persisted; only the partition leader knows
/// it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DeliveryState {
    /// Available for its first delivery or for redelivery.
    Available,
    /// A consumer has processed the record successfully.
    Acknowledged,
    /// Never delivered again: the record was rejected or reached the delivery limit, or the offset has no
    /// deliverable record.
    Archived,
    /// Never delivered again, and archived once it is in the group's dead-letter queue (KIP-1191).
    Archiving,
}

impl DeliveryState {
    /// Returns Kafka's numeric code for the state.
    pub fn to_code(self) -> i8 {
        match self {
            DeliveryState::Available => 0,
            DeliveryState::Acknowledged => 2,
            DeliveryState::Archiving => 3,
            DeliveryState::Archived => 4,
        }
    }

    /// Parses Kafka's numeric code. Returns `None` for a code that is unknown or never persisted.
    pub fn from_code(number: i8) -> Option<DeliveryState> {
        match number {
            0 => Some(DeliveryState::Available),
            2 => Some(DeliveryState::Acknowledged),
            3 => Some(DeliveryState::Archiving),
            4 => Some(DeliveryState::Archived),
            _ => None,
        }
    }

    /// Whether the state never changes again.
    pub fn is_final(self) -> bool {
        matches!(self, DeliveryState::Acknowledged | DeliveryState::Archived)
    }
}

/// A range of consecutive offsets with the same delivery state and delivery count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateBatch {
    /// The first offset.
    pub first: Offset,
    /// The last offset, inclusive.
    pub last: Offset,
    pub state: DeliveryState,
    /// The number of times that each record has been delivered.
    pub delivery_count: i16,
}

impl StateBatch {
    /// Whether the offsets form a valid, non-empty range and the delivery count is not negative.
    pub fn is_valid(&self) -> bool {
        0 <= self.first.0 && self.first <= self.last && self.last.0 < i64::MAX && self.delivery_count >= 0
    }
}

/// The delivery state and delivery count of one record.
type Delivery = (DeliveryState, i16);

/// Merges `updates` into `existing` and drops the offsets below `start`. The input batches must be valid, but
/// may overlap and be in any order. The result is sorted and disjoint, and adjacent batches with the same
/// state and count are combined.
pub fn merge_batches(existing: &[StateBatch], updates: &[StateBatch], start: Offset) -> Vec<StateBatch> {
    let mut states = DeliveryStates::default();
    for batch in existing.iter().chain(updates) {
        let offsets = batch.first.0.max(start.0)..batch.last.0.saturating_add(1);
        if !offsets.is_empty() {
            states.merge(offsets, (batch.state, batch.delivery_count));
        }
    }
    states.into_batches()
}

/// Counts the records at or after `start` that are acknowledged or archived.
pub fn count_complete_records(batches: &[StateBatch], start: Offset) -> i64 {
    let done = batches.iter().filter(|batch| batch.state.is_final());
    done.map(|batch| (batch.last.0 - batch.first.0.max(start.0) + 1).max(0)).sum()
}

/// Disjoint offset ranges, keyed by first offset. The value is the exclusive end and the delivery state.
#[derive(Default)]
struct DeliveryStates(BTreeMap<i64, (i64, Delivery)>);

impl DeliveryStates {
    fn merge(&mut self, offsets: Range<i64>, delivery: Delivery) {
        let before = self.0.range(..offsets.start).next_back().filter(|(_, (end, _))| *end > offsets.start);
        let from = before.map_or(offsets.start, |(first, _)| *first);
        let overlapping: Vec<i64> = self.0.range(from..offsets.end).map(|(first, _)| *first).collect();
        let mut covered_to = offsets.start;
        for first in overlapping {
            let Some((end, existing)) = self.0.remove(&first) else { continue };
            let overlap = first.max(offsets.start)..end.min(offsets.end);
            self.insert(first..overlap.start, existing);
            self.insert(covered_to..overlap.start, delivery);
            self.insert(overlap.clone(), merge_delivery(existing, delivery));
            self.insert(overlap.end..end, existing);
            covered_to = overlap.end;
        }
        self.insert(covered_to..offsets.end, delivery);
    }

    fn insert(&mut self, offsets: Range<i64>, delivery: Delivery) {
        if !offsets.is_empty() {
            self.0.insert(offsets.start, (offsets.end, delivery));
        }
    }

    fn into_batches(self) -> Vec<StateBatch> {
        let mut batches: Vec<StateBatch> = Vec::with_capacity(self.0.len());
        for (first, (end, (state, delivery_count))) in self.0 {
            let last = Offset(end - 1);
            match batches.last_mut() {
                Some(before)
                    if before.last.0 + 1 == first
                        && (before.state, before.delivery_count) == (state, delivery_count) =>
                {
                    before.last = last;
                }
                _ => batches.push(StateBatch { first: Offset(first), last, state, delivery_count }),
            }
        }
        batches
    }
}

/// Merges two states of one record. The first final state wins; if neither is final, `Archiving` and
/// the higher delivery count do.
fn merge_delivery(existing: Delivery, update: Delivery) -> Delivery {
    match (existing.0.is_final(), update.0.is_final()) {
        (true, _) => existing,
        (false, true) => update,
        (false, false) => (existing.0.max(update.0), existing.1.max(update.1)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn batch(first: i64, last: i64, state: DeliveryState, delivery_count: i16) -> StateBatch {
        StateBatch { first: Offset(first), last: Offset(last), state, delivery_count }
    }

    #[test]
    fn merge_keeps_final_states_and_the_highest_delivery_count() {
        use DeliveryState::{Acknowledged, Archived, Available};
        let existing = [batch(0, 4, Available, 2), batch(5, 9, Acknowledged, 1)];
        let updates = [batch(3, 6, Available, 1), batch(8, 12, Archived, 3)];
        let merged = merge_batches(&existing, &updates, Offset(2));
        let expected = [batch(2, 4, Available, 2), batch(5, 9, Acknowledged, 1), batch(10, 12, Archived, 3)];
        assert_eq!(merged, expected);
        assert_eq!(count_complete_records(&merged, Offset(2)), 8);
        assert_eq!(count_complete_records(&merged, Offset(8)), 5);
    }

    #[test]
    fn delivery_state_numbers_match_kafka() {
        for number in -1..=5 {
            let state = DeliveryState::from_code(number);
            assert_eq!(state.map(DeliveryState::to_code).unwrap_or(number), number);
            assert_eq!(state.is_some(), [0, 2, 3, 4].contains(&number));
        }
    }

    fn any_batch() -> impl Strategy<Value = StateBatch> {
        let states = vec![DeliveryState::Available, DeliveryState::Acknowledged, DeliveryState::Archived];
        (0_i64..20, 0_i64..6, proptest::sample::select(states), 0_i16..4)
            .prop_map(|(first, more, state, count)| batch(first, first + more, state, count))
    }

    proptest! {
        #[test]
        fn merge_matches_a_per_record_model(
            existing in proptest::collection::vec(any_batch(), 0..6),
            updates in proptest::collection::vec(any_batch(), 0..6),
            start in 0_i64..10,
        ) {
            let mut table: BTreeMap<i64, Delivery> = BTreeMap::new();
            for state_batch in existing.iter().chain(&updates) {
                for offset in state_batch.first.0.max(start)..=state_batch.last.0 {
                    let delivery = (state_batch.state, state_batch.delivery_count);
                    table
                        .entry(offset)
                        .and_modify(|existing| *existing = merge_delivery(*existing, delivery))
                        .or_insert(delivery);
                }
            }
            let result = merge_batches(&existing, &updates, Offset(start));
            let flat: BTreeMap<i64, Delivery> = result
                .iter()
                .flat_map(|item| (item.first.0..=item.last.0).map(|offset| (offset, (item.state, item.delivery_count))))
                .collect();
            prop_assert_eq!(&flat, &table);
            prop_assert_eq!(result.iter().map(|item| item.last.0 - item.first.0 + 1).sum::<i64>(), table.len() as i64);
            prop_assert!(result.windows(2).all(|pair| pair[0].last < pair[1].first));
            // Merging the same updates again changes nothing.
            prop_assert_eq!(merge_batches(&result, &updates, Offset(start)), result);
        }
    }
}
