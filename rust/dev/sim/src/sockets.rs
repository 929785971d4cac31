//! The TCP connections between clients and nodes: two byte streams that keep their order, and a close in either direction.
//!
//! A client holds the [`ClientEnd`], and matches responses to its requests by their order. The node passes the
//! [`NodeEnd`] to the production code that serves a connection. An event only announces that segments are due.
//! A node that was frozen therefore finds all their bytes and the close together, as it would in its socket buffer.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use bytes::{Buf, Bytes, BytesMut};
use chronik_log::MemDisk;
use chronik_wire::types::NodeId;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::oneshot;

use crate::engine::Trace;
use crate::environment::{Environment, Event, Incarnation};

/// Typical one-way latency between a client and a node, in microseconds. The mean is 1.5 times this value.
const LATENCY_US: u64 = 80;
/// Probability, in thousandths, that a request arrives in two segments.
const SPLIT_PER_MILLE: u64 = 20;
/// The size of the length that precedes each frame.
const LENGTH_BYTES: usize = 4;

/// A port of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Listener {
    Kafka,
    /// The node serves reads itself, and forwards the other requests.
    Pinned,
    /// A pinned address that requires SASL authentication.
    Sasl,
    Registry,
}

/// The reason why a request got no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallError {
    /// The node is not running, so the request was never received.
    ConnectionRefused,
    /// The connection has ended. The request may have been executed, or may still be.
    Closed,
    /// No response arrived in time. The request may have been executed, or may still be.
    TimedOut,
}

/// Bytes, or the end of a stream.
type Segment = Result<Bytes, CallError>;

/// One direction of a connection.
#[derive(Default)]
struct Stream {
    /// The segments, each with its arrival time.
    in_transit: VecDeque<(u64, Segment)>,
    last_arrival_us: u64,
}

impl Stream {
    fn send(&mut self, env: &Environment, segment: Segment, arrival: Event) {
        let latency_us = LATENCY_US / 2 + env.random.exponential(LATENCY_US);
        self.last_arrival_us = self.last_arrival_us.max(env.now_us() + latency_us);
        self.in_transit.push_back((self.last_arrival_us, segment));
        env.event_queue.borrow_mut().schedule(self.last_arrival_us, arrival);
    }

    fn has_arrival(&self, env: &Environment) -> bool {
        self.in_transit.front().is_some_and(|(at_us, _)| *at_us <= env.now_us())
    }

