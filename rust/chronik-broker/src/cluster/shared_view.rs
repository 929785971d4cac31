//! The [`ClusterView`] that all shards of a node share, and the notification of its changes.

use parking_lot::Mutex;
use tokio::sync::watch;

use super::view::ClusterView;
use crate::config::BrokerConfig;

/// A node's knowledge of which nodes are alive and which of them lead.
pub(crate) struct SharedView {
    view: Mutex<ClusterView>,
    version: watch::Sender<u64>,
}

impl SharedView {
    pub(crate) fn new(config: &BrokerConfig) -> SharedView {
        let view = ClusterView::new(config.node, config.voters.iter().copied());
        SharedView { view: Mutex::new(view), version: watch::Sender::new(0) }
    }

    /// Reads or changes the view. Subscribers learn of a change only through [`SharedView::notify`].
    pub(crate) fn with<R>(&self, access: impl FnOnce(&mut ClusterView) -> R) -> R {
        access(&mut self.view.lock())
    }

    /// Wakes the tasks that wait for a leader, a node, a coordinator or a replica.
    pub(crate) fn notify(&self) {
        self.version.send_modify(|version| *version += 1);
    }

    /// A receiver that changes with every [`SharedView::notify`].
    pub(crate) fn subscribe(&self) -> watch::Receiver<u64> {
        self.version.subscribe()
    }
}
