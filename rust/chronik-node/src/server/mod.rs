//! A standalone node, whose peers run in other processes. This is what `chronik-server` runs.

mod admin_client;
mod backup;
mod certificate_check;
mod checks;
mod disk_space;
mod http;
mod joining;
mod levels;
mod memory_check;
mod memory_guard;
pub mod offline;
mod options;
mod outdated_peers;
mod removal;
mod second_cluster;
mod watchdog;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use chronik_broker::{DiskUser, LocalFuture};
use chronik_log::{Disk, MemDisk};
use chronik_metadata::Endpoint;
use chronik_replica::{GateMode, SyncMode};
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;
use parking_lot::Mutex;
use tokio::sync::watch;

pub use self::admin_client::AdminClient;
pub use self::backup::BackupClient;
use self::checks::CheckedOptions;
use self::disk_space::DiskSpaceMonitor;
pub use self::levels::NodeRelease;
use self::options::addresses_of;
pub use self::options::{AutoReadmit, NodeOptions};
use self::second_cluster::SecondClusterGuard;
use self::watchdog::Watchdog;
use crate::error::NodeError;
use crate::launch::{self, BoundListeners, NodeSetup, PeerSetup};
use crate::limits;
use crate::listeners::http::{HttpListener, RunningNode};
use crate::network::address::HostPort;
use crate::network::admission::{ClientLocation, ConnectionLimiter};
use crate::network::kafka_listeners::KafkaListener;
use crate::network::ports::BoundPort;
use crate::peers::tcp::backup_endpoint::BackupEndpoint;
use crate::peers::tcp::inactivity::peer_inactivity_timeout;
use crate::peers::tcp::{PeersConfig, hash_identifier};
use crate::shard::port::ShardReply;
use crate::shard::{PeerTransport, Shard, ShardConfig, ShardPort, ShardThread, shutdown};
use crate::system::clock::Clock;
use crate::system::data_dir::{DataDirLock, Durability, open_data_dir};
use crate::system::memory::default_memory_limit;
use crate::system::page_cache;
use crate::system::random::os_random_u64;
use crate::telemetry::logs::NodeLog;
use crate::telemetry::stats::NodeCounters;

/// A handle to a running standalone node. Dropping it stops the node.
pub struct NodeServer {
    node: NodeId,
    kafka: HostPort,
    pinned: Option<HostPort>,
    raft: Option<HostPort>,
    removed: watch::Sender<bool>,
    second_cluster: Arc<SecondClusterGuard>,
    warnings: Vec<String>,
    counters: NodeCounters,
    state: Arc<chronik_broker::NodeState>,
    ports: Arc<[Arc<ShardPort>]>,
    threads: Mutex<Vec<ShardThread>>,
    lock: Mutex<Option<DataDirLock>>,
    http: Mutex<Vec<HttpListener>>,
    watchdog: Mutex<Option<Watchdog>>,
}

impl std::fmt::Debug for NodeServer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeServer").field("node", &self.node).field("kafka", &self.kafka).finish()
    }
}

/// The node's Kafka and Raft ports, which are bound before anything else starts.
struct BoundPorts {
    listeners: BoundListeners,
    raft: Option<BoundPort>,
}

impl NodeServer {
    /// Runs the checks with which [`NodeServer::start`] begins. It binds no port and writes no file, so the node may be
    /// running.
    pub fn check(options: &NodeOptions) -> Result<(), NodeError> {
        checks::check(options).map(drop)
    }

