//! Resolves flags, environment variables and the configuration file into validated settings. Performs no I/O.
//!
//! All errors are collected, so that the user sees them together and before any port is bound. Each value
//! records its source for the table that is printed at startup.

mod earlier_directory;
mod http;
mod inputs;
mod kafka_config;
mod kafka_listeners;
mod kafka_sources;
mod kafka_volumes;
mod kraft;
mod listeners;
mod membership;
mod peer;
pub(crate) mod replication;
mod storage;

use std::collections::BTreeMap;
use std::path::PathBuf;

use chronik_node::address::HostPort;
use chronik_node::config_catalogue::{misspelt_among, nearest_among, server_keys};
use chronik_node::{AutoReadmit, DirectoryContents, Durability};

use crate::catalogue::{self, CONFIG, KAFKA_VARIABLES, LOG, NODE_ID, RACK};
use crate::file::ConfigFile;
use crate::findings::{Finding, Findings};
use crate::kafka::listeners::split_list;
use crate::layers::{Layers, Source, Sourced};
use crate::{env, misplaced};

use earlier_directory::EarlierNode;
pub use http::HttpSettings;
pub use inputs::{CheckKafkaKey, ConfigInputs};
use kafka_config::KafkaConfig;
pub use listeners::Advertised;
use membership::Membership;
pub use peer::Peer;

/// A valid configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    pub node_id: Sourced<i32>,
    /// The initial members of the cluster. They include this node unless it joins later. Empty for a single
    /// node.
    pub peers: Vec<Peer>,
    /// The Raft listeners of a running cluster that this node joins. Empty if the node is not joining one.
    pub join: Sourced<Vec<HostPort>>,
    /// When a new disk replaces a lost one.
    pub auto_readmit: Option<Sourced<AutoReadmit>>,
    /// The bind address of the Kafka listener.
    pub kafka: Sourced<HostPort>,
    /// The address that is advertised to clients.
    pub advertised: Sourced<Advertised>,
    /// The port of the pinned listener, on which this node serves reads from its own replicas.
    pub pinned_port: Option<Sourced<u16>>,
    /// The listeners for the web UI, metrics and health checks.
    pub http: HttpSettings,
    /// The bind address of the Raft listener. `None` for a single node without a configured Raft address.
    pub raft: Option<Sourced<HostPort>>,
    /// The Raft address that is advertised to the other nodes.
    pub raft_advertised: Option<HostPort>,
    pub rack: Option<Sourced<String>>,
    /// The default replication factor of new topics, which the broker caps at the number of nodes.
    pub replication_factor: Sourced<usize>,
    /// The minimum ISR size that a produce with `acks=all` requires.
    pub min_insync_replicas: Sourced<usize>,
    pub data_dir: Sourced<PathBuf>,
    /// Whether a write is synced to disk before it is acknowledged.
    pub durability: Sourced<Durability>,
    pub segment_bytes: Sourced<u64>,
    /// The number of threads that serve partitions.
    pub shards: Sourced<usize>,
    /// The memory limit in bytes, or `None` for that of the container or machine.
    pub memory_limit: Option<Sourced<usize>>,
    /// The broker settings from all sources, by their Kafka names.
    pub kafka_config: BTreeMap<String, Sourced<String>>,
    /// The log filter: a level, or `target=level` pairs.
    pub log_filter: Sourced<String>,
}

/// The prefix of the server's environment variables.
const VARIABLE_PREFIX: &str = "CHRONIK_";

const KAFKA_RACK: &str = "broker.rack";

impl Settings {
    /// Returns the Kafka settings without their sources, as a node takes them.
    pub(crate) fn broker_config(&self) -> BTreeMap<String, String> {
        self.kafka_config
            .iter()
            .map(|(name, sourced)| (name.clone(), sourced.value.trim().to_owned()))
            .collect()
    }

    /// Resolves the inputs. Returns settings if and only if the findings contain no errors.
    pub fn resolve(inputs: &ConfigInputs<'_>) -> (Option<Settings>, Findings) {
        let (settings, findings) = Settings::resolve_addresses(inputs);
        (settings.filter(|_| findings.errors.is_empty()), findings)
    }

    /// Like [`Settings::resolve`], for `remove`. Its `--node-id` names the node to remove, and the configuration of another
    /// node need not list that one.
    pub(crate) fn resolve_for_removal(inputs: &ConfigInputs<'_>) -> (Option<Settings>, Findings) {
        let mut flags = inputs.flags.clone();
        if let Some(flag) = NODE_ID.row.names.flag
            && let Some(Ok(id)) = flags.remove(flag).map(|id| (NODE_ID.parse)(&id))
            && let (Some(settings), findings) = Settings::resolve(&ConfigInputs { flags: &flags, ..*inputs })
            && !settings.peers.is_empty()
        {
            let node_id = Sourced { value: id, source: Source::Flag(flag) };
            return (Some(Settings { node_id, ..settings }), findings);
        }
        Settings::resolve(inputs)
    }

