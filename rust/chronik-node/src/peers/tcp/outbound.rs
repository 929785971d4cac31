//! What a node has for one peer: a bounded queue of messages, and where it may be called. `calling` empties the one and
//! heeds the other.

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

/// The sending side of a pair of nodes.
pub(crate) struct Outbound {
    pub(super) peer: NodeId,
    pub(super) addresses: RefCell<PeerAddresses>,
    queue: RefCell<SendQueue>,
    /// Whoever waits for something to be due.
    dialer_waker: Cell<Option<Waker>>,
    /// The sender's pause is under way, at whose end it takes what rests.
    is_lingering: Cell<bool>,
    /// When the two newest appends with entries were queued, the older one first.
    last_append_times: Cell<(Instant, Instant)>,
    /// Rings when the peer has shown that it is there, so that the next attempt need not wait.
    pub(super) peer_seen: Notify,
    /// Rises with whatever the peer says on its own connection.
    receive_count: Cell<u64>,
    /// How much it had said when the log last had a line about its silence.
    pub(super) inactivity_logged_at_count: Cell<Option<u64>>,
    /// The incarnation that the peer gave last, on either connection.
    pub(super) incarnation: watch::Sender<u64>,
    /// Rings when there is nothing to call the peer for any more.
    pub(super) ended: Notify,
}

impl Outbound {
    /// The connection to a peer with this address in the configuration, if any.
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

    /// Queues a message; false, and it is lost, when the queue is full.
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

    /// Ready when something is to be sent. What may wait does so for a pause, where one append follows another so fast
    /// that there will be more.
    pub(super) fn poll_due(&self, context: &mut Context<'_>, mut linger_timer: Pin<&mut Sleep>) -> Poll<()> {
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
            // One that is under way serves whatever rests when it ends: to set a timer costs more than the pause saves.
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

    /// Where the peer is called first.
    pub(crate) fn address(&self) -> String {
        self.addresses.borrow().all().next().unwrap_or_default().to_owned()
    }

    /// Whether somebody has said that the peer is called there.
    pub(super) fn has_address(&self, address: &str) -> bool {
        self.addresses.borrow().all().any(|known| known == address)
    }

    /// Somebody says where the peer is called; the next attempt heeds it.
    pub(super) fn record_address(&self, source: AddressSource, address: &str) {
        self.addresses.borrow_mut().record(source, address);
    }

    /// Nobody wants to call the peer any more.
    pub(crate) fn end(&self) {
        self.ended.notify_one();
    }

    /// The peer has called this node, in this incarnation: it can be called, and who was connected to another one is
    /// not connected to anybody.
    pub(crate) fn on_inbound_connection(&self, incarnation: u64) {
        self.incarnation.send_if_modified(|known| std::mem::replace(known, incarnation) != incarnation);
        self.peer_seen.notify_one();
    }

    /// The peer says something.
    pub(crate) fn on_bytes_received(&self) {
        self.receive_count.set(self.receive_count.get() + 1);
    }

    /// How much the peer has said.
    pub(crate) fn receive_count(&self) -> u64 {
        self.receive_count.get()
    }

    /// Moves what is next to the writing half.
    pub(super) fn fill(&self, output: &mut FrameWriter) {
        self.queue.borrow_mut().fill(output);
    }

    /// Loses what is queued; how many messages.
    pub(super) fn clear(&self) -> usize {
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
                    poll_fn(|context| Poll::Ready(outbound.poll_due(context, linger_timer.as_mut()))).await;
                assert_eq!(first.is_pending(), send_mode == SendMode::Linger && is_busy);
                let due = poll_fn(|context| outbound.poll_due(context, linger_timer.as_mut()));
                tokio::time::timeout(TEST_TIMEOUT, due).await.expect("the linger timer should fire");
            });
        }
    }
}