    /// Starts the node and returns once it accepts client connections. Opening its logs and connecting to its
    /// peers may take longer; see [`NodeServer::wait_ready`].
    pub fn start(options: NodeOptions) -> Result<NodeServer, NodeError> {
        let CheckedOptions { config, warnings, profile, named, security, peer_security } =
            checks::check(&options)?;
        // This precedes the listeners, because nodes that start together would otherwise wait for each other.
        outdated_peers::check(&options, &peer_security)?;
        // This also raises the file descriptor limit, so it must run before any log is opened.
        let limiter = ConnectionLimiter::new(
            ClientLocation::OtherProcesses,
            options.data_dir.is_some(),
            options.schema_registry.is_some(),
        );
        let (bound, mut listeners) = bind_all(&options, named)?;
        let advertised = advertised_endpoint(&options, &bound);
        if let Some(name) = &bound.listeners.default_listener_name {
            listeners.insert(name.to_string(), advertised.clone());
        }
        let (disk, lock): (Arc<dyn Disk>, Option<DataDirLock>) = match &options.data_dir {
            None => (Arc::new(MemDisk::new()), None),
            Some(folder) => {
                let (disk, lock) = open_data_dir(folder, DiskUser::Node, options.durability)?;
                crate::mark_if_new(&*disk).map_err(|error| NodeError::DataDirectory {
                    path: folder.display().to_string(),
                    problem: error.to_string(),
                })?;
                if options.durability == Durability::Os {
                    page_cache::recover_from_kill(&*disk, folder);
                }
                (disk, Some(lock))
            }
        };
        let disk_space =
            options.data_dir.as_deref().map(|folder| DiskSpaceMonitor::open(folder, Arc::clone(&disk)));
        let pinned_endpoint = bound
            .listeners
            .pinned
            .as_ref()
            .map(|port| Endpoint { host: advertised.host.clone(), port: port.address().port() });
        let raft = bound.raft.as_ref().map(|port| advertised_raft_address(&options, port.address().port()));
        let membership = joining::resolve_membership(&options, &disk, raft.as_ref(), &peer_security)?;
        let setup = NodeSetup {
            node: options.node,
            voters: membership.initial_members,
            advertised: advertised.clone(),
            listeners,
            pinned: pinned_endpoint.clone(),
            security: Arc::new(security),
            peer: raft.as_ref().map(|raft| Endpoint { host: raft.host.clone(), port: raft.port }),
            contacts: membership.contacts.keys().copied().collect(),
            requests_admission: options.requests_admission(),
            min_level: Level::OLDEST,
            rack: options.rack.clone(),
            config: BTreeMap::new(),
            gate: GateMode::On,
            profile,
            sync_delay: watch::Sender::default(),
            sync: match (options.durability, &options.data_dir) {
                (Durability::Os, _) => SyncMode::Never,
                (Durability::Fsync, None) => SyncMode::Inline,
                (Durability::Fsync, Some(_)) => SyncMode::Deferred,
            },
            seed: os_random_u64(),
            memory_limit_bytes: options.memory_limit_bytes.unwrap_or_else(default_memory_limit),
            disk,
            counters: NodeCounters::default(),
            log: NodeLog::new(&options.cluster_name, Some(options.node)),
            interceptions: Arc::default(),
            ages_from_ms: None,
            is_default_retention_on_request: false,
            defaulted_keys: options.defaulted_keys.clone(),
            subscriptions: None,
            timeline: None,
            producer_id_base: Arc::default(),
        }
        .with_config(config)
        .with_data_dir(options.data_dir.as_deref());
        let slack_bytes = setup.memory_limit_bytes / limits::HEAP_SLACK_DIVISOR;
        crate::platform::set_heap_slack(slack_bytes.min(limits::HEAP_SLACK_BYTES_MAX));
        let cores = || std::thread::available_parallelism().map_or(1, usize::from);
        let shards = options.shards.unwrap_or_else(|| default_shard_count(cores()));
        let ports: Arc<[Arc<ShardPort>]> = (0..shards).map(|_| ShardPort::new()).collect();
        let plan = setup.build_start_plan(&ports);
        let removed = watch::Sender::new(false);
        let second_cluster =
            SecondClusterGuard::open(Arc::clone(&plan.node), Arc::clone(&setup.disk), membership.is_founding);
        let second_cluster =
            Arc::new(second_cluster.map_err(|problem| NodeError::Start { node: options.node, problem })?);
        let tls: Vec<_> = setup.security.tls_contexts().chain(peer_security.tls_context()).collect();
        let certificate_check = certificate_check::run(Arc::clone(&plan.node), tls.clone());
        let peers_config = PeersConfig {
            security: peer_security,
            cluster_key: hash_identifier(&options.cluster_name),
            node: options.node,
            incarnation: plan.host.incarnation,
            own_address: raft.as_ref().map_or_else(String::new, HostPort::to_string),
            addresses: addresses_of(&options.peers),
            contacts: membership.contacts,
            join_addresses: options.join.iter().map(HostPort::to_string).collect(),
            inactivity_timeout: peer_inactivity_timeout(&profile),
            removed: removed.clone(),
            foreign_peers: Some(Arc::clone(&second_cluster) as _),
        };
        let clock = Clock::new();
        let running = RunningNode {
            state: Arc::clone(&plan.node),
            counters: setup.counters.clone(),
            clock: clock.clone(),
            shards: Arc::clone(&ports),
            tls,
        };
        let server = NodeServer {
            node: options.node,
            kafka: HostPort { host: advertised.host, port: advertised.port },
            pinned: pinned_endpoint.map(|endpoint| HostPort { host: endpoint.host, port: endpoint.port }),
            raft,
            removed,
            second_cluster,
            warnings,
            counters: setup.counters.clone(),
            state: Arc::clone(&plan.node),
            ports: Arc::clone(&ports),
            threads: Mutex::new(Vec::new()),
            lock: Mutex::new(lock),
            watchdog: Mutex::new(None),
            http: Mutex::new(http::start_listeners(&options, &setup, running)?),
        };
        let shard_config =
            ShardConfig { clock, profile, transport: PeerTransport::Tcp, seed: setup.seed, ports };
        for index in 0..shards {
            let thread = ShardThread::start(index, &format!("node{}", options.node), shard_config.clone())
                .map_err(|source| NodeError::System { what: "a thread", source })?;
            server.threads.lock().push(thread);
        }
        server.launch(&plan, peers_config, bound.raft)?;
        // All initial nodes find empty directories at the same time if they start in another working directory.
        let may_have_moved = options.data_dir.as_ref().is_some_and(|path| path.is_relative());
        if membership.is_founding && (options.peers.is_empty() || may_have_moved) && options.raft.is_some() {
            // If the node has former peers, they reconnect before it serves a client.
            std::thread::sleep(limits::FORMER_PEERS_WAIT);
        }
        if let Some(problem) = server.second_cluster.stop_reason() {
            return Err(NodeError::Start { node: options.node, problem });
        }
        if options.requests_admission_when_safe() {
            server.readmit_when_safe()?;
        }
        server.spawn_monitor(memory_check::run(Arc::clone(&plan.node)))?;
        server.spawn_monitor(certificate_check)?;
        if let Some(disk_space) = disk_space {
            server.spawn_monitor(disk_space.run())?;
        }
        if let Some(data_dir) = &options.data_dir {
            // Without a data directory, the logs are in memory, and no delay would free any.
            server.spawn_monitor(memory_guard::run(Arc::clone(&plan.node.config)))?;
            server.start_backup_endpoint(data_dir.clone())?;
            let watchdog = Watchdog::start(
                Arc::clone(&plan.node.disk),
                shard_config.ports,
                shard_config.clock,
                setup.log,
            );
            *server.watchdog.lock() =
                Some(watchdog.map_err(|source| NodeError::System { what: "a thread", source })?);
        }
        // This comes last, because it lets the node report itself as ready.
        server.open_listeners(bound.listeners, limiter)?;
        Ok(server)
    }

