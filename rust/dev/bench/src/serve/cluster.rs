//! Runs a chronik cluster in the child process. The parent can send these commands:
//!
//! - `stats` returns the counters summed over all nodes, and `stats 2` those of node 2.
//! - `http` returns the URL of the web UI, and `registry` that of the Schema Registry.
//! - `advance` advances the broker clock by one second.

use std::collections::BTreeMap;

use chronik_node::NodeId;

use super::protocol::{announce_ready, serve_commands};
use crate::cluster::{ClusterArgs, with_context};
use crate::error::BenchError;

/// How far `advance` moves the clock, in milliseconds.
const ADVANCE_MS: i64 = 1_000;

/// Serves until standard input closes.
pub(super) fn run(args: &ClusterArgs) -> Result<(), BenchError> {
    let cluster = args.start()?;
    let bootstrap = cluster.bootstrap_servers();
    let first = bootstrap.split(',').next().unwrap_or_default().to_owned();
    announce_ready(&format!("address={first} bootstrap={bootstrap}"));
    serve_commands(|line| match line {
        "stats" => format_stats(&cluster.stats()),
        "http" => format!("url={}", cluster.http_url().unwrap_or_default()),
        "registry" => format!("url={}", cluster.schema_registry_url().unwrap_or_default()),
        // Runs the brokers' periodic work, such as compaction, immediately and waits for it to finish.
        "advance" => match cluster.advance_clock(ADVANCE_MS) {
            Ok(()) => "done=1".to_owned(),
            Err(error) => format!("done=0 {error}"),
        },
        other => {
            let node = other.strip_prefix("stats ").and_then(|node| node.parse().ok());
            node.and_then(|node| cluster.node_stats(NodeId(node)).ok())
                .map_or_else(String::new, |stats| format_stats(&stats))
        }
    });
    cluster.stop().map_err(with_context("stopping the cluster"))
}

fn format_stats(stats: &BTreeMap<String, u64>) -> String {
    let pairs = stats.iter().map(|(name, value)| format!("{name}={value}"));
    pairs.collect::<Vec<_>>().join(" ")
}
