//! The steps that start a node on its shards, shared by the server and the embedded cluster.
//!
//! 1. `open_node_on_shard` adds the node to each shard. Shard 0 opens the metadata replica and starts the
//!    peer connections.
//! 2. `start_broker` starts the broker's background tasks on each shard, which open the other replicas.
//! 3. `open_listeners` starts accepting Kafka clients.

use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::str::FromStr;
use std::sync::Arc;

use chronik_broker::Profile;
use chronik_broker::{BrokerConfig, Interceptions, LocalFuture, NodeState, ProducerIdBase, Timeline};
use chronik_log::Disk;
use chronik_metadata::Endpoint;
use chronik_metadata::config_catalogue::broker_key;
use chronik_replica::{Faults, GateMode, HostConfig, MemoryBudget, MemoryUse, SyncMode};
use chronik_transport::connection::ClientMemory;
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;
use tokio::sync::watch;

use crate::client_security::ClientSecurity;
use crate::listeners::kafka;
use crate::network::admission::ConnectionLimiter;
use crate::network::kafka_listeners::ListenerKind;
use crate::network::ports::BoundPort;
use crate::peers::tcp::{Peers, PeersConfig, directory};
use crate::shard::hosted::{HostedNode, NodePlan};
use crate::shard::port::NodePort;
use crate::shard::sync_delay::SyncDelay;
use crate::shard::{Shard, ShardPort};
use crate::system::random::os_random_u64;
use crate::telemetry::logs::{NodeLog, report_suppressed_lines};
use crate::telemetry::progress;
use crate::telemetry::stats::NodeCounters;

/// The settings and resources of a node, whether a server or an embedded cluster runs it. Each start derives
/// a [`NodePlan`] with a new incarnation from them.
#[derive(Clone)]
pub(crate) struct NodeSetup {
    pub(crate) node: NodeId,
    pub(crate) voters: Vec<NodeId>,
    pub(crate) advertised: Endpoint,
    /// The advertised endpoints of the named listeners.
    pub(crate) listeners: BTreeMap<String, Endpoint>,
    pub(crate) pinned: Option<Endpoint>,
    /// The TLS and SASL settings of the listeners.
    pub(crate) security: Arc<ClientSecurity>,
    /// The address at which other nodes connect to this node. `None` if it has no peer listener.
    pub(crate) peer: Option<Endpoint>,
    /// The nodes that this node contacts, in addition to the initial members, until it is registered.
    pub(crate) contacts: Vec<NodeId>,
    /// Whether the node requests the admission of its disk if the cluster has another disk registered for its
    /// id.
    pub(crate) requests_admission: bool,
    /// See [`BrokerConfig::min_level`].
    pub(crate) min_level: Level,
    pub(crate) rack: Option<String>,
    /// The broker configuration, already validated against the catalogue.
    pub(crate) config: BTreeMap<String, String>,
    pub(crate) gate: GateMode,
    pub(crate) profile: Profile,
    pub(crate) sync: SyncMode,
    /// The injected delay of syncs, which outlives restarts.
    pub(crate) sync_delay: watch::Sender<SyncDelay>,
    pub(crate) seed: u64,
    pub(crate) memory_limit_bytes: usize,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) counters: NodeCounters,
    pub(crate) log: Arc<NodeLog>,
    pub(crate) interceptions: Arc<Interceptions>,
    pub(crate) producer_id_base: Arc<ProducerIdBase>,
    /// See [`BrokerConfig::ages_from_ms`].
    pub(crate) ages_from_ms: Option<i64>,
    /// See [`BrokerConfig::is_default_retention_on_request`].
    pub(crate) is_default_retention_on_request: bool,
    /// See [`BrokerConfig::defaulted_keys`].
    pub(crate) defaulted_keys: Vec<String>,
    pub(crate) subscriptions: Option<Arc<chronik_broker::Subscriptions>>,
    pub(crate) timeline: Option<Arc<Timeline>>,
}

impl NodeSetup {
    /// Sets the broker configuration, whose key for the read gate overrides the corresponding option.
    pub(crate) fn with_config(mut self, config: BTreeMap<String, String>) -> NodeSetup {
        if let Some(gate) = config.get("chronik.test.gate") {
            self.gate = if gate == "off" { GateMode::Off } else { GateMode::On };
        }
        self.config = config;
        self
    }

