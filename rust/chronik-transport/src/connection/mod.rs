//! Serves one client connection: reads request frames, executes the requests and writes the responses.
//!
//! A single task does all three and advances whichever can make progress, so a blocked write does not stop
//! reads (up to the buffer limits), and a blocked read does not stop writes. The connection ends when the
//! client disconnects, violates the protocol or exceeds a timeout. After a disconnect, reads such as
//! long-polling fetches are cancelled, and all other complete requests still run in order. The broker's fences keep
//! those from replacing the changes of the client's next connection.
//!
//! A large response arrives in parts. The connection requests the next part when it has sent the previous one, and starts
//! no request until it has the last.

mod budget;
mod frame_pool;
mod pipeline;
mod service;

use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use chronik_broker::{CloseReason, RequestClass};
use chronik_metadata::ConnectionSettings;
use chronik_wire::frame::{FrameError, FrameLimits};
use tokio::io::{AsyncRead, AsyncWrite};

use self::budget::BudgetShare;
pub use self::budget::{ClientMemory, RequestBudget};
use self::pipeline::Pipeline;
pub use self::pipeline::RequestFuture;
pub use self::service::{BrokerService, Service};
use crate::frames::{FrameReader, FrameWriter};
use crate::limits;

/// The frame size limit for a client that has not authenticated yet.
const UNAUTHENTICATED_FRAME_LIMITS: FrameLimits =
    FrameLimits { max_frame_bytes: chronik_wire::limits::MAX_SASL_FRAME_BYTES };

/// The clock and the scheduler of one connection. The I/O layer implements it with tokio.
pub trait Driver {
    /// Returns the monotonic time since an arbitrary instant.
    fn now(&self) -> Duration;
    /// Makes sure that the task is woken at `due` or earlier.
    fn wake_by(&mut self, due: Duration, context: &mut Context<'_>);
    /// Wakes the task after the other work of its shard has had a turn.
    fn yield_now(&mut self, context: &mut Context<'_>);
    /// Reports bytes that were read from the stream.
    fn on_read(&mut self, _bytes: usize) {}
    /// Reports bytes that were written to the stream.
    fn on_written(&mut self, _bytes: usize) {}
}

/// The reason why a client connection was closed.
#[derive(Debug, thiserror::Error)]
pub enum DisconnectReason {
    /// The client closed its side of the connection, or the socket failed.
    #[error("the client closed the connection")]
    ByClient,
    /// The client sent bytes that are not a valid frame.
    #[error("{0}")]
    Frame(FrameError),
    /// The broker requested the close.
    #[error("{0}")]
    Broker(CloseReason),
    /// A frame did not arrive completely within the frame timeout.
    #[error("timed out after {} s waiting for the rest of a request", limits::FRAME_TIMEOUT.as_secs())]
    FrameTimeout,
    /// The client did not read any response bytes within the idle timeout.
    #[error("the client did not read its response within connections.max.idle.ms")]
    WriteStalled,
    /// The client sent nothing within the idle timeout.
    #[error("idle for connections.max.idle.ms")]
    Idle,
    /// The client did not authenticate within the handshake timeout.
    #[error("the client did not authenticate within {} s", limits::HANDSHAKE_TIMEOUT.as_secs())]
    AuthenticationTimeout,
    #[error(
        "the client does not read {0} bytes of responses while memory is short; fix the client, or raise --memory-limit"
    )]
    UnreadResponses(usize),
    #[error(
        "a request of {0} bytes is incomplete while memory is short; fix the client, or raise --memory-limit"
    )]
    IncompleteRequest(usize),
    #[error(
        "a request of {0} bytes exceeds a quarter of the memory limit; send smaller requests, or raise --memory-limit"
    )]
    RequestExceedsMemory(usize),
}

/// The timeout and size limits of one client connection.
#[derive(Debug, Clone, Copy)]
pub struct PerConnectionLimits {
    /// How long the client may go without sending a request, or without reading from a pending response
    /// (`connections.max.idle.ms`).
    pub idle_timeout: Duration,
    /// The maximum request size.
    pub frame_limits: FrameLimits,
}

impl From<&ConnectionSettings> for PerConnectionLimits {
    fn from(settings: &ConnectionSettings) -> PerConnectionLimits {
        let idle_timeout = settings.idle_max_ms.map_or(limits::IDLE_TIMEOUT_UNLIMITED, Duration::from_millis);
        PerConnectionLimits {
            idle_timeout: idle_timeout.min(limits::IDLE_TIMEOUT_UNLIMITED),
            frame_limits: FrameLimits { max_frame_bytes: settings.request_bytes_max },
        }
    }
}

