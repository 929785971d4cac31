//! A chronik cluster in the child process, and what its parent may ask: `stats` of all nodes, `stats 2` of one,
//! `http` (its address), and `advance` (a second of its clock).

use std::collections::BTreeMap;

use chronik_node::NodeId;

use super::{announce_ready, serve_commands};
use crate::cluster::{ClusterArgs, with_context};
use crate::error::BenchError;

/// How far `advance` moves the clock, in milliseconds.
const ADVANCE_MS: i64 = 1_000;

/// Serves until standard input ends.
pub(super) fn run(args: &ClusterArgs) -> Result<(), BenchError> {
    let cluster = args.start()?;
    let bootstrap = cluster.bootstrap_servers();
    let first = bootstrap.split(',').next().unwrap_or_default().to_owned();
    announce_ready(&format!("address={first} bootstrap={bootstrap}"));
    serve_commands(|line| match line {
        "stats" => format_stats(&cluster.stats()),
        "http" => format!("url={}", cluster.http_url().unwrap_or_default()),
        // Time enough for everything that the brokers do from time to time to be done at once.
        "advance" => match cluster.advance(ADVANCE_MS) {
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
