//! Metrics of the backups in which a node takes part.

use chronik_broker::NodeState;

use super::exposition::{Exposition, Metric};

const LAST_SUCCESS: Metric = (
    "chronik_backup_last_success_timestamp_seconds",
    "Time at which the last complete backup ended, or 0 if none has since the node started.",
);
const PINNED: Metric =
    ("chronik_backup_pinned_bytes", "Size of the deleted files that running backups keep.");

pub(super) fn write(out: &mut Exposition, node: &NodeState) {
    out.add(LAST_SUCCESS, node.backups.last_success_ms() / 1_000);
    out.add(PINNED, node.backups.pinned_bytes());
}
