//! What one shard's broker consists of. Handlers ask the parts; each part owns its state and was given what it needs.

use std::cell::RefCell;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use crate::admin::configs::ConfigAdmin;
use crate::admin::topics::TopicAdmin;
use crate::cluster::Cluster;
use crate::cluster::removal::Removal;
use crate::coordinators::{CoordinatorFinder, Coordinators};
use crate::fetch::cold_reads::LogReader;
use crate::fetch::session::FetchSessionCache;
use crate::hosts::Hosts;
use crate::internal_rpc::controller::ControllerClient;
use crate::internal_rpc::peer_requests::{LocalRequestHandler, PeerRequests};
use crate::metadata::lookup::TopicLookup;
use crate::metadata::topic_configs::TopicConfigs;
use crate::node_state::NodeState;
use crate::partitions::Partitions;
use crate::partitions::corrupt_replicas::CorruptReplicas;
use crate::partitions::reassignment_reports::ReassignmentReports;
use crate::produce::producer_ids::ProducerIdAllocator;
use crate::produce::verification::TransactionVerifier;
use crate::runtime::Runtime;
use crate::shard_context::ShardContext;
use crate::share_groups::{ShareCoordinatorClient, ShareLeaders};

/// The parts of a node's broker on one of its shards.
pub(crate) struct BrokerParts {
    /// What this node's shards share.
    pub(crate) node: Arc<NodeState>,
    /// The way to this node's replicas.
    pub(crate) hosts: Hosts,
    /// Time, chance and a place to run futures.
    pub(crate) runtime: Rc<dyn Runtime>,
    /// This node's part in the cluster.
    pub(crate) cluster: Rc<Cluster>,
    /// Asks the controller.
    pub(crate) controller: Rc<ControllerClient>,
    /// Has other nodes serve requests.
    pub(crate) peers: Rc<PeerRequests>,
    /// Finds the partitions that requests name.
    pub(crate) lookup: TopicLookup,
    /// Settings of topics.
    pub(crate) topic_configs: TopicConfigs,
    /// Creates and deletes topics.
    pub(crate) topics: Rc<TopicAdmin>,
    /// Changes configuration.
    pub(crate) configs: ConfigAdmin,
    /// Reads logs.
    pub(crate) logs: Rc<LogReader>,
    /// Fetch sessions (KIP-227).
    pub(crate) fetch_sessions: RefCell<FetchSessionCache>,
    /// Ids for idempotent producers.
    pub(crate) producer_ids: ProducerIdAllocator,
    /// Finds coordinators.
    pub(crate) coordinators: Rc<CoordinatorFinder>,
    /// Asks whether partitions belong to transactions.
    pub(crate) transactions: TransactionVerifier,
    /// Asks the share coordinators.
    pub(crate) share_states: Rc<ShareCoordinatorClient>,
    /// Hands out the records of share groups.
    pub(crate) share_leaders: Rc<ShareLeaders>,
    /// The coordinators that run here.
    pub(crate) own_coordinators: Rc<Coordinators>,
    /// Keeps this shard's replicas in line with the metadata.
    pub(crate) partitions: Rc<Partitions>,
    /// Takes other nodes out of the cluster.
    pub(crate) removal: Removal,
    /// Tells the controller how reassignments come along.
    pub(crate) reassignment_reports: Rc<ReassignmentReports>,
    /// Has damaged replicas replaced.
    pub(crate) damaged_replicas: Rc<CorruptReplicas>,
}

impl BrokerParts {
    /// The parts of shard `shard`. `local_dispatcher` makes the way back from a request of another node to the handlers.
    pub(crate) fn new(
        context: ShardContext,
        shard: usize,
        local_dispatcher: impl FnOnce(Weak<BrokerParts>) -> LocalRequestHandler,
    ) -> Rc<BrokerParts> {
        Rc::new_cyclic(|parts| BrokerParts::compose(context, shard, local_dispatcher(parts.clone())))
    }

    fn compose(context: ShardContext, shard: usize, local_dispatcher: LocalRequestHandler) -> BrokerParts {
        let ShardContext { node, hosts, runtime } = context.clone();
        let cluster = Cluster::new(context.clone());
        let controller = ControllerClient::new(context.clone(), Rc::clone(&cluster));
        let peers = Rc::new(PeerRequests::new(
            node.config.node,
            Arc::clone(&node.view),
            Arc::clone(&node.rpc),
            Rc::clone(&runtime),
            local_dispatcher,
        ));
        let topics = Rc::new(TopicAdmin::new(
            Arc::clone(&node.config),
            Arc::clone(&node.metadata),
            Arc::clone(&node.view),
            Rc::clone(&controller),
            Rc::clone(&runtime),
        ));
        let logs = Rc::new(LogReader::new(Arc::clone(&node.counters), hosts.clone(), Rc::clone(&runtime)));
        let coordinators = Rc::new(CoordinatorFinder::new(
            context.clone(),
            Rc::clone(&controller),
            Rc::clone(&topics),
            Rc::clone(&peers),
        ));
        let share_states = Rc::new(ShareCoordinatorClient::new(
            Arc::clone(&node.view),
            Rc::clone(&runtime),
            Rc::clone(&coordinators),
            Rc::clone(&peers),
        ));
        let share_leaders = Rc::new(ShareLeaders::new(
            context.clone(),
            Rc::clone(&logs),
            Rc::clone(&coordinators),
            Rc::clone(&share_states),
        ));
        let own_coordinators =
            Rc::new(Coordinators::new(context.clone(), Rc::clone(&controller), Rc::clone(&peers)));
        let damaged_replicas = CorruptReplicas::new(context.clone(), Rc::clone(&controller));
        BrokerParts {
            lookup: TopicLookup::new(Arc::clone(&node.metadata), Rc::clone(&controller)),
            topic_configs: TopicConfigs::default(),
            configs: ConfigAdmin::new(
                Arc::clone(&node.config),
                Arc::clone(&node.metadata),
                Rc::clone(&controller),
            ),
            fetch_sessions: RefCell::new(FetchSessionCache::new(runtime.random_u64())),
            producer_ids: ProducerIdAllocator::new(Arc::clone(&node.config), Rc::clone(&controller)),
            transactions: TransactionVerifier::new(
                Arc::clone(&node.config),
                Arc::clone(&node.metadata),
                Rc::clone(&runtime),
                Rc::clone(&coordinators),
                Rc::clone(&peers),
            ),
            partitions: Partitions::new(
                context.clone(),
                shard,
                Rc::clone(&own_coordinators),
                Rc::clone(&damaged_replicas),
            ),
            removal: Removal::new(context.clone(), Rc::clone(&controller)),
            reassignment_reports: ReassignmentReports::new(context, Rc::clone(&controller)),
            node,
            hosts,
            runtime,
            cluster,
            controller,
            peers,
            topics,
            logs,
            coordinators,
            share_states,
            share_leaders,
            own_coordinators,
            damaged_replicas,
        }
    }
}
