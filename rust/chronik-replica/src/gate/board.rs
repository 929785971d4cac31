//! Shares a node's statuses between its shards, and notifies those that wait for them.
//!
//! One lock guards the statuses and the watches together. A reader that sees a new status therefore also sees
//! the mark that this status has left on its [`Watch`].

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::{NodeId, PartitionKey};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::node_statuses::{Decision, NodeStatuses, Witnesses};
use super::round_trips::RoundTrips;
use super::status::{ReplicaStatus, StatusRequest, StatusResponse, Ticket};
use crate::cluster::LiveNodes;
use crate::limits;
use crate::waiter::{ParkedWaiters, Waiter};

/// The statuses of one node, which all its hosts share.
pub struct StatusBoard {
    state: Mutex<BoardState>,
    live: Arc<LiveNodes>,
    /// Notified when a response has arrived or a peer has gone down.
    updated: Notify,
}

struct BoardState {
    statuses: NodeStatuses,
    parked: ParkedWaiters,
    /// The hosts with reads that wait for a response; at most one entry per shard.
    waiting_hosts: Vec<Arc<UpdateSignal>>,
    /// The time of the last heartbeat or status response from each peer that is up.
    last_contact_ms: BTreeMap<NodeId, u64>,
    /// The time without such contact after which a peer is silent.
    silence_ms: u64,
    round_trips: RoundTrips,
}

/// Schedules a host's turn from any thread, so that the host decides again on its pending reads.
pub(crate) struct UpdateSignal {
    is_set: AtomicBool,
    wake: Arc<dyn Fn() + Send + Sync>,
}

impl UpdateSignal {
    pub(crate) fn new(wake: Arc<dyn Fn() + Send + Sync>) -> Arc<UpdateSignal> {
        Arc::new(UpdateSignal { is_set: AtomicBool::new(false), wake })
    }

    pub(crate) fn is_set(&self) -> bool {
        self.is_set.load(Ordering::Acquire)
    }

    pub(crate) fn take(&self) -> bool {
        self.is_set() && self.is_set.swap(false, Ordering::AcqRel)
    }

    fn set(&self) {
        self.is_set.store(true, Ordering::Release);
        (self.wake)();
    }
}

impl StatusBoard {
    /// Creates the board of a node that has just started. `incarnation` must differ from that of earlier starts.
    pub fn new(incarnation: u64) -> Arc<StatusBoard> {
        StatusBoard::with_peers(incarnation, Arc::default(), 0)
    }

    /// Like [`new`](Self::new), for a node whose peers send at least three heartbeats per `peer_timeout_ms`.
    pub fn with_peers(incarnation: u64, live: Arc<LiveNodes>, peer_timeout_ms: u64) -> Arc<StatusBoard> {
        let state = BoardState {
            statuses: NodeStatuses::new(incarnation),
            parked: ParkedWaiters::default(),
            waiting_hosts: Vec::new(),
            last_contact_ms: BTreeMap::new(),
            silence_ms: limits::PEER_SILENCE_MS.max(peer_timeout_ms * 2 / 5),
            round_trips: RoundTrips::default(),
        };
        Arc::new(StatusBoard { state: Mutex::new(state), live, updated: Notify::new() })
    }

    pub fn live_nodes(&self) -> &LiveNodes {
        &self.live
    }

    /// Returns the ticket for a request that has arrived. It is valid for all reads of that request.
    pub fn ticket(&self) -> Ticket {
        self.state.lock().statuses.ticket()
    }

    /// Returns the status that a local replica has published.
    #[cfg(feature = "testing")]
    pub fn own_status(&self, key: PartitionKey) -> Option<ReplicaStatus> {
        self.state.lock().statuses.own_status(key).cloned()
    }

    /// Returns the peers that confirm reads of a partition; see [`NodeStatuses::witnesses`].
    pub fn witnesses(&self, key: PartitionKey) -> Option<Witnesses> {
        self.state.lock().statuses.witnesses(key)
    }

    /// Whether enough of the witnesses have responded to a request with this ticket or still may. A peer that is down
    /// does not count, and with `in_contact_at_ms` neither does one that is silent at that time.
    pub fn can_confirm(&self, witnesses: &Witnesses, ticket: Ticket, in_contact_at_ms: Option<u64>) -> bool {
        let state = self.state.lock();
        let may_respond = |node| {
            self.live.contains(node)
                && in_contact_at_ms.is_none_or(|now_ms| state.is_in_contact(node, now_ms))
        };
        witnesses.is_quorum(|node| state.statuses.is_fresh(node, ticket) || may_respond(node))
    }

