//! Shares one [`ClusterView`] between all shards of a node, and notifies subscribers when it changes.

use chronik_replica::{AnnouncedLeader, Announcements};
use chronik_wire::types::PartitionKey;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::view::ClusterView;
use crate::state::config::BrokerConfig;

/// A lock around the node's [`ClusterView`], with a change notification.
pub(crate) struct SharedView {
    view: Mutex<ClusterView>,
    version: watch::Sender<u64>,
}

impl SharedView {
    pub(crate) fn new(config: &BrokerConfig) -> SharedView {
        let view = ClusterView::new(config.node, config.voters.iter().copied());
        SharedView { view: Mutex::new(view), version: watch::Sender::new(0) }
    }

    /// Calls `access` with the view locked. Subscribers learn of a change only through
    /// [`SharedView::notify`].
    pub(crate) fn with<R>(&self, access: impl FnOnce(&mut ClusterView) -> R) -> R {
        access(&mut self.view.lock())
    }

    /// Wakes the tasks that wait for a leader, a node, a coordinator or a replica.
    pub(crate) fn notify(&self) {
        self.version.send_modify(|version| *version += 1);
    }

    /// Returns a receiver that is marked as changed by every [`SharedView::notify`].
    pub(crate) fn subscribe(&self) -> watch::Receiver<u64> {
        self.version.subscribe()
    }
}

impl Announcements for SharedView {
    fn leader_of(&self, key: PartitionKey) -> Option<AnnouncedLeader> {
        self.with(|view| view.announced_leader(key))
    }
}