    /// Like [`Settings::resolve`], but also returns settings if the errors concern neither the node's ID nor its
    /// addresses. Only those fields are then reliable.
    pub(crate) fn resolve_addresses(inputs: &ConfigInputs<'_>) -> (Option<Settings>, Findings) {
        let mut findings = Findings::default();
        let file = match inputs.file {
            Some((name, text)) => ConfigFile::parse(name, text, &mut findings),
            None => ConfigFile::default(),
        };
        let layers = Layers { flags: inputs.flags, environment: inputs.environment, file };
        check_environment(inputs.environment, &mut findings);
        let settings = Settings::from_layers(&layers, inputs, &mut findings);
        (settings.filter(|_| !layers.file.is_malformed), findings)
    }

    /// Returns `None` only after recording an error. Independent parts are still validated after an error, so
    /// that their errors are reported too.
    fn from_layers(
        layers: &Layers<'_>,
        inputs: &ConfigInputs<'_>,
        findings: &mut Findings,
    ) -> Option<Settings> {
        let applies_variables = layers.get(&KAFKA_VARIABLES, findings);
        let earlier = EarlierNode::find(layers, inputs);
        if let (Some(earlier), None) = (&earlier, &applies_variables) {
            earlier.reject_variables(layers, findings);
        }
        let ignored_because = applies_variables
            .filter(|applies| !applies.value)
            .map(|ignore| format!("{} is set to ignore", ignore.source));
        let mut kafka_config = KafkaConfig::read(layers, inputs, ignored_because.as_deref(), findings);
        let membership = membership::resolve(layers, Some(&kafka_config), inputs.host_name, findings);
        if let Some(members) = &membership {
            complete_kafka_config(&mut kafka_config, members, inputs, findings);
        }
        let listeners = membership
            .as_ref()
            .and_then(|members| listeners::resolve(layers, members, &kafka_config, findings));
        let cluster_node_id = membership.as_ref().and_then(Membership::cluster_node_id);
        let storage = storage::resolve(layers, inputs, cluster_node_id, &mut kafka_config, findings);
        let Sourced { value: data_dir, source } = &storage.data_dir;
        let has_raft = listeners.as_ref().is_some_and(|listeners| listeners.raft.is_some());
        let may_have_grown = has_raft && (inputs.inspect)(data_dir).is_node();
        let replication = membership.as_ref().map(|members| {
            replication::resolve(
                layers,
                members.configured_node_count(),
                may_have_grown,
                &mut kafka_config,
                findings,
            )
        });
        if (inputs.inspect)(data_dir) == DirectoryContents::ApacheKafka {
            let (path, cause) = (data_dir.display(), DirectoryContents::KAFKA_ERROR);
            findings.error(source.to_string(), format!("the data directory {path} is rejected: {cause}"));
        } else if let (Some(earlier), Some(members)) = (&earlier, &membership) {
            earlier.check_same_node(&members.node_id, data_dir, inputs, findings);
        }
        let rack = layers.get(&RACK, findings).or_else(|| kafka_config.parse_value(KAFKA_RACK, RACK.parse));
        kafka_config.add_named_broker_keys(layers, findings);
        let log_filter = layers.get(&LOG, findings).unwrap_or_else(|| Sourced::default_of(&LOG));
        let (membership, listeners, replication) = (membership?, listeners?, replication?);
        let is_own_id = |id: &str| id == "-1" || id == membership.node_id.value.to_string();
        let id_cause = format!("{} sets it to {}", membership.node_id.source, membership.node_id.value);
        kafka_config.remove_conflicting(&kraft::NODE_ID_KEYS, is_own_id, &id_cause, findings);
        if let Some(rack) = &rack {
            let rack_cause = format!("{} sets it to {}", rack.source, rack.value);
            kafka_config.remove_conflicting(
                &[KAFKA_RACK],
                |other| other == rack.value,
                &rack_cause,
                findings,
            );
        }
        let data_dir_cause = format!("{source} sets the data directory to {}", data_dir.display());
        let is_first =
            |list: &str| split_list(list).next().is_some_and(|dir| layers.expand_home(dir) == *data_dir);
        if let Some(list) = kafka_config
            .get(storage::KAFKA_DATA_DIR[0])
            .filter(|list| is_first(&list.value) && list.value.contains(','))
        {
            findings.warn(
                list.source.to_string(),
                "only the first of log.dirs is used; a node has a single data directory",
            );
        }
        kafka_config.remove_conflicting(&storage::KAFKA_DATA_DIR, is_first, &data_dir_cause, findings);
        Some(Settings {
            http: http::resolve(layers, &listeners, &membership.peers, findings),
            node_id: membership.node_id,
            peers: membership.peers,
            join: membership.join,
            auto_readmit: membership.auto_readmit,
            kafka: listeners.kafka,
            advertised: listeners.advertised,
            pinned_port: listeners.pinned_port,
            raft: listeners.raft,
            raft_advertised: listeners.raft_advertised,
            rack,
            replication_factor: replication.factor,
            min_insync_replicas: replication.min_insync,
            data_dir: storage.data_dir,
            durability: storage.durability,
            segment_bytes: storage.segment_bytes,
            shards: storage.shards,
            memory_limit: storage.memory_limit,
            kafka_config: kafka_config.into_map(),
            log_filter,
        })
    }
}

