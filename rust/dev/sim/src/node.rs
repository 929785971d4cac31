//! One incarnation of a node: the production brokers and replicas of its shards, running on a simulated disk, clock and
//! runtime. The state that outlives an incarnation is in `simulation::server`.

mod clock;
mod connection;
mod request_watch;
mod shard;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use chronik_broker::security::SecurityProtocol;
use chronik_broker::{
    Broker, BrokerConfig, BrokerCounters, Hosts, MemoryBudget, NodeState, PeerMessage, Profile, ShardSender,
};
use chronik_log::MemDisk;
use chronik_metadata::Endpoint;
use chronik_replica::{Faults, GateMode, Host, HostConfig, ReplicaCounters, ReplicaError, SyncMode};
use chronik_transport::connection::ClientMemory;
use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, PartitionKey};

pub(crate) use self::clock::NodeClock;
use self::clock::SimRuntime;
pub(crate) use self::request_watch::REQUEST_MS_MAX;
use self::shard::Inbox;
pub(crate) use self::shard::{NodeReplicas, Shard};
use crate::environment::{Environment, Incarnation};
use crate::journal::SimulatedJournal;
use crate::plan::{ClusterPlan, SyncPlan};
use crate::random::Random;

/// Disk space reserved for Raft's own writes, in bytes. It is small because simulated logs are small.
pub(crate) const DISK_RESERVE_BYTES: u64 = 64 << 10;
/// Default memory budget for recent log entries, in bytes. It is small, so that logs are also read from disk.
const TAIL_BYTES_MAX: usize = 16 << 10;
/// Base of the advertised Kafka ports. No socket is opened; clients connect through the simulated
/// environment.
const FIRST_PORT: u16 = 9_092;

/// One incarnation of a node.
pub(crate) struct Node {
    pub(crate) incarnation: Incarnation,
    /// The broker of shard 0, which handles the messages for the node.
    pub(crate) broker: Rc<Broker>,
    pub(crate) shards: Vec<Shard>,
    pub(crate) profile: Profile,
    pub(crate) journal: Option<SimulatedJournal>,
    pub(crate) clock: Rc<NodeClock>,
    /// Maximum delay between an input and the turn that handles it, in microseconds.
    pub(crate) turn_us: Cell<u64>,
    /// Set before the node is killed, if its connections then stay open.
    pub(crate) stops_silently: Rc<Cell<bool>>,
    disk: MemDisk,
    /// Time of the last heartbeat, on the node's own clock.
    last_heartbeat_ms: Cell<u64>,
    /// Time at which the peers' last-contact times were last reset, on the node's own clock. Peer timeouts
    /// count from this time at the earliest.
    contact_reset_ms: Cell<u64>,
}

/// The inputs of [`Node::start`].
pub(crate) struct StartParams<'a> {
    pub(crate) id: NodeId,
    /// The peers that the node knows at startup.
    pub(crate) contacts: Vec<NodeId>,
    pub(crate) incarnation: Incarnation,
    /// The highest cluster level that the node's release supports.
    pub(crate) max_level: Level,
    pub(crate) initial_members: Vec<NodeId>,
    pub(crate) plan: &'a ClusterPlan,
    pub(crate) env: &'a Rc<Environment>,
    pub(crate) disk: &'a MemDisk,
    pub(crate) clock: Rc<NodeClock>,
    pub(crate) replica_counters: &'a Arc<ReplicaCounters>,
    pub(crate) broker_counters: &'a Arc<BrokerCounters>,
    pub(crate) random: Random,
}

