//! The partitions of this node, brought in line with the metadata: replicas that come, move, go and are damaged.

pub(crate) mod blocking;
pub(crate) mod damaged_replicas;
mod opening;
mod orphaned_data;
pub(crate) mod reassignment_reports;
pub(crate) mod reconcile;
mod registry;
mod settings;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use crate::coordinators::Coordinators;
use crate::hosts::Hosts;
use crate::node_state::NodeState;
use crate::runtime::Runtime;
use crate::shard_context::ShardContext;
use damaged_replicas::DamagedReplicas;

/// What one shard does about its partitions.
pub(crate) struct Partitions {
    node: Arc<NodeState>,
    hosts: Hosts,
    runtime: Rc<dyn Runtime>,
    shard: usize,
    coordinators: Rc<Coordinators>,
    damaged_replicas: Rc<DamagedReplicas>,
    /// Directories of replicas that are gone, until the same pass over the image removes them.
    unwanted: RefCell<Vec<String>>,
}

impl Partitions {
    pub(crate) fn new(
        context: ShardContext,
        shard: usize,
        coordinators: Rc<Coordinators>,
        damaged_replicas: Rc<DamagedReplicas>,
    ) -> Rc<Partitions> {
        let ShardContext { node, hosts, runtime } = context;
        Rc::new(Partitions {
            node,
            hosts,
            runtime,
            shard,
            coordinators,
            damaged_replicas,
            unwanted: RefCell::default(),
        })
    }
}
