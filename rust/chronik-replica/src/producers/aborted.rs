//! The index of aborted transactions whose records are still in the log. `read_committed` consumers use it to
//! skip those records.
//!
//! The index is part of the replicated state, so every replica returns the same aborted transactions,
//! regardless of which one led when the marker was appended.

use std::collections::VecDeque;

use chronik_wire::types::Offset;

/// The offset range of one aborted transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AbortedRange {
    pub(crate) producer: i64,
    /// Offset of the transaction's first record.
    pub(crate) first: Offset,
    /// Offset of the abort marker.
    pub(crate) last: Offset,
    /// The last stable offset just after the abort. All transactions that end later start at or above it,
    /// which lets a search stop early.
    pub(crate) last_stable: Offset,
}

/// The aborted transactions, in the order of their markers. The list does not limit its own size; the leader
/// rejects new transactions while it is full.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct AbortedTransactions(pub(super) VecDeque<AbortedRange>);

impl AbortedTransactions {
    /// Adds the transaction whose marker has just been applied.
    pub(crate) fn push(&mut self, aborted: AbortedRange) {
        assert!(self.0.back().is_none_or(|newest| newest.last < aborted.last), "markers come in log order");
        self.0.push_back(aborted);
    }

    /// Returns the transactions that may have records in `from..up_to`, in the order of their markers.
    pub(crate) fn in_range(&self, from: Offset, up_to: Offset) -> impl Iterator<Item = &AbortedRange> {
        let first = self.0.partition_point(|aborted| aborted.last < from);
        let mut is_complete = false;
        self.0
            .range(first..)
            .take_while(move |aborted| !std::mem::replace(&mut is_complete, aborted.last_stable >= up_to))
            .filter(move |aborted| aborted.first < up_to)
    }

    /// Removes the transactions whose marker is below `log_start`.
    pub(crate) fn forget_below(&mut self, log_start: Offset) {
        let count = self.0.partition_point(|aborted| aborted.last < log_start);
        self.0.drain(..count);
        if self.0.len() <= self.0.capacity() / 4 {
            self.0.shrink_to_fit();
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn aborted(producer: i64, first: i64, last: i64, last_stable: i64) -> AbortedRange {
        AbortedRange { producer, first: Offset(first), last: Offset(last), last_stable: Offset(last_stable) }
    }

    /// Returns aborted transactions of producer 1 at offsets 0 to 9, producer 2 at 5 to 20, and producer 3 at
    /// 15 to 30.
    fn three_overlapping() -> AbortedTransactions {
        let mut list = AbortedTransactions::default();
        list.push(aborted(1, 0, 9, 5));
        list.push(aborted(2, 5, 20, 15));
        list.push(aborted(3, 15, 30, 31));
        list
    }

    #[test]
    fn in_range_returns_all_overlapping_transactions() {
        let list = three_overlapping();
        let producers = |from, up_to| {
            list.in_range(Offset(from), Offset(up_to)).map(|aborted| aborted.producer).collect::<Vec<_>>()
        };
        assert_eq!(producers(0, 31), [1, 2, 3]);
        assert_eq!(producers(0, 5), [1]);
        assert_eq!(producers(9, 10), [1, 2], "the marker itself belongs to the range");
        assert_eq!(producers(10, 15), [2]);
        assert_eq!(producers(10, 16), [2, 3]);
        assert_eq!(producers(21, 22), [3]);
        assert!(producers(31, 99).is_empty());
    }

    #[test]
    fn transactions_that_end_below_the_log_start_are_removed() {
        let mut list = three_overlapping();
        list.forget_below(Offset(9));
        assert_eq!(list.len(), 3, "the marker at 9 can still be read");
        list.forget_below(Offset(10));
        assert_eq!(list.len(), 2);
        list.forget_below(Offset(99));
        assert_eq!(list, AbortedTransactions::default());
    }
}
