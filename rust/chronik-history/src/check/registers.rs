//! Time-indexed registers that return the largest number proved before a given time, or the smallest proved
//! after it.
//!
//! The end offset of a log is a max-register: a read must return at least the largest end offset that was
//! proved before the read began. Both registers are monotonic step functions, built with one sort and queried
//! by binary search.

use super::indexed_history::EventId;

/// A number, usually an offset, that an event of the history establishes at a certain time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Proof {
    pub(super) at_ns: u64,
    pub(super) number: i64,
    /// The event that is cited as evidence in an anomaly report.
    pub(super) event: EventId,
}

/// The running maximum of a set of proofs over time.
#[derive(Debug, Default)]
pub(super) struct MaxRegister {
    /// Sorted by time; the numbers increase too.
    steps: Vec<Proof>,
}

impl MaxRegister {
    pub(super) fn new(mut proofs: Vec<Proof>) -> Self {
        proofs.sort_unstable();
        let mut largest = i64::MIN;
        proofs.retain(|proof| {
            let rises = proof.number > largest;
            largest = largest.max(proof.number);
            rises
        });
        Self { steps: proofs }
    }

    /// Returns the proof with the largest number among those strictly before `time_ns`.
    pub(super) fn max_before(&self, time_ns: u64) -> Option<Proof> {
        let count = self.steps.partition_point(|proof| proof.at_ns < time_ns);
        self.steps.get(count.checked_sub(1)?).copied()
    }

    /// Returns the proof with the largest number overall.
    pub(super) fn overall_max(&self) -> Option<Proof> {
        self.steps.last().copied()
    }

    /// Returns the proofs that raised the maximum, in time order.
    pub(super) fn steps(&self) -> &[Proof] {
        &self.steps
    }
}

/// The minimum of all proofs that come after a given time.
#[derive(Debug, Default)]
pub(super) struct MinAfterRegister {
    /// Sorted by time; the numbers increase too.
    steps: Vec<Proof>,
}

impl MinAfterRegister {
    pub(super) fn new(mut proofs: Vec<Proof>) -> Self {
        proofs.sort_unstable_by(|left, right| {
            right.at_ns.cmp(&left.at_ns).then(left.number.cmp(&right.number))
        });
        let mut smallest = i64::MAX;
        proofs.retain(|proof| {
            let falls = proof.number < smallest;
            smallest = smallest.min(proof.number);
            falls
        });
        proofs.reverse();
        Self { steps: proofs }
    }

    /// Returns the proof with the smallest number among those strictly after `time_ns`.
    pub(super) fn min_after(&self, time_ns: u64) -> Option<Proof> {
        self.steps.get(self.steps.partition_point(|proof| proof.at_ns <= time_ns)).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proof(at_ns: u64, number: i64) -> Proof {
        Proof { at_ns, number, event: EventId(0) }
    }

    #[test]
    fn test_max_register_uses_only_strictly_earlier_proofs() {
        let register = MaxRegister::new(vec![proof(30, 5), proof(10, 7), proof(20, 9), proof(20, 8)]);
        assert_eq!(register.max_before(10), None);
        assert_eq!(register.max_before(11).map(|proof| proof.number), Some(7));
        assert_eq!(register.max_before(20).map(|proof| proof.number), Some(7));
        assert_eq!(register.max_before(21).map(|proof| proof.number), Some(9));
        assert_eq!(register.max_before(99).map(|proof| proof.number), Some(9));
    }

    #[test]
    fn test_min_after_register_uses_only_strictly_later_proofs() {
        let register = MinAfterRegister::new(vec![proof(30, 5), proof(10, 1), proof(20, 9), proof(20, 3)]);
        assert_eq!(register.min_after(9).map(|proof| proof.number), Some(1));
        assert_eq!(register.min_after(10).map(|proof| proof.number), Some(3));
        assert_eq!(register.min_after(20).map(|proof| proof.number), Some(5));
        assert_eq!(register.min_after(30), None);
    }
}
