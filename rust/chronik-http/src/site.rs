//! Serves one HTTP connection: reads the request, routes it by its path, and writes the response.

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;

use chronik_broker::ForwardedClient;
use chronik_broker::inspection::certificate_principal;
use chronik_broker::security::{ANONYMOUS, SaslSettings};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::context::RequestContext;
use crate::node::LocalNodes;
use crate::request::Request;
use crate::response::{HttpError, Response, Status};
use crate::{api, assets, authentication, health, limits, metrics, origin};

/// A client's connection.
pub trait Stream: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> Stream for S {}

/// The set of endpoints that a listener serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Endpoints {
    /// The web UI, its JSON API, metrics and health checks.
    All,
    /// `/metrics`, `/healthz` and `/readyz`.
    MetricsAndHealth,
}

/// The configuration and request router of one HTTP listener.
pub struct Site {
    endpoints: Endpoints,
    hosts: Vec<String>,
    sasl: Option<Arc<SaslSettings>>,
    nodes: LocalNodes,
    /// Held while a request reads records. A batch can be many megabytes large, so only one request reads at
    /// a time.
    record_read_lock: Mutex<()>,
}

impl Site {
    /// Creates a site that accepts the domain names in `hosts`, in addition to IP addresses and names without
    /// a dot. If `sasl` is set, clients must authenticate for everything except the health checks.
    pub fn new(
        endpoints: Endpoints,
        hosts: Vec<String>,
        sasl: Option<Arc<SaslSettings>>,
        nodes: LocalNodes,
    ) -> Site {
        Site { endpoints, hosts, sasl, nodes, record_read_lock: Mutex::new(()) }
    }

    /// Serves one request and shuts the stream down. `certificate_name` is the name from the client's TLS
    /// certificate, if it presented one.
    // The future is boxed so that its code is compiled in this crate, which is optimized for size, and not in
    // the caller's.
    pub fn serve<'a>(
        &'a self,
        stream: &'a mut dyn Stream,
        client: IpAddr,
        certificate_name: Option<String>,
    ) -> Pin<Box<dyn Future<Output = ()> + 'a>> {
        Box::pin(async move {
            let Ok(Some(request)) = timeout(limits::READ_TIMEOUT, read_request(stream)).await else { return };
            let has_body = !request.as_ref().is_ok_and(|request| request.method == "HEAD");
            let routed = timeout(limits::RESPONSE_TIMEOUT, async {
                self.route(&request?, client, certificate_name).await
            });
            let timed_out = |_| Err(Status::UNAVAILABLE.with_message("the request timed out; retry later"));
            let response = routed.await.unwrap_or_else(timed_out).unwrap_or_else(Response::from);
            // Write errors are ignored, because they mean that the client has disconnected.
            let _ = timeout(limits::RESPONSE_TIMEOUT, write_response(stream, &response, has_body)).await;
            // Drain the input. Closing a socket with unread bytes resets the connection, which can discard
            // the response.
            let _ = timeout(limits::CLOSE_TIMEOUT, tokio::io::copy(stream, &mut tokio::io::sink())).await;
        })
    }

    async fn route(
        &self,
        request: &Request,
        address: IpAddr,
        certificate_name: Option<String>,
    ) -> Result<Response, HttpError> {
        if !matches!(request.method.as_str(), "GET" | "HEAD") {
            return Err(Status::METHOD_NOT_ALLOWED
                .with_message("the HTTP API is read-only; use a Kafka client to make changes"));
        }
        let nodes = (self.nodes)();
        // In an embedded cluster, some nodes may be cut off from the others. Prefer a node that is ready.
        let best = nodes.iter().min_by_key(|node| health::not_ready_reason(node.state()).is_some());
        let node = &**best
            .ok_or_else(|| Status::UNAVAILABLE.with_message("no node is running; restart or thaw a node"))?;
        match request.path.as_str() {
            "/healthz" => return Ok(health::check_liveness(node).await),
            "/readyz" => return Ok(health::check_readiness(node.state())),
            "/metrics" => {}
            _ if self.endpoints == Endpoints::All => {}
            _ => {
                return Err(Status::NOT_FOUND.with_message(
                    "this port serves only /metrics, /healthz and /readyz; enable the web UI with --http",
                ));
            }
        }
        origin::check_same_origin(request, &self.hosts)?;
        if node.state().settings().connections.max_connections_from(address) == 0 {
            let text =
                format!("connections from {address} are not allowed; see max.connections.per.ip.overrides");
            return Err(Status::FORBIDDEN.with_message(text));
        }
        let principal = match &self.sasl {
            Some(settings) => authentication::authenticate_client(request, address, node, settings).await?,
            None => certificate_name
                .map_or_else(|| ANONYMOUS.to_owned(), |name| certificate_principal(node.state(), &name)),
        };
        if let Some(file) = assets::response_for_path(&request.path) {
            return Ok(file);
        }
        let context = RequestContext::new(node, ForwardedClient { principal, address })?;
        match request.path.as_str() {
            "/metrics" => metrics::scrape(&context, &nodes).await,
            _ => api::handle_request(&context, request, &self.record_read_lock)
                .await
                .map(|value| Response::json(&value)),
        }
    }
}

/// Reads and parses a request. Returns `None` if the connection ends before the request is complete.
async fn read_request(stream: &mut dyn Stream) -> Option<Result<Request, HttpError>> {
    let mut bytes = Vec::new();
    let mut stream = stream.take(limits::HEAD_BYTES_MAX as u64);
    while stream.read_buf(&mut bytes).await.ok()? > 0 {
        if let Some(request) = Request::parse(&bytes).transpose() {
            return Some(request);
        }
    }
    None
}

async fn write_response(stream: &mut dyn Stream, response: &Response, has_body: bool) -> std::io::Result<()> {
    stream.write_all(response.format_head().as_bytes()).await?;
    if has_body {
        stream.write_all(response.body.as_bytes()).await?;
    }
    stream.shutdown().await
}
