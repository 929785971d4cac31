//! A plaintext or TLS connection between two nodes. A TLS stream may buffer written bytes until it is
//! flushed.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::SystemTime;

use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;

use crate::tls::ChainExpiry;
use crate::tls::read_ahead::ReadAhead;

trait Duplex: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> Duplex for T {}

#[derive(Debug)]
pub(super) enum PeerStream {
    Plain(TcpStream),
    Tls(Box<TlsStream<ReadAhead<TcpStream>>>, ChainExpiry),
}

impl PeerStream {
    pub(super) fn tls(stream: TlsStream<ReadAhead<TcpStream>>, handshake_began: SystemTime) -> PeerStream {
        let expiry = ChainExpiry::of(stream.get_ref().1.peer_certificates(), handshake_began);
        PeerStream::Tls(Box::new(stream), expiry)
    }

    /// Returns when the connection must end because of the peer's certificates.
    pub(super) fn expiry(&self) -> ChainExpiry {
        match self {
            PeerStream::Plain(_) => ChainExpiry::default(),
            PeerStream::Tls(_, expiry) => *expiry,
        }
    }

    /// Returns the underlying TCP socket, for setting socket options.
    pub(super) fn socket(&self) -> &TcpStream {
        match self {
            PeerStream::Plain(socket) => socket,
            PeerStream::Tls(stream, _) => &stream.get_ref().0.socket,
        }
    }

    /// Registers the socket with the calling thread's runtime. The runtime that opened it would otherwise continue to
    /// receive its events.
    pub(super) fn move_to_current_runtime(&mut self) -> io::Result<()> {
        let socket = match self {
            PeerStream::Plain(socket) => socket,
            PeerStream::Tls(stream, _) => &mut stream.get_mut().0.socket,
        };
        // A TLS stream cannot be rebuilt around another socket, so the socket is replaced with a duplicate.
        let duplicate = SockRef::from(&*socket).try_clone()?;
        duplicate.set_nonblocking(true)?;
        *socket = TcpStream::from_std(duplicate.into())?;
        Ok(())
    }

    fn inner(self: Pin<&mut Self>) -> Pin<&mut dyn Duplex> {
        match self.get_mut() {
            PeerStream::Plain(socket) => Pin::new(socket),
            PeerStream::Tls(stream, _) => Pin::new(stream),
        }
    }
}

impl AsyncRead for PeerStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.inner().poll_read(context, buffer)
    }
}

impl AsyncWrite for PeerStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.inner().poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.inner().poll_write_vectored(context, slices)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner().poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner().poll_shutdown(context)
    }
}

/// Writes `bytes` and flushes the stream, so that a TLS stream does not hold back data that the other side is
/// waiting for.
pub(super) async fn write_and_flush(stream: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}
