//! The components of one shard's broker. Handlers call these components; each owns its state and receives its
//! dependencies at construction.

use std::cell::RefCell;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use crate::api::fetch::session::FetchSessionCache;
use crate::api::topic_configs::TopicConfigs;
use crate::shard::access_lease::AccessLease;
use crate::shard::admin::configs::ConfigAdmin;
use crate::shard::admin::topics::TopicAdmin;
use crate::shard::cluster::Cluster;
use crate::shard::cluster::removal::Removal;
use crate::shard::cold_reads::LogReader;
use crate::shard::context::ShardContext;
use crate::shard::coordinators::Coordinators;
use crate::shard::coordinators::finder::CoordinatorFinder;
use crate::shard::expiry::Expiry;
use crate::shard::expiry_evidence::ExpiryEvidence;
use crate::shard::internal_rpc::controller::ControllerClient;
use crate::shard::internal_rpc::peer_requests::{LocalRequestHandler, PeerRequests};
use crate::shard::internal_rpc::replica_queries::ReplicaQueries;
use crate::shard::metadata::lookup::TopicLookup;
use crate::shard::partitions::Partitions;
use crate::shard::partitions::corrupt_replicas::CorruptReplicas;
use crate::shard::partitions::reassignment_reports::ReassignmentReports;
use crate::shard::partitions::unused_data::UnusedData;
use crate::shard::produce::producer_ids::ProducerIdAllocator;
use crate::shard::produce::schema_validator::SchemaValidator;
use crate::shard::produce::verification::TransactionVerifier;
use crate::shard::schemas::client::RegistryClient;
use crate::shard::share_groups::coordinator_client::ShareCoordinatorClient;
use crate::shard::share_groups::dead_letters::DeadLetterWriter;
use crate::shard::share_groups::leader::ShareLeaders;
use crate::state::hosts::Hosts;
use crate::state::node_state::NodeState;
use crate::state::runtime::Runtime;

/// The parts of a node's broker on one of its shards.
pub(crate) struct BrokerParts {
    /// The state shared by all shards of this node.
    pub(crate) node: Arc<NodeState>,
    /// Gives access to this node's replicas on all shards.
    pub(crate) hosts: Hosts,
    /// Provides clocks, randomness and task spawning.
    pub(crate) runtime: Rc<dyn Runtime>,
    /// Exchanges heartbeats, leadership announcements and membership information with the other nodes.
    pub(crate) cluster: Rc<Cluster>,
    /// Submits commands to the controller and passes the metadata read gate.
    pub(crate) controller: Rc<ControllerClient>,
    /// Confirms that the node's users and ACLs are current.
    pub(crate) access_lease: Rc<AccessLease>,
    /// Sends and serves requests about the state of replicas.
    pub(crate) replica_queries: Rc<ReplicaQueries>,
    /// Sends Kafka requests to other nodes.
    pub(crate) peers: Rc<PeerRequests>,
    /// Finds the partitions that requests name.
    pub(crate) lookup: TopicLookup,
    /// Resolves the configuration of topics.
    pub(crate) topic_configs: TopicConfigs,
    /// Creates and deletes topics.
    pub(crate) topics: Rc<TopicAdmin>,
    /// Alters the dynamic configuration.
    pub(crate) configs: ConfigAdmin,
    /// Reads logs, moving reads that need the disk off the shard's thread.
    pub(crate) logs: Rc<LogReader>,
    /// Fetch sessions (KIP-227).
    pub(crate) fetch_sessions: RefCell<FetchSessionCache>,
    /// Allocates ids for idempotent producers.
    pub(crate) producer_ids: ProducerIdAllocator,
    /// Finds coordinators and sends requests to them.
    pub(crate) coordinators: Rc<CoordinatorFinder>,
    /// Verifies with the transaction coordinator that partitions belong to a transaction.
    pub(crate) transactions: TransactionVerifier,
    /// Reads and writes share-partition state at the share coordinators.
    pub(crate) share_states: Rc<ShareCoordinatorClient>,
    /// Runs the share-partition leaders, which deliver records to the members of share groups.
    pub(crate) share_leaders: Rc<ShareLeaders>,
    /// Reads and writes the Schema Registry.
    pub(crate) schemas: Rc<RegistryClient>,
    /// Validates produced records against the Schema Registry.
    pub(crate) schema_validator: SchemaValidator,
    /// Runs the coordinators on this shard.
    pub(crate) own_coordinators: Rc<Coordinators>,
    /// Reconciles this shard's replicas with the metadata.
    pub(crate) partitions: Rc<Partitions>,
    /// Runs retention and compaction.
    pub(crate) expiry: Rc<Expiry>,
    /// Removes other nodes from the cluster.
    pub(crate) removal: Removal,
    /// Reports completed reassignments to the controller.
    pub(crate) reassignment_reports: Rc<ReassignmentReports>,
    /// Requests the replacement of corrupt replicas.
    pub(crate) corrupt_replicas: Rc<CorruptReplicas>,
}

