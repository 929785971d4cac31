//! Detects that this node's disk was restored from an older copy.
//!
//! Each node announces the lineage of its disk, and its peers compare it with the newest epoch that they have seen. If
//! a peer has seen an epoch that the disk lacks, the disk has forgotten votes and acknowledgements. All its replicas are
//! then suspended until `rollback_recovery` reinstates them.

use std::rc::Rc;
use std::sync::Arc;

use chronik_log::{DiskEpoch, DiskHistory, Lineage, LogError};
use chronik_replica::{Host, ReplicaError, SyncMode};
use chronik_wire::level::Level;
use chronik_wire::types::{DirectoryId, NodeId};

use super::Cluster;
use super::disk_history::DiskHistoryTracker;
use super::node_membership::NodeMembership;
use crate::config::BrokerConfig;
use crate::counters::count;
use crate::hosts::Hosts;
use crate::internal_rpc::message::NodeMessage;
use crate::partitions::blocking;

/// Loads the history of the disk. Runs on shard 0 before the first replica is opened.
pub(crate) fn load_disk_history(
    config: &BrokerConfig,
    membership: &NodeMembership,
    hosts: &Hosts,
) -> Result<(), ReplicaError> {
    let disk = Arc::clone(hosts.own().borrow().disk());
    let history = match DiskHistory::load(&*disk) {
        Ok(history) => history,
        Err(error @ LogError::Corrupt { .. }) => {
            tracing::warn!(node = config.node.0, %error,
                "cannot read the disk history; the peers will treat this disk as restored from a copy");
            DiskHistory::default()
        }
        Err(source) => return Err(ReplicaError::Identity { source }),
    };
    // The identity also shows an earlier start, because the history may be missing or corrupt.
    let has_joined =
        history.lineage.newest().is_some() || membership.with_bootstrap(|bootstrap| bootstrap.is_decided());
    let holds_peers = has_joined && membership.level() >= Level::V2;
    if holds_peers {
        hosts.for_each(Host::hold_peers);
    }
    if history.is_recovering {
        tracing::warn!(node = config.node.0, "resuming the recovery from a disk rollback");
        hosts.for_each(Host::suspend_votes);
    }
    membership.with_disk_history(|tracker| *tracker = DiskHistoryTracker::new(history, config.incarnation));
    if holds_peers {
        membership.with_disk_history(DiskHistoryTracker::require_checks);
    }
    Ok(())
}

impl Cluster {
    /// At the start and every heartbeat interval, on shard 0: stores the history if that is due, and starts a recovery.
    pub(crate) fn maintain_disk_history(self: &Rc<Self>) {
        self.start_recovery_if_due();
        if self.membership.level() < Level::V2 {
            return;
        }
        let now_ms = self.runtime.now_ms();
        let Some(history) = self.membership.with_disk_history(|tracker| tracker.begin_store(now_ms)) else {
            return;
        };
        let host = self.hosts.own().borrow();
        let (disk, is_sync_inline) = (Arc::clone(host.disk()), host.config().sync == SyncMode::Inline);
        drop(host);
        let store = move || history.store(&*disk).map(|()| history.lineage);
        if is_sync_inline {
            return self.on_history_stored(Some(store()));
        }
        let (cluster, stored) = (Rc::clone(self), blocking::run(&*self.runtime, store));
        self.runtime.spawn(Box::pin(async move {
            cluster.on_history_stored(stored.await);
            cluster.maintain_disk_history();
        }));
    }

    fn on_history_stored(&self, result: Option<Result<Lineage, LogError>>) {
        // The replicas report a full or failing disk; the write is retried.
        if let Some(Err(error)) = &result {
            tracing::debug!(node = self.config.node.0, %error, "cannot store the disk history");
        }
        self.membership.with_disk_history(|tracker| tracker.on_stored(result.and_then(Result::ok)));
        let live = self.view.with(|view| view.live_peers());
        live.into_iter().for_each(|peer| self.announce_disk_history(peer));
    }

    /// Sends the lineage of this disk to every known node. Later announcements follow the heartbeats of each peer.
    pub(crate) fn announce_disk_history_to_all(&self) {
        self.peers().for_each(|peer| self.announce_disk_history(peer));
    }

    /// Sends the lineage of this disk to a peer that has not checked it yet.
    pub(super) fn announce_disk_history(&self, peer: NodeId) {
        if let Some(lineage) = self.membership.with_disk_history(|tracker| tracker.announcement_for(peer))
            && let Some(directory) = self.membership.directory()
        {
            let incarnation = self.config.incarnation;
            self.rpc.send(peer, NodeMessage::DiskHistory { incarnation, directory, lineage });
        }
    }

    /// A peer announces the lineage of its disk.
    pub(crate) fn on_disk_history(
        self: &Rc<Self>,
        from: NodeId,
        incarnation: u64,
        directory: DirectoryId,
        lineage: &Lineage,
    ) {
        let checked = lineage.newest().unwrap_or_default();
        let missing =
            self.membership.with_disk_history(|tracker| tracker.check_peer(directory, incarnation, lineage));
        self.rpc.send(from, NodeMessage::DiskHistoryReply { incarnation, checked, missing });
        self.maintain_disk_history();
    }

    /// A peer has checked the lineage that this node announced as `incarnation`.
    pub(crate) fn on_disk_history_reply(
        self: &Rc<Self>,
        from: NodeId,
        incarnation: u64,
        checked: DiskEpoch,
        missing: Option<DiskEpoch>,
    ) {
        if incarnation != self.config.incarnation {
            return;
        }
        if missing
            .is_some_and(|seen| self.membership.with_disk_history(|tracker| tracker.confirm_rollback(seen)))
        {
            self.on_rollback(&format!("node {from} has seen a later state of it"));
            self.maintain_disk_history();
        }
        // After the suspension, so that no held message gets a vote or an acknowledgement.
        if self.membership.with_disk_history(|tracker| tracker.on_checked(from, checked)) {
            self.hosts.for_each(move |host| host.release_peer(from));
        }
    }

    /// After a turn of any shard.
    pub(crate) fn check_disk_activity(&self) {
        let activity = self.hosts.own().borrow_mut().take_disk_activity();
        if activity.has_written {
            self.membership.with_disk_history(DiskHistoryTracker::record_write);
        }
        if activity.has_lost_entries {
            self.on_rollback("a replica lacks entries that it had acknowledged");
        }
    }

    fn on_rollback(&self, evidence: &str) {
        if !self.membership.with_disk_history(DiskHistoryTracker::begin_recovery) {
            return;
        }
        count(&self.counters.disk_rollbacks);
        tracing::error!(
            node = self.config.node.0,
            "this node's disk was restored from an older copy or cloned: {evidence}; its replicas do not vote until \
             they have caught up, which requires all other nodes to run; partitions with one replica have lost the \
             records written since the copy; if all nodes were restored, stop them, write the word all to the file \
             node/accept-data-loss in every data directory and start them again"
        );
        self.hosts.for_each(Host::suspend_votes);
    }
}
