//! Decides when this node advances, stores and announces the history of its disk, and checks the histories
//! that its peers announce. The history reveals a *rollback*: a disk that was restored from an older copy.
//! Its *lineage* lists the last *epoch* of each recent start of the node; the epoch advances at every start
//! and periodically while the node writes.
//!
//! This module does no I/O. `shard::cluster::rollback` explains the protocol and does the I/O, and `chronik_log::DiskHistory`
//! describes the stored record.

use std::collections::BTreeSet;

use chronik_log::{DiskEpoch, DiskHistory, Lineage};
use chronik_wire::types::{DirectoryId, NodeId};

use crate::limits;

/// Tracks the disk history during one incarnation of a node.
#[derive(Debug, Default)]
pub(crate) struct DiskHistoryTracker {
    /// The node's incarnation, which tags the epochs that it creates.
    token: u64,
    /// The history that the next write will store.
    history: DiskHistory,
    /// The lineage that is durable on the disk. Only this lineage is announced to peers.
    stored: Lineage,
    /// Whether any replica has written entries since the epoch was last advanced.
    has_written: bool,
    needs_store: bool,
    is_storing: bool,
    /// The earliest time at which the history may be written again.
    next_store_ms: u64,
    /// Peers that have checked the stored lineage.
    up_to_date: BTreeSet<NodeId>,
    /// Peers that have checked any lineage announced by this incarnation.
    responded: BTreeSet<NodeId>,
    /// Whether the Raft messages of each peer are held back until that peer has checked the lineage.
    requires_checks: bool,
    /// How many times this incarnation has seen evidence of a rollback.
    rollback_signals: u64,
}

impl DiskHistoryTracker {
    /// Creates a tracker from the history loaded from the disk, and adds an epoch for the incarnation
    /// `token`.
    pub(crate) fn new(mut history: DiskHistory, token: u64) -> DiskHistoryTracker {
        let stored = history.lineage.clone();
        history.lineage.record_start(token);
        DiskHistoryTracker { token, history, stored, needs_store: true, ..DiskHistoryTracker::default() }
    }

    /// Makes the node announce its lineage even if it is empty, so that a node that cannot store its history
    /// still gets a response from each peer.
    pub(crate) fn require_peer_checks(&mut self) {
        self.requires_checks = true;
    }

    pub(crate) fn record_write(&mut self) {
        self.has_written = true;
    }

    /// Returns the history to store if a write is due. The caller must pass the result of the write to
    /// [`DiskHistoryTracker::on_stored`].
    pub(crate) fn begin_store(&mut self, now_ms: u64) -> Option<DiskHistory> {
        if self.is_storing || now_ms < self.next_store_ms || !(self.needs_store || self.has_written) {
            return None;
        }
        if std::mem::take(&mut self.has_written) {
            self.history.lineage.advance_epoch();
        }
        (self.needs_store, self.is_storing) = (false, true);
        self.next_store_ms = now_ms + limits::DISK_HISTORY_INTERVAL_MS;
        Some(self.history.clone())
    }

    /// Completes a write. `lineage` is the lineage that is now durable, or `None` if the write failed.
    pub(crate) fn on_stored(&mut self, lineage: Option<Lineage>) {
        self.is_storing = false;
        match lineage {
            Some(lineage) if lineage != self.stored => {
                self.stored = lineage;
                self.up_to_date.clear();
            }
            Some(_) => {}
            None => self.needs_store = true,
        }
    }

    fn schedule_immediate_store(&mut self) {
        (self.needs_store, self.next_store_ms) = (true, 0);
    }

    /// Returns the lineage to announce to `peer`, or `None` if no announcement is due.
    pub(crate) fn announcement_for(&self, peer: NodeId) -> Option<Lineage> {
        let is_due = if self.stored.current_epoch().is_some() {
            !self.up_to_date.contains(&peer)
        } else {
            self.requires_checks && !self.responded.contains(&peer)
        };
        is_due.then(|| self.stored.clone())
    }

    /// Schedules another announcement to `peer`, which may have restarted before it stored the last one.
    pub(crate) fn on_peer_up(&mut self, peer: NodeId) {
        self.up_to_date.remove(&peer);
    }

    /// Checks the lineage that a peer announced in `incarnation`, and records its newest epoch. Returns the
    /// epoch last seen of that disk if the lineage does not include it, which indicates a rollback.
    pub(crate) fn check_peer_lineage(
        &mut self,
        directory: DirectoryId,
        incarnation: u64,
        lineage: &Lineage,
    ) -> Option<DiskEpoch> {
        let seen = self.history.peer_epoch(directory);
        if seen.is_some_and(|seen| !lineage.includes(seen)) {
            return seen;
        }
        // Record only an epoch that this incarnation of the peer has synced. An epoch of an earlier
        // incarnation was merely read from the disk, and a power failure may still remove it.
        let newest =
            lineage.current_epoch().filter(|newest| newest.token == incarnation && Some(*newest) != seen)?;
        self.history.set_peer_epoch(directory, newest);
        self.needs_store = true;
        if seen.is_none_or(|seen| (seen.rollbacks, seen.start) != (newest.rollbacks, newest.start)) {
            self.schedule_immediate_store();
        }
        None
    }

