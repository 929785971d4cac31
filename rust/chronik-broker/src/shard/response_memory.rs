//! Fits the records of Fetch and ShareFetch responses into the node's memory budget.
//!
//! A response gets a fraction of the spare memory, so responses shrink as unsent ones accumulate. Its records are
//! charged from their read until the connection takes the response over.

use std::sync::Arc;

use bytes::Bytes;
use chronik_replica::{Charge, MemoryBudget, MemoryUse::Responses};

use crate::limits;

/// Returns the record bytes that one response may have now.
pub(crate) fn allowance(memory: &MemoryBudget) -> usize {
    // Responses are already small when memory becomes short, so that many slow consumers fit before any is disconnected.
    let spare = memory.available(Responses).saturating_sub(memory.share(Responses) / 5);
    (spare / limits::FETCH_MEMORY_DIVISOR).max(limits::FETCH_RESPONSE_BYTES_MIN)
}

/// Whether a first batch may exceed the allowance. The end of the share is reserved for consumers that have shown
/// that they read their responses.
pub(crate) fn admits_large_batch(memory: &MemoryBudget, may_use_reserve: bool) -> bool {
    if may_use_reserve { memory.available(Responses) > 0 } else { !memory.is_short(Responses) }
}

/// Returns the record bytes that a fetch may hold while it waits for `min_bytes`.
pub(crate) fn parked_bytes_max(memory: &MemoryBudget) -> usize {
    if memory.used(Responses) > memory.available(Responses) { 0 } else { allowance(memory) / 2 }
}

pub(crate) fn charge(memory: &Arc<MemoryBudget>, bytes: usize) -> Option<Charge> {
    (bytes > 0).then(|| memory.charge(Responses, bytes * limits::RESPONSE_MEMORY_FACTOR))
}

/// Copies batches that would keep more of a read of `read_bytes` alive than they are charged for.
pub(crate) fn detach(batches: &mut [Bytes], read_bytes: usize) {
    let bytes: usize = batches.iter().map(Bytes::len).sum();
    if bytes * limits::RESPONSE_MEMORY_FACTOR < read_bytes.min(limits::LOG_READ_BUFFER_BYTES) {
        batches.iter_mut().for_each(|batch| *batch = Bytes::copy_from_slice(batch));
    }
}