impl Node {
    /// Starts a node on its disk.
    ///
    /// # Errors
    /// Fails if the journal cannot be replayed or the metadata replica cannot be opened.
    pub(crate) fn start(params: StartParams<'_>) -> Result<Node, ReplicaError> {
        let StartParams { id, incarnation, plan, env, disk, clock, mut random, .. } = params;
        let (profile, broker_config) = (plan.profile(), plan.broker_config(id));
        let broker_incarnation = random.next_u64();
        let host = host_config(plan, id, broker_incarnation, random.next_u64());
        let shard_count = 1 + random.below(plan.shards_max.unwrap_or(1)) as usize;
        // The simulation polls a node after each of its events, so no wake-up is needed.
        let no_wake: Arc<dyn Fn() + Send + Sync> = Arc::new(|| ());
        let (journaled_disk, journal) = SimulatedJournal::open(disk, plan, env, broker_incarnation)
            .map_err(|source| ReplicaError::Log { key: PartitionKey::META, source })?;
        let state = NodeState::new(
            BrokerConfig {
                node: id,
                incarnation: broker_incarnation,
                designated: params.initial_members[0],
                voters: params.initial_members,
                advertised: endpoint(id, 0),
                protocol: SecurityProtocol::Plaintext,
                listeners: BTreeMap::new(),
                pinned: Some(endpoint(id, 10_000)),
                peer: None,
                contacts: params.contacts,
                requests_admission: false,
                memory: Arc::clone(&host.memory),
                reached_limits: Arc::default(),
                min_level: Level::OLDEST,
                max_level: params.max_level,
                rack: Some(format!("rack-{id}")),
                cluster_id_proposal: "simulated-cluster-id-0".to_owned(),
                fetch_from_followers: plan.setting("chronik.fetch.from.followers").unwrap_or(true),
                broker_config,
                ages_from_ms: None,
                is_default_retention_on_request: false,
                defaulted_keys: Vec::new(),
                subscriptions: None,
                gate_cap_ms: host.gate_cap_ms,
                peer_timeout_ms: profile.peer_timeout_ms,
                disk_stall_timeout_ms: profile.disk_stall_timeout_ms,
                shards: shard_count,
                interceptions: Arc::default(),
                timeline: env.recording.as_ref().map(|recording| Arc::clone(&recording.node_events)),
                producer_id_base: Arc::default(),
            },
            Arc::clone(params.broker_counters),
            Arc::clone(&no_wake),
        );
        let inboxes: Vec<Arc<Inbox>> = (0..shard_count).map(|_| Arc::default()).collect();
        let client_memory = ClientMemory::new(Arc::clone(&host.memory));
        let mut shards = Vec::new();
        for (index, inbox) in inboxes.iter().enumerate() {
            let (disk, counters) = (Arc::clone(&journaled_disk), Arc::clone(params.replica_counters));
            let host = Rc::new(RefCell::new(Host::new(host.clone(), disk, counters, Arc::clone(&no_wake))));
            let senders = inboxes.iter().map(|inbox| Arc::clone(inbox) as Arc<dyn ShardSender>).collect();
            let random = RefCell::new(random.fork(1));
            let runtime = SimRuntime { node: id, env: Rc::clone(env), clock: Rc::clone(&clock), random };
            let hosts = Hosts::sharded(host, index, senders);
            let broker = Broker::new(Arc::clone(&state), index, Rc::new(runtime), hosts)?;
            shards.push(Shard::new(broker, Arc::clone(inbox), client_memory.for_shard(shard_count)));
        }
        shards.iter().for_each(|shard| shard.broker.start());
        let last_heartbeat_ms = Cell::new(clock.now_ms(env.now_us()));
        Ok(Node {
            incarnation,
            broker: Rc::clone(&shards[0].broker),
            shards,
            profile,
            journal,
            clock,
            turn_us: Cell::new(plan.turn_us),
            stops_silently: Rc::default(),
            disk: disk.clone(),
            contact_reset_ms: last_heartbeat_ms.clone(),
            last_heartbeat_ms,
        })
    }

    /// Returns the host of the shard to which a partition belongs.
    pub(crate) fn host_of(&self, key: PartitionKey) -> &RefCell<Host> {
        &self.shards[Hosts::shard_of(key, self.shards.len())].host
    }

