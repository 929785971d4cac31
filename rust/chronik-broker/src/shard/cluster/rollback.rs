//! Detects a disk rollback, which means that this node's disk was restored from an older copy.
//!
//! A restored disk has the same `DirectoryId` as the original, so the check in `bootstrap` accepts it. But it
//! has forgotten the votes and acknowledgements made since the copy, which Raft cannot tolerate.
//!
//! To detect this, each disk has an *epoch* that advances at every start and periodically while the node
//! writes. Its *lineage* lists the last epoch of each recent start. A node syncs its lineage before
//! announcing it, and each peer stores the newest epoch that it has seen. A crash therefore cannot remove an
//! epoch that a peer has seen; only a rollback can. For example:
//!
//! 1. The disk of node 3 is copied at epoch 5. The node keeps running, and its peers see epoch 9.
//! 2. Node 3 restarts on the copy and announces its lineage in a `DiskHistory` message. It holds back the
//!    Raft messages of each peer until that peer has replied.
//! 3. Node 1 replies that the lineage lacks epoch 9.
//! 4. Node 3 suspends all its replicas, and only then processes the messages of node 1. A suspended replica
//!    follows and serves reads, but does not vote or count toward a quorum.
//! 5. `rollback_recovery` reinstates each replica when that is safe. The recovery flag is stored with the
//!    history, so the suspension survives a restart.
//!
//! A rollback is also detected when a leader reveals that a replica lacks entries that it had acknowledged. It goes
//! unnoticed while no running node has seen the lost state; the replicas' log checksums then detect any divergence that
//! results.

use std::rc::Rc;
use std::sync::Arc;

use chronik_log::{DiskEpoch, DiskHistory, Lineage, LogError};
use chronik_replica::{Host, ReplicaError, SyncMode};
use chronik_wire::types::{DirectoryId, NodeId};

use super::Cluster;
use crate::shard::blocking;
use crate::state::cluster::disk_history::DiskHistoryTracker;
use crate::state::cluster::node_membership::NodeMembership;
use crate::state::config::BrokerConfig;
use crate::state::counters::increment;
use crate::state::hosts::Hosts;
use crate::state::internal_rpc::message::NodeMessage;

/// Loads the history of the disk, and resumes an unfinished recovery. Runs on shard 0 before the first
/// replica is opened.
pub(crate) fn load_disk_history(
    config: &BrokerConfig,
    membership: &NodeMembership,
    hosts: &Hosts,
) -> Result<(), ReplicaError> {
    let disk = Arc::clone(hosts.own_host().borrow().disk());
    let history = match DiskHistory::load(&*disk) {
        Ok(history) => history,
        Err(error) if error.corrupt_file().is_some() => {
            tracing::warn!(node = config.node.0, %error,
                "cannot read the disk history; the peers will treat this disk as restored from a copy");
            DiskHistory::default()
        }
        Err(source) => return Err(ReplicaError::Identity { source }),
    };
    // The history may be missing or corrupt, so a stored list of initial members also counts as proof of an
    // earlier start.
    let has_joined = history.lineage.current_epoch().is_some()
        || membership.with_bootstrap(|bootstrap| bootstrap.is_complete());
    if has_joined {
        hosts.run_on_all_shards(Host::hold_peer_messages);
    }
    if history.is_recovering {
        tracing::warn!(node = config.node.0, "resuming the recovery from a disk rollback");
        hosts.run_on_all_shards(Host::suspend_votes);
    }
    membership.with_disk_history(|tracker| *tracker = DiskHistoryTracker::new(history, config.incarnation));
    if has_joined {
        membership.with_disk_history(DiskHistoryTracker::require_peer_checks);
    }
    Ok(())
}

impl Cluster {
    /// Starts the recovery task and stores the history, if either is due. Runs on shard 0 at startup and
    /// every heartbeat interval.
    pub(crate) fn maintain_disk_history(self: &Rc<Self>) {
        self.start_recovery_if_due();
        if !self.membership.knows_initial_members() {
            return;
        }
        let now_ms = self.runtime.now_ms();
        let Some(history) = self.membership.with_disk_history(|tracker| tracker.begin_store(now_ms)) else {
            return;
        };
        let host = self.hosts.own_host().borrow();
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
        // Log only at debug level: the replicas already report a full or failing disk, and the write is
        // retried.
        if let Some(Err(error)) = &result {
            tracing::debug!(node = self.config.node.0, %error, "cannot store the disk history");
        }
        self.membership.with_disk_history(|tracker| tracker.on_stored(result.and_then(Result::ok)));
        let live = self.view.with(|view| view.live_peers());
        live.into_iter().for_each(|peer| self.announce_disk_history(peer));
    }

    /// Sends the lineage of this disk to every known peer at startup. Later announcements are sent when the
    /// history is stored or a peer's heartbeat arrives.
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

    /// Checks the lineage that a peer announced for its disk, and replies with the result.
    pub(crate) fn on_disk_history(
        self: &Rc<Self>,
        from: NodeId,
        incarnation: u64,
        directory: DirectoryId,
        lineage: &Lineage,
    ) {
        let checked = lineage.current_epoch().unwrap_or_default();
        let missing = self
            .membership
            .with_disk_history(|tracker| tracker.check_peer_lineage(directory, incarnation, lineage));
        self.rpc.send(from, NodeMessage::DiskHistoryReply { incarnation, checked, missing });
        self.maintain_disk_history();
    }

    /// Handles a peer's check of the lineage that this node announced in `incarnation`.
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
        // Release the peer's messages only after the suspension above, so that none of them gets a vote or an
        // acknowledgement from a rolled-back disk.
        if self.membership.with_disk_history(|tracker| tracker.on_lineage_checked(from, checked)) {
            self.hosts.run_on_all_shards(move |host| host.release_peer_messages(from));
        }
    }

    /// Records whether this shard's replicas have written to the disk, and starts a recovery if one of them
    /// has lost acknowledged entries. Runs after every turn of any shard.
    pub(crate) fn check_disk_activity(&self) {
        let activity = self.hosts.own_host().borrow_mut().take_disk_activity();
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
        increment(&self.counters.disk_rollbacks);
        tracing::error!(
            node = self.config.node.0,
            "this node's disk was restored from an older copy or cloned: {evidence}; its replicas do not vote until \
             they have caught up, which requires all other nodes to run; partitions with one replica have lost the \
             records written since the copy; if a node cannot return or several were restored, run \
             `chronik-server repair`"
        );
        self.hosts.run_on_all_shards(Host::suspend_votes);
    }
}