    /// Returns the value or the default of a broker key that cannot change at run time.
    fn setting<T: FromStr>(&self, name: &str) -> T {
        let value = self.config.get(name).map(String::as_str).or_else(|| broker_key(name)?.default);
        let parsed = value.and_then(|value| value.trim().to_ascii_lowercase().parse().ok());
        parsed.unwrap_or_else(|| panic!("the catalogue has validated {name}"))
    }

    /// Sets `log.dirs` to the node's actual data directory, or removes it if there is none, regardless of the
    /// configured value.
    pub(crate) fn with_data_dir(mut self, directory: Option<&Path>) -> NodeSetup {
        self.config.remove("log.dir");
        match directory {
            // A path that cannot be made absolute is shown as it was given.
            Some(directory) => {
                let absolute_path = std::path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
                self.config.insert("log.dirs".to_owned(), absolute_path.display().to_string());
            }
            None => drop(self.config.remove("log.dirs")),
        }
        self
    }

    /// Builds the plan for one start of the node, with a new random incarnation.
    pub(crate) fn build_start_plan(&self, shards: &Arc<[Arc<ShardPort>]>) -> NodePlan {
        let incarnation = os_random_u64();
        let memory = MemoryBudget::new(self.memory_limit_bytes);
        let gate_cap_ms = self.setting("chronik.fetch.follower.max.wait.ms");
        let config = BrokerConfig {
            node: self.node,
            incarnation,
            voters: self.voters.clone(),
            designated: self.voters.first().copied().unwrap_or(self.node),
            advertised: self.advertised.clone(),
            protocol: self.security.default_listener_protocol(),
            listeners: self.listeners.clone(),
            pinned: self.pinned.clone(),
            peer: self.peer.clone(),
            contacts: self.contacts.clone(),
            requests_admission: self.requests_admission,
            min_level: self.min_level,
            max_level: Level::LATEST,
            rack: self.rack.clone(),
            cluster_id_proposal: new_cluster_id(),
            broker_config: self.config.clone(),
            defaulted_keys: self.defaulted_keys.clone(),
            fetch_from_followers: self.setting("chronik.fetch.from.followers"),
            gate_cap_ms,
            peer_timeout_ms: self.profile.peer_timeout_ms,
            disk_stall_timeout_ms: self.profile.disk_stall_timeout_ms,
            shards: shards.len(),
            reached_limits: Arc::default(),
            interceptions: Arc::clone(&self.interceptions),
            producer_id_base: Arc::clone(&self.producer_id_base),
            ages_from_ms: self.ages_from_ms,
            is_default_retention_on_request: self.is_default_retention_on_request,
            subscriptions: self.subscriptions.clone(),
            memory: Arc::clone(&memory),
            timeline: self.timeline.clone(),
        };
        let reached_limits = Arc::clone(&config.reached_limits);
        let first_shard = Arc::clone(&shards[0]);
        let state =
            NodeState::new(config, Arc::clone(&self.counters.broker), Arc::new(move || first_shard.wake()));
        state.readiness.set_listening(false);
        self.counters.io.starts.add(1);
        NodePlan {
            security: Arc::clone(&self.security),
            node: state,
            host: HostConfig {
                node: self.node,
                incarnation,
                seed: self.seed ^ incarnation,
                tick_ms: self.profile.tick_ms,
                election_ticks: self.profile.election_ticks,
                heartbeat_ticks: self.profile.heartbeat_ticks,
                peer_timeout_ms: self.profile.peer_timeout_ms,
                gate_cap_ms,
                hibernates: self.profile.hibernates,
                reached_limits,
                sync: self.sync,
                disk_reserve_bytes: chronik_replica::limits::DISK_RESERVE_BYTES,
                memory: Arc::clone(&memory),
                tail_bytes_max: memory.share(MemoryUse::Caches) / shards.len(),
                catch_up_bytes_max: memory.catch_up_bytes(shards.len()),
                snapshot_chunk_bytes: chronik_replica::limits::SNAPSHOT_CHUNK_BYTES_MAX,
                faults: Faults { gate: self.gate },
            },
            client_memory: ClientMemory::new(memory),
            heap_peaks: Arc::default(),
            journal_writer: Arc::default(),
            disk: Arc::clone(&self.disk),
            sync_delay: self.sync_delay.subscribe(),
            counters: self.counters.clone(),
            log: Arc::clone(&self.log),
            shards: shards.iter().map(|port| Arc::clone(port) as Arc<dyn NodePort>).collect(),
        }
    }
}

