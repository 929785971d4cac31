//! The read rule: a fetch waits at the gate to begin and to end a read, and not in between.
//!
//! Committed records need no confirmation; only the start and the end of the log do. A result is *cut short* if a size
//! limit ends it below the end that it reports. The next fetch *continues* the read without the gate if it starts where
//! that result ended, the last confirmation is recent, and its own result is cut short too.
//!
//! The clock limits only the age of watermarks that claim nothing about the end of the log, so this is no leader lease.

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::Offset;

use crate::limits;

/// Where a result ends, and the ends that it reports.
#[derive(Clone, Copy, Debug)]
pub struct ReadExtent {
    /// The offset that the consumer fetches next.
    pub next: Offset,
    pub high_watermark: Offset,
    /// Set for `read_committed`.
    pub last_stable_offset: Option<Offset>,
}

impl ReadExtent {
    fn is_cut_short(self) -> bool {
        let stable =
            self.last_stable_offset.filter(|_| !is_injected(Mutant::ContinuationIgnoresStableOffset));
        self.next < stable.unwrap_or(self.high_watermark)
    }
}

/// A read of one partition that has begun at the gate, and has not reached the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Continuation {
    next: Offset,
    /// When the last gate that has opened was entered.
    confirmed_ms: u64,
    age_ms_max: u64,
}

impl Continuation {
    /// Begins with a result whose gate was entered at `entered_ms`. Returns `None` unless it is cut short.
    pub fn begin(result: ReadExtent, entered_ms: u64, round_trip_ms: u64) -> Option<Continuation> {
        // One round trip passes before a confirmation arrives, and another before the next one does.
        let age_ms_max = 2 * round_trip_ms + limits::CONTINUATION_SLACK_MS;
        result.is_cut_short().then_some(Continuation {
            next: result.next,
            confirmed_ms: entered_ms,
            age_ms_max,
        })
    }

    pub fn has_expired(self, now_ms: u64) -> bool {
        now_ms > self.confirmed_ms + self.age_ms_max && !is_injected(Mutant::ContinuationNeverExpires)
    }

    /// Whether a fetch of `offset` may be read without the gate. Its result must then pass [`advance`](Self::advance).
    pub fn admits(self, offset: Offset, now_ms: u64) -> bool {
        (offset == self.next || is_injected(Mutant::SeekContinues)) && !self.has_expired(now_ms)
    }

    /// Returns the continuation after a result that was read without the gate, or `None` if that must not be sent.
    pub fn advance(self, result: ReadExtent) -> Option<Continuation> {
        (result.is_cut_short() || is_injected(Mutant::EndServedUnconfirmed))
            .then_some(Continuation { next: result.next, ..self })
    }

    /// Whether the gate should be entered in the background.
    pub fn needs_renewal(self, now_ms: u64) -> bool {
        now_ms >= self.confirmed_ms + limits::CONTINUATION_RENEWAL_MS
    }

    /// Records that a gate which was entered at `entered_ms` has opened.
    pub fn renew(&mut self, entered_ms: u64) {
        self.confirmed_ms = self.confirmed_ms.max(entered_ms);
    }
}
