//! Every environment variable that `chronik-server` knows, in one place.
//!
//! The names come from the original design and stay valid; new ones of ours follow its style. `--help` prints this
//! table, the resolver looks names up in it, and a `CHRONIK_` variable that is not in it gives a warning.

/// One environment variable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Variable {
    /// Its name.
    pub name: &'static str,
    /// What it sets, for `--help`.
    pub help: &'static str,
    /// Whether it does anything here.
    pub effect: Effect,
}

/// Whether a variable does anything.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// It does what its help says.
    Used,
    /// The original design had it; it is accepted and does nothing, for this reason.
    None(&'static str),
}

macro_rules! variables {
    ($($(#[$meta:meta])* $constant:ident = $name:literal, $help:literal $(, no effect: $reason:literal)?;)*) => {
        $($(#[$meta])* pub const $constant: Variable =
            Variable { name: $name, help: $help, effect: variables!(@effect $($reason)?) };)*
        /// All of them, in the order of `--help`.
        pub const ALL: &[Variable] = &[$($constant),*];
    };
    (@effect) => { Effect::Used };
    (@effect $reason:literal) => { Effect::None($reason) };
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
    /// The WAL profile.
    WAL_PROFILE = "CHRONIK_WAL_PROFILE", "profile of the old write-ahead log",
        no effect: "the log has no profiles; CHRONIK_DURABILITY controls syncing";
    /// The produce profile.
    PRODUCE_PROFILE = "CHRONIK_PRODUCE_PROFILE", "profile of the old produce path",
        no effect: "batching is automatic";
    /// The admin port.
    ADMIN_PORT = "CHRONIK_ADMIN_PORT", "port of the old admin listener",
        no effect: "administration uses the Kafka protocol";
    /// The search port.
    SEARCH_PORT = "CHRONIK_SEARCH_PORT", "port of the old search listener", no effect: "search is not supported";
    /// Switch of the old search.
    DISABLE_SEARCH = "CHRONIK_DISABLE_SEARCH", "switches the old search off", no effect: "search is not supported";
    /// The old metadata store.
    FILE_METADATA = "CHRONIK_FILE_METADATA", "the old metadata store",
        no effect: "metadata is stored in a replicated log";
}

/// Beginnings of further names of the original design that are accepted and do nothing.
pub const NO_EFFECT_PREFIXES: &[(&str, &str)] = &[
    ("CHRONIK_SNAPSHOT_", "snapshots are taken at segment boundaries"),
    ("CHRONIK_OBJECT_STORE", "object storage is not supported"),
    ("CHRONIK_S3_", "object storage is not supported"),
    ("CHRONIK_GCS_", "object storage is not supported"),
    ("CHRONIK_AZURE_", "object storage is not supported"),
];

/// Variables of the command `chronik`, which may be set in the same shell.
pub const OF_THE_COMMAND_LINE: &[&str] = &["CHRONIK_BOOTSTRAP_SERVER", "CHRONIK_COMMAND_CONFIG"];

/// The variable with this name.
pub fn find(name: &str) -> Option<&'static Variable> {
    ALL.iter().find(|variable| variable.name == name)
}

/// A value without the quotes around it: a shell takes them for its own, `docker run --env-file` hands them on.
pub(crate) fn unquoted(value: &str) -> &str {
    let value = value.trim();
    let within = |quote: char| value.strip_prefix(quote)?.strip_suffix(quote);
    within('"').or_else(|| within('\'')).unwrap_or(value).trim()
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
        if variable.effect == Effect::Used {
            text.push_str(&format!("  {:<35} {}\n", variable.name, variable.help));
        }
    }
    text.push_str("Accepted for old configurations, but ignored:\n");
    for variable in ALL {
        if let Effect::None(reason) = variable.effect {
            text.push_str(&format!("  {:<35} {reason}\n", variable.name));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_ours_begin_alike() {
        let mut names: Vec<&str> = ALL.iter().map(|variable| variable.name).collect();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), ALL.len());
        assert!(names.iter().all(|name| name.starts_with("CHRONIK_") || *name == "RUST_LOG"));
    }

    #[test]
    fn quotes_go_in_pairs() {
        for (value, text) in [("\"a b\"", "a b"), (" 'a' ", "a"), ("\"a", "\"a"), ("\"", "\""), ("''", "")] {
            assert_eq!(unquoted(value), text);
        }
    }

    #[test]
    fn help_lists_every_variable() {
        let help = help();
        assert!(ALL.iter().all(|variable| help.contains(variable.name)));
    }
}
