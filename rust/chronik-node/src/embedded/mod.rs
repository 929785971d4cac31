//! The embedded cluster: several nodes in one process, controlled by tests through a [`Cluster`] handle.
//!
//! The nodes run the same code as `chronik-server`, but share the shard threads. The handle can be used from
//! any thread. A call sends its work to the shards and blocks until the result arrives or a timeout expires.
//!
//! In this module, a node is **live** if it is running and not frozen.

mod access;
mod commits;
mod control;
mod disk;
mod error;
mod groups;
mod http;
mod in_process;
mod inspect;
mod intercept;
mod links;
mod log_cleanup;
mod membership;
mod metadata_stop;
mod node_record;
mod nodes;
mod options;
mod pending_response;
mod quorums;
mod quotas;
mod registry_ports;
mod registry_requests;
mod requests;
mod runner;
mod saved_state;
mod shards;
mod snapshot_file;
mod snapshots;
mod time;
mod topic_changes;
mod topics;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use chronik_metadata::config_catalogue;
use parking_lot::Mutex;

use self::access::ClusterAccess;
pub use self::error::ClusterError;
use self::http::LiveNodes;
pub use self::inspect::{NodeInfo, PartitionLeader};
pub use self::intercept::InterceptionSpec;
use self::links::NodeLinks;
use self::node_record::{ClusterContext, NodeRecord, ReservedPorts, RunState};
use self::nodes::Nodes;
pub use self::options::{AclEntry, ClusterOptions, NewNode, Transport, Unsynced};
use self::pending_response::ResponseSignal;
pub use self::pending_response::{NoResponse, PendingResponse};
use self::registry_ports::RegistryPorts;
use self::runner::NodeRunner;
pub use self::saved_state::Snapshot;
use self::shards::Shards;
use self::topic_changes::TopicChanges;
use crate::error::NodeError;
use crate::limits;
use crate::listeners::http::HttpListener;
use crate::network::admission::{ClientLocation, ConnectionLimiter};
use crate::security_review::review_test_cluster;
use crate::shard::{PeerTransport, ShardConfig, ShardThread};
use crate::system::clock::Clock;
use crate::system::memory::default_memory_limit;
use crate::system::random::{os_random_u64, secret_text};
use crate::telemetry::logs::{self, LogScope, NodeLog};

static NEXT_CLUSTER: AtomicU64 = AtomicU64::new(1);

/// A running cluster. Dropping it stops it.
pub struct Cluster {
    context: ClusterContext,
    warnings: Vec<String>,
    options: ClusterOptions,
    access: ClusterAccess,
    shards: Arc<Shards>,
    nodes: Arc<Nodes>,
    links: Arc<NodeLinks>,
    runner: Arc<NodeRunner>,
    response_signal: Arc<ResponseSignal>,
    topic_changes: Mutex<TopicChanges>,
    log: Arc<NodeLog>,
    threads: Mutex<Vec<ShardThread>>,
    http: Mutex<Option<HttpListener>>,
    /// The state immediately after startup, which [`Cluster::reset`] restores. Unset if the cluster has a
    /// data directory.
    initial_snapshot: OnceLock<Arc<Snapshot>>,
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster")
            .field("name", &self.context.name)
            .field("bootstrap_servers", &self.bootstrap_servers())
            .finish()
    }
}

