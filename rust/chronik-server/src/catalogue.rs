//! The settings of `chronik-server`, one row each: its type, flag, variable, TOML key, default and description.
//!
//! The command line, `--help`, the accepted keys of the file and the table in the manual all follow from [`rows`].
//! The rows here are the settings that only a server has. A broker setting gets a flag, a variable or a key in its own
//! row of [`chronik_node::config_catalogue`].

use chronik_node::address::HostPort;
use chronik_node::config_catalogue::{ConfigKey, ServerNames, broker_keys};
use chronik_node::{AutoReadmit, Durability};

use crate::values::*;

/// The maximum number of shard threads in one process.
const SHARDS_MAX: usize = 64;
const REPLICAS_MAX: usize = i16::MAX as usize;

macro_rules! settings {
    ($($constant:ident: $type:ty = $parse:expr, $row:expr;)*) => {
        $(pub(crate) const $constant: Setting<$type> = Setting { row: $row, parse: $parse };)*
        const OWN_ROWS: &[Row] = &[$($constant.row),*];
    };
}

settings! {
    CONFIG: String = parse_text,
        row("Configuration file: TOML, or Kafka's `server.properties`").see("../operating/kafka-configuration.md")
            .flag("--config", "FILE").variable("CHRONIK_CLUSTER_CONFIG");
    SET: String = parse_text,
        row("A broker setting, like those in the table `[config]`. The flag can be repeated").see("settings.md")
            .flag("--set", "NAME=VALUE");
    KAFKA_VARIABLES: bool = parse_apply_or_ignore,
        row("Whether to `apply` or `ignore` the `KAFKA_*` variables. Required with them if a release before 0.6 \
             created the data directory")
            .variable("CHRONIK_KAFKA_VARIABLES").key("kafka_variables").default("apply");
    NODE_ID: i32 = parse_node_id,
        row("This node's id, as in the list of peers")
            .flag("--node-id", "ID").variable("CHRONIK_NODE_ID").key("node_id").default("1 for a single node");
    POD_NAME: i32 = parse_pod_ordinal,
        row("Name of a StatefulSet's pod, whose ordinal is the default node id").variable("CHRONIK_POD_NAME");
    DATA_DIR: String = parse_text,
        row("Data directory, created if missing")
            .flag("--data-dir", "DIRECTORY").variable("CHRONIK_DATA_DIR").key("data_dir")
            .default("`./data`, or `./data/node-ID` in a cluster");
    DEFAULT_DATA_DIR: String = parse_text,
        row("Fallback data directory, for the image and systemd").variable("CHRONIK_DEFAULT_DATA_DIR");
    DURABILITY: Durability = parse_durability,
        row("Whether a replica acknowledges a write once it is synced (`fsync`) or once it is written (`os`)")
            .see("../concepts/durability.md#unclean-stops")
            .flag("--durability", "MODE").variable("CHRONIK_DURABILITY").key("durability").default("fsync");
    KAFKA_PORT: u16 = parse_port,
        row("Port of the Kafka listener")
            .flag("--kafka-port", "PORT").variable("CHRONIK_KAFKA_PORT").key("kafka_port")
            .default("this node's peer entry, or 9092");
    BIND: (String, Option<u16>) = parse_host_or_address,
        row("Host or host:port of the Kafka listener")
            .flag("--bind", "ADDRESS").variable("CHRONIK_BIND_ADDR").key("bind.kafka")
            .default("`0.0.0.0`; `::` if an IPv6 address is advertised; loopback if nothing or a loopback address is \
                      advertised");
    ADVERTISE: (String, Option<u16>) = parse_host_or_address,
        row("Host or host:port advertised to clients")
            .flag("--advertise", "ADDRESS").variable("CHRONIK_ADVERTISED_ADDR").key("advertise.kafka")
            .default("this node's peer entry, or the listener's address");
    ADVERTISED_PORT: u16 = parse_port,
        row("Port advertised to clients").variable("CHRONIK_ADVERTISED_PORT").default("the bound port");
    DEFAULT_BIND: (String, Option<u16>) = parse_host_or_address,
        row("The image's fallback for the host of the Kafka listener").key("defaults.bind");
    DEFAULT_ADVERTISE: (String, Option<u16>) = parse_host_or_address,
        row("The image's fallback for the advertised host of a listener on all interfaces").key("defaults.advertise");
    PINNED_PORT: u16 = parse_port,
        row("Port of the pinned address, on which this node serves reads from its own replicas")
            .see("../concepts/follower-reads.md#choose-a-replica")
            .flag("--pinned-port", "PORT").variable("CHRONIK_PINNED_PORT").key("pinned_port");
    HTTP: HostPort = parse_port_or_address,
        row("Port (on loopback) or host:port of the web UI, metrics and health checks")
            .see("../operating/monitoring.md#web-ui")
            .flag("--http", "PORT").variable("CHRONIK_HTTP").key("http");
    METRICS_PORT: u16 = parse_port,
        row("Port for metrics and health checks only, on the host of the Kafka listener").see("metrics.md")
            .flag("--metrics-port", "PORT").variable("CHRONIK_METRICS_PORT").key("metrics_port");
    SCHEMA_REGISTRY: HostPort = parse_port_or_address,
        row("Port (on loopback) or host:port of the Schema Registry")
            .flag("--schema-registry", "PORT").variable("CHRONIK_SCHEMA_REGISTRY").key("schema_registry");
    HTTP_HOSTS: Vec<String> = parse_names,
        row("Host names accepted in HTTP requests, in addition to the bound and advertised ones")
            .see("../operating/security.md#http-ports")
            .flag("--http-hosts", "NAMES").variable("CHRONIK_HTTP_HOSTS").key("http_hosts").list();
    RAFT_ADDR: HostPort = parse_address,
        row("Raft listener of this node, as host:port")
            .flag("--raft-addr", "ADDRESS").variable("CHRONIK_RAFT_ADDR").key("bind.raft")
            .default("this node's peer entry, or `127.0.0.1:5001`");
    JOIN: Vec<HostPort> = parse_join_addresses,
        row("Raft listeners of a running cluster to join or to manage, as `host:port,...`")
            .flag("--join", "ADDRESSES").variable("CHRONIK_JOIN").key("join").list();
    AUTO_READMIT: AutoReadmit = parse_auto_readmit,
        row("When a node on an empty disk regains its vote by itself: `never`, `safe` or `always`")
            .see("../concepts/durability.md#readmission")
            .flag("--auto-readmit", "WHEN").variable("CHRONIK_AUTO_READMIT").key("auto_readmit").default("never");
    RACK: String = parse_rack,
        row("This node's rack, for clients that read from the nearest replica")
            .see("../concepts/follower-reads.md#choose-a-replica")
            .flag("--rack", "NAME").variable("CHRONIK_RACK").key("rack");
    SHARDS: usize = parse_count::<SHARDS_MAX>,
        row("Number of threads that serve partitions").see("../concepts/how-it-works.md#shards")
            .flag("--shards", "NUMBER").variable("CHRONIK_SHARDS").key("shards")
            .default("cores minus one, from 1 to 64");
    MEMORY_LIMIT: usize = parse_memory_limit,
        row("Memory that the node stays within, such as `2GiB`").see("../operating/deploy.md#memory")
            .flag("--memory-limit", "SIZE").variable("CHRONIK_MEMORY_LIMIT").key("memory_limit")
            .default("the container's limit, or the machine's memory");
    LOG: String = parse_log_filter,
        row("Log filter: a level, or `target=level,...`").see("../operating/monitoring.md#logs")
            .flag("--log", "FILTER").variable("RUST_LOG").key("log").default(crate::logging::DEFAULT_FILTER);
    ENABLED: bool = parse_bool,
        row("If false, the node ignores its peers and runs alone")
            .variable("CHRONIK_CLUSTER_ENABLED").key("enabled").default("true if there are peers");
    CLUSTER_PEERS: String = parse_text,
        row("Initial nodes as `host:kafka:raft,...`, numbered from 1. A file lists them as `[[peers]]`")
            .variable("CHRONIK_CLUSTER_PEERS");
    RAFT_PEERS: String = parse_text,
        row("Raft listeners of the other nodes, as `2@host:port,...`").variable("CHRONIK_RAFT_PEERS");
    RAFT_SECRET: String = parse_text,
        row("Shared secret with which nodes authenticate each other").see("../operating/security.md#between-nodes")
            .variable("CHRONIK_RAFT_SECRET");
    REPLICATION_FACTOR: usize = parse_count::<REPLICAS_MAX>,
        row("Replication factor of new topics, at most the number of nodes")
            .variable("CHRONIK_REPLICATION_FACTOR").key("replication_factor").default("3");
    MIN_INSYNC_REPLICAS: usize = parse_count::<REPLICAS_MAX>,
        row("In-sync replicas that a write with `acks=all` requires, at most the replication factor")
            .variable("CHRONIK_MIN_INSYNC_REPLICAS").key("min_insync_replicas").default("2");
    SEGMENT_SIZE: u64 = parse_segment_bytes,
        row("Size of a log segment, from `1MB` to `2047MB`")
            .variable("CHRONIK_WAL_ROTATION_SIZE").key("segment_size").default("250MB");
}

