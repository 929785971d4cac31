//! The environment that the futures of nodes and clients share: simulated time, the event queue, the task
//! executor, the trace, and the connections between clients and nodes.
//!
//! A client calls `send_request`, which schedules an `Event::Request`. The event loop in `simulation` passes
//! the request to the node and calls `schedule_response`, which schedules an `Event::Response`. That event
//! wakes the client, unless it has timed out.

use std::cell::{Cell, RefCell};
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use chronik_broker::LocalFuture;
use chronik_broker::NodeStatus;
use chronik_replica::{ColdRead, LogTaskKind, SyncJob, SyncReport};
use chronik_sorted::SortedMap;
use chronik_wire::types::NodeId;

use crate::coverage::CoverageCounters;
use crate::engine::{EventQueue, TaskOwner, Tasks, Trace};
use crate::network::Link;
use crate::random::Random;
use crate::replica_watch::ReplicaWatch;
use crate::schedule::OutputMode;
use crate::timeline::TimelineRecording;

/// Numbers the starts of a node, beginning at 1.
pub(crate) type Incarnation = u64;

/// An event in the simulation's event queue.
pub(crate) enum Event {
    /// A sleeping future is due.
    Wake(Waker),
    /// One of a node's periodic timers fires.
    Timer(NodeId, Incarnation, TimerKind),
    /// A node runs a turn.
    Turn(NodeId, Incarnation),
    /// A message between nodes is due. `receiver` is the receiver's incarnation at the time of sending.
    Deliver { link: Link, sent_us: u64, receiver: Incarnation, frame: Bytes },
    /// A node's sync completes.
    Synced(NodeId, Incarnation, PendingSync),
    /// A read that missed the page cache completes.
    ColdRead(NodeId, Incarnation, ColdRead),
    /// A node's background log task runs its next step.
    LogTask(NodeId, Incarnation, LogTaskKind),
    /// The client request with this number arrives at its node.
    Request(u64),
    /// The response to a request, or a connection error, arrives at the client.
    Response(u64, Result<Option<Bytes>, CallError>),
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

impl Event {
    /// Returns the nodes whose state the handling of this event can change, apart from waking their tasks.
    pub(crate) fn touched_nodes(&self) -> NodeSet {
        match self {
            Event::Wake(_) | Event::Request(_) | Event::Response(..) => NodeSet::NONE,
            Event::Timer(id, ..)
            | Event::Turn(id, ..)
            | Event::Deliver { link: (_, id), .. }
            | Event::Synced(id, ..)
            | Event::ColdRead(id, ..)
            | Event::LogTask(id, ..) => NodeSet::NONE.with(*id),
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
}

/// A sync in flight.
pub(crate) enum PendingSync {
    /// The data becomes durable when the sync completes.
    Job(SyncJob),
    /// The data became durable when the sync started, but the node learns the result only on completion.
    Report(SyncReport),
}

/// The reason why a request got no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallError {
    /// The node is not running, so the request was never received.
    ConnectionRefused,
    /// The connection broke or the node closed it. The request may have been executed.
    Closed,
    /// No response arrived in time. The request may have been executed.
    TimedOut,
}

/// A client request in flight.
pub(crate) struct Call {
    pub(crate) connection: u64,
    pub(crate) node: NodeId,
    pub(crate) pinned: bool,
    /// Whether the frame is a request to the Schema Registry instead of a Kafka request.
    pub(crate) is_for_registry: bool,
    pub(crate) frame: Bytes,
    /// The incarnation of the node that serves the request, once it has arrived.
    pub(crate) served_by: Option<Incarnation>,
    response: Option<Result<Option<Bytes>, CallError>>,
    waker: Option<Waker>,
    /// Whether the client has stopped waiting. The node is not notified of that.
    abandoned: bool,
    is_response_received: bool,
}

/// The state that the event loop shares with the futures of nodes and clients.
pub(crate) struct Environment {
    pub(crate) coverage: CoverageCounters,
    /// Updated only in plans with wide readers.
    pub(crate) replica_watch: RefCell<ReplicaWatch>,
    now_us: Cell<u64>,
    pub(crate) event_queue: RefCell<EventQueue<Event>>,
    pub(crate) tasks: RefCell<Tasks>,
    pub(crate) calls: RefCell<SortedMap<u64, Call>>,
    /// The connections that require SASL, each with the incarnation of the node that accepted it.
    pub(crate) sasl_connections: RefCell<SortedMap<u64, Option<Incarnation>>>,
    pub(crate) trace: RefCell<Trace>,
    /// The data for the timeline page, if one was requested.
    pub(crate) recording: Option<TimelineRecording>,
    random: RefCell<Random>,
    last_id: Cell<u64>,
    last_stamp_ns: Cell<u64>,
    /// Arrival time of the last request on each connection, which keeps its requests in order.
    connections: RefCell<SortedMap<u64, u64>>,
    /// The last time at which each node was frozen, slowed or down, in microseconds; `u64::MAX` while it
    /// still is.
    impaired_until_us: RefCell<SortedMap<NodeId, u64>>,
}

/// Typical one-way latency between a client and a node, in microseconds. The mean is 1.5 times this value.
const CLIENT_LATENCY_US: u64 = 80;

impl Environment {
    pub(crate) fn new(random: Random, output_mode: OutputMode) -> Rc<Environment> {
        Rc::new(Environment {
            now_us: Cell::new(0),
            coverage: CoverageCounters::default(),
            replica_watch: RefCell::default(),
            event_queue: RefCell::default(),
            tasks: RefCell::default(),
            calls: RefCell::default(),
            sasl_connections: RefCell::default(),
            trace: RefCell::new(Trace::new(output_mode)),
            recording: (output_mode == OutputMode::Timeline).then(TimelineRecording::default),
            random: RefCell::new(random),
            last_id: Cell::new(1),
            last_stamp_ns: Cell::new(0),
            connections: RefCell::default(),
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
        self.event_queue.borrow_mut().schedule(self.now_us() + after_us, event);
    }

    /// Spawns a client's future.
    pub(crate) fn spawn_client(&self, future: LocalFuture<()>) {
        self.tasks.borrow().spawn(TaskOwner::Client, future);
    }

    /// Drops the futures of all clients, and their requests in flight.
    pub(crate) fn stop_clients(&self) {
        let tasks = self.tasks.borrow_mut().remove_tasks_of(TaskOwner::Client);
        drop(tasks);
        self.calls.take();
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

    /// Returns a new unique ID for a connection or a request.
    pub(crate) fn allocate_id(&self) -> u64 {
        self.last_id.set(self.last_id.get() + 1);
        self.last_id.get()
    }

    /// Sends a request. The future resolves to the response or an error within `timeout_us`.
    pub(crate) fn send_request(
        self: &Rc<Self>,
        connection: u64,
        node: NodeId,
        pinned: bool,
        frame: Bytes,
        timeout_us: u64,
    ) -> CallFuture {
        let number = self.allocate_id();
        let call = Call {
            connection,
            node,
            pinned,
            is_for_registry: false,
            frame,
            served_by: None,
            response: None,
            waker: None,
            abandoned: false,
            is_response_received: false,
        };
        self.calls.borrow_mut().insert(number, call);
        let mut connections = self.connections.borrow_mut();
        let last_us = connections.entry(connection).or_default();
        let at_us = (self.now_us() + self.draw_client_latency_us()).max(*last_us);
        *last_us = at_us;
        self.event_queue.borrow_mut().schedule(at_us, Event::Request(number));
        CallFuture { env: Rc::clone(self), number, timeout: self.sleep(timeout_us) }
    }

    /// Like [`Environment::send_request`], for a request to a node's Schema Registry on a connection of its own.
    pub(crate) fn send_registry_request(
        self: &Rc<Self>,
        node: NodeId,
        frame: Bytes,
        timeout_us: u64,
    ) -> CallFuture {
        let connection = self.allocate_id();
        let response = self.send_request(connection, node, false, frame, timeout_us);
        self.calls.borrow_mut().entry(response.number).and_modify(|call| call.is_for_registry = true);
        self.disconnect(connection);
        response
    }

    /// Forgets a closed connection.
    pub(crate) fn disconnect(&self, connection: u64) {
        self.connections.borrow_mut().remove(&connection);
    }

    /// Schedules the delivery of a response to its client.
    pub(crate) fn schedule_response(&self, number: u64, response: Result<Option<Bytes>, CallError>) {
        let latency_us = self.draw_client_latency_us();
        self.schedule_after(latency_us, Event::Response(number, response));
    }

    /// Stores a response and wakes its client, or discards it if the client has stopped waiting.
    pub(crate) fn deliver_response(&self, number: u64, response: Result<Option<Bytes>, CallError>) {
        let mut calls = self.calls.borrow_mut();
        let Some(call) = calls.get_mut(&number) else { return };
        if call.abandoned {
            calls.remove(&number);
            return;
        }
        call.response = Some(response);
        call.is_response_received = true;
        let waker = call.waker.take();
        drop(calls);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Ends the requests that a stopped incarnation was serving. If `notifies_clients` is true, their clients
    /// see a closed connection; otherwise they time out.
    pub(crate) fn drop_connections(&self, id: NodeId, incarnation: Incarnation, notifies_clients: bool) {
        let mut calls = self.calls.borrow_mut();
        let served: Vec<u64> = calls
            .iter()
            .filter(|(_, call)| call.node == id && call.served_by == Some(incarnation))
            .map(|(number, _)| *number)
            .collect();
        // Remove abandoned calls now, because no response will arrive to remove them.
        calls.retain(|number, call| !(call.abandoned && served.contains(number)));
        drop(calls);
        if notifies_clients {
            served.into_iter().for_each(|number| self.schedule_response(number, Err(CallError::Closed)));
        }
    }

    fn draw_client_latency_us(&self) -> u64 {
        CLIENT_LATENCY_US / 2 + self.random.borrow_mut().exponential(CLIENT_LATENCY_US)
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

/// A future that resolves to the response to a request. If it is dropped, the node still handles the request.
pub(crate) struct CallFuture {
    env: Rc<Environment>,
    number: u64,
    timeout: Sleep,
}

impl Future for CallFuture {
    type Output = Result<Option<Bytes>, CallError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let number = self.number;
        if let Some(call) = self.env.calls.borrow_mut().get_mut(&number) {
            if let Some(response) = call.response.take() {
                return Poll::Ready(response);
            }
            call.waker = Some(context.waker().clone());
        }
        Pin::new(&mut self.timeout).poll(context).map(|()| Err(CallError::TimedOut))
    }
}

impl Drop for CallFuture {
    fn drop(&mut self) {
        let mut calls = self.env.calls.borrow_mut();
        if let Some(call) = calls.get_mut(&self.number) {
            call.abandoned = true;
            if call.is_response_received {
                calls.remove(&self.number);
            }
        }
    }
}
