//! A scripted in-memory stream. It transfers a limited number of bytes per call and periodically returns
//! `Pending`.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::input::Input;

/// The maximum number of calls that one direction may need to transfer the client's bytes. The pace is raised
/// for large streams, because one input would otherwise take seconds.
const CALLS_MAX: usize = 1 << 15;

/// The pace of one direction of the stream.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pace {
    /// The maximum number of bytes per call.
    bytes: usize,
    /// The number of ready calls between two that return `Pending`; 0 means always ready.
    pending_every: u32,
    calls: u32,
}

impl Pace {
    /// Reads a pace from two bytes. Two zero bytes mean unlimited speed.
    pub(super) fn from_input(input: &mut Input<'_>) -> Pace {
        let bytes = match input.byte() {
            0 => usize::MAX,
            // The range from one byte to a few kilobytes covers the buffer boundaries.
            few @ 1..=127 => usize::from(few),
            many => usize::from(many - 127) * 41,
        };
        Pace { bytes, pending_every: u32::from(input.byte() % 8), calls: 0 }
    }

    /// Returns this pace, raised if necessary to transfer `stream_bytes` within `CALLS_MAX` calls.
    fn fast_enough_for(self, stream_bytes: usize) -> Pace {
        Pace { bytes: self.bytes.max(stream_bytes.div_ceil(CALLS_MAX)), ..self }
    }

    /// Counts a call and returns whether it should return `Pending`. If so, the task is woken immediately.
    fn should_yield(&mut self, context: &Context<'_>) -> bool {
        self.calls += 1;
        let is_pending = self.pending_every > 0 && self.calls.is_multiple_of(self.pending_every + 1);
        if is_pending {
            context.waker().wake_by_ref();
        }
        is_pending
    }
}

/// The server's end of a connection to a scripted client, which sends its bytes, waits for the responses and
/// then disconnects.
pub(super) struct ScriptedStream<'a> {
    unsent: &'a [u8],
    /// The number of response bytes after which the client disconnects; `None` if it never does.
    disconnect_after: Option<usize>,
    written: Rc<RefCell<Vec<u8>>>,
    reading: Pace,
    writing: Pace,
    reader: Option<Waker>,
}

impl<'a> ScriptedStream<'a> {
    /// Creates a stream whose client sends `bytes`.
    pub(super) fn new(
        bytes: &'a [u8],
        disconnect_after: Option<usize>,
        reading: Pace,
        writing: Pace,
    ) -> ScriptedStream<'a> {
        let [reading, writing] = [reading, writing].map(|pace| pace.fast_enough_for(bytes.len()));
        ScriptedStream {
            unsent: bytes,
            disconnect_after,
            written: Rc::default(),
            reading,
            writing,
            reader: None,
        }
    }

    /// Returns a handle to the bytes that the server has written. It remains valid after the stream is
    /// dropped.
    pub(super) fn written(&self) -> Rc<RefCell<Vec<u8>>> {
        Rc::clone(&self.written)
    }
}

impl AsyncRead for ScriptedStream<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.reading.should_yield(context) {
            return Poll::Pending;
        }
        if self.unsent.is_empty() {
            if self.disconnect_after.is_some_and(|bytes| self.written.borrow().len() >= bytes) {
                return Poll::Ready(Ok(()));
            }
            self.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        let count = self.reading.bytes.min(buffer.remaining()).min(self.unsent.len());
        let (now, later) = self.unsent.split_at(count);
        buffer.put_slice(now);
        self.unsent = later;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ScriptedStream<'_> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.writing.should_yield(context) {
            return Poll::Pending;
        }
        let count = self.writing.bytes.min(bytes.len());
        self.written.borrow_mut().extend_from_slice(&bytes[..count]);
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
        Poll::Ready(Ok(count))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
