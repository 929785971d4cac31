//! What futures of nodes and clients can reach: the time, the agenda, and the connections between clients and nodes.
//!
//! The simulation owns the other side: it takes events from the agenda and gives requests to nodes.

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

use crate::engine::{EventQueue, TaskOwner, Tasks, Trace};
use crate::network::Link;
use crate::random::Random;
use crate::schedule::OutputMode;
use crate::timeline::TimelineRecording;

/// Which start of a node: the first is 1.
pub(crate) type Incarnation = u64;

/// What happens.
pub(crate) enum Event {
    /// A future's time has come.
    Wake(Waker),
    /// A node's tick, heartbeat or look at retention.
    Timer(NodeId, Incarnation, TimerKind),
    /// A node handles what came in.
    Turn(NodeId, Incarnation),
    /// A message between nodes should arrive. `receiver` is the incarnation of the receiver when it was sent.
    Deliver { link: Link, sent_us: u64, receiver: Incarnation, frame: Bytes },
    /// A node's sync ends: the work itself, or its result if the disk was quick.
    Synced(NodeId, Incarnation, PendingSync),
    /// What a leader wanted from its disk has been read.
    ColdRead(NodeId, Incarnation, ColdRead),
    /// A node's work on a log goes on.
    LogTask(NodeId, Incarnation, LogTaskKind),
    /// A client's request arrives.
    Request(u64),
    /// The answer to a client's request arrives.
    Response(u64, Result<Option<Bytes>, CallError>),
    /// Fault number so-and-so begins.
    FaultBegins(usize),
    /// It ends.
    FaultEnds(usize),
    /// The expectation that goes with a fault is checked.
    CheckExpectation(usize),
    /// A node that was down starts.
    Start(NodeId),
    /// Changes of members are looked at.
    PollMembership,
    /// A node that could not start tries again.
    Restart(NodeId),
}

/// The timers of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimerKind {
    Tick,
    Heartbeat,
    Retention,
}

/// A sync that is under way.
pub(crate) enum PendingSync {
    /// The bytes become durable when it ends.
    Job(SyncJob),
    /// The bytes were durable when it began, and the node learns of it at the end.
    Report(SyncReport),
}

/// Why a request has no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallError {
    /// No process listens there: the request was never received.
    ConnectionRefused,
    /// The connection broke, or the node closed it: the request may have been carried out.
    Closed,
    /// No answer came in time: the request may have been carried out.
    TimedOut,
}

/// A request on its way, or being served.
pub(crate) struct Call {
    pub(crate) connection: u64,
    pub(crate) node: NodeId,
    pub(crate) pinned: bool,
    pub(crate) frame: Bytes,
    /// The incarnation of the node that serves it, once it arrived.
    pub(crate) served_by: Option<Incarnation>,
    response: Option<Result<Option<Bytes>, CallError>>,
    waker: Option<Waker>,
    /// The client has given up; the node does not know.
    abandoned: bool,
    is_response_received: bool,
}

/// The shared side of a simulation.
pub(crate) struct Environment {
    now_us: Cell<u64>,
    pub(crate) event_queue: RefCell<EventQueue<Event>>,
    pub(crate) tasks: RefCell<Tasks>,
    pub(crate) calls: RefCell<BTreeMap<u64, Call>>,
    /// Connections to listeners that ask for a login, and the incarnation of the node that has accepted each.
    pub(crate) sasl_connections: RefCell<BTreeMap<u64, Option<Incarnation>>>,
    pub(crate) trace: RefCell<Trace>,
    /// Kept only where the page of a timeline is wanted.
    pub(crate) recording: Option<TimelineRecording>,
    random: RefCell<Random>,
    last_id: Cell<u64>,
    last_stamp_ns: Cell<u64>,
    /// When the last request of a connection arrives: a connection keeps its order.
    connections: RefCell<BTreeMap<u64, u64>>,
    /// When each node last stood still, was slowed or was down, in microseconds; `u64::MAX` while it is.
    impaired_until_us: RefCell<BTreeMap<NodeId, u64>>,
}

/// Mean time between a client and a node, in microseconds.
const CLIENT_LATENCY_US: u64 = 80;

