//! An HTTP response.

use bytes::Bytes;
use chronik_coordinator::registry::RegistryError;
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::request::MEDIA_TYPES;

/// The parts of an HTTP response that the API determines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Response {
    pub status: u16,
    pub content_type: &'static str,
    pub body: Bytes,
}

impl Response {
    /// Removes the field `advice` from an error, for a client that cannot parse unknown fields.
    #[must_use]
    pub fn without_advice(self) -> Response {
        let error = (self.status >= 400).then(|| serde_json::from_slice::<Map<String, Value>>(&self.body));
        let Some(Ok(mut error)) = error else { return self };
        error.remove("advice");
        Response { body: Response::json(&error).body, ..self }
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
    /// The status is the first three digits of the error code.
    fn from(RegistryError { code, message, advice }: RegistryError) -> Response {
        let mut status = code;
        while status >= 1_000 {
            status /= 10;
        }
        let mut body = json!({"error_code": code, "message": message});
        if let Some(advice) = advice {
            body["advice"] = advice.into();
        }
        Response { status: status as u16, ..Response::json(&body) }
    }
}
