//! Decides when the memory that a node has freed is returned to the operating system.

use chronik_replica::{MemoryBudget, MemoryUse};

use crate::limits;

/// Tracks the largest size of each use since memory was last returned. The shards of a node share it.
#[derive(Debug, Default)]
pub(crate) struct HeapPeaks {
    bytes: [usize; MemoryUse::ALL.len()],
    next_check_ms: u64,
}

impl HeapPeaks {
    pub(super) fn is_worth_returning(&self) -> bool {
        self.bytes.iter().sum::<usize>() >= limits::RETURNED_BYTES_MIN
    }

    /// Returns true if memory should be returned now. It compares the peaks of whole intervals and ignores moderate
    /// changes, because under a steady load freed memory is about to be used again.
    pub(super) fn should_return_memory(&mut self, memory: &MemoryBudget, now_ms: u64) -> bool {
        if now_ms < self.next_check_ms {
            return false;
        }
        self.next_check_ms = now_ms + limits::MEMORY_CHECK_INTERVAL_MS;
        let recent = std::array::from_fn(|index| memory.take_peak(MemoryUse::ALL[index]));
        let mut freed_bytes = 0;
        for (peak, recent) in self.bytes.iter_mut().zip(recent) {
            *peak = usize::max(*peak, recent);
            freed_bytes += if recent < *peak / 2 { *peak - recent } else { 0 };
        }
        // Next to a large load, a small amount is not worth the page faults that follow.
        let has_shrunk = freed_bytes >= limits::RETURNED_BYTES_MIN.max(self.bytes.iter().sum::<usize>() / 8);
        if has_shrunk {
            self.bytes = recent;
        }
        has_shrunk
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_returned_once_after_a_large_load_has_ended() {
        let (mut peaks, memory, mut now_ms) = (HeapPeaks::default(), MemoryBudget::new(1 << 30), 0);
        let decisions = [1, 0, 100, 50, 100, 60, 0, 0].map(|mebibytes| {
            drop(memory.charge(MemoryUse::Compaction, mebibytes << 20));
            now_ms += limits::MEMORY_CHECK_INTERVAL_MS;
            peaks.should_return_memory(&memory, now_ms)
        });
        assert_eq!(decisions, [false, false, false, false, false, false, true, false]);
    }
}
