//! HTTP responses and errors. Every response has security headers that restrict caching, framing and
//! cross-origin use.

use bytes::Bytes;
use chronik_broker::ForwardedClient;
use http_body_util::Full;
use hyper::StatusCode;
use hyper::header::{self, HeaderName, HeaderValue};
use serde_json::{Value, json};

use crate::budget::PortBudget;

/// The status of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Status(StatusCode);

impl Status {
    pub(crate) const OK: Status = Status(StatusCode::OK);
    pub(crate) const BAD_REQUEST: Status = Status(StatusCode::BAD_REQUEST);
    pub(crate) const UNAUTHORIZED: Status = Status(StatusCode::UNAUTHORIZED);
    pub(crate) const FORBIDDEN: Status = Status(StatusCode::FORBIDDEN);
    pub(crate) const NOT_FOUND: Status = Status(StatusCode::NOT_FOUND);
    pub(crate) const METHOD_NOT_ALLOWED: Status = Status(StatusCode::METHOD_NOT_ALLOWED);
    pub(crate) const REQUEST_TIMEOUT: Status = Status(StatusCode::REQUEST_TIMEOUT);
    pub(crate) const CONTENT_TOO_LARGE: Status = Status(StatusCode::PAYLOAD_TOO_LARGE);
    pub(crate) const HEADERS_TOO_LARGE: Status = Status(StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE);
    pub(crate) const UNAVAILABLE: Status = Status(StatusCode::SERVICE_UNAVAILABLE);

    pub(crate) fn code(self) -> u16 {
        self.0.as_u16()
    }

    /// Creates an error with this status. The message should state the cause and then the remedy.
    pub(crate) fn with_message(self, message: impl Into<String>) -> HttpError {
        HttpError { status: self, message: message.into() }
    }
}

/// The status and message of a failed request. It is sent as a JSON object with an `error` field.
#[derive(Debug, Clone)]
pub(crate) struct HttpError {
    pub(crate) status: Status,
    pub(crate) message: String,
}

const CONTENT_SECURITY_POLICY: &str =
    "default-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'self'; frame-ancestors 'none'";

static COMMON_HEADERS: [(HeaderName, HeaderValue); 5] = [
    (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
    (header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(CONTENT_SECURITY_POLICY)),
    (HeaderName::from_static("cross-origin-resource-policy"), HeaderValue::from_static("same-origin")),
    (header::REFERRER_POLICY, HeaderValue::from_static("same-origin")),
    (header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
];

pub(crate) struct Response(hyper::Response<Bytes>);

impl Response {
    fn new(Status(status): Status, content_type: &str, body: Bytes) -> Response {
        let mut response = hyper::Response::new(body);
        *response.status_mut() = status;
        let headers = response.headers_mut();
        headers.extend(COMMON_HEADERS.iter().cloned());
        headers.extend(HeaderValue::from_str(content_type).ok().map(|value| (header::CONTENT_TYPE, value)));
        if status == StatusCode::UNAUTHORIZED {
            let challenge = HeaderValue::from_static("Basic realm=\"chronik\", charset=\"UTF-8\"");
            headers.insert(header::WWW_AUTHENTICATE, challenge);
        }
        Response(response)
    }

    fn text(status: Status, media_type: &str, body: String) -> Response {
        Response::new(status, &format!("{media_type}; charset=utf-8"), body.into())
    }

    pub(crate) fn ok(media_type: &str, body: String) -> Response {
        Response::text(Status::OK, media_type, body)
    }

    pub(crate) fn json(value: &Value) -> Response {
        Response::ok("application/json", format!("{value}\n"))
    }

    pub(crate) fn plain_text(status: Status, text: &str) -> Response {
        Response::text(status, "text/plain", format!("{text}\n"))
    }

    fn with_header(mut self, name: HeaderName, value: &'static str) -> Response {
        self.0.headers_mut().insert(name, HeaderValue::from_static(value));
        self
    }

    /// Counts the body toward a budget until it is sent. Returns `None` if it does not fit.
    pub(crate) fn counted_in(self, budget: &PortBudget, client: &ForwardedClient) -> Option<Response> {
        let allowance = budget.try_reserve(client, self.0.body().len())?;
        Some(Response(self.0.map(|body| allowance.attach_to(body))))
    }

    /// Makes this the last response on its connection.
    pub(crate) fn closing(self) -> Response {
        self.with_header(header::CONNECTION, "close")
    }

    pub(crate) fn into_hyper(self) -> hyper::Response<Full<Bytes>> {
        self.0.map(Full::new)
    }

    /// Encodes the response for a connection that hyper has given up on.
    pub(crate) fn into_final_message(self) -> Vec<u8> {
        let (head, body) = self.closing().0.into_parts();
        let mut message = format!("HTTP/1.1 {}\r\ncontent-length: {}\r\n", head.status, body.len());
        for (name, value) in &head.headers {
            message.extend([name.as_str(), ": ", value.to_str().unwrap_or_default(), "\r\n"]);
        }
        [message.as_bytes(), b"\r\n", &body].concat()
    }
}

impl From<HttpError> for Response {
    /// The response closes the connection, so that a rejected client does not occupy one of the listener's few
    /// connections.
    fn from(HttpError { status, message }: HttpError) -> Response {
        let body = format!("{}\n", json!({ "error": message }));
        let response = Response::text(status, "application/json", body).closing();
        match status {
            Status::METHOD_NOT_ALLOWED => response.with_header(header::ALLOW, "GET, HEAD"),
            _ => response,
        }
    }
}

impl From<chronik_registry::Response> for Response {
    fn from(response: chronik_registry::Response) -> Response {
        let status = StatusCode::from_u16(response.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        Response::new(Status(status), response.content_type, response.body)
    }
}
