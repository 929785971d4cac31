//! Connects the Schema Registry's REST API, which `chronik-registry` implements, to HTTP.
//!
//! A request is checked against web pages and authenticated before its body is read. Then a test's
//! interceptions apply, and `workers` passes it to `chronik_registry::handle`. `observer` records it in the
//! metrics and on the timeline.

mod observer;
mod workers;

use std::time::Duration;

use bytes::Bytes;
use chronik_broker::{ForwardedClient, RegistryFaults};
use chronik_coordinator::registry::RegistryError;
use chronik_registry::Response as RegistryResponse;
use hyper::body::Incoming;
use percent_encoding::percent_decode_str;
use tokio::time::{sleep, timeout};

use self::observer::Observer;
pub(crate) use self::workers::Workers;
use crate::access::{Access, Peer, Purpose};
use crate::body::BodyReader;
use crate::budget::{Allowance, PortBudget};
use crate::node::LocalNode;
use crate::request::Request;
use crate::response::{HttpError, Response, Status};
use crate::{health, limits, origin};

const UNAUTHENTICATED: u32 = 40101;
const FORBIDDEN: u32 = 40301;
const INTERNAL_ERROR: u32 = 500;
const TIMED_OUT: u32 = 50002;

/// What the requests of one listener share.
pub(crate) struct Resources<'a> {
    pub(crate) bodies: &'a BodyReader,
    pub(crate) responses: &'a PortBudget,
    pub(crate) workers: &'a Workers,
}

/// One request to the Schema Registry, and the node that serves it.
pub(crate) struct Exchange<'a> {
    node: &'a dyn LocalNode,
    request: &'a Request,
    resources: Resources<'a>,
    observer: Observer<'a>,
}

impl<'a> Exchange<'a> {
    pub(crate) fn begin(
        node: &'a dyn LocalNode,
        request: &'a Request,
        resources: Resources<'a>,
    ) -> Exchange<'a> {
        Exchange { node, request, resources, observer: Observer::begin(node, request) }
    }

    /// Returns the response, or `None` if a test wants the connection closed without one.
    pub(crate) async fn respond(self, access: &Access, peer: Peer<'_>, body: Incoming) -> Option<Response> {
        let admitted = async {
            self.await_listening().await?;
            let client = self.identify(access, peer).await?;
            let body = self.resources.bodies.read(&client, body).await?;
            Ok((client, body))
        };
        match admitted.await.map_err(to_registry_error) {
            Ok((client, body)) => {
                let response = self.serve_with_faults(&client, &body).await;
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

    /// Holds a request until the node also serves Kafka clients. Until then, the node may still find that it has founded
    /// a second cluster, whose schema ids would conflict with those of the first.
    async fn await_listening(&self) -> Result<(), HttpError> {
        let node = self.node.state();
        timeout(limits::STARTUP_TIMEOUT, node.readiness.await_listening())
            .await
            .map_err(|_| health::unavailable_error(node))
    }

    async fn identify(&self, access: &Access, peer: Peer<'_>) -> Result<ForwardedClient, HttpError> {
        origin::check_api_request(self.request, &access.hosts)?;
        let client = access.identify(self.request, peer, self.node, Purpose::Data).await?;
        self.observer.record_user(&client.principal);
        Ok(client)
    }

    async fn serve_with_faults(&self, client: &ForwardedClient, body: &Bytes) -> Option<RegistryResponse> {
        let config = &self.node.state().config;
        let RegistryFaults { delays, response_delays, is_rejected, error_code, closes_connection } = config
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
        if response_delays.total_ms() > 0 {
            self.observer.add_step("has its response delayed by the test");
            response_delays.wait(|delay_ms| sleep(Duration::from_millis(delay_ms))).await;
        }
        if served.is_some() && error_code.is_some() {
            self.observer.add_step("gets an error from the test after it was served");
        }
        let injected =
            error_code.map(|code| RegistryError::new(code, "error injected by intercept()").into());
        injected.or(served).filter(|_| !closes_connection)
    }

    async fn serve(&self, client: &ForwardedClient, body: &Bytes) -> RegistryResponse {
        let limit = Duration::from_millis(limits::REGISTRY_TIMEOUT_MS);
        timeout(limit, self.serve_within_budget(client, body)).await.unwrap_or_else(|_| {
            timeout_response(format!(
                "The request was not served within {} s. Send fewer requests at a time, read the pending responses, or \
                 compare with fewer versions.",
                limit.as_secs()
            ))
        })
    }

    /// Returns a response that counts toward the budget until it is sent.
    async fn serve_within_budget(&self, client: &ForwardedClient, body: &Bytes) -> RegistryResponse {
        let Resources { responses, workers, .. } = self.resources;
        let mut allowance = Allowance::default();
        loop {
            let (response, turn) = workers.serve(self.node, client, self.request, body).await;
            let bytes = response.body.len();
            if !allowance.covers(bytes) {
                drop(allowance);
                allowance = match responses.try_reserve(client, bytes) {
                    Some(allowance) => allowance,
                    // A read waits without its response, and is then served again.
                    None if matches!(self.request.method(), "GET" | "HEAD") => {
                        drop((response, turn));
                        allowance = responses.reserve(client, bytes).await;
                        continue;
                    }
                    // A change must not be repeated. It keeps its turn, which bounds the responses that wait here.
                    None => responses.reserve(client, bytes).await,
                };
            }
            return RegistryResponse { body: allowance.attach_to(response.body), ..response };
        }
    }
}

/// Older releases of Confluent's Java client replace an error that has an unknown field with a parse error, and so lose
/// its code. They identify themselves only as the JDK's HTTP client.
fn adapt_to_client(request: &Request, response: RegistryResponse) -> Response {
    let is_java = request.header("user-agent").is_some_and(|agent| agent.contains("Java/"));
    Response::from(if is_java { response.without_advice() } else { response })
}

fn timeout_response(advice: String) -> RegistryResponse {
    RegistryError::new(TIMED_OUT, "Operation timed out").with_advice(advice).into()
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
