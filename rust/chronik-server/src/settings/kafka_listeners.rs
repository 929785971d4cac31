//! Completes the listeners of a configuration that was written for Kafka, with the defaults of Kafka and its images.

use chronik_node::ListenerEntry;
use chronik_node::address::HostPort;

use super::kafka_config::KafkaConfig;
use super::kraft;
use crate::kafka::listeners::{ADVERTISED_LISTENERS, KAFKA_PORT_DEFAULT, LISTENERS};
use crate::layers::{Source, Sourced};

/// Adds the listener setting that is missing, and gives the host `own_host` to advertised listeners without one.
pub(super) fn complete(config: &mut KafkaConfig, own_host: &str) {
    let advertised = config.get(ADVERTISED_LISTENERS).cloned();
    // The images of Apache and Confluent listen on all interfaces at the advertised ports.
    if let Some(Sourced { source: source @ Source::KafkaVariable(_), .. }) = &advertised {
        let entries = config.listener_entries(ADVERTISED_LISTENERS);
        if !entries.is_empty() {
            let value = format_list(entries, |_| "0.0.0.0");
            config.set_default(LISTENERS, Sourced { value, source: source.clone() });
        }
    }
    // Kafka advertises its listeners by default, and uses the machine's name for an empty host.
    let key = if advertised.is_some() { ADVERTISED_LISTENERS } else { LISTENERS };
    let Some(given) = config.get(key).filter(|given| given.source.is_kafka()) else { return };
    let mut entries = config.listener_entries(key);
    entries.retain(|entry| !kraft::is_controller_listener(config, &entry.name));
    let is_wildcard = |host: &str| key == LISTENERS && ["0.0.0.0", "::"].contains(&host);
    if !entries.is_empty() {
        let value = format_list(entries, |host| {
            if host.is_empty() || is_wildcard(host) { own_host } else { host }.to_owned()
        });
        config.set(ADVERTISED_LISTENERS, Sourced { value, source: given.source.clone() });
    }
}

fn format_list<Host: Into<String>>(entries: Vec<ListenerEntry>, host: impl Fn(&str) -> Host) -> String {
    let format = |entry: ListenerEntry| {
        let address =
            HostPort { host: host(&entry.host).into(), port: entry.port.unwrap_or(KAFKA_PORT_DEFAULT) };
        format!("{}://{address}", entry.name)
    };
    entries.into_iter().map(format).collect::<Vec<_>>().join(",")
}
