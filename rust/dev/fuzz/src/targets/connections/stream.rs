//! A stream that follows a script: it gives and takes so many bytes at a time, and is not ready every so often.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::input::Input;

/// Most turns that a direction takes for what a client sends: a large stream goes no slower, or one input takes
/// seconds.
const CALLS_MAX: usize = 1 << 15;

/// How one direction moves.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pace {
    /// Most bytes at a time.
    bytes: usize,
    /// Not ready once after every so many times; 0 is always ready.
    pending_every: u32,
    calls: u32,
}

impl Pace {
    /// A pace from two bytes: 0 is as fast as it goes.
    pub(super) fn from_input(input: &mut Input<'_>) -> Pace {
        let bytes = match input.byte() {
            0 => usize::MAX,
            // From single bytes to a few kilobytes: the buffers' edges are in between.
            few @ 1..=127 => usize::from(few),
            many => usize::from(many - 127) * 41,
        };
        Pace { bytes, pending_every: u32::from(input.byte() % 8), calls: 0 }
    }

    /// This pace, but fast enough for so many bytes.
    fn at_least_for(self, stream_bytes: usize) -> Pace {
        Pace { bytes: self.bytes.max(stream_bytes.div_ceil(CALLS_MAX)), ..self }
    }

    /// Whether it rests now; it is woken at once.
    fn should_yield(&mut self, context: &Context<'_>) -> bool {
        self.calls += 1;
        let is_pending = self.pending_every > 0 && self.calls.is_multiple_of(self.pending_every + 1);
        if is_pending {
            context.waker().wake_by_ref();
        }
        is_pending
    }
}

/// The client's side: sends its bytes, then waits for answers, then hangs up.
pub(super) struct ScriptedStream<'a> {
    unsent: &'a [u8],
    /// Bytes of answers after which it hangs up; `None`: it never does.
    disconnect_after: Option<usize>,
    written: Rc<RefCell<Vec<u8>>>,
    reading: Pace,
    writing: Pace,
    reader: Option<Waker>,
}

impl<'a> ScriptedStream<'a> {
    /// A client that sends `bytes`.
    pub(super) fn new(
        bytes: &'a [u8],
        disconnect_after: Option<usize>,
        reading: Pace,
        writing: Pace,
    ) -> ScriptedStream<'a> {
        let [reading, writing] = [reading, writing].map(|pace| pace.at_least_for(bytes.len()));
        ScriptedStream {
            unsent: bytes,
            disconnect_after,
            written: Rc::default(),
            reading,
            writing,
            reader: None,
        }
    }

    /// What the other side has written; stays when the stream is gone.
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