impl Cluster {
    /// Starts a cluster. Returns when every node knows all other nodes and the controller, and accepts
    /// clients.
    pub fn start(mut options: ClusterOptions) -> Result<Cluster, ClusterError> {
        options.validate()?;
        if let Some(snapshot) = options.snapshot.clone() {
            snapshot.apply_to_options(&mut options);
        }
        let (config, mut warnings) =
            config_catalogue::check_broker_config(&options.config).map_err(NodeError::InvalidConfig)?;
        warnings.extend(review_test_cluster(&config, options.security).map_err(NodeError::InvalidConfig)?);
        let mut config = options::with_in_process_defaults(config);
        options.profile = options
            .profile
            .with_config(&config)
            .map_err(|error| ClusterError::InvalidOption(error.to_string()))?;
        let access = ClusterAccess::prepare(&options, &mut config)?;
        logs::install_log_capture();
        let name = options
            .name
            .clone()
            .unwrap_or_else(|| format!("cluster-{}", NEXT_CLUSTER.fetch_add(1, Ordering::Relaxed)));
        let log = NodeLog::new(&name, None);
        let _scope = LogScope::enter(&log);
        let seed = options.seed.unwrap_or_else(os_random_u64);
        let clock = Clock::new();
        let context = ClusterContext {
            name,
            seed,
            ages_from_ms: options.snapshot.as_ref().map(|saved| saved.wall_ms.max(clock.wall_ms())),
            clock,
            memory_limit_bytes: default_memory_limit() / options.initial_members().len().max(1),
            config,
            security: Arc::clone(&access.security),
            interceptions: Arc::default(),
            producer_id_base: Arc::default(),
            subscriptions: Arc::default(),
            timeline: options.timeline.then(Arc::default),
        };
        let (records, ports) = node_record::prepare_nodes(&options, &context)?;
        let shards = Arc::new(Shards::new(options.shards));
        let shard_config = ShardConfig {
            clock: context.clock.clone(),
            profile: options.profile,
            transport: match options.transport {
                Transport::InProcess => PeerTransport::InProcess,
                Transport::Tcp => PeerTransport::Tcp,
            },
            seed,
            ports: Arc::clone(shards.ports()),
        };
        let cluster_key = derive_cluster_key(seed, &records);
        let snapshot = options.snapshot.take();
        let next_id = snapshot
            .as_ref()
            .map_or(options.first_node_id + options.nodes as i32, |saved| saved.next_node_id);
        let nodes = Arc::new(Nodes::new(records, next_id));
        let links = Arc::new(NodeLinks::new(Arc::clone(&shards)));
        let limiter = ConnectionLimiter::new(
            ClientLocation::ThisProcess,
            options.data_dir.is_some(),
            options.schema_registry.is_some(),
        );
        let live_nodes = LiveNodes::new(&context, &nodes, &shards, &log);
        let http = options.http.map(|port| http::listen((&options.host, port), &live_nodes));
        let registry = match options.schema_registry {
            Some(port) => RegistryPorts::start((&options.host, port), live_nodes, Arc::clone(&links))?,
            None => RegistryPorts::default(),
        };
        nodes.all().iter().try_for_each(|record| registry.add_node(record))?;
        let runner = Arc::new_cyclic(|this| NodeRunner {
            this: this.clone(),
            shards: Arc::clone(&shards),
            nodes: Arc::clone(&nodes),
            links: Arc::clone(&links),
            cluster_key,
            peer_secret: secret_text(),
            limiter,
            registry,
        });
        let cluster = Cluster {
            context,
            warnings,
            options,
            access,
            shards,
            nodes,
            links,
            runner,
            response_signal: Arc::default(),
            topic_changes: Mutex::default(),
            log: Arc::clone(&log),
            threads: Mutex::new(Vec::new()),
            http: Mutex::new(http.transpose()?),
            initial_snapshot: OnceLock::new(),
        };
        for index in 0..cluster.shards.ports().len() {
            let thread = ShardThread::start(index, &cluster.context.name, shard_config.clone())
                .map_err(|source| NodeError::System { what: "a thread", source })?;
            cluster.threads.lock().push(thread);
        }
        match &snapshot {
            Some(snapshot) => cluster.start_from_snapshot(snapshot, ports)?,
            None => cluster.runner.start_all(ports)?,
        }
        for (user, password) in &cluster.options.users {
            cluster.set_password(user, Some(password.reveal()))?;
        }
        if let Some(entries) = cluster.options.acls.as_deref().filter(|entries| !entries.is_empty()) {
            cluster.add_acls(entries)?;
        }
        if let Ok(snapshot) = cluster.snapshot() {
            cluster.initial_snapshot.get_or_init(|| snapshot);
        }
        for warning in &cluster.warnings {
            tracing::info!("{warning}");
        }
        Ok(cluster)
    }

