//! What all shards of one node have in common: the image, the view of the other nodes, calls under way, the outbox.
//!
//! Everything here is short-held and uncontended; no lock is kept across an await.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use chronik_log::{Members, ReplicaRegistry, StoredLevels};
use chronik_metadata::{BrokerSettings, CommandId, MetaImage};
use chronik_security::KnownPasswords;
use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, Offset};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::admin::quotas::Buckets;
use crate::authorization::{AuditLog, Authorizer};
use crate::cluster::bootstrap::Bootstrap;
use crate::cluster::disk_history::HistoryKeeper;
use crate::cluster::start::Start;
use crate::cluster::view::ClusterView;
use crate::config::BrokerConfig;
use crate::connection::Connection;
use crate::coordinators::NodeCoordinators;
use crate::counters::BrokerCounters;
use crate::internal_rpc::calls::Calls;
use crate::internal_rpc::message::NodeMessage;
use crate::limits;
use crate::long_work::LongWork;
use crate::metadata::state::MetadataState;
use crate::release::Release;
use crate::share_groups::ShareTable;
use crate::undecodable::Undecodable;

/// One node's shared state.
pub struct NodeState {
    /// The fixed configuration.
    pub config: BrokerConfig,
    /// Counters of this node.
    pub counters: Arc<BrokerCounters>,
    /// How far it is with opening and compacting its logs.
    pub long_work: Arc<LongWork>,
    /// Whether it has stopped at a metadata command or coordinator record.
    pub undecodable: Undecodable,
    release: Release,
    pub(crate) metadata: Arc<MetadataState>,
    view: Mutex<ClusterView>,
    view_changed: watch::Sender<u64>,
    outbox: Mutex<Vec<(NodeId, NodeMessage)>>,
    pub(crate) calls: Calls,
    next_command: AtomicU64,
    /// Per shard: the metadata its replicas have been brought in line with.
    placed: Mutex<Vec<Offset>>,
    pub(crate) start: Start,
    pub(crate) coordinators: NodeCoordinators,
    pub(crate) share: Arc<ShareTable>,
    bootstrap: Mutex<Bootstrap>,
    disk_history: Mutex<HistoryKeeper>,
    /// The cluster level as this node's disk stores it.
    pub(crate) levels: watch::Sender<StoredLevels>,
    registry: OnceLock<Arc<ReplicaRegistry>>,
    buckets: Mutex<Buckets>,
    pub(crate) audit: AuditLog,
    pub(crate) authorizer: Authorizer,
    /// Passwords that were right, for clients that come back.
    pub(crate) known_passwords: Arc<KnownPasswords>,
    /// Held while a delegation token is created, so that concurrent requests cannot exceed the limit per user.
    pub(crate) token_creation: tokio::sync::Mutex<()>,
    wake: Arc<dyn Fn() + Send + Sync>,
}

impl NodeState {
    /// The state of a node that has just started. `wake` tells the I/O layer that the outbox is not empty.
    pub fn new(
        config: BrokerConfig,
        counters: Arc<BrokerCounters>,
        wake: Arc<dyn Fn() + Send + Sync>,
    ) -> Arc<NodeState> {
        let view = ClusterView::new(config.node, config.voters.iter().copied());
        let calls = Calls::new(config.incarnation);
        let bootstrap = Bootstrap::new(
            config.node,
            &config.voters,
            config.designated,
            config.incarnation,
            config.max_level,
        );
        let placed = Mutex::new(vec![Offset::UNKNOWN; config.shards.max(1)]);
        Arc::new(NodeState {
            audit: AuditLog::default(),
            authorizer: Authorizer::new(&config),
            known_passwords: Arc::default(),
            token_creation: tokio::sync::Mutex::default(),
            release: Release::configured(&config.broker_config),
            config,
            counters,
            long_work: Arc::default(),
            undecodable: Undecodable::default(),
            metadata: Arc::new(MetadataState::default()),
            view: Mutex::new(view),
            view_changed: watch::channel(0).0,
            outbox: Mutex::new(Vec::new()),
            calls,
            next_command: AtomicU64::new(1),
            placed,
            start: Start::default(),
            coordinators: NodeCoordinators::default(),
            share: Arc::default(),
            bootstrap: Mutex::new(bootstrap),
            disk_history: Mutex::default(),
            levels: watch::Sender::new(StoredLevels::at(Level::V1)),
            registry: OnceLock::new(),
            buckets: Mutex::default(),
            wake,
        })
    }

    /// Whom the cluster's access control entries restrict, for the log of a start; `None` if there are none.
    pub fn describe_access(&self) -> Option<String> {
        self.authorizer.describe(&self.image().acls)
    }

    /// The Kafka release that this node presents on a connection. Only clients are limited to the configured one.
    pub(crate) fn release_for(&self, connection: &Connection) -> Release {
        if connection.is_client() { self.release } else { Release::LATEST }
    }

    /// The configuration that this node acts on now.
    pub fn settings(&self) -> BrokerSettings {
        self.image().broker_settings(self.config.node, &self.config.broker_config)
    }

    /// The cluster level whose formats this node may write. It is durable on this node's disk.
    pub fn level(&self) -> Level {
        self.levels.borrow().active
    }

    /// The stored levels, now and whenever they rise.
    pub fn subscribe_levels(&self) -> watch::Receiver<StoredLevels> {
        self.levels.subscribe()
    }

    /// The newest applied metadata.
    pub fn image(&self) -> Arc<MetaImage> {
        self.metadata.image()
    }

    /// To be told of every new image.
    pub fn subscribe_image(&self) -> watch::Receiver<Arc<MetaImage>> {
        self.metadata.subscribe()
    }

