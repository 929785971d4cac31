//! The accept loop of a node's Kafka listeners. It applies the connection limits and distributes the accepted
//! connections over the shards, round robin.

use std::io;
use std::mem::DropGuard;
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use chronik_broker::Connection;
use chronik_metadata::ConnectionSettings;
use chronik_transport::connection::{BrokerService, DisconnectReason, PerConnectionLimits};
use chronik_wire::types::NodeId;
use socket2::SockRef;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::client_security::{ListenerSecurity, TlsError};
use crate::network::admission::{ConnectionLimiter, ConnectionPermit};
use crate::network::connection;
use crate::network::kafka_listeners::ListenerKind;
use crate::network::open_connections::Registration;
use crate::network::ports::ListeningPort;
use crate::shard::hosted::HostedNode;
use crate::shard::{Shard, ShardEvent};
use crate::{limits, platform};

static NEXT_CONNECTION_ID: AtomicU64 = AtomicU64::new(1);

/// An admitted connection that is being handed over to another shard.
struct AcceptedClient {
    stream: std::net::TcpStream,
    connection: Connection,
    security: Arc<ListenerSecurity>,
    permit: ConnectionPermit,
}

/// Accepts client connections on `listener` until the node stops.
pub(crate) async fn run_accept_loop(
    shard: Rc<Shard>,
    node: NodeId,
    listener: ListeningPort,
    kind: ListenerKind,
    limiter: Arc<ConnectionLimiter>,
) {
    loop {
        match listener.accept().await {
            Ok((stream, address)) => {
                let settings = || connection_settings(&shard, node);
                let permit =
                    limiter.admit(node, address.ip(), settings, |max| report_wait(&shard, node, max));
                let permit = permit.await.and_then(|permit| {
                    let hosted = shard.hosted_node(node);
                    hosted
                        .map_or(Ok(()), |hosted| limiter.check_memory(node, &hosted.state.config.memory))?;
                    Ok(permit)
                });
                let permit = permit.map_err(|error| error.to_string());
                let admitted = permit
                    .and_then(|permit| dispatch_connection(&shard, node, stream, address, &kind, permit));
                if let Err(reason) = admitted
                    && let Some(hosted) = shard.hosted_node(node)
                {
                    hosted.counters.io.connections_refused.add(1);
                    let message = format!("connection rejected from {address}: {reason}");
                    hosted.state.config.reached_limits.record("connections", message);
                }
            }
            Err(error) if is_per_connection_error(&error) => {}
            Err(error) => {
                if let Some(hosted) = shard.hosted_node(node) {
                    let message = format!("cannot accept connections; pausing: {error}");
                    hosted.state.config.reached_limits.record("file_descriptors", message);
                }
                tokio::time::sleep(limits::ACCEPT_PAUSE).await;
            }
        }
    }
}

fn report_wait(shard: &Shard, node: NodeId, max: usize) {
    if let Some(hosted) = shard.hosted_node(node) {
        let message =
            format!("new connections wait because {max} are open; close some, or raise max.connections");
        hosted.state.config.reached_limits.record("connections", message);
    }
}

/// Configures an admitted socket and starts serving it on the next shard in round-robin order.
fn dispatch_connection(
    shard: &Rc<Shard>,
    node: NodeId,
    stream: TcpStream,
    address: SocketAddr,
    kind: &ListenerKind,
    permit: ConnectionPermit,
) -> Result<(), String> {
    let connection_limits = PerConnectionLimits::from(&connection_settings(shard, node));
    stream.set_nodelay(true).map_err(|error| error.to_string())?;
    // Enable TCP keepalive, as Kafka does. If the idle timeout is disabled, nothing else closes the
    // connection of a client that has disappeared.
    SockRef::from(&stream).set_keepalive(true).map_err(|error| error.to_string())?;
    let id = NEXT_CONNECTION_ID.fetch_add(1, Ordering::Relaxed);
    let mut connection = Connection::new(id, address, *kind == ListenerKind::Pinned);
    if let ListenerKind::Named(name) = kind {
        connection.listener = Some(Arc::clone(name));
    }
    let Some(hosted) = shard.hosted_node(node) else { return Ok(()) };
    // A container's limit includes socket buffers, which otherwise grow to megabytes for a client that does not read.
    let unsent_bytes = hosted.state.config.memory.limit_bytes() / limits::SOCKET_MEMORY_DIVISOR;
    let unsent_bytes = unsent_bytes.clamp(chronik_transport::limits::RESPONSE_BYTES_MAX, i32::MAX as usize);
    // The connection also works on a system without this option.
    let _ = platform::set_unsent_bytes_limit(&SockRef::from(&stream), unsent_bytes as u32);
    let security = hosted.security.for_listener(kind);
    connection.pinned |= security.is_pinned;
    let port = shard.next_connection_shard_port();
    if Arc::ptr_eq(&port, shard.port()) {
        spawn_connection(&hosted, stream, connection, security, permit, connection_limits);
        return Ok(());
    }
    let stream = stream.into_std().map_err(|error| error.to_string())?;
    let client = AcceptedClient { stream, connection, security, permit };
    port.send(ShardEvent::Run(Box::new(move |shard| {
        let Some(hosted) = shard.hosted_node(node) else { return };
        match TcpStream::from_std(client.stream) {
            Ok(stream) => {
                spawn_connection(
                    &hosted,
                    stream,
                    client.connection,
                    client.security,
                    client.permit,
                    connection_limits,
                );
            }
            Err(error) => {
                tracing::warn!(client = %address, %error, "cannot hand a connection over to its shard")
            }
        }
    })));
    Ok(())
}

