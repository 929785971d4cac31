//! Metrics of a disk that stalls. They need no shard, because a stalled disk may block it.

use chronik_broker::NodeState;

use super::exposition::{Exposition, Metric};

const LATENCY: Metric = (
    "chronik_disk_wait_seconds",
    "Longest recent wait for one sync, read or write, including one that has not returned.",
);
const STALLED: Metric =
    ("chronik_disk_stalled", "1 if that wait exceeds chronik.disk.stall.timeout.ms, otherwise 0.");

pub(super) fn write(out: &mut Exposition, node: &NodeState) {
    let latency_ms = node.disk.latency().ms;
    out.add(LATENCY, latency_ms as f64 / 1_000.0);
    out.add(STALLED, u8::from(node.disk.is_stall(latency_ms)));
}