    /// Starts the nodes of a new cluster from the state in a snapshot, instead of bootstrapping them.
    fn start_from_snapshot(
        &self,
        snapshot: &Snapshot,
        ports: Vec<ReservedPorts>,
    ) -> Result<(), ClusterError> {
        let adds_users_or_acls =
            !self.options.users.is_empty() || self.options.acls.iter().flatten().next().is_some();
        if adds_users_or_acls
            && 2 * snapshot.nodes.values().filter(|node| node.was_running).count() <= snapshot.nodes.len()
        {
            let text = "cannot add users or ACLs, because most nodes in the snapshot are stopped; to use those \
                        of the saved cluster, omit users= and pass acls=[]";
            return Err(ClusterError::InvalidOption(text.to_owned()));
        }
        let ClusterContext { clock, producer_id_base, .. } = &self.context;
        clock.advance(snapshot.wall_ms.saturating_sub(clock.wall_ms()));
        producer_id_base.start_at(snapshot.next_producer_id);
        for (record, node_ports) in self.nodes.all().iter().zip(ports) {
            *record.lock_run_state() = RunState::Down(Some(node_ports));
        }
        self.restore(snapshot)?;
        let has_acls = self.nodes.latest_image().is_some_and(|image| !image.acls.is_empty());
        if has_acls && !self.context.config.contains_key(access::AUTHORIZER) {
            return Err(ClusterError::InvalidOption(format!(
                "the snapshot has ACLs, which would not be enforced; pass acls=[] to enforce them, or set {} to an \
                 empty text to ignore them",
                access::AUTHORIZER
            )));
        }
        Ok(())
    }

    /// Stops all nodes and releases their threads, ports and files. A second call does nothing.
    pub fn stop(&self) -> Result<(), ClusterError> {
        if self.stop_within(limits::STOP_TIMEOUT) {
            return Ok(());
        }
        Err(ClusterError::StillRunning { limit_ms: limits::STOP_TIMEOUT.as_millis() as u64 })
    }

    fn stop_within(&self, limit: Duration) -> bool {
        *self.http.lock() = None;
        self.runner.registry.stop();
        let threads = std::mem::take(&mut *self.threads.lock());
        let all_stopped = ShardThread::stop_all(threads, limit);
        self.topic_changes.lock().stop_watching();
        for node in self.nodes.all() {
            node.release_resources();
        }
        all_stopped
    }

    /// Returns the name that identifies the cluster in log lines.
    pub fn name(&self) -> &str {
        &self.context.name
    }

    /// Returns the random seed for elections and lossy links.
    pub fn seed(&self) -> u64 {
        self.context.seed
    }

    /// Returns the warnings about the configuration, for example about settings that are accepted but have no
    /// effect.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Takes a snapshot of the state of all nodes.
    ///
    /// # Errors
    /// The cluster has a data directory.
    pub fn snapshot(&self) -> Result<Arc<Snapshot>, ClusterError> {
        Snapshot::take(&self.options, &self.context, &self.nodes, &self.shards).map(Arc::new)
    }

    /// Restores a snapshot of this cluster. Client connections are closed, and topics, records, groups and
    /// transactions return to their state in the snapshot.
    ///
    /// Link and disk faults are not changed. The broker clock and the producer ids are not rewound, because clients
    /// can outlive a restore.
    ///
    /// # Errors
    /// The snapshot has different nodes than the cluster has now.
    pub fn restore(&self, snapshot: &Snapshot) -> Result<(), ClusterError> {
        snapshot.check_same_nodes(&self.nodes.ids())?;
        self.runner.kill_all()?;
        self.context.producer_id_base.skip_used_ids();
        self.context.subscriptions.copy_from(&snapshot.subscriptions);
        let mut running = Vec::new();
        for record in self.nodes.all() {
            if snapshot.restore_node_disk(&record)? {
                running.push(record);
            }
        }
        self.runner.start_together(&running)
    }

    /// Restores the state that the cluster had immediately after startup, removes all interceptions, and
    /// makes the nodes present a valid certificate again.
    ///
    /// # Errors
    /// The cluster has a data directory, or nodes have been added or removed since startup.
    pub fn reset(&self) -> Result<(), ClusterError> {
        let first = self.initial_snapshot.get().map(Arc::clone);
        self.restore(&*first.ok_or(ClusterError::NotInMemory)?)?;
        self.context.interceptions.clear();
        self.access.reset_node_certificate()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let _scope = LogScope::enter(&self.log);
        if !self.stop_within(limits::DROP_TIMEOUT) {
            tracing::warn!("timed out stopping a dropped cluster; its threads are still running");
        }
    }
}

/// Derives the key that identifies this cluster in peer handshakes. It keeps the nodes of two clusters in one
/// process from accepting each other when a port is reused.
fn derive_cluster_key(seed: u64, nodes: &[NodeRecord]) -> u128 {
    let ports = nodes.iter().map(|record| u128::from(record.addresses.default_listener.port()));
    ports.fold(u128::from(seed), |key, port| key.rotate_left(17) ^ port)
}
