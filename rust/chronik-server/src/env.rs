//! The environment variables that configure `chronik-server`.
//!
//! `--help` prints this table, and `settings` reports every `CHRONIK_` variable that it does not recognize.

/// An environment variable that configures the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Variable {
    pub name: &'static str,
    /// The description that `--help` prints.
    pub help: &'static str,
}

macro_rules! variables {
    ($($(#[$meta:meta])* $constant:ident = $name:literal, $help:literal;)*) => {
        $($(#[$meta])* pub const $constant: Variable =
            Variable { name: $name, help: $help };)*
        /// All supported variables, in the order in which `--help` lists them.
        pub const ALL: &[Variable] = &[$($constant),*];
    };
}

variables! {
    CLUSTER_CONFIG = "CHRONIK_CLUSTER_CONFIG", "path of the configuration file: TOML, or Kafka's server.properties";
    KAFKA_VARIABLES = "CHRONIK_KAFKA_VARIABLES",
        "apply or ignore Kafka's KAFKA_* variables (default: apply; data from before release 0.6 has no default)";
    NODE_ID = "CHRONIK_NODE_ID", "id of this node, as in the list of peers";
    POD_NAME = "CHRONIK_POD_NAME", "name of a StatefulSet's pod, whose ordinal is the default node id";
    CLUSTER_ENABLED = "CHRONIK_CLUSTER_ENABLED", "set to false to ignore the peers and run as a single node";
    CLUSTER_PEERS = "CHRONIK_CLUSTER_PEERS",
        "initial nodes as host:kafka:raft,... with ids assigned in order from 1; enables cluster mode";
    RAFT_ADDR = "CHRONIK_RAFT_ADDR",
        "Raft listener of this node, host:port (default: its peer entry, or 127.0.0.1:5001)";
    RAFT_PEERS = "CHRONIK_RAFT_PEERS", "Raft listeners of the other nodes, 2@host:port,...";
    RAFT_SECRET = "CHRONIK_RAFT_SECRET", "shared secret with which nodes authenticate each other (default: none)";
    JOIN = "CHRONIK_JOIN", "Raft listeners of a running cluster to join, host:port,...";
    AUTO_READMIT = "CHRONIK_AUTO_READMIT",
        "when a node on an empty disk regains its vote by itself: never, safe or always (default: never)";
    REPLICATION_FACTOR = "CHRONIK_REPLICATION_FACTOR",
        "replication factor of new topics (default: 3, at most the number of nodes)";
    MIN_INSYNC_REPLICAS = "CHRONIK_MIN_INSYNC_REPLICAS",
        "in-sync replicas required for a produce with acks=all (default: 2)";
    KAFKA_PORT = "CHRONIK_KAFKA_PORT", "port of the Kafka listener (default: this node's peer entry, or 9092)";
    BIND_ADDR = "CHRONIK_BIND_ADDR",
        "host or host:port of the Kafka listener (default: 0.0.0.0, or loopback if nothing is advertised)";
    ADVERTISED_ADDR = "CHRONIK_ADVERTISED_ADDR",
        "host or host:port advertised to clients (default: this node's peer entry)";
    ADVERTISED_PORT = "CHRONIK_ADVERTISED_PORT", "port advertised to clients (default: the bound port)";
    PINNED_PORT = "CHRONIK_PINNED_PORT",
        "port of a second listener on which this node serves reads from its own replicas (default: off)";
    RACK = "CHRONIK_RACK", "rack of this node, for clients that read from the nearest replica (default: none)";
    FETCH_FROM_FOLLOWERS = "CHRONIK_FETCH_FROM_FOLLOWERS", "whether followers serve reads (default: true)";
    /// The maximum wait at the read gate, in milliseconds.
    FETCH_FOLLOWER_MAX_WAIT_MS = "CHRONIK_FETCH_FOLLOWER_MAX_WAIT_MS",
        "how long a read waits for confirmation that the replica is up to date (default: 5000)";
    DATA_DIR = "CHRONIK_DATA_DIR",
        "data directory, created if missing (default: ./data, or ./data/node-ID in a cluster)";
    DEFAULT_DATA_DIR = "CHRONIK_DEFAULT_DATA_DIR", "data directory if no other setting names one, for images and units";
    DURABILITY = "CHRONIK_DURABILITY",
        "fsync: a replica acknowledges once it has synced; os: once it has written (default: fsync)";
    WAL_ROTATION_SIZE = "CHRONIK_WAL_ROTATION_SIZE", "segment size in KB, MB or GB (default: 250MB)";
    SHARDS = "CHRONIK_SHARDS", "number of threads that serve partitions (default: cores minus one, from 1 to 64)";
    MEMORY_LIMIT = "CHRONIK_MEMORY_LIMIT",
        "memory that the node stays within (default: the container's limit, or the machine's memory)";
    RUST_LOG = "RUST_LOG", "log filter: a level, or target=level,... (default: info)";
    HTTP = "CHRONIK_HTTP", "port (on loopback) or host:port for the web UI, metrics and health checks (default: off)";
    SCHEMA_REGISTRY = "CHRONIK_SCHEMA_REGISTRY",
        "port (on loopback) or host:port for the Schema Registry (default: off)";
    HTTP_HOSTS = "CHRONIK_HTTP_HOSTS",
        "host names accepted in HTTP requests, in addition to the bound and advertised ones";
    METRICS_PORT = "CHRONIK_METRICS_PORT",
        "port for metrics and health checks only, on the host of the Kafka listener (default: off)";
}

/// Variables of the `chronik` command-line client. They may be set in the same shell, so the server does not
/// warn about them.
pub const CLIENT_VARIABLES: &[&str] =
    &["CHRONIK_BOOTSTRAP_SERVER", "CHRONIK_COMMAND_CONFIG", "CHRONIK_CONTROL_URL"];

/// Returns the supported variable with this name.
pub fn find_variable(name: &str) -> Option<&'static Variable> {
    ALL.iter().find(|variable| variable.name == name)
}

/// Strips surrounding quotes from a value. A shell removes them, but `docker run --env-file` passes them
/// through.
pub(crate) fn unquote(value: &str) -> &str {
    let value = value.trim();
    let strip_quotes = |quote: char| value.strip_circumfix(quote, quote);
    strip_quotes('"').or_else(|| strip_quotes('\'')).unwrap_or(value).trim()
}

/// Whether the value is a Kubernetes service link. For example, a Service named `chronik-kafka` sets
/// `CHRONIK_KAFKA_PORT` to `tcp://10.0.0.1:9092` in every pod.
pub(crate) fn is_kubernetes_service_link(value: &str) -> bool {
    value.starts_with("tcp://") || value.starts_with("udp://")
}

/// Returns the table of environment variables that is printed at the end of `--help`.
pub(crate) fn help_text() -> String {
    let mut text = String::from(
        "Environment variables (flags override them, and they override the configuration file; Kafka's KAFKA_* \
         variables apply too):\n",
    );
    for variable in ALL {
        text.push_str(&format!("  {:<35} {}\n", variable.name, variable.help));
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
        let help = help_text();
        assert!(ALL.iter().all(|variable| help.contains(variable.name)));
    }
}
