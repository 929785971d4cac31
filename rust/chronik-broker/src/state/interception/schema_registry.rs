//! Applies the rules to a request to the Schema Registry. The HTTP server injects the resulting faults.

use chronik_wire::types::NodeId;

use super::delay::Delays;
use super::registry::Interceptions;
use super::rule::Envelope;
use super::subject::Subject;
use crate::state::client_api::ClientApi;

/// The version of Confluent's REST API, as in its media type.
const API_VERSION: i16 = 1;

/// The faults to inject into one request to the Schema Registry. The default is none.
#[derive(Debug, Default)]
pub struct RegistryFaults {
    /// How long the request waits first.
    pub delays: Delays,
    /// How long the response waits.
    pub response_delays: Delays,
    /// Whether the request must not be served.
    pub is_rejected: bool,
    /// The error code that replaces the response.
    pub error_code: Option<u32>,
    /// Whether the connection is closed instead of sending a response.
    pub closes_connection: bool,
}

impl Interceptions {
    /// Applies the rules to a request to the Schema Registry that arrived at `node`. `topic` returns the topic
    /// that the request's subject belongs to.
    pub fn intercept_registry_request(
        &self,
        node: NodeId,
        wall_ms: i64,
        now_us: u64,
        topic: &dyn Fn() -> Option<String>,
    ) -> RegistryFaults {
        if self.is_empty() {
            return RegistryFaults::default();
        }
        let envelope = Envelope {
            api: ClientApi::SchemaRegistry,
            version: API_VERSION,
            client_id: None,
            node,
            wall_ms,
            now_us,
        };
        if self.should_close(&envelope) {
            return RegistryFaults {
                is_rejected: true,
                closes_connection: true,
                ..RegistryFaults::default()
            };
        }
        let faults = self.apply_rules(&envelope, &Subject::for_topic(topic()));
        RegistryFaults {
            delays: faults.delays,
            response_delays: faults.response_delays,
            is_rejected: faults.registry_rejection.is_some(),
            error_code: faults.registry_rejection.or(faults.registry_error_after_serving),
            closes_connection: faults.closes_connection,
        }
    }
}
