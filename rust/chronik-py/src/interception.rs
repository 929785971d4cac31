//! The Python bindings for request interception: its options, its handle, and the API and error names that it
//! accepts.

use chronik_node::{Chance, InterceptionSpec, NodeId};
use pyo3::prelude::*;

/// A request that an interception has matched.
#[pyclass(frozen, get_all, module = "chronik._chronik")]
pub(crate) struct InterceptedRequest {
    api: &'static str,
    version: i16,
    client_id: Option<String>,
    topics: Vec<String>,
    node: i32,
    /// Milliseconds since the Unix epoch.
    at_ms: i64,
}

impl From<chronik_node::InterceptedRequest> for InterceptedRequest {
    fn from(request: chronik_node::InterceptedRequest) -> InterceptedRequest {
        let chronik_node::InterceptedRequest { api, version, client_id, topics, node, wall_ms } = request;
        InterceptedRequest { api: api.name(), version, client_id, topics, node: node.0, at_ms: wall_ms }
    }
}

/// The fields of [`InterceptionSpec`], read from the attributes of a Python object.
#[derive(FromPyObject)]
pub(crate) struct InterceptOptions {
    api: Option<String>,
    topic: Option<String>,
    partition: Option<i32>,
    group: Option<String>,
    transactional_id: Option<String>,
    client_id: Option<String>,
    node: Option<i32>,
    needs_selection: bool,
    skip: u64,
    probability: Option<f64>,
    seed: Option<u64>,
    times: Option<u64>,
    delay_ms: u64,
    error: Option<String>,
    after: bool,
    drop_response: bool,
}

impl From<InterceptOptions> for InterceptionSpec {
    fn from(options: InterceptOptions) -> InterceptionSpec {
        let seed = options.seed.unwrap_or_default();
        InterceptionSpec {
            api: options.api,
            topic: options.topic,
            partition: options.partition,
            group: options.group,
            transactional_id: options.transactional_id,
            client_id: options.client_id,
            node: options.node.map(NodeId),
            needs_selection: options.needs_selection,
            skip: options.skip,
            chance: options.probability.map(|probability| Chance { probability, seed }),
            times: options.times,
            delay_ms: options.delay_ms,
            error: options.error,
            after: options.after,
            drop_response: options.drop_response,
        }
    }
}

/// The names of Kafka's APIs and errors.
#[pyclass(frozen, get_all, module = "chronik._chronik")]
pub(crate) struct KafkaNames {
    apis: Vec<&'static str>,
    errors: Vec<&'static str>,
}

/// Returns the API and error names that an interception accepts.
#[pyfunction]
pub(crate) fn kafka_names() -> KafkaNames {
    KafkaNames { apis: InterceptionSpec::api_names(), errors: InterceptionSpec::error_names() }
}

/// The handle of an interception.
#[pyclass(frozen, module = "chronik._chronik")]
pub(crate) struct Interception(pub(crate) chronik_node::Interception);

#[pymethods]
impl Interception {
    /// Returns the name of the API that the interception matches, or `None` if it matches every Kafka API.
    fn api(&self) -> Option<&'static str> {
        self.0.rule().api.map(|api| api.name())
    }

    /// Returns the number of intercepted requests.
    fn count(&self) -> u64 {
        self.0.intercepted_count()
    }

    /// Returns the most recently intercepted requests, oldest first.
    fn requests(&self) -> Vec<InterceptedRequest> {
        self.0.intercepted_requests().into_iter().map(InterceptedRequest::from).collect()
    }

    /// Whether the interception is still active, which it is until it is removed or has intercepted `times`
    /// requests.
    fn is_active(&self) -> bool {
        self.0.is_active()
    }

    /// Returns how many microseconds the interception lasted if it has intercepted `times` requests, or else `None`.
    fn used_up_after_us(&self) -> Option<u64> {
        self.0.used_up_after_us()
    }

    /// Removes the interception, and releases the requests that it is delaying. Idempotent.
    fn remove(&self) {
        self.0.remove();
    }
}
