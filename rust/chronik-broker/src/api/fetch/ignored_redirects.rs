//! Detects a consumer that does not follow the leader's redirects of a partition.
//!
//! kafka-python and aiokafka discard a preferred read replica that their cached metadata does not list, for example
//! because it was down at their last refresh, and repeat the fetch immediately. Without this check they would receive
//! nothing until their next refresh, minutes later.

use crate::limits;

/// The recent redirects of one partition for one consumer.
#[derive(Default)]
pub(crate) struct IgnoredRedirects {
    count: u32,
    last_ms: u64,
}

impl IgnoredRedirects {
    pub(crate) fn record_redirect(&mut self, now_ms: u64) {
        let is_repeated = self.count < limits::IGNORED_REDIRECTS_MAX && self.is_recent(now_ms);
        *self = IgnoredRedirects { count: if is_repeated { self.count + 1 } else { 1 }, last_ms: now_ms };
    }

    /// Whether the leader should serve the consumer itself for now.
    pub(crate) fn should_serve(&self, now_ms: u64) -> bool {
        self.count >= limits::IGNORED_REDIRECTS_MAX && self.is_recent(now_ms)
    }

    fn is_recent(&self, now_ms: u64) -> bool {
        now_ms < self.last_ms + limits::IGNORED_REDIRECTS_PAUSE_MS
    }
}
