//! Yield points that keep compaction from delaying the threads that serve clients.
//!
//! A scheduler may let a running thread finish a time slice of several milliseconds. Each yield point ends
//! the slice early. A lower thread priority would not do that, and it could block every thread that needs a
//! lock that the compaction holds (priority inversion).

/// The number of records processed between two yields, which takes some tens of microseconds.
const RECORDS_PER_YIELD: u32 = 64;

/// Yields the CPU to any thread that is waiting for it.
pub(super) fn yield_cpu() {
    std::thread::yield_now();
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
