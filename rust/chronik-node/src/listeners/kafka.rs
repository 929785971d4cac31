//! A node's listeners for clients: accepts, admits, and deals connections out to the shards.

use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use chronik_broker::{Broker, Connection, RequestClass};
use chronik_metadata::ConnectionSettings;
use chronik_wire::types::NodeId;
use socket2::SockRef;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::client_security::{ListenerSecurity, TlsError};
use crate::limits;
use crate::network::admission::{Admission, ConnectionPermit};
use crate::network::connection::{self, Ended, Execution, PerConnectionLimits, Service};
use crate::network::kafka_listeners::ListenerKind;
use crate::network::open_connections::Registration;
use crate::network::ports::OpenPort;
use crate::shard::Shard;
use crate::shard::hosted::HostedNode;
use crate::shard::port::Event;
use crate::telemetry::stats::IoCounters;

static NEXT_CONNECTION: AtomicU64 = AtomicU64::new(1);

/// A client that has been let in.
struct AcceptedClient {
    stream: std::net::TcpStream,
    connection: Connection,
    security: Arc<ListenerSecurity>,
    permit: ConnectionPermit,
}

/// Accepts clients for as long as the node runs.
pub(crate) async fn accept(
    shard: Rc<Shard>,
    node: NodeId,
    listener: OpenPort,
    kind: ListenerKind,
    admission: Arc<Admission>,
) {
    let mut warning = RateLimitedWarning::default();
    loop {
        match listener.accept().await {
            Ok((stream, address)) => {
                let permit = admission.admit(node, address.ip(), || settings(&shard, node)).await;
                let permit = permit.map_err(|error| error.to_string());
                let admitted = permit.and_then(|permit| admit(&shard, node, stream, address, &kind, permit));
                if let Err(reason) = admitted {
                    if let Some(hosted) = shard.hosted(node) {
                        hosted.counters.io.connections_refused.add(1);
                    }
                    warning.log(|suppressed| {
                        tracing::warn!(%address, %reason, suppressed, "connection rejected");
                    });
                }
            }
            Err(error) if is_about_one_connection(&error) => {}
            Err(error) => {
                warning.log(
                    |suppressed| tracing::warn!(%error, suppressed, "cannot accept connections; pausing"),
                );
                tokio::time::sleep(limits::ACCEPT_PAUSE).await;
            }
        }
    }
}

fn admit(
    shard: &Rc<Shard>,
    node: NodeId,
    stream: TcpStream,
    address: SocketAddr,
    kind: &ListenerKind,
    permit: ConnectionPermit,
) -> Result<(), String> {
    let connection_limits = PerConnectionLimits::from(&settings(shard, node));
    stream.set_nodelay(true).map_err(|error| error.to_string())?;
    // As in Kafka. Where idle connections are never closed, nothing else ends that of a client that vanished.
    SockRef::from(&stream).set_keepalive(true).map_err(|error| error.to_string())?;
    let id = NEXT_CONNECTION.fetch_add(1, Ordering::Relaxed);
    let mut connection = Connection::new(id, address, *kind == ListenerKind::Pinned);
    if let ListenerKind::Named(name) = kind {
        connection.listener = Some(Arc::clone(name));
    }
    let Some(hosted) = shard.hosted(node) else { return Ok(()) };
    let security = hosted.security.of(kind);
    connection.pinned |= security.is_pinned;
    let port = shard.deal();
    if Arc::ptr_eq(&port, shard.port()) {
        host(&hosted, stream, connection, security, permit, connection_limits);
        return Ok(());
    }
    let stream = stream.into_std().map_err(|error| error.to_string())?;
    let client = AcceptedClient { stream, connection, security, permit };
    port.send(Event::Run(Box::new(move |shard| {
        let Some(hosted) = shard.hosted(node) else { return };
        match TcpStream::from_std(client.stream) {
            Ok(stream) => {
                host(&hosted, stream, client.connection, client.security, client.permit, connection_limits);
            }
            Err(error) => tracing::warn!(%error, "cannot hand a connection over to its shard"),
        }
    })));
    Ok(())
}

/// What a node lets clients do with their connections, at this moment.
fn settings(shard: &Shard, node: NodeId) -> ConnectionSettings {
    shard.hosted(node).map(|hosted| hosted.state.settings().connections).unwrap_or_default()
}

/// Serves a client on this shard.
fn host(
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
    let open = OpenConnection::new(Arc::clone(&counters));
    let (broker, client) = (Rc::clone(&hosted.broker), connection.peer);
    let id = connection.id;
    let serve = move |registration: Registration| async move {
        let _held = (open, permit);
        let service = |certified: Option<&str>| BrokerService {
            broker,
            connection: Rc::new(security.connection(connection, certified)),
            registration: &registration,
        };
        let mut stream = stream;
        let ended = match &security.tls {
            None => connection::serve(&mut stream, service(None), counters, budget, connection_limits).await,
            Some(tls) => match tls.accept(stream).await {
                Ok((mut stream, certified)) => {
                    let service = service(certified.as_deref());
                    let ended =
                        connection::serve(&mut stream, service, counters, budget, connection_limits).await;
                    // A client that is not told takes the end for an attack.
                    let _ = tokio::time::timeout(limits::FAREWELL_TIMEOUT, stream.shutdown()).await;
                    ended
                }
                Err(error @ TlsError::Left) => return tracing::debug!(%client, %error, "connection closed"),
                Err(error) => return tracing::info!(%client, %error, "connection closed"),
            },
        };
        match ended {
            Ended::ByClient | Ended::Idle => {}
            reason => tracing::info!(%client, %reason, "connection closed"),
        }
    };
    hosted.connections.add(id, |registration| hosted.scope.spawn_abortable(serve(registration)));
}

/// Counts a connection for as long as it is open.
struct OpenConnection(Arc<IoCounters>);

impl OpenConnection {
    fn new(counters: Arc<IoCounters>) -> OpenConnection {
        counters.connections_open.add(1);
        OpenConnection(counters)
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.0.connections_open.subtract(1);
    }
}

/// Requests of one connection, executed by the node's broker.
struct BrokerService<'a> {
    broker: Rc<Broker>,
    connection: Rc<Connection>,
    registration: &'a Registration,
}

impl Service for BrokerService<'_> {
    fn class(&self, frame: &Bytes) -> RequestClass {
        Broker::request_class(frame)
    }

    fn is_logged_in(&self) -> bool {
        self.connection.is_logged_in()
    }

    fn execute(&self, frame: Bytes) -> Execution {
        self.registration.identify(&frame);
        let (broker, connection) = (Rc::clone(&self.broker), Rc::clone(&self.connection));
        Box::pin(async move { broker.handle(&connection, frame).await })
    }
}

/// An error that concerns the client at the head of the queue only; the next one may be fine.
fn is_about_one_connection(error: &io::Error) -> bool {
    use io::ErrorKind;
    matches!(
        error.kind(),
        ErrorKind::ConnectionAborted
            | ErrorKind::ConnectionReset
            | ErrorKind::ConnectionRefused
            | ErrorKind::Interrupted
    )
}

/// Says the same thing at most once a second.
#[derive(Default)]
struct RateLimitedWarning {
    last: Option<tokio::time::Instant>,
    suppressed: u64,
}

impl RateLimitedWarning {
    fn log(&mut self, line: impl FnOnce(u64)) {
        let now = tokio::time::Instant::now();
        if self.last.is_some_and(|last| now.duration_since(last) < limits::COMPLAINT_INTERVAL) {
            self.suppressed += 1;
            return;
        }
        line(std::mem::take(&mut self.suppressed));
        self.last = Some(now);
    }
}