/// Adds the settings that Kafka derives, and removes the KRaft settings that did not determine the members.
fn complete_kafka_config(
    config: &mut KafkaConfig,
    members: &Membership,
    inputs: &ConfigInputs<'_>,
    findings: &mut Findings,
) {
    let own_address = members.own_peer().map(|own| own.kafka.as_ref().unwrap_or(&own.raft));
    let own_address = own_address.filter(|address| !address.is_unspecified());
    kafka_listeners::complete(config, own_address.map_or(inputs.host_name, |address| &address.host));
    if members.has_peers_or_join_addresses() {
        kraft::check_raft_security(config, findings);
    }
    if members.is_native {
        let cause = "chronik's own settings define the nodes";
        config.remove_conflicting(
            &[server_keys::VOTERS, server_keys::BOOTSTRAP_SERVERS],
            str::is_empty,
            cause,
            findings,
        );
    }
}

/// Returns the path of the configuration file. `--config` takes precedence over `CHRONIK_CLUSTER_CONFIG`.
pub fn config_path(
    flags: &BTreeMap<&'static str, String>,
    environment: &BTreeMap<String, String>,
) -> Option<Sourced<PathBuf>> {
    let layers = Layers { flags, environment, file: ConfigFile::default() };
    let path = layers.lookup_text(CONFIG.row.names)?;
    Some(Sourced { value: layers.expand_home(&path.value), source: path.source })
}

/// Checks the `CHRONIK_*` variables. An unknown variable causes a warning, or an error if it is misspelt or looks
/// like a security setting.
fn check_environment(environment: &BTreeMap<String, String>, findings: &mut Findings) {
    for (name, value) in environment.iter().filter(|(name, _)| name.starts_with(VARIABLE_PREFIX)) {
        if env::is_kubernetes_service_link(value) {
            findings.note(
                name,
                "ignored: Kubernetes sets this variable for a Service; set enableServiceLinks: false \
                     to prevent that",
            );
            continue;
        }
        if catalogue::variables().any(|known| known == name) || env::CLIENT_VARIABLES.contains(&name.as_str())
        {
            continue;
        }
        match misplaced::find_security_setting(name, value) {
            Some(setting) => {
                findings.error(
                    name,
                    format!("unknown variable; set {setting} in the [config] table or with --set"),
                );
            }
            None if let Some(meant) = misspelt_variable(name) => {
                findings.error(name, format!("unknown variable; did you mean {VARIABLE_PREFIX}{meant}?"));
            }
            None => {
                let text = match suggest_variables(name).as_slice() {
                    [] => "unknown variable is ignored".to_owned(),
                    suggestions => {
                        format!("unknown variable is ignored; did you mean {}?", suggestions.join(" or "))
                    }
                };
                findings.warn(name, text);
            }
        }
    }
}

/// Returns the variable of which `name` is a misspelling, without the prefix, which does not count in the comparison.
fn misspelt_variable(name: &str) -> Option<&'static str> {
    let known = catalogue::variables().filter_map(|known| known.strip_prefix(VARIABLE_PREFIX));
    misspelt_among(name.trim_prefix(VARIABLE_PREFIX), known)
}

/// Returns the supported variables whose names are most similar to the unknown `name`. The common prefix is
/// ignored in the comparison.
fn suggest_variables(name: &str) -> Vec<&'static str> {
    let without_prefix = |name: &'static str| name.trim_prefix(VARIABLE_PREFIX);
    let known = || catalogue::variables().map(without_prefix);
    let name = name.trim_prefix(VARIABLE_PREFIX);
    let suggestions = nearest_among(name, known())
        .map_or_else(|| names_with_all_words(name, known()), |nearest| vec![nearest]);
    catalogue::variables().filter(|full| suggestions.contains(&without_prefix(full))).collect()
}

/// Returns the names in `known` that contain every underscore-separated word of `name`.
fn names_with_all_words<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let has_all = |candidate: &&str| {
        let words: Vec<&str> = candidate.split('_').collect();
        name.split('_').all(|word| words.contains(&word))
    };
    known.into_iter().filter(has_all).collect()
}

/// Formats the warnings and then the errors, one per line. The warnings are included because a misspelled
/// name is often the reason that a setting is missing.
pub fn format_errors(findings: &Findings) -> String {
    let lines = |found: &[Finding]| found.iter().map(|finding| format!("{finding}\n")).collect::<String>();
    let heading = if findings.warnings.is_empty() { "" } else { "\nThe configuration is rejected:\n" };
    format!("{}{heading}{}", lines(&findings.warnings), lines(&findings.errors))
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod tests_of_kafka;
