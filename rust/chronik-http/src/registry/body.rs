//! Reads request bodies in bounded time and memory.

use chronik_registry::Response;
use chronik_registry::limits::BODY_BYTES_MAX;
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use crate::limits;

const BAD_REQUEST: u32 = 400;
const REQUEST_TIMEOUT: u32 = 408;
const TOO_LARGE: u32 = 42209;

/// Reads the request bodies of one listener, which share a memory budget.
pub(crate) struct BodyReader {
    /// One permit per byte.
    budget: Semaphore,
}

/// A complete body. It counts towards the budget until it is dropped.
pub(super) struct BufferedBody<'a> {
    pub(super) bytes: Vec<u8>,
    _reservation: Option<SemaphorePermit<'a>>,
}

impl BodyReader {
    pub(crate) fn new() -> BodyReader {
        BodyReader { budget: Semaphore::new(limits::BODIES_BYTES_MAX) }
    }

    /// Reads a body, or returns the error response. A body whose declared length is too large is rejected
    /// unread, so a client that sent `Expect: 100-continue` does not upload it.
    pub(super) async fn read(&self, body: Incoming) -> Result<BufferedBody<'_>, Response> {
        timeout(limits::READ_TIMEOUT, self.read_without_timeout(body)).await.unwrap_or_else(|_| {
            let seconds = limits::READ_TIMEOUT.as_secs();
            let text = format!("the request body was not received within {seconds} s; retry the request");
            Err(Response::error(REQUEST_TIMEOUT, &text))
        })
    }

    async fn read_without_timeout(&self, mut body: Incoming) -> Result<BufferedBody<'_>, Response> {
        // A chunked body has no declared length.
        let length = body.size_hint().exact().unwrap_or(BODY_BYTES_MAX as u64);
        if length > BODY_BYTES_MAX as u64 {
            return Err(too_large_error());
        }
        let mut reservation = self.budget.acquire_many(length as u32).await.ok();
        let mut bytes = Vec::new();
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| {
                Response::error(BAD_REQUEST, &format!("invalid request body ({error}); retry the request"))
            })?;
            let Some(data) = frame.data_ref() else { continue };
            if bytes.len() + data.len() > BODY_BYTES_MAX {
                return Err(too_large_error());
            }
            bytes.extend_from_slice(data);
        }
        // Return what a chunked body did not use, because the request may now wait for an election.
        drop(reservation.as_mut().and_then(|reserved| reserved.split(length as usize - bytes.len())));
        Ok(BufferedBody { bytes, _reservation: reservation })
    }
}

fn too_large_error() -> Response {
    let text = format!(
        "Schema is too large: the request body exceeds {BODY_BYTES_MAX} bytes; split the schema with references"
    );
    Response::error(TOO_LARGE, &text)
}
