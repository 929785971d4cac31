//! The cluster handle's record of each node: its setup, addresses, disk and run state. The record outlives
//! the node's restarts.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use chronik_broker::{Interceptions, NodeState, NodeStatus, ProducerIdBase, Timeline};
use chronik_metadata::Endpoint;
use chronik_replica::SyncMode;
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;
use parking_lot::{Mutex, MutexGuard};

use super::disk::NodeDisk;
use super::error::ClusterError;
use super::options::{ClusterOptions, NewNode, Transport};
use crate::client_security::ClientSecurity;
use crate::error::NodeError;
use crate::launch::{BoundListeners, NodeSetup};
use crate::network::address::HostPort;
use crate::network::kafka_listeners::{
    advertised_address_if_listeners_unset, is_unroutable, kafka_listeners,
};
use crate::network::ports::BoundPort;
use crate::shard::sync_delay::SyncDelay;
use crate::system::clock::Clock;
use crate::system::data_dir::Durability;
use crate::telemetry::logs::{LogScope, NodeLog};
use crate::telemetry::stats::NodeCounters;

/// The bound ports of a node that is about to start, or that is down and reserves them for its restart.
pub(crate) struct ReservedPorts {
    pub(crate) listeners: BoundListeners,
    pub(crate) peer: Option<BoundPort>,
}

/// The addresses on which a node listens. They stay the same across restarts.
#[derive(Debug, Clone)]
pub(crate) struct NodeAddresses {
    pub(crate) default_listener: SocketAddr,
    pub(crate) pinned: SocketAddr,
    pub(crate) named: Vec<(Arc<str>, SocketAddr)>,
    pub(crate) peer: Option<SocketAddr>,
}

impl NodeAddresses {
    /// Binds the addresses again after the node has closed its listeners.
    pub(crate) fn rebind(&self) -> std::io::Result<ReservedPorts> {
        Ok(ReservedPorts {
            listeners: BoundListeners {
                default_listener: BoundPort::reserve(self.default_listener)?,
                default_listener_name: None,
                pinned: Some(BoundPort::reserve(self.pinned)?),
                named: self
                    .named
                    .iter()
                    .map(|(name, address)| Ok((Arc::clone(name), BoundPort::reserve(*address)?)))
                    .collect::<std::io::Result<_>>()?,
            },
            peer: self.peer.map(BoundPort::reserve).transpose()?,
        })
    }
}

/// Whether a node is running, frozen or down.
#[expect(clippy::large_enum_variant, reason = "each node has one RunState, so its size does not matter")]
pub(crate) enum RunState {
    Running {
        /// The shared state of the current incarnation.
        state: Arc<NodeState>,
        frozen: bool,
    },
    /// The node's ports are reserved for its restart. `None` if they could not be bound again or have been
    /// released.
    Down(Option<ReservedPorts>),
}

/// The state that all nodes of a cluster share, across restarts.
pub(crate) struct ClusterContext {
    /// Names the cluster in log lines.
    pub(crate) name: String,
    pub(crate) seed: u64,
    pub(crate) clock: Clock,
    /// The memory budget of each node.
    pub(crate) memory_limit_bytes: usize,
    /// The broker configuration, already validated against the catalogue.
    pub(crate) config: BTreeMap<String, String>,
    pub(crate) security: Arc<ClientSecurity>,
    /// The rules that count, delay or reject client requests.
    pub(crate) interceptions: Arc<Interceptions>,
    /// The base that is added to new producer ids. Restoring a snapshot raises it, so that ids are not
    /// reused.
    pub(crate) producer_id_base: Arc<ProducerIdBase>,
    /// The broker time at which the cluster was started from a snapshot, if it was. For retention and expiry,
    /// the age of older data is measured from this time.
    pub(crate) ages_from_ms: Option<i64>,
    pub(crate) subscriptions: Arc<chronik_broker::Subscriptions>,
    pub(crate) timeline: Option<Arc<Timeline>>,
}

/// One node of the cluster.
pub(crate) struct NodeRecord {
    pub(crate) setup: NodeSetup,
    pub(crate) rack: String,
    pub(crate) host: String,
    pub(crate) addresses: NodeAddresses,
    pub(crate) disk: NodeDisk,
    /// `None` if the disk is in memory.
    pub(crate) directory: Option<PathBuf>,
    run_state: Mutex<RunState>,
    clock: Clock,
}

impl NodeRecord {
    pub(crate) fn node_id(&self) -> NodeId {
        self.setup.node
    }

    /// Records a change of the node's status in the timeline.
    pub(crate) fn record_status(&self, status: NodeStatus, text: &'static str) {
        if let Some(timeline) = &self.setup.timeline {
            timeline.record_node_status(self.clock.now_us(), self.node_id(), status, text);
        }
    }

