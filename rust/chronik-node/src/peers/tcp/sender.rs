//! The sending side of one peer connection: its queue, and the loop that writes the queued messages to the socket.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use chronik_broker::PeerMessage;
use chronik_transport::frames::FrameWriter;
use chronik_transport::peers::{Framing, SendMode, SendQueue};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep, timeout};

use super::stream::PeerStream;
use crate::limits;
use crate::telemetry::stats::IoCounters;

/// The state that a shard shares with the task that writes to one connection.
pub(super) struct Sender {
    queue: RefCell<SendQueue>,
    /// The waker of the writing task while it waits for a message to become due.
    writer_waker: Cell<Option<Waker>>,
    /// Whether the linger timer is running. When it fires, all queued messages become due.
    is_lingering: Cell<bool>,
    /// The times at which the last two non-empty appends were queued, the older one first.
    last_append_times: Cell<(Instant, Instant)>,
    /// The time until which the connection counts as busy with records.
    busy_until: Cell<Option<Instant>>,
}

impl Sender {
    pub(super) fn new(queue: SendQueue) -> Sender {
        Sender {
            queue: RefCell::new(queue),
            writer_waker: Cell::new(None),
            is_lingering: Cell::new(false),
            last_append_times: Cell::new((Instant::now(), Instant::now())),
            busy_until: Cell::new(None),
        }
    }

    /// Queues a message. Drops it and returns false if the queue is full.
    pub(super) fn push(&self, message: PeerMessage, send_mode: SendMode) -> bool {
        if message.is_append() && !message.is_empty_append() {
            self.last_append_times.set((self.last_append_times.get().1, Instant::now()));
        }
        let mut queue = self.queue.borrow_mut();
        let queued = queue.push(message, send_mode);
        if queue.fills_a_write() {
            self.busy_until.set(Some(Instant::now() + limits::LANE_BUSY_TIME));
        }
        if !(self.is_lingering.get() && queue.can_linger())
            && let Some(writer_waker) = self.writer_waker.take()
        {
            writer_waker.wake();
        }
        queued
    }

    /// Polls until queued messages are due to be written. Messages that may linger wait for `linger_timer`,
    /// but only while appends arrive so quickly that another one is likely to follow.
    fn poll_write_due(&self, context: &mut Context<'_>, mut linger_timer: Pin<&mut Sleep>) -> Poll<()> {
        let has_lingered = self.is_lingering.get() && linger_timer.as_mut().poll(context).is_ready();
        if has_lingered {
            self.is_lingering.set(false);
        }
        let queue = self.queue.borrow();
        let expects_more_appends =
            || self.last_append_times.get().0.elapsed() < 2 * limits::PEER_APPEND_LINGER;
        if !queue.is_empty() {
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
        self.writer_waker.set(Some(context.waker().clone()));
        Poll::Pending
    }

    /// Whether the connection has recently had a full write queued, so that a message may wait in its socket buffers.
    pub(super) fn is_busy(&self) -> bool {
        self.busy_until.set(self.busy_until.get().filter(|until| Instant::now() < *until));
        self.busy_until.get().is_some() || self.queue.borrow().fills_a_write()
    }

    /// Whether so much is queued that leaders should hold further appends back.
    pub(super) fn is_congested(&self) -> bool {
        self.queue.borrow().is_congested()
    }

    /// Drops all queued messages and returns their number.
    pub(super) fn drop_queued_messages(&self) -> usize {
        self.queue.borrow_mut().clear()
    }

    /// Writes queued messages until the connection fails or a write times out, and returns the error.
    pub(super) async fn write_until_error(
        &self,
        stream: &mut PeerStream,
        framing: Framing,
        write_timeout: Duration,
        counters: &IoCounters,
    ) -> io::Error {
        let mut output = FrameWriter::default();
        let mut linger_timer = pin!(sleep(limits::PEER_APPEND_LINGER));
        loop {
            self.queue.borrow_mut().dequeue_into(&mut output, framing);
            while output.pending_bytes() > 0 {
                let written = poll_fn(|context| poll_write_or_close(context, &mut output, stream));
                match timeout(write_timeout, written).await {
                    Ok(Ok(written)) => {
                        counters.peer_bytes_out.add(written as u64);
                        self.queue.borrow_mut().dequeue_into(&mut output, framing);
                    }
                    Ok(Err(error)) => return error,
                    Err(_) => {
                        return io::Error::new(io::ErrorKind::TimedOut, "timed out writing to the peer");
                    }
                }
            }
            let idle = poll_fn(|context| {
                if self.poll_write_due(context, linger_timer.as_mut()).is_ready() {
                    return Poll::Ready(None);
                }
                if let Poll::Ready(Err(error)) = pin!(&mut *stream).poll_flush(context) {
                    return Poll::Ready(Some(error));
                }
                poll_closed(context, stream).map(Some)
            });
            if let Some(error) = idle.await {
                return error;
            }
        }
    }
}

fn poll_write_or_close(
    context: &mut Context<'_>,
    output: &mut FrameWriter,
    stream: &mut PeerStream,
) -> Poll<io::Result<usize>> {
    match output.poll_write(context, stream) {
        Poll::Pending => poll_closed(context, stream).map(Err),
        ready => ready,
    }
}

/// Polls for the end of the connection. The peer sends nothing on this connection after the handshake, so any
/// completed read means that it is closed or broken.
fn poll_closed(context: &mut Context<'_>, stream: &mut PeerStream) -> Poll<io::Error> {
    let mut byte = [0; 1];
    let mut buffer = ReadBuf::new(&mut byte);
    match pin!(stream).poll_read(context, &mut buffer) {
        Poll::Pending => Poll::Pending,
        Poll::Ready(Ok(())) => Poll::Ready(io::ErrorKind::ConnectionReset.into()),
        Poll::Ready(Err(error)) => Poll::Ready(error),
    }
}

#[cfg(test)]
mod tests {
    use chronik_replica::ReplicaMessage;
    use chronik_wire::types::PartitionKey;
    use raft::eraftpb::{Message, MessageType};

    use super::super::testing::{TEST_TIMEOUT, run};
    use super::*;

    #[test]
    fn message_lingers_only_under_load_and_is_sent_when_the_timer_fires() {
        let hour = Duration::from_secs(3_600);
        for (send_mode, is_busy) in
            [(SendMode::Linger, true), (SendMode::Linger, false), (SendMode::Immediate, true)]
        {
            run(async move {
                let sender = Sender::new(SendQueue::default());
                let append = Message { msg_type: MessageType::MsgAppend, ..Message::default() };
                assert!(
                    sender.push(
                        PeerMessage::Replica(PartitionKey::META, ReplicaMessage::Raft(append)),
                        send_mode
                    )
                );
                let now = Instant::now();
                let appended_at = if is_busy { now + hour } else { now - 2 * limits::PEER_APPEND_LINGER };
                sender.last_append_times.set((appended_at, appended_at));
                let mut linger_timer = pin!(tokio::time::sleep(hour));
                let first =
                    poll_fn(|context| Poll::Ready(sender.poll_write_due(context, linger_timer.as_mut())))
                        .await;
                assert_eq!(first.is_pending(), send_mode == SendMode::Linger && is_busy);
                let due = poll_fn(|context| sender.poll_write_due(context, linger_timer.as_mut()));
                tokio::time::timeout(TEST_TIMEOUT, due).await.expect("the linger timer should fire");
            });
        }
    }
}
