//! The environment variables that configure `chronik-server`. Obsolete variables are listed in `compat`.
//!
//! `--help` prints this table, the resolver looks names up in it, and an unknown `CHRONIK_` variable causes a warning.

use crate::compat;

/// One environment variable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Variable {
    /// Its name.
    pub name: &'static str,
    /// What it sets, for `--help`.
    pub help: &'static str,
}

macro_rules! variables {
    ($($(#[$meta:meta])* $constant:ident = $name:literal, $help:literal;)*) => {
        $($(#[$meta])* pub const $constant: Variable =
            Variable { name: $name, help: $help };)*
        /// All of them, in the order of `--help`.
        pub const ALL: &[Variable] = &[$($constant),*];
    };
}

variables! {
    /// The configuration file.
    CLUSTER_CONFIG = "CHRONIK_CLUSTER_CONFIG", "path of the TOML configuration file";
    /// This node's id.
    NODE_ID = "CHRONIK_NODE_ID", "id of this node, as in the list of peers";
    /// Cluster or single node.
    CLUSTER_ENABLED = "CHRONIK_CLUSTER_ENABLED", "set to false to ignore the peers and run as a single node";
    /// The members, in short form.
    CLUSTER_PEERS = "CHRONIK_CLUSTER_PEERS",
        "initial nodes as host:kafka:raft,... with ids assigned in order from 1; enables cluster mode";
    /// The own Raft listener.
    RAFT_ADDR = "CHRONIK_RAFT_ADDR",
        "Raft listener of this node, host:port (default: its peer entry, or 127.0.0.1:5001)";
    /// The others' Raft listeners.
    RAFT_PEERS = "CHRONIK_RAFT_PEERS", "Raft listeners of the other nodes, 2@host:port,...";
    /// The secret of the Raft port.
    RAFT_SECRET = "CHRONIK_RAFT_SECRET", "shared secret with which nodes authenticate each other (default: none)";
    /// A cluster to join.
    JOIN = "CHRONIK_JOIN", "Raft listeners of a running cluster to join, host:port,...";
    /// Replicas of new topics.
    REPLICATION_FACTOR = "CHRONIK_REPLICATION_FACTOR",
        "replication factor of new topics (default: 3, at most the number of nodes)";
    /// In-sync replicas of new topics.
    MIN_INSYNC_REPLICAS = "CHRONIK_MIN_INSYNC_REPLICAS",
        "in-sync replicas required for a produce with acks=all (default: 2)";
    /// The Kafka port.
    KAFKA_PORT = "CHRONIK_KAFKA_PORT", "port of the Kafka listener (default: this node's peer entry, or 9092)";
    /// The Kafka listener.
    BIND_ADDR = "CHRONIK_BIND_ADDR",
        "host or host:port of the Kafka listener (default: 0.0.0.0, or loopback if nothing is advertised)";
    /// The Kafka address clients are told.
    ADVERTISED_ADDR = "CHRONIK_ADVERTISED_ADDR",
        "host or host:port advertised to clients (default: this node's peer entry)";
    /// The Kafka port clients are told.
    ADVERTISED_PORT = "CHRONIK_ADVERTISED_PORT", "port advertised to clients (default: the bound port)";
    /// The pinned listener.
    PINNED_PORT = "CHRONIK_PINNED_PORT",
        "port of a second listener on which this node serves all reads itself (default: off)";
    /// The rack.
    RACK = "CHRONIK_RACK", "rack of this node, for clients that read from the nearest replica (default: none)";
    /// Follower reads.
    FETCH_FROM_FOLLOWERS = "CHRONIK_FETCH_FROM_FOLLOWERS", "whether followers serve reads (default: true)";
    /// The cap of the read gate.
    FETCH_FOLLOWER_MAX_WAIT_MS = "CHRONIK_FETCH_FOLLOWER_MAX_WAIT_MS",
        "how long a read waits for confirmation that the replica is up to date (default: 5000)";
    /// The data directory.
    DATA_DIR = "CHRONIK_DATA_DIR",
        "data directory, created if missing (default: ./data, or ./data/node-ID in a cluster)";
    /// When an acknowledged byte is on disk.
    DURABILITY = "CHRONIK_DURABILITY",
        "fsync: acknowledge once a majority has synced; os: once it has written (default: fsync)";
    /// The segment size.
    WAL_ROTATION_SIZE = "CHRONIK_WAL_ROTATION_SIZE", "segment size in KB, MB or GB (default: 250MB)";
    /// Threads.
    SHARDS = "CHRONIK_SHARDS", "number of threads that serve partitions (default: one per core, at most 64)";
    /// Log lines.
    RUST_LOG = "RUST_LOG", "log filter: a level, or target=level,... (default: info)";
    /// The web UI.
    HTTP = "CHRONIK_HTTP", "port (on loopback) or host:port for the web UI, metrics and health checks (default: off)";
    /// Its names.
    HTTP_HOSTS = "CHRONIK_HTTP_HOSTS",
        "host names accepted in HTTP requests, in addition to the bound and advertised ones";
    /// A metrics listener.
    METRICS_PORT = "CHRONIK_METRICS_PORT",
        "port for metrics and health checks only, on the host of the Kafka listener (default: off)";
}

/// Variables of the command `chronik`, which may be set in the same shell.
pub const CLIENT_VARIABLES: &[&str] = &["CHRONIK_BOOTSTRAP_SERVER", "CHRONIK_COMMAND_CONFIG"];

/// The variable with this name.
pub fn find(name: &str) -> Option<&'static Variable> {
    ALL.iter().find(|variable| variable.name == name)
}

/// A value without the quotes around it: a shell takes them for its own, `docker run --env-file` hands them on.
pub(crate) fn unquote(value: &str) -> &str {
    let value = value.trim();
    let strip_quotes = |quote: char| value.strip_prefix(quote)?.strip_suffix(quote);
    strip_quotes('"').or_else(|| strip_quotes('\'')).unwrap_or(value).trim()
}

/// Whether Kubernetes set this for a Service: one named `chronik-kafka` puts `tcp://10.0.0.1:9092` into
/// `CHRONIK_KAFKA_PORT` of every pod.
pub(crate) fn is_service_link(value: &str) -> bool {
    value.starts_with("tcp://") || value.starts_with("udp://")
}

/// The table that `--help` ends with.
pub(crate) fn help() -> String {
    let mut text = String::from(
        "Environment variables (flags override them, and they override the configuration file):\n",
    );
    for variable in ALL {
        text.push_str(&format!("  {:<35} {}\n", variable.name, variable.help));
    }
    text.push_str("Accepted for old configurations, but ignored:\n");
    for (name, reason) in compat::IGNORED_VARIABLES {
        text.push_str(&format!("  {name:<35} {reason}\n"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_have_the_chronik_prefix() {
        let mut names: Vec<&str> = ALL.iter().map(|variable| variable.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), ALL.len());
        assert!(names.iter().all(|name| compat::reason_for_ignoring(name).is_none()));
        assert!(names.iter().all(|name| name.starts_with("CHRONIK_") || *name == "RUST_LOG"));
    }

    #[test]
    fn only_matching_quotes_are_stripped() {
        for (value, text) in [("\"a b\"", "a b"), (" 'a' ", "a"), ("\"a", "\"a"), ("\"", "\""), ("''", "")] {
            assert_eq!(unquote(value), text);
        }
    }

    #[test]
    fn help_lists_every_variable() {
        let help = help();
        assert!(ALL.iter().all(|variable| help.contains(variable.name)));
        assert!(compat::IGNORED_VARIABLES.iter().all(|(name, _)| help.contains(name)));
    }
}
