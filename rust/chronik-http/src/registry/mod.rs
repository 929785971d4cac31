//! Connects the Schema Registry's REST API, which `chronik-registry` implements, to HTTP.
//!
//! A request is checked against web pages and authenticated before its body is read. Then a test's
//! interceptions apply, and `chronik_registry::handle` serves it. `observer` records it in the metrics and on
//! the timeline.

mod observer;

use std::sync::Arc;
use std::time::Duration;

use chronik_broker::{ForwardedClient, NodeState, RegistryFaults};
use chronik_coordinator::registry::RegistryError;
use chronik_registry::Response as RegistryResponse;
use chronik_registry::limits::REQUEST_TIMEOUT_MS;
use hyper::body::Incoming;
use percent_encoding::percent_decode_str;
use tokio::time::{sleep, timeout};

use self::observer::Observer;
use crate::access::{Access, Peer};
use crate::body::BodyReader;
use crate::node::{BrokerTask, LocalNode};
use crate::request::Request;
use crate::response::{HttpError, Response, Status};
use crate::{limits, origin};

const UNAUTHENTICATED: u32 = 40101;
const FORBIDDEN: u32 = 40301;
const TIMED_OUT: u32 = 50002;

/// Gives `chronik-registry` access to a node.
pub(crate) struct RegistryNode<'a>(pub(crate) &'a dyn LocalNode);

impl chronik_registry::Node for RegistryNode<'_> {
    fn state(&self) -> &Arc<NodeState> {
        self.0.state()
    }

    fn submit_task(&self, task: BrokerTask) {
        self.0.submit_task(task);
    }
}

/// One request to the Schema Registry, and the node that serves it.
pub(crate) struct Exchange<'a> {
    node: &'a dyn LocalNode,
    request: &'a Request,
    observer: Observer<'a>,
}

impl<'a> Exchange<'a> {
    pub(crate) fn begin(node: &'a dyn LocalNode, request: &'a Request) -> Exchange<'a> {
        Exchange { node, request, observer: Observer::begin(node, request) }
    }

    /// Returns the response, or `None` if a test wants the connection closed without one.
    pub(crate) async fn respond(
        self,
        access: &Access,
        peer: Peer<'_>,
        bodies: &BodyReader,
        body: Incoming,
    ) -> Option<Response> {
        let admitted = async {
            let client = self.identify(access, peer).await?;
            Ok((client, bodies.read(body).await?))
        };
        match admitted.await.map_err(to_registry_error) {
            Ok((client, body)) => {
                let response = self.serve_with_faults(&client, &body.bytes).await;
                self.observer.end(response.as_ref());
                response.map(|response| adapt_to_client(self.request, response))
            }
            Err(rejection) => {
                self.observer.end(Some(&rejection));
                // The rest of the body may be unread, so no further request can follow.
                Some(adapt_to_client(self.request, rejection).closing())
            }
        }
    }

    async fn identify(&self, access: &Access, peer: Peer<'_>) -> Result<ForwardedClient, HttpError> {
        origin::check_api_request(self.request, &access.hosts)?;
        let client = access.identify(self.request, peer, self.node).await?;
        self.observer.record_user(&client.principal);
        Ok(client)
    }

    async fn serve_with_faults(&self, client: &ForwardedClient, body: &[u8]) -> Option<RegistryResponse> {
        let config = &self.node.state().config;
        let RegistryFaults { delays, is_rejected, error_code, closes_connection } = config
            .interceptions
            .intercept_registry_request(config.node, self.node.wall_ms(), self.node.now_us(), &|| {
                topic_of(self.request)
            });
        if delays.total_ms() > 0 {
            self.observer.add_step("is delayed by the test");
            delays.wait(|delay_ms| sleep(Duration::from_millis(delay_ms))).await;
        }
        let served = if is_rejected {
            self.observer.add_step("is rejected by the test");
            None
        } else {
            Some(self.serve(client, body).await)
        };
        if served.is_some() && error_code.is_some() {
            self.observer.add_step("gets an error from the test after it was served");
        }
        let injected =
            error_code.map(|code| RegistryError::new(code, "error injected by intercept()").into());
        injected.or(served).filter(|_| !closes_connection)
    }

    async fn serve(&self, client: &ForwardedClient, body: &[u8]) -> RegistryResponse {
        let request = chronik_registry::Request {
            method: self.request.method(),
            path: self.request.path(),
            query: self.request.query(),
            content_type: self.request.header("content-type"),
            accept: self.request.header("accept"),
            body,
        };
        let node = RegistryNode(self.node);
        // The registry's own timeout runs on a shard, so it does not expire while that shard is stuck.
        let limit = Duration::from_millis(REQUEST_TIMEOUT_MS) + limits::SHARD_TIMEOUT;
        let served = timeout(limit, chronik_registry::handle(&node, client, &request, REQUEST_TIMEOUT_MS));
        served.await.unwrap_or_else(|_| {
            let id = self.node.state().config.node;
            RegistryError::new(TIMED_OUT, "Operation timed out")
                .with_advice(format!("Node {id} did not respond in time. Retry later."))
                .into()
        })
    }
}

/// Older releases of Confluent's Java client replace an error that has an unknown field with a parse error, and so lose
/// its code. They identify themselves only as the JDK's HTTP client.
fn adapt_to_client(request: &Request, response: RegistryResponse) -> Response {
    let is_java = request.header("user-agent").is_some_and(|agent| agent.contains("Java/"));
    Response::from(if is_java { response.without_advice() } else { response })
}

/// Returns the response to a request that no node has seen, in the registry's format for errors.
pub(crate) fn reject(error: HttpError) -> Response {
    Response::from(to_registry_error(error)).closing()
}

fn to_registry_error(HttpError { status, message }: HttpError) -> RegistryResponse {
    let error = match status {
        Status::UNAUTHORIZED => RegistryError::new(UNAUTHENTICATED, "Unauthorized").with_advice(message),
        Status::FORBIDDEN => RegistryError::new(FORBIDDEN, message),
        Status::CONTENT_TOO_LARGE => {
            RegistryError::schema_too_large(format!("{message}; split the schema with references"))
        }
        _ => RegistryError::new(status.code().into(), message),
    };
    error.into()
}

/// Returns the topic of the subject that a request names: `T` for `T-key` and `T-value`, in any context, and
/// otherwise the subject's own name.
fn topic_of(request: &Request) -> Option<String> {
    let mut segments =
        request.path().split('/').skip_while(|name| !matches!(*name, "subjects" | "config" | "mode"));
    let in_path = segments.nth(1).map(|name| percent_decode_str(name).decode_utf8_lossy().into_owned());
    let qualified = in_path.or_else(|| request.query_param("subject"))?;
    let in_context = qualified.strip_prefix(":.").and_then(|rest| rest.split_once(':'));
    let subject = in_context.map_or(qualified.as_str(), |(_, subject)| subject);
    Some(subject.strip_suffix("-key").or(subject.strip_suffix("-value")).unwrap_or(subject).to_owned())
}
