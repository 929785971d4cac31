//! The node's run: from valid settings to a running node, and from a signal to an orderly stop.

use std::io;
use std::time::Duration;

use chronik_node::address::listen_host;
use chronik_node::{HostPort, NodeError, NodeId, NodeOptions, NodeServer, RemovalClient};
use chronik_wire::level::LevelSupport;
use thiserror::Error;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;

use crate::notify;
use crate::settings::Settings;
use crate::settings::replication::{KAFKA_MIN_INSYNC_REPLICAS, KAFKA_REPLICATION_FACTOR};
use crate::settings::storage::KAFKA_SEGMENT_BYTES;

/// How long a start may look for its peers before it says that it still does.
const NOT_READY_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Why the program ended with a failure.
#[derive(Debug, Error)]
pub(crate) enum ServeError {
    /// The operating system gave no way to hear signals.
    #[error("cannot install signal handlers: {0}")]
    Signals(#[source] io::Error),
    /// The operating system gave no thread.
    #[error("cannot start a thread: {0}; raise the process limit (ulimit -u)")]
    Thread(#[source] io::Error),
    /// Somebody else listens where this node should.
    #[error(
        "port {port} is in use by another process; stop that process, or choose another port with {flag}"
    )]
    PortInUse {
        /// The port.
        port: u16,
        /// The flag that changes it.
        flag: &'static str,
    },
    /// Data of the node itself is damaged, without which it cannot ask its peers for the rest.
    #[error("the node did not start: {corruption}; {remedy}")]
    Corrupt {
        /// What is damaged.
        corruption: String,
        /// What to do.
        remedy: &'static str,
    },
    /// The node did not start.
    #[error("the node did not start: {0}")]
    Start(#[source] NodeError),
    /// The node was started as a single one on the disk of a member of a cluster.
    #[error(
        "the data directory of node {node} belongs to a cluster whose other nodes are {others}, but no \
         peers are configured; start the node with that cluster's configuration, or with another data \
         directory"
    )]
    PeersNotConfigured {
        /// The node.
        node: NodeId,
        /// The other nodes of its cluster.
        others: String,
    },
    /// The node is in its cluster still.
    #[error("{0}")]
    Remove(#[source] NodeError),
    /// The node did not stop in order.
    #[error("the node did not shut down cleanly: {0}")]
    Stop(#[source] NodeError),
}

/// Starts the node, runs it until SIGTERM or SIGINT, and stops it in order: leadership is handed over, what was written
/// is synced.
pub(crate) fn run(settings: &Settings) -> Result<(), ServeError> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(ServeError::Signals)?;
    // Heard from here on, so that a signal during the start is not lost and does not kill halfway.
    let mut signals = runtime.block_on(async { Signals::listen() }).map_err(ServeError::Signals)?;
    tracing::info!("this is chronik {}", LevelSupport::CURRENT);
    loop {
        let started = runtime.block_on(start_node(node_options(settings), &mut signals))?;
        let Some(started) = started else { return Ok(()) };
        let node = started.map_err(|error| start_error(error, settings))?;
        announce_listening(&node);
        match runtime.block_on(wait_for_stop_reason(&node, &mut signals)) {
            StopReason::Shutdown(reason) => {
                tracing::info!("{reason}, stopping node {}", node.node());
                notify::notify(notify::STOPPING);
                node.stop().map_err(ServeError::Stop)?;
                tracing::info!("node {} has stopped", node.node());
                return Ok(());
            }
            StopReason::Restart => node.stop().map_err(ServeError::Stop)?,
            StopReason::PeersNotConfigured(others) => {
                node.stop().map_err(ServeError::Stop)?;
                let others = others.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
                return Err(ServeError::PeersNotConfigured { node: node.node(), others });
            }
        }
    }
}