    /// Whether a test has stalled the node's disk.
    pub(crate) fn is_disk_stalled(&self) -> bool {
        *self.setup.sync_delay.borrow() == SyncDelay::Stalled
    }

    /// Locks the node's run state. Callers hold the lock while they stop or freeze the node.
    pub(crate) fn lock_run_state(&self) -> MutexGuard<'_, RunState> {
        self.run_state.lock()
    }

    /// Returns the node's shared state if the node is running and not frozen.
    pub(crate) fn state_if_live(&self) -> Option<Arc<NodeState>> {
        match &*self.lock_run_state() {
            RunState::Running { state, frozen: false } => Some(Arc::clone(state)),
            _ => None,
        }
    }

    /// Writes a line to the node's log.
    pub(crate) fn log_info(&self, message: &'static str) {
        let _scope = LogScope::enter(&self.setup.log);
        tracing::info!("{message}");
    }

    /// Erases the disk of a node that is down.
    pub(crate) fn wipe_disk(&self) -> Result<(), ClusterError> {
        let node = self.node_id();
        self.disk.wipe().map_err(|error| ClusterError::Disk { node, problem: error.to_string() })
    }

    /// Releases the node's ports and disk, after the cluster has stopped or the node has been removed.
    pub(crate) fn release_resources(&self) {
        self.disk.release();
        if let RunState::Running { .. } = std::mem::replace(&mut *self.lock_run_state(), RunState::Down(None))
        {
            self.log_info("stopped");
            self.record_status(NodeStatus::Down, "stopped");
        }
    }
}

/// Prepares all nodes of a new cluster before any thread runs: assigns ids, binds ports and opens disks.
pub(crate) fn prepare_nodes(
    options: &ClusterOptions,
    context: &ClusterContext,
) -> Result<(Vec<NodeRecord>, Vec<ReservedPorts>), ClusterError> {
    let saved = options.snapshot.as_ref().map(|snapshot| snapshot.nodes.keys().copied().collect());
    let nodes = saved.unwrap_or_else(|| options.initial_members());
    let mut records = Vec::with_capacity(nodes.len());
    let mut reserved_ports = Vec::with_capacity(nodes.len());
    for (index, node) in nodes.iter().enumerate() {
        let port = options.ports.as_ref().and_then(|ports| ports.get(index)).copied();
        let rack = options.racks.as_ref().and_then(|racks| racks.get(index)).cloned();
        let new_node = NewNode { rack, port };
        let (record, reserved) = prepare_node(*node, &new_node, options, context)?;
        records.push(record);
        reserved_ports.push(reserved);
    }
    Ok((records, reserved_ports))
}

