//! Injects faults into the links between nodes. Messages are dropped or delayed at the sender, so the faults
//! work the same for both transports.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use chronik_wire::types::NodeId;
use parking_lot::Mutex;

use super::error::ClusterError;
use super::shards::Shards;
use crate::launch;
use crate::shard::links::Links;

/// The links between the nodes of a cluster.
pub(super) struct NodeLinks {
    shards: Arc<Shards>,
    /// Caches whether any link has a fault, so that a check needs no call to a shard.
    has_faults: AtomicBool,
    /// Caches the links that drop every message.
    severed: Mutex<Vec<(NodeId, NodeId)>>,
}

impl NodeLinks {
    pub(super) fn new(shards: Arc<Shards>) -> NodeLinks {
        NodeLinks { shards, has_faults: AtomicBool::new(false), severed: Mutex::default() }
    }

    /// Whether any link has a fault. If so, calls cannot rely on every node reaching every other node.
    pub(super) fn has_faults(&self) -> bool {
        self.has_faults.load(Ordering::Relaxed)
    }

    /// Returns those of `nodes` that have the fewest severed links.
    pub(super) fn best_connected(&self, mut nodes: Vec<NodeId>) -> Vec<NodeId> {
        let severed = self.severed.lock();
        let count = |node: &NodeId| severed.iter().filter(|(from, to)| from == node || to == node).count();
        let fewest = nodes.iter().map(count).min();
        nodes.retain(|node| Some(count(node)) == fewest);
        nodes
    }

    /// Applies `update` to every shard's copy of the link state.
    pub(super) fn update(
        &self,
        update: impl Fn(&mut Links) + Clone + Send + 'static,
    ) -> Result<(), ClusterError> {
        self.shards.run_on_all(move |shard| shard.update_links(&update))?;
        let check_faults = |shard: std::rc::Rc<crate::shard::Shard>| {
            let links = shard.links().borrow();
            launch::ready_future((links.has_faults(), links.severed().collect::<Vec<_>>()))
        };
        let (has_faults, severed) = self.shards.call(0, "the state of the links", check_faults)?;
        self.has_faults.store(has_faults, Ordering::Relaxed);
        *self.severed.lock() = severed;
        Ok(())
    }
}