    /// Records that `peer` has checked the lineage that ends with `checked`. Returns true if this is the
    /// peer's first response to this incarnation.
    pub(crate) fn on_lineage_checked(&mut self, peer: NodeId, checked: DiskEpoch) -> bool {
        if self.stored.current_epoch() == Some(checked) {
            self.up_to_date.insert(peer);
        }
        self.responded.insert(peer)
    }

    /// Handles a peer's report that the announced lineage lacked `seen`, and returns whether this proves a
    /// rollback. It does not if the peer checked an outdated announcement. After a rollback, a new lineage
    /// supersedes the old one.
    pub(crate) fn confirm_rollback(&mut self, seen: DiskEpoch) -> bool {
        let is_rollback = !self.history.lineage.includes(seen);
        if is_rollback {
            self.history.lineage.restart_after_rollback(seen, self.token);
        }
        is_rollback
    }

    /// Records evidence of a rollback and starts the recovery. Returns false if the node is already
    /// recovering.
    pub(crate) fn begin_recovery(&mut self) -> bool {
        self.rollback_signals += 1;
        self.schedule_immediate_store();
        !std::mem::replace(&mut self.history.is_recovering, true)
    }

    pub(crate) fn is_recovering(&self) -> bool {
        self.history.is_recovering
    }

    /// Returns how many times this incarnation has seen evidence of a rollback.
    pub(crate) fn rollback_signal_count(&self) -> u64 {
        self.rollback_signals
    }

    /// Ends the recovery, unless new evidence of a rollback has arrived since the caller read
    /// `rollback_signals`. Returns whether the recovery has ended.
    pub(crate) fn end_recovery(&mut self, rollback_signals: u64) -> bool {
        let has_ended = rollback_signals == self.rollback_signals;
        if has_ended {
            self.history.is_recovering = false;
            self.schedule_immediate_store();
        }
        has_ended
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DISK: DirectoryId = DirectoryId(7);
    const PEER: NodeId = NodeId(2);

    fn store(tracker: &mut DiskHistoryTracker, now_ms: u64) -> DiskHistory {
        let history = tracker.begin_store(now_ms).unwrap();
        tracker.on_stored(Some(history.lineage.clone()));
        history
    }

    #[test]
    fn epoch_is_announced_only_when_durable_and_idle_node_writes_nothing() {
        let mut tracker = DiskHistoryTracker::new(DiskHistory::default(), 1);
        tracker.begin_store(0).unwrap();
        assert_eq!(tracker.announcement_for(PEER), None);
        tracker.on_stored(None);
        assert_eq!(tracker.announcement_for(PEER), None);
        let stored = store(&mut tracker, limits::DISK_HISTORY_INTERVAL_MS);
        assert_eq!(tracker.announcement_for(PEER), Some(stored.lineage));
        assert_eq!(tracker.begin_store(u64::MAX / 2), None);
    }

    #[test]
    fn an_epoch_that_was_only_read_from_the_disk_is_not_recorded() {
        let first = store(&mut DiskHistoryTracker::new(DiskHistory::default(), 1), 0);
        let mut peer = DiskHistoryTracker::new(DiskHistory::default(), 9);
        assert_eq!(peer.check_peer_lineage(DISK, 2, &first.lineage), None);
        assert_eq!(peer.history.peer_epoch(DISK), None);
    }

    #[test]
    fn a_disk_that_cannot_store_its_history_is_checked_by_its_empty_lineage() {
        let mut tracker = DiskHistoryTracker::new(DiskHistory::default(), 2);
        tracker.require_peer_checks();
        tracker.begin_store(0).unwrap();
        tracker.on_stored(None);
        let empty = tracker.announcement_for(PEER).unwrap();
        let mut peer = DiskHistoryTracker::new(DiskHistory::default(), 9);
        assert_eq!(peer.check_peer_lineage(DISK, 2, &empty), None);
        assert!(tracker.on_lineage_checked(PEER, DiskEpoch::default()));
        assert_eq!(tracker.announcement_for(PEER), None);

        let lost = store(&mut DiskHistoryTracker::new(DiskHistory::default(), 1), 0);
        assert_eq!(peer.check_peer_lineage(DISK, 1, &lost.lineage), None);
        assert!(tracker.confirm_rollback(peer.check_peer_lineage(DISK, 2, &empty).unwrap()));
    }

    #[test]
    fn delayed_announcement_is_not_a_rollback() {
        let mut tracker = DiskHistoryTracker::new(DiskHistory::default(), 1);
        let old = store(&mut tracker, 0);
        tracker.record_write();
        let new = store(&mut tracker, limits::DISK_HISTORY_INTERVAL_MS);
        let mut peer = DiskHistoryTracker::new(DiskHistory::default(), 9);
        assert_eq!(peer.check_peer_lineage(DISK, 1, &new.lineage), None);
        let seen = peer.check_peer_lineage(DISK, 1, &old.lineage).unwrap();
        assert!(!tracker.confirm_rollback(seen));
        assert!(DiskHistoryTracker::new(old, 2).confirm_rollback(seen));
    }
}
