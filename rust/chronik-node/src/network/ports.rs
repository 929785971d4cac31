//! Listening sockets. They are bound before anything else starts, and stay reserved while a node is down.
//!
//! The port of a killed node must refuse connections, like that of a dead process, and must still be
//! available when the node restarts. A socket that is bound but not listening does both.

use std::io;
use std::net::{Shutdown, SocketAddr, ToSocketAddrs};

use socket2::{Domain, Protocol, SockRef, Socket, Type};
use tokio::net::{TcpListener, TcpStream};

use crate::system::fork::PortClaim;
use crate::{limits, platform};

/// A port that is bound on one or more IP addresses but is not listening yet.
pub(crate) struct BoundPort {
    sockets: Vec<(Socket, PortClaim)>,
    address: SocketAddr,
}

/// A socket that listens for connections on one address.
pub(crate) struct ListeningPort {
    listener: TcpListener,
    _claim: PortClaim,
}

impl ListeningPort {
    /// Waits for the next connection.
    pub(crate) async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        self.listener.accept().await
    }
}

impl Drop for ListeningPort {
    /// Shuts the socket down before closing it. A recently forked child may still hold a copy of the
    /// descriptor, which would otherwise keep the port in use.
    fn drop(&mut self) {
        // On systems where this fails, the port is freed as soon as the child runs and closes its copy.
        let _ = SockRef::from(&self.listener).shutdown(Shutdown::Both);
    }
}