    /// Returns a future that completes when, after this call, a response arrives or a peer goes down.
    pub fn next_update(&self) -> impl Future<Output = ()> + '_ {
        self.updated.notified()
    }

    /// Records that a heartbeat has arrived from a peer.
    pub fn record_contact(&self, node: NodeId, now_ms: u64) {
        self.state.lock().record_contact(node, now_ms);
    }

    /// Returns the round-trip time to the most distant peer that has responded to a status request.
    pub fn longest_round_trip_ms(&self) -> u64 {
        self.state.lock().round_trips.longest_ms()
    }

    /// Returns the round-trip time to a peer, or 0 if it has not responded to a status request.
    pub(crate) fn round_trip_ms(&self, node: NodeId) -> u64 {
        self.state.lock().round_trips.to_peer_ms(node)
    }

    /// Returns how many of the nodes are in contact.
    pub(crate) fn count_in_contact(&self, nodes: impl Iterator<Item = NodeId>, now_ms: u64) -> usize {
        let state = self.state.lock();
        nodes.filter(|node| self.live.contains(*node) && state.is_in_contact(*node, now_ms)).count()
    }

    pub(crate) fn publish(&self, key: PartitionKey, status: Option<ReplicaStatus>, members: &[NodeId]) {
        let mut state = self.state.lock();
        state.statuses.publish(key, status, members);
        state.parked.mark(key);
    }

    /// Decides on a read. If it is pending, `signal` is set after the next update.
    pub(crate) fn decide(&self, key: PartitionKey, ticket: Ticket, signal: &Arc<UpdateSignal>) -> Decision {
        let mut state = self.state.lock();
        let decision = state.statuses.decide(key, ticket, |node| self.live.contains(node));
        if decision == Decision::Pending && !state.waiting_hosts.iter().any(|host| Arc::ptr_eq(host, signal))
        {
            state.waiting_hosts.push(Arc::clone(signal));
        }
        decision
    }

    pub(crate) fn poll_witnesses(&self, witnesses: &Witnesses, ticket: Ticket) -> bool {
        self.state.lock().statuses.poll_witnesses(witnesses, ticket, |node| self.live.contains(node))
    }

    pub(crate) fn take_requests(&self, now_ms: u64, retry_ms: u64) -> Vec<(NodeId, StatusRequest)> {
        let mut state = self.state.lock();
        let requests = state.statuses.take_requests(now_ms, retry_ms);
        requests
            .iter()
            .for_each(|(peer, request)| state.round_trips.on_request(*peer, request.ticket, now_ms));
        requests
    }

    pub(crate) fn respond(&self, from: NodeId, request: StatusRequest) -> StatusResponse {
        self.state.lock().statuses.respond(from, request)
    }

    /// Applies a peer's response. Returns false if it is ignored.
    pub(crate) fn on_response(&self, from: NodeId, response: StatusResponse, now_ms: u64) -> bool {
        self.update(|state| {
            let ticket = response.ticket;
            let changed = state.statuses.on_response(from, response)?;
            state.round_trips.on_response(from, ticket, now_ms);
            state.record_contact(from, now_ms);
            Some(changed)
        })
    }

    pub(crate) fn on_peer_down(&self, node: NodeId) {
        self.update(|state| {
            state.last_contact_ms.remove(&node);
            state.round_trips.on_peer_down(node);
            Some(state.statuses.on_peer_down(node))
        });
    }

    /// Wakes the watches of a partition whose readable state has changed.
    pub(crate) fn wake_watches(&self, key: PartitionKey) {
        self.state.lock().parked.wake(key);
    }

    /// Marks a partition as changed in its watches, without waking them.
    pub(crate) fn mark_watches(&self, key: PartitionKey) {
        self.state.lock().parked.mark(key);
    }

    /// Runs `change`, which returns the partitions whose status it has changed, and notifies the waiting reads.
    /// Returns false if `change` returns `None`.
    fn update(&self, change: impl FnOnce(&mut BoardState) -> Option<Vec<PartitionKey>>) -> bool {
        let mut state = self.state.lock();
        let Some(changed) = change(&mut state) else { return false };
        if !is_injected(Mutant::StatusChangeUnmarked) {
            changed.into_iter().for_each(|key| state.parked.mark(key));
        }
        let hosts = std::mem::take(&mut state.waiting_hosts);
        drop(state);
        hosts.iter().for_each(|host| host.set());
        self.updated.notify_waiters();
        true
    }
}

impl BoardState {
    fn record_contact(&mut self, node: NodeId, now_ms: u64) {
        let last_ms = self.last_contact_ms.entry(node).or_default();
        *last_ms = now_ms.max(*last_ms);
    }

    fn is_in_contact(&self, node: NodeId, now_ms: u64) -> bool {
        let is_recent = |last_ms: &u64| now_ms < last_ms + self.silence_ms;
        self.last_contact_ms.get(&node).is_some_and(is_recent)
    }
}

/// Tracks which of some partitions have changed, on any shard of the node.
///
/// A change of the high watermark, the log start offset, the role or the leader, and the end of the replica, wake
/// [`wait_for_changes`](Self::wait_for_changes). A change of the leader epoch or of any replica's status is
/// reported too, but does not end the wait.
pub struct Watch {
    board: Arc<StatusBoard>,
    waiter: Arc<Waiter>,
    keys: BTreeSet<PartitionKey>,
}

impl Watch {
    /// Creates a watch without partitions.
    pub fn new(board: &Arc<StatusBoard>) -> Watch {
        Watch { board: Arc::clone(board), waiter: Arc::default(), keys: BTreeSet::new() }
    }

    /// Reports the changes of a partition from now on.
    pub fn add(&mut self, key: PartitionKey) {
        if self.keys.insert(key) {
            self.board.state.lock().parked.park(key, &self.waiter);
        }
    }

    pub fn remove(&mut self, key: PartitionKey) {
        if self.keys.remove(&key) {
            self.board.state.lock().parked.unpark(key, &self.waiter);
        }
    }

    /// Takes the partitions that have changed since the last call. The caller must read them afterwards.
    pub fn take_changes(&self) -> Vec<PartitionKey> {
        let mut changed = self.waiter.take_changed_partitions();
        changed.retain(|key| self.keys.contains(key));
        if !changed.is_empty() {
            let mut state = self.board.state.lock();
            changed.iter().for_each(|key| state.parked.park(*key, &self.waiter));
        }
        changed
    }

    /// Waits until at least one partition has changed, and takes all that have.
    pub async fn wait_for_changes(&self) -> Vec<PartitionKey> {
        loop {
            let changed = self.take_changes();
            if !changed.is_empty() {
                return changed;
            }
            self.waiter.wait_for_wake().await;
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let mut state = self.board.state.lock();
        self.keys.iter().for_each(|key| state.parked.unpark(*key, &self.waiter));
    }
}
