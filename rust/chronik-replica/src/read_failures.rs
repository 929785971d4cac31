//! Tracks the followers that have recently failed to confirm a read, to which their leader redirects no consumers.
//!
//! Such a follower sends its consumers back to the leader. It can still be in the ISR, so the leader would
//! otherwise return them immediately, and they would receive nothing.

use chronik_wire::types::NodeId;

use crate::limits;

#[derive(Debug)]
struct RedirectPause {
    node: NodeId,
    until_ms: u64,
    duration_ms: u64,
}

/// A leader's record of its followers' failed reads. The caller records only members, which bounds its size.
#[derive(Debug, Default)]
pub(crate) struct ReadFailures(Vec<RedirectPause>);

impl ReadFailures {
    /// Pauses the redirects to a follower. The pause doubles if it fails again soon after the previous one.
    pub(crate) fn record(&mut self, node: NodeId, now_ms: u64) {
        if self.is_paused(node, now_ms) {
            return;
        }
        self.0.retain(|pause| now_ms < pause.until_ms + limits::REDIRECT_PAUSE_MS_MAX);
        let previous = self.0.extract_if(.., |pause| pause.node == node).last();
        let duration_ms = previous.map_or(limits::REDIRECT_PAUSE_MS_MIN, |pause| 2 * pause.duration_ms);
        let duration_ms = duration_ms.min(limits::REDIRECT_PAUSE_MS_MAX);
        self.0.push(RedirectPause { node, until_ms: now_ms + duration_ms, duration_ms });
    }

    pub(crate) fn is_paused(&self, node: NodeId, now_ms: u64) -> bool {
        self.0.iter().any(|pause| pause.node == node && now_ms < pause.until_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_doubles_while_failures_continue_and_is_reset_afterwards() {
        let (mut failures, node, mut now_ms) = (ReadFailures::default(), NodeId(2), 0);
        let mut pause_after = |wait_ms: u64| {
            now_ms += wait_ms;
            failures.record(node, now_ms);
            failures.record(node, now_ms + 1);
            assert!(!failures.is_paused(NodeId(3), now_ms));
            let seconds = (0..).find(|seconds| !failures.is_paused(node, now_ms + seconds * 1_000)).unwrap();
            now_ms += seconds * 1_000;
            seconds
        };
        assert_eq!([0, 5_000, 5_000, 5_000, 5_000, 5_000].map(&mut pause_after), [5, 10, 20, 40, 60, 60]);
        assert_eq!(pause_after(limits::REDIRECT_PAUSE_MS_MAX), 5);
    }
}
