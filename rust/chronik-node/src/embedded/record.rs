//! What the handle knows of each node: what it is, where it listens, whether it runs.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use chronik_broker::{Interceptions, NodeState, NodeStatus, ProducerIdBase, Timeline};
use chronik_metadata::Endpoint;
use chronik_replica::SyncMode;
use chronik_wire::types::NodeId;
use parking_lot::{Mutex, MutexGuard};

use super::disk::NodeDisk;
use super::error::ClusterError;
use super::options::{ClusterOptions, NewNode, Transport};
use crate::client_security::ClientSecurity;
use crate::error::NodeError;
use crate::launch::{BoundListeners, NodeSetup};
use crate::network::address::HostPort;
use crate::network::kafka_listeners::{advertised_alone, is_unroutable, kafka_listeners};
use crate::network::ports::BoundPort;
use crate::system::clock::Clock;
use crate::system::data_dir::Durability;
use crate::system::memory::MemoryBudget;
use crate::telemetry::logs::{LogScope, NodeLog};
use crate::telemetry::stats::NodeCounters;

/// The ports of a node that is about to start, or that is down and keeps them.
pub(crate) struct HeldPorts {
    pub(crate) listeners: BoundListeners,
    pub(crate) peer: Option<BoundPort>,
}

/// Where a node listens. The same for all of its incarnations.
#[derive(Debug, Clone)]
pub(crate) struct Addresses {
    pub(crate) ordinary: SocketAddr,
    pub(crate) pinned: SocketAddr,
    pub(crate) named: Vec<(Arc<str>, SocketAddr)>,
    pub(crate) peer: Option<SocketAddr>,
}

impl Addresses {
    /// Takes the ports again after the node has let them go.
    pub(crate) fn hold(&self) -> std::io::Result<HeldPorts> {
        Ok(HeldPorts {
            listeners: BoundListeners {
                ordinary: BoundPort::bind_address(self.ordinary)?,
                ordinary_name: None,
                pinned: Some(BoundPort::bind_address(self.pinned)?),
                named: self
                    .named
                    .iter()
                    .map(|(name, address)| Ok((Arc::clone(name), BoundPort::bind_address(*address)?)))
                    .collect::<std::io::Result<_>>()?,
            },
            peer: self.peer.map(BoundPort::bind_address).transpose()?,
        })
    }
}

/// Whether a node runs.
pub(crate) enum Presence {
    /// It runs.
    Running {
        /// Its shared state of this incarnation.
        state: Arc<NodeState>,
        /// Whether it is frozen.
        frozen: bool,
    },
    /// It is down. Its ports are held for the restart, unless somebody took them.
    Down(Option<HeldPorts>),
}

/// What all nodes of a cluster have in common, in all their incarnations.
pub(crate) struct Common {
    /// Names the cluster in log lines.
    pub(crate) name: String,
    pub(crate) seed: u64,
    pub(crate) clock: Clock,
    /// Kafka configuration, checked by the catalogue.
    pub(crate) config: BTreeMap<String, String>,
    pub(crate) security: Arc<ClientSecurity>,
    /// Requests to be counted, delayed or refused.
    pub(crate) interceptions: Arc<Interceptions>,
    /// Where producer ids begin: it does not go back with the state of a snapshot.
    pub(crate) producer_id_base: Arc<ProducerIdBase>,
    /// When the cluster was opened from a snapshot file, on the broker clock.
    pub(crate) ages_from_ms: Option<i64>,
    pub(crate) timeline: Option<Arc<Timeline>>,
}

/// One node of the cluster.
pub(crate) struct NodeRecord {
    pub(crate) setup: NodeSetup,
    pub(crate) rack: String,
    pub(crate) host: String,
    pub(crate) addresses: Addresses,
    pub(crate) disk: NodeDisk,
    presence: Mutex<Presence>,
    clock: Clock,
}

impl NodeRecord {
    pub(crate) fn node(&self) -> NodeId {
        self.setup.node
    }

    /// Tells the timeline what has become of the node.
    pub(crate) fn note(&self, status: NodeStatus, text: &'static str) {
        if let Some(timeline) = &self.setup.timeline {
            timeline.note_node(self.clock.now_us(), self.node(), status, text);
        }
    }