/// Why a node does not go on.
enum StopReason {
    /// Somebody wants it to stop.
    Shutdown(&'static str),
    /// It began with the wrong nodes.
    Restart,
    /// It cannot call these nodes of its cluster, and does not become ready without them.
    PeersNotConfigured(Vec<NodeId>),
}

async fn wait_for_stop_reason(node: &NodeServer, signals: &mut Signals) -> StopReason {
    let stop_reason = async {
        tokio::select! {
            signal = signals.next() => StopReason::Shutdown(signal),
            () = node.wait_removed() => StopReason::Shutdown("removed from the cluster"),
            () = node.wait_restart_required() => StopReason::Restart,
        }
    };
    tokio::pin!(stop_reason);
    // Waiting blocks its thread, and the signal must be heard meanwhile.
    let ready = tokio::select! {
        reason = &mut stop_reason => return reason,
        ready = announce_ready(node) => ready,
    };
    match ready {
        Ok(()) => stop_reason.await,
        Err(others) => StopReason::PeersNotConfigured(others),
    }
}

fn announce_listening(node: &NodeServer) {
    let raft = node.raft_address().map_or_else(String::new, |raft| format!(", Raft on {raft}"));
    let pinned = node.pinned_address().map_or_else(String::new, |pinned| format!(", pinned on {pinned}"));
    tracing::info!(
        "node {} is listening: Kafka advertised as {}{pinned}{raft}",
        node.node(),
        node.kafka_address()
    );
    notify::notify(notify::LISTENING);
}

/// Starts the node on a thread of its own, since that takes as long as its logs take to read. `None` if a signal came
/// first: the process may end at any moment then, as it may by `kill -9`.
async fn start_node(
    options: NodeOptions,
    signals: &mut Signals,
) -> Result<Option<Result<NodeServer, NodeError>>, ServeError> {
    let node = options.node;
    let (sender, started) = oneshot::channel();
    // If nobody waits any more, the node that comes back is stopped.
    let work = move || drop(sender.send(NodeServer::start(options)));
    std::thread::Builder::new().name("chronik-start".to_owned()).spawn(work).map_err(ServeError::Thread)?;
    tokio::select! {
        biased;
        started = started => Ok(Some(started.unwrap_or(Err(NodeError::Stopped)))),
        name = signals.next() => {
            tracing::info!("{name}, stopping node {node} during startup");
            Ok(None)
        }
    }
}

/// Gives the errors that a user can mend the remedy that fits this program.
fn start_error(error: NodeError, settings: &Settings) -> ServeError {
    match &error {
        NodeError::Bind { address, source } if source.kind() == io::ErrorKind::AddrInUse => {
            match listeners_with_flags(settings)
                .into_iter()
                .find(|(_, listener)| listener.to_string() == *address)
            {
                Some((flag, HostPort { port, .. })) => ServeError::PortInUse { port, flag },
                None => ServeError::Start(error),
            }
        }
        NodeError::Start { problem, .. } => match problem.strip_suffix(PARTITION_REMEDY_SUFFIX) {
            Some(corruption) => {
                let has_peers = !settings.peers.is_empty() || !settings.join.value.is_empty();
                let remedy = if has_peers {
                    "restart it with an empty data directory and --join"
                } else {
                    "no other node has its data; restore the data directory from a backup"
                };
                ServeError::Corrupt { corruption: corruption.to_owned(), remedy }
            }
            None => ServeError::Start(error),
        },
        _ => ServeError::Start(error),
    }
}

/// What the log says of damaged data. A partition's peers do replace it, but only for a node that runs.
const PARTITION_REMEDY_SUFFIX: &str = "; restore the partition from another replica";

/// The node's listeners, and the flags that change their ports.
fn listeners_with_flags(settings: &Settings) -> Vec<(&'static str, HostPort)> {
    let kafka = listen_address(&settings.kafka.value);
    let pinned = settings.pinned_port.as_ref().map(|port| HostPort { port: port.value, ..kafka.clone() });
    let raft = settings.raft.as_ref().map(|raft| listen_address(&raft.value));
    let http = settings.http.address.as_ref().map(|http| listen_address(&http.value));
    let all =
        [("--http", http), ("--kafka-port", Some(kafka)), ("--pinned-port", pinned), ("--raft-addr", raft)];
    all.into_iter().filter_map(|(flag, listener)| Some((flag, listener?))).collect()
}

/// Takes the node out of its cluster, by way of any other of its nodes. The node itself need not run.
pub(crate) fn remove(settings: &Settings) -> Result<(), ServeError> {
    let options = node_options(settings);
    removal_client(&options).and_then(RemovalClient::remove).map_err(ServeError::Remove)?;
    tracing::info!("node {} has been removed from the cluster; its files were not deleted", options.node);
    Ok(())
}

/// Cancels the node's removal, by way of any other node of its cluster.
pub(crate) fn cancel_removal(settings: &Settings) -> Result<(), ServeError> {
    let options = node_options(settings);
    removal_client(&options).and_then(RemovalClient::cancel).map_err(ServeError::Remove)?;
    tracing::info!("the removal of node {} is cancelled; its replicas are moving back", options.node);
    Ok(())
}

fn removal_client(options: &NodeOptions) -> Result<RemovalClient<'_>, NodeError> {
    let addresses: Vec<HostPort> = options.join.iter().chain(options.peers.values()).cloned().collect();
    RemovalClient::new(options.node, &addresses, &options.cluster_name, &options.config)
}