impl Environment {
    pub(crate) fn new(random: Random, output_mode: OutputMode) -> Rc<Environment> {
        Rc::new(Environment {
            now_us: Cell::new(0),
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

    /// Simulated time since the start, in microseconds.
    pub(crate) fn now_us(&self) -> u64 {
        self.now_us.get()
    }

    pub(crate) fn set_now_us(&self, now_us: u64) {
        self.now_us.set(now_us);
    }

    /// The time for a history, in nanoseconds: two stamps of one instant differ, in the order of asking.
    pub(crate) fn stamp_ns(&self) -> u64 {
        let now_ns = self.now_us() * 1_000;
        let stamp_ns = now_ns.max(self.last_stamp_ns.get() + 1);
        self.last_stamp_ns.set(stamp_ns);
        stamp_ns
    }

    /// Enters an event that happens `after_us` from now.
    pub(crate) fn schedule_after(&self, after_us: u64, event: Event) {
        self.event_queue.borrow_mut().schedule(self.now_us() + after_us, event);
    }

    /// Runs a client's future.
    pub(crate) fn spawn_client(&self, future: LocalFuture<()>) {
        self.tasks.borrow().spawn(TaskOwner::Client, future);
    }

    /// All clients stop where they are.
    pub(crate) fn stop_clients(&self) {
        let tasks = self.tasks.borrow_mut().remove_all(TaskOwner::Client);
        drop(tasks);
    }

    /// Waits, in simulated time and not by the clock of a node.
    pub(crate) fn sleep(self: &Rc<Self>, for_us: u64) -> Sleep {
        Sleep { env: Rc::clone(self), at_us: self.now_us() + for_us, wake_scheduled: false }
    }

    /// Something slows a node down, for as long as it is `is_impaired`.
    pub(crate) fn set_impaired(&self, node: NodeId, is_impaired: bool) {
        let until_us = if is_impaired { u64::MAX } else { self.now_us() };
        self.impaired_until_us.borrow_mut().insert(node, until_us);
    }

    /// Whether anything slowed a node down since `since_us`.
    pub(crate) fn was_impaired_since(&self, node: NodeId, since_us: u64) -> bool {
        self.impaired_until_us.borrow().get(&node).is_some_and(|last_us| *last_us >= since_us)
    }

    /// Something happened, for the trace: what kind of thing, to whom, and a digest of the rest.
    pub(crate) fn trace_event(&self, kind: u64, subject: u64, digest: u64) {
        self.trace.borrow_mut().record(self.now_us(), &[kind, subject, digest]);
    }

    /// What has become of a node, for the timeline.
    pub(crate) fn record_node_status(&self, node: NodeId, status: NodeStatus, text: &'static str) {
        if let Some(recording) = &self.recording {
            recording.node_events.note_node(self.now_us(), node, status, text);
        }
    }

    /// A line of the story.
    pub(crate) fn print_event(&self, line: impl FnOnce() -> String) {
        self.trace.borrow().print_event(self.now_us(), line);
    }

    /// A line of the story that only the long version has: an operation of a client.
    pub(crate) fn print_operation(&self, line: impl FnOnce() -> String) {
        self.trace.borrow().print_operation(self.now_us(), line);
    }

    /// A new connection's number.
    pub(crate) fn allocate_id(&self) -> u64 {
        self.last_id.set(self.last_id.get() + 1);
        self.last_id.get()
    }

    /// Sends a request. The answer, or why there is none, comes no later than `timeout_us` from now.
    pub(crate) fn call(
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
        let at_us = (self.now_us() + self.client_latency_us()).max(*last_us);
        *last_us = at_us;
        self.event_queue.borrow_mut().schedule(at_us, Event::Request(number));
        CallFuture { env: Rc::clone(self), number, timeout: self.sleep(timeout_us) }
    }

    /// A connection is not used any more.
    pub(crate) fn disconnect(&self, connection: u64) {
        self.connections.borrow_mut().remove(&connection);
    }

    /// The node's answer leaves.
    pub(crate) fn respond(&self, number: u64, response: Result<Option<Bytes>, CallError>) {
        let latency_us = self.client_latency_us();
        self.schedule_after(latency_us, Event::Response(number, response));
    }

    /// The node's answer is here.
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

    /// Clients of a node that went down notice a closed connection, or nothing at all.
    pub(crate) fn drop_connections(&self, id: NodeId, incarnation: Incarnation, notifies_clients: bool) {
        let mut calls = self.calls.borrow_mut();
        let served: Vec<u64> = calls
            .iter()
            .filter(|(_, call)| call.node == id && call.served_by == Some(incarnation))
            .map(|(number, _)| *number)
            .collect();
        // Calls whose client has given up end here too: no answer will come.
        calls.retain(|number, call| !(call.abandoned && served.contains(number)));
        drop(calls);
        if notifies_clients {
            served.into_iter().for_each(|number| self.respond(number, Err(CallError::Closed)));
        }
    }

    fn client_latency_us(&self) -> u64 {
        CLIENT_LATENCY_US / 2 + self.random.borrow_mut().exponential(CLIENT_LATENCY_US)
    }
}

/// Ready when its time has come.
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
            // A future here stays with its task, so the first waker is the only one.
            self.wake_scheduled = true;
            self.env.event_queue.borrow_mut().schedule(self.at_us, Event::Wake(context.waker().clone()));
        }
        Poll::Pending
    }
}

/// A request that waits for its answer. When it is dropped the node still handles the request.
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