    fn receive(&mut self, env: &Environment, trace_kind: u64, socket: u64) -> Segment {
        let (_, segment) = self.in_transit.pop_front().expect("a segment is due");
        env.trace_event(trace_kind, socket, segment.as_ref().map_or(0, |bytes| Trace::digest(bytes)));
        segment
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum NodeSide {
    #[default]
    Connecting,
    Accepted(Incarnation),
    Reset,
}

#[derive(Default)]
struct State {
    to_node: Stream,
    to_client: Stream,
    node_side: NodeSide,
    /// What the node has not read yet. An empty buffer marks the end of the stream.
    unread: VecDeque<Bytes>,
    reader: Option<Waker>,
    partial_response: BytesMut,
    /// The requests that await their response, oldest first.
    calls: VecDeque<oneshot::Sender<Segment>>,
    is_closed_at_client: bool,
}

/// One connection.
pub(crate) struct Socket {
    pub(crate) id: u64,
    pub(crate) node: NodeId,
    pub(crate) listener: Listener,
    state: RefCell<State>,
}

impl Socket {
    /// Handles the segments from the client. `running` is the node's current process, if it has one. Returns
    /// whether that process must now accept the connection.
    pub(crate) fn arrive_at_node(self: &Rc<Self>, env: &Environment, running: Option<Incarnation>) -> bool {
        let mut must_accept = false;
        while self.state.borrow().to_node.has_arrival(env) {
            must_accept |= self.receive_at_node(env, running);
        }
        must_accept
    }

    fn receive_at_node(self: &Rc<Self>, env: &Environment, running: Option<Incarnation>) -> bool {
        let state = &mut *self.state.borrow_mut();
        let segment = state.to_node.receive(env, 5, self.id);
        let is_new = state.node_side == NodeSide::Connecting;
        // A cluster that was restored from a snapshot must not receive the requests of the discarded history.
        // Kafka's clients begin with ApiVersions, so a connection that they close before it is accepted has no other request.
        let is_void = is_new && (env.is_from_stopped_client(self.id) || state.is_closed_at_client);
        let running = running.filter(|_| !is_void).map(NodeSide::Accepted);
        if let Some(accepted) = running.filter(|accepted| is_new || *accepted == state.node_side) {
            state.node_side = accepted;
            state.unread.push_back(segment.unwrap_or_default());
            state.reader.take().into_iter().for_each(Waker::wake);
            return is_new;
        }
        if std::mem::replace(&mut state.node_side, NodeSide::Reset) != NodeSide::Reset {
            let error = if is_new { CallError::ConnectionRefused } else { CallError::Closed };
            state.to_client.send(env, Err(error), Event::ToClient(Rc::clone(self)));
        }
        false
    }

    /// Handles the next segment from the node.
    pub(crate) fn arrive_at_client(&self, env: &Environment) {
        let state = &mut *self.state.borrow_mut();
        match state.to_client.receive(env, 6, self.id) {
            Ok(_) if state.is_closed_at_client => {}
            Ok(bytes) => state.partial_response.extend_from_slice(&bytes),
            Err(error) => state.fail_calls(error),
        }
        while let Some(length) = state.partial_response.first_chunk().map(|bytes| u32::from_be_bytes(*bytes))
            && state.partial_response.len() >= LENGTH_BYTES + length as usize
        {
            state.partial_response.advance(LENGTH_BYTES);
            let response = state.partial_response.split_to(length as usize).freeze();
            _ = state.calls.pop_front().expect("each response has a request").send(Ok(response));
        }
    }
}

impl State {
    fn fail_calls(&mut self, error: CallError) {
        self.is_closed_at_client = true;
        self.calls.drain(..).for_each(|call| drop(call.send(Err(error))));
    }
}

/// The client's end of a connection. Dropping it closes the connection.
pub(crate) struct ClientEnd {
    env: Rc<Environment>,
    socket: Rc<Socket>,
}

impl ClientEnd {
    pub(crate) fn connect(env: &Rc<Environment>, node: NodeId, listener: Listener) -> ClientEnd {
        let socket = Socket { id: env.allocate_id(), node, listener, state: RefCell::default() };
        ClientEnd { env: Rc::clone(env), socket: Rc::new(socket) }
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.socket.state.borrow().is_closed_at_client
    }

    /// Sends a frame that begins with its length, and returns the response without its length. A timeout closes the
    /// connection, as in Kafka's clients, and thereby fails its other requests.
    pub(crate) async fn call(&self, mut frame: Bytes, timeout_us: u64) -> Result<Bytes, CallError> {
        if self.is_closed() {
            return Err(CallError::Closed);
        }
        if self.env.random.chance(SPLIT_PER_MILLE) {
            self.send(Ok(frame.split_to(self.env.random.between(1, frame.len() as u64 - 1) as usize)));
        }
        self.send(Ok(frame));
        let (sender, mut response) = oneshot::channel();
        self.socket.state.borrow_mut().calls.push_back(sender);
        let mut timeout = pin!(self.env.sleep(timeout_us));
        let result = poll_fn(|context| match Pin::new(&mut response).poll(context) {
            Poll::Ready(result) => Poll::Ready(result.unwrap_or(Err(CallError::Closed))),
            Poll::Pending => timeout.as_mut().poll(context).map(|()| Err(CallError::TimedOut)),
        })
        .await;
        result.inspect_err(|_| self.close())
    }

    fn send(&self, segment: Segment) {
        let arrival = Event::ToNode(Rc::clone(&self.socket));
        self.socket.state.borrow_mut().to_node.send(&self.env, segment, arrival);
    }

    fn close(&self) {
        if !self.is_closed() {
            self.socket.state.borrow_mut().fail_calls(CallError::Closed);
            self.send(Err(CallError::Closed));
        }
    }
}

impl Drop for ClientEnd {
    fn drop(&mut self) {
        self.close();
    }
}

/// The node's end of a connection. Dropping it closes the connection.
pub(crate) struct NodeEnd {
    pub(crate) env: Rc<Environment>,
    pub(crate) socket: Rc<Socket>,
    /// A node sends nothing once this disk has lost power.
    pub(crate) disk: MemDisk,
    /// Whether the node stops without closing its connections, so that its clients time out.
    pub(crate) stops_silently: Rc<Cell<bool>>,
}

impl NodeEnd {
    fn send(&self, segment: Segment) {
        let arrival = Event::ToClient(Rc::clone(&self.socket));
        self.socket.state.borrow_mut().to_client.send(&self.env, segment, arrival);
    }
}

impl AsyncRead for NodeEnd {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let state = &mut *self.socket.state.borrow_mut();
        let Some(bytes) = state.unread.front_mut() else {
            state.reader = Some(context.waker().clone());
            return Poll::Pending;
        };
        let count = bytes.len().min(out.remaining());
        out.put_slice(&bytes[..count]);
        bytes.advance(count);
        if count > 0 && bytes.is_empty() {
            state.unread.pop_front();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for NodeEnd {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        chunks: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let count = chunks.iter().map(|chunk| chunk.len()).sum();
        if !self.disk.is_power_cut() {
            let mut bytes = Vec::with_capacity(count);
            chunks.iter().for_each(|chunk| bytes.extend_from_slice(chunk));
            self.send(Ok(bytes.into()));
        }
        Poll::Ready(Ok(count))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl Drop for NodeEnd {
    fn drop(&mut self) {
        if !self.stops_silently.get() {
            self.send(Err(CallError::Closed));
        }
    }
}
