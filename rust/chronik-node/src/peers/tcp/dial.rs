//! Opens a connection to a peer address, which may contain a host name.
//!
//! The name is resolved again for every attempt, because a node that moves usually keeps its name. The
//! resolved addresses are tried in order until a handshake succeeds.

use std::io;
use std::mem::DropGuard;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::PeerSecurity;
use super::handshake::{Handshake, HandshakeError};
use super::stream::PeerStream;
use crate::{limits, platform};

/// Connects to `address`, authenticates and exchanges handshakes. Returns the stream and the remote node's
/// handshake.
pub(super) async fn dial(
    address: &str,
    own: &Handshake,
    security: &PeerSecurity,
) -> Result<(PeerStream, Handshake), HandshakeError> {
    let unresolved = |source| HandshakeError::Unresolved { address: address.to_owned(), source };
    dial_any(address, resolve(address).await.map_err(unresolved)?, own, security).await
}

async fn dial_any(
    address: &str,
    socket_addresses: impl IntoIterator<Item = SocketAddr>,
    own: &Handshake,
    security: &PeerSecurity,
) -> Result<(PeerStream, Handshake), HandshakeError> {
    let mut failure = HandshakeError::from(io::Error::from(io::ErrorKind::AddrNotAvailable));
    for socket_address in socket_addresses.into_iter().take(limits::PEER_ADDRESSES_MAX) {
        match connect_and_handshake(address, socket_address, own, security).await {
            Err(error) => failure = failure.or_more_specific(error),
            connected => return connected,
        }
    }
    Err(failure)
}

async fn connect_and_handshake(
    address: &str,
    socket_address: SocketAddr,
    own: &Handshake,
    security: &PeerSecurity,
) -> Result<(PeerStream, Handshake), HandshakeError> {
    let mut stream = open_stream(address, socket_address, security).await?;
    if let Some(secret) = &security.secret {
        let proved = timeout(limits::PEER_HANDSHAKE_TIMEOUT, secret.authenticate_as_dialer(&mut stream))
            .await
            .map_err(timeout_error)?;
        match proved {
            // A node that has no secret yet closes the connection when it receives the challenge. Reconnect
            // and skip the proof.
            Err(HandshakeError::Socket(_)) if !secret.is_required => {
                stream = open_stream(address, socket_address, security).await?
            }
            // The listener may be replacing its secret, and have proved the previous one.
            Err(HandshakeError::BadSecret) => {
                stream = open_stream(address, socket_address, security).await?;
                timeout(limits::PEER_HANDSHAKE_TIMEOUT, secret.authenticate_with_current_secret(&mut stream))
                    .await
                    .map_err(timeout_error)??;
            }
            proved => proved?,
        }
    }
    let exchange = async {
        own.send(&mut stream).await?;
        let theirs = Handshake::receive(&mut stream).await?;
        own.validate(&theirs)?;
        Ok::<_, HandshakeError>(theirs)
    };
    let theirs = timeout(limits::PEER_HANDSHAKE_TIMEOUT, exchange).await.map_err(timeout_error)??;
    Ok((stream, theirs))
}

async fn open_stream(
    address: &str,
    socket_address: SocketAddr,
    security: &PeerSecurity,
) -> Result<PeerStream, HandshakeError> {
    if let Some(tls) = &security.tls {
        let handshake = tls.connect(address, connect_tcp(socket_address).await?);
        match timeout(limits::PEER_HANDSHAKE_TIMEOUT, handshake).await.map_err(timeout_error)? {
            // A node that has no certificate yet closes the connection on a TLS handshake. Fall back to
            // plaintext.
            Err(HandshakeError::Socket(_)) if !tls.is_required => {}
            opened => return opened,
        }
    }
    Ok(PeerStream::Plain(connect_tcp(socket_address).await?))
}

fn timeout_error(_: tokio::time::error::Elapsed) -> io::Error {
    io::Error::from(io::ErrorKind::TimedOut)
}

async fn connect_tcp(socket_address: SocketAddr) -> io::Result<TcpStream> {
    let stream = timeout(limits::PEER_CONNECT_TIMEOUT, platform::connect(socket_address))
        .await
        .map_err(timeout_error)??;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Enables TCP keepalive, and makes the kernel close the connection if sent bytes stay unacknowledged for
/// `limit` (`TCP_USER_TIMEOUT`) instead of the default of about 15 minutes. On systems without that option,
/// the write and inactivity timeouts detect a dead peer.
pub(super) fn set_dead_peer_timeout(stream: &TcpStream, limit: Duration) {
    // The keepalive time has a resolution of one second.
    let probes = TcpKeepalive::new().with_time(limit.max(Duration::from_secs(1)));
    if let Err(error) = SockRef::from(stream).set_tcp_keepalive(&probes) {
        tracing::debug!(%error, "cannot enable TCP keepalive on a peer connection");
    }
    if let Err(error) = platform::set_unacknowledged_timeout(&SockRef::from(stream), limit) {
        tracing::debug!(%error, "cannot set TCP_USER_TIMEOUT on a peer connection");
    }
}

/// Limits the unsent bytes in the kernel's send buffer (`TCP_NOTSENT_LOWAT`), because urgent messages cannot
/// overtake bytes that are already there.
pub(super) fn limit_unsent_bytes(stream: &TcpStream) {
    if let Err(error) = platform::set_unsent_bytes_limit(
        &SockRef::from(stream),
        chronik_transport::limits::PEER_WRITE_BYTES as u32,
    ) {
        tracing::debug!(%error, "cannot set TCP_NOTSENT_LOWAT on a peer connection");
    }
}

static LOOKUPS_IN_FLIGHT: AtomicUsize = AtomicUsize::new(0);

/// Resolves `host:port` to socket addresses.
///
/// A DNS lookup can take half a minute, and must block neither the calling thread nor the shutdown of its
/// runtime. It therefore runs on a detached thread.
async fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(socket_address) = address.parse() {
        return Ok(vec![socket_address]);
    }
    let earlier_lookups = LOOKUPS_IN_FLIGHT.fetch_add(1, Ordering::Relaxed);
    let permit = DropGuard::new((), |()| _ = LOOKUPS_IN_FLIGHT.fetch_sub(1, Ordering::Relaxed));
    if earlier_lookups >= limits::DNS_LOOKUPS_MAX {
        return Err(io::Error::other("too many DNS lookups are in flight; check the DNS server"));
    }
    let name = address.to_owned();
    let (sender, found) = oneshot::channel();
    std::thread::Builder::new().name("chronik-names".to_owned()).spawn(move || {
        let socket_addresses = name.to_socket_addrs().map(Iterator::collect);
        drop(permit);
        // The caller may have timed out already.
        let _ = sender.send(socket_addresses);
    })?;
    let found = timeout(limits::DNS_LOOKUP_TIMEOUT, found).await;
    let found = found.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "DNS lookup timed out"))?;
    found.unwrap_or_else(|_| Err(io::Error::other("DNS lookup ended without a result")))
}

