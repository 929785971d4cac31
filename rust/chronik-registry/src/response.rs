//! An HTTP response.

use bytes::Bytes;
use chronik_coordinator::registry::RegistryError;
use serde::Serialize;
use serde_json::json;

use crate::request::MEDIA_TYPES;

/// The parts of an HTTP response that the API determines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Response {
    pub status: u16,
    pub content_type: &'static str,
    pub body: Bytes,
}

impl Response {
    /// Builds an error response. Its status is the first three digits of `error_code`.
    pub fn error(error_code: u32, message: &str) -> Response {
        let mut status = error_code;
        while status >= 1_000 {
            status /= 10;
        }
        Response {
            status: status as u16,
            ..Response::json(&json!({"error_code": error_code, "message": message}))
        }
    }

    pub(crate) fn json(value: &impl Serialize) -> Response {
        Response::text(serde_json::to_string(value).expect("every map in a response has string keys"))
    }

    pub(crate) fn text(text: String) -> Response {
        Response { status: 200, content_type: MEDIA_TYPES[0], body: text.into() }
    }

    pub(crate) fn no_content() -> Response {
        Response { status: 204, ..Response::text(String::new()) }
    }
}

impl From<RegistryError> for Response {
    fn from(error: RegistryError) -> Response {
        Response::error(error.code, &error.message)
    }
}
