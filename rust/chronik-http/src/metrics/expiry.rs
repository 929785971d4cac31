//! Metrics of the inputs on which the expiry of data depends: the cluster's settings and the node's clock.

use chronik_broker::NodeState;

use super::exposition::{Exposition, Metric};

const DISAGREEMENTS: Metric = (
    "chronik_setting_disagreements",
    "Cluster settings for which the nodes were started with different values.",
);
const CLOCK_DEVIATION: Metric = (
    "chronik_clock_deviation_seconds",
    "How far the node's clock is ahead of the majority's; negative if it is behind.",
);

pub(super) fn write(out: &mut Exposition, node: &NodeState) {
    out.add(DISAGREEMENTS, node.image().policy.disagreements().len());
    out.add(CLOCK_DEVIATION, node.clock.deviation_ms() as f64 / 1_000.0);
}