/// A bound peer listener, and the settings for connecting to the other nodes.
pub(crate) struct PeerSetup {
    pub(crate) config: PeersConfig,
    pub(crate) port: BoundPort,
}

/// The Kafka listeners of a node, bound but not yet accepting connections.
pub(crate) struct BoundListeners {
    pub(crate) default_listener: BoundPort,
    /// The name of the default listener, if it is one of the named listeners.
    pub(crate) default_listener_name: Option<Arc<str>>,
    pub(crate) pinned: Option<BoundPort>,
    /// The other named listeners.
    pub(crate) named: Vec<(Arc<str>, BoundPort)>,
}

/// Opens a node on this shard. `peers` starts its peer connections; it is given only on shard 0, and only if
/// the node reaches its peers over TCP.
pub(crate) fn open_node_on_shard(
    shard: &Rc<Shard>,
    node_plan: NodePlan,
    peers: Option<PeerSetup>,
) -> Result<(), String> {
    let hosted =
        HostedNode::open(&node_plan, shard.index(), shard.clock()).map_err(|error| error.to_string())?;
    if let Some(PeerSetup { config, port }) = peers {
        let listeners = port.listen().map_err(|error| format!("cannot listen for peers: {error}"))?;
        let counters = Arc::clone(&hosted.counters.io);
        let levels = hosted.state.membership.subscribe_levels();
        let node_config = Arc::clone(&hosted.state.config);
        let peers = Peers::start(
            config,
            node_config,
            listeners,
            levels,
            &hosted.scope,
            counters,
            Rc::downgrade(shard),
        );
        // The tasks of `peers` have not run yet, so even their first handshake identifies the cluster.
        peers.set_initial_members(hosted.state.membership.initial_members());
        let follow = directory::keep_peers_in_sync(
            Rc::clone(&peers),
            Arc::clone(&hosted.state),
            Rc::clone(&hosted.scope),
        );
        hosted.scope.spawn(follow);
        *hosted.peers.borrow_mut() = Some(peers);
    }
    shard.add_node(hosted);
    Ok(())
}

/// Starts the background tasks of the node's broker on this shard.
pub(crate) fn start_broker(shard: &Shard, node: NodeId) {
    if let Some(hosted) = shard.hosted_node(node) {
        let _scope = hosted.scope.enter_log_scope();
        hosted.broker.start();
        if shard.index() == 0 {
            hosted.scope.spawn(report_suppressed_lines());
            hosted.scope.spawn(progress::log_progress_periodically(Rc::clone(&hosted.broker)));
        }
        shard.port().wake();
    }
}

/// Starts accepting clients on a node's listeners. Must run on shard 0.
pub(crate) fn open_listeners(
    shard: &Rc<Shard>,
    node: NodeId,
    listeners: BoundListeners,
    limiter: &Arc<ConnectionLimiter>,
) -> std::io::Result<()> {
    let Some(hosted) = shard.hosted_node(node) else { return Ok(()) };
    let _scope = hosted.scope.enter_log_scope();
    let config = &hosted.state.config;
    let rack = config.rack.as_deref().unwrap_or("none");
    match &config.pinned {
        Some(pinned) => {
            tracing::info!(kafka = %listeners.default_listener.address(), pinned_port = pinned.port, rack, "listening");
        }
        None => tracing::info!(kafka = %listeners.default_listener.address(), rack, "listening"),
    }
    let pinned = listeners.pinned.map(|port| (port, ListenerKind::Pinned));
    let named = listeners.named.into_iter().map(|(name, port)| (port, ListenerKind::Named(name)));
    let default_kind = listeners.default_listener_name.map_or(ListenerKind::Default, ListenerKind::Named);
    for (port, kind) in std::iter::once((listeners.default_listener, default_kind)).chain(pinned).chain(named)
    {
        for listener in port.listen()? {
            let (shard, kind, limiter) = (Rc::clone(shard), kind.clone(), Arc::clone(limiter));
            hosted.scope.spawn(kafka::run_accept_loop(shard, node, listener, kind, limiter));
        }
    }
    hosted.state.readiness.set_listening(true);
    Ok(())
}

/// Whether a node on this shard that is not frozen is still reading its logs from disk.
pub(crate) fn is_any_node_loading_logs(shard: &Shard) -> bool {
    shard
        .hosted_nodes()
        .iter()
        .any(|hosted| !hosted.scope.is_frozen() && hosted.state.background_tasks.is_reading_logs())
}