    fn start_backup_endpoint(&self, data_dir: PathBuf) -> Result<(), NodeError> {
        let node = self.node;
        self.wait_for_startup_step(&self.ports[0].call(move |shard| {
            BackupEndpoint::start(node, &data_dir, &shard);
            launch::ready_future(())
        }))
    }

    fn spawn_monitor(&self, monitor: impl Future<Output = ()> + Send + 'static) -> Result<(), NodeError> {
        let node = self.node;
        self.wait_for_startup_step(&self.ports[0].call(move |shard| {
            if let Some(hosted) = shard.hosted_node(node) {
                hosted.scope.spawn(monitor);
            }
            launch::ready_future(())
        }))
    }

    fn readmit_when_safe(&self) -> Result<(), NodeError> {
        let node = self.node;
        self.wait_for_startup_step(&self.ports[0].call(move |shard| {
            if let Some(hosted) = shard.hosted_node(node) {
                hosted.broker.readmit_when_safe();
            }
            launch::ready_future(())
        }))
    }

    fn launch(
        &self,
        plan: &crate::shard::hosted::NodePlan,
        peers_config: PeersConfig,
        raft: Option<BoundPort>,
    ) -> Result<(), NodeError> {
        let mut peers = raft.map(|port| PeerSetup { config: peers_config, port });
        // Start shard 0 last. It runs the metadata group and the peer connections, which hand work to the
        // other shards.
        for (index, port) in self.ports.iter().enumerate().rev() {
            let plan = plan.clone();
            let peers = if index == 0 { peers.take() } else { None };
            let started =
                port.call(move |shard| launch::ready_future(launch::open_node_on_shard(&shard, plan, peers)));
            self.wait_for_startup_step(&started)?
                .map_err(|problem| NodeError::Start { node: self.node, problem })?;
        }
        let node = self.node;
        let start = move |shard: Rc<Shard>| {
            launch::start_broker(&shard, node);
            launch::ready_future(())
        };
        let started: Vec<_> = self.ports.iter().map(|port| port.call(start)).collect();
        started.iter().try_for_each(|started| self.wait_for_startup_step(started))
    }

