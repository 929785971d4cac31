//! Reports the node's status to systemd with the `sd_notify` protocol, which sends one datagram to the socket
//! in `NOTIFY_SOCKET`.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// The node is listening. A unit with `Type=notify` waits for this message.
///
/// It is sent before the peers are reachable, because otherwise a cluster whose nodes are started one after
/// another could never start.
pub(crate) const LISTENING: &str = "READY=1\nSTATUS=listening, not ready yet";
/// The node belongs to a cluster that has a controller.
pub(crate) const READY: &str = "STATUS=ready";
/// A graceful shutdown has begun.
pub(crate) const STOPPING: &str = "STOPPING=1\nSTATUS=stopping";

/// Sends a status message. Does nothing if `NOTIFY_SOCKET` is unset or empty.
pub(crate) fn notify_service_manager(state: &str) {
    if let Some(socket) = std::env::var_os("NOTIFY_SOCKET").filter(|socket| !socket.is_empty())
        && let Err(error) = send(&socket, state)
    {
        tracing::warn!("cannot notify the service manager at {}: {error}", socket.display());
    }
}

fn send(socket: &OsStr, state: &str) -> io::Result<()> {
    UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &parse_socket_address(socket)?)?;
    Ok(())
}

/// Parses the socket address. On Linux, a leading `@` denotes an abstract socket, which has no file system
/// path.
fn parse_socket_address(socket: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = socket.as_bytes().strip_prefix(b"@") {
        return <SocketAddr as std::os::linux::net::SocketAddrExt>::from_abstract_name(name);
    }
    SocketAddr::from_pathname(socket)
}
