//! Serves the requests of one HTTP/1.1 connection with hyper, which implements keep-alive, chunked bodies and
//! `Expect: 100-continue`. This module adds the timeouts and closes the connection without losing a response.

use std::cell::Cell;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::time::{Instant, sleep_until, timeout};

use crate::limits;
use crate::request::Request;
use crate::response::{HttpError, Response, Status};

/// A client's connection.
pub trait Stream: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Stream for S {}

/// What a connection is doing. The listener reads it to choose a connection to evict.
#[derive(Debug)]
pub struct Activity(Cell<Phase>);

#[derive(Debug, Clone, Copy)]
enum Phase {
    /// The first request has not arrived yet.
    Opened(Instant),
    /// A request is being handled.
    Busy,
    /// The last response is ready, and the next request has not arrived yet. The time is that of the last write.
    Responded(Instant),
}

impl Default for Activity {
    fn default() -> Activity {
        Activity(Cell::new(Phase::Opened(Instant::now())))
    }
}

impl Activity {
    /// Returns the time since which the connection has waited for a request, or `None` while it handles one.
    pub fn idle_since(&self) -> Option<Instant> {
        match self.0.get() {
            Phase::Opened(since) | Phase::Responded(since) => Some(since),
            Phase::Busy => None,
        }
    }

    fn has_received_request(&self) -> bool {
        !matches!(self.0.get(), Phase::Opened(_))
    }

    fn record_write(&self) {
        if matches!(self.0.get(), Phase::Responded(_)) {
            self.0.set(Phase::Responded(Instant::now()));
        }
    }

    /// Completes when the client has taken too long to send a request or to read more of a response.
    async fn timed_out(&self) {
        loop {
            let now = Instant::now();
            let deadline = match self.0.get() {
                Phase::Opened(since) => since + limits::READ_TIMEOUT,
                Phase::Responded(since) => since + limits::IDLE_TIMEOUT,
                // Handlers have their own timeouts. This is the earliest deadline that can follow.
                Phase::Busy => now + limits::IDLE_TIMEOUT,
            };
            if deadline <= now {
                return;
            }
            sleep_until(deadline).await;
        }
    }
}

/// Serves requests until the connection ends.
///
/// `respond` returns the response to a request, or `None` to close the connection without one. `reject`
/// formats the error for input that is not valid HTTP.
pub(crate) async fn serve(
    stream: &mut dyn Stream,
    activity: &Activity,
    respond: impl AsyncFn(Request, Incoming) -> Option<Response>,
    reject: impl FnOnce(HttpError) -> Response,
) {
    let respond = &respond;
    let service = service_fn(move |request: hyper::Request<Incoming>| {
        activity.0.set(Phase::Busy);
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let response = respond(Request::from(head), body).await;
            activity.0.set(Phase::Responded(Instant::now()));
            response.map(Response::into_hyper).ok_or("closed without a response")
        })
    });
    let connection = http1::Builder::new()
        // A client such as `nc` shuts its side down after the request, and still expects the response.
        .half_close(true)
        .title_case_headers(true)
        // Otherwise hyper copies a response into its own buffer, where the budget of responses does not count it.
        .writev(true)
        .max_header_size(limits::HEAD_BYTES_MAX)
        .max_buf_size(limits::HEAD_BYTES_MAX)
        .header_read_timeout(None)
        .serve_connection(TokioIo::new(ObservedStream { stream: &mut *stream, activity }), service);
    let error = tokio::select! {
        biased;
        ended = connection.without_shutdown() => ended.err(),
        () = activity.timed_out() => return,
    };
    let rejection = error.filter(|error| error.is_parse() && !activity.has_received_request());
    let close = async {
        if let Some(error) = rejection {
            stream.write_all(&reject(describe_parse_error(&error)).into_final_message()).await?;
        }
        stream.shutdown().await?;
        // Drain the input. Closing a socket with unread bytes resets the connection, which can discard the
        // response.
        tokio::io::copy(stream, &mut tokio::io::sink()).await
    };
    // An error means that the client has disconnected.
    let _ = timeout(limits::CLOSE_TIMEOUT, close).await;
}

fn describe_parse_error(error: &hyper::Error) -> HttpError {
    if error.is_parse_too_large() {
        return Status::HEADERS_TOO_LARGE.with_message(format!(
            "request headers exceed {} bytes or are too many; send smaller headers",
            limits::HEAD_BYTES_MAX
        ));
    }
    Status::BAD_REQUEST.with_message(format!(
        "invalid HTTP request ({error}); percent-encode the URL; Kafka clients must use the Kafka port"
    ))
}

/// Records the progress of writes, and discards what hyper writes before the first valid request. That can only be its
/// automatic response to a parse error, which has no body and cannot be customized. [`serve`] sends one that explains
/// the error.
struct ObservedStream<'a> {
    stream: &'a mut dyn Stream,
    activity: &'a Activity,
}

impl AsyncRead for ObservedStream<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for ObservedStream<'_> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if !self.activity.has_received_request() {
            return Poll::Ready(Ok(slices.iter().map(|slice| slice.len()).sum()));
        }
        let written = Pin::new(&mut *self.stream).poll_write_vectored(context, slices);
        if matches!(written, Poll::Ready(Ok(1..))) {
            self.activity.record_write();
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.stream).poll_shutdown(context)
    }
}
