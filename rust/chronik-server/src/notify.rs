//! Reports the node's status to systemd with the `sd_notify` protocol, which sends one datagram to the socket
//! in `NOTIFY_SOCKET`.

use crate::platform::send_notification;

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
        && let Err(error) = send_notification(&socket, state)
    {
        tracing::warn!("cannot notify the service manager at {}: {error}", socket.display());
    }
}
