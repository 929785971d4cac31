//! The outbound state for one peer: a bounded message queue and the peer's candidate addresses. The task in
//! `dialer` connects to those addresses and drains the queue.

use std::cell::{Cell, RefCell};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use chronik_broker::PeerMessage;
use chronik_wire::types::NodeId;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, Sleep};

use super::addresses::{AddressSource, PeerAddresses};
use super::queue::SendQueue;
use crate::limits;
use crate::network::connection::output::FrameWriter;
use crate::peers::SendMode;

/// The state that a node shares with the dialer task of one peer.
pub(crate) struct Outbound {
    pub(super) peer: NodeId,
    pub(super) addresses: RefCell<PeerAddresses>,
    queue: RefCell<SendQueue>,
    /// The waker of the dialer task while it waits for a message to become due.
    dialer_waker: Cell<Option<Waker>>,
    /// Whether the linger timer is running. When it fires, all queued messages become due.
    is_lingering: Cell<bool>,
    /// The times at which the last two non-empty appends were queued, the older one first.
    last_append_times: Cell<(Instant, Instant)>,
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
    pub(crate) fn new(peer: NodeId, configured: Option<String>) -> Rc<Outbound> {
        Rc::new(Outbound {
            peer,
            addresses: RefCell::new(PeerAddresses::new(configured)),
            queue: RefCell::default(),
            dialer_waker: Cell::new(None),
            is_lingering: Cell::new(false),
            last_append_times: Cell::new((Instant::now(), Instant::now())),
            peer_seen: Notify::new(),
            receive_count: Cell::new(0),
            inactivity_logged_at_count: Cell::new(None),
            incarnation: watch::Sender::new(0),
            ended: Notify::new(),
        })
    }

    /// Queues a message. Drops it and returns false if the queue is full.
    pub(crate) fn push(&self, message: PeerMessage, send_mode: SendMode) -> bool {
        if message.is_append() && !message.is_empty_append() {
            self.last_append_times.set((self.last_append_times.get().1, Instant::now()));
        }
        let mut queue = self.queue.borrow_mut();
        let queued = queue.push(message, send_mode);
        if !(self.is_lingering.get() && queue.can_linger())
            && let Some(dialer_waker) = self.dialer_waker.take()
        {
            dialer_waker.wake();
        }
        queued
    }

    /// Polls until queued messages are due to be written. Messages that may linger wait for `linger_timer`,
    /// but only while appends arrive so quickly that another one is likely to follow.
    pub(super) fn poll_write_due(
        &self,
        context: &mut Context<'_>,
        mut linger_timer: Pin<&mut Sleep>,
    ) -> Poll<()> {
        let has_lingered = self.is_lingering.get() && linger_timer.as_mut().poll(context).is_ready();
        if has_lingered {
            self.is_lingering.set(false);
        }
        let queue = self.queue.borrow();
        let expects_more_appends =
            || self.last_append_times.get().0.elapsed() < 2 * limits::PEER_APPEND_LINGER;
        if queue.len() > 0 {
            if has_lingered || !queue.can_linger() || !expects_more_appends() {
                return Poll::Ready(());
            }
            // Do not restart a running timer. It flushes everything that is queued when it fires, and setting
            // a timer for each message would cost more than batching saves.
            if !self.is_lingering.replace(true) {
                linger_timer.as_mut().reset(Instant::now() + limits::PEER_APPEND_LINGER);
                if linger_timer.poll(context).is_ready() {
                    return Poll::Ready(());
                }
            }
        }
        self.dialer_waker.set(Some(context.waker().clone()));
        Poll::Pending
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

    /// Moves the next queued messages to `output`, up to the size of one write.
    pub(super) fn dequeue_into(&self, output: &mut FrameWriter) {
        self.queue.borrow_mut().dequeue_into(output);
    }

    /// Drops all queued messages and returns their number.
    pub(super) fn drop_queued_messages(&self) -> usize {
        self.queue.take().len()
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::pin::pin;
    use std::time::Duration;

    use chronik_replica::ReplicaMessage;
    use chronik_wire::types::PartitionKey;
    use raft::eraftpb::{Message, MessageType};

    use super::super::testing::{PEER, TEST_TIMEOUT, run};
    use super::*;

    #[test]
    fn message_lingers_only_under_load_and_is_sent_when_the_timer_fires() {
        let hour = Duration::from_secs(3_600);
        for (send_mode, is_busy) in
            [(SendMode::Linger, true), (SendMode::Linger, false), (SendMode::Immediate, true)]
        {
            run(async move {
                let outbound = Outbound::new(PEER, None);
                let append = Message { msg_type: MessageType::MsgAppend, ..Message::default() };
                assert!(
                    outbound.push(
                        PeerMessage::Replica(PartitionKey::META, ReplicaMessage::Raft(append)),
                        send_mode
                    )
                );
                let now = Instant::now();
                let appended_at = if is_busy { now + hour } else { now - 2 * limits::PEER_APPEND_LINGER };
                outbound.last_append_times.set((appended_at, appended_at));
                let mut linger_timer = pin!(tokio::time::sleep(hour));
                let first =
                    poll_fn(|context| Poll::Ready(outbound.poll_write_due(context, linger_timer.as_mut())))
                        .await;
                assert_eq!(first.is_pending(), send_mode == SendMode::Linger && is_busy);
                let due = poll_fn(|context| outbound.poll_write_due(context, linger_timer.as_mut()));
                tokio::time::timeout(TEST_TIMEOUT, due).await.expect("the linger timer should fire");
            });
        }
    }
}
