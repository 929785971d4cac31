//! Starting a node on its shards: replicas first, then peers, then the broker, and the listeners last.

use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use chronik_broker::{BrokerConfig, Interceptions, LocalFuture, NodeState, ProducerIdBase, Timeline};
use chronik_log::Disk;
use chronik_metadata::Endpoint;
use chronik_replica::{Faults, GateMode, HostConfig, SyncMode};
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;

use crate::client_security::ClientSecurity;
use crate::listeners::kafka;
use crate::network::admission::ConnectionLimiter;
use crate::network::kafka_listeners::ListenerKind;
use crate::network::ports::BoundPort;
use crate::peers::tcp::{Peers, PeersConfig, directory};
use crate::security_review::anonymous_is_super_user;
use crate::shard::Shard;
use crate::shard::hosted::{HostedNode, NodePlan};
use crate::shard::port::ShardPort;
use crate::shard::profile::Profile;
use crate::system::memory::MemoryBudget;
use crate::system::random::os_random_u64;
use crate::telemetry::logs::NodeLog;
use crate::telemetry::progress;
use crate::telemetry::stats::NodeCounters;

/// What a node is, whatever starts it. Every start makes a plan of it with an incarnation of its own.
#[derive(Clone)]
pub(crate) struct NodeSetup {
    pub(crate) node: NodeId,
    pub(crate) voters: Vec<NodeId>,
    pub(crate) advertised: Endpoint,
    /// What clients of its named listeners are told.
    pub(crate) listeners: BTreeMap<String, Endpoint>,
    pub(crate) pinned: Option<Endpoint>,
    /// What its listeners ask of clients.
    pub(crate) security: Arc<ClientSecurity>,
    /// Where other processes call it.
    pub(crate) peer: Option<Endpoint>,
    /// Nodes that it has heard of when it starts.
    pub(crate) contacts: Vec<NodeId>,
    /// Whether it asks for its disk to be counted on.
    pub(crate) requests_admission: bool,
    pub(crate) rack: Option<String>,
    /// Kafka configuration, checked by the catalogue.
    pub(crate) config: BTreeMap<String, String>,
    pub(crate) fetch_from_followers: bool,
    pub(crate) gate_cap_ms: u64,
    pub(crate) gate: GateMode,
    pub(crate) profile: Profile,
    pub(crate) sync: SyncMode,
    pub(crate) seed: u64,
    pub(crate) memory: MemoryBudget,
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) counters: NodeCounters,
    pub(crate) log: Arc<NodeLog>,
    pub(crate) interceptions: Arc<Interceptions>,
    pub(crate) producer_id_base: Arc<ProducerIdBase>,
    /// See [`BrokerConfig::ages_from_ms`].
    pub(crate) ages_from_ms: Option<i64>,
    pub(crate) timeline: Option<Arc<Timeline>>,
}

impl NodeSetup {
    /// Lets configuration keys that concern the I/O layer win over the options. The catalogue has checked their values.
    pub(crate) fn with_config(mut self, config: BTreeMap<String, String>) -> NodeSetup {
        let value = |name: &str| config.get(name).map(String::as_str);
        if let Some(allowed) = value("chronik.fetch.from.followers").and_then(|text| text.parse().ok()) {
            self.fetch_from_followers = allowed;
        }
        if let Some(cap_ms) = value("chronik.fetch.follower.max.wait.ms").and_then(|text| text.parse().ok()) {
            self.gate_cap_ms = cap_ms;
        }
        if let Some(gate) = value("chronik.test.gate") {
            self.gate = if gate == "off" { GateMode::Off } else { GateMode::On };
        }
        self.config = config;
        self
    }

    /// Lets `log.dirs` name the folder the node really writes to, whatever the options say.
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

