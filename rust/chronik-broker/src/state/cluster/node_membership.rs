//! The membership state of this node, shared by all its shards: the identity and history of its disk, its
//! cluster level, and its registration.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use chronik_log::{InitialMembers, StoredLevels};
use chronik_metadata::MetaImage;
use chronik_wire::level::{Level, LevelSupport};
use chronik_wire::types::{DirectoryId, NodeId};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::bootstrap::Bootstrap;
use super::disk_history::DiskHistoryTracker;
use super::startup::StartupState;
use crate::state::config::BrokerConfig;
use crate::state::internal_rpc::level_report::LevelReport;
use crate::state::metadata::MetadataState;

/// Whether a node belongs to the cluster, with which disk, and at which cluster level.
pub struct NodeMembership {
    config: Arc<BrokerConfig>,
    metadata: Arc<MetadataState>,
    pub(crate) startup: StartupState,
    bootstrap: Mutex<Bootstrap>,
    disk_history: Mutex<DiskHistoryTracker>,
    /// The cluster levels that are stored on this node's disk.
    levels: watch::Sender<StoredLevels>,
    /// Whether all nodes have supported the next level for as long as this node demands.
    is_rise_due: AtomicBool,
}

impl NodeMembership {
    pub(crate) fn new(config: Arc<BrokerConfig>, metadata: Arc<MetadataState>) -> NodeMembership {
        let bootstrap = Bootstrap::new(
            config.node,
            &config.voters,
            config.designated,
            config.incarnation,
            config.max_level,
        );
        NodeMembership {
            config,
            metadata,
            startup: StartupState::default(),
            bootstrap: Mutex::new(bootstrap),
            disk_history: Mutex::default(),
            levels: watch::Sender::new(StoredLevels::at(Level::OLDEST)),
            is_rise_due: AtomicBool::new(false),
        }
    }

    /// Whether `node` is an initial member or is registered in the local metadata image. Any other node has
    /// yet to register.
    pub(crate) fn is_known_node(&self, node: NodeId) -> bool {
        self.config.voters.contains(&node) || self.metadata.image().brokers.contains_key(&node)
    }

    /// Returns the peers of this node according to `image`: the initial members that have not left, and all
    /// registered nodes. Until `image` contains this node's registration, its configured contacts are
    /// included too.
    pub fn other_nodes(&self, image: &MetaImage) -> BTreeSet<NodeId> {
        let config = &self.config;
        let initial_members = config.voters.iter().filter(|node| !image.is_removed_from_cluster(**node));
        let mut others: BTreeSet<NodeId> = initial_members.chain(image.brokers.keys()).copied().collect();
        if !self.startup.is_registered_as_of(image.offset) {
            others.extend(config.contacts.iter().copied());
        }
        others.remove(&config.node);
        others
    }

    /// Returns the disks that the cluster was bootstrapped with. The list is empty while this node does not
    /// know them.
    pub fn initial_members(&self) -> InitialMembers {
        self.with_bootstrap(|bootstrap| bootstrap.initial_members())
    }

    /// Whether the cluster was bootstrapped with this node's disk. False until the bootstrap is complete for
    /// this node.
    pub fn is_initial_member(&self) -> bool {
        self.with_bootstrap(|bootstrap| bootstrap.is_initial_member())
    }

    /// Whether replicas of this node are still suspended after an unclean stop.
    pub fn has_stopped_uncleanly(&self) -> bool {
        self.startup.has_stopped_uncleanly()
    }

    /// Whether this node's disk counts toward quorums: the cluster was bootstrapped with it, or has admitted it since.
    pub fn has_vote(&self) -> bool {
        let directory = self.directory();
        match self.metadata.image().quorum_member(self.config.node) {
            Some(member) => directory == Some(member.directory),
            None => self.is_initial_member(),
        }
    }