#[cfg(test)]
mod tests {
    use super::*;

    use socket2::{Domain, Socket, Type};
    use tokio::net::TcpListener;

    use super::super::testing::{PEER, TEST_TIMEOUT, accept_as_peer, peer_handshake, run};

    fn own_handshake() -> Handshake {
        Handshake { from: super::super::testing::LOCAL_NODE, to: PEER, ..peer_handshake(1) }
    }

    /// Returns a socket that never completes new connections, because its accept queue is full, and the
    /// connections that fill the queue.
    async fn black_hole() -> (Socket, Vec<TcpStream>) {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        socket.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
        // macOS replaces a backlog of 0 with its default.
        socket.listen(1).unwrap();
        let address = socket.local_addr().unwrap().as_socket().unwrap();
        let mut queued = Vec::new();
        for _ in 0..16 {
            match timeout(Duration::from_millis(100), TcpStream::connect(address)).await {
                Ok(Ok(stream)) => queued.push(stream),
                _ => break,
            }
        }
        (socket, queued)
    }

    static UNSECURED: PeerSecurity = PeerSecurity { secret: None, tls: None };

    #[test]
    fn every_resolved_address_is_tried() {
        run(async {
            let (hole, _queued) = black_hole().await;
            let hole = hole.local_addr().unwrap().as_socket().unwrap();
            let closing_listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let peer_listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let closed_port = "127.0.0.1:1".parse().unwrap();
            let socket_addresses = [
                closed_port,
                hole,
                closing_listener.local_addr().unwrap(),
                peer_listener.local_addr().unwrap(),
            ];
            let accept_and_close = async { drop(closing_listener.accept().await.unwrap()) };
            let own = own_handshake();
            let (dialed, (), _accepted) = tokio::join!(
                dial_any("", socket_addresses, &own, &UNSECURED),
                accept_and_close,
                accept_as_peer(&peer_listener, 5)
            );
            let (stream, theirs) = dialed.unwrap();
            assert_eq!((stream.socket().peer_addr().unwrap(), theirs.from), (socket_addresses[3], PEER));
            // A handshake error is reported in preference to a socket error.
            let foreign = async {
                let (mut stream, _) = peer_listener.accept().await.unwrap();
                Handshake { cluster_key: 8, ..peer_handshake(5) }.send(&mut stream).await.unwrap();
                stream
            };
            let (result, _stream) =
                tokio::join!(dial_any("", [socket_addresses[3], closed_port], &own, &UNSECURED), foreign);
            assert!(matches!(result, Err(HandshakeError::ForeignCluster { .. })), "{result:?}");
        });
    }

    #[test]
    fn dual_stack_name_reaches_an_ipv4_or_ipv6_only_listener() {
        run(async {
            for bound in ["127.0.0.1:0", "[::1]:0"] {
                // The machine may not have IPv6.
                let Ok(peer_listener) = TcpListener::bind(bound).await else { continue };
                let address = peer_listener.local_addr().unwrap();
                let name = format!("localhost:{}", address.port());
                if !resolve(&name).await.unwrap().contains(&address) {
                    continue;
                }
                let own = own_handshake();
                let (dialed, _accepted) =
                    tokio::join!(dial(&name, &own, &UNSECURED), accept_as_peer(&peer_listener, 5));
                assert_eq!(dialed.unwrap().0.socket().peer_addr().unwrap(), address);
            }
        });
    }

    #[test]
    fn resolving_a_malformed_address_fails() {
        run(async {
            let found = timeout(TEST_TIMEOUT, resolve("no port")).await.unwrap();
            assert_eq!(found.unwrap_err().kind(), io::ErrorKind::InvalidInput);
        });
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn dead_peer_timeout_sets_keepalive_and_user_timeout() {
        run(async {
            let peer_listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let stream = TcpStream::connect(peer_listener.local_addr().unwrap()).await.unwrap();
            let limit = Duration::from_secs(3);
            set_dead_peer_timeout(&stream, limit);
            let socket = SockRef::from(&stream);
            assert_eq!(socket.tcp_user_timeout().unwrap(), Some(limit));
            assert_eq!((socket.keepalive().unwrap(), socket.tcp_keepalive_time().unwrap()), (true, limit));
        });
    }
}
