//! The event queue of the discrete-event simulation. Events with the same time are returned in the order in
//! which they were scheduled, which keeps runs deterministic.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

/// Future events, ordered by simulated time in microseconds.
pub(crate) struct EventQueue<E> {
    entries: BinaryHeap<Entry<E>>,
    last_sequence: u64,
}

struct Entry<E> {
    at_us: u64,
    sequence: u64,
    event: E,
}

impl<E> Ord for Entry<E> {
    /// Reverses the order, because `BinaryHeap` is a max-heap and the earliest entry must come first.
    fn cmp(&self, other: &Self) -> Ordering {
        (other.at_us, other.sequence).cmp(&(self.at_us, self.sequence))
    }
}

impl<E> PartialOrd for Entry<E> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<E> PartialEq for Entry<E> {
    fn eq(&self, other: &Self) -> bool {
        self.sequence == other.sequence
    }
}

impl<E> Eq for Entry<E> {}

impl<E> Default for EventQueue<E> {
    fn default() -> Self {
        EventQueue { entries: BinaryHeap::new(), last_sequence: 0 }
    }
}

impl<E> EventQueue<E> {
    /// Schedules an event for the simulated time `at_us`.
    pub(crate) fn schedule(&mut self, at_us: u64, event: E) {
        self.last_sequence += 1;
        self.entries.push(Entry { at_us, sequence: self.last_sequence, event });
    }

    /// Removes and returns the earliest event with its time, unless it is later than `until_us`.
    pub(crate) fn pop_due(&mut self, until_us: u64) -> Option<(u64, E)> {
        if self.entries.peek()?.at_us > until_us {
            return None;
        }
        self.entries.pop().map(|entry| (entry.at_us, entry.event))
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
