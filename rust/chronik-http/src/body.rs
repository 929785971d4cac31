//! Reads request bodies in bounded time and memory.

use bytes::Bytes;
use chronik_broker::ForwardedClient;
use chronik_registry::limits::BODY_BYTES_MAX;
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use tokio::time::timeout;

use crate::budget::PortBudget;
use crate::limits;
use crate::response::{HttpError, Status};

/// Reads the request bodies of one listener, which share a memory budget.
pub(crate) struct BodyReader {
    budget: PortBudget,
}

impl BodyReader {
    pub(crate) fn new(budget: PortBudget) -> BodyReader {
        BodyReader { budget }
    }

    /// Reads a body, which counts toward the budget until it is dropped. A body whose declared length is too large is
    /// rejected unread, so a client that sent `Expect: 100-continue` does not upload it.
    pub(crate) async fn read(&self, client: &ForwardedClient, body: Incoming) -> Result<Bytes, HttpError> {
        timeout(limits::READ_TIMEOUT, self.read_without_timeout(client, body)).await.unwrap_or_else(|_| {
            let seconds = limits::READ_TIMEOUT.as_secs();
            let text = format!("the request body was not received within {seconds} s; retry the request");
            Err(Status::REQUEST_TIMEOUT.with_message(text))
        })
    }

    async fn read_without_timeout(
        &self,
        client: &ForwardedClient,
        mut body: Incoming,
    ) -> Result<Bytes, HttpError> {
        // A chunked body has no declared length.
        let length = body.size_hint().exact().unwrap_or(BODY_BYTES_MAX as u64);
        if length > BODY_BYTES_MAX as u64 {
            return Err(too_large_error());
        }
        let allowance = self.budget.reserve(client, length as usize).await;
        let mut bytes = Vec::new();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| {
                Status::BAD_REQUEST.with_message(format!("invalid request body ({error}); retry the request"))
            })?;
            let Some(data) = frame.data_ref() else { continue };
            if bytes.len() + data.len() > BODY_BYTES_MAX {
                return Err(too_large_error());
            }
            bytes.extend_from_slice(data);
        }
        Ok(allowance.attach_to(bytes.into()))
    }
}

fn too_large_error() -> HttpError {
    Status::CONTENT_TOO_LARGE
        .with_message(format!("Schema is too large: the request body exceeds {BODY_BYTES_MAX} bytes"))
}