    pub(crate) fn replicas(&self) -> NodeReplicas<'_> {
        NodeReplicas(self.shards.iter().map(|shard| shard.host.borrow()).collect())
    }

    /// Passes a message from another node to the broker or to the shard of its replica. Shard 0 reads the connection,
    /// so a message for another shard may be overtaken.
    pub(crate) fn receive(&self, from: NodeId, message: PeerMessage) {
        match message {
            PeerMessage::Node(message) => self.broker.on_node_message(from, message),
            PeerMessage::Replica(key, message) => match Hosts::shard_of(key, self.shards.len()) {
                0 => self.shards[0].host.borrow_mut().on_message(from, key, message),
                index => {
                    self.shards[index].inbox.send(Box::new(move |host| host.on_message(from, key, message)))
                }
            },
        }
    }

    /// Advances the Raft timers of all replicas by one tick.
    pub(crate) fn tick(&self, now_us: u64) {
        self.shards.iter().for_each(|shard| shard.host.borrow_mut().on_tick(self.clock.now_ms(now_us)));
    }

    /// Runs the periodic peer heartbeat and disk space check. If the node itself was paused, it first resets
    /// the contact times, so that it does not consider its peers dead.
    pub(crate) fn on_heartbeat_timer(&self, now_us: u64) {
        let now_ms = self.clock.now_ms(now_us);
        if now_ms - self.last_heartbeat_ms.get() > 2 * self.profile.peer_heartbeat_ms {
            self.reset_contact_times(now_ms);
        }
        self.last_heartbeat_ms.set(now_ms);
        for mut host in self.shards.iter().map(|shard| shard.host.borrow_mut()) {
            host.check_disk(now_ms);
            host.release_unused_tails(now_ms);
        }
        self.broker.on_heartbeat_interval(now_ms);
    }

    /// Resumes a frozen node. The time for which it was frozen does not count toward peer timeouts.
    pub(crate) fn thaw(&self, now_us: u64) {
        let now_ms = self.clock.now_ms(now_us);
        self.reset_contact_times(now_ms);
        self.last_heartbeat_ms.set(now_ms);
    }

    fn reset_contact_times(&self, now_ms: u64) {
        self.broker.node().with_cluster_view(|view| view.reset_contact_times(now_ms));
        self.contact_reset_ms.set(now_ms);
    }

    /// Whether the node still considers `peer` alive after more than twice the peer timeout without contact.
    /// The peer has been unreachable since `since_us`.
    pub(crate) fn has_missed_peer_timeout(&self, peer: NodeId, since_us: u64, now_us: u64) -> bool {
        let since_ms = self.clock.now_ms(since_us).max(self.contact_reset_ms.get());
        let no_contact_ms = self.clock.now_ms(now_us).saturating_sub(since_ms);
        no_contact_ms > 2 * self.profile.peer_timeout_ms
            && self.broker.node().with_cluster_view(|view| view.is_alive(peer))
    }
}

fn host_config(plan: &ClusterPlan, node: NodeId, incarnation: u64, seed: u64) -> HostConfig {
    let (defaults, profile) = (HostConfig::for_test(node), plan.profile());
    let memory = plan.memory_limit_mib.map(|mib| MemoryBudget::new((mib as usize) << 20));
    let (memory, shards) =
        (memory.unwrap_or_else(|| defaults.memory.clone()), plan.shards_max.unwrap_or(1) as usize);
    let tail_bytes_max = plan.tail_bytes.map_or(TAIL_BYTES_MAX, |bytes| bytes as usize);
    HostConfig {
        incarnation,
        seed,
        tick_ms: profile.tick_ms,
        election_ticks: profile.election_ticks,
        heartbeat_ticks: profile.heartbeat_ticks,
        peer_timeout_ms: profile.peer_timeout_ms,
        gate_cap_ms: plan.setting("chronik.fetch.follower.max.wait.ms").unwrap_or(defaults.gate_cap_ms),
        sync: match plan.durability {
            SyncPlan::Fsync => SyncMode::Deferred,
            SyncPlan::FsyncInline => SyncMode::Inline,
            SyncPlan::Os => SyncMode::Never,
        },
        disk_reserve_bytes: DISK_RESERVE_BYTES,
        tail_bytes_max: tail_bytes_max.min(memory.share(chronik_broker::MemoryUse::Caches) / shards),
        catch_up_bytes_max: memory.catch_up_bytes(shards),
        memory,
        faults: Faults {
            gate: if plan.gate_off {
                GateMode::Off
            } else if plan.read_index_rounds {
                GateMode::RoundsOnly
            } else {
                GateMode::On
            },
        },
        snapshot_chunk_bytes: plan
            .snapshot_chunk_bytes
            .map_or(defaults.snapshot_chunk_bytes, |bytes| bytes as usize),
        ..defaults
    }
}

fn endpoint(id: NodeId, port_offset: u16) -> Endpoint {
    let port = FIRST_PORT + port_offset + u16::try_from(id.0).unwrap_or_default();
    Endpoint { host: format!("node-{id}"), port }
}