/// A setting whose text is parsed into a `T`.
pub(crate) struct Setting<T> {
    pub(crate) row: Row,
    pub(crate) parse: fn(&str) -> Result<T, String>,
}

/// The names and the documentation of a setting.
#[derive(Debug, Clone, Copy)]
pub struct Row {
    pub names: ServerNames,
    /// The placeholder for the flag's value in `--help`.
    pub(crate) value_name: &'static str,
    /// Whether the TOML key also takes an array.
    pub(crate) is_list: bool,
    /// The default value, or an explanation if it depends on other settings or on the machine.
    pub(crate) default: Option<&'static str>,
    /// Markdown.
    pub(crate) description: &'static str,
    /// The page that explains the setting, relative to `docs/reference`.
    pub link: Option<&'static str>,
}

const fn row(description: &'static str) -> Row {
    Row {
        names: ServerNames::NONE,
        value_name: "VALUE",
        is_list: false,
        default: None,
        description,
        link: None,
    }
}

impl Row {
    const fn flag(mut self, flag: &'static str, value_name: &'static str) -> Row {
        self.names.flag = Some(flag);
        Row { value_name, ..self }
    }

    const fn variable(mut self, variable: &'static str) -> Row {
        self.names.variable = Some(variable);
        self
    }

    const fn key(mut self, key: &'static str) -> Row {
        self.names.key = Some(key);
        self
    }

