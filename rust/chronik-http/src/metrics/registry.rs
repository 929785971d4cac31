//! Metrics of the requests to a node's Schema Registry. A node that has received none reports none.

use chronik_broker::NodeState;

use super::exposition::{Exposition, Metric};

const DURATIONS: Metric = (
    "chronik_schema_registry_request_duration_seconds",
    "Time from the arrival of a Schema Registry request to its response.",
);
const ERRORS: Metric = (
    "chronik_schema_registry_errors_total",
    "Schema Registry responses that report an error, by error code.",
);

pub(super) fn write(out: &mut Exposition, node: &NodeState) {
    let timings = &node.counters.registry_timings;
    for (method, durations) in timings.durations() {
        if durations.bucket_counts().any(|count| count > 0) {
            out.add_histogram(DURATIONS, &[("method", method)], durations);
        }
    }
    for (code, count) in timings.error_counts() {
        out.add_with_labels(ERRORS, &[("error_code", &code.to_string())], &count);
    }
}
