//! Entry points for the tests of other crates, which run the I/O layer's protocols over any stream instead of
//! a socket. Compiled only with the `testing` feature.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use chronik_broker::{CloseReason, RequestClass};
use chronik_transport::connection::{ClientMemory, PerConnectionLimits, Service};
use chronik_wire::frame::FrameLimits;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::network::connection::serve;
use crate::peers::tcp::admin::AdminRequest;
use crate::peers::tcp::{ANY_NODE, Handshake, HandshakeError};
use crate::telemetry::stats::{IoCounters, NodeCounters};

/// An executing request. It yields the chunks of its response, `None` if it has no response, or a reason to
/// close the connection.
pub type Execution = Pin<Box<dyn Future<Output = Result<Option<Vec<Bytes>>, CloseReason>>>>;

/// A `Service` that delegates to two closures.
struct ClosureService<C, E> {
    class: C,
    execute: E,
}

impl<C: Fn(&Bytes) -> RequestClass, E: Fn(Bytes) -> Execution> Service for ClosureService<C, E> {
    fn request_class(&self, frame: &Bytes) -> RequestClass {
        (self.class)(frame)
    }

    fn execute(&self, frame: Bytes) -> Execution {
        (self.execute)(frame)
    }
}

/// Serves one client connection over `stream`, as a listener does. Returns the reason why the connection
/// ended.
pub async fn serve_client<T>(
    stream: T,
    class: impl Fn(&Bytes) -> RequestClass,
    execute: impl Fn(Bytes) -> Execution,
) -> String
where
    T: AsyncRead + AsyncWrite + Unpin,
{
    let budget = ClientMemory::new(chronik_replica::MemoryBudget::new(usize::MAX)).for_shard(1);
    let service = ClosureService { class, execute };
    let connection_limits = PerConnectionLimits {
        idle_timeout: chronik_transport::limits::IDLE_TIMEOUT_UNLIMITED,
        frame_limits: FrameLimits::DEFAULT,
    };
    serve((stream, |_| true), service, Arc::new(IoCounters::default()), budget, connection_limits)
        .await
        .to_string()
}

/// Reads a peer's handshake and, if it names no target node, the admin request that follows. The error is the
/// reason why the peer would be rejected.
pub async fn read_peer_handshake<T>(mut stream: T) -> Result<(), String>
where
    T: AsyncRead + Unpin,
{
    let received = async {
        let handshake = Handshake::receive(&mut stream).await?;
        if handshake.to == ANY_NODE {
            AdminRequest::receive(&mut stream).await?;
        }
        Ok(())
    };
    received.await.map_err(|error: HandshakeError| error.to_string())
}

/// Returns the `stats()` of a new node: every counter name with its initial value.
pub fn initial_stats() -> BTreeMap<String, u64> {
    NodeCounters::default().snapshot()
}
