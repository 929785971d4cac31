//! Records one request to the Schema Registry on a timeline. Bodies and credentials are not recorded.

use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;
use smallvec::SmallVec;

use super::buffer::Timeline;
use super::event::{InlineName, Request, RequestDetails};
use super::request_trace::{ABANDONED, RequestTrace};
use crate::state::client_api::ClientApi;

/// How a request to the Schema Registry ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RegistryOutcome {
    /// The response reports success.
    Success,
    /// The response has this error code.
    Error(u32),
    /// An interception closed the connection.
    Dropped,
    /// The connection ended before the response was ready.
    Abandoned,
}

/// A request to the Schema Registry, which is listed as in flight until [`RegistryTrace::end`] is called.
pub struct RegistryTrace(RequestTrace);

impl RegistryTrace {
    /// Records that a request has arrived at `node`. `request_line` is its method and its path.
    pub fn begin(
        timeline: &Arc<Timeline>,
        at_us: u64,
        node: NodeId,
        client: &str,
        request_line: &str,
    ) -> RegistryTrace {
        let request = Request {
            at_us,
            node,
            api: ClientApi::SchemaRegistry,
            version: None,
            connection: None,
            client: InlineName::new(client),
            details: RequestDetails::default(),
            end_us: None,
            error: ErrorCode::NONE,
            registry_error: None,
            closed: None,
            steps: SmallVec::new(),
        };
        let key = timeline.with_requests(|requests| requests.begin(request));
        let trace = RequestTrace { timeline: Arc::clone(timeline), key };
        trace.add_text_field("route", request_line);
        RegistryTrace(trace)
    }

    /// Records the principal of the client.
    pub fn record_user(&self, principal: &str) {
        self.0.add_text_field("user", principal);
    }

    /// Records what the request does or waits for from `at_us` on.
    pub fn add_step(&self, at_us: u64, text: &'static str) {
        self.0.add_step(at_us, text);
    }

    /// Records the end of the request.
    pub fn end(&self, end_us: u64, outcome: RegistryOutcome) {
        self.0.timeline.with_requests(|requests| {
            let Some(request) = requests.get(self.0.key) else { return };
            request.end_us = Some(end_us);
            match outcome {
                RegistryOutcome::Success => {}
                RegistryOutcome::Error(code) => request.registry_error = Some(code),
                RegistryOutcome::Dropped => request.closed = Some("closed by the test".to_owned()),
                RegistryOutcome::Abandoned => request.closed = Some(ABANDONED.to_owned()),
            }
            requests.end(self.0.key);
        });
    }
}
