//! The memory budget of a node, which all of its threads share.
//!
//! Each [`MemoryUse`] has a share of the limit, so that a client which exhausts one use does not stop the others. The
//! rest covers the binary, stacks, short-lived buffers and fragmentation.
//!
//! A node must reject clients when it has no memory for their state, whereas smaller caches only cost time. Producers and
//! coordinators therefore grow beyond their shares: first into half of each other's, while that is unused, and then into
//! most of those of the caches.
//!
//! The counts are estimates, and miss some memory. A server therefore also measures its process, and *squeezes* the shares
//! of all uses that only cost time while it is close to the limit.
//!
//! The budget only counts. An owner checks [`MemoryBudget::available`] before it accepts optional work, and
//! records what it holds in a [`Charge`]. Charging never fails, because committed and stored state must be
//! applied under any limit.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use bytes::Bytes;
use chronik_wire::limits::MAX_DECOMPRESSED_BYTES;

use crate::limits;

/// The largest share of responses. More would only be filled by clients that do not read.
const RESPONSES_BYTES_MAX: usize = 2 << 30;
/// The uses that give up memory for state, and how many quarters of their shares they give up at most.
const LENDERS: [MemoryUse; 3] = [MemoryUse::Caches, MemoryUse::FetchSessions, MemoryUse::Compaction];
const LENT_QUARTERS_MAX: usize = 3;
/// The part of a share that is left while the budget is squeezed.
const SQUEEZE_DIVISOR: usize = 8;
/// The part of the limit that one request, batch or record may have.
const ENTRY_DIVISOR: usize = 4;
/// The precision of [`Charge::set_rounded`].
const ROUNDING_BYTES: usize = 64 << 10;

