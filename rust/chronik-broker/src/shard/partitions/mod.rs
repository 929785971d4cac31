//! Manages the replicas of this node: creates, reconfigures and removes them according to the metadata, and
//! replaces corrupt ones.

pub(crate) mod corrupt_replicas;
mod disposal;
mod fencing;
mod labels;
pub(crate) mod metadata_replica;
mod opening;
pub(crate) mod reassignment_reports;
pub(crate) mod reconcile;
mod registry;
pub(crate) mod remedy;
pub(crate) mod salvage;
mod settings;
pub(crate) mod unused_data;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use chronik_replica::DiskMonitor;

use crate::shard::context::ShardContext;
use crate::shard::coordinators::Coordinators;
use crate::shard::partitions::corrupt_replicas::CorruptReplicas;
use crate::shard::partitions::unused_data::UnusedData;
use crate::state::background_tasks::BackgroundTasks;
use crate::state::cluster::node_membership::NodeMembership;
use crate::state::cluster::shared_view::SharedView;
use crate::state::config::BrokerConfig;
use crate::state::hosts::Hosts;
use crate::state::local_replicas::LocalReplicas;
use crate::state::metadata::MetadataState;
use crate::state::runtime::Runtime;
use crate::state::undecodable::Undecodable;

/// Manages the replicas of one shard.
pub(crate) struct Partitions {
    config: Arc<BrokerConfig>,
    background_tasks: Arc<BackgroundTasks>,
    undecodable: Undecodable,
    metadata: Arc<MetadataState>,
    view: Arc<SharedView>,
    disk: Arc<DiskMonitor>,
    membership: Arc<NodeMembership>,
    replicas: Arc<LocalReplicas>,
    hosts: Hosts,
    runtime: Rc<dyn Runtime>,
    shard: usize,
    coordinators: Rc<Coordinators>,
    corrupt_replicas: Rc<CorruptReplicas>,
    unused_data: Rc<UnusedData>,
    /// The directories of closed replicas, which go to `unused_data` later in the same reconciliation pass.
    closed_directories: RefCell<Vec<String>>,
}

impl Partitions {
    pub(crate) fn new(
        context: ShardContext,
        shard: usize,
        coordinators: Rc<Coordinators>,
        corrupt_replicas: Rc<CorruptReplicas>,
        unused_data: Rc<UnusedData>,
    ) -> Rc<Partitions> {
        let ShardContext { node, hosts, runtime } = context;
        Rc::new(Partitions {
            config: Arc::clone(&node.config),
            background_tasks: Arc::clone(&node.background_tasks),
            undecodable: node.undecodable.clone(),
            metadata: Arc::clone(&node.metadata),
            view: Arc::clone(&node.view),
            disk: Arc::clone(&node.disk),
            membership: Arc::clone(&node.membership),
            replicas: Arc::clone(&node.replicas),
            hosts,
            runtime,
            shard,
            coordinators,
            corrupt_replicas,
            unused_data,
            closed_directories: RefCell::default(),
        })
    }
}
