//! The node-wide parts of the broker, which all shard threads of a node share.
//!
//! Each part owns its state and its locks. [`NodeState`] only creates the parts and hands them out: to the handlers, to
//! the I/O layer, and to the constructors of the per-shard parts, which keep those that they use.

use std::sync::Arc;

use chronik_metadata::{BrokerSettings, MetaImage};
use chronik_replica::{DiskMonitor, ReplicationThrottle, StatusBoard, Watch};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::state::authentication::credentials::CredentialStore;
use crate::state::authorization::access_control::AccessControl;
use crate::state::background_tasks::BackgroundTasks;
use crate::state::backup_pause::BackupPause;
use crate::state::backup_status::BackupStatus;
use crate::state::batch_workers::BatchWorkers;
use crate::state::cluster::node_membership::NodeMembership;
use crate::state::cluster::readiness_state::ReadinessState;
use crate::state::cluster::shared_view::SharedView;
use crate::state::cluster::view::ClusterView;
use crate::state::cluster_clock::ClusterClock;
use crate::state::config::BrokerConfig;
use crate::state::connection::Connection;
use crate::state::coordinators::NodeCoordinators;
use crate::state::counters::BrokerCounters;
use crate::state::fences::Fences;
use crate::state::internal_rpc::node_rpc::NodeRpc;
use crate::state::local_replicas::LocalReplicas;
use crate::state::metadata::MetadataState;
use crate::state::quotas::ClientQuotas;
use crate::state::release::Release;
use crate::state::schemas::node::NodeSchemas;
use crate::state::scrub_status::SharedScrubStatus;
use crate::state::set_aside::SetAsideData;
use crate::state::share_groups::table::ShareTable;
use crate::state::topic_traffic::TopicTraffic;
use crate::state::undecodable::Undecodable;

/// The parts of a node's broker that its shards share.
pub struct NodeState {
    /// The static configuration.
    pub config: Arc<BrokerConfig>,
    /// The counters and latency histograms.
    pub counters: Arc<BrokerCounters>,
    /// The records and bytes that clients have written and read, by topic.
    pub topic_traffic: TopicTraffic,
    /// The progress of opening and compacting the node's logs.
    pub background_tasks: Arc<BackgroundTasks>,
    /// The latency of the disk, and that of the peers' disks.
    pub disk: Arc<DiskMonitor>,
    /// The time that a majority confirms, and the deviation of this node's clock.
    pub clock: ClusterClock,
    /// The progress and the findings of scrubbing.
    pub scrub: Arc<SharedScrubStatus>,
    /// The replica directories that are kept although no replica uses them.
    pub set_aside: Arc<SetAsideData>,
    /// Records whether a replica has stopped at a metadata command or coordinator record that it cannot
    /// decode.
    pub undecodable: Undecodable,
    /// The node's disk identity, registration and cluster level.
    pub membership: Arc<NodeMembership>,
    /// The outgoing messages and pending calls to other nodes.
    pub rpc: Arc<NodeRpc>,
    /// The authorizer and the audit log.
    pub access: Arc<AccessControl>,
    /// The Schema Registry's state and the cache of parsed schemas.
    pub schemas: Arc<NodeSchemas>,
    /// The observations on which the node's readiness depends.
    pub readiness: ReadinessState,
    pub(crate) metadata: Arc<MetadataState>,
    pub(crate) view: Arc<SharedView>,
    pub(crate) replicas: Arc<LocalReplicas>,
    pub(crate) coordinators: Arc<NodeCoordinators>,
    pub(crate) fences: Arc<Fences>,
    pub(crate) share: Arc<ShareTable>,
    pub(crate) credentials: CredentialStore,
    pub(crate) backup_pause: BackupPause,
    /// The time of the last backup, and the space that running ones keep.
    pub backups: BackupStatus,
    pub(crate) quotas: ClientQuotas,
    /// Prepares large produced batches outside the shards.
    pub(crate) batch_workers: BatchWorkers,
    pub(crate) replication_throttle: Arc<ReplicationThrottle>,
    /// The statuses by which reads are confirmed, and the watches on partitions.
    pub(crate) statuses: Arc<StatusBoard>,
    release: Release,
    /// The broker settings, and the latest image that they are known to apply to.
    resolved_settings: Mutex<Option<(Arc<MetaImage>, Arc<BrokerSettings>)>>,
}

