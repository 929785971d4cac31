//! Where the producer ids of a cluster begin, for tests that put its state back.

use std::ops::Range;
use std::sync::atomic::{AtomicI64, Ordering};

/// What is added to the numbers of every block, one for all nodes of a cluster. Where a test puts the cluster's state
/// back, the controller reserves the same blocks again, while clients live on that have ids of them.
#[derive(Debug, Default)]
pub struct ProducerIdBase {
    base: AtomicI64,
    /// The first id that was never in a block.
    first_unused: AtomicI64,
}

impl ProducerIdBase {
    /// The state goes back to an earlier one: ids begin behind all that were reserved so far.
    pub fn skip_used_ids(&self) {
        self.base.store(self.first_unused.load(Ordering::Relaxed), Ordering::Relaxed);
    }

    /// The first id that was never in a block.
    pub fn first_unused(&self) -> i64 {
        self.first_unused.load(Ordering::Relaxed)
    }

    /// The state is that of another cluster, which had used the ids below this one.
    pub fn start_at(&self, first_unused: i64) {
        self.first_unused.store(first_unused, Ordering::Relaxed);
        self.skip_used_ids();
    }

    pub(super) fn translate_block(&self, first: i64, count: i32) -> Range<i64> {
        let first = self.base.load(Ordering::Relaxed).saturating_add(first);
        let end = first.saturating_add(i64::from(count));
        self.first_unused.fetch_max(end, Ordering::Relaxed);
        first..end
    }
}
