//! Metrics from a node's counters and histograms: requests, Raft, the read gate and the disk. They are read
//! from shared state, so they do not depend on a responsive shard.

use chronik_wire::api::ApiKey;

use super::exposition::{Exposition, Metric};
use crate::health;
use crate::node::LocalNode;

/// The `stats()` counters that are exported, as tuples of counter name, metric name and help text.
#[rustfmt::skip]
const STATS_METRICS: &[(&str, &str, &str)] = &[
    ("records_appended", "kafka_server_brokertopicmetrics_messagesin_total",
        "Records that producers have written to this node."),
    ("bytes_appended", "kafka_server_brokertopicmetrics_bytesin_total",
        "Bytes that producers have written to this node."),
    ("bytes_fetched", "kafka_server_brokertopicmetrics_bytesout_total",
        "Bytes that clients have fetched from this node."),
    ("connections_open", "chronik_connections", "Open client connections."),
    ("connections_refused", "chronik_connections_refused_total", "Connections rejected because of a connection limit."),
    ("fetches_served_as_leader", "chronik_leader_reads_total", "Partition reads that this node served as the leader."),
    ("fetches_served_as_follower", "chronik_follower_reads_total",
        "Partition reads that this node served as a follower."),
    ("fetches_forwarded", "chronik_forwarded_reads_total",
        "Partition reads on the pinned address that another node served."),
    ("read_gate_passes", "chronik_read_gate_passes_total", "Requests that passed the read gate."),
    ("read_gate_rounds", "chronik_read_gate_rounds_total", "Exchanges with other nodes that the read gate started."),
    ("read_gate_fallbacks", "chronik_read_gate_fallbacks_total",
        "Reads that fell back to a ReadIndex round for their partition."),
    ("read_gate_timeouts", "chronik_read_gate_timeouts_total", "Requests that timed out at the read gate."),
    ("campaigns", "chronik_raft_elections_started_total", "Raft elections that this node started."),
    ("elections_won", "chronik_raft_elections_won_total", "Raft elections that this node won."),
    ("leaderships_lost", "chronik_raft_leaderships_lost_total",
        "Times that this node lost the leadership of a partition."),
    ("entries_applied", "chronik_raft_entries_applied_total", "Raft log entries applied."),
    ("snapshots_installed", "chronik_raft_snapshots_installed_total",
        "Raft snapshots received from a leader and installed."),
    ("snapshots_too_large", "chronik_raft_snapshots_too_large_total",
        "Raft snapshots not stored or not sent because of their size."),
    ("state_limit_rejections", "chronik_state_limit_rejections_total",
        "Requests rejected because coordinator state or metadata is at a limit."),
    ("ticks_skipped", "chronik_raft_ticks_skipped_total", "Raft ticks skipped for lack of CPU time."),
    ("peer_bytes_in", "chronik_peer_received_bytes_total", "Bytes received from other nodes over TCP."),
    ("peer_bytes_out", "chronik_peer_sent_bytes_total", "Bytes sent to other nodes over TCP."),
    ("peer_messages_corrupt", "chronik_peer_messages_corrupt_total", "Messages from other nodes that arrived corrupt."),
    ("peer_messages_dropped", "chronik_peer_messages_dropped_total", "Messages to other nodes that were dropped."),
    ("sync_failures", "chronik_disk_sync_failures_total", "Disk syncs that failed."),
    ("disk_full_refusals", "chronik_disk_full_refusals_total", "Writes rejected for lack of disk space."),
    ("damage_refusals", "chronik_disk_damaged_reads_total", "Reads and log openings that found corrupt data."),
    ("disk_rollbacks", "chronik_disk_rollbacks_total",
        "Times that this node found its disk restored from an older copy."),
    ("log_conflicts", "chronik_raft_log_conflicts_total",
        "Times that a replica found its committed log to differ from another replica's."),
    ("replicas_diverged", "chronik_raft_replicas_diverged_total",
        "Replicas stopped because their log differs from the majority's."),
    ("compactions", "chronik_compactions_total", "Completed log compactions."),
    ("compaction_passes", "chronik_compaction_passes_total", "Completed passes of log compactions."),
];