    /// Whether it runs; held while that changes.
    pub(crate) fn presence(&self) -> MutexGuard<'_, Presence> {
        self.presence.lock()
    }

    /// The state of a node that runs and is not frozen.
    pub(crate) fn awake(&self) -> Option<Arc<NodeState>> {
        match &*self.presence() {
            Presence::Running { state, frozen: false } => Some(Arc::clone(state)),
            _ => None,
        }
    }

    /// Writes a line into the node's log.
    pub(crate) fn log_info(&self, what: &'static str) {
        let _scope = LogScope::enter(&self.setup.log);
        tracing::info!("{what}");
    }

    /// Empties the disk of a node that is down.
    pub(crate) fn wipe_disk(&self) -> Result<(), ClusterError> {
        let node = self.node();
        self.disk.wipe().map_err(|error| ClusterError::Disk { node, problem: error.to_string() })
    }

    /// The cluster has stopped: no port and no folder is kept.
    pub(crate) fn forget(&self) {
        self.disk.release();
        if let Presence::Running { .. } = std::mem::replace(&mut *self.presence(), Presence::Down(None)) {
            self.log_info("stopped");
            self.note(NodeStatus::Down, "stopped");
        }
    }
}

/// Everything about the nodes that can be known before a thread runs: ids, ports, disks.
pub(crate) fn prepare(
    options: &ClusterOptions,
    common: &Common,
) -> Result<(Vec<NodeRecord>, Vec<HeldPorts>), ClusterError> {
    let saved = options.snapshot.as_ref().map(|snapshot| snapshot.nodes.keys().copied().collect());
    let nodes = saved.unwrap_or_else(|| options.initial_members());
    let mut records = Vec::with_capacity(nodes.len());
    let mut bound = Vec::with_capacity(nodes.len());
    for (index, node) in nodes.iter().enumerate() {
        let port = options.ports.as_ref().and_then(|ports| ports.get(index)).copied();
        let rack = options.racks.as_ref().and_then(|racks| racks.get(index)).cloned();
        let new_node = NewNode { rack, port };
        let (record, held) = prepare_node(*node, &new_node, options, common)?;
        records.push(record);
        bound.push(held);
    }
    Ok((records, bound))
}

