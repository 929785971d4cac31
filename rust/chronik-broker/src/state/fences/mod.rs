//! Keeps a request that runs late from changing a log.
//!
//! Raft orders the entries of one log, but not the requests on their way to it. A request can stay on a stalled link or in
//! the queue of a closed connection for any length of time, while its sender gives up, retries by another route and
//! continues. One rule makes such a request harmless, and it depends on no timeout.
//!
//! # The rule
//!
//! Each node has a *logical time*, which advances whenever the node admits a request or becomes a leader. The other nodes
//! learn it from heartbeats and leadership announcements. A request's *fence* has its sender, its sequence number at that
//! sender, and a logical time of the receiver from a moment at which the sender was still waiting for the request. The
//! request also has *subjects*, the parts of the log's state that it changes. The leader rejects the request if
//!
//! 1. it has admitted a later request of the same sender for one of the subjects (the request is *overtaken*),
//! 2. it has admitted another sender's request for one of them since the fence's time (the fence is *stale*), or
//! 3. it has become the leader since that time (the fence is stale too).
//!
//! Whatever a sender does after giving up reaches the log after the fence's time, so one of the three applies. A sender
//! that is still waiting renews a stale fence and sends the request again, which costs one round trip. It does so only
//! if it has no other copy of the request without a response, because that copy may have been admitted. Each client
//! connection is a sender of its own, and counts as waiting only while it is open ([`requester`]). Its close can be
//! late too, so a producer's or member's newer connection also fences the older ones ([`owners`]).
//!
//! The leader checks the fence in the same step in which it queues the request for its log, so requests are applied in
//! the order of their checks. Nothing is stored on disk, because of condition 3.
//!
//! # The requests
//!
//! | Request | Receiving log | [`Subject`](subject::Subject) |
//! |---|---|---|
//! | transaction marker | partition | `Markers` |
//! | forwarded batch, dead letter | partition | `Batches` |
//! | DeleteRecords | partition | `LogStart` |
//! | OffsetCommit | group coordinator | `MemberOffsets` or `Offset`; fenced by `Group` too |
//! | TxnOffsetCommit | group coordinator | the same; fenced by `Markers` too |
//! | OffsetDelete | group coordinator | `Offset` |
//! | JoinGroup, SyncGroup, LeaveGroup, heartbeats of the newer protocols | group coordinator | `Member` |
//! | DeleteGroups, changes to the offsets of a share group | group coordinator | `Group`; fenced by `GroupOffsets` too |
//! | InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn, EndTxn | transaction coordinator | `Transaction` |
//! | share state | share coordinator | `SharePartition` |
//! | Schema Registry command | registry coordinator | `RegistryScope` |
//! | controller command | metadata | the resource, such as `Topic` or `Config`, or else `Commands` |
//!
//! Three requests have Kafka's own fences instead. A batch that a client sends directly to the leader has its producer's
//! sequence number. A partition that a leader adds to a transaction has that transaction's epoch (KIP-890). A forwarded share
//! fetch or acknowledgement has a member id and a session epoch (`api/share_groups/forwarding`).
//!
//! `shard/internal_rpc/peer_calls` sends and retries these requests.

mod owners;
pub(crate) mod requester;
pub(crate) mod subject;
mod table;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use chronik_replica::{Host, LeaderChange, Term};
use chronik_wire::types::{LeaderEpoch, NodeId, PartitionKey};
use parking_lot::{Mutex, RwLock};

use self::requester::{KnownTimes, Requester};
use self::subject::Subjects;
use self::table::FenceTable;
pub(crate) use self::table::LateRequest;
use crate::state::hosts::Hosts;
use crate::state::internal_rpc::message::{ForwardedOrder, LogicalTime, RequestFence};

/// The leadership in which a coordinator is active.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CoordinatorTerm {
    pub(crate) epoch: LeaderEpoch,
    /// Whether earlier coordinators have written to the log.
    pub(crate) has_history: bool,
}

/// A node's logical time, the requests that it has admitted, and what it knows of its peers' times.
pub(crate) struct Fences {
    node: NodeId,
    incarnation: u64,
    tick: AtomicU64,
    table: Mutex<FenceTable>,
    /// Has one entry for each node that has connected. Connections keep earlier versions of the map.
    peer_times: RwLock<Arc<BTreeMap<NodeId, LogicalTime>>>,
}

impl Fences {
    pub(crate) fn new(node: NodeId, incarnation: u64) -> Fences {
        let (tick, table, peer_times) = Default::default();
        Fences { node, incarnation, tick, table, peer_times }
    }

    pub(crate) fn now(&self) -> LogicalTime {
        LogicalTime { incarnation: self.incarnation, tick: self.tick.load(Ordering::SeqCst) }
    }

