//! Faults of the links between nodes. They are the same for both transports: a message is lost or held where it is
//! sent.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::error::ClusterError;
use super::shards::Shards;
use crate::launch;
use crate::peers::links::Links;

/// The links between the nodes of a cluster.
pub(super) struct NodeLinks {
    shards: Arc<Shards>,
    /// Whether any has a fault.
    has_faults: AtomicBool,
}

impl NodeLinks {
    pub(super) fn new(shards: Arc<Shards>) -> NodeLinks {
        NodeLinks { shards, has_faults: AtomicBool::new(false) }
    }

    /// Whether a link has a fault: then nobody can be expected to hear of everybody.
    pub(super) fn has_faults(&self) -> bool {
        self.has_faults.load(Ordering::Relaxed)
    }

    /// Changes the links as every shard sees them.
    pub(super) fn update(
        &self,
        update: impl Fn(&mut Links) + Clone + Send + 'static,
    ) -> Result<(), ClusterError> {
        self.shards.run_on_all(move |shard| update(&mut shard.links().borrow_mut()))?;
        let check_faults =
            |shard: std::rc::Rc<crate::shard::Shard>| launch::ready(shard.links().borrow().has_faults());
        self.has_faults
            .store(self.shards.call(0, "the state of the links", check_faults)?, Ordering::Relaxed);
        Ok(())
    }
}
