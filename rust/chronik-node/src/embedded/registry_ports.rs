//! The Schema Registry ports of an embedded cluster, which share one thread.
//!
//! Each node has a port that behaves like its Kafka port: it refuses connections while the node is down, and
//! does not respond while the node is frozen. One more port belongs to the cluster. It stays open, and any
//! live node serves its requests.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use chronik_http::Endpoints;
use chronik_wire::types::NodeId;
use parking_lot::Mutex;

use super::error::ClusterError;
use super::http::LiveNodes;
use super::links::NodeLinks;
use super::node_record::{NodeRecord, bind};
use crate::error::NodeError;
use crate::listeners::http::warn_if_exposed;
use crate::listeners::http_thread::{HttpThread, ServedPort, SiteConfig};
use crate::network::ports::BoundPort;

/// The Schema Registry ports of a cluster. If the registry is off or the cluster has stopped, there are none,
/// and the methods do nothing.
#[derive(Default)]
pub(super) struct RegistryPorts(Mutex<Option<Ports>>);

struct Ports {
    url: String,
    /// The configuration of the cluster's port, from which those of the nodes' ports are derived.
    site: SiteConfig,
    live_nodes: LiveNodes,
    nodes: BTreeMap<NodeId, NodePort>,
    _cluster_port: ServedPort,
    thread: HttpThread,
}

struct NodePort {
    address: SocketAddr,
    site: SiteConfig,
    /// `None` if the port could not be reserved again after the node went down.
    state: Option<PortState>,
}

enum PortState {
    /// The port is bound, but connections to it fail.
    Reserved(BoundPort),
    Served(ServedPort),
}

impl RegistryPorts {
    /// Starts the thread and opens the cluster's port.
    pub(super) fn start(
        (host, port): (&str, u16),
        live_nodes: LiveNodes,
        links: Arc<NodeLinks>,
    ) -> Result<RegistryPorts, ClusterError> {
        let candidates = live_nodes.clone();
        // A node that has just been cut off still reports itself as ready, but cannot pass the read gate.
        let best_connected = move || candidates.matching(links.best_connected(candidates.ids()));
        let site = live_nodes.site(Endpoints::SchemaRegistry, host, Arc::new(best_connected));
        let port = bind(host, port)?;
        let url = site.url(port.address().port());
        warn_if_exposed(&port, &site);
        let thread = HttpThread::start(site.endpoints)
            .map_err(|source| NodeError::System { what: "a thread", source })?;
        let address = port.address();
        let _cluster_port = thread.serve(port, site.clone()).map_err(|source| bind_error(address, source))?;
        let ports = Ports { url, site, live_nodes, nodes: BTreeMap::new(), _cluster_port, thread };
        Ok(RegistryPorts(Mutex::new(Some(ports))))
    }

    pub(super) fn cluster_url(&self) -> Option<String> {
        self.0.lock().as_ref().map(|ports| ports.url.clone())
    }

    pub(super) fn node_url(&self, node: NodeId) -> Option<String> {
        let ports = self.0.lock();
        let port = ports.as_ref()?.nodes.get(&node)?;
        Some(port.site.url(port.address.port()))
    }

    /// Reserves a port for a new node.
    pub(super) fn add_node(&self, record: &NodeRecord) -> Result<(), ClusterError> {
        let Some(ports) = &mut *self.0.lock() else { return Ok(()) };
        let (node, live_nodes, port) = (record.node_id(), ports.live_nodes.clone(), bind(&record.host, 0)?);
        let site = SiteConfig {
            nodes: Arc::new(move || live_nodes.matching(vec![node])),
            log: Arc::clone(&record.setup.log),
            ..ports.site.clone()
        };
        let address = port.address();
        ports.nodes.insert(node, NodePort { address, site, state: Some(PortState::Reserved(port)) });
        Ok(())
    }

    /// Releases the port of a node that has been removed.
    pub(super) fn remove_node(&self, node: NodeId) {
        if let Some(ports) = &mut *self.0.lock() {
            ports.nodes.remove(&node);
        }
    }

    /// Opens the port of a node that has started.
    pub(super) fn open(&self, node: NodeId) -> Result<(), ClusterError> {
        let Some(Ports { nodes, thread, .. }) = &mut *self.0.lock() else { return Ok(()) };
        let Some(NodePort { address, site, state }) = nodes.get_mut(&node) else { return Ok(()) };
        let served = match state.take() {
            Some(PortState::Served(served)) => Ok(served),
            Some(PortState::Reserved(port)) => thread.serve(port, site.clone()),
            None => BoundPort::bind_address(*address).and_then(|port| thread.serve(port, site.clone())),
        };
        *state = Some(PortState::Served(served.map_err(|source| bind_error(*address, source))?));
        Ok(())
    }

    /// Closes a node's port and its connections, and reserves the port for the restart.
    ///
    /// This and [`RegistryPorts::set_frozen`] wait for the thread, which locks the run states of the nodes, so
    /// the caller must not hold one.
    pub(super) fn close(&self, node: NodeId) {
        self.with_node_port(node, |port| {
            if let Some(PortState::Served(_)) = port.state {
                port.state = None;
                // If another socket has taken the port in the meantime, the restart reports the error.
                port.state = BoundPort::reserve(port.address).ok().map(PortState::Reserved);
            }
        });
    }

    pub(super) fn set_frozen(&self, node: NodeId, frozen: bool) {
        self.with_node_port(node, |port| {
            if let Some(PortState::Served(served)) = &port.state {
                served.set_frozen(frozen);
            }
        });
    }

    /// Closes all ports and joins the thread.
    pub(super) fn stop(&self) {
        *self.0.lock() = None;
    }

    fn with_node_port(&self, node: NodeId, change: impl FnOnce(&mut NodePort)) {
        if let Some(port) = self.0.lock().as_mut().and_then(|ports| ports.nodes.get_mut(&node)) {
            change(port);
        }
    }
}

fn bind_error(address: SocketAddr, source: io::Error) -> ClusterError {
    NodeError::Bind { address: address.to_string(), source }.into()
}
