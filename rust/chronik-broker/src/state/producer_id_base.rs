//! Keeps producer ids unique when a test restores an earlier state of the cluster.

use std::ops::Range;
use std::sync::atomic::{AtomicI64, Ordering};

/// A number that is added to every block of producer ids that the controller reserves. All nodes of a cluster
/// share one instance.
///
/// After a test has restored an earlier state, the controller reserves the same blocks again, while clients
/// may still use ids from them. The base moves the new blocks above those ids.
#[derive(Debug, Default)]
pub struct ProducerIdBase {
    base: AtomicI64,
    /// The lowest id above all blocks that have been reserved.
    first_unused: AtomicI64,
}

impl ProducerIdBase {
    /// Makes future blocks start above all ids that have been reserved so far. Call this when an earlier
    /// state is restored.
    pub fn skip_used_ids(&self) {
        self.base.store(self.first_unused.load(Ordering::Relaxed), Ordering::Relaxed);
    }

    /// Returns the lowest id above all blocks that have been reserved.
    pub fn first_unused(&self) -> i64 {
        self.first_unused.load(Ordering::Relaxed)
    }

    /// Makes future blocks start at or above `first_unused`. Call this when starting from the snapshot of
    /// another cluster, which has used the lower ids.
    pub fn start_at(&self, first_unused: i64) {
        self.first_unused.store(first_unused, Ordering::Relaxed);
        self.skip_used_ids();
    }

    /// Returns the producer ids for a block that the controller has reserved, and marks them as used.
    pub(crate) fn claim_ids_of_block(&self, first: i64, count: i32) -> Range<i64> {
        let first = self.base.load(Ordering::Relaxed).saturating_add(first);
        let end = first.saturating_add(i64::from(count));
        self.first_unused.fetch_max(end, Ordering::Relaxed);
        first..end
    }
}
