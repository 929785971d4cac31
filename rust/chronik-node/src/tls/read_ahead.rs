//! The socket below a TLS stream.
//!
//! rustls reads 4 KiB at a time, so system calls would take a quarter of the CPU time of a large request. This wrapper
//! reads ahead while data keeps arriving. Unlike `BufReader`, it has no buffer while the connection is idle.

use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

use crate::limits::TLS_READ_AHEAD_BYTES;

#[derive(Debug)]
pub(crate) struct ReadAhead<S> {
    pub(crate) socket: S,
    buffer: BytesMut,
    /// Whether a read has filled the caller's buffer since the socket was last empty.
    expects_more: bool,
}

impl<S> ReadAhead<S> {
    pub(crate) fn new(socket: S) -> ReadAhead<S> {
        ReadAhead { socket, buffer: BytesMut::new(), expects_more: false }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ReadAhead<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        target: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let ReadAhead { socket, buffer, expects_more } = self.get_mut();
        if !*expects_more {
            ready!(Pin::new(socket).poll_read(context, target))?;
            *expects_more = target.remaining() == 0;
            return Poll::Ready(Ok(()));
        }
        if buffer.is_empty() {
            buffer.reserve(TLS_READ_AHEAD_BYTES);
            if pin!(socket.read_buf(buffer)).poll(context)?.is_pending() {
                (*buffer, *expects_more) = (BytesMut::new(), false);
                return Poll::Pending;
            }
        }
        let count = buffer.len().min(target.remaining());
        target.put_slice(&buffer[..count]);
        buffer.advance(count);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ReadAhead<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().socket).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().socket).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use tokio::io::{AsyncWriteExt, DuplexStream, duplex};

    use super::*;

    fn poll_once<T>(future: impl Future<Output = io::Result<T>>) -> Poll<T> {
        pin!(future).poll(&mut Context::from_waker(Waker::noop())).map(Result::unwrap)
    }

    /// Reads as rustls does until the socket is empty. Returns the bytes, and the most that were read ahead.
    fn drain(stream: &mut ReadAhead<DuplexStream>) -> (Vec<u8>, usize) {
        let (mut received, mut ahead_bytes, mut chunk) = (Vec::new(), 0, [0; 4_096]);
        while let Poll::Ready(count @ 1..) = poll_once(stream.read(&mut chunk)) {
            received.extend_from_slice(&chunk[..count]);
            ahead_bytes = ahead_bytes.max(stream.buffer.len());
        }
        (received, ahead_bytes)
    }

    #[test]
    fn only_large_messages_are_read_ahead_and_an_idle_socket_has_no_buffer() {
        let (mut client, socket) = duplex(1 << 20);
        let mut stream = ReadAhead::new(socket);
        for (size, ahead_bytes) in [(100, 0), (200_000, TLS_READ_AHEAD_BYTES - 4_096), (4_096, 0), (100, 0)] {
            let sent: Vec<u8> = (0..size).map(|at| (at % 251) as u8).collect();
            assert!(poll_once(client.write_all(&sent)).is_ready());
            assert_eq!(drain(&mut stream), (sent, ahead_bytes));
            assert_eq!(stream.buffer.capacity(), 0);
        }
    }

    #[test]
    fn the_end_of_the_stream_follows_the_bytes_that_were_read_ahead() {
        let (mut client, socket) = duplex(1 << 20);
        assert!(poll_once(client.write_all(&[7; 10_000])).is_ready());
        drop(client);
        let mut stream = ReadAhead::new(socket);
        assert_eq!(drain(&mut stream).0, [7; 10_000]);
        assert_eq!(poll_once(stream.read(&mut [0; 1])), Poll::Ready(0));
    }
}