    fn advance(&self) -> u64 {
        self.tick.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// Records a time that `peer` has reported.
    pub(crate) fn on_peer_time(&self, peer: NodeId, time: LogicalTime) {
        let mut times = self.peer_times.write();
        if times
            .get(&peer)
            .is_none_or(|known| known.incarnation != time.incarnation || known.tick < time.tick)
        {
            Arc::make_mut(&mut times).insert(peer, time);
        }
    }

    pub(crate) fn on_connection_accepted(&self, client: &Requester) {
        client.on_accepted(self.known_times());
    }

    /// Gives a client's next fences the current times, if `is_open` is true after they have been read. `is_settled` is
    /// whether the coordinators have seen every request that the connection has received.
    pub(crate) fn on_connection_drained(
        &self,
        client: &Requester,
        is_settled: bool,
        is_open: &dyn Fn() -> bool,
    ) {
        client.update_times(self.known_times(), is_settled, is_open);
    }

    fn known_times(&self) -> KnownTimes {
        KnownTimes { own: self.now().tick, peers: Arc::clone(&self.peer_times.read()) }
    }

    /// Returns the time for the fence of a request to `peer`.
    pub(crate) fn time_of(&self, peer: NodeId, requester: &Requester) -> LogicalTime {
        let times = requester.peer_times().unwrap_or_else(|| Arc::clone(&self.peer_times.read()));
        times.get(&peer).copied().unwrap_or_default()
    }

    /// Returns the requester of a call that has just arrived from another node.
    pub(crate) fn on_call(
        &self,
        from: NodeId,
        call_id: u64,
        fence: Option<RequestFence>,
        order: Option<ForwardedOrder>,
    ) -> Requester {
        Requester::peer(
            from,
            call_id,
            fence,
            order,
            LogicalTime { incarnation: self.incarnation, tick: self.advance() },
        )
    }

    /// Must be called before the changes are announced, so that the announcement has a time that is not stale.
    pub(crate) fn on_leader_changes(&self, changes: &[LeaderChange]) {
        let mut table = self.table.lock();
        for change in changes {
            if change.leader == Some(self.node) {
                table.leader_since(change.key, term_of(change.epoch), self.advance());
            } else {
                table.end_leadership(change.key);
            }
        }
    }

    /// Checks the fence of a request to the coordinator that is active in `term`.
    pub(crate) fn admit_to_coordinator(
        &self,
        (log, term): (PartitionKey, CoordinatorTerm),
        requester: &Requester,
        subjects: &Subjects,
    ) -> Result<(), LateRequest> {
        self.admit((log, term_of(term.epoch)), term.has_history, requester, subjects)
    }

    /// Checks the fence of a request that the caller passes to `host` in the same step. A replica that is not the leader
    /// rejects the request by itself.
    pub(crate) fn admit_to_replica(
        &self,
        (host, log): (&Host, PartitionKey),
        requester: &Requester,
        subjects: &Subjects,
    ) -> Result<(), LateRequest> {
        let leader = host.replica(log).filter(|replica| replica.is_leader());
        leader.map_or(Ok(()), |leader| self.admit((log, leader.term()), true, requester, subjects))
    }

    /// Runs `change` on the replica's shard unless the request is late. A stale fence is renewed if possible.
    pub(crate) async fn run_on_replica<R: Send + 'static>(
        self: &Arc<Self>,
        (hosts, log): (&Hosts, PartitionKey),
        requester: &Requester,
        mut subjects: Subjects,
        mut change: impl FnOnce(&mut Host) -> R + Send + 'static,
    ) -> Option<R> {
        loop {
            let (fences, sender) = (Arc::clone(self), requester.clone());
            let attempt = hosts.run_on_host(log, move |host| {
                match fences.admit_to_replica((host, log), &sender, &subjects) {
                    Ok(()) => ControlFlow::Break(change(host)),
                    Err(_late) => ControlFlow::Continue((subjects, change)),
                }
            });
            (subjects, change) = match attempt.await.ok()? {
                ControlFlow::Break(result) => return Some(result),
                ControlFlow::Continue(unused) => requester.renew_fence().await.then_some(unused)?,
            };
        }
    }

    fn admit(
        &self,
        leadership: (PartitionKey, Term),
        has_history: bool,
        requester: &Requester,
        subjects: &Subjects,
    ) -> Result<(), LateRequest> {
        if subjects.is_empty() {
            return Ok(());
        }
        let mut table = self.table.lock();
        let admitted = table.admit(leadership, has_history, requester.fence(), subjects, self.advance());
        admitted.inspect_err(|cause| requester.on_rejected(*cause))
    }
}

fn term_of(epoch: LeaderEpoch) -> Term {
    Term(epoch.0.unsigned_abs().into())
}