/// Everything about one node that can be known before it runs.
pub(crate) fn prepare_node(
    node: NodeId,
    new_node: &NewNode,
    options: &ClusterOptions,
    common: &Common,
) -> Result<(NodeRecord, HeldPorts), ClusterError> {
    let Common { name: cluster, seed, config, security, .. } = common;
    let index = node.0 - options.first_node_id;
    // Without `listeners`, `advertised.listeners` describes the default listener, as in Kafka.
    let advertised = advertised_alone(config).map_err(ClusterError::InvalidOption)?;
    let advertised_port = advertised.as_ref().map_or(0, |address| address.port);
    let port = match options.ports {
        Some(_) => new_node.port.unwrap_or(0),
        None => new_node.port.unwrap_or_else(|| port_of_node(advertised_port, index)),
    };
    let (named, listeners) = further_listeners(config, &options.host, index)?;
    let held = HeldPorts {
        listeners: BoundListeners {
            ordinary: bind(&options.host, port)?,
            ordinary_name: None,
            pinned: Some(bind(&options.host, 0)?),
            named,
        },
        peer: match options.transport {
            Transport::InProcess => None,
            Transport::Tcp => Some(bind(&options.host, 0)?),
        },
    };
    let ordinary = held.listeners.ordinary.address();
    let pinned = held.listeners.pinned.as_ref().map_or(ordinary, BoundPort::address);
    let addresses = Addresses {
        ordinary,
        pinned,
        named: held.listeners.named.iter().map(|(name, port)| (Arc::clone(name), port.address())).collect(),
        peer: held.peer.as_ref().map(BoundPort::address),
    };
    let folder = options.data_dir.as_ref().map(|folder| folder.join(format!("node-{node}")));
    let disk = match &folder {
        None => NodeDisk::memory(),
        Some(folder) => NodeDisk::files(folder.clone())?,
    };
    let sync = match (options.durability, &disk) {
        (Durability::Os, _) => SyncMode::Never,
        (Durability::Fsync, NodeDisk::Memory(_)) => SyncMode::Inline,
        (Durability::Fsync, NodeDisk::Files { .. }) => SyncMode::Deferred,
    };
    let rack = new_node.rack.clone().unwrap_or_else(|| format!("rack-{}", index + 1));
    let endpoint = |address: SocketAddr| Endpoint { host: options.host.clone(), port: address.port() };
    let mut default_endpoint = endpoint(addresses.ordinary);
    if let Some(address) = advertised {
        default_endpoint.host = address.host;
        // A port other than the one in `ports` belongs to a proxy or a port mapping in front of the nodes.
        let first_port = options.ports.as_ref().and_then(|ports| ports.first());
        if address.port != 0 && first_port.is_some_and(|&first| first != address.port) {
            default_endpoint.port = port_of_node(address.port, index);
        }
    }
    let initial_members = options.initial_members();
    let setup = NodeSetup {
        node,
        memory: MemoryBudget::of_this_process(initial_members.len()),
        voters: initial_members,
        advertised: default_endpoint,
        listeners,
        pinned: Some(endpoint(addresses.pinned)),
        security: Arc::clone(security),
        peer: addresses.peer.map(endpoint),
        contacts: Vec::new(),
        requests_admission: false,
        rack: Some(rack.clone()),
        config: BTreeMap::new(),
        fetch_from_followers: options.fetch_from_followers,
        gate_cap_ms: options.gate_cap_ms,
        gate: options.gate_mode(),
        profile: options.profile,
        sync,
        interceptions: Arc::clone(&common.interceptions),
        producer_id_base: Arc::clone(&common.producer_id_base),
        ages_from_ms: common.ages_from_ms,
        timeline: common.timeline.clone(),
        seed: seed.wrapping_add(index as u64),
        disk: disk.handle(),
        counters: NodeCounters::default(),
        log: NodeLog::new(cluster, Some(node)),
    }
    .with_config(config.clone())
    .with_folder(folder.as_deref());
    let presence = Mutex::new(Presence::Down(None));
    Ok((
        NodeRecord {
            setup,
            rack,
            host: options.host.clone(),
            addresses,
            disk,
            presence,
            clock: common.clock.clone(),
        },
        held,
    ))
}

/// The port of the node at `index` when the first node has port `first`. Port 0, "any free port", stays 0.
fn port_of_node(first: u16, index: i32) -> u16 {
    match first {
        0 => 0,
        _ => first.saturating_add(u16::try_from(index).unwrap_or(u16::MAX)),
    }
}

type NamedPorts = (Vec<(Arc<str>, BoundPort)>, BTreeMap<String, Endpoint>);

/// What `listeners` adds to the address that every node has, and what its clients are told. The ports are those of the
/// first node; the others count on from there.
fn further_listeners(
    config: &BTreeMap<String, String>,
    host: &str,
    index: i32,
) -> Result<NamedPorts, ClusterError> {
    let of_node = |port: u16| port_of_node(port, index);
    let (mut ports, mut endpoints) = (Vec::new(), BTreeMap::new());
    for listener in kafka_listeners(config).map_err(ClusterError::InvalidOption)? {
        let port = bind(&listener.bind.host, of_node(listener.bind.port))?;
        let reached = if is_unroutable(&listener.bind.host) { host } else { &listener.bind.host };
        let advertised =
            listener.advertised.unwrap_or_else(|| HostPort { host: reached.to_owned(), port: 0 });
        let advertised_port =
            if advertised.port == 0 { port.address().port() } else { of_node(advertised.port) };
        endpoints.insert(listener.name.clone(), Endpoint { host: advertised.host, port: advertised_port });
        ports.push((listener.name.into(), port));
    }
    Ok((ports, endpoints))
}

/// Binds one address, at which a node that is down keeps its port. Says what went wrong in the words of a user.
pub(crate) fn bind(host: &str, port: u16) -> Result<BoundPort, ClusterError> {
    BoundPort::bind_first(host, port).map_err(|source| {
        let address = format!("{host}:{port}");
        match source.kind() {
            std::io::ErrorKind::AddrInUse => ClusterError::PortInUse { address },
            _ => NodeError::Bind { address, source }.into(),
        }
    })
}
