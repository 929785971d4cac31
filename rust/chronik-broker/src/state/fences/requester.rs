//! The sender of a request, from which its fence follows.
//!
//! A client sends no fence, but it closes its connection when it gives up. Whenever the transport has read everything from a
//! connection, the connection takes the logical times that its node knows, and then asks the kernel whether it is still open.
//! If so, these become the times in the fences of its requests. After a close they no longer advance, so the remaining
//! requests still run, unless a later request has changed their subject first.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::NodeId;
use parking_lot::Mutex;

use super::owners::ClientConnection;
use super::subject::{Subject, Subjects, hash_of};
use super::table::{Fence, LateRequest};
use crate::limits;
use crate::state::internal_rpc::message::{ForwardedOrder, LogicalTime, RequestFence};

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
    /// The times when the connection was accepted, and when it was last proven (see `owners`).
    age: Mutex<Option<[KnownTimes; 2]>>,
    is_superseded: AtomicBool,
    is_unproven: AtomicBool,
}

/// The logical times that a node knew at one moment.
#[derive(Debug, Clone, Default)]
pub(super) struct KnownTimes {
    pub(super) own: u64,
    pub(super) peers: Arc<BTreeMap<NodeId, LogicalTime>>,
}

/// One call from another node.
#[derive(Debug)]
pub(crate) struct PeerCall {
    from: NodeId,
    connection: Option<u64>,
    fence: Fence,
    rejection: Mutex<Option<LateRequest>>,
}

impl Requester {
    pub(crate) fn client(connection: u64) -> Requester {
        Requester::Client(Arc::new(ClientPresence { connection, ..ClientPresence::default() }))
    }

    pub(super) fn peer(
        from: NodeId,
        call_id: u64,
        fence: Option<RequestFence>,
        order: Option<ForwardedOrder>,
        now: LogicalTime,
    ) -> Requester {
        let (connection, sequence) =
            fence.map_or((None, call_id), |fence| (fence.connection, fence.sequence));
        let tick_of = |time: LogicalTime| if time.incarnation == now.incarnation { time.tick } else { 0 };
        let node = hash_of((from, sequence >> CALL_COUNTER_BITS));
        let fence = Fence {
            sender: hash_of((node, connection)),
            sequence,
            arrived_at: now.tick,
            awaited_at: fence.map_or(u64::MAX, |fence| tick_of(fence.time)),
            connection: match connection.zip(order) {
                Some((id, ForwardedOrder::Connection { accepted_at, proven_at })) => Some(ClientConnection {
                    node,
                    id,
                    accepted_at: tick_of(accepted_at),
                    proven_at: tick_of(proven_at),
                }),
                _ => None,
            },
        };
        Requester::Peer(Arc::new(PeerCall { from, connection, fence, rejection: Mutex::default() }))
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

    /// Returns why a log has rejected this call of a peer, unless its handler reports that itself.
    pub(crate) fn rejection(&self) -> Option<LateRequest> {
        if let Requester::Peer(call) = self { *call.rejection.lock() } else { None }
    }

    /// Whether this is a client's connection that a newer one has fenced.
    pub(crate) fn is_superseded(&self) -> bool {
        matches!(self, Requester::Client(client) if client.is_superseded.load(Ordering::SeqCst))
    }

    /// Whether this is a client's connection that a coordinator has found unproven.
    pub(crate) fn is_unproven(&self) -> bool {
        matches!(self, Requester::Client(client) if client.is_unproven.load(Ordering::SeqCst))
    }

    /// Returns the age of a client's connection in the logical time of `peer`.
    pub(crate) fn forwarded_order(&self, peer: NodeId) -> Option<ForwardedOrder> {
        let Requester::Client(client) = self else { return None };
        let time_of = |times: &KnownTimes| times.peers.get(&peer).copied().unwrap_or_default();
        let [accepted_at, proven_at] = client.age.lock().as_ref()?.each_ref().map(time_of);
        Some(ForwardedOrder::Connection { accepted_at, proven_at })
    }

    /// Gives the requester's next fence the current times. Returns false if the requester may have given up, or is a peer,
    /// which renews its fences itself.
    pub(crate) async fn renew_fence(&self) -> bool {
        let Requester::Client(client) = self else { return matches!(self, Requester::ThisNode) };
        if self.is_superseded() || self.is_unproven() {
            return false;
        }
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
        let connection = match self {
            Requester::Client(client) => {
                client.age.lock().as_ref().map(|[accepted, proven]| ClientConnection {
                    node: 0,
                    id: client.connection,
                    accepted_at: accepted.own,
                    proven_at: proven.own,
                })
            }
            _ => None,
        };
        Fence { sender: hash_of(self.connection()), sequence: 0, arrived_at: 0, awaited_at, connection }
    }

    pub(crate) fn on_rejected(&self, cause: LateRequest) {
        match (self, cause) {
            (_, LateRequest::Overtaken) => {}
            (Requester::Peer(call), _) => *call.rejection.lock() = Some(cause),
            (Requester::Client(client), LateRequest::Superseded) => {
                client.is_superseded.store(true, Ordering::SeqCst)
            }
            (Requester::Client(client), LateRequest::Unproven) => {
                client.is_unproven.store(true, Ordering::SeqCst)
            }
            _ => {}
        }
    }

    pub(super) fn on_accepted(&self, times: KnownTimes) {
        if let Requester::Client(client) = self {
            *client.age.lock() = Some([times.clone(), times]);
            // The client may have gone before its connection was accepted.
            *client.times.lock() = Some(KnownTimes::default());
        }
    }

    /// Records `times` if the connection is open. `is_open` takes a system call, which unchanged times do not need.
    pub(super) fn update_times(&self, times: KnownTimes, proves: bool, is_open: &dyn Fn() -> bool) {
        let Requester::Client(client) = self else { return };
        let mut known = client.times.lock();
        let is_same = known
            .as_ref()
            .is_some_and(|known| known.own == times.own && Arc::ptr_eq(&known.peers, &times.peers));
        if (is_same && !proves) || is_open() {
            if proves && let Some([_, proven]) = &mut *client.age.lock() {
                *proven = times.clone();
                client.is_unproven.store(false, Ordering::SeqCst);
            }
            *known = Some(times);
            client.awaits_update.store(false, Ordering::SeqCst);
        }
    }

    pub(super) fn peer_times(&self) -> Option<Arc<BTreeMap<NodeId, LogicalTime>>> {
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
