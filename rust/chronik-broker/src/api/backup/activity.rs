//! Logs the start and the end of one backup, and the disk space that it keeps while it is not reading.

use std::cell::Cell;
use std::rc::{Rc, Weak};
use std::sync::Arc;

use crate::api::parts::BrokerParts;
use crate::limits::BACKUP_STALL_CHECK_MS;
use crate::state::node_state::NodeState;
use crate::state::runtime::Runtime;

/// One backup on this node. Dropping it ends its checks.
pub(super) struct Activity {
    /// Whether the backup has read since the last check.
    pub(super) has_read: Cell<bool>,
    is_finished: Cell<bool>,
}

impl Activity {
    pub(super) fn begin(BrokerParts { node, hosts, runtime, .. }: &BrokerParts) -> Rc<Activity> {
        tracing::info!("backup started");
        node.backups.disk.get_or_init(|| Arc::downgrade(hosts.own_host().borrow().disk()));
        let activity = Rc::new(Activity { has_read: Cell::new(false), is_finished: Cell::new(false) });
        runtime.spawn(Box::pin(warn_of_stalls(
            Rc::downgrade(&activity),
            Arc::clone(node),
            Rc::clone(runtime),
        )));
        activity
    }

    pub(super) fn finish(&self, broker: &BrokerParts, data_bytes: u64, is_complete: bool) {
        self.is_finished.set(true);
        if is_complete {
            broker.node.backups.record_success(broker.runtime.wall_ms());
            tracing::info!(data_bytes, "backup finished");
        } else {
            tracing::warn!(
                data_bytes,
                "backup lacks partitions; `chronik-server restore --dry-run` lists them"
            );
        }
    }
}

impl Drop for Activity {
    fn drop(&mut self) {
        if !self.is_finished.get() {
            tracing::info!("backup ended without reporting a result; see the output of its command");
        }
    }
}

/// Warns again only when the space has doubled.
async fn warn_of_stalls(activity: Weak<Activity>, node: Arc<NodeState>, runtime: Rc<dyn Runtime>) {
    let mut reported_bytes = 0;
    loop {
        runtime.sleep_until(runtime.now_ms() + BACKUP_STALL_CHECK_MS).await;
        let Some(activity) = activity.upgrade() else { return };
        let pinned_bytes = node.backups.pinned_bytes();
        if !activity.has_read.take() && pinned_bytes / 2 > reported_bytes {
            reported_bytes = pinned_bytes;
            tracing::warn!(
                pinned_bytes,
                "a backup keeps the space of deleted files, and is not reading from this node; if it has stalled, stop \
                 `chronik-server backup` to free the space"
            );
        }
    }
}
