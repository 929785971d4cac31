//! The broker's state for one client connection, and the reasons for closing a connection.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use chronik_replica::BatchOrder;
use chronik_security::SaslSettings;
use chronik_wire::api::ApiKey;
use tokio::sync::{Mutex, OwnedMutexGuard, watch};

use crate::limits;
use crate::state::authentication::state::AuthenticationState;
use crate::state::batch_streams::BatchStreams;
use crate::state::fences::requester::Requester;
use crate::state::internal_rpc::message::ForwardedClient;
use crate::state::response_stream::ResponseStream;
use crate::state::runtime::Runtime;
use crate::state::share_groups::connection_sessions::ConnectionShareSessions;

/// A connection that the I/O layer has accepted. Clones share the same state.
#[derive(Debug, Clone)]
pub struct Connection {
    /// Identifies the connection in logs; unique per node.
    pub id: u64,
    /// The client's address; the port is 0 for a forwarded request.
    pub peer: SocketAddr,
    /// Whether the connection was accepted on the node's pinned address, a second address that keeps a client
    /// on this node. Metadata responses then advertise only this node.
    pub pinned: bool,
    /// The named listener that accepted the connection. Metadata responses advertise every node's address for
    /// the same listener.
    pub listener: Option<Arc<str>>,
    /// Whether this is a placeholder for a request forwarded by a node, rather than a real client connection.
    pub(crate) is_forwarded: bool,
    /// Whether authorization is skipped, because the request comes from the process that runs the node, or
    /// from a node that has already authorized it.
    pub(crate) is_trusted: bool,
    /// The source of the fences of this connection's requests.
    pub(crate) requester: Requester,
    /// Held by the Produce request or commit that is about to append. The lock is fair, so requests append in arrival
    /// order.
    pub(crate) write_order: Arc<Mutex<()>>,
    pub(crate) streams: Arc<BatchStreams>,
    /// The order of a forwarded batch, which follows from the client's connection to the other node.
    pub(crate) forwarded_order: Option<BatchOrder>,
    delays: Arc<Delays>,
    is_disconnected: watch::Sender<bool>,
    /// The authentication state, including the client's principal.
    pub(crate) auth: Arc<AuthenticationState>,
    /// The share sessions opened on this connection.
    pub(crate) share_sessions: Arc<ConnectionShareSessions>,
    /// `None` if every response must be complete.
    pub(crate) response_stream: Option<Arc<ResponseStream>>,
}

/// The delays of a connection's requests.
#[derive(Debug, Default)]
struct Delays {
    /// The end of quota throttling.
    until_ms: AtomicU64,
    /// When an interception (a rule by which a test delays or fails requests) last released a request.
    delay_ended_ms: AtomicU64,
    /// Held by the first waiting request. The lock is fair, so requests resume in arrival order.
    wait_order: Mutex<()>,
    coordinator_search: CoordinatorSearch,
}

/// How long a client has asked a node that is cut off for a coordinator.
#[derive(Debug, Default)]
pub(crate) struct CoordinatorSearch {
    /// When the connection is closed if the search keeps failing, or 0.
    deadline_ms: AtomicU64,
    has_expired: AtomicBool,
}

impl CoordinatorSearch {
    /// Records the end of a FindCoordinator request.
    pub(crate) fn record(&self, is_cut_off: bool, arrived_ms: u64, now_ms: u64) {
        let deadline_ms = match self.deadline_ms.load(Ordering::Relaxed) {
            _ if !is_cut_off => 0,
            0 => arrived_ms + limits::CUT_OFF_COORDINATOR_SEARCH_MS,
            deadline_ms => deadline_ms,
        };
        self.deadline_ms.store(deadline_ms, Ordering::Relaxed);
        self.has_expired.store(is_cut_off && now_ms >= deadline_ms, Ordering::Relaxed);
    }

    pub(crate) fn has_expired(&self) -> bool {
        self.has_expired.load(Ordering::Relaxed)
    }
}

impl Connection {
    /// Creates the state of a newly accepted connection that requires no authentication.
    pub fn new(id: u64, peer: SocketAddr, pinned: bool) -> Connection {
        Connection {
            id,
            peer,
            pinned,
            listener: None,
            is_forwarded: false,
            is_trusted: false,
            requester: Requester::client(id),
            write_order: Arc::default(),
            streams: Arc::default(),
            forwarded_order: None,
            delays: Arc::default(),
            is_disconnected: watch::Sender::new(false),
            auth: Arc::default(),
            share_sessions: Arc::default(),
            response_stream: None,
        }
    }