impl BrokerParts {
    /// Creates the parts of shard `shard`. `local_dispatcher` builds the callback that passes forwarded
    /// requests to this broker's handlers.
    pub(crate) fn new(
        context: ShardContext,
        shard: usize,
        local_dispatcher: impl FnOnce(Weak<BrokerParts>) -> LocalRequestHandler,
    ) -> Rc<BrokerParts> {
        Rc::new_cyclic(|parts| BrokerParts::compose(context, shard, local_dispatcher(parts.clone())))
    }

    fn compose(context: ShardContext, shard: usize, local_dispatcher: LocalRequestHandler) -> BrokerParts {
        let ShardContext { node, hosts, runtime } = context.clone();
        let controller = ControllerClient::new(context.clone());
        let replica_queries = ReplicaQueries::new(context.clone());
        let cluster = Cluster::new(context.clone(), Rc::clone(&replica_queries));
        let peers = Rc::new(PeerRequests::new(&context, local_dispatcher));
        let topics = Rc::new(TopicAdmin::new(
            Arc::clone(&node.config),
            Arc::clone(&node.metadata),
            Arc::clone(&node.view),
            Rc::clone(&controller),
            Rc::clone(&runtime),
        ));
        let logs = Rc::new(LogReader::new(&node, hosts.clone(), Rc::clone(&runtime)));
        let coordinators =
            Rc::new(CoordinatorFinder::new(context.clone(), Rc::clone(&controller), Rc::clone(&topics)));
        let share_states = Rc::new(ShareCoordinatorClient::new(
            Rc::clone(&runtime),
            Rc::clone(&coordinators),
            Rc::clone(&peers),
        ));
        let share_leaders = Rc::new(ShareLeaders::new(
            context.clone(),
            Rc::clone(&logs),
            Rc::clone(&coordinators),
            Rc::clone(&share_states),
            DeadLetterWriter {
                context: context.clone(),
                controller: Rc::clone(&controller),
                topics: Rc::clone(&topics),
                logs: Rc::clone(&logs),
                peers: Rc::clone(&peers),
                large_copies: Default::default(),
            },
        ));
        let own_coordinators =
            Rc::new(Coordinators::new(context.clone(), Rc::clone(&controller), Rc::clone(&peers)));
        let corrupt_replicas = CorruptReplicas::new(
            context.clone(),
            Rc::clone(&controller),
            Rc::clone(&replica_queries),
            Rc::clone(&peers),
        );
        let schemas = RegistryClient::new(context.clone(), Rc::clone(&controller), Rc::clone(&coordinators));
        BrokerParts {
            access_lease: AccessLease::new(context.clone(), Rc::clone(&controller)),
            lookup: TopicLookup::new(Arc::clone(&node.metadata), Rc::clone(&controller)),
            topic_configs: TopicConfigs::default(),
            configs: ConfigAdmin::new(
                Arc::clone(&node.config),
                Arc::clone(&node.metadata),
                Rc::clone(&controller),
            ),
            fetch_sessions: RefCell::new(FetchSessionCache::new(
                runtime.random_u64(),
                Arc::clone(&node.config),
                Arc::clone(&node.statuses),
            )),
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
                Rc::clone(&corrupt_replicas),
                UnusedData::new(context.clone(), shard, Rc::clone(&replica_queries)),
            ),
            schema_validator: SchemaValidator::new(
                Rc::clone(&schemas),
                Arc::clone(&node.schemas),
                Rc::clone(&runtime),
            ),
            schemas,
            expiry: Expiry::new(ExpiryEvidence {
                context: context.clone(),
                controller: Rc::clone(&controller),
            }),
            removal: Removal::new(context.clone(), Rc::clone(&controller), Rc::clone(&peers)),
            reassignment_reports: ReassignmentReports::new(context, Rc::clone(&controller)),
            node,
            hosts,
            runtime,
            cluster,
            controller,
            replica_queries,
            peers,
            topics,
            logs,
            coordinators,
            share_states,
            share_leaders,
            own_coordinators,
            corrupt_replicas,
        }
    }
}
