//! Yield points that keep compaction from delaying the threads that serve clients.
//!
//! A scheduler may let a running thread finish a time slice of several milliseconds. A yield ends
//! the slice early. A lower thread priority would not do that, and it could block every thread that needs a
//! lock that the compaction holds (priority inversion).

use std::cell::Cell;

/// The number of records processed between two yields, which takes some tens of microseconds.
const RECORDS_PER_YIELD: u32 = 64;

thread_local! {
    static ON_YIELD: Cell<fn()> = const { Cell::new(|| ()) };
}

/// Sets the function that jobs on this thread call at each yield point. It decides whether to yield, which takes a clock.
pub fn set_yield_hook(hook: fn()) {
    ON_YIELD.set(hook);
}

pub(super) fn yield_cpu() {
    ON_YIELD.get()();
}

/// Counts the records of a batch and yields after every `RECORDS_PER_YIELD` of them.
#[derive(Default)]
pub(super) struct YieldCounter {
    records: u32,
}

impl YieldCounter {
    pub(super) fn count_record(&mut self) {
        self.records += 1;
        if self.records.is_multiple_of(RECORDS_PER_YIELD) {
            yield_cpu();
        }
    }
}
