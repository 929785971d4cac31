//! Routes the requests of one HTTP listener by their path.

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use chronik_broker::MemoryBudget;
use chronik_broker::inspection::Visibility;
use chronik_broker::security::SaslSettings;
use hyper::body::Incoming;
use tokio::sync::Mutex;
use tokio::time::timeout;

use crate::access::{Access, Peer, Purpose};
use crate::body::BodyReader;
use crate::budget::PortBudget;
use crate::connection::{self, Activity, Stream};
use crate::context::RequestContext;
use crate::node::{LocalNode, LocalNodes};
use crate::registry::{self, Exchange, Resources, Workers};
use crate::request::Request;
use crate::response::{HttpError, Response, Status};
use crate::{api, assets, health, limits, metrics, origin};

/// The set of endpoints that a listener serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Endpoints {
    /// The web UI, its JSON API, metrics and health checks.
    All,
    /// `/metrics`, `/healthz`, `/readyz` and `/safe-to-stop`.
    MetricsAndHealth,
    /// The Schema Registry's REST API.
    SchemaRegistry,
}

/// The configuration and request router of one HTTP listener.
pub struct Site {
    endpoints: Endpoints,
    access: Access,
    nodes: LocalNodes,
    bodies: BodyReader,
    responses: PortBudget,
    workers: Workers,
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
        memory: &Arc<MemoryBudget>,
    ) -> Site {
        Site {
            endpoints,
            access: Access { hosts, sasl },
            nodes,
            bodies: BodyReader::new(PortBudget::new(
                memory,
                limits::BODIES_BYTES_MAX,
                limits::BODIES_BYTES_PER_CLIENT_MAX,
            )),
            responses: PortBudget::new(
                memory,
                limits::RESPONSES_BYTES_MAX,
                limits::RESPONSES_BYTES_PER_CLIENT_MAX,
            ),
            workers: Workers::new(),
            record_read_lock: Mutex::new(()),
        }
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
        let peer = Peer { address: client, certificate_name };
        if self.endpoints == Endpoints::SchemaRegistry {
            let respond = async move |request: Request, body| self.serve_registry(&request, body, peer).await;
            return Box::pin(connection::serve(stream, activity, respond, registry::reject));
        }
        let respond = async move |request: Request, body| {
            let routed = timeout(limits::RESPONSE_TIMEOUT, self.route(&request, body, peer));
            let timed_out = |_| Err(Status::UNAVAILABLE.with_message("the request timed out; retry later"));
            Some(routed.await.unwrap_or_else(timed_out).unwrap_or_else(Response::from))
        };
        Box::pin(connection::serve(stream, activity, respond, Response::from))
    }

    async fn serve_registry(&self, request: &Request, body: Incoming, peer: Peer<'_>) -> Option<Response> {
        let nodes = (self.nodes)();
        let resources =
            Resources { bodies: &self.bodies, responses: &self.responses, workers: &self.workers };
        match choose_node(&nodes) {
            Ok(node) => Exchange::begin(node, request, resources).respond(&self.access, peer, body).await,
            Err(error) => Some(registry::reject(error)),
        }
    }

    async fn route(&self, request: &Request, body: Incoming, peer: Peer<'_>) -> Result<Response, HttpError> {
        let has_schemas = request.method() == "POST" && api::accepts_schemas(request.path());
        if !has_schemas && !matches!(request.method(), "GET" | "HEAD") {
            return Err(Status::METHOD_NOT_ALLOWED
                .with_message("the HTTP API is read-only; use a Kafka client to make changes"));
        }
        let nodes = (self.nodes)();
        let node = choose_node(&nodes)?;
        // Health checks need no credentials, but the names of topics in their responses do.
        let visibility = async {
            origin::check_same_origin(request, &self.access.hosts).ok()?;
            let client = self.access.identify(request, peer, node, Purpose::Inspection).await.ok()?;
            Some(Visibility::for_client(node.state(), &client))
        };
        match request.path() {
            "/healthz" => return Ok(health::check_liveness(node).await),
            "/readyz" => return Ok(health::check_readiness(node.state(), visibility).await),
            "/safe-to-stop" => return Ok(health::check_safe_to_stop(node, visibility).await),
            "/metrics" => {}
            _ if self.endpoints == Endpoints::All => {}
            _ => {
                return Err(Status::NOT_FOUND.with_message(
                    "this port serves only /metrics, /healthz, /readyz and /safe-to-stop; enable the web UI \
                     with --http",
                ));
            }
        }
        origin::check_same_origin(request, &self.access.hosts)?;
        let purpose = if api::serves_data(request.path()) { Purpose::Data } else { Purpose::Inspection };
        let client = self.access.identify(request, peer, node, purpose).await?;
        if let Some(file) = assets::response_for_path(request.path()) {
            return Ok(file);
        }
        let body = if has_schemas { self.bodies.read(&client, body).await? } else { Bytes::new() };
        let context = RequestContext::new(node, client);
        let response = match request.path() {
            "/metrics" => metrics::scrape(&context, &nodes).await?,
            _ => {
                Response::json(&api::handle_request(&context, request, &body, &self.record_read_lock).await?)
            }
        };
        response.counted_in(&self.responses, &context.client).ok_or_else(|| {
            let text =
                "unread responses exceed the memory for this client or this port; read them, then retry";
            node.state().config.reached_limits.record("http_memory", text);
            Status::UNAVAILABLE.with_message(text)
        })
    }
}

/// Returns the node that serves a request. In an embedded cluster, some nodes may be cut off from the others,
/// so a node that is ready is preferred.
fn choose_node(nodes: &[Box<dyn LocalNode>]) -> Result<&dyn LocalNode, HttpError> {
    let ready = nodes.iter().find(|node| health::not_ready_reason(node.state()).is_none());
    let serving = || nodes.iter().find(|node| health::not_serving_reason(node.state()).is_none());
    let node = ready.or_else(serving).or(nodes.first()).map(|node| &**node);
    node.ok_or_else(|| Status::UNAVAILABLE.with_message("no node is running; restart or thaw a node"))
}
