//! What a node counts as it goes: requests, Raft, the read gate, the disk. No shard is asked for it.

use chronik_wire::api::ApiKey;

use super::exposition::{Exposition, Metric};
use crate::health;
use crate::node::LocalNode;

/// The counters of `stats()` that operators watch, each with the name and the meaning of its metric.
#[rustfmt::skip]
const OF_STATS: &[(&str, &str, &str)] = &[
    ("records_appended", "kafka_server_brokertopicmetrics_messagesin_total", "Records that producers wrote here."),
    ("bytes_appended", "kafka_server_brokertopicmetrics_bytesin_total", "Bytes that producers wrote here."),
    ("bytes_fetched", "kafka_server_brokertopicmetrics_bytesout_total", "Bytes that fetches of clients read here."),
    ("connections_open", "chronik_connections", "Open connections of clients."),
    ("connections_refused", "chronik_connections_refused_total", "Connections refused over a limit."),
    ("fetches_served_as_leader", "chronik_leader_reads_total", "Reads of a partition served as its leader."),
    ("fetches_served_as_follower", "chronik_follower_reads_total", "Reads of a partition served as a follower."),
    ("read_gate_passes", "chronik_read_gate_passes_total", "Requests that passed the read gate."),
    ("read_gate_rounds", "chronik_read_gate_rounds_total", "Times that the read gate asked a leader."),
    ("read_gate_timeouts", "chronik_read_gate_timeouts_total", "Requests that ran out of time at the read gate."),
    ("campaigns", "chronik_raft_elections_started_total", "Elections started here."),
    ("elections_won", "chronik_raft_elections_won_total", "Elections won here."),
    ("leaderships_lost", "chronik_raft_leaderships_lost_total", "Leaderships that ended here."),
    ("entries_applied", "chronik_raft_entries_applied_total", "Entries applied."),
    ("snapshots_installed", "chronik_raft_snapshots_installed_total", "Snapshots taken over from a leader."),
    ("ticks_skipped", "chronik_raft_ticks_skipped_total", "Ticks left out for want of processor time."),
    ("peer_bytes_in", "chronik_peer_received_bytes_total", "Bytes from other nodes over TCP."),
    ("peer_bytes_out", "chronik_peer_sent_bytes_total", "Bytes to other nodes over TCP."),
    ("peer_messages_dropped", "chronik_peer_messages_dropped_total", "Messages to other nodes that were lost."),
    ("sync_failures", "chronik_disk_sync_failures_total", "Syncs that failed."),
    ("disk_full_refusals", "chronik_disk_full_refusals_total", "Writes refused for want of space."),
    ("damage_refusals", "chronik_disk_damaged_reads_total", "Reads that met damaged data."),
    ("compactions", "chronik_compactions_total", "Compactions that are done."),
];

const BUILD: Metric = ("chronik_build_info", "The version, as a label.");
const READY: Metric = ("chronik_ready", "Whether the node is ready, as /readyz says.");
const REQUESTS: Metric =
    ("kafka_network_requestmetrics_requests_total", "Requests of clients that have ended.");
const DURATIONS: Metric =
    ("chronik_request_duration_seconds", "From a request's arrival to its response, long polls included.");
const ERRORS: Metric = ("chronik_request_errors_total", "Responses that tell of an error, by the first.");
const GATE_WAITS: Metric = ("chronik_read_gate_wait_seconds", "How long fetches wait at the read gate.");
const SYNCS: Metric =
    ("chronik_disk_sync_seconds", "How long it takes to sync what was written since the last sync.");

pub(super) fn write(out: &mut Exposition, node: &dyn LocalNode) {
    out.add_with(BUILD, &[("version", env!("CARGO_PKG_VERSION"))], &1);
    out.add(READY, u8::from(health::not_ready(node.state()).is_none()));
    let stats = node.stats();
    for (counter, name, help) in OF_STATS {
        out.add((name, help), stats[*counter]);
    }
    let counters = &node.state().counters;
    for api in ApiKey::ALL {
        let durations = counters.request_timings.durations(*api);
        let count: u64 = durations.buckets().sum();
        // Most APIs are never asked for.
        if count > 0 {
            out.add_with(REQUESTS, &[("request", api.name())], &count);
            out.histogram(DURATIONS, &[("request", api.name())], durations);
        }
    }
    for ((api, error), count) in counters.request_timings.errors() {
        out.add_with(
            ERRORS,
            &[("request", api), ("error", error.name().unwrap_or(&error.to_string()))],
            &count,
        );
    }
    out.histogram(GATE_WAITS, &[], &counters.gate_timings);
    out.histogram(SYNCS, &[], node.sync_timings());
}