/// Serves one connection until it ends, and returns the reason.
///
/// `is_open` must ask the kernel whether the stream is open and has nothing to read. A read that is pending does not show
/// that: tokio then only reports the result of its last `epoll_wait`, which is as old as the shard's turn.
pub async fn serve<T, S, D>(
    (stream, is_open): (T, fn(&T) -> bool),
    service: S,
    driver: D,
    budget: Rc<RequestBudget>,
    connection_limits: PerConnectionLimits,
) -> DisconnectReason
where
    T: AsyncRead + AsyncWrite + Unpin,
    S: Service,
    D: Driver,
{
    let (now, is_authenticated) = (driver.now(), service.is_authenticated());
    let mut session = Session {
        stream,
        is_open,
        service,
        driver,
        share: BudgetShare::new(budget),
        idle_timeout: connection_limits.idle_timeout,
        frame_limits: connection_limits.frame_limits,
        input: FrameReader::new(if is_authenticated {
            connection_limits.frame_limits
        } else {
            UNAUTHENTICATED_FRAME_LIMITS
        }),
        is_authenticated,
        is_flushed: true,
        opened_at: now,
        output: FrameWriter::default(),
        remaining_bytes: 0,
        pipeline: Pipeline::default(),
        read_state: ReadState::Open,
        writable: true,
        closing: None,
        now,
        active_at: now,
        frame_since: now,
        write_since: now,
        read_blocked_since: None,
        is_behind_client: false,
        has_backlog: false,
        has_new_response: false,
        turn_bytes: 0,
    };
    poll_fn(|context| session.poll(context)).await
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReadState {
    Open,
    /// The client has finished sending.
    Eof,
}

struct Session<T, S, D> {
    stream: T,
    is_open: fn(&T) -> bool,
    service: S,
    driver: D,
    share: BudgetShare,
    idle_timeout: Duration,
    frame_limits: FrameLimits,
    input: FrameReader,
    /// The cached result of `Service::is_authenticated`. While it is false, it is refreshed after each
    /// completed request.
    is_authenticated: bool,
    /// Whether the stream has no buffered output. A TLS stream may hold bytes until it is flushed.
    is_flushed: bool,
    opened_at: Duration,
    output: FrameWriter,
    /// The bytes of the last response in `output` that the service has not returned yet.
    remaining_bytes: usize,
    pipeline: Pipeline,
    read_state: ReadState,
    /// False after a socket error. Further responses are discarded.
    writable: bool,
    /// If set, the connection closes for this reason as soon as the queued responses are written.
    closing: Option<DisconnectReason>,
    now: Duration,
    active_at: Duration,
    frame_since: Duration,
    write_since: Duration,
    /// Since when the socket has had nothing to read. `None` while the broker applies backpressure.
    read_blocked_since: Option<Duration>,
    /// Whether backpressure has stopped the reads since the socket was last empty.
    is_behind_client: bool,
    /// The last value that was passed to `Service::set_backlog`.
    has_backlog: bool,
    has_new_response: bool,
    /// The bytes that the current poll has read and written.
    turn_bytes: usize,
}

impl<T: AsyncRead + AsyncWrite + Unpin, S: Service, D: Driver> Session<T, S, D> {
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<DisconnectReason> {
        (self.now, self.turn_bytes) = (self.driver.now(), 0);
        if !self.input.has_partial_frame() {
            self.frame_since = self.now;
        }
        self.pipeline.poll_running(context);
        loop {
            let mut progress = self.collect_responses();
            progress |= self.start_requests(context);
            if progress {
                continue;
            }
            // Writing frees output buffer space, which may allow waiting requests to start.
            let mut progress = self.write(context);
            if self.closing.is_some() && self.is_output_flushed() {
                return self.take_disconnect_reason();
            }
            self.update_memory_usage();
            if self.turn_bytes >= limits::CONNECTION_BYTES_PER_TURN {
                self.driver.yield_now(context);
                return Poll::Pending;
            }
            progress |= self.read(context);
            if !progress {
                break;
            }
        }
        if std::mem::take(&mut self.has_new_response) && self.share.is_response_overdrawn() {
            return Poll::Ready(DisconnectReason::UnreadResponses(self.output.pending_bytes()));
        }
        if self.read_state == ReadState::Eof && self.pipeline.is_empty() {
            if self.is_output_flushed() {
                return Poll::Ready(DisconnectReason::ByClient);
            }
        } else if self.pipeline.is_empty() {
            self.input.release_idle_buffer();
        }
        self.poll_deadlines(context)
    }

    /// Moves the responses of completed requests to the output buffer, in request order. Returns true if any
    /// request completed.
    fn collect_responses(&mut self) -> bool {
        let mut progress = false;
        while self.closing.is_none()
            && let Some(outcome) = self.pipeline.take_completed()
        {
            progress = true;
            self.active_at = self.now;
            match outcome {
                Ok(Some(response)) => self.queue_response(response),
                Ok(None) | Err(CloseReason::Abandoned) => {}
                Err(mut reason) => {
                    let response = reason.take_response();
                    if !response.is_empty() {
                        self.queue_response(response);
                    }
                    self.closing = Some(DisconnectReason::Broker(reason));
                }
            }
            if !self.is_authenticated && self.service.is_authenticated() {
                self.is_authenticated = true;
                self.input.set_frame_limits(self.frame_limits);
            }
        }
        progress
    }

    fn queue_response(&mut self, response: Vec<Bytes>) {
        if !self.writable {
            return;
        }
        if self.output.pending_bytes() == 0 {
            self.write_since = self.now;
        }
        match std::mem::replace(&mut self.remaining_bytes, self.service.remaining_response_bytes()) {
            0 => self.output.begin_frame(response, self.remaining_bytes),
            _ => {
                // Reading and writing one part is a whole turn's work.
                self.turn_bytes = limits::CONNECTION_BYTES_PER_TURN;
                self.output.continue_frame(response);
            }
        }
        self.has_new_response = true;
    }

    /// Whether all queued responses have been written and flushed.
    fn is_output_flushed(&self) -> bool {
        self.output.pending_bytes() == 0 && self.is_flushed
    }

    fn start_requests(&mut self, context: &mut Context<'_>) -> bool {
        let may_start = self.closing.is_none() && self.output.pending_bytes() < limits::RESPONSE_BYTES_MAX;
        let mut progress = may_start && self.remaining_bytes > 0 && !self.pipeline.has_started();
        if progress {
            // A client that has only closed its side still gets the whole response, so this is no cancellable read.
            self.pipeline.start(context, RequestClass::Ordered, 0, self.service.continue_response());
        }
        while may_start && let Some((class, frame)) = self.pipeline.take_startable() {
            progress = true;
            let bytes = frame.len();
            self.report_backlog(self.has_backlog || self.pipeline.has_waiting());
            let execution = self.service.execute(frame);
            self.pipeline.start(context, class, bytes, execution);
        }
        self.report_backlog(self.is_behind_client || self.pipeline.has_waiting());
        progress
    }

    fn report_backlog(&mut self, has_backlog: bool) {
        if std::mem::replace(&mut self.has_backlog, has_backlog) != has_backlog {
            self.service.set_backlog(has_backlog);
        }
    }

    /// Writes as much as the socket accepts, up to the limit per turn. Returns true if any bytes were written or
    /// discarded.
    fn write(&mut self, context: &mut Context<'_>) -> bool {
        let (mut progress, was_writable) = (false, self.writable);
        while self.output.pending_bytes() > 0 {
            match self.output.poll_write(context, &mut self.stream) {
                Poll::Ready(Ok(count)) => {
                    self.driver.on_written(count);
                    self.write_since = self.now;
                    self.is_flushed = false;
                    progress = true;
                    self.turn_bytes += count;
                    if self.turn_bytes >= limits::CONNECTION_BYTES_PER_TURN {
                        break;
                    }
                }
                Poll::Ready(Err(_)) => self.on_socket_error(),
                Poll::Pending => break,
            }
        }
        if !self.is_flushed {
            match Pin::new(&mut self.stream).poll_flush(context) {
                Poll::Ready(Ok(())) => self.is_flushed = true,
                Poll::Ready(Err(_)) => self.on_socket_error(),
                Poll::Pending => {}
            }
        }
        progress || was_writable != self.writable
    }

    /// Reads from the socket once and queues the complete frames. Returns true if the read made progress.
    fn read(&mut self, context: &mut Context<'_>) -> bool {
        if self.read_state == ReadState::Eof || self.closing.is_some() {
            return false;
        }
        let blocked_since = self.read_blocked_since.take();
        if !self.pipeline.has_capacity() || !self.share.may_read(self.input.large_frame_length(), context) {
            // Waiting for the connection's own requests does not count toward the frame timeout. Waiting for memory does,
            // because nothing else would notice a client that has gone.
            if !self.pipeline.is_empty() {
                self.frame_since = self.now;
                self.is_behind_client = true;
                self.report_backlog(true);
            }
            return false;
        }
        match self.input.poll_read(context, &mut self.stream) {
            Poll::Pending => {
                self.read_blocked_since = blocked_since.or(Some(self.now));
                self.is_behind_client &= self.input.has_partial_frame();
                self.report_backlog(self.is_behind_client || self.pipeline.has_waiting());
                if self.writable {
                    self.service.on_drained(&|| (self.is_open)(&self.stream));
                }
                false
            }
            Poll::Ready(Ok(0)) => {
                self.read_state = ReadState::Eof;
                self.on_disconnect();
                true
            }
            Poll::Ready(Ok(count)) => {
                self.driver.on_read(count);
                self.turn_bytes += count;
                self.active_at = self.now;
                self.queue_received_frames();
                true
            }
            Poll::Ready(Err(_)) => {
                self.read_state = ReadState::Eof;
                self.on_socket_error();
                true
            }
        }
    }

    fn queue_received_frames(&mut self) {
        loop {
            match self.input.next_frame() {
                Ok(Some(frame)) => {
                    self.frame_since = self.now;
                    self.share.on_frame_received(frame.len());
                    let class = self.service.request_class(&frame);
                    if self.writable || class != RequestClass::Read {
                        self.pipeline.push(class, frame);
                    }
                }
                Ok(None) => break,
                Err(error) => {
                    self.closing = Some(DisconnectReason::Frame(error));
                    break;
                }
            }
        }
        if self.input.large_frame_length() > self.share.frame_bytes_max() {
            self.closing = Some(DisconnectReason::RequestExceedsMemory(self.input.large_frame_length()));
        }
    }

    /// Charges this connection's current memory to the budget.
    fn update_memory_usage(&mut self) {
        self.share.set_usage(
            self.pipeline.bytes(),
            self.input.large_frame_bytes(),
            self.output.pending_bytes(),
        );
    }

    /// Discards the responses. Reading continues after a failed write, because the socket may still hold requests.
    fn on_socket_error(&mut self) {
        (self.writable, self.is_flushed) = (false, true);
        (self.output, self.remaining_bytes) = (FrameWriter::default(), 0);
        self.on_disconnect();
    }

    fn on_disconnect(&mut self) {
        self.pipeline.cancel_reads();
        self.service.on_disconnect();
    }

    fn take_disconnect_reason(&mut self) -> Poll<DisconnectReason> {
        Poll::Ready(self.closing.take().unwrap_or(DisconnectReason::ByClient))
    }

    /// Returns the reason to close the connection once a deadline has passed.
    fn poll_deadlines(&mut self, context: &mut Context<'_>) -> Poll<DisconnectReason> {
        let (due, reason) = self.next_deadline();
        let (due, reason) =
            self.stall_deadline().filter(|(stall_due, _)| *stall_due < due).unwrap_or((due, reason));
        if due <= self.now {
            return Poll::Ready(reason);
        }
        self.driver.wake_by(due, context);
        Poll::Pending
    }

    /// Returns when a client that holds memory without making progress is disconnected, or checked again.
    fn stall_deadline(&self) -> Option<(Duration, DisconnectReason)> {
        let (unsent, frame_bytes) = (self.output.pending_bytes(), self.input.large_frame_length());
        let (since, reason) = match unsent {
            0 => (
                self.read_blocked_since.filter(|_| frame_bytes > 0)?,
                DisconnectReason::IncompleteRequest(frame_bytes),
            ),
            _ => (self.write_since, DisconnectReason::UnreadResponses(unsent)),
        };
        let due = since + limits::STALL_TIMEOUT;
        let applies = due > self.now
            || self.share.holds_contended_requests()
            || (unsent > 0 && self.share.is_response_memory_short());
        Some((if applies { due } else { self.now + limits::STALL_CHECK_INTERVAL }, reason))
    }

    fn next_deadline(&self) -> (Duration, DisconnectReason) {
        if !self.is_authenticated {
            return (self.opened_at + limits::HANDSHAKE_TIMEOUT, DisconnectReason::AuthenticationTimeout);
        }
        if !self.is_output_flushed() {
            return (self.write_since + self.idle_timeout, DisconnectReason::WriteStalled);
        }
        if self.input.has_partial_frame() && self.read_state == ReadState::Open {
            return (self.frame_since + limits::FRAME_TIMEOUT, DisconnectReason::FrameTimeout);
        }
        let idle_since = if self.pipeline.is_empty() { self.active_at } else { self.now };
        (idle_since + self.idle_timeout, DisconnectReason::Idle)
    }
}