    const fn list(self) -> Row {
        Row { is_list: true, ..self }
    }

    const fn default(self, default: &'static str) -> Row {
        Row { default: Some(default), ..self }
    }

    const fn see(self, link: &'static str) -> Row {
        Row { link: Some(link), ..self }
    }

    /// Returns the description and the default as plain text.
    pub(crate) fn help(&self) -> String {
        let default = self.default.map(|default| format!(" (default: {default})")).unwrap_or_default();
        format!("{}{default}", self.description).replace('`', "")
    }
}

impl<T> Setting<T> {
    /// Returns the environment variable of a setting that has one.
    pub(crate) const fn variable(&self) -> &'static str {
        self.row.names.variable.expect("the setting has a variable")
    }
}

/// Returns the broker settings that have a flag, a variable or a key of their own.
pub(crate) fn named_broker_keys() -> impl Iterator<Item = &'static ConfigKey> {
    broker_keys().iter().filter(|key| key.server_names != ServerNames::NONE)
}

/// Returns all settings that have a flag, a variable or a key, in the order of the manual.
pub fn rows() -> impl Iterator<Item = Row> {
    let of_broker = |key: &ConfigKey| {
        // Later sentences may have links, which `--help` cannot show.
        let description = key.description.unwrap_or_default();
        let summary = description.split_once(". ").map_or(description, |(first, _)| first).trim_suffix('.');
        Row { names: key.server_names, default: key.default, ..row(summary).see("settings.md#brokers") }
    };
    OWN_ROWS.iter().copied().chain(named_broker_keys().map(of_broker))
}

/// Returns the names of all environment variables.
pub fn variables() -> impl Iterator<Item = &'static str> {
    rows().filter_map(|row| row.names.variable)
}

/// Returns all keys of the TOML file, apart from the tables `[[peers]]` and `[config]`.
pub(crate) fn keys() -> impl Iterator<Item = &'static str> {
    rows().filter_map(|row| row.names.key)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;

    const HEADER: &str =
        "| Flag | Environment variable | TOML key | Default | Description |\n|---|---|---|---|---|\n";

    fn format_row(row: Row) -> String {
        let cell = |name: Option<&str>| name.map(|name| format!(" `{name}`")).unwrap_or_default();
        let [flag, variable, key] = [row.names.flag, row.names.variable, row.names.key].map(cell);
        let default = match row.default {
            Some(explanation) if explanation.contains(' ') => explanation.to_owned(),
            Some(value) => format!("`{value}`"),
            None => "none".to_owned(),
        };
        let link = row.link.map(|link| format!(" ([details]({link}))")).unwrap_or_default();
        format!("|{flag} |{variable} |{key} | {default} | {}{link} |\n", row.description)
    }

    #[test]
    fn page_of_the_server_has_the_rows() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/chronik-server.md");
        let page = std::fs::read_to_string(&path).unwrap();
        let (before, rest) = page.split_once(HEADER).unwrap();
        let after = rest.split_once("\n\n").unwrap().1;
        let expected = format!("{before}{HEADER}{}\n{after}", rows().map(format_row).collect::<String>());
        if std::env::var_os("UPDATE_DOCS").is_some() {
            return std::fs::write(&path, expected).unwrap();
        }
        assert!(
            page == expected,
            "{path:?} is out of date; run UPDATE_DOCS=1 cargo test -p chronik-server page"
        );
    }

    #[test]
    fn names_are_unique_and_variables_have_the_prefix() {
        let names: Vec<_> =
            rows().filter_map(|row| row.names.flag).chain(variables()).chain(keys()).collect();
        assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len());
        assert!(variables().all(|name| name.starts_with("CHRONIK_") || name == "RUST_LOG"));
    }
}