    /// Whether the current metadata records another disk for this node, so that its replicas cannot vote.
    pub fn needs_readmission(&self) -> bool {
        self.has_caught_up()
            && !self.has_vote()
            && self.metadata.image().quorum_member(self.config.node).is_some()
    }

    /// Returns the id of this node's disk, or `None` until the disk has been opened.
    pub(crate) fn directory(&self) -> Option<DirectoryId> {
        self.with_bootstrap(|bootstrap| bootstrap.directory())
    }

    /// Calls `access` with the bootstrap state locked.
    pub(crate) fn with_bootstrap<R>(&self, access: impl FnOnce(&mut Bootstrap) -> R) -> R {
        access(&mut self.bootstrap.lock())
    }

    /// Calls `access` with the disk history locked.
    pub(crate) fn with_disk_history<R>(&self, access: impl FnOnce(&mut DiskHistoryTracker) -> R) -> R {
        access(&mut self.disk_history.lock())
    }

    /// Whether this node's disk or its metadata log has returned to an earlier state, and some of its replicas do not vote yet.
    pub fn is_recovering_from_rollback(&self) -> bool {
        self.with_disk_history(|tracker| tracker.is_recovering()) || self.startup.is_metadata_cut()
    }

    /// Whether the node has registered with the controller since it started.
    pub fn is_registered(&self) -> bool {
        self.startup.is_registered()
    }

    /// Whether the node has applied the metadata up to its registration, which includes every change made
    /// before it started.
    pub fn has_caught_up(&self) -> bool {
        self.startup.is_registered_as_of(self.metadata.image().offset)
    }

    /// Waits until the node must restart, because it was configured with other initial members than its cluster
    /// was bootstrapped with. Its disk now records the actual initial members.
    pub async fn await_restart_required(&self) {
        self.startup.await_restart_required().await;
    }

    /// Waits until the controller rejects this node's registration, which is final, and returns the reason.
    pub async fn await_rejection(&self) -> String {
        self.startup.await_rejection().await
    }

    /// Returns the active cluster level, whose formats this node may write. It is durable on this node's
    /// disk.
    pub fn active_level(&self) -> Level {
        self.levels.borrow().active
    }

    /// Returns the required and active levels, as last published.
    pub(crate) fn levels(&self) -> StoredLevels {
        *self.levels.borrow()
    }

    /// Returns a receiver that is notified whenever a stored level is raised.
    pub fn subscribe_levels(&self) -> watch::Receiver<StoredLevels> {
        self.levels.subscribe()
    }

    /// Whether the disk has learned the initial members of its cluster. Until then, it has never voted.
    pub(crate) fn knows_initial_members(&self) -> bool {
        self.with_bootstrap(|bootstrap| !bootstrap.initial_members().is_empty())
    }

    /// Returns the levels that this node reports to its peers.
    pub(crate) fn level_report(&self) -> LevelReport {
        self.with_bootstrap(|bootstrap| LevelReport {
            support: LevelSupport { max: self.config.max_level, ..LevelSupport::CURRENT },
            stored: bootstrap.stored_levels(),
            origin: bootstrap.cluster_origin_directory().unwrap_or(DirectoryId(0)),
        })
    }

    /// Whether this node keeps the cluster from rising by itself to a level that the node supports.
    pub(crate) fn holds_level(&self) -> bool {
        self.levels().required < self.config.max_level && !self.is_rise_due.load(Ordering::Relaxed)
    }

    pub(crate) fn set_rise_due(&self, is_due: bool) {
        self.is_rise_due.store(is_due, Ordering::Relaxed);
    }

    /// Publishes the cluster levels that are stored on the disk to all shards. Returns whether they have
    /// changed.
    pub(crate) fn publish_levels(&self) -> bool {
        let stored = self.with_bootstrap(|bootstrap| bootstrap.stored_levels());
        self.levels.send_if_modified(|published| {
            let before = *published;
            *published = before.merged(stored);
            *published != before
        })
    }
}