impl BoundPort {
    /// Binds `host:port`, where port 0 lets the operating system choose. A host name is bound on every local
    /// address that it resolves to, so that clients can connect whichever address they try first.
    pub(crate) fn bind(host: &str, port: u16) -> io::Result<BoundPort> {
        let mut addresses: Vec<SocketAddr> = Vec::new();
        for address in (host, port).to_socket_addrs()? {
            if addresses.len() < limits::LISTEN_ADDRESSES_MAX && !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        BoundPort::bind_all(&addresses)
    }

    /// Binds exactly this address.
    pub(crate) fn bind_address(address: SocketAddr) -> io::Result<BoundPort> {
        let bound = bind(address)?;
        let address = bound.1.address();
        Ok(BoundPort { sockets: vec![bound], address })
    }

    /// Binds one port on those of `addresses` that are local to this machine.
    fn bind_all(addresses: &[SocketAddr]) -> io::Result<BoundPort> {
        let mut attempt = 1;
        loop {
            match try_bind_all(addresses) {
                // The ephemeral port chosen for the first address is in use on another one. Retry with a new
                // port.
                Err(error)
                    if is_address_in_use(&error)
                        && is_ephemeral(addresses)
                        && attempt < limits::PORT_BIND_ATTEMPTS_MAX =>
                {
                    attempt += 1;
                }
                bound => return bound,
            }
        }
    }

    /// Returns the first bound address, with the actual port number.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Binds `host:port` on the first local address that the host resolves to.
    pub(crate) fn bind_first(host: &str, port: u16) -> io::Result<BoundPort> {
        let mut failure = io::Error::from(io::ErrorKind::AddrNotAvailable);
        for address in (host, port).to_socket_addrs()? {
            match BoundPort::bind_address(address) {
                Err(error) if !is_address_in_use(&error) => failure = error,
                bound => return bound,
            }
        }
        Err(failure)
    }

    /// Starts listening, and returns one listener per bound address.
    pub(crate) fn listen(self) -> io::Result<Vec<ListeningPort>> {
        let listen = |(socket, claim): (Socket, PortClaim)| {
            socket.listen(limits::ACCEPT_BACKLOG)?;
            socket.set_nonblocking(true)?;
            Ok(ListeningPort { listener: TcpListener::from_std(socket.into())?, _claim: claim })
        };
        self.sockets.into_iter().map(listen).collect()
    }
}

fn try_bind_all(addresses: &[SocketAddr]) -> io::Result<BoundPort> {
    let mut bound: Option<BoundPort> = None;
    let mut failure = io::Error::from(io::ErrorKind::AddrNotAvailable);
    for address in addresses {
        let mut address = *address;
        address.set_port(bound.as_ref().map_or(address.port(), |bound| bound.address.port()));
        match bind(address) {
            Ok((socket, claim)) => {
                let address = claim.address();
                let bound = bound.get_or_insert(BoundPort { sockets: Vec::new(), address });
                bound.sockets.push((socket, claim));
            }
            // Fail rather than bind partially: clients of this host name could otherwise reach another
            // process.
            Err(error) if is_address_in_use(&error) => return Err(error),
            // Skip an unusable address. A name can resolve to IPv6 addresses on a machine without IPv6.
            Err(error) => failure = error,
        }
    }
    bound.ok_or(failure)
}

fn bind(address: SocketAddr) -> io::Result<(Socket, PortClaim)> {
    // Create the socket inside `PortClaim::bind`, whose lock blocks forks. A child forked before the port is
    // claimed would not know that it must close its copy of the socket.
    PortClaim::bind(|| {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
        platform::bind_listener(&socket, address)?;
        let bound = socket.local_addr()?.as_socket();
        Ok((socket, bound.ok_or_else(|| io::Error::from(io::ErrorKind::AddrNotAvailable))?))
    })
}

fn is_address_in_use(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::AddrInUse
}

/// Whether the operating system chooses the port (port 0).
fn is_ephemeral(addresses: &[SocketAddr]) -> bool {
    addresses.iter().all(|address| address.port() == 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpStream;

    #[test]
    fn bound_port_refuses_connections_until_it_listens() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let first = BoundPort::bind("127.0.0.1", 0).unwrap();
            let address = first.address();
            let error = TcpStream::connect(address).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
            let listener = first.listen().unwrap().pop().unwrap();
            let client = TcpStream::connect(address).unwrap();
            let (accepted, _) = listener.accept().await.unwrap();
            drop(accepted);
            drop(listener);
            let again = BoundPort::bind_address(address).unwrap();
            assert!(TcpStream::connect(address).is_err());
            drop(client);
            drop(again.listen().unwrap());
        });
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn dropped_port_is_free_despite_a_duplicated_descriptor() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let port = BoundPort::bind("127.0.0.1", 0).unwrap().listen().unwrap().pop().unwrap();
            let address = port.listener.local_addr().unwrap();
            let copy = SockRef::from(&port.listener).try_clone().unwrap();
            drop(port);
            drop(BoundPort::bind_address(address).unwrap().listen().unwrap());
            drop(copy);
        });
    }

    #[test]
    fn host_name_is_bound_on_all_of_its_local_addresses() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            // The first address is reserved for documentation (RFC 5737), so no machine has it.
            let name = ["192.0.2.1:0", "127.0.0.1:0", "127.0.0.2:0"].map(|address| address.parse().unwrap());
            let bound = BoundPort::bind_all(&name).unwrap();
            let port = bound.address().port();
            assert_eq!(bound.address(), SocketAddr::from(([127, 0, 0, 1], port)));
            let listeners = bound.listen().unwrap();
            for (listener, last) in listeners.iter().zip([1, 2]) {
                let client = TcpStream::connect(SocketAddr::from(([127, 0, 0, last], port))).unwrap();
                assert_eq!(listener.accept().await.unwrap().1, client.local_addr().unwrap());
            }
            assert_eq!(listeners.len(), 2);
            // If the port is in use on one of the addresses, the whole bind fails.
            let taken = [3, 2].map(|last| SocketAddr::from(([127, 0, 0, last], port)));
            let error_kind = BoundPort::bind_all(&taken).err().map(|error| error.kind());
            assert_eq!(error_kind, Some(io::ErrorKind::AddrInUse));
            let unavailable = BoundPort::bind_all(&name[..1]).err().map(|error| error.kind());
            assert_eq!(unavailable, Some(io::ErrorKind::AddrNotAvailable));
        });
    }
}