    fn open_listeners(
        &self,
        listeners: BoundListeners,
        limiter: Arc<ConnectionLimiter>,
    ) -> Result<(), NodeError> {
        let node = self.node;
        let opened = self.ports[0].call(move |shard| {
            launch::ready_future(launch::open_listeners(&shard, node, listeners, &limiter))
        });
        self.wait_for_startup_step(&opened)?
            .map_err(|source| NodeError::System { what: "a listening socket", source })
    }

    /// Waits for the result of a startup step, and logs periodically while it waits. There is no timeout,
    /// because the time to read the metadata log depends on its size and on the disk.
    fn wait_for_startup_step<R: 'static>(&self, result: &ShardReply<R>) -> Result<R, NodeError> {
        loop {
            match result.recv_timeout(limits::START_LOG_INTERVAL) {
                Ok(result) => return Ok(result),
                Err(RecvTimeoutError::Disconnected) => return Err(NodeError::Stopped),
                Err(RecvTimeoutError::Timeout) => {
                    tracing::info!("node {} is still loading its logs", self.node)
                }
            }
        }
    }

    /// Logs how many replicas the node has opened so far. Returns false, without logging, if the node is not
    /// currently loading logs from disk.
    pub fn log_loading_progress(&self) -> bool {
        let background_tasks = &self.state.background_tasks;
        let Some((open, all)) =
            background_tasks.opening_progress().filter(|_| background_tasks.is_reading_logs())
        else {
            return false;
        };
        tracing::info!("node {} is still loading its logs: {open} of {all} replicas are open", self.node);
        true
    }

    /// Describes which clients the cluster's ACLs restrict. Returns `None` if there are no ACLs.
    pub fn describe_acl_enforcement(&self) -> Option<String> {
        self.state.access.acl_scope_summary()
    }

    /// Returns the principal of a DENY ACL in the spelling of release 0.1, unless the operator has allowed a start with it.
    pub fn find_outdated_denial(&self) -> Option<String> {
        let allowed = self.state.config.broker_config.get("chronik.start.with.outdated.acls");
        let is_allowed = allowed.is_some_and(|value| value.eq_ignore_ascii_case("true"));
        self.state.access.find_outdated_denial().filter(|_| !is_allowed)
    }

    /// Waits until this node has opened its logs, has registered and knows the controller. Returns false if
    /// that takes longer than `limit`.
    pub fn wait_ready(&self, limit: Duration) -> Result<bool, NodeError> {
        let receiver = self.ports[0].call(move |shard| {
            Box::pin(async move {
                shard
                    .wait_for(limit, |shard| launch::have_all_nodes_joined(shard).then_some(()))
                    .await
                    .is_some()
            })
        });
        receiver.recv_timeout(limit + limits::CONTROL_TIMEOUT).map_err(|_| NodeError::Stopped)
    }

    /// Returns why `/readyz` fails, or `None` if it succeeds. In addition to [`NodeServer::wait_ready`], that
    /// requires the node's replicas to have caught up and to vote.
    pub fn not_ready_reason(&self) -> Option<String> {
        let problem = chronik_broker::health::not_ready_reason(&self.state)?;
        Some(problem.describe(&self.state.image(), |_| true))
    }

    /// Whether the node runs on a new disk that has not been readmitted.
    pub fn needs_readmission(&self) -> bool {
        self.state.membership.needs_readmission()
    }

    /// Shuts the node down gracefully. It transfers leaderships where another node can take over, writes
    /// missing index files, and then closes all connections and stops all threads. A second call does
    /// nothing.
    pub fn stop(&self) -> Result<(), NodeError> {
        *self.watchdog.lock() = None;
        self.transfer_leaderships();
        self.write_index_files();
        self.stop_threads(limits::STOP_TIMEOUT)
    }

    fn transfer_leaderships(&self) {
        let node = self.node;
        let limit = limits::SHUTDOWN_TRANSFER_TIMEOUT + 2 * limits::SHUTDOWN_TRANSFER_PAUSE_MAX;
        self.run_on_all_shards(limit, move |shard| shutdown::transfer_leaderships(shard, node));
    }

    fn write_index_files(&self) {
        // An in-memory node has no logs to reopen, so it needs no index files.
        if self.lock.lock().is_none() {
            return;
        }
        let (node, deadline) = (self.node, Instant::now() + limits::SHUTDOWN_INDEX_TIMEOUT);
        self.run_on_all_shards(limits::SHUTDOWN_INDEX_TIMEOUT * 2, move |shard| {
            shutdown::write_index_files(shard, node, deadline)
        });
    }

    /// Runs `work` on all shards concurrently, and waits up to `limit` for all of them together.
    fn run_on_all_shards(
        &self,
        limit: Duration,
        work: impl Fn(Rc<Shard>) -> LocalFuture<()> + Copy + Send + 'static,
    ) {
        if self.threads.lock().is_empty() {
            return;
        }
        let receivers: Vec<_> = self.ports.iter().map(|port| port.call(work)).collect();
        let deadline = Instant::now() + limit;
        for receiver in receivers {
            let _ = receiver.recv_timeout(deadline.saturating_duration_since(Instant::now()));
        }
    }

    fn stop_threads(&self, limit: Duration) -> Result<(), NodeError> {
        self.http.lock().clear();
        let threads = std::mem::take(&mut *self.threads.lock());
        let all_stopped = ShardThread::stop_all(threads, limit);
        if let Some(lock) = self.lock.lock().take()
            && all_stopped
        {
            lock.record_clean_stop();
        }
        if all_stopped { Ok(()) } else { Err(NodeError::StillRunning { limit_ms: limit.as_millis() as u64 }) }
    }

    /// Returns this node's ID.
    pub fn node_id(&self) -> NodeId {
        self.node
    }

    /// Returns the cluster level at which this node runs.
    pub fn level(&self) -> Level {
        self.state.membership.active_level()
    }

    /// Returns the address that Metadata responses advertise to clients.
    pub fn kafka_address(&self) -> &HostPort {
        &self.kafka
    }

    /// Returns the pinned address, if the node has one.
    pub fn pinned_address(&self) -> Option<&HostPort> {
        self.pinned.as_ref()
    }

    /// Returns the address advertised to peers, if the node has a Raft listener.
    pub fn raft_address(&self) -> Option<&HostPort> {
        self.raft.as_ref()
    }

    /// Waits until a peer reports that this node has been removed from the cluster. The caller should then
    /// stop the node.
    pub async fn wait_removed(&self) {
        let mut removed = self.removed.subscribe();
        // This cannot fail, because `self` owns the sender.
        let _ = removed.wait_for(|removed| *removed).await;
    }

    /// Waits until the cluster rejects this node's registration, for example because the node was removed
    /// earlier, or until the node turns out to have founded a second cluster. Returns the reason. The caller should
    /// then stop the node.
    pub async fn wait_rejected(&self) -> String {
        tokio::select! {
            reason = self.state.membership.await_rejection() => reason,
            reason = self.second_cluster.wait() => reason,
        }
    }

    /// Waits until the node's metadata replica has stopped, and returns the reason. The caller should then stop the node.
    pub async fn wait_metadata_stopped(&self) -> String {
        self.state.readiness.await_metadata_stop().await
    }

    /// Waits until the node must be restarted. That happens if it started to bootstrap a cluster with its
    /// peers, and then found that they had already formed one without it.
    pub async fn wait_restart_required(&self) {
        self.state.membership.await_restart_required().await;
    }

    /// Returns the other members of the cluster if this node has no Raft listener and therefore cannot reach
    /// them. Otherwise returns an empty list.
    pub fn unreachable_members(&self) -> Vec<NodeId> {
        match self.raft {
            Some(_) => Vec::new(),
            None => self.state.membership.other_nodes(&self.state.image()).into_iter().collect(),
        }
    }

    /// Returns one warning for each configuration key that is accepted but has no effect.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Returns the node's counters by name.
    pub fn stats(&self) -> BTreeMap<String, u64> {
        self.counters.snapshot()
    }
}

