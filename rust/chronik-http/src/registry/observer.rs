//! Records a request to the Schema Registry in the node's metrics and on the cluster's timeline.

use chronik_broker::{RegistryOutcome, RegistryTrace};
use chronik_registry::Response;
use serde_json::Value;

use crate::node::LocalNode;
use crate::request::Request;

/// Records the request when it is dropped, so that a request is also recorded if its connection is evicted or
/// its node stops.
pub(super) struct Observer<'a> {
    node: &'a dyn LocalNode,
    method: &'a str,
    began_us: u64,
    trace: Option<RegistryTrace>,
    outcome: RegistryOutcome,
}

impl<'a> Observer<'a> {
    pub(super) fn begin(node: &'a dyn LocalNode, request: &'a Request) -> Observer<'a> {
        let (config, began_us, method) = (&node.state().config, node.now_us(), request.method());
        let trace = config.timeline.as_ref().map(|timeline| {
            // The product name, such as `python-httpx`, is the closest equivalent of a Kafka client id.
            let product = request.header("user-agent").and_then(|agent| agent.split(['/', ' ']).next());
            let line = format!("{method} {}", request.path());
            RegistryTrace::begin(timeline, began_us, config.node, product.unwrap_or("HTTP client"), &line)
        });
        Observer { node, method, began_us, trace, outcome: RegistryOutcome::Abandoned }
    }

    pub(super) fn record_user(&self, principal: &str) {
        if let Some(trace) = &self.trace {
            trace.record_user(principal);
        }
    }

    pub(super) fn add_step(&self, text: &'static str) {
        if let Some(trace) = &self.trace {
            trace.add_step(self.node.now_us(), text);
        }
    }

    /// Ends the request with a response, or with `None` if a test has dropped it.
    pub(super) fn end(mut self, response: Option<&Response>) {
        self.outcome = match response {
            None => RegistryOutcome::Dropped,
            Some(response) if response.status < 400 => RegistryOutcome::Success,
            Some(response) => RegistryOutcome::Error(error_code(response).unwrap_or(response.status.into())),
        };
    }
}

impl Drop for Observer<'_> {
    fn drop(&mut self) {
        let now_us = self.node.now_us();
        let error_code = match self.outcome {
            RegistryOutcome::Error(code) => Some(code),
            _ => None,
        };
        let timings = &self.node.state().counters.registry_timings;
        timings.record_request(self.method, now_us.saturating_sub(self.began_us), error_code);
        if let Some(trace) = &self.trace {
            trace.end(now_us, self.outcome);
        }
    }
}

fn error_code(response: &Response) -> Option<u32> {
    serde_json::from_slice::<Value>(&response.body).ok()?["error_code"].as_u64()?.try_into().ok()
}
