//! Keeps the indexes of active segments within their share of the memory, by closing the segments with the largest ones.

use super::replicas::Replicas;
use crate::limits;
use crate::memory::{Charge, MemoryUse};

#[derive(Debug, Default)]
pub(super) struct IndexBudget {
    memory: Option<Charge>,
}

impl IndexBudget {
    /// Counts the indexes of all replicas. If the node's share is full, closes those that are at least of average size.
    pub(super) fn enforce(&mut self, replicas: &mut Replicas) {
        let memory = std::sync::Arc::clone(&replicas.shared.env.config.memory);
        let sizes = replicas.iter().map(|replica| (replica.key(), replica.log().active_index_bytes()));
        let mut bytes: usize = sizes.clone().map(|(_, bytes)| bytes).sum();
        let charge = self.memory.get_or_insert_with(|| memory.charge(MemoryUse::Indexes, 0));
        charge.set(bytes);
        if memory.used(MemoryUse::Indexes) <= memory.share(MemoryUse::Indexes) {
            return;
        }
        let large: Vec<_> = sizes.filter(|(_, bytes)| *bytes >= limits::ROLLED_INDEX_BYTES_MIN).collect();
        let average = large.iter().map(|(_, bytes)| bytes).sum::<usize>() / large.len().max(1);
        for (key, size) in large.into_iter().filter(|(_, bytes)| *bytes >= average) {
            replicas.with_replica(key, |replica, shared| replica.close_active_segment(shared));
            bytes -= size;
        }
        charge.set(bytes);
    }
}
