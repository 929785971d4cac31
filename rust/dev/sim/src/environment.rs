//! The environment that the futures of nodes and clients share: simulated time, the event queue, the task
//! executor and the trace.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use chronik_broker::LocalFuture;
use chronik_broker::NodeStatus;
use chronik_replica::{ColdRead, LogTaskKind, SyncJob, SyncReport};
use chronik_wire::types::NodeId;

use crate::calm_periods::CalmPeriods;
use crate::coverage::CoverageCounters;
use crate::engine::{EventQueue, TaskOwner, Tasks, Trace};
use crate::finding::Findings;
use crate::network::Link;
use crate::random::{Random, SharedRandom};
use crate::replica_watch::ReplicaWatch;
use crate::schedule::OutputMode;
use crate::sockets::Socket;
use crate::timeline::TimelineRecording;

/// Numbers the starts of a node, beginning at 1.
pub(crate) type Incarnation = u64;

/// Identifies one shard of one incarnation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShardId {
    pub(crate) node: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) index: usize,
}

/// An event in the simulation's event queue.
pub(crate) enum Event {
    /// A sleeping future is due.
    Wake(Waker),
    /// One of a node's periodic timers fires.
    Timer(NodeId, Incarnation, TimerKind),
    Shard(ShardId, ShardEvent),
    /// A link with a limited bandwidth has carried a message.
    Carried(Link),
    /// A message between nodes is due. `receiver` is the receiver's incarnation at the time of sending.
    Deliver {
        link: Link,
        sent_us: u64,
        receiver: Incarnation,
        frame: Bytes,
    },
    /// The next segment from a client arrives at its node.
    ToNode(Rc<Socket>),
    /// The next segment from a node arrives at its client.
    ToClient(Rc<Socket>),
    /// The fault with this index in the plan begins.
    FaultBegins(usize),
    /// The fault with this index in the plan ends.
    FaultEnds(usize),
    /// The expectation of the fault with this index is checked.
    CheckExpectation(usize),
    /// The clone that the fault with this index has started runs for one tick.
    StepClone(usize),
    /// A node that was down starts.
    Start(NodeId),
    /// The membership changes in progress are polled.
    PollMembership,
    /// A node retries a failed start.
    Restart(NodeId),
}

/// The work of a shard that becomes due.
pub(crate) enum ShardEvent {
    Turn,
    /// A sync completes.
    Synced(PendingSync),
    /// A read that missed the page cache completes.
    ColdRead(ColdRead),
    /// A background log task runs its next step.
    LogTask(LogTaskKind),
}

impl Event {
    /// Returns the nodes whose state the handling of this event can change, apart from waking their tasks.
    pub(crate) fn touched_nodes(&self) -> NodeSet {
        match self {
            Event::Wake(_) | Event::Carried(_) | Event::ToNode(_) | Event::ToClient(_) => NodeSet::NONE,
            Event::Timer(id, ..)
            | Event::Shard(ShardId { node: id, .. }, _)
            | Event::Deliver { link: (_, id), .. } => NodeSet::NONE.with(*id),
            _ => NodeSet::ALL,
        }
    }
}

/// A set of nodes that may contain more than were added.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct NodeSet(u64);

impl NodeSet {
    pub(crate) const NONE: NodeSet = NodeSet(0);
    pub(crate) const ALL: NodeSet = NodeSet(u64::MAX);

    pub(crate) fn with(self, id: NodeId) -> NodeSet {
        NodeSet(self.0 | 1 << (id.0 % 64))
    }

    pub(crate) fn contains(self, id: NodeId) -> bool {
        self.with(id) == self
    }
}

/// The timers of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimerKind {
    Tick,
    Heartbeat,
    Retention,
    Compaction,
}

/// A sync in flight.
pub(crate) enum PendingSync {
    /// The data becomes durable when the sync completes.
    Job(SyncJob),
    /// The data became durable when the sync started, but the node learns the result only on completion.
    Report(SyncReport),
}

/// The state that the event loop shares with the futures of nodes and clients.
pub(crate) struct Environment {
    pub(crate) coverage: CoverageCounters,
    pub(crate) findings: Findings,
    pub(crate) calm_periods: RefCell<CalmPeriods>,
    /// Number of client requests that nodes are executing.
    pub(crate) running_requests: Cell<usize>,
    /// Updated only in plans with wide readers.
    pub(crate) replica_watch: RefCell<ReplicaWatch>,
    now_us: Cell<u64>,
    pub(crate) event_queue: RefCell<EventQueue<Event>>,
    pub(crate) tasks: RefCell<Tasks>,
    pub(crate) trace: RefCell<Trace>,
    /// The data for the timeline page, if one was requested.
    pub(crate) recording: Option<TimelineRecording>,
    /// Draws the latencies of the clients' connections.
    pub(crate) random: SharedRandom,
    last_id: Cell<u64>,
    /// The highest ID at the time when all clients were last stopped.
    last_stopped_id: Cell<u64>,
    last_stamp_ns: Cell<u64>,
    /// The last time at which each node was frozen, slowed or down, in microseconds; `u64::MAX` while it
    /// still is.
    impaired_until_us: RefCell<BTreeMap<NodeId, u64>>,
}

