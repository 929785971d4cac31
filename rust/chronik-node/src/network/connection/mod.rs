//! One client connection: frames in, requests executed, answers out.
//!
//! One task per connection does all three, whichever can go on: a client that does not read its answers is still read
//! from, within bounds, and the other way round. It ends when the client goes, breaks the protocol, or stalls; what it
//! had parked ends with it.

mod budget;
pub(crate) mod input;
pub(crate) mod output;
mod pipeline;

use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use chronik_broker::{CloseReason, RequestClass};
use chronik_metadata::ConnectionSettings;
use chronik_wire::frame::{FrameError, FrameLimits};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, Sleep};

use self::budget::BudgetShare;
pub(crate) use self::budget::RequestBudget;
use self::input::FrameReader;
use self::output::FrameWriter;
use self::pipeline::Pipeline;
pub(crate) use self::pipeline::RequestFuture;
use crate::limits;
use crate::telemetry::stats::IoCounters;

/// What a client may send before it has said who it is.
const UNAUTHENTICATED_FRAME_LIMITS: FrameLimits =
    FrameLimits { max_frame_bytes: chronik_wire::limits::MAX_SASL_FRAME_BYTES };

/// Who executes the requests of a connection.
pub(crate) trait Service {
    /// How a request may be ordered against others.
    fn request_class(&self, frame: &Bytes) -> RequestClass;
    /// Whether the client may ask for more than its login. Until then its frames are small, and its time is short.
    fn is_authenticated(&self) -> bool {
        true
    }
    /// Executes one request.
    fn execute(&self, frame: Bytes) -> RequestFuture;
}

/// Why a connection has ended.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DisconnectReason {
    /// The client closed its side, or is gone.
    #[error("the client closed the connection")]
    ByClient,
    /// The bytes are no frames of the protocol.
    #[error("{0}")]
    Frame(FrameError),
    /// The broker wants it closed.
    #[error("{0}")]
    Broker(CloseReason),
    /// A frame took too long to arrive.
    #[error("timed out after {} s waiting for the rest of a request", limits::FRAME_TIMEOUT.as_secs())]
    FrameTimeout,
    /// The client takes no bytes.
    #[error("the client did not read its response within connections.max.idle.ms")]
    WriteStalled,
    /// The client says nothing.
    #[error("idle for connections.max.idle.ms")]
    Idle,
    /// The client has not said who it is.
    #[error("the client did not authenticate within {} s", limits::HANDSHAKE_TIMEOUT.as_secs())]
    AuthenticationTimeout,
}

/// What a client may do with its connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PerConnectionLimits {
    /// Longest time without a request, or without a byte of an answer taken.
    pub(crate) idle_timeout: Duration,
    /// Its largest request.
    pub(crate) frame_limits: FrameLimits,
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

