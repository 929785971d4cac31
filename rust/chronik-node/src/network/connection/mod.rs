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

pub(crate) use self::budget::RequestBudget;
use self::budget::Share;
use self::input::Input;
use self::output::Output;
pub(crate) use self::pipeline::Execution;
use self::pipeline::Pipeline;
use crate::limits;
use crate::telemetry::stats::IoCounters;

/// What a client may send before it has said who it is.
const UNAUTHENTICATED_FRAME_LIMITS: FrameLimits =
    FrameLimits { max_frame_bytes: chronik_wire::limits::MAX_SASL_FRAME_BYTES };

/// Who executes the requests of a connection.
pub(crate) trait Service {
    /// How a request may be ordered against others.
    fn class(&self, frame: &Bytes) -> RequestClass;
    /// Whether the client may ask for more than its login. Until then its frames are small, and its time is short.
    fn is_logged_in(&self) -> bool {
        true
    }
    /// Executes one request.
    fn execute(&self, frame: Bytes) -> Execution;
}

/// Why a connection has ended.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Ended {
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
    pub(crate) idle: Duration,
    /// Its largest request.
    pub(crate) frames: FrameLimits,
}

impl From<&ConnectionSettings> for PerConnectionLimits {
    fn from(settings: &ConnectionSettings) -> PerConnectionLimits {
        let idle = settings.idle_max_ms.map_or(limits::IDLE_FOREVER, Duration::from_millis);
        PerConnectionLimits {
            idle: idle.min(limits::IDLE_FOREVER),
            frames: FrameLimits { max_frame_bytes: settings.request_bytes_max },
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
) -> Ended
where
    T: AsyncRead + AsyncWrite + Unpin,
    S: Service,
{
    let (now, is_logged_in) = (Instant::now(), service.is_logged_in());
    let mut session = Session {
        stream,
        service,
        counters,
        share: Share::new(budget),
        idle: connection_limits.idle,
        frames: connection_limits.frames,
        input: Input::new(if is_logged_in { connection_limits.frames } else { UNAUTHENTICATED_FRAME_LIMITS }),
        is_logged_in,
        is_flushed: true,
        began: now,
        output: Output::default(),
        pipeline: Pipeline::default(),
        reading: Reading::Open,
        writable: true,
        closing: None,
        now,
        active_at: now,
        frame_since: now,
        write_since: now,
    };
    let mut timer = pin!(tokio::time::sleep_until(now + connection_limits.idle));
    poll_fn(|context| session.poll(context, timer.as_mut())).await
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reading {
    Open,
    /// The client has finished sending; what it sent is still carried out.
    Ended,
}

struct Session<T, S> {
    stream: T,
    service: S,
    counters: Arc<IoCounters>,
    share: Share,
    idle: Duration,
    frames: FrameLimits,
    input: Input,
    /// As far as is known here; the service says when it changes.
    is_logged_in: bool,
    /// Whether the stream holds nothing back, as one that encrypts may.
    is_flushed: bool,
    began: Instant,
    output: Output,
    pipeline: Pipeline,
    reading: Reading,
    /// False once the socket refused an answer: nobody is left to be answered.
    writable: bool,
    /// Set when the connection ends as soon as earlier answers are out.
    closing: Option<Ended>,
    now: Instant,
    active_at: Instant,
    frame_since: Instant,
    write_since: Instant,
}

impl<T: AsyncRead + AsyncWrite + Unpin, S: Service> Session<T, S> {
    fn poll(&mut self, context: &mut Context<'_>, mut timer: Pin<&mut Sleep>) -> Poll<Ended> {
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
        self.hold();
        if self.reading == Reading::Ended && self.pipeline.is_empty() {
            if self.is_written() || !self.writable {
                return Poll::Ready(Ended::ByClient);
            }
        } else if self.pipeline.is_empty() {
            self.input.rest();
        }
        self.poll_timer(context, timer.as_mut())
    }

    /// Moves finished answers to the writing half.
    fn collect_responses(&mut self) -> bool {
        let mut progress = false;
        while self.closing.is_none()
            && let Some(outcome) = self.pipeline.take_done()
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
                    self.closing =
                        Some(Ended::Broker(CloseReason::AuthenticationFailed { response: Vec::new() }));
                }
                Err(reason) => self.closing = Some(Ended::Broker(reason)),
            }
            if !self.is_logged_in && self.service.is_logged_in() {
                self.is_logged_in = true;
                self.input.limit_frames(self.frames);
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
                Poll::Ready(Err(_)) => self.lose_client(),
                Poll::Pending => break,
            }
        }
        if self.writable && !self.is_flushed {
            match Pin::new(&mut self.stream).poll_flush(context) {
                Poll::Ready(Ok(())) => self.is_flushed = true,
                Poll::Ready(Err(_)) => self.lose_client(),
                Poll::Pending => {}
            }
        }
        progress
    }

    /// Reads once and queues the frames that came. True if there may be more.
    fn read(&mut self, context: &mut Context<'_>) -> bool {
        if self.reading == Reading::Ended || self.closing.is_some() {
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
                self.reading = Reading::Ended;
                self.pipeline.abandon_reads();
                true
            }
            Poll::Ready(Ok(count)) => {
                self.counters.bytes_in.add(count as u64);
                self.active_at = self.now;
                self.take_frames();
                true
            }
            Poll::Ready(Err(_)) => {
                self.lose_client();
                true
            }
        }
    }

    fn take_frames(&mut self) {
        loop {
            match self.input.next_frame() {
                Ok(Some(frame)) => {
                    self.frame_since = self.now;
                    let class = self.service.class(&frame);
                    self.pipeline.push(class, frame);
                }
                Ok(None) => break,
                Err(error) => {
                    self.counters.frames_refused.add(1);
                    self.closing = Some(Ended::Frame(error));
                    break;
                }
            }
        }
        self.hold();
    }

    /// Accounts for the memory that this connection takes up.
    fn hold(&mut self) {
        self.share.set(self.pipeline.bytes(), self.input.large_frame_bytes());
    }

    fn lose_client(&mut self) {
        self.writable = false;
        self.reading = Reading::Ended;
        self.pipeline.abandon_reads();
    }

    fn end(&mut self) -> Poll<Ended> {
        Poll::Ready(self.closing.take().unwrap_or(Ended::ByClient))
    }

    /// Ends the connection when something has taken too long. The timer is moved only when it fires or would fire too
    /// late, so a busy connection hardly touches it.
    fn poll_timer(&mut self, context: &mut Context<'_>, mut timer: Pin<&mut Sleep>) -> Poll<Ended> {
        if !self.input.is_partial() {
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

    fn next_deadline(&self) -> (Instant, Ended) {
        if !self.is_logged_in {
            return (self.began + limits::HANDSHAKE_TIMEOUT, Ended::AuthenticationTimeout);
        }
        if !self.is_written() {
            return (self.write_since + self.idle, Ended::WriteStalled);
        }
        if self.input.is_partial() && self.reading == Reading::Open {
            return (self.frame_since + limits::FRAME_TIMEOUT, Ended::FrameTimeout);
        }
        let quiet_since = if self.pipeline.is_empty() { self.active_at } else { self.now };
        (quiet_since + self.idle, Ended::Idle)
    }
}

#[cfg(test)]
mod tests;