impl Environment {
    pub(crate) fn new(random: Random, output_mode: OutputMode) -> Rc<Environment> {
        Rc::new(Environment {
            now_us: Cell::new(0),
            coverage: CoverageCounters::default(),
            findings: Findings::default(),
            calm_periods: RefCell::default(),
            running_requests: Cell::new(0),
            replica_watch: RefCell::default(),
            event_queue: RefCell::default(),
            tasks: RefCell::default(),
            trace: RefCell::new(Trace::new(output_mode)),
            recording: (output_mode == OutputMode::Timeline).then(TimelineRecording::default),
            random: SharedRandom::new(random),
            last_id: Cell::new(0),
            last_stopped_id: Cell::new(0),
            last_stamp_ns: Cell::new(0),
            impaired_until_us: RefCell::default(),
        })
    }

    /// Returns the simulated time since the start, in microseconds.
    pub(crate) fn now_us(&self) -> u64 {
        self.now_us.get()
    }

    pub(crate) fn set_now_us(&self, now_us: u64) {
        self.now_us.set(now_us);
    }

    /// Returns a timestamp for the history, in nanoseconds. Timestamps increase strictly, even within one
    /// simulated instant.
    pub(crate) fn next_timestamp_ns(&self) -> u64 {
        let now_ns = self.now_us() * 1_000;
        let stamp_ns = now_ns.max(self.last_stamp_ns.get() + 1);
        self.last_stamp_ns.set(stamp_ns);
        stamp_ns
    }

    /// Schedules an event for `after_us` from now.
    pub(crate) fn schedule_after(&self, after_us: u64, event: Event) {
        self.event_queue.borrow_mut().schedule(self.now_us().saturating_add(after_us), event);
    }

    /// Spawns a client's future.
    pub(crate) fn spawn_client(&self, future: LocalFuture<()>) {
        self.tasks.borrow().spawn(TaskOwner::Client, future);
    }

    /// Drops the futures of all clients, and their requests in flight.
    pub(crate) fn stop_clients(&self) {
        let tasks = self.tasks.borrow_mut().remove_tasks_of(TaskOwner::Client);
        drop(tasks);
        self.last_stopped_id.set(self.last_id.get());
    }

    /// Whether [`Environment::stop_clients`] has dropped the client of a socket.
    pub(crate) fn is_from_stopped_client(&self, socket_id: u64) -> bool {
        socket_id <= self.last_stopped_id.get()
    }

    /// Sleeps for `for_us` of simulated time, independently of any node's clock.
    pub(crate) fn sleep(self: &Rc<Self>, for_us: u64) -> Sleep {
        Sleep { env: Rc::clone(self), at_us: self.now_us() + for_us, wake_scheduled: false }
    }

    /// Records that a node starts or stops being frozen, slowed or down. Latency bounds do not apply to such
    /// periods.
    pub(crate) fn set_impaired(&self, node: NodeId, is_impaired: bool) {
        let until_us = if is_impaired { u64::MAX } else { self.now_us() };
        self.impaired_until_us.borrow_mut().insert(node, until_us);
    }

    /// Whether a node was frozen, slowed or down at any time since `since_us`.
    pub(crate) fn was_impaired_since(&self, node: NodeId, since_us: u64) -> bool {
        self.impaired_until_us.borrow().get(&node).is_some_and(|last_us| *last_us >= since_us)
    }

    /// Adds an event to the trace hash: its kind, the node, request or fault that it concerns, and a digest
    /// of the rest.
    pub(crate) fn trace_event(&self, kind: u64, subject: u64, digest: u64) {
        self.trace.borrow_mut().hash_event(self.now_us(), &[kind, subject, digest]);
    }

    /// Records a change of a node's status in the timeline.
    pub(crate) fn record_node_status(&self, node: NodeId, status: NodeStatus, text: &'static str) {
        if let Some(recording) = &self.recording {
            recording.node_events.record_node_status(self.now_us(), node, status, text);
        }
    }

    /// Prints a line about an event, if the output mode includes events.
    pub(crate) fn print_event(&self, line: impl FnOnce() -> String) {
        self.trace.borrow().print_event(self.now_us(), line);
    }

    /// Prints a line about a client operation, if the output mode includes operations.
    pub(crate) fn print_operation(&self, line: impl FnOnce() -> String) {
        self.trace.borrow().print_operation(self.now_us(), line);
    }

    /// Returns a number that is higher than all earlier ones, such as the ID of a socket.
    pub(crate) fn allocate_id(&self) -> u64 {
        self.last_id.update(|id| id + 1);
        self.last_id.get()
    }
}

/// A future that completes at a given simulated time.
pub(crate) struct Sleep {
    env: Rc<Environment>,
    at_us: u64,
    wake_scheduled: bool,
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if self.env.now_us() >= self.at_us {
            return Poll::Ready(());
        }
        if !self.wake_scheduled {
            // Futures never move between tasks here, so the first waker stays valid.
            self.wake_scheduled = true;
            self.env.event_queue.borrow_mut().schedule(self.at_us, Event::Wake(context.waker().clone()));
        }
        Poll::Pending
    }
}
