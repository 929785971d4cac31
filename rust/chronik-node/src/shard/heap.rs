//! Decides when the memory of released log caches is returned to the operating system.

use crate::limits;

/// Tracks the largest size of a host's log caches since memory was last returned.
#[derive(Debug, Default)]
pub(super) struct CachePeak {
    bytes: usize,
}

impl CachePeak {
    pub(super) fn is_worth_returning(&self) -> bool {
        self.bytes >= limits::RETURNED_CACHE_BYTES_MIN
    }

    /// Records the current size of the caches, and returns true if their former memory should be returned now.
    /// Under a steady load each release halves the caches, and that memory is about to be used again.
    pub(super) fn should_return_memory(&mut self, cached_bytes: usize) -> bool {
        let has_shrunk = self.is_worth_returning() && cached_bytes < self.bytes / 4;
        self.bytes = if has_shrunk { cached_bytes } else { self.bytes.max(cached_bytes) };
        has_shrunk
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_returned_once_after_a_large_load_has_ended() {
        let mut peak = CachePeak::default();
        let decisions =
            [1, 0, 100, 50, 100, 40, 0, 0].map(|mebibytes| peak.should_return_memory(mebibytes << 20));
        assert_eq!(decisions, [false, false, false, false, false, false, true, false]);
    }
}