/// Serves one connection until it ends.
pub(crate) async fn serve<T, S>(
    stream: T,
    service: S,
    counters: Arc<IoCounters>,
    budget: Rc<RequestBudget>,
    connection_limits: PerConnectionLimits,
) -> DisconnectReason
where
    T: AsyncRead + AsyncWrite + Unpin,
    S: Service,
{
    let (now, is_authenticated) = (Instant::now(), service.is_authenticated());
    let mut session = Session {
        stream,
        service,
        counters,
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
        pipeline: Pipeline::default(),
        read_state: ReadState::Open,
        writable: true,
        closing: None,
        now,
        active_at: now,
        frame_since: now,
        write_since: now,
    };
    let mut timer = pin!(tokio::time::sleep_until(now + connection_limits.idle_timeout));
    poll_fn(|context| session.poll(context, timer.as_mut())).await
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ReadState {
    Open,
    /// The client has finished sending; what it sent is still carried out.
    Eof,
}

struct Session<T, S> {
    stream: T,
    service: S,
    counters: Arc<IoCounters>,
    share: BudgetShare,
    idle_timeout: Duration,
    frame_limits: FrameLimits,
    input: FrameReader,
    /// As far as is known here; the service says when it changes.
    is_authenticated: bool,
    /// Whether the stream holds nothing back, as one that encrypts may.
    is_flushed: bool,
    opened_at: Instant,
    output: FrameWriter,
    pipeline: Pipeline,
    read_state: ReadState,
    /// False once the socket refused an answer: nobody is left to be answered.
    writable: bool,
    /// Set when the connection ends as soon as earlier answers are out.
    closing: Option<DisconnectReason>,
    now: Instant,
    active_at: Instant,
    frame_since: Instant,
    write_since: Instant,
}

impl<T: AsyncRead + AsyncWrite + Unpin, S: Service> Session<T, S> {
    fn poll(&mut self, context: &mut Context<'_>, mut timer: Pin<&mut Sleep>) -> Poll<DisconnectReason> {
        self.now = Instant::now();
        self.pipeline.drive(context);
        loop {
            let mut progress = self.collect_responses();
            progress |= self.start_requests(context);
            if progress {
                continue;
            }
            // Room made by writing may let requests start that had to wait for it.
            let mut progress = self.write(context);
            if self.closing.is_some() && (self.is_written() || !self.writable) {
                return self.end();
            }
            progress |= self.read(context);
            if !progress {
                break;
            }
        }
        self.update_budget();
        if self.read_state == ReadState::Eof && self.pipeline.is_empty() {
            if self.is_written() || !self.writable {
                return Poll::Ready(DisconnectReason::ByClient);
            }
        } else if self.pipeline.is_empty() {
            self.input.release_idle_buffer();
        }
        self.poll_timer(context, timer.as_mut())
    }

    /// Moves finished answers to the writing half.
    fn collect_responses(&mut self) -> bool {
        let mut progress = false;
        while self.closing.is_none()
            && let Some(outcome) = self.pipeline.take_completed()
        {
            progress = true;
            self.active_at = self.now;
            match outcome {
                Ok(Some(response)) => self.queue_response(response),
                Ok(None) => {}
                Err(CloseReason::AuthenticationFailed { response }) => {
                    // A token that is refused without a header is answered by the end alone.
                    if !response.is_empty() {
                        self.queue_response(response);
                    }
                    self.closing = Some(DisconnectReason::Broker(CloseReason::AuthenticationFailed {
                        response: Vec::new(),
                    }));
                }
                Err(reason) => self.closing = Some(DisconnectReason::Broker(reason)),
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
        self.output.push(response);
    }

    /// Whether everything that was answered is on its way.
    fn is_written(&self) -> bool {
        self.output.pending_bytes() == 0 && self.is_flushed
    }

    fn start_requests(&mut self, context: &mut Context<'_>) -> bool {
        let mut progress = false;
        while self.closing.is_none()
            && self.output.pending_bytes() < limits::RESPONSE_BYTES_MAX
            && let Some((class, frame)) = self.pipeline.take_startable()
        {
            progress = true;
            let bytes = frame.len();
            let execution = self.service.execute(frame);
            self.pipeline.start(context, class, bytes, execution);
        }
        progress
    }

    /// Writes as much as the socket takes. True if it took anything.
    fn write(&mut self, context: &mut Context<'_>) -> bool {
        let mut progress = false;
        while self.writable && self.output.pending_bytes() > 0 {
            match self.output.poll_write(context, &mut self.stream) {
                Poll::Ready(Ok(count)) => {
                    self.counters.bytes_out.add(count as u64);
                    self.write_since = self.now;
                    self.is_flushed = false;
                    progress = true;
                }
                Poll::Ready(Err(_)) => self.on_socket_error(),
                Poll::Pending => break,
            }
        }
        if self.writable && !self.is_flushed {
            match Pin::new(&mut self.stream).poll_flush(context) {
                Poll::Ready(Ok(())) => self.is_flushed = true,
                Poll::Ready(Err(_)) => self.on_socket_error(),
                Poll::Pending => {}
            }
        }
        progress
    }

    /// Reads once and queues the frames that came. True if there may be more.
    fn read(&mut self, context: &mut Context<'_>) -> bool {
        if self.read_state == ReadState::Eof || self.closing.is_some() {
            return false;
        }
        let in_frame = self.input.large_frame_bytes() > 0;
        if !self.pipeline.has_capacity() {
            // Time in which we do not read is not the client's.
            self.frame_since = self.now;
            return false;
        }
        if !self.share.may_read(in_frame, context) {
            // Nor is this, unless half a frame of this client is what others wait for.
            if !in_frame {
                self.frame_since = self.now;
            }
            return false;
        }
        match self.input.poll_read(context, &mut self.stream) {
            Poll::Pending => false,
            Poll::Ready(Ok(0)) => {
                self.read_state = ReadState::Eof;
                self.pipeline.cancel_all_but_produces();
                true
            }
            Poll::Ready(Ok(count)) => {
                self.counters.bytes_in.add(count as u64);
                self.active_at = self.now;
                self.queue_received_frames();
                true
            }
            Poll::Ready(Err(_)) => {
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
                    let class = self.service.request_class(&frame);
                    self.pipeline.push(class, frame);
                }
                Ok(None) => break,
                Err(error) => {
                    self.counters.frames_refused.add(1);
                    self.closing = Some(DisconnectReason::Frame(error));
                    break;
                }
            }
        }
        self.update_budget();
    }

    /// Accounts for the memory that this connection takes up.
    fn update_budget(&mut self) {
        self.share.set_usage(self.pipeline.bytes(), self.input.large_frame_bytes());
    }

    fn on_socket_error(&mut self) {
        self.writable = false;
        self.read_state = ReadState::Eof;
        self.pipeline.cancel_all_but_produces();
    }

    fn end(&mut self) -> Poll<DisconnectReason> {
        Poll::Ready(self.closing.take().unwrap_or(DisconnectReason::ByClient))
    }

    /// Ends the connection when something has taken too long. The timer is moved only when it fires or would fire too
    /// late, so a busy connection hardly touches it.
    fn poll_timer(
        &mut self,
        context: &mut Context<'_>,
        mut timer: Pin<&mut Sleep>,
    ) -> Poll<DisconnectReason> {
        if !self.input.has_partial_frame() {
            self.frame_since = self.now;
        }
        loop {
            let (due, reason) = self.next_deadline();
            if due <= self.now {
                return Poll::Ready(reason);
            }
            if timer.deadline() > due {
                timer.as_mut().reset(due);
            }
            if timer.as_mut().poll(context).is_pending() {
                return Poll::Pending;
            }
            timer.as_mut().reset(due);
        }
    }

    fn next_deadline(&self) -> (Instant, DisconnectReason) {
        if !self.is_authenticated {
            return (self.opened_at + limits::HANDSHAKE_TIMEOUT, DisconnectReason::AuthenticationTimeout);
        }
        if !self.is_written() {
            return (self.write_since + self.idle_timeout, DisconnectReason::WriteStalled);
        }
        if self.input.has_partial_frame() && self.read_state == ReadState::Open {
            return (self.frame_since + limits::FRAME_TIMEOUT, DisconnectReason::FrameTimeout);
        }
        let idle_since = if self.pipeline.is_empty() { self.active_at } else { self.now };
        (idle_since + self.idle_timeout, DisconnectReason::Idle)
    }
}

#[cfg(test)]
mod tests;
