//! The mailbox through which other threads reach a shard: an event queue and a wakeup signal.
//!
//! The shard owns its port, so the port knows the shard only as the type parameter `S`.

use std::any::Any;
use std::marker::PhantomData;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::Duration;

use chronik_broker::{HostTask, LocalFuture, PeerMessage, ShardSender};
use chronik_replica::{LogTaskReport, SyncReport};
use chronik_transport::peers::SendMode;
use chronik_wire::types::NodeId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::limits;
use crate::telemetry::turns::LongestTurn;

/// A closure to run on a shard's thread.
type ShardTask<S> = Box<dyn FnOnce(&Rc<S>) + Send>;

/// Work that a node sends to itself from another thread.
pub(crate) enum NodeEvent {
    /// A node's disk thread has finished a job.
    Synced {
        node: NodeId,
        /// The incarnation that submitted the job. Reports for an earlier incarnation are ignored.
        incarnation: u64,
        report: SyncReport,
    },
    /// One of a node's log threads has finished a task.
    LogTaskDone {
        node: NodeId,
        /// The incarnation that submitted the task. Reports for an earlier incarnation are ignored.
        incarnation: u64,
        report: Box<LogTaskReport>,
    },
    /// A task from another shard of the node, to run on this shard's host.
    HostTask(NodeId, HostTask),
}

/// Work that arrives from another thread.
pub(crate) enum Event<S> {
    Node(NodeEvent),
    /// A message (sender, receiver, payload) that arrived on another shard and belongs to this one.
    Deliver(NodeId, NodeId, PeerMessage),
    /// An outgoing message (sender, receiver, payload) for shard 0, which owns the main TCP peer connections.
    Transmit(NodeId, NodeId, PeerMessage, SendMode),
    /// Any other work, such as a control call or the handover of a connection.
    Run(ShardTask<S>),
}

impl<S> Event<S> {
    /// Whether the event may be dropped under overload. Peer messages may, because their senders already
    /// tolerate network loss.
    fn is_droppable(&self) -> bool {
        matches!(self, Event::Deliver(..) | Event::Transmit(..))
    }
}

/// The thread-safe handle to one shard.
pub(crate) struct Port<S> {
    wakeup: Notify,
    /// The queued events, or `None` once the shard has stopped.
    events: Mutex<Option<Vec<Event<S>>>>,
    has_events: AtomicBool,
    pub(crate) longest_turn: Arc<LongestTurn>,
}

impl<S: 'static> Port<S> {
    /// Creates an open port. Events can be queued before the shard has started.
    pub(crate) fn new() -> Arc<Port<S>> {
        Arc::new(Port {
            wakeup: Notify::new(),
            events: Mutex::new(Some(Vec::new())),
            has_events: AtomicBool::new(false),
            longest_turn: Arc::default(),
        })
    }

    /// Wakes the shard, so that it runs a turn.
    pub(crate) fn wake(&self) {
        self.wakeup.notify_one();
    }

    /// Completes once `wake` has been called since the previous wait completed.
    pub(crate) async fn wait_for_wake(&self) {
        self.wakeup.notified().await;
    }

    /// Queues an event and wakes the shard. Drops the event and returns false if the shard has stopped, or if
    /// it is a peer message and [`limits::SHARD_EVENTS_MAX`] events are already queued.
    pub(crate) fn send(&self, event: Event<S>) -> bool {
        match &mut *self.events.lock() {
            Some(events) if events.len() >= limits::SHARD_EVENTS_MAX && event.is_droppable() => return false,
            Some(events) => events.push(event),
            None => return false,
        }
        self.has_events.store(true, Ordering::Release);
        self.wake();
        true
    }

    /// Removes and returns all queued events.
    pub(crate) fn take_events(&self) -> Vec<Event<S>> {
        if !self.has_events.swap(false, Ordering::AcqRel) {
            return Vec::new();
        }
        self.events.lock().as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Marks the shard as stopped, and drops all queued and future events.
    pub(crate) fn close(&self) {
        *self.events.lock() = None;
    }

    /// Runs `work` on the shard and returns a handle to its result.
    pub(crate) fn call<R: Send + 'static>(
        &self,
        work: impl FnOnce(Rc<S>) -> LocalFuture<R> + Send + 'static,
    ) -> ShardReply<R> {
        let receiver = self.call_erased(Box::new(|shard| erase_output(work(shard))));
        ShardReply { receiver, result: PhantomData }
    }

    /// This function is not generic, so that all callers share the code of one tokio task and one channel.
    fn call_erased(&self, work: ErasedWork<S>) -> Receiver<ErasedResult> {
        let (sender, receiver) = sync_channel(1);
        self.send(Event::Run(Box::new(move |shard| {
            let future = work(Rc::clone(shard));
            tokio::task::spawn_local(async move {
                // The caller may have stopped waiting.
                let _ = sender.send(future.await);
            });
        })));
        receiver
    }
}

/// The part of a [`Port`] that a node's own threads use.
pub(crate) trait NodePort: Send + Sync {
    fn wake(&self);
    fn send(&self, event: NodeEvent);
}

impl<S: 'static> NodePort for Port<S> {
    fn wake(&self) {
        Port::wake(self);
    }

    fn send(&self, event: NodeEvent) {
        Port::send(self, Event::Node(event));
    }
}

type ErasedResult = Box<dyn Any + Send>;
type ErasedWork<S> = Box<dyn FnOnce(Rc<S>) -> LocalFuture<ErasedResult> + Send>;

fn erase_output<R: Send + 'static>(future: LocalFuture<R>) -> LocalFuture<ErasedResult> {
    Box::pin(async move { Box::new(future.await) as ErasedResult })
}

/// The pending result of [`Port::call`].
pub(crate) struct ShardReply<R> {
    receiver: Receiver<ErasedResult>,
    result: PhantomData<fn() -> R>,
}

impl<R: 'static> ShardReply<R> {
    /// Waits up to `limit` for the result. The error is `Disconnected` if the shard has stopped first.
    pub(crate) fn recv_timeout(&self, limit: Duration) -> Result<R, RecvTimeoutError> {
        let result = self.receiver.recv_timeout(limit)?;
        Ok(*result.downcast().expect("the call has sent a result of this type"))
    }
}

/// Sends tasks from a node's broker to the node's host on a given shard.
pub(crate) struct HostSender {
    pub(crate) node: NodeId,
    /// The port of the target shard.
    pub(crate) port: Arc<dyn NodePort>,
}

impl ShardSender for HostSender {
    fn send(&self, task: HostTask) {
        self.port.send(NodeEvent::HostTask(self.node, task));
    }
}

#[cfg(test)]
mod tests {
    use chronik_broker::NodeMessage;

    use super::*;

    #[test]
    fn full_event_queue_drops_peer_messages_but_not_tasks() {
        let port = Port::<()>::new();
        let message =
            || Event::Deliver(NodeId(1), NodeId(2), PeerMessage::Node(NodeMessage::LeadershipRequest));
        for _ in 0..limits::SHARD_EVENTS_MAX {
            assert!(port.send(message()));
        }
        assert!(!port.send(message()));
        assert!(port.send(Event::Run(Box::new(|_| {}))));
        assert_eq!(port.take_events().len(), limits::SHARD_EVENTS_MAX + 1);
        assert!(port.send(message()), "the drained queue accepts messages again");
        port.close();
        assert!(!port.send(message()));
    }
}
