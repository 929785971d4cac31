//! The write half of a connection, which sends responses and peer messages as length-prefixed frames.
//!
//! A frame consists of small encoded chunks and slices of the log. All queued frames are written together.
//! Adjacent small chunks are copied into one buffer, because that is cheaper than the kernel's cost per slice
//! of a vectored write. Large chunks are not copied.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use chronik_wire::limits::ZERO_COPY_MIN_BYTES;
use tokio::io::AsyncWrite;

use crate::limits;

/// Buffers outgoing frames until the socket accepts them.
#[derive(Debug, Default)]
pub struct FrameWriter {
    chunks: VecDeque<Bytes>,
    /// The coalesced small chunks that follow the last element of `chunks`.
    tail: BytesMut,
    /// Whether the allocation behind `tail` may be larger than an idle connection should keep. If so, it is
    /// freed once it has been written.
    has_grown: bool,
    bytes: usize,
}

impl FrameWriter {
    /// Queues a frame, given as a list of chunks, and prepends its length prefix.
    pub fn push(&mut self, frame: Vec<Bytes>) {
        self.begin_frame(frame, 0);
    }

    /// Queues the first chunks of a frame that has `remaining_bytes` more.
    pub fn begin_frame(&mut self, chunks: Vec<Bytes>, remaining_bytes: usize) {
        let length = chunks.iter().map(Bytes::len).sum::<usize>() + remaining_bytes;
        // Frames are far smaller than 2 GiB: the broker bounds fetch responses, and other responses are
        // bounded by their request.
        let prefix = u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes();
        self.tail.put_slice(&prefix);
        self.bytes += prefix.len();
        self.continue_frame(chunks);
    }

    /// Queues further chunks of the last frame.
    pub fn continue_frame(&mut self, chunks: Vec<Bytes>) {
        for chunk in chunks {
            self.bytes += chunk.len();
            if chunk.len() < ZERO_COPY_MIN_BYTES {
                self.tail.put_slice(&chunk);
            } else {
                self.has_grown = true;
                let tail = self.tail.split().freeze();
                self.chunks.extend([tail, chunk].into_iter().filter(|chunk| !chunk.is_empty()));
            }
        }
        self.has_grown |= self.tail.capacity() > limits::WRITE_BUFFER_BYTES_KEPT;
    }

    /// Returns the number of bytes that have not been written to the socket yet.
    pub fn pending_bytes(&self) -> usize {
        self.bytes
    }

    /// Writes to `stream` once and returns the number of bytes written, which is 0 only if nothing is
    /// pending.
    pub fn poll_write(
        &mut self,
        context: &mut Context<'_>,
        stream: &mut (impl AsyncWrite + Unpin),
    ) -> Poll<io::Result<usize>> {
        if self.bytes == 0 {
            return Poll::Ready(Ok(0));
        }
        let written = if self.chunks.is_empty() {
            ready!(Pin::new(stream).poll_write(context, &self.tail))?
        } else {
            let mut slices = [IoSlice::new(&[]); limits::WRITE_CHUNKS_MAX];
            let chunks = self.chunks.iter().map(|chunk| &chunk[..]).chain([&self.tail[..]]);
            let (mut count, mut remaining) = (0, limits::CONNECTION_BYTES_PER_TURN);
            for (slice, chunk) in slices.iter_mut().zip(chunks) {
                *slice = IoSlice::new(&chunk[..chunk.len().min(remaining)]);
                count += 1;
                remaining -= slice.len();
                if remaining == 0 {
                    break;
                }
            }
            ready!(Pin::new(stream).poll_write_vectored(context, &slices[..count]))?
        };
        if written == 0 {
            return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
        }
        self.consume(written);
        Poll::Ready(Ok(written))
    }

    fn consume(&mut self, mut written: usize) {
        self.bytes -= written;
        while let Some(chunk) = self.chunks.front_mut() {
            if chunk.len() > written {
                chunk.advance(written);
                return;
            }
            written -= chunk.len();
            self.chunks.pop_front();
        }
        if written < self.tail.len() {
            self.tail.advance(written);
        } else if std::mem::take(&mut self.has_grown) {
            self.tail = BytesMut::new();
        } else {
            self.tail.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use tokio::io::{AsyncReadExt, duplex};

    #[test]
    fn small_responses_are_coalesced_and_a_grown_buffer_is_freed() {
        let mut output = FrameWriter::default();
        let mut context = Context::from_waker(std::task::Waker::noop());
        for (responses, is_kept) in [(1, true), (1_000, false)] {
            (0..responses)
                .for_each(|_| output.push(vec![Bytes::from_static(b"a"), Bytes::from_static(b"b")]));
            assert!(output.chunks.is_empty());
            let mut sent = Vec::new();
            assert!(output.poll_write(&mut context, &mut sent).is_ready());
            assert_eq!(sent, b"\0\0\0\x02ab".repeat(responses));
            assert_eq!((output.pending_bytes(), output.tail.capacity() > 0), (0, is_kept));
        }
    }

    #[test]
    fn responses_arrive_intact_and_in_order_despite_partial_writes() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(async {
            let (mut near, mut far) = duplex(97);
            let mut output = FrameWriter::default();
            let mut expected = Vec::new();
            for size in [0_usize, 5, 1_000, 3, 2_000, 600, 400] {
                let body = vec![size as u8; size];
                expected.extend_from_slice(&(size as u32 + 2).to_be_bytes());
                expected.extend_from_slice(b"ab");
                expected.extend_from_slice(&body);
                output.push(vec![Bytes::from_static(b"ab"), Bytes::new(), Bytes::from(body)]);
            }
            let total = output.pending_bytes();
            assert_eq!(total, expected.len());
            let write = async {
                while output.pending_bytes() > 0 {
                    poll_fn(|context| output.poll_write(context, &mut near)).await.unwrap();
                }
            };
            let mut received = vec![0; total];
            let (_, read) = tokio::join!(write, far.read_exact(&mut received));
            read.unwrap();
            assert_eq!(received, expected);
        });
    }
}
