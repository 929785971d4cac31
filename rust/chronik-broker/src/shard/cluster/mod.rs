//! Cluster membership: bootstrap, registration and removal of nodes, lost and restored disks, cluster levels,
//! and the tracking of live nodes and partition leaders.

mod detours;
pub(crate) mod disk_usage;
mod heartbeats;
pub(crate) mod levels;
pub(crate) mod lost_disk;
pub(crate) mod membership;
pub(crate) mod registration;
pub(crate) mod removal;
pub(crate) mod rollback;
mod rollback_recovery;
pub(crate) mod unclean_stop;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use chronik_replica::DiskMonitor;
use chronik_wire::types::NodeId;

use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::replica_queries::ReplicaQueries;
use crate::state::cluster::node_membership::NodeMembership;
use crate::state::cluster::shared_view::SharedView;
use crate::state::config::BrokerConfig;
use crate::state::counters::BrokerCounters;
use crate::state::fences::Fences;
use crate::state::hosts::Hosts;
use crate::state::internal_rpc::node_rpc::NodeRpc;
use crate::state::metadata::MetadataState;
use crate::state::runtime::Runtime;

/// Runs the cluster protocols of this node. Each shard has an instance; the one on shard 0 receives the
/// messages of other nodes and does the periodic work.
pub(crate) struct Cluster {
    config: Arc<BrokerConfig>,
    counters: Arc<BrokerCounters>,
    metadata: Arc<MetadataState>,
    view: Arc<SharedView>,
    membership: Arc<NodeMembership>,
    rpc: Arc<NodeRpc>,
    fences: Arc<Fences>,
    disk: Arc<DiskMonitor>,
    replica_queries: Rc<ReplicaQueries>,
    hosts: Hosts,
    runtime: Rc<dyn Runtime>,
    /// Nodes that are not known peers and whose heartbeat has already received a reply in this interval.
    replied_unknown_peers: RefCell<BTreeSet<NodeId>>,
    /// Selects the peer through which the silent peers are probed next.
    detour_attempts: Cell<usize>,
    /// Whether the task that recovers from a disk rollback is running.
    is_recovery_running: Cell<bool>,
    /// Whether this node has logged that it cannot store the cluster level.
    has_logged_level_store_error: Cell<bool>,
}

impl Cluster {
    pub(crate) fn new(context: ShardContext, replica_queries: Rc<ReplicaQueries>) -> Rc<Cluster> {
        let ShardContext { node, hosts, runtime } = context;
        Rc::new(Cluster {
            config: Arc::clone(&node.config),
            counters: Arc::clone(&node.counters),
            metadata: Arc::clone(&node.metadata),
            view: Arc::clone(&node.view),
            membership: Arc::clone(&node.membership),
            rpc: Arc::clone(&node.rpc),
            fences: Arc::clone(&node.fences),
            disk: Arc::clone(&node.disk),
            replica_queries,
            hosts,
            runtime,
            replied_unknown_peers: RefCell::default(),
            detour_attempts: Cell::new(0),
            is_recovery_running: Cell::new(false),
            has_logged_level_store_error: Cell::new(false),
        })
    }

    /// Returns the nodes that this node exchanges heartbeats with; see `NodeMembership::other_nodes`.
    fn peers(&self) -> impl Iterator<Item = NodeId> + use<> {
        self.membership.other_nodes(&self.metadata.image()).into_iter()
    }
}