impl Drop for NodeServer {
    fn drop(&mut self) {
        if let Err(error) = self.stop_threads(limits::DROP_TIMEOUT) {
            tracing::warn!(%error, "timed out stopping a dropped node");
        }
    }
}

/// Binds the Kafka, pinned and Raft ports. Also returns the advertised endpoints of the `named` listeners,
/// except for the first one: that is the default listener, which `options` describes.
fn bind_all(
    options: &NodeOptions,
    named: Vec<KafkaListener>,
) -> Result<(BoundPorts, BTreeMap<String, Endpoint>), NodeError> {
    let default_listener_name =
        named.first().filter(|_| named.len() > 1).map(|first| first.name.as_str().into());
    let bind = |address: &HostPort| {
        BoundPort::bind(&address.host, address.port)
            .map_err(|source| NodeError::Bind { address: address.to_string(), source })
    };
    let default_listener = bind(&options.kafka)?;
    let pinned = options.pinned_port.map(|port| bind(&HostPort { host: options.kafka.host.clone(), port }));
    let raft = options.raft.as_ref().map(bind);
    let (mut others, mut endpoints) = (Vec::new(), BTreeMap::new());
    for listener in named.into_iter().skip(1) {
        let port = bind(&listener.bind)?;
        let advertised_address =
            listener.advertised.unwrap_or(HostPort { host: listener.bind.host, port: 0 });
        let advertised_port =
            if advertised_address.port == 0 { port.address().port() } else { advertised_address.port };
        endpoints
            .insert(listener.name.clone(), Endpoint { host: advertised_address.host, port: advertised_port });
        others.push((listener.name.into(), port));
    }
    let listeners = BoundListeners {
        default_listener,
        default_listener_name,
        pinned: pinned.transpose()?,
        named: others,
    };
    Ok((BoundPorts { listeners, raft: raft.transpose()? }, endpoints))
}

fn advertised_endpoint(options: &NodeOptions, bound: &BoundPorts) -> Endpoint {
    let port = bound.listeners.default_listener.address().port();
    match &options.advertised {
        Some(address) => {
            Endpoint { host: address.host.clone(), port: if address.port == 0 { port } else { address.port } }
        }
        None => Endpoint { host: options.kafka.host.clone(), port },
    }
}

/// Returns the Raft address that this node advertises to its peers.
fn advertised_raft_address(options: &NodeOptions, bound_port: u16) -> HostPort {
    let advertised_address = options.raft_advertised.as_ref().or(options.raft.as_ref());
    let host =
        advertised_address.map_or_else(String::new, |advertised_address| advertised_address.host.clone());
    let port = advertised_address.map_or(0, |advertised_address| advertised_address.port);
    HostPort { host, port: if port == 0 { bound_port } else { port } }
}

/// Returns the number of shards for a machine. One core is left to the disk threads and the kernel, because passing
/// requests to a shard without a core of its own costs more than it gains.
pub fn default_shard_count(cores: usize) -> usize {
    cores.saturating_sub(1).clamp(1, limits::SHARDS_MAX)
}
