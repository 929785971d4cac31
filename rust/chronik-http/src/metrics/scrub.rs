//! Metrics of the progress and the findings of scrubbing. A node that does not scrub reports none.

use chronik_broker::NodeState;

use super::exposition::{Exposition, Metric};

const PASSES: Metric = ("chronik_scrub_passes_total", "Completed scrubs of all data on this node.");
const LAST_PASS: Metric = (
    "chronik_scrub_last_pass_timestamp_seconds",
    "Unix time at which the last scrub ended or, before that, at which the node started.",
);
const DONE: Metric =
    ("chronik_scrub_done_ratio", "Completed fraction of the running scrub; 1 if there is none.");
const BYTES: Metric = ("chronik_scrub_read_bytes_total", "Bytes that scrubbing has read from the disk.");
const CORRUPT_FILES: Metric =
    ("chronik_scrub_corrupt_files_total", "Times that scrubbing found a file corrupt or missing.");
const REPAIRED_FILES: Metric =
    ("chronik_scrub_repaired_files_total", "Corrupt files that were repaired in place.");
const ERRORS: Metric = ("chronik_scrub_errors_total", "Times that scrubbing could not verify a file.");
const CORRUPT_REPLICAS: Metric = (
    "chronik_scrub_corrupt_replicas",
    "Corrupt replicas that keep running because they cannot be replaced yet.",
);

pub(super) fn write(out: &mut Exposition, node: &NodeState) {
    let Some(status) = node.scrub.get() else { return };
    let (done, total) = status.pass_bytes;
    out.add(PASSES, status.passes);
    if status.last_pass_ms != 0 {
        out.add(LAST_PASS, status.last_pass_ms / 1_000);
    }
    out.add(DONE, if total > 0 { done as f64 / total as f64 } else { 1.0 });
    out.add(BYTES, status.read_bytes);
    out.add(CORRUPT_FILES, status.corrupt_files);
    out.add(REPAIRED_FILES, status.repaired_files);
    out.add(ERRORS, status.errors);
    out.add(CORRUPT_REPLICAS, status.corrupt_replicas);
}