macro_rules! uses {
    ($($(#[$meta:meta])* $variant:ident = $label:literal, $percent:literal;)*) => {
        /// A purpose for which a node holds memory.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum MemoryUse {
            $($(#[$meta])* $variant,)*
        }

        impl MemoryUse {
            pub const ALL: &[MemoryUse] = &[$(MemoryUse::$variant),*];

            /// Returns the name in metrics and log lines.
            pub fn label(self) -> &'static str {
                [$($label),*][self as usize]
            }

            /// Returns the share of the limit before any lending, in percent.
            pub fn percent(self) -> usize {
                [$($percent),*][self as usize]
            }
        }
    };
}

uses! {
    /// Requests that await their response.
    Requests = "requests", 10;
    /// Responses that are not sent yet.
    Responses = "responses", 12;
    /// Recent log entries.
    Caches = "caches", 8;
    /// Messages that are queued for other nodes.
    PeerQueues = "peer_queues", 6;
    FetchSessions = "fetch_sessions", 3;
    /// The producer ids and aborted transactions of all replicas.
    Producers = "producers", 8;
    /// Groups, offsets, transactional ids and share-partitions.
    Coordinators = "coordinators", 15;
    /// The Schema Registry's state, and parsed schemas.
    Schemas = "schemas", 4;
    /// The key maps and buffers of running compactions.
    Compaction = "compaction", 6;
    /// The request bodies and unsent responses of the HTTP ports.
    Http = "http", 4;
    /// The indexes of active segments.
    Indexes = "indexes", 2;
}

#[derive(Debug)]
pub struct MemoryBudget {
    limit_bytes: usize,
    is_squeezed: AtomicBool,
    used: [AtomicUsize; MemoryUse::ALL.len()],
    peaks: [AtomicUsize; MemoryUse::ALL.len()],
}

impl MemoryBudget {
    pub fn new(limit_bytes: usize) -> Arc<MemoryBudget> {
        Arc::new(MemoryBudget {
            limit_bytes,
            is_squeezed: AtomicBool::new(false),
            used: Default::default(),
            peaks: Default::default(),
        })
    }

    pub fn limit_bytes(&self) -> usize {
        self.limit_bytes
    }

    /// Sets whether the process is close to the limit, whatever the charges say.
    pub fn set_squeezed(&self, is_squeezed: bool) {
        self.is_squeezed.store(is_squeezed, Ordering::Relaxed);
    }

    pub fn is_squeezed(&self) -> bool {
        self.is_squeezed.load(Ordering::Relaxed)
    }

    /// Returns the part of an allowance of `bytes` that may be used now.
    pub fn squeeze(&self, bytes: usize) -> usize {
        if self.is_squeezed() { bytes.div_ceil(SQUEEZE_DIVISOR) } else { bytes }
    }

    /// Returns the size of the largest request, and of the largest batch after recompression.
    pub fn entry_bytes_max(&self) -> usize {
        self.limit_bytes / ENTRY_DIVISOR
    }

    /// Returns the smallest limit that allows an entry of `bytes`.
    pub fn limit_for_entry(bytes: usize) -> usize {
        bytes * ENTRY_DIVISOR
    }

    /// Returns the size of the largest record of a batch of `batch_bytes` that may be decompressed into memory.
    pub fn record_bytes_max(&self, batch_bytes: usize) -> usize {
        self.entry_bytes_max().min(MAX_DECOMPRESSED_BYTES).max(batch_bytes)
    }

    /// Returns the bytes that `usage` may hold now.
    pub fn share(&self, usage: MemoryUse) -> usize {
        let state_leaving = |other| {
            let kept_for_other = self.used(other).max(self.base_share(other) / 2);
            (self.base_state_bytes() + self.lendable_bytes()).saturating_sub(kept_for_other)
        };
        match usage {
            MemoryUse::Producers => state_leaving(MemoryUse::Coordinators).max(self.base_share(usage) / 2),
            MemoryUse::Coordinators => state_leaving(MemoryUse::Producers).max(self.base_share(usage) / 2),
            MemoryUse::Responses => self.base_share(usage).min(RESPONSES_BYTES_MAX),
            _ if LENDERS.contains(&usage) => self.after_lending(self.base_share(usage)),
            _ => self.base_share(usage),
        }
    }

    /// Reduces the size of a cache by its part of the memory that state has borrowed.
    pub fn after_lending(&self, bytes: usize) -> usize {
        let state_bytes = self.used(MemoryUse::Producers) + self.used(MemoryUse::Coordinators);
        match state_bytes.saturating_sub(self.base_state_bytes()).min(self.lendable_bytes()) {
            0 => bytes,
            borrowed => bytes - bytes / 100 * (100 * borrowed).div_ceil(self.base_lender_bytes()),
        }
    }

    fn base_share(&self, usage: MemoryUse) -> usize {
        self.limit_bytes / 100 * usage.percent()
    }

    fn base_state_bytes(&self) -> usize {
        self.base_share(MemoryUse::Producers) + self.base_share(MemoryUse::Coordinators)
    }

    fn base_lender_bytes(&self) -> usize {
        LENDERS.iter().map(|lender| self.base_share(*lender)).sum()
    }

    fn lendable_bytes(&self) -> usize {
        self.base_lender_bytes() / 4 * LENT_QUARTERS_MAX
    }

    /// Returns the bytes that one of `shards` shards may read for lagging followers. They then wait in the peer queues.
    pub fn catch_up_bytes(&self, shards: usize) -> usize {
        (self.share(MemoryUse::PeerQueues) / shards).clamp(1, limits::CATCH_UP_BYTES_MAX)
    }

    pub fn used(&self, usage: MemoryUse) -> usize {
        self.used[usage as usize].load(Ordering::Relaxed)
    }

    fn squeezed_share(&self, usage: MemoryUse) -> usize {
        let is_state = matches!(usage, MemoryUse::Producers | MemoryUse::Coordinators | MemoryUse::Schemas);
        if is_state { self.share(usage) } else { self.squeeze(self.share(usage)) }
    }

    pub fn available(&self, usage: MemoryUse) -> usize {
        self.squeezed_share(usage).saturating_sub(self.used(usage))
    }

    /// Whether less than a quarter of the share is left.
    pub fn is_short(&self, usage: MemoryUse) -> bool {
        self.available(usage) < self.squeezed_share(usage) / 4
    }

    /// Returns the most that `usage` has held since [`take_peak`](Self::take_peak).
    pub fn peak(&self, usage: MemoryUse) -> usize {
        self.peaks[usage as usize].load(Ordering::Relaxed)
    }

    pub fn take_peak(&self, usage: MemoryUse) -> usize {
        self.peaks[usage as usize].swap(self.used(usage), Ordering::Relaxed)
    }

    /// Counts `bytes` as used until the result is dropped.
    pub fn charge(self: &Arc<Self>, usage: MemoryUse, bytes: usize) -> Charge {
        let mut charge = Charge { budget: Arc::clone(self), usage, bytes: 0 };
        charge.set(bytes);
        charge
    }
}

/// The memory that one owner holds. It returns to the budget when this is dropped, on any thread.
#[derive(Debug)]
pub struct Charge {
    budget: Arc<MemoryBudget>,
    usage: MemoryUse,
    bytes: usize,
}

impl Charge {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn set(&mut self, bytes: usize) {
        if bytes != self.bytes {
            // The addition wraps, so it also subtracts.
            let (index, change) = (self.usage as usize, bytes.wrapping_sub(self.bytes));
            let used = self.budget.used[index].fetch_add(change, Ordering::Relaxed).wrapping_add(change);
            if used > self.budget.peak(self.usage) {
                self.budget.peaks[index].fetch_max(used, Ordering::Relaxed);
            }
            self.bytes = bytes;
        }
    }

    /// Rounds down, so that a total which changes with every request rarely writes to the shared counter.
    pub fn set_rounded(&mut self, bytes: usize) {
        self.set(bytes - bytes % ROUNDING_BYTES);
    }
}

/// Returns `data`, which keeps `guard`, such as a [`Charge`], until its last clone or slice is dropped.
pub fn guarded_bytes(data: Bytes, guard: impl Send + 'static) -> Bytes {
    struct Guarded<G>(Bytes, G);
    impl<G> AsRef<[u8]> for Guarded<G> {
        fn as_ref(&self) -> &[u8] {
            &self.0
        }
    }
    Bytes::from_owner(Guarded(data, guard))
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::MemoryUse::{Caches, Coordinators, Producers};
    use super::*;

    #[test]
    fn a_squeeze_slows_requests_down_and_rejects_no_state() {
        let memory = MemoryBudget::new(100_000);
        let before = memory.available(Producers);
        memory.set_squeezed(true);
        assert_eq!((memory.available(MemoryUse::Requests), memory.available(Producers)), (1_250, before));
    }

    #[test]
    fn state_borrows_from_the_caches_and_leaves_memory_for_other_state() {
        let memory = MemoryBudget::new(100_000);
        let _within_the_shares = memory.charge(Producers, 23_000);
        assert_eq!(memory.share(Caches), 8_000);
        let _producers = memory.charge(Producers, memory.available(Producers));
        assert_eq!((memory.used(Producers), memory.available(Coordinators)), (28_250, 7_500));
        let _coordinators = memory.charge(Coordinators, memory.available(Coordinators));
        assert_eq!(memory.share(Caches), 2_000);
        assert_eq!(MemoryUse::ALL.iter().map(|usage| memory.share(*usage)).sum::<usize>(), 78_000);
    }
}
