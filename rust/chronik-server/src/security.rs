//! Runs the security checks at startup and for `--check`, and summarizes how each port is protected.

use chronik_node::address::HostPort;
use chronik_node::{PortSecurity, SecuritySummary, kafka_listeners, review_security};

use crate::findings::Findings;
use crate::settings::Settings;
use crate::table::align_columns;

/// Records findings for security settings that would leave a protection disabled or that have no effect.
/// Reads no files.
pub(crate) fn check_security_settings(settings: &Settings, findings: &mut Findings) {
    match review_security(&settings.broker_config(), settings.raft.is_some()) {
        Ok(warnings) => warnings.into_iter().for_each(|text| findings.warn("", text)),
        Err(errors) => errors.into_iter().for_each(|text| findings.error("", text)),
    }
}

/// Loads the keys, certificates and users, and returns a table of what protects each port.
pub(crate) fn load_and_summarize(settings: &Settings, findings: &mut Findings) -> Result<String, String> {
    let config = settings.broker_config();
    let SecuritySummary { listeners, raft, warnings } = chronik_node::load_and_summarize_security(&config)?;
    warnings.into_iter().for_each(|text| findings.warn("", text));
    let mut rows =
        vec![["port", "address", "encryption", "authentication", "authorization"].map(str::to_owned)];
    let mut add_row = |name: &str, address: &HostPort, security: &PortSecurity| {
        let PortSecurity { encryption, authentication, authorization } = security.clone();
        rows.push([name.to_owned(), address.to_string(), encryption, authentication, authorization]);
    };
    let kafka = &settings.kafka.value;
    let others = kafka_listeners(&config)?.into_iter().skip(1).map(|listener| listener.bind);
    for ((name, security), address) in listeners.iter().zip(std::iter::once(kafka.clone()).chain(others)) {
        add_row(name, &address, security);
    }
    // The pinned port and the HTTP ports use the
    // security settings of the first listener.
    let on_kafka_host = |port: u16| HostPort { host: kafka.host.clone(), port };
    for (name, address) in [
        ("pinned", settings.pinned_port.as_ref().map(|port| on_kafka_host(port.value))),
        ("http", settings.http.address.as_ref().map(|address| address.value.clone())),
        ("schema registry", settings.http.schema_registry.as_ref().map(|address| address.value.clone())),
        ("metrics", settings.http.metrics_port.as_ref().map(|port| on_kafka_host(port.value))),
    ] {
        if let Some((address, (_, first))) = address.zip(listeners.first()) {
            add_row(name, &address, first);
        }
    }
    if let Some(address) = &settings.raft {
        add_row("raft", &address.value, &raft);
    }
    Ok(align_columns(&rows))
}
