//! How other threads reach a shard: a queue of events and a bell.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, sync_channel};

use chronik_broker::{HostTask, LocalFuture, PeerMessage, ShardSender};
use chronik_replica::{LogTaskReport, SyncReport};
use chronik_wire::types::NodeId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::Shard;
use crate::limits;
use crate::peers::SendMode;

/// Anything that shall happen on a shard.
pub(crate) type ShardTask = Box<dyn FnOnce(&Rc<Shard>) + Send>;

/// Work that arrives from another thread.
pub(crate) enum ShardEvent {
    /// A node's disk thread has finished a job.
    Synced {
        /// The node.
        node: NodeId,
        /// Its incarnation: a job of an earlier one concerns nobody.
        incarnation: u64,
        /// What became of the job.
        report: SyncReport,
    },
    /// A node's thread for work on logs has finished a task.
    LogTaskDone {
        /// The node.
        node: NodeId,
        /// Its incarnation.
        incarnation: u64,
        /// What became of the task.
        report: LogTaskReport,
    },
    /// Another shard of the node wants something done with this shard's host.
    HostTask(NodeId, HostTask),
    /// A message for a replica of this shard, received elsewhere.
    Deliver(NodeId, NodeId, PeerMessage),
    /// A message to another process, whose connection another shard holds.
    Transmit(NodeId, NodeId, PeerMessage, SendMode),
    /// Anything else, from outside.
    Run(ShardTask),
}

impl ShardEvent {
    /// Messages between nodes may get lost: who sends them expects it of a network.
    fn is_droppable(&self) -> bool {
        matches!(self, ShardEvent::Deliver(..) | ShardEvent::Transmit(..))
    }
}

/// The way to one shard for other threads.
pub(crate) struct ShardPort {
    wakeup: Notify,
    /// `None` once the shard has ended.
    events: Mutex<Option<Vec<ShardEvent>>>,
    has_events: AtomicBool,
}

impl ShardPort {
    /// A shard that may not have started yet; events wait for it.
    pub(crate) fn new() -> Arc<ShardPort> {
        Arc::new(ShardPort {
            wakeup: Notify::new(),
            events: Mutex::new(Some(Vec::new())),
            has_events: AtomicBool::new(false),
        })
    }

    /// Something of the shard wants a turn.
    pub(crate) fn wake(&self) {
        self.wakeup.notify_one();
    }

    /// Completes when somebody has called `wake` since the last time.
    pub(crate) async fn woken(&self) {
        self.wakeup.notified().await;
    }

    /// Hands over an event. One for a shard that has ended is dropped, and so is a message between nodes that finds
    /// [`limits::SHARD_EVENTS_MAX`] events waiting; then the answer is false.
    pub(crate) fn send(&self, event: ShardEvent) -> bool {
        match &mut *self.events.lock() {
            Some(events) if events.len() >= limits::SHARD_EVENTS_MAX && event.is_droppable() => return false,
            Some(events) => events.push(event),
            None => return false,
        }
        self.has_events.store(true, Ordering::Release);
        self.wake();
        true
    }

    /// Everything handed over since the last call.
    pub(crate) fn take_events(&self) -> Vec<ShardEvent> {
        if !self.has_events.swap(false, Ordering::AcqRel) {
            return Vec::new();
        }
        self.events.lock().as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// The shard has ended: what waits is dropped, and so is what still comes.
    pub(crate) fn close(&self) {
        *self.events.lock() = None;
    }

    /// Runs `work` on the shard. The answer arrives at the receiver, which fails if the shard ends first.
    pub(crate) fn call<R: Send + 'static>(
        &self,
        work: impl FnOnce(Rc<Shard>) -> LocalFuture<R> + Send + 'static,
    ) -> Receiver<R> {
        let (sender, receiver) = sync_channel(1);
        self.send(ShardEvent::Run(Box::new(move |shard| {
            let future = work(Rc::clone(shard));
            tokio::task::spawn_local(async move {
                // The caller may have given up; then nobody wants the answer.
                let _ = sender.send(future.await);
            });
        })));
        receiver
    }
}

/// The way from a node's broker to the host that its `shard` holds.
pub(crate) struct HostSender {
    /// The node.
    pub(crate) node: NodeId,
    /// The shard.
    pub(crate) port: Arc<ShardPort>,
}

impl ShardSender for HostSender {
    fn send(&self, task: HostTask) {
        self.port.send(ShardEvent::HostTask(self.node, task));
    }
}

#[cfg(test)]
mod tests {
    use chronik_broker::NodeMessage;

    use super::*;

    #[test]
    fn full_event_queue_drops_peer_messages_but_not_tasks() {
        let port = ShardPort::new();
        let message = || {
            let heartbeat = NodeMessage::Heartbeat { incarnation: 1, leadership_version: 1, levels: None };
            ShardEvent::Deliver(NodeId(1), NodeId(2), PeerMessage::Node(heartbeat))
        };
        for _ in 0..limits::SHARD_EVENTS_MAX {
            assert!(port.send(message()));
        }
        assert!(!port.send(message()));
        assert!(port.send(ShardEvent::Run(Box::new(|_| {}))));
        assert_eq!(port.take_events().len(), limits::SHARD_EVENTS_MAX + 1);
        assert!(port.send(message()), "the drained queue accepts messages again");
        port.close();
        assert!(!port.send(message()));
    }
}
