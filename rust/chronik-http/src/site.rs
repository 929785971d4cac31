//! Routes the requests of one HTTP listener by their path.

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;

use chronik_broker::ForwardedClient;
use chronik_broker::inspection::certificate_principal;
use chronik_broker::security::{ANONYMOUS, SaslSettings};
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::connection::{self, Activity, Stream};
use crate::context::RequestContext;
use crate::node::LocalNodes;
use crate::request::Request;
use crate::response::{HttpError, Response, Status};
use crate::{api, assets, authentication, health, limits, metrics, origin};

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

    /// Serves a connection until it ends. `certificate_name` is the name from the client's TLS certificate, if
    /// it presented one.
    // The future is boxed so that its code is compiled in this crate, which is optimized for size, and not in
    // the caller's.
    pub fn serve<'a>(
        &'a self,
        stream: &'a mut dyn Stream,
        client: IpAddr,
        certificate_name: Option<&'a str>,
        activity: &'a Activity,
    ) -> Pin<Box<dyn Future<Output = ()> + 'a>> {
        let respond = async move |request: Request, _body| {
            let routed = timeout(limits::RESPONSE_TIMEOUT, self.route(&request, client, certificate_name));
            let timed_out = |_| Err(Status::UNAVAILABLE.with_message("the request timed out; retry later"));
            Some(routed.await.unwrap_or_else(timed_out).unwrap_or_else(Response::from))
        };
        Box::pin(connection::serve(stream, activity, respond, Response::from))
    }

    async fn route(
        &self,
        request: &Request,
        address: IpAddr,
        certificate_name: Option<&str>,
    ) -> Result<Response, HttpError> {
        if !matches!(request.method(), "GET" | "HEAD") {
            return Err(Status::METHOD_NOT_ALLOWED
                .with_message("the HTTP API is read-only; use a Kafka client to make changes"));
        }
        let nodes = (self.nodes)();
        // In an embedded cluster, some nodes may be cut off from the others. Prefer a node that is ready.
        let best = nodes.iter().min_by_key(|node| health::not_ready_reason(node.state()).is_some());
        let node = &**best
            .ok_or_else(|| Status::UNAVAILABLE.with_message("no node is running; restart or thaw a node"))?;
        match request.path() {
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
                .map_or_else(|| ANONYMOUS.to_owned(), |name| certificate_principal(node.state(), name)),
        };
        if let Some(file) = assets::response_for_path(request.path()) {
            return Ok(file);
        }
        let context = RequestContext::new(node, ForwardedClient { principal, address })?;
        match request.path() {
            "/metrics" => metrics::scrape(&context, &nodes).await,
            _ => api::handle_request(&context, request, &self.record_read_lock)
                .await
                .map(|value| Response::json(&value)),
        }
    }
}