    /// Requires the client to authenticate with SASL before it sends other requests.
    pub fn with_sasl(self, settings: Arc<SaslSettings>) -> Connection {
        Connection { auth: Arc::new(AuthenticationState::requiring_sasl(settings)), ..self }
    }

    /// Marks the client as authenticated as `principal` by its TLS certificate.
    pub fn with_certificate_principal(self, principal: &str) -> Connection {
        Connection { auth: Arc::new(AuthenticationState::authenticated(principal)), ..self }
    }

    /// Lets large Fetch responses arrive in chunks of about this size; see [`Broker::continue_response`](crate::Broker::continue_response).
    pub fn with_streamed_fetches(self, chunk_bytes: usize) -> Connection {
        Connection { response_stream: Some(Arc::new(ResponseStream::new(chunk_bytes))), ..self }
    }

    /// Returns the bytes of the last response that the broker has not returned yet.
    pub fn remaining_response_bytes(&self) -> usize {
        self.response_stream.as_deref().map_or(0, ResponseStream::remaining_bytes)
    }

    pub(crate) fn coordinator_search(&self) -> &CoordinatorSearch {
        &self.delays.coordinator_search
    }

    /// Whether the client has completed authentication, or needs none.
    pub fn is_authenticated(&self) -> bool {
        self.auth.is_complete()
    }

    /// Whether this is an application's connection, rather than that of another node or of the process that
    /// runs this node.
    pub fn is_client(&self) -> bool {
        !self.is_forwarded && !self.is_trusted
    }

    /// Creates the connection for requests from the process that runs the node. They have all permissions.
    pub fn in_process() -> Connection {
        let unspecified_address = SocketAddr::from(([0, 0, 0, 0], 0));
        Connection {
            is_trusted: true,
            requester: Requester::ThisNode,
            ..Connection::new(0, unspecified_address, false)
        }
    }

    /// Creates the placeholder connection for a forwarded request. The request is authorized as `client`;
    /// without one it has all permissions.
    pub(crate) fn for_forwarded_request(client: Option<ForwardedClient>) -> Connection {
        let connection = client.map_or_else(Connection::in_process, |client| {
            let auth = Arc::new(AuthenticationState::authenticated(&client.principal));
            Connection { auth, ..Connection::new(0, SocketAddr::new(client.address, 0), false) }
        });
        Connection { is_forwarded: true, requester: Requester::ThisNode, ..connection }
    }

    /// Records that the client has closed the connection. Its remaining requests make their changes unless a later
    /// request has come first (see `state::fences`), and do not wait for records or for other clients.
    pub fn on_disconnect(&self) {
        self.is_disconnected.send_replace(true);
    }

    /// Records whether the client has sent requests that the connection has not read or started yet.
    pub fn set_backlog(&self, has_backlog: bool) {
        self.streams.set_backlog(has_backlog);
    }

    /// Whether no request waits to start, and no commit waits to reach its coordinator.
    pub(crate) fn has_passed_on_all_requests(&self) -> bool {
        !self.streams.has_backlog() && self.write_order.try_lock().is_ok()
    }

    /// Completes once the client has closed the connection.
    pub(crate) async fn disconnected(&self) {
        let _ = self.is_disconnected.subscribe().wait_for(|is_disconnected| *is_disconnected).await;
    }

    /// Delays this connection's requests until `until_ms`, because the client exceeded a quota.
    pub(crate) fn mute_until(&self, until_ms: u64) {
        self.delays.until_ms.fetch_max(until_ms, Ordering::Relaxed);
    }

    /// Whether a quota delays this connection's requests at `now_ms`.
    pub fn is_throttled(&self, now_ms: u64) -> bool {
        now_ms < self.delays.until_ms.load(Ordering::Relaxed)
    }

    /// Waits until the connection is no longer muted. Does not yield if it is not muted and no earlier
    /// request is waiting.
    pub(crate) async fn wait_until_unmuted(&self, runtime: &dyn Runtime) {
        if self.delays.until_ms.load(Ordering::Relaxed) == 0 {
            // The connection was never muted, so there is no waiting request that this one could overtake.
            return;
        }
        let _guard = self.delays.wait_order.lock().await;
        let until_ms = self.delays.until_ms.load(Ordering::Relaxed);
        if runtime.now_ms() < until_ms {
            runtime.sleep_until(until_ms).await;
        }
    }