/// Whether every node on this shard has opened its logs, knows the controller, and sees every node on this
/// shard as alive and registered with its current incarnation. Nodes that await readmission are ignored,
/// because they receive no metadata.
pub(crate) fn have_all_nodes_joined(shard: &Shard) -> bool {
    let hosted_nodes = shard.hosted_nodes();
    let hosted_nodes: Vec<_> =
        hosted_nodes.iter().filter(|hosted| !is_awaiting_readmission(hosted, &hosted_nodes)).collect();
    hosted_nodes.iter().all(|hosted| {
        let image = hosted.state.image();
        let registered = hosted_nodes.iter().all(|other| {
            image.brokers.get(&other.node).is_some_and(|broker| broker.incarnation == other.incarnation())
        });
        registered
            && hosted.state.background_tasks.opening_progress().is_none()
            && !hosted.state.background_tasks.is_reading_logs()
            && hosted.state.with_cluster_view(|view| {
                hosted_nodes.iter().all(|other| view.is_alive(other.node))
                    && view.live_leader(chronik_wire::types::PartitionKey::META).is_some()
            })
    })
}

/// Whether a node has lost a disk that was not part of the bootstrap, and its new disk is not yet admitted.
/// The metadata group replicates to such a disk only after readmission, whereas the replacement of a
/// bootstrap disk follows immediately.
fn is_awaiting_readmission(hosted: &HostedNode, hosted_nodes: &[Rc<HostedNode>]) -> bool {
    hosted_nodes.iter().any(|other| {
        let image = other.state.image();
        let lost = image.quorum_member(hosted.node).filter(|member| member.generation != 0);
        lost.zip(image.brokers.get(&hosted.node)).is_some_and(|(lost, broker)| {
            broker.incarnation == hosted.incarnation() && broker.directory != lost.directory
        })
    })
}

/// Wraps a value in a future that is immediately ready.
pub(crate) fn ready_future<T: 'static>(value: T) -> LocalFuture<T> {
    Box::pin(std::future::ready(value))
}

/// Generates a cluster id in Kafka's format: 128 random bits as 22 characters of URL-safe base64.
pub(crate) fn new_cluster_id() -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let random = (u128::from(os_random_u64()) << 64) | u128::from(os_random_u64());
    (0..22).map(|position| char::from(DIGITS[(random >> (6 * position)) as usize & 63])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_log::MemDisk;

    #[test]
    fn config_keys_override_options() {
        let setup = NodeSetup {
            min_level: Level::LATEST,
            node: NodeId(1),
            voters: vec![NodeId(1)],
            advertised: Endpoint { host: "h".to_owned(), port: 1 },
            listeners: BTreeMap::new(),
            pinned: None,
            security: Arc::default(),
            peer: None,
            contacts: Vec::new(),
            requests_admission: false,
            rack: None,
            config: BTreeMap::new(),
            gate: GateMode::On,
            profile: Profile::TEST,
            sync: SyncMode::Inline,
            sync_delay: watch::Sender::default(),
            seed: 1,
            memory_limit_bytes: 1 << 30,
            disk: Arc::new(MemDisk::new()),
            counters: NodeCounters::default(),
            log: NodeLog::new("c", None),
            interceptions: Arc::default(),
            timeline: None,
            ages_from_ms: None,
            is_default_retention_on_request: false,
            defaulted_keys: Vec::new(),
            subscriptions: None,
            producer_id_base: Arc::default(),
        };
        let keys = [
            ("chronik.fetch.from.followers", "false"),
            ("chronik.fetch.follower.max.wait.ms", "700"),
            ("chronik.test.gate", "off"),
        ];
        let config = keys.map(|(name, value)| (name.to_owned(), value.to_owned())).into_iter().collect();
        let setup = setup.with_config(config);
        assert!(!setup.setting::<bool>("chronik.fetch.from.followers"));
        assert_eq!(setup.setting::<u64>("chronik.fetch.follower.max.wait.ms"), 700);
        assert_eq!(setup.gate, GateMode::Off);
    }

    #[test]
    fn cluster_ids_have_22_characters_and_are_unique() {
        let (first, second) = (new_cluster_id(), new_cluster_id());
        assert_eq!(first.len(), 22);
        assert_ne!(first, second);
    }
}
