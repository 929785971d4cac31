//! Starts the HTTP listeners of a standalone server.

use std::sync::Arc;

use chronik_http::{Endpoints, LocalNodes};

use super::options::NodeOptions;
use crate::error::NodeError;
use crate::launch::NodeSetup;
use crate::listeners::http::{HttpListener, RunningNode};
use crate::listeners::http_thread::SiteConfig;
use crate::network::address::HostPort;
use crate::network::kafka_listeners::ListenerKind;
use crate::network::ports::BoundPort;

/// Starts the web UI, Schema Registry and metrics listeners that `options` enables. Called before the node opens its logs.
pub(super) fn start_listeners(
    options: &NodeOptions,
    setup: &NodeSetup,
    node: RunningNode,
) -> Result<Vec<HttpListener>, NodeError> {
    let (id, advertised) = (options.node, node.state.config.advertised.host.clone());
    let memory = Arc::clone(&node.state.config.memory);
    let nodes: LocalNodes = Arc::new(move || vec![Box::new(node.clone())]);
    let start = |address: &HostPort, endpoints| {
        let bound = (!address.is_unspecified()).then_some(&address.host);
        let hosts = bound.into_iter().chain([&advertised]).chain(&options.http_hosts).cloned().collect();
        let security = setup.security.for_listener(&ListenerKind::Default);
        let (nodes, memory) = (Arc::clone(&nodes), Arc::clone(&memory));
        let site = SiteConfig { endpoints, hosts, security, nodes, memory, log: Arc::clone(&setup.log) };
        BoundPort::bind(&address.host, address.port)
            .and_then(|port| HttpListener::start(port, site))
            .map_err(|source| NodeError::Bind { address: address.to_string(), source })
    };
    let mut listeners = Vec::new();
    if let Some(address) = &options.http {
        let listener = start(address, Endpoints::All)?;
        tracing::info!("node {id} serves the web UI at {}", listener.url());
        listeners.push(listener);
    }
    if let Some(address) = &options.schema_registry {
        let listener = start(address, Endpoints::SchemaRegistry)?;
        tracing::info!("node {id} serves the Schema Registry at {}", listener.url());
        listeners.push(listener);
    }
    if let Some(port) = options.metrics_port {
        let listener =
            start(&HostPort { host: options.kafka.host.clone(), port }, Endpoints::MetricsAndHealth)?;
        tracing::info!("node {id} serves metrics at {}/metrics", listener.url());
        listeners.push(listener);
    }
    Ok(listeners)
}
