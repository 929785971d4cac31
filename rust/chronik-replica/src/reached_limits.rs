//! Counts and logs each time that a node rejects, drops or delays work because of a capacity limit, and tracks which
//! limits still affect clients.

use std::collections::BTreeMap;
use std::fmt::Display;

use parking_lot::Mutex;

/// How long a limit counts as reached after its last occurrence, at least.
const LASTS_MS_MIN: u64 = 10_000;
/// Occurrences that are further apart than this do not predict the next one.
const INTERVAL_MS_MAX: u64 = 60_000;
/// How long a limit that only delays clients must be reached before it is a problem.
const BURST_MS: u64 = 3_000;
/// Longer than the default interval between two attempts to compact.
const RETRY_MS: u64 = 30_000;

/// What reaching a limit means for clients.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    /// None, or only on a client that misbehaves.
    None,
    /// Clients wait or retry, which is normal during a burst.
    Delays,
    /// Work fails until something changes.
    Rejects,
    /// The same for a background task, which tries again only rarely.
    Postpones,
}

/// Every limit. `docs/reference/limits.md` explains them.
const LIMITS: [(&str, Effect); 30] = [
    ("compaction_space", Effect::Postpones),
    ("connections", Effect::Rejects),
    ("coordinator_memory", Effect::Rejects),
    ("coordinator_requests", Effect::Delays),
    ("coordinator_state", Effect::Rejects),
    (ReachedLimits::COPY_SPACE, Effect::Rejects),
    ("dead_letters", Effect::Rejects),
    ("fetch_session_memory", Effect::None),
    ("fetch_sessions", Effect::None),
    ("file_descriptors", Effect::Rejects),
    ("groups", Effect::Rejects),
    ("http_connections", Effect::Delays),
    ("http_memory", Effect::Delays),
    ("memory_limit", Effect::None),
    ("metadata", Effect::Delays),
    ("metadata_size", Effect::Rejects),
    ("offsets", Effect::Rejects),
    ("partition_transactions", Effect::Rejects),
    ("peer_calls", Effect::Delays),
    ("peer_queue", Effect::Delays),
    ("process_memory", Effect::Delays),
    ("producer_evictions", Effect::None),
    ("producers", Effect::Rejects),
    ("quota_buckets", Effect::None),
    ("request_items", Effect::Delays),
    ("request_memory", Effect::Delays),
    ("response_memory", Effect::Delays),
    ("share_sessions", Effect::Rejects),
    ("transactions", Effect::Rejects),
    ("unread_responses", Effect::None),
];

fn effect_of(limit: &str) -> Effect {
    let known = LIMITS.iter().find(|(name, _)| *name == limit);
    debug_assert!(known.is_some(), "the limit {limit} is not listed");
    known.map_or(Effect::None, |(_, effect)| *effect)
}

/// The occurrences of one limit. The times are those of the samples that saw them.
#[derive(Debug, Default)]
struct Occurrences {
    count: u64,
    message: String,
    is_unsampled: bool,
    /// The start of the latest series.
    first_ms: u64,
    last_ms: Option<u64>,
    lasts_until_ms: u64,
}

/// The counts of `chronik_limit_reached_total`, which all threads of a node share.
#[derive(Debug, Default)]
pub struct ReachedLimits {
    by_name: Mutex<BTreeMap<&'static str, Occurrences>>,
}

impl ReachedLimits {
    /// The limit that pauses the copy of a replica.
    pub const COPY_SPACE: &str = "copy_space";

    /// Returns the name of every limit.
    pub fn names() -> impl Iterator<Item = &'static str> {
        LIMITS.iter().map(|(name, _)| *name)
    }

    /// Records that `limit` was reached. `message` states the consequence and the value, and after a semicolon the remedy.
    ///
    /// Call this for every occurrence: the node's log limits the rate of lines, separately for each `limit`.
    pub fn record(&self, limit: &'static str, message: impl Display) {
        tracing::warn!(limit, "{message}");
        let mut by_name = self.by_name.lock();
        let occurrences = by_name.entry(limit).or_default();
        occurrences.count += 1;
        if !std::mem::replace(&mut occurrences.is_unsampled, true) {
            occurrences.message = message.to_string();
        }
    }

    /// Records that the condition of the last [`record`](Self::record) still holds, without counting or logging it.
    pub fn prolong(&self, limit: &'static str) {
        if let Some(occurrences) = self.by_name.lock().get_mut(limit) {
            occurrences.is_unsampled = true;
        }
    }

    /// Returns how often each limit was reached. Limits that were never reached are absent.
    pub fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.by_name.lock().iter().map(|(limit, occurrences)| (*limit, occurrences.count)).collect()
    }

    /// Dates the occurrences since the last call, because those who record them have no common clock.
    pub fn sample(&self, now_ms: u64) {
        for (limit, found) in self.by_name.lock().iter_mut().filter(|(_, found)| found.is_unsampled) {
            if now_ms >= found.lasts_until_ms {
                found.first_ms = now_ms;
            }
            let interval_ms = found.last_ms.map(|last_ms| now_ms.saturating_sub(last_ms));
            let expected_ms = interval_ms.filter(|ms| *ms <= INTERVAL_MS_MAX).map_or(0, |ms| 2 * ms);
            let least_ms = if effect_of(limit) == Effect::Postpones { RETRY_MS } else { LASTS_MS_MIN };
            found.lasts_until_ms = now_ms + expected_ms.max(least_ms);
            (found.last_ms, found.is_unsampled) = (Some(now_ms), false);
        }
    }

    /// Returns each limit that currently rejects or delays work, with a recent message.
    pub fn lasting(&self, now_ms: u64) -> Vec<(&'static str, String)> {
        self.sample(now_ms);
        let is_lasting = |limit, found: &Occurrences| match effect_of(limit) {
            _ if now_ms >= found.lasts_until_ms => false,
            Effect::None => false,
            Effect::Delays => found.last_ms >= Some(found.first_ms + BURST_MS),
            Effect::Rejects | Effect::Postpones => true,
        };
        let by_name = self.by_name.lock();
        let lasting = by_name.iter().filter(|(limit, found)| is_lasting(limit, found));
        lasting.map(|(limit, found)| (*limit, found.message.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reaches `limit` at the given times, and returns whether it lasts at `now_ms`.
    fn lasts(limit: &'static str, times_ms: &[u64], now_ms: u64) -> bool {
        let limits = ReachedLimits::default();
        for time_ms in times_ms {
            limits.record(limit, "full; free it");
            limits.sample(*time_ms);
        }
        limits.lasting(now_ms) == [(limit, "full; free it".to_owned())]
    }

    #[test]
    fn a_rejection_lasts_until_the_next_one_is_overdue() {
        assert!(lasts("producers", &[0], 9_999) && !lasts("producers", &[0], 10_000));
        assert!(lasts("producers", &[0, 20_000], 59_999) && !lasts("producers", &[0, 20_000], 60_000));
        assert!(!lasts("producers", &[0, 100_000], 110_000));
        assert!(lasts("compaction_space", &[0], 15_000));
    }

    #[test]
    fn a_burst_of_delays_is_no_problem() {
        assert!(
            !lasts("request_memory", &[0, 1_000], 5_000) && !lasts("request_memory", &[0, 30_000], 30_000)
        );
        assert!(lasts("request_memory", &[0, 1_000, 3_000], 5_000));
        assert!(!lasts("fetch_sessions", &[0, 5_000], 5_000));
    }
}