const BUILD: Metric = ("chronik_build_info", "Always 1; the version label holds the chronik version.");
const LEVEL: Metric = ("chronik_cluster_level", "The cluster level at which this node runs.");
const MAX_LEVEL: Metric =
    ("chronik_max_supported_level", "The highest cluster level that this node supports.");
const READY: Metric = ("chronik_ready", "1 if /readyz reports the node as ready, otherwise 0.");
const HAS_VOTE: Metric =
    ("chronik_node_has_vote", "1 if the disk of this node counts toward majorities, otherwise 0.");
const RECOVERING: Metric = (
    "chronik_disk_rollback_recovering",
    "1 while replicas on a restored disk have not regained their votes.",
);
const REQUESTS: Metric = ("kafka_network_requestmetrics_requests_total", "Completed client requests.");
const DURATIONS: Metric = (
    "chronik_request_duration_seconds",
    "Time from the arrival of a request to its response, including long polls.",
);
const ERRORS: Metric =
    ("chronik_request_errors_total", "Responses that contain an error, by their first error code.");
const GATE_WAITS: Metric = ("chronik_read_gate_wait_seconds", "Time that fetches wait at the read gate.");
const SYNCS: Metric =
    ("chronik_disk_sync_seconds", "Time to sync all writes since the previous sync to disk.");
const LONGEST_TURN: Metric = (
    "chronik_shard_longest_turn_seconds",
    "Longest CPU time for which a shard did not get to its replicas, in the last minute.",
);
const CERTIFICATE_EXPIRY: Metric = (
    "chronik_certificate_expiry_timestamp_seconds",
    "Unix time at which the first certificate in a listener's key store or trust store expires.",
);

pub(super) fn write(out: &mut Exposition, node: &dyn LocalNode) {
    out.add_with_labels(BUILD, &[("version", env!("CARGO_PKG_VERSION"))], &1);
    out.add(LEVEL, node.state().membership.active_level().0);
    out.add(MAX_LEVEL, node.state().config.max_level.0);
    out.add(READY, u8::from(health::not_ready_reason(node.state()).is_none()));
    out.add(RECOVERING, u8::from(node.state().membership.is_recovering_from_rollback()));
    let membership = &node.state().membership;
    out.add(HAS_VOTE, u8::from(membership.has_vote() && !membership.is_recovering_from_rollback()));
    for ((listener, store), seconds) in node.certificate_expiries() {
        out.add_with_labels(CERTIFICATE_EXPIRY, &[("listener", &listener), ("store", store)], &seconds);
    }
    for (shard, seconds) in node.longest_turn_seconds().iter().enumerate() {
        out.add_with_labels(LONGEST_TURN, &[("shard", &shard.to_string())], seconds);
    }
    let stats = node.stats();
    for (counter, name, help) in STATS_METRICS {
        out.add((name, help), stats[*counter]);
    }
    let counters = &node.state().counters;
    for api in ApiKey::ALL {
        let durations = counters.request_timings.durations(*api);
        let count: u64 = durations.bucket_counts().sum();
        // Omit the APIs that have received no requests, which is most of them.
        if count > 0 {
            out.add_with_labels(REQUESTS, &[("request", api.name())], &count);
            out.add_histogram(DURATIONS, &[("request", api.name())], durations);
        }
    }
    for ((api, error), count) in counters.request_timings.error_counts() {
        out.add_with_labels(
            ERRORS,
            &[("request", api), ("error", error.name().unwrap_or(&error.to_string()))],
            &count,
        );
    }
    out.add_histogram(GATE_WAITS, &[], &counters.gate_timings);
    out.add_histogram(SYNCS, &[], node.disk_sync_histogram());
}
