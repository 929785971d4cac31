//! HTTP responses and errors. Every response has security headers that restrict caching, framing and
//! cross-origin use.

use serde_json::{Value, json};

/// The status code and reason phrase of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Status(&'static str);

impl Status {
    pub(crate) const OK: Status = Status("200 OK");
    pub(crate) const BAD_REQUEST: Status = Status("400 Bad Request");
    pub(crate) const UNAUTHORIZED: Status = Status("401 Unauthorized");
    pub(crate) const FORBIDDEN: Status = Status("403 Forbidden");
    pub(crate) const NOT_FOUND: Status = Status("404 Not Found");
    pub(crate) const METHOD_NOT_ALLOWED: Status = Status("405 Method Not Allowed");
    pub(crate) const HEADERS_TOO_LARGE: Status = Status("431 Request Header Fields Too Large");
    pub(crate) const UNAVAILABLE: Status = Status("503 Service Unavailable");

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

const COMMON_HEADERS: &str = "Connection: close\r\n\
    Cache-Control: no-store\r\n\
    Content-Security-Policy: default-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'self'; \
    frame-ancestors 'none'\r\n\
    Cross-Origin-Resource-Policy: same-origin\r\n\
    Referrer-Policy: same-origin\r\n\
    X-Content-Type-Options: nosniff\r\n";

pub(crate) struct Response {
    status: Status,
    content_type: &'static str,
    pub(crate) body: String,
}

impl Response {
    pub(crate) fn ok(content_type: &'static str, body: String) -> Response {
        Response { status: Status::OK, content_type, body }
    }

    pub(crate) fn json(value: &Value) -> Response {
        Response::ok("application/json", format!("{value}\n"))
    }

    pub(crate) fn plain_text(status: Status, text: &str) -> Response {
        Response { status, content_type: "text/plain", body: format!("{text}\n") }
    }

    /// Returns the status line and the headers, including the blank line that precedes the body.
    pub(crate) fn format_head(&self) -> String {
        let Response { status, content_type, body } = self;
        let extra_headers = match *status {
            Status::UNAUTHORIZED => "WWW-Authenticate: Basic realm=\"chronik\", charset=\"UTF-8\"\r\n",
            Status::METHOD_NOT_ALLOWED => "Allow: GET, HEAD\r\n",
            _ => "",
        };
        format!(
            "HTTP/1.1 {}\r\nContent-Type: {content_type}; charset=utf-8\r\nContent-Length: {}\r\n\
             {COMMON_HEADERS}{extra_headers}\r\n",
            status.0,
            body.len()
        )
    }
}

impl From<HttpError> for Response {
    fn from(HttpError { status, message }: HttpError) -> Response {
        Response { status, ..Response::json(&json!({ "error": message })) }
    }
}