    /// Waits until every earlier Produce request and commit on this connection has appended. Does not yield if they all
    /// have.
    pub(crate) async fn lock_write_order(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.write_order).lock_owned().await
    }

    /// Records that an interception has released a request of this connection.
    pub(crate) fn end_delay(&self, now_ms: u64) {
        self.delays.delay_ended_ms.store(now_ms, Ordering::Relaxed);
    }

    /// Returns the time of the last [`Connection::end_delay`], or 0. The timeouts of the Produce requests that
    /// waited behind a delayed one start then.
    pub(crate) fn delay_ended_ms(&self) -> u64 {
        self.delays.delay_ended_ms.load(Ordering::Relaxed)
    }
}

/// The reason why the broker closes a connection, usually without sending a response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CloseReason {
    /// The frame is not a valid Kafka request.
    #[error("malformed request: {0}")]
    Malformed(String),
    /// The broker does not support the API key or version. Only ApiVersions can report this in a response.
    #[error("unsupported request: API key {api_key}, version {version}; send ApiVersions first")]
    Unsupported {
        /// The API key as received.
        api_key: i16,
        /// The API version as received.
        version: i16,
    },
    /// A request that the Kafka release selected by `chronik.kafka.version` does not support.
    #[error("Kafka {release} does not support {api} version {version}; use a version that ApiVersions lists")]
    NotInRelease {
        /// The API of the request.
        api: ApiKey,
        /// The version of the request.
        version: i16,
        /// The release, such as `2.8`.
        release: String,
    },
    /// A Produce request with `acks=0` failed. As in Kafka, closing the connection makes the client refresh
    /// its metadata.
    #[error("a Produce request with acks=0 failed with {}", chronik_wire::error_code::ErrorCode(*.0))]
    UnacknowledgedProduceFailed(i16),
    /// Authentication failed. The connection closes after a response that reports the error.
    #[error("authentication failed")]
    AuthenticationFailed {
        /// The response frame to send before closing, without its length prefix.
        response: Vec<Bytes>,
    },
    /// The client keeps asking this node for a coordinator. See `api::handlers::find_coordinator`.
    #[error("this node is cut off and cannot find a coordinator; use another node")]
    CutOff {
        /// The response frame to send before closing, without its length prefix.
        response: Vec<Bytes>,
    },
    /// The request requires authentication, but the client has not authenticated or its SASL session has
    /// expired.
    #[error("{0} request without a valid SASL session; authenticate first")]
    NotAuthenticated(ApiKey),
    /// The node cannot authenticate or authorize the client, because users and ACLs may have changed without its knowledge.
    /// Clients take every error code of authentication and authorization as final, but retry after a disconnect.
    #[error("this node cannot confirm that its users and ACLs are current; use another node")]
    AccessUnconfirmed,
    /// The client's credential is gone, or it has lost a permission while its request waited.
    #[error("the client's user, delegation token or permission has been revoked")]
    AccessRevoked,
    /// The client has disconnected, so the request ended without a response. Its later requests still run.
    #[error("the client closed the connection")]
    Abandoned,
    /// See `state::fences`. A client that is still there connects again and retries.
    #[error("the producer or group member has a newer connection; connect again")]
    Superseded,
    /// An interception drops the response of a request that was served.
    #[error("the test dropped the response")]
    ResponseDropped,
    /// A test has made the cluster unreachable for the client.
    #[error("the test made the cluster unreachable for this client")]
    Unreachable,
    /// The request failed in a way that its response has no error code for.
    #[error("{0}")]
    CannotRespond(&'static str),
    /// The request names more partitions, topics or groups than the limit.
    #[error("{0}; split the request")]
    TooManyItems(&'static str),
}

impl CloseReason {
    /// Takes the response to send before closing. It is empty if there is none.
    pub fn take_response(&mut self) -> Vec<Bytes> {
        match self {
            CloseReason::AuthenticationFailed { response } | CloseReason::CutOff { response } => {
                std::mem::take(response)
            }
            _ => Vec::new(),
        }
    }
}

/// How a request is ordered relative to the other requests of its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestClass {
    /// May start while earlier Produce requests and commits of the connection are in flight, so that they share syncs.
    /// They append in the order in which they started.
    Produce,
    /// An offset commit or a step of an open transaction, which overlaps in the same way.
    Commit,
    /// Starts only after the responses to all earlier requests of the connection.
    Ordered,
    /// Is ordered in the same way, but changes nothing, so it is cancelled when the client disconnects.
    Read,
}

impl RequestClass {
    /// Whether the request may run concurrently with other requests for which this is true.
    pub fn may_overlap(self) -> bool {
        matches!(self, RequestClass::Produce | RequestClass::Commit)
    }
}
