//! The outbound state for one peer: the queue of its main connection and the peer's candidate addresses. The task in
//! `dialer` connects to those addresses and drains the queue.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_broker::PeerProcess;
use chronik_transport::peers::SendQueue;
use chronik_wire::types::NodeId;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::addresses::{AddressSource, PeerAddresses};
use super::sender::Sender;
use crate::limits;

/// The kinds of log lines about a node ID that two processes use. Each is rate-limited separately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum IdConflict {
    PeerDeferred,
    PeerRejected,
    SelfDeferred,
    SelfRejected,
}

/// The state that a node shares with the dialer task of one peer.
pub(crate) struct Outbound {
    pub(super) peer: NodeId,
    pub(super) addresses: RefCell<PeerAddresses>,
    pub(super) process: RefCell<PeerProcess>,
    conflicts_logged_at: RefCell<BTreeMap<IdConflict, Instant>>,
    pub(super) sender: Sender,
    /// Notified when the peer connects to this node, so that the dialer can skip its backoff.
    pub(super) peer_seen: Notify,
    /// The number of reads on the peer's inbound connections. A value that stops changing indicates an
    /// inactive peer.
    receive_count: Cell<u64>,
    /// The value of `receive_count` when the peer's failure to connect back was last logged. It suppresses
    /// repeated log lines.
    pub(super) inactivity_logged_at_count: Cell<Option<u64>>,
    /// The incarnation in the peer's latest handshake, inbound or outbound.
    pub(super) incarnation: watch::Sender<u64>,
    /// Notified to stop the dialer task.
    pub(super) ended: Notify,
}

impl Outbound {
    /// Creates the outbound state for `peer`, with its configured address if it has one.
    pub(super) fn new(peer: NodeId, configured: Option<String>, queue: SendQueue) -> Rc<Outbound> {
        Rc::new(Outbound {
            peer,
            addresses: RefCell::new(PeerAddresses::new(configured)),
            process: RefCell::default(),
            conflicts_logged_at: RefCell::default(),
            sender: Sender::new(queue),
            peer_seen: Notify::new(),
            receive_count: Cell::new(0),
            inactivity_logged_at_count: Cell::new(None),
            incarnation: watch::Sender::new(0),
            ended: Notify::new(),
        })
    }

    /// Returns the address that is dialed first, or an empty string if there is none.
    pub(crate) fn preferred_address(&self) -> String {
        self.addresses.borrow().in_dial_order().next().unwrap_or_default().to_owned()
    }

    /// Whether `address` is one of the peer's candidate addresses.
    pub(super) fn has_address(&self, address: &str) -> bool {
        self.addresses.borrow().in_dial_order().any(|known| known == address)
    }

    /// Records an address for the peer, which the next connection attempt takes into account.
    pub(super) fn record_address(&self, source: AddressSource, address: &str) {
        self.addresses.borrow_mut().record(source, address);
    }

    /// Returns true at most once per log interval and kind.
    pub(super) fn should_log(&self, kind: IdConflict) -> bool {
        let mut logged_at = self.conflicts_logged_at.borrow_mut();
        let is_due =
            logged_at.get(&kind).is_none_or(|at| at.elapsed() >= limits::PEER_DUPLICATE_LOG_INTERVAL);
        if is_due {
            logged_at.insert(kind, Instant::now());
        }
        is_due
    }

    /// Stops the dialer task.
    pub(crate) fn stop_dialer(&self) {
        self.ended.notify_one();
    }

    /// Records that the peer has connected to this node, which shows that it is up. If its incarnation has
    /// changed, the outbound connection leads to a dead process and the dialer reconnects.
    pub(crate) fn on_inbound_connection(&self, incarnation: u64) {
        self.incarnation.send_if_modified(|known| std::mem::replace(known, incarnation) != incarnation);
        self.peer_seen.notify_one();
    }

    /// Records that bytes have arrived from the peer.
    pub(crate) fn on_bytes_received(&self) {
        self.receive_count.set(self.receive_count.get() + 1);
    }

    /// Returns the number of reads from the peer so far.
    pub(crate) fn receive_count(&self) -> u64 {
        self.receive_count.get()
    }
}
