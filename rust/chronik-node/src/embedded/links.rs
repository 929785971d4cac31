//! Injects faults into the links between nodes. Messages are dropped or delayed at the sender, so the faults
//! work the same for both transports.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::error::ClusterError;
use super::shards::Shards;
use crate::launch;
use crate::peers::links::Links;

/// The links between the nodes of a cluster.
pub(super) struct NodeLinks {
    shards: Arc<Shards>,
    /// Caches whether any link has a fault, so that a check needs no call to a shard.
    has_faults: AtomicBool,
}

impl NodeLinks {
    pub(super) fn new(shards: Arc<Shards>) -> NodeLinks {
        NodeLinks { shards, has_faults: AtomicBool::new(false) }
    }

    /// Whether any link has a fault. If so, calls cannot rely on every node reaching every other node.
    pub(super) fn has_faults(&self) -> bool {
        self.has_faults.load(Ordering::Relaxed)
    }

    /// Applies `update` to every shard's copy of the link state.
    pub(super) fn update(
        &self,
        update: impl Fn(&mut Links) + Clone + Send + 'static,
    ) -> Result<(), ClusterError> {
        self.shards.run_on_all(move |shard| update(&mut shard.links().borrow_mut()))?;
        let check_faults = |shard: std::rc::Rc<crate::shard::Shard>| {
            launch::ready_future(shard.links().borrow().has_faults())
        };
        self.has_faults
            .store(self.shards.call(0, "the state of the links", check_faults)?, Ordering::Relaxed);
        Ok(())
    }
}