impl NodeState {
    /// Creates the state of a node that has just started. `wake` notifies the I/O layer that the outbox is
    /// not empty, or that a shard has opened replicas.
    pub fn new(
        config: BrokerConfig,
        counters: Arc<BrokerCounters>,
        wake: Arc<dyn Fn() + Send + Sync>,
    ) -> Arc<NodeState> {
        let config = Arc::new(config);
        let metadata = Arc::new(MetadataState::default());
        let view = Arc::new(SharedView::new(&config));
        let membership = Arc::new(NodeMembership::new(Arc::clone(&config), Arc::clone(&metadata)));
        Arc::new(NodeState {
            topic_traffic: TopicTraffic::new(Arc::clone(&metadata)),
            background_tasks: Arc::default(),
            disk: DiskMonitor::new(config.node, config.disk_stall_timeout_ms),
            clock: ClusterClock::default(),
            scrub: Arc::default(),
            set_aside: Arc::default(),
            undecodable: Undecodable::default(),
            rpc: Arc::new(NodeRpc::new(&config, Arc::clone(&wake))),
            access: Arc::new(AccessControl::new(&config, Arc::clone(&metadata))),
            replicas: Arc::new(LocalReplicas::new(config.shards, Arc::clone(&view), wake)),
            coordinators: Arc::default(),
            schemas: Arc::new(NodeSchemas::new(&config.memory)),
            fences: Arc::new(Fences::new(config.node, config.incarnation)),
            share: Arc::default(),
            readiness: ReadinessState::new(),
            credentials: CredentialStore::new(Arc::clone(&config), Arc::clone(&metadata)),
            backup_pause: BackupPause::default(),
            backups: BackupStatus::default(),
            quotas: ClientQuotas::default(),
            batch_workers: BatchWorkers::new(config.shards, &config.memory),
            replication_throttle: Arc::default(),
            statuses: StatusBoard::with_peers(
                config.incarnation,
                view.with(|view| view.shared_live_nodes()),
                config.peer_timeout_ms,
            ),
            release: Release::from_config(&config.broker_config),
            resolved_settings: Mutex::default(),
            config,
            counters,
            membership,
            metadata,
            view,
        })
    }

    /// Returns the newest applied metadata.
    pub fn image(&self) -> Arc<MetaImage> {
        self.metadata.image()
    }

    /// Returns a receiver that is notified of every new image.
    pub fn subscribe_image(&self) -> watch::Receiver<Arc<MetaImage>> {
        self.metadata.subscribe()
    }

    /// Returns the broker settings that are currently in effect. Resolving them costs more than most requests,
    /// so they are cached until the dynamic broker configuration changes.
    pub fn settings(&self) -> Arc<BrokerSettings> {
        let (image, mut resolved) = (self.image(), self.resolved_settings.lock());
        let cached = resolved.take().filter(|(source, _)| source.has_same_broker_overrides(&image));
        let settings =
            cached.map_or_else(|| Arc::new(self.config.settings(&image)), |(_, settings)| settings);
        *resolved = Some((image, Arc::clone(&settings)));
        settings
    }

    /// Returns a watch for changes of this node's replicas. It has no partitions yet.
    pub fn watch_replicas(&self) -> Watch {
        Watch::new(&self.statuses)
    }

    /// Gives the clients with this user and client id a full quota again. `None` matches any.
    pub fn refill_quotas(&self, user: Option<&str>, client_id: Option<&str>) {
        self.quotas.refill(user, client_id);
    }

    /// Reads or changes the view of the other nodes.
    pub fn with_cluster_view<R>(&self, access: impl FnOnce(&mut ClusterView) -> R) -> R {
        self.view.with(access)
    }

    /// Returns the Kafka release that this node presents on a connection. Only clients are limited to the
    /// configured release.
    pub(crate) fn release_for(&self, connection: &Connection) -> Release {
        if connection.is_client() { self.release } else { Release::LATEST }
    }
}