    /// A plan for one start of the node.
    pub(crate) fn plan(&self, shards: &Arc<[Arc<ShardPort>]>) -> NodePlan {
        let incarnation = os_random_u64();
        let config = BrokerConfig {
            node: self.node,
            incarnation,
            voters: self.voters.clone(),
            designated: self.voters.first().copied().unwrap_or(self.node),
            advertised: self.advertised.clone(),
            anonymous_is_super_user: anonymous_is_super_user(&self.config, self.security.is_enabled()),
            protocol: self.security.protocol(),
            listeners: self.listeners.clone(),
            pinned: self.pinned.clone(),
            peer: self.peer.clone(),
            contacts: self.contacts.clone(),
            requests_admission: self.requests_admission,
            max_level: Level::LATEST,
            rack: self.rack.clone(),
            cluster_id_proposal: new_cluster_id(),
            broker_config: self.config.clone(),
            fetch_from_followers: self.fetch_from_followers,
            gate_cap_ms: self.gate_cap_ms,
            peer_timeout_ms: self.profile.peer_timeout_ms,
            shards: shards.len(),
            interceptions: Arc::clone(&self.interceptions),
            producer_id_base: Arc::clone(&self.producer_id_base),
            ages_from_ms: self.ages_from_ms,
            timeline: self.timeline.clone(),
        };
        let first_shard = Arc::clone(&shards[0]);
        let state =
            NodeState::new(config, Arc::clone(&self.counters.broker), Arc::new(move || first_shard.wake()));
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
                gate_cap_ms: self.gate_cap_ms,
                hibernate_after_ticks: self.profile.hibernate_after_ticks,
                sync: self.sync,
                disk_reserve_bytes: chronik_replica::limits::DISK_RESERVE_BYTES,
                tail_bytes_max: self.memory.tail_bytes / shards.len(),
                snapshot_chunk_bytes: chronik_replica::limits::SNAPSHOT_CHUNK_BYTES_MAX,
                snapshot_message_bytes_max: chronik_replica::limits::SNAPSHOT_MESSAGE_BYTES_MAX,
                faults: Faults { gate: self.gate },
            },
            request_bytes_max: self.memory.request_bytes / shards.len(),
            disk: Arc::clone(&self.disk),
            counters: self.counters.clone(),
            log: Arc::clone(&self.log),
            shards: Arc::clone(shards),
        }
    }
}

/// A peer listener that has been bound, and whom to call.
pub(crate) struct PeerSetup {
    pub(crate) plan: PeersConfig,
    pub(crate) port: BoundPort,
}

/// The listeners of a node, bound and not open.
pub(crate) struct BoundListeners {
    pub(crate) default_listener: BoundPort,
    /// The name of the ordinary one, where several have names.
    pub(crate) default_listener_name: Option<Arc<str>>,
    pub(crate) pinned: Option<BoundPort>,
    /// The others that have names.
    pub(crate) named: Vec<(Arc<str>, BoundPort)>,
}

/// Hosts a node on this shard. On shard 0 its peers are called, if it has any in other processes.
pub(crate) fn host_node(shard: &Rc<Shard>, plan: NodePlan, peers: Option<PeerSetup>) -> Result<(), String> {
    let hosted = HostedNode::open(&plan, shard.index(), shard.clock()).map_err(|error| error.to_string())?;
    if let Some(PeerSetup { plan, port }) = peers {
        let listeners = port.listen().map_err(|error| format!("cannot listen for peers: {error}"))?;
        let counters = Arc::clone(&hosted.counters.io);
        let levels = hosted.state.membership.subscribe_levels();
        let peers = Peers::start(plan, listeners, levels, &hosted.scope, counters, Rc::downgrade(shard));
        let follow = directory::follow_metadata(
            Rc::clone(&peers),
            Arc::clone(&hosted.state),
            Rc::clone(&hosted.scope),
        );
        hosted.scope.spawn(follow);
        *hosted.peers.borrow_mut() = Some(peers);
    }
    shard.add(hosted);
    Ok(())
}

