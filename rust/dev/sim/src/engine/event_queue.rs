//! The event queue of the discrete-event simulation. Events with the same time are returned in the order in
//! which they were scheduled, which keeps runs deterministic.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Future events, ordered by simulated time in microseconds.
pub(crate) struct EventQueue<E> {
    entries: BinaryHeap<Entry>,
    /// The events, which are kept out of the heap because they are large. An entry has the index of its slot.
    slots: Vec<Option<E>>,
    free_slots: Vec<usize>,
    last_sequence: u64,
}

/// `BinaryHeap` is a max-heap, so the order is reversed.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    at_us: Reverse<u64>,
    sequence: Reverse<u64>,
    slot: usize,
}

impl<E> Default for EventQueue<E> {
    fn default() -> Self {
        EventQueue { entries: BinaryHeap::new(), slots: Vec::new(), free_slots: Vec::new(), last_sequence: 0 }
    }
}

impl<E> EventQueue<E> {
    /// Schedules an event for the simulated time `at_us`.
    pub(crate) fn schedule(&mut self, at_us: u64, event: E) {
        self.last_sequence += 1;
        let slot = self.free_slots.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.slots[slot] = Some(event);
        self.entries.push(Entry { at_us: Reverse(at_us), sequence: Reverse(self.last_sequence), slot });
    }

    /// Removes and returns the earliest event with its time, unless it is later than `until_us`.
    pub(crate) fn pop_due(&mut self, until_us: u64) -> Option<(u64, E)> {
        if self.entries.peek()?.at_us.0 > until_us {
            return None;
        }
        let Entry { at_us, slot, .. } = self.entries.pop()?;
        self.free_slots.push(slot);
        Some((at_us.0, self.slots[slot].take()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_ordered_by_time_and_then_by_insertion() {
        let mut queue = EventQueue::default();
        queue.schedule(5, 'b');
        queue.schedule(1, 'a');
        queue.schedule(5, 'c');
        queue.schedule(9, 'd');
        let order: Vec<_> = std::iter::from_fn(|| queue.pop_due(5)).collect();
        assert_eq!(order, [(1, 'a'), (5, 'b'), (5, 'c')]);
    }
}
