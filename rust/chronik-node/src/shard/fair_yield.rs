//! Decides at which of its yield points a compaction or a large fetch gives up the CPU.
//!
//! A yield lets a waiting shard or disk thread serve its request immediately, and costs little because that request is
//! short. Next to a thread that never blocks, each yield costs a whole time slice. A thread therefore yields only while
//! it has spent less time in yields than between them.

use std::cell::Cell;
use std::time::Instant;

use crate::limits;

thread_local! {
    /// The earliest time for the next yield.
    static NEXT_YIELD: Cell<Option<Instant>> = const { Cell::new(None) };
    /// The time by which the thread will have worked as long as it has yielded.
    static BALANCED_AT: Cell<Option<Instant>> = const { Cell::new(None) };
}

pub(super) fn yield_if_fair() {
    let before = Instant::now();
    if NEXT_YIELD.get().is_some_and(|next| before < next) {
        return;
    }
    let balanced_at = BALANCED_AT.get().map_or(before, |at| at.max(before));
    if balanced_at > before + limits::YIELD_DEBT_MAX {
        return;
    }
    std::thread::yield_now();
    let after = Instant::now();
    BALANCED_AT.set(Some(balanced_at + 2 * (after - before)));
    NEXT_YIELD.set(Some(after + limits::YIELD_INTERVAL_MIN));
}