/// Says when the node is part of a cluster with a controller, and now and then that it is not yet. Gives up, with the
/// nodes that are missing, where it has no way to reach them.
async fn announce_ready(node: &NodeServer) -> Result<(), Vec<NodeId>> {
    let mut waited = Duration::ZERO;
    loop {
        if node.wait_ready(Duration::ZERO).unwrap_or(false) {
            tracing::info!("the cluster is at level {}", node.level());
            tracing::info!("node {} is ready", node.node());
            if let Some(access) = node.describe_access() {
                tracing::info!("{access}");
            }
            notify::notify(notify::READY);
            return Ok(());
        }
        tokio::time::sleep(READY_POLL_INTERVAL).await;
        waited += READY_POLL_INTERVAL;
        if waited >= NOT_READY_LOG_INTERVAL {
            waited = Duration::ZERO;
            let unreachable_nodes = node.unreachable_members();
            if !unreachable_nodes.is_empty() {
                return Err(unreachable_nodes);
            }
            if !node.log_loading_progress() {
                tracing::info!("node {} is still waiting for enough peers", node.node());
            }
        }
    }
}

/// How often a start asks whether it is done. Only the log line depends on it: clients are served meanwhile.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The signals that end the program, and one that does not.
struct Signals {
    terminate: Signal,
    interrupt: Signal,
    /// Heard, so that a write beyond `ulimit -f` is an error like a full disk and not the end.
    _file_too_large: Signal,
}

impl Signals {
    fn listen() -> io::Result<Signals> {
        Ok(Signals {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            _file_too_large: signal(SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw()))?,
        })
    }

    async fn next(&mut self) -> &'static str {
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM received",
            _ = self.interrupt.recv() => "SIGINT received",
        }
    }
}

/// What the node is told. What `[config]` also has a name for is in the settings already, checked against ours.
pub(crate) fn node_options(settings: &Settings) -> NodeOptions {
    let own_id = settings.node_id.value;
    let mut config: std::collections::BTreeMap<String, String> =
        settings.kafka_config.iter().map(|(name, value)| (name.clone(), value.value.clone())).collect();
    config.insert(KAFKA_REPLICATION_FACTOR.to_owned(), settings.replication_factor.value.to_string());
    config.insert(KAFKA_MIN_INSYNC_REPLICAS.to_owned(), settings.min_insync_replicas.value.to_string());
    config.insert(KAFKA_SEGMENT_BYTES.to_owned(), settings.segment_bytes.value.to_string());
    let advertised = &settings.advertised.value;
    NodeOptions {
        kafka: listen_address(&settings.kafka.value),
        advertised: Some(HostPort { host: advertised.host.clone(), port: advertised.port.unwrap_or(0) }),
        pinned_port: settings.pinned_port.as_ref().map(|port| port.value),
        http: settings.http.address.as_ref().map(|http| listen_address(&http.value)),
        metrics_port: settings.http.metrics_port.as_ref().map(|port| port.value),
        http_hosts: settings.http.hosts.iter().flat_map(|hosts| hosts.value.clone()).collect(),
        raft: settings.raft.as_ref().map(|raft| listen_address(&raft.value)),
        raft_advertised: settings.raft_advertised.as_ref().map(listen_address),
        join: settings.join.value.clone(),
        peers: settings
            .peers
            .iter()
            .filter(|peer| peer.id != own_id)
            .map(|peer| (NodeId(peer.id), peer.raft.clone()))
            .collect(),
        rack: settings.rack.as_ref().map(|rack| rack.value.clone()),
        data_dir: Some(settings.data_dir.value.clone()),
        durability: settings.durability.value,
        shards: Some(settings.shards.value),
        config,
        fetch_from_followers: settings.fetch_from_followers.value,
        gate_cap_ms: settings.gate_cap_ms.value,
        ..NodeOptions::new(NodeId(own_id))
    }
}

/// Where the node listens and says that it does. `localhost` is the address that everybody tries.
fn listen_address(address: &HostPort) -> HostPort {
    HostPort { host: listen_host(&address.host).to_owned(), port: address.port }
}
