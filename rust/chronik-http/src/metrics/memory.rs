//! Metrics of the node's memory budget.

use chronik_broker::{MemoryUse, NodeState};

use super::exposition::{Exposition, Metric};

const LIMIT: Metric = ("chronik_memory_limit_bytes", "The memory that the node stays within.");
const USED: Metric = ("chronik_memory_used_bytes", "Memory that one use holds.");
const SHARE: Metric = ("chronik_memory_share_bytes", "The part of the memory limit that one use may hold.");

pub(super) fn write(out: &mut Exposition, node: &NodeState) {
    let memory = &node.config.memory;
    out.add(LIMIT, memory.limit_bytes());
    for &usage in MemoryUse::ALL {
        out.add_with_labels(USED, &[("use", usage.label())], &memory.used(usage));
        out.add_with_labels(SHARE, &[("use", usage.label())], &memory.share(usage));
    }
}
