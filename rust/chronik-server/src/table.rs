//! Formats the table of effective settings and their sources that the server prints at startup.

use std::fmt::Display;

use chronik_node::address::HostPort;
use chronik_node::config_catalogue::{ConfigEffect, SettingName, broker_key, is_secret, server_keys};

use crate::layers::Sourced;
use crate::settings::Settings;

/// The placeholder for passwords and keys, which must be hidden because the table ends up in logs.
const HIDDEN: &str = "[hidden]";

/// Formats the table, with the name, value and source of one setting per line.
pub fn format_settings_table(settings: &Settings) -> String {
    let mut rows: Vec<[String; 3]> = vec![["setting".into(), "value".into(), "from".into()]];
    let mut row = |name: &str, value: String, source: &dyn Display| {
        rows.push([name.to_owned(), value, source.to_string()]);
    };
    fn value_and_source<T: Display>(sourced: &Sourced<T>) -> (String, &dyn Display) {
        (sourced.value.to_string(), &sourced.source)
    }
    let (value, source) = value_and_source(&settings.node_id);
    row("node_id", value, source);
    for peer in &settings.peers {
        let kafka = peer.kafka.as_ref().map_or_else(String::new, |kafka| format!("kafka {kafka}, "));
        row(&format!("peer {}", peer.id), format!("{kafka}raft {}", peer.raft), &peer.source);
    }
    for address in &settings.join.value {
        row("join", address.to_string(), &settings.join.source);
    }
    if let Some(when) = &settings.auto_readmit {
        row("auto_readmit", when.value.name().to_owned(), &when.source);
    }
    let (value, source) = value_and_source(&settings.kafka);
    row("kafka listener", value, source);
    let advertised = &settings.advertised.value;
    let advertised_text = match advertised.port {
        Some(port) => HostPort { host: advertised.host.clone(), port }.to_string(),
        None => format!("{}, port of the listener", advertised.host),
    };
    row("advertised", advertised_text, &settings.advertised.source);
    if let Some((value, source)) = settings.pinned_port.as_ref().map(value_and_source) {
        row("pinned port", value, source);
    }
    if let Some((value, source)) = settings.raft.as_ref().map(value_and_source) {
        row("raft listener", value, source);
    }
    if let Some((value, source)) = settings.http.address.as_ref().map(value_and_source) {
        row("http listener", value, source);
    }
    if let Some((value, source)) = settings.http.schema_registry.as_ref().map(value_and_source) {
        row("schema registry", value, source);
    }
    if let Some(hosts) = &settings.http.hosts {
        row("http hosts", hosts.value.join(","), &hosts.source);
    }
    if let Some((value, source)) = settings.http.metrics_port.as_ref().map(value_and_source) {
        row("metrics port", value, source);
    }
    if let Some((value, source)) = settings.rack.as_ref().map(value_and_source) {
        row("rack", value, source);
    }
    for (name, (value, source)) in [
        ("replication_factor", value_and_source(&settings.replication_factor)),
        ("min_insync_replicas", value_and_source(&settings.min_insync_replicas)),
        ("durability", value_and_source(&settings.durability)),
        ("segment_size", value_and_source(&settings.segment_bytes)),
        ("shards", value_and_source(&settings.shards)),
        ("log", value_and_source(&settings.log_filter)),
    ] {
        row(name, value, source);
    }
    let default_limit =
        || Sourced::derived(chronik_node::default_memory_limit(), "default, from the container or machine");
    let limit = settings.memory_limit.clone().unwrap_or_else(default_limit);
    row("memory_limit", format!("{}MiB", limit.value >> 20), &limit.source);
    row("data_dir", settings.data_dir.value.display().to_string(), &settings.data_dir.source);
    for (name, sourced) in &settings.kafka_config {
        let (mut value, source) = value_and_source(sourced);
        if is_secret(name) {
            HIDDEN.clone_into(&mut value);
        } else if name.ends_with(".location") && !value.is_empty() {
            value = chronik_node::redacted_path(value.as_ref());
        }
        let is_ignored = broker_key(SettingName::parse(name).key)
            .is_some_and(|key| key.effect == ConfigEffect::None)
            && !server_keys::ALL.contains(&name.as_str());
        row(name, value, &format_args!("{source}{}", if is_ignored { " (no effect)" } else { "" }));
    }
    align_columns(&rows)
}

pub(crate) fn align_columns<const N: usize>(rows: &[[String; N]]) -> String {
    let widths: [usize; N] =
        std::array::from_fn(|column| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0));
    let line = |row: &[String; N]| {
        let cells: String = row.iter().zip(widths).map(|(cell, width)| format!("{cell:<width$}  ")).collect();
        format!("{}\n", cells.trim_end())
    };
    rows.iter().map(line).collect()
}
