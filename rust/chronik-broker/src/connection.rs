//! What the broker knows of the connection a request came over.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use chronik_security::SaslSettings;
use chronik_wire::api::ApiKey;
use tokio::sync::{Mutex, MutexGuard};

use crate::authentication::AuthenticationState;
use crate::internal_rpc::message::ForwardedClient;
use crate::runtime::Runtime;
use crate::share_groups::ConnectionShareSessions;

/// One client connection, as the I/O layer accepted it. Its clones are the same connection.
#[derive(Debug, Clone)]
pub struct Connection {
    /// Names the connection in logs; unique per node.
    pub id: u64,
    /// The client's address.
    pub peer: SocketAddr,
    /// Accepted on the node's pinned address: Metadata names this node for everything it hosts.
    pub pinned: bool,
    /// The named listener it came through: Metadata gives the addresses of the same listener at every node.
    pub listener: Option<Arc<str>>,
    /// No client's connection: another node passes a client's request on.
    pub(crate) is_forwarded: bool,
    /// It may do everything: the program that runs the node asks, or another node that has looked at the rights.
    pub(crate) is_trusted: bool,
    /// Held by the produce that is about to append; fair, so that produces append in the order in which they came.
    produce_order: Arc<Mutex<()>>,
    mute: Arc<MuteState>,
    /// Who speaks on it.
    pub(crate) auth: Arc<AuthenticationState>,
    /// The share sessions opened over it.
    pub(crate) share_sessions: Arc<ConnectionShareSessions>,
}

/// When the connection's next request may be looked at.
#[derive(Debug, Default)]
struct MuteState {
    until_ms: AtomicU64,
    /// Held by the first request that waits; fair, so that requests go on in the order in which they came.
    wait_order: Mutex<()>,
}

impl Connection {
    /// A connection that has sent nothing yet.
    pub fn new(id: u64, peer: SocketAddr, pinned: bool) -> Connection {
        Connection {
            id,
            peer,
            pinned,
            listener: None,
            is_forwarded: false,
            is_trusted: false,
            produce_order: Arc::default(),
            mute: Arc::default(),
            auth: Arc::default(),
            share_sessions: Arc::default(),
        }
    }

    /// A connection whose client has to log in before anything else.
    pub fn with_sasl(self, settings: Arc<SaslSettings>) -> Connection {
        Connection { auth: Arc::new(AuthenticationState::requiring_sasl(settings)), ..self }
    }

    /// A connection whose client has shown by a certificate that it is `principal`.
    pub fn with_certificate_principal(self, principal: &str) -> Connection {
        Connection { auth: Arc::new(AuthenticationState::authenticated(principal, true)), ..self }
    }

    /// Whether the client may ask for more than its login.
    pub fn is_authenticated(&self) -> bool {
        self.auth.is_complete()
    }

    /// True for the connection of an application: not that of another node or of the program that runs this node.
    pub fn is_client(&self) -> bool {
        !self.is_forwarded && !self.is_trusted
    }

    /// What a request comes over of the program that runs the node, which may do everything.
    pub fn in_process() -> Connection {
        let unspecified_address = SocketAddr::from(([0, 0, 0, 0], 0));
        Connection { is_trusted: true, ..Connection::new(0, unspecified_address, false) }
    }

    /// What a request comes over that another node passes on.
    pub(crate) fn for_forwarded_request(client: Option<ForwardedClient>) -> Connection {
        let connection = client.map_or_else(Connection::in_process, |client| {
            let auth = Arc::new(AuthenticationState::authenticated(&client.principal, false));
            Connection { auth, ..Connection::new(0, SocketAddr::new(client.address, 0), false) }
        });
        Connection { is_forwarded: true, ..connection }
    }

    /// Leaves further requests of this connection alone until `until_ms`: its client is over a quota.
    pub(crate) fn mute_until(&self, until_ms: u64) {
        self.mute.until_ms.fetch_max(until_ms, Ordering::Relaxed);
    }

    /// Waits until the connection is not muted. Does not suspend if it is not and nobody waits.
    pub(crate) async fn wait_until_unmuted(&self, runtime: &dyn Runtime) {
        if self.mute.until_ms.load(Ordering::Relaxed) == 0 {
            // Never muted, so that nobody waits whom this request could overtake.
            return;
        }
        let _guard = self.mute.wait_order.lock().await;
        let until_ms = self.mute.until_ms.load(Ordering::Relaxed);
        if runtime.now_ms() < until_ms {
            runtime.sleep_until(until_ms).await;
        }
    }

    /// Waits until every produce that came before on this connection has appended. Does not suspend if they have.
    pub(crate) async fn lock_produce_order(&self) -> MutexGuard<'_, ()> {
        self.produce_order.lock().await
    }
}

/// Why a connection must be closed instead of answered.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CloseReason {
    /// The bytes are no request of the protocol.
    #[error("malformed request: {0}")]
    Malformed(String),
    /// A key or version this broker does not speak, outside what ApiVersions can express.
    #[error("unsupported request: API key {api_key}, version {version}; send ApiVersions first")]
    Unsupported {
        /// The key as received.
        api_key: i16,
        /// The version as received.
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
    /// A produce with `acks=0` failed; closing makes the client refresh its metadata, as with Kafka.
    #[error("a Produce request with acks=0 failed with {}", chronik_wire::error_code::ErrorCode(*.0))]
    UnacknowledgedProduceFailed(i16),
    /// A client that is not let in; the answer says so.
    #[error("authentication failed")]
    AuthenticationFailed {
        /// What it is told before the connection ends; without its length prefix.
        response: Vec<Bytes>,
    },
    /// A request that only a client may send that has logged in, and whose login still counts.
    #[error("{0} request without a valid SASL session; authenticate first")]
    NotAuthenticated(ApiKey),
    /// Users and rights may have changed while the node was down.
    #[error(
        "this node has not caught up with the cluster's users and ACLs since it started; use another node"
    )]
    NotCaughtUp,
    /// An interception drops the response of a request that was served.
    #[error("the test dropped the response")]
    ResponseDropped,
    /// A test has made the cluster unreachable for the client.
    #[error("the test made the cluster unreachable for this client")]
    Unreachable,
    /// The request can be answered with no error code of its own.
    #[error("{0}")]
    CannotRespond(&'static str),
}

/// How a request may be ordered against others of its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestClass {
    /// May start while earlier produces of the connection are unfinished: produces append in the order in which they
    /// started.
    Produce,
    /// Starts when every earlier request of the connection has been answered.
    Ordered,
}
