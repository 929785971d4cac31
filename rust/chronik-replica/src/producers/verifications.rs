//! Guards the time between verifying a transaction with its coordinator and appending its first batch
//! (KIP-890).
//!
//! The coordinator confirms that the partition is part of the producer's open transaction, but the
//! transaction can end before the batch is appended. The batch would then follow the marker and open a
//! hanging transaction that no coordinator ever ends. Each verification therefore has a guard. A marker
//! invalidates the producer's guard, and a batch with an invalid guard is rejected.
//!
//! Guards are not replicated and last for one leadership. A lost guard only costs the client a retry.

use std::collections::BTreeMap;

use crate::limits;

/// A unique token for one verification. It stays valid until a marker of the producer is appended, its
/// transaction opens, it is evicted or leadership changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct VerificationGuard(pub(crate) u64);

/// The valid guards, at most one per producer.
#[derive(Debug, Default)]
pub(crate) struct Verifications {
    by_producer: BTreeMap<i64, VerificationGuard>,
    by_guard: BTreeMap<VerificationGuard, i64>,
}

impl Verifications {
    /// Returns the producer's guard, after registering `fresh` if it has none. At the limit, the smallest
    /// guard is evicted; guards are issued in ascending order, so that is the oldest.
    pub(crate) fn get_or_insert_guard(
        &mut self,
        producer: i64,
        fresh: VerificationGuard,
    ) -> VerificationGuard {
        if let Some(guard) = self.by_producer.get(&producer) {
            return *guard;
        }
        if self.by_producer.len() >= limits::VERIFICATIONS_MAX
            && let Some((_, oldest)) = self.by_guard.pop_first()
        {
            self.by_producer.remove(&oldest);
        }
        self.by_producer.insert(producer, fresh);
        self.by_guard.insert(fresh, producer);
        fresh
    }

    /// Whether `guard` is still the producer's guard, which proves that no marker was appended since it was
    /// issued.
    pub(crate) fn is_valid(&self, producer: i64, guard: VerificationGuard) -> bool {
        self.by_producer.get(&producer) == Some(&guard)
    }

    /// Invalidates the producer's guard, because a marker is being appended or its transaction is now open.
    pub(crate) fn invalidate_guard(&mut self, producer: i64) {
        if let Some(guard) = self.by_producer.remove(&producer) {
            self.by_guard.remove(&guard);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verifications_of_a_producer_share_one_guard_until_a_marker() {
        let mut verifications = Verifications::default();
        let guard = verifications.get_or_insert_guard(7, VerificationGuard(1));
        assert_eq!(verifications.get_or_insert_guard(7, VerificationGuard(2)), guard);
        assert!(verifications.is_valid(7, guard) && !verifications.is_valid(8, guard));
        verifications.invalidate_guard(7);
        assert!(!verifications.is_valid(7, guard));
        assert_ne!(verifications.get_or_insert_guard(7, VerificationGuard(3)), guard);
    }

    #[test]
    fn oldest_guard_is_evicted_at_the_limit() {
        let mut verifications = Verifications::default();
        let count = limits::VERIFICATIONS_MAX as i64;
        for producer in 0..=count {
            verifications.get_or_insert_guard(producer, VerificationGuard(producer as u64));
        }
        assert!(!verifications.is_valid(0, VerificationGuard(0)));
        assert!(verifications.is_valid(1, VerificationGuard(1)));
        assert!(verifications.is_valid(count, VerificationGuard(count as u64)));
        assert_eq!(verifications.by_guard.len(), verifications.by_producer.len());
    }
}