/// Binds the ports and opens the disk of one node, and builds its record. The node is not started.
pub(crate) fn prepare_node(
    node: NodeId,
    new_node: &NewNode,
    options: &ClusterOptions,
    context: &ClusterContext,
) -> Result<(NodeRecord, ReservedPorts), ClusterError> {
    let ClusterContext { name: cluster, seed, config, security, .. } = context;
    let index = node.0 - options.first_node_id;
    // Without `listeners`, `advertised.listeners` describes the default listener, as in Kafka.
    let advertised = advertised_address_if_listeners_unset(config).map_err(ClusterError::InvalidOption)?;
    let advertised_port = advertised.as_ref().map_or(0, |address| address.port);
    let port = match options.ports {
        Some(_) => new_node.port.unwrap_or(0),
        None => new_node.port.unwrap_or_else(|| offset_port(advertised_port, index)),
    };
    let (named, listeners) = bind_named_listeners(config, &options.host, index)?;
    let reserved = ReservedPorts {
        listeners: BoundListeners {
            default_listener: bind(&options.host, port)?,
            default_listener_name: None,
            pinned: Some(bind(&options.host, 0)?),
            named,
        },
        peer: match options.transport {
            Transport::InProcess => None,
            Transport::Tcp => Some(bind(&options.host, 0)?),
        },
    };
    let default_address = reserved.listeners.default_listener.address();
    let pinned = reserved.listeners.pinned.as_ref().map_or(default_address, BoundPort::address);
    let addresses = NodeAddresses {
        default_listener: default_address,
        pinned,
        named: reserved
            .listeners
            .named
            .iter()
            .map(|(name, port)| (Arc::clone(name), port.address()))
            .collect(),
        peer: reserved.peer.as_ref().map(BoundPort::address),
    };
    let directory = options.data_dir.as_ref().map(|directory| directory.join(format!("node-{node}")));
    let disk = match &directory {
        None => NodeDisk::in_memory(),
        Some(directory) => NodeDisk::open_directory(directory.clone())?,
    };
    let sync = match (options.durability, &disk) {
        (Durability::Os, _) => SyncMode::Never,
        (Durability::Fsync, NodeDisk::Memory(_)) => SyncMode::Inline,
        (Durability::Fsync, NodeDisk::Files { .. }) => SyncMode::Deferred,
    };
    let rack = new_node.rack.clone().unwrap_or_else(|| format!("rack-{}", index + 1));
    let endpoint = |address: SocketAddr| Endpoint { host: options.host.clone(), port: address.port() };
    let mut default_endpoint = endpoint(addresses.default_listener);
    if let Some(address) = advertised {
        default_endpoint.host = address.host;
        // A port other than the one in `ports` belongs to a proxy or a port mapping in front of the nodes.
        let first_port = options.ports.as_ref().and_then(|ports| ports.first());
        if address.port != 0 && first_port.is_some_and(|&first| first != address.port) {
            default_endpoint.port = offset_port(address.port, index);
        }
    }
    let setup = NodeSetup {
        min_level: Level::LATEST,
        node,
        memory_limit_bytes: context.memory_limit_bytes,
        voters: options.initial_members(),
        advertised: default_endpoint,
        listeners,
        pinned: Some(endpoint(addresses.pinned)),
        security: Arc::clone(security),
        peer: addresses.peer.map(endpoint),
        contacts: Vec::new(),
        requests_admission: false,
        rack: Some(rack.clone()),
        config: BTreeMap::new(),
        gate: options.gate_mode(),
        profile: options.profile,
        sync,
        sync_delay: tokio::sync::watch::Sender::default(),
        interceptions: Arc::clone(&context.interceptions),
        producer_id_base: Arc::clone(&context.producer_id_base),
        ages_from_ms: context.ages_from_ms,
        is_default_retention_on_request: true,
        defaulted_keys: Vec::new(),
        subscriptions: Some(Arc::clone(&context.subscriptions)),
        timeline: context.timeline.clone(),
        seed: seed.wrapping_add(index as u64),
        disk: disk.handle(),
        counters: NodeCounters::default(),
        log: NodeLog::new(cluster, Some(node)),
    }
    .with_config(config.clone())
    .with_data_dir(directory.as_deref());
    let run_state = Mutex::new(RunState::Down(None));
    Ok((
        NodeRecord {
            setup,
            rack,
            host: options.host.clone(),
            addresses,
            disk,
            directory,
            run_state,
            clock: context.clock.clone(),
        },
        reserved,
    ))
}

/// Returns the port of the node at `index` when the first node has port `first`. Port 0, "any free port",
/// stays 0.
fn offset_port(first: u16, index: i32) -> u16 {
    match first {
        0 => 0,
        _ => first.saturating_add(u16::try_from(index).unwrap_or(u16::MAX)),
    }
}

type NamedListeners = (Vec<(Arc<str>, BoundPort)>, BTreeMap<String, Endpoint>);

/// Binds the listeners in the `listeners` setting, which a node has in addition to its default listener.
/// Returns the bound ports and the advertised endpoints. The configured ports belong to the first node; each
/// other node adds its `index`.
fn bind_named_listeners(
    config: &BTreeMap<String, String>,
    host: &str,
    index: i32,
) -> Result<NamedListeners, ClusterError> {
    let node_port = |port: u16| offset_port(port, index);
    let (mut ports, mut endpoints) = (Vec::new(), BTreeMap::new());
    for listener in kafka_listeners(config).map_err(ClusterError::InvalidOption)? {
        let port = bind(&listener.bind.host, node_port(listener.bind.port))?;
        let default_host = if is_unroutable(&listener.bind.host) { host } else { &listener.bind.host };
        let advertised =
            listener.advertised.unwrap_or_else(|| HostPort { host: default_host.to_owned(), port: 0 });
        let advertised_port =
            if advertised.port == 0 { port.address().port() } else { node_port(advertised.port) };
        endpoints.insert(listener.name.clone(), Endpoint { host: advertised.host, port: advertised_port });
        ports.push((listener.name.into(), port));
    }
    Ok((ports, endpoints))
}

/// Binds a single address, so that a node that is down can reserve exactly that address. Converts a failure
/// to an error for the user.
pub(crate) fn bind(host: &str, port: u16) -> Result<BoundPort, ClusterError> {
    BoundPort::bind_first(host, port).map_err(|source| {
        let address = format!("{host}:{port}");
        match source.kind() {
            std::io::ErrorKind::AddrInUse => ClusterError::PortInUse { address },
            _ => NodeError::Bind { address, source }.into(),
        }
    })
}
