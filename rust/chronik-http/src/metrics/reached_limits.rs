//! The metric for the capacity limits that a node has reached.

use super::exposition::{Exposition, Metric};
use crate::node::LocalNode;

const REACHED: Metric =
    ("chronik_limit_reached_total", "Times that work was rejected, dropped or delayed at a limit.");

pub(super) fn write(out: &mut Exposition, node: &dyn LocalNode) {
    out.add_with_labels(REACHED, &[("limit", "log_lines")], &node.dropped_log_lines());
    for (limit, count) in node.state().config.reached_limits.counts() {
        out.add_with_labels(REACHED, &[("limit", limit)], &count);
    }
}