/// Starts what the node's broker does beside requests.
pub(crate) fn start_broker(shard: &Shard, node: NodeId) {
    if let Some(hosted) = shard.hosted(node) {
        let _scope = hosted.scope.log_scope();
        hosted.broker.start();
        if shard.index() == 0 {
            hosted.scope.spawn(progress::log_progress_periodically(Rc::clone(&hosted.broker)));
        }
        shard.port().wake();
    }
}

/// Opens a node's listeners. Runs on shard 0.
pub(crate) fn open_listeners(
    shard: &Rc<Shard>,
    node: NodeId,
    listeners: BoundListeners,
    admission: &Arc<ConnectionLimiter>,
) -> std::io::Result<()> {
    let Some(hosted) = shard.hosted(node) else { return Ok(()) };
    let _scope = hosted.scope.log_scope();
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
    let default_kind = listeners.default_listener_name.map_or(ListenerKind::Ordinary, ListenerKind::Named);
    for (port, kind) in std::iter::once((listeners.default_listener, default_kind)).chain(pinned).chain(named)
    {
        for listener in port.listen()? {
            let (shard, kind, admission) = (Rc::clone(shard), kind.clone(), Arc::clone(admission));
            hosted.scope.spawn(kafka::accept(shard, node, listener, kind, admission));
        }
    }
    Ok(())
}

/// Whether a node that runs on this shard waits for its disk to open its logs.
pub(crate) fn is_any_node_loading_logs(shard: &Shard) -> bool {
    shard
        .hosted_nodes()
        .iter()
        .any(|hosted| !hosted.scope.is_frozen() && hosted.state.background_tasks.is_reading_logs())
}

/// Whether every node that runs on this shard has opened its logs, and knows every other one, in its present
/// incarnation, and the controller; but for those that nobody tells anything.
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
            && hosted.state.view(|view| {
                hosted_nodes.iter().all(|other| view.is_alive(other.node))
                    && view.leader(chronik_wire::types::PartitionKey::META).is_some()
            })
    })
}

/// Whether a node has lost a disk that the cluster was not bootstrapped with: the metadata group hears of the new one
/// when it is admitted again, while one in place of an initial member's disk follows at once.
fn is_awaiting_readmission(hosted: &HostedNode, hosted_nodes: &[Rc<HostedNode>]) -> bool {
    hosted_nodes.iter().any(|other| {
        let image = other.state.image();
        let lost = image.quorum_member(hosted.node).filter(|member| member.generation != 0);
        lost.zip(image.brokers.get(&hosted.node)).is_some_and(|(lost, broker)| {
            broker.incarnation == hosted.incarnation() && broker.directory != lost.directory
        })
    })
}

/// A future that is ready.
pub(crate) fn ready<T: 'static>(value: T) -> LocalFuture<T> {
    Box::pin(std::future::ready(value))
}

/// A cluster id as Kafka makes them: a random uuid in 22 characters of url-safe base64.
fn new_cluster_id() -> String {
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
            fetch_from_followers: true,
            gate_cap_ms: 5_000,
            gate: GateMode::On,
            profile: Profile::TEST,
            sync: SyncMode::Inline,
            seed: 1,
            memory: MemoryBudget::per_node(1),
            disk: Arc::new(MemDisk::new()),
            counters: NodeCounters::default(),
            log: NodeLog::new("c", None),
            interceptions: Arc::default(),
            timeline: None,
            ages_from_ms: None,
            producer_id_base: Arc::default(),
        };
        let keys = [
            ("chronik.fetch.from.followers", "false"),
            ("chronik.fetch.follower.max.wait.ms", "700"),
            ("chronik.test.gate", "off"),
        ];
        let config = keys.map(|(name, value)| (name.to_owned(), value.to_owned())).into_iter().collect();
        let setup = setup.with_config(config);
        assert_eq!((setup.fetch_from_followers, setup.gate_cap_ms, setup.gate), (false, 700, GateMode::Off));
    }

    #[test]
    fn cluster_ids_have_22_characters_and_are_unique() {
        let (first, second) = (new_cluster_id(), new_cluster_id());
        assert_eq!(first.len(), 22);
        assert_ne!(first, second);
    }
}
