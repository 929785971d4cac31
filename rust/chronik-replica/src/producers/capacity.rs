//! Divides a node's memory for producers among its partitions.
//!
//! Only a leader applies these limits, before it appends, so replicas with different budgets keep the same state. A
//! partition may hold a multiple of the memory that is still free (the dynamic threshold of Choudhury and Hahne, 1998).
//! The largest tables therefore stop growing first, and leave memory for the other partitions.

use crate::limits;
use crate::memory::{MemoryBudget, MemoryUse};

/// The measured heap size of a producer with its recent batches and index entries.
const PRODUCER_BYTES: usize = 320;
/// An aborted transaction, with the average unused capacity of its list.
const ABORTED_BYTES: usize = 48;
const FREE_MEMORY_FACTOR: usize = 4;

pub(crate) fn memory_bytes(producers: usize, aborted: usize) -> usize {
    producers * PRODUCER_BYTES + aborted * ABORTED_BYTES
}

/// Returns the number of producers at which a partition admits no new ones.
pub(crate) fn producers_max(memory: &MemoryBudget) -> usize {
    let free = memory.available(MemoryUse::Producers) / PRODUCER_BYTES;
    (FREE_MEMORY_FACTOR * free).clamp(limits::PRODUCERS_GUARANTEED, limits::PRODUCERS_MAX)
}

/// Returns the number of open and aborted transactions at which a partition admits no new ones. This stops running
/// applications, so they may use all of the memory.
pub(crate) fn transactions_max(memory: &MemoryBudget) -> usize {
    if memory.available(MemoryUse::Producers) > 0 {
        limits::ABORTED_TRANSACTIONS_MAX
    } else {
        limits::ABORTED_TRANSACTIONS_GUARANTEED
    }
}