/// Returns the node's current connection settings, or the defaults if the node is not running.
fn connection_settings(shard: &Shard, node: NodeId) -> ConnectionSettings {
    shard.hosted_node(node).map(|hosted| hosted.state.settings().connections.clone()).unwrap_or_default()
}

/// Spawns the task that serves a client connection on this shard, starting with the TLS handshake if the
/// listener uses TLS.
fn spawn_connection(
    hosted: &Rc<HostedNode>,
    stream: TcpStream,
    connection: Connection,
    security: Arc<ListenerSecurity>,
    permit: ConnectionPermit,
    connection_limits: PerConnectionLimits,
) {
    let counters = Arc::clone(&hosted.counters.io);
    let budget = Rc::clone(&hosted.budget);
    counters.connections_accepted.add(1);
    counters.connections_open.add(1);
    let open = DropGuard::new(Arc::clone(&counters), |counters| counters.connections_open.subtract(1));
    let (broker, client) = (Rc::clone(&hosted.broker), connection.peer);
    let (id, reached_limits) = (connection.id, Arc::clone(&hosted.state.config.reached_limits));
    let serve = move |registration: Registration| async move {
        let _guards = (open, permit);
        let service = |certificate_principal: Option<&str>| {
            let connection = security
                .configure_connection(connection, certificate_principal)
                .with_streamed_fetches(chronik_broker::limits::FETCH_CHUNK_BYTES);
            let record_client =
                |connection: &Rc<Connection>, frame: &Bytes| registration.record_client(connection, frame);
            BrokerService::new(broker, connection, record_client)
        };
        let mut stream = stream;
        let end_reason = match &security.tls {
            None => {
                connection::serve(
                    (&mut stream, |socket| connection::is_open_and_empty(socket)),
                    service(None),
                    counters,
                    budget,
                    connection_limits,
                )
                .await
            }
            Some(tls) => match tls.accept(stream).await {
                Ok((mut stream, certificate_principal, expiry)) => {
                    let service = service(certificate_principal.as_deref());
                    let end_reason = expiry
                        .limit(pin!(connection::serve(
                            (&mut stream, |tls| connection::is_open_and_empty(&tls.get_ref().0.socket)),
                            service,
                            counters,
                            budget,
                            connection_limits,
                        )))
                        .await;
                    // Send the TLS close_notify alert. Without it, the client treats the closed socket as a
                    // truncation attack.
                    let _ = tokio::time::timeout(limits::TLS_SHUTDOWN_TIMEOUT, stream.shutdown()).await;
                    let Some(end_reason) = end_reason else {
                        return tracing::info!(%client, error = %TlsError::Expired, "connection closed");
                    };
                    end_reason
                }
                Err(error @ TlsError::Disconnected) => {
                    return tracing::debug!(%client, %error, "connection closed");
                }
                Err(error) => return tracing::info!(%client, %error, "connection closed"),
            },
        };
        match end_reason {
            DisconnectReason::ByClient | DisconnectReason::Idle => {}
            DisconnectReason::UnreadResponses(_) => {
                reached_limits
                    .record("unread_responses", format_args!("disconnected {client}: {end_reason}"));
            }
            DisconnectReason::IncompleteRequest(_) | DisconnectReason::RequestExceedsMemory(_) => {
                reached_limits.record("request_memory", format_args!("disconnected {client}: {end_reason}"));
            }
            reason => tracing::info!(%client, %reason, "connection closed"),
        }
    };
    hosted.connections.add(id, |registration| hosted.scope.spawn_abortable(serve(registration)));
}

/// Whether an `accept` error affects only the connection at the head of the queue, so that the loop can
/// continue without a pause.
fn is_per_connection_error(error: &io::Error) -> bool {
    use io::ErrorKind;
    matches!(
        error.kind(),
        ErrorKind::ConnectionAborted
            | ErrorKind::ConnectionReset
            | ErrorKind::ConnectionRefused
            | ErrorKind::Interrupted
    )
}
