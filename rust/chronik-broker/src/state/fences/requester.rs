//! The sender of a request, from which its fence follows.
//!
//! A client sends no fence, but it closes its connection when it gives up. Whenever the transport has read everything from a
//! connection, the connection takes the logical times that its node knows, and then asks the kernel whether it is still open.
//! If so, these become the times in the fences of its requests. After a close they no longer advance, so the remaining
//! requests still run, unless a later request has changed their subject first.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use chronik_mutants::{Mutant, is_injected};
use chronik_sorted::SortedMap;
use chronik_wire::types::NodeId;
use parking_lot::Mutex;

use super::subject::{Subject, Subjects, hash_of};
use super::table::{Fence, LateRequest};
use crate::limits;
use crate::state::internal_rpc::message::{LogicalTime, RequestFence};

/// Call ids count up from a random number, so the bits above these identify the sender's incarnation.
const CALL_COUNTER_BITS: u32 = 32;

/// The sender of a request that this node executes or forwards.
#[derive(Debug, Clone, Default)]
pub(crate) enum Requester {
    /// A task of this node. Its requests are never late, because they end with the task.
    #[default]
    ThisNode,
    Client(Arc<ClientPresence>),
    Peer(Arc<PeerCall>),
}

/// When a client connection was last known to be open.
#[derive(Debug, Default)]
pub(crate) struct ClientPresence {
    connection: u64,
    /// `None` for a connection without a transport, which always counts as open.
    times: Mutex<Option<KnownTimes>>,
    /// Whether a request waits for the next update of `times`.
    awaits_update: AtomicBool,
}

/// The logical times that a node knew at one moment.
#[derive(Debug, Clone, Default)]
pub(super) struct KnownTimes {
    pub(super) own: u64,
    pub(super) peers: Arc<SortedMap<NodeId, LogicalTime>>,
}

/// One call from another node.
#[derive(Debug)]
pub(crate) struct PeerCall {
    from: NodeId,
    connection: Option<u64>,
    fence: Fence,
    was_stale: AtomicBool,
}

impl Requester {
    pub(crate) fn client(connection: u64) -> Requester {
        Requester::Client(Arc::new(ClientPresence { connection, ..ClientPresence::default() }))
    }

    pub(super) fn peer(
        from: NodeId,
        call_id: u64,
        fence: Option<RequestFence>,
        now: LogicalTime,
    ) -> Requester {
        let (connection, sequence) =
            fence.map_or((None, call_id), |fence| (fence.connection, fence.sequence));
        let awaited_at = match fence {
            Some(RequestFence { time, .. }) if time.incarnation == now.incarnation => time.tick,
            Some(_) => 0,
            None => u64::MAX,
        };
        let sender = hash_of((from, sequence >> CALL_COUNTER_BITS, connection));
        let fence = Fence { sender, sequence, arrived_at: now.tick, awaited_at };
        Requester::Peer(Arc::new(PeerCall { from, connection, fence, was_stale: AtomicBool::new(false) }))
    }

    /// Returns the id of a client's connection to this node.
    pub(crate) fn connection(&self) -> Option<u64> {
        if let Requester::Client(client) = self { Some(client.connection) } else { None }
    }

    /// Returns the subjects of a batch from another node. Other batches have no fence.
    pub(crate) fn batch_subjects(&self) -> Option<Subjects> {
        let Requester::Peer(call) = self else { return None };
        Some(Subject::Batches(call.from, call.connection).into())
    }

    /// Whether this is a peer's call, and a log has rejected its fence as stale.
    pub(crate) fn was_stale(&self) -> bool {
        matches!(self, Requester::Peer(call) if call.was_stale.load(Ordering::SeqCst))
    }

    /// Gives the requester's next fence the current times. Returns false if the requester may have given up, or is a peer,
    /// which renews its fences itself.
    pub(crate) async fn renew_fence(&self) -> bool {
        let Requester::Client(client) = self else { return matches!(self, Requester::ThisNode) };
        if self.known_times().is_none() {
            return true;
        }
        client.awaits_update.store(true, Ordering::SeqCst);
        for _ in 0..limits::FENCE_RENEWAL_TURNS_MAX {
            // The task that runs a connection's requests reads from the connection before it polls them again.
            tokio::task::yield_now().await;
            if !client.awaits_update.load(Ordering::SeqCst) {
                return true;
            }
        }
        false
    }

    /// Returns the fence for a log on this node. A local sender needs no sequence numbers, because its requests reach
    /// the log in order.
    pub(super) fn fence(&self) -> Fence {
        if let Requester::Peer(call) = self {
            return call.fence;
        }
        let awaited_at = self.known_times().map_or(u64::MAX, |times| times.own);
        Fence { sender: hash_of(self.connection()), sequence: 0, arrived_at: 0, awaited_at }
    }

    pub(super) fn on_rejected(&self, cause: LateRequest) {
        if let (Requester::Peer(call), LateRequest::Stale) = (self, cause) {
            call.was_stale.store(true, Ordering::SeqCst);
        }
    }

    /// Starts a connection's times before every event, because the client may have gone before it was accepted.
    pub(super) fn on_accepted(&self) {
        if let Requester::Client(client) = self {
            *client.times.lock() = Some(KnownTimes::default());
        }
    }

    /// Records `times` if the connection is open. `is_open` takes a system call, which unchanged times do not need.
    pub(super) fn update_times(&self, times: KnownTimes, is_open: &dyn Fn() -> bool) {
        let Requester::Client(client) = self else { return };
        let mut known = client.times.lock();
        let is_same = known
            .as_ref()
            .is_some_and(|known| known.own == times.own && Arc::ptr_eq(&known.peers, &times.peers));
        if is_same || is_open() {
            *known = Some(times);
            client.awaits_update.store(false, Ordering::SeqCst);
        }
    }

    pub(super) fn peer_times(&self) -> Option<Arc<SortedMap<NodeId, LogicalTime>>> {
        Some(self.known_times()?.peers)
    }

    fn known_times(&self) -> Option<KnownTimes> {
        match self {
            Requester::Client(client) if !is_injected(Mutant::ClosedConnectionRenewsFence) => {
                client.times.lock().clone()
            }
            _ => None,
        }
    }
}
