//! The metric for the capacity limits that a node has reached.

use chronik_broker::ReachedLimits;

use super::exposition::{Exposition, Metric};
use crate::node::LocalNode;

const REACHED: Metric =
    ("chronik_limit_reached_total", "Times that work was rejected, dropped or delayed at a limit.");

pub(super) fn write(out: &mut Exposition, node: &dyn LocalNode) {
    out.add_with_labels(REACHED, &[("limit", "log_lines")], &node.dropped_log_lines());
    // `increase()` would miss the first event of a series that begins with it.
    let counts = node.state().config.reached_limits.counts();
    for limit in ReachedLimits::names() {
        out.add_with_labels(REACHED, &[("limit", limit)], counts.get(limit).unwrap_or(&0));
    }
}