    /// The nodes that this one has to do with, by this image: those it was bootstrapped with, unless they have left,
    /// and those that have registered. One that joins begins with the nodes it has heard of.
    pub fn other_nodes(&self, image: &MetaImage) -> BTreeSet<NodeId> {
        let config = &self.config;
        let initial_members = config.voters.iter().filter(|node| !image.has_left(**node));
        let mut others: BTreeSet<NodeId> = initial_members.chain(image.brokers.keys()).copied().collect();
        if !self.start.registered_by(image.offset) {
            others.extend(config.contacts.iter().copied());
        }
        others.remove(&config.node);
        others
    }

    /// The disks that the cluster was bootstrapped with; empty while this node does not know them.
    pub fn initial_members(&self) -> Members {
        self.bootstrap(|bootstrap| bootstrap.initial_members())
    }

    /// Reads or changes the view of the other nodes.
    pub fn view<R>(&self, read: impl FnOnce(&mut ClusterView) -> R) -> R {
        read(&mut self.view.lock())
    }

    /// Whether this node's disk is one the cluster was bootstrapped with: it votes. A node with a wiped or a new disk
    /// follows.
    pub fn is_member(&self) -> bool {
        self.bootstrap(|bootstrap| bootstrap.is_member())
    }

    /// Whether this node's disk is the one that the cluster counts on: it was bootstrapped with it, or has admitted it
    /// since.
    pub fn has_vote(&self) -> bool {
        let directory = self.bootstrap(|bootstrap| bootstrap.directory());
        match self.image().quorum_member(self.config.node) {
            Some(member) => directory == Some(member.directory),
            None => self.is_member(),
        }
    }

    /// Reads or changes this node's part in the bootstrap of the cluster.
    pub(crate) fn bootstrap<R>(&self, change: impl FnOnce(&mut Bootstrap) -> R) -> R {
        change(&mut self.bootstrap.lock())
    }

    /// Reads or changes the history of this node's disk.
    pub(crate) fn disk_history<R>(&self, change: impl FnOnce(&mut HistoryKeeper) -> R) -> R {
        change(&mut self.disk_history.lock())
    }

    /// Whether this node's disk was restored from an older copy and some of its replicas do not vote yet.
    pub fn is_recovering_from_rollback(&self) -> bool {
        self.disk_history(|keeper| keeper.is_recovering())
    }

    /// Reads or changes what is known of clients with quotas.
    pub(crate) fn buckets<R>(&self, change: impl FnOnce(&mut Buckets) -> R) -> R {
        change(&mut self.buckets.lock())
    }

    /// Tells everyone who waits for leaders or nodes that the view has changed.
    pub(crate) fn view_has_changed(&self) {
        self.view_changed.send_modify(|version| *version += 1);
    }

    /// To be told of changes of the view.
    pub fn subscribe_view(&self) -> watch::Receiver<u64> {
        self.view_changed.subscribe()
    }

    /// Queues a message for another node. An overfull outbox drops it: every sender resends or heals. A message
    /// above this node's level is dropped too: it can only be a response to a peer that stored the level earlier.
    pub(crate) fn send(&self, to: NodeId, message: NodeMessage) {
        if message.level() > self.level() {
            tracing::debug!(peer = to.0, "dropping a message above this node's cluster level");
            return;
        }
        let mut outbox = self.outbox.lock();
        if outbox.len() < limits::NODE_OUTBOX_MAX {
            outbox.push((to, message));
        }
        drop(outbox);
        (self.wake)();
    }

    /// Everything queued for other nodes.
    pub fn take_messages(&self) -> Vec<(NodeId, NodeMessage)> {
        std::mem::take(&mut self.outbox.lock())
    }

    /// Has the I/O layer look at the node: somebody may wait there for what another shard has done.
    pub(crate) fn wake(&self) {
        (self.wake)();
    }

    /// Sets the replica registry. Shard 0 does so once, before it opens the metadata replica.
    pub(crate) fn set_registry(&self, registry: ReplicaRegistry) {
        assert!(self.registry.set(Arc::new(registry)).is_ok(), "a node opens its data directory once");
    }

    /// The replicas that this node has created on its disk. Available as soon as there is any metadata.
    pub(crate) fn registry(&self) -> &Arc<ReplicaRegistry> {
        self.registry.get().expect("the registry is opened before the metadata replica")
    }

    /// The replicas of a shard are as the metadata at `offset` says.
    pub(crate) fn set_placed(&self, shard: usize, offset: Offset) {
        if let Some(placed) = self.placed.lock().get_mut(shard) {
            *placed = offset;
        }
        self.view_has_changed();
    }

    /// Whether all shards are at least as far as the metadata at `offset`.
    pub(crate) fn has_placed(&self, offset: Offset) -> bool {
        self.placed.lock().iter().all(|placed| *placed >= offset)
    }

    /// Whether this start of the node is registered.
    pub fn is_registered(&self) -> bool {
        self.start.is_registered()
    }

    /// Whether its metadata is at least of the time of its start.
    pub fn has_caught_up(&self) -> bool {
        self.start.registered_by(self.image().offset)
    }

    /// Waits until the node has to start again, because it was configured as one of the first nodes of a cluster that
    /// began without it. Its disk knows better now.
    pub async fn must_start_again(&self) {
        self.start.must_start_again().await;
    }

    /// A command id that was never used before.
    pub(crate) fn next_command_id(&self) -> CommandId {
        CommandId {
            node: self.config.node,
            incarnation: self.config.incarnation,
            sequence: self.next_command.fetch_add(1, Ordering::Relaxed),
        }
    }
}
