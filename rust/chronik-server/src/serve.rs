//! Runs the node: starts it from valid settings, and shuts it down gracefully on a signal. Also implements
//! `chronik-server remove`.

use std::io;
use std::time::Duration;

use chronik_broker::security::Printable;
use chronik_node::address::listen_host;
use chronik_node::{AdminClient, AutoReadmit, HostPort, NodeError, NodeId, NodeOptions, NodeServer};
use chronik_wire::level::LevelSupport;
use thiserror::Error;
use tokio::sync::oneshot;

use crate::health::Target;
use crate::layers::Source;
use crate::platform::Signals;
use crate::settings::Settings;
use crate::settings::replication::{KAFKA_MIN_INSYNC_REPLICAS, KAFKA_REPLICATION_FACTOR};
use crate::values::KAFKA_SEGMENT_BYTES;
use crate::{health_address, notify};

/// How often a starting node logs that it is not ready yet, and checks for members that it has no way to
/// reach.
const NOT_READY_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Why the server exits with a failure.
#[derive(Debug, Error)]
pub(crate) enum ServeError {
    /// The signal handlers, or the runtime that drives them, could not be set up.
    #[error("cannot install signal handlers: {0}")]
    Signals(#[source] io::Error),
    /// The startup thread could not be spawned.
    #[error("cannot start a thread: {0}; raise the process limit (ulimit -u)")]
    Thread(#[source] io::Error),
    /// Another process is listening on one of the node's ports.
    #[error(
        "port {port} is in use by another process; stop that process, or choose another port with {flag}"
    )]
    PortInUse {
        port: u16,
        /// The flag that selects another port.
        flag: &'static str,
    },
    /// Data that the node needs in order to start, such as its identity, is corrupt. Peers cannot repair it,
    /// because they restore data only to a running node.
    #[error("the node did not start: {corruption}; run `chronik-server repair` with the same settings")]
    Corrupt {
        /// A description of the corrupt data.
        corruption: String,
    },
    /// The node did not start.
    #[error("the node did not start: {0}")]
    Start(#[source] NodeError),
    /// The node was started as a single node, but its data directory belongs to a cluster with other members.
    #[error(
        "the data directory of node {node} belongs to a cluster whose other nodes are {others}, but no \
         peers are configured; start the node with that cluster's configuration, or with another data \
         directory"
    )]
    PeersNotConfigured {
        node: NodeId,
        /// The IDs of the other members, separated by commas.
        others: String,
    },
    /// A DENY ACL would no longer match its client.
    #[error(
        "a DENY ACL names {} in the spelling of release 0.1, which no longer matches; start the node with \
         --set chronik.start.with.outdated.acls=true, which denies that client everything, and replace the ACL as a \
         super user",
        Printable(principal)
    )]
    OutdatedAcl { principal: String },
    /// The cluster rejected the node's registration, for example because the node was removed earlier.
    #[error("node {node} cannot join its cluster: {reason}")]
    Rejected { node: NodeId, reason: String },
    /// The node can no longer learn of changes to topics and ACLs.
    #[error(
        "node {node} has shut down because its metadata replica has stopped: {reason}; fix the cause and restart the \
         node, which checks its metadata log and reports how to continue if that is corrupt"
    )]
    MetadataStopped { node: NodeId, reason: String },
    /// Removing the node, or cancelling its removal, failed.
    #[error("{0}")]
    Remove(#[source] NodeError),
    /// The node did not shut down cleanly.
    #[error("the node did not shut down cleanly: {0}")]
    Stop(#[source] NodeError),
}

impl ServeError {
    /// Whether only the operator can remove the cause, so that a service manager must not restart the node. A node that
    /// restarted next to an outdated peer would upgrade its directory as soon as that peer did not respond.
    pub(crate) fn needs_operator(&self) -> bool {
        matches!(self, ServeError::OutdatedAcl { .. } | ServeError::Start(NodeError::OutdatedPeer { .. }))
    }
}

/// Starts the node and runs it until it receives SIGTERM or SIGINT or is removed from the cluster. It then
/// shuts down gracefully, which transfers leadership and syncs the logs.
pub(crate) fn run(settings: &Settings, has_flags: bool) -> Result<(), ServeError> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(ServeError::Signals)?;
    // Install the handlers first, so that a signal during startup is neither lost nor kills the process
    // abruptly.
    let mut signals = runtime.block_on(async { Signals::listen() }).map_err(ServeError::Signals)?;
    tracing::info!("this is chronik {}", LevelSupport::CURRENT);
    // The optimization level is not visible here, but only the unoptimized profiles have debug assertions.
    if cfg!(debug_assertions) {
        tracing::info!(
            "this build is not optimized and is several times slower; for production and measurements, \
             uninstall chronik, and then run `pip install .` in a clone or install its git URL without options"
        );
    }
    loop {
        let options = node_options(settings);
        let may_readmit = !options.join.is_empty() || options.auto_readmit != AutoReadmit::Never;
        let started = runtime.block_on(start_node(options, &mut signals))?;
        let Some(started) = started else { return Ok(()) };
        let node = started.map_err(|error| explain_start_error(error, settings))?;
        health_address::publish(Target::of(settings).ok().filter(|_| has_flags).as_ref());
        log_listener_addresses(&node);
        match runtime.block_on(wait_for_stop_reason(&node, may_readmit, &mut signals)) {
            StopReason::Shutdown(reason) => {
                tracing::info!("{reason}, stopping node {}", node.node_id());
                notify::notify_service_manager(notify::STOPPING);
                node.stop().map_err(ServeError::Stop)?;
                tracing::info!("node {} has stopped", node.node_id());
                return Ok(());
            }
            StopReason::Restart => node.stop().map_err(ServeError::Stop)?,
            StopReason::Rejected(reason) => {
                node.stop().map_err(ServeError::Stop)?;
                return Err(ServeError::Rejected { node: node.node_id(), reason });
            }
            StopReason::MetadataStopped(reason) => {
                notify::notify_service_manager(notify::STOPPING);
                // The same fault may fail the shutdown, whose error must not hide the cause.
                if let Err(error) = node.stop() {
                    tracing::warn!("{}", ServeError::Stop(error));
                }
                return Err(ServeError::MetadataStopped { node: node.node_id(), reason });
            }
            StopReason::NotReady(error) => {
                node.stop().map_err(ServeError::Stop)?;
                return Err(error);
            }
        }
    }
}

/// Why a running node must stop.
enum StopReason {
    /// The node received a signal or was removed from the cluster. The text is the reason to log.
    Shutdown(&'static str),
    /// The node began to bootstrap a cluster, but its peers had already formed one. It must restart.
    Restart,
    /// The cluster rejected the node's registration for this reason.
    Rejected(String),
    /// The node's metadata replica has stopped for this reason.
    MetadataStopped(String),
    /// The node cannot become ready.
    NotReady(ServeError),
}

async fn wait_for_stop_reason(node: &NodeServer, may_readmit: bool, signals: &mut Signals) -> StopReason {
    let stop_reason = async {
        tokio::select! {
            signal = signals.next() => StopReason::Shutdown(signal),
            () = node.wait_removed() => StopReason::Shutdown("removed from the cluster"),
            () = node.wait_restart_required() => StopReason::Restart,
            reason = node.wait_rejected() => StopReason::Rejected(reason),
            reason = node.wait_metadata_stopped() => StopReason::MetadataStopped(reason),
        }
    };
    tokio::pin!(stop_reason);
    // Waiting for readiness can take arbitrarily long, so watch for signals at the same time.
    let ready = tokio::select! {
        reason = &mut stop_reason => return reason,
        ready = wait_and_announce_ready(node, may_readmit) => ready,
    };
    match ready {
        Ok(()) => stop_reason.await,
        Err(error) => StopReason::NotReady(error),
    }
}

fn log_listener_addresses(node: &NodeServer) {
    let raft = node.raft_address().map_or_else(String::new, |raft| format!(", Raft on {raft}"));
    let pinned = node.pinned_address().map_or_else(String::new, |pinned| format!(", pinned on {pinned}"));
    tracing::info!(
        "node {} is listening: Kafka advertised as {}{pinned}{raft}",
        node.node_id(),
        node.kafka_address()
    );
    notify::notify_service_manager(notify::LISTENING);
}

/// Starts the node on a separate thread, because startup blocks while the logs are read.
///
/// Returns `None` if a signal arrives first. The process may then exit at any point during startup, which is
/// as safe as `kill -9`.
async fn start_node(
    options: NodeOptions,
    signals: &mut Signals,
) -> Result<Option<Result<NodeServer, NodeError>>, ServeError> {
    let node = options.node;
    let (sender, started) = oneshot::channel();
    // If the receiver is gone, the started node is dropped, which stops it.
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

/// Converts a startup error. For errors that the user can fix, adds a remedy in terms of this binary's flags.
fn explain_start_error(error: NodeError, settings: &Settings) -> ServeError {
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
        NodeError::Start { problem, .. } => match problem.strip_suffix(CORRUPTION_SUFFIX) {
            Some(corruption) => ServeError::Corrupt { corruption: corruption.to_owned() },
            None => ServeError::Start(error),
        },
        _ => ServeError::Start(error),
    }
}

/// The remedy that `chronik-log` appends to a corruption error. This binary has a better one.
const CORRUPTION_SUFFIX: &str = "; check the disk";

/// Returns the node's listeners, each with the flag that changes its port.
fn listeners_with_flags(settings: &Settings) -> Vec<(&'static str, HostPort)> {
    let kafka = listen_address(&settings.kafka.value);
    let pinned = settings.pinned_port.as_ref().map(|port| HostPort { port: port.value, ..kafka.clone() });
    let raft = settings.raft.as_ref().map(|raft| listen_address(&raft.value));
    let http = settings.http.address.as_ref().map(|http| listen_address(&http.value));
    let registry = settings.http.schema_registry.as_ref().map(|registry| listen_address(&registry.value));
    let metrics =
        settings.http.metrics_port.as_ref().map(|port| HostPort { port: port.value, ..kafka.clone() });
    let all = [
        ("--http", http),
        ("--metrics-port", metrics),
        ("--schema-registry", registry),
        ("--kafka-port", Some(kafka)),
        ("--pinned-port", pinned),
        ("--raft-addr", raft),
    ];
    all.into_iter().filter_map(|(flag, listener)| Some((flag, listener?))).collect()
}

/// Removes the node from its cluster by contacting any other member. The node itself does not need to be
/// running.
pub(crate) fn remove_node(settings: &Settings) -> Result<(), ServeError> {
    let options = node_options(settings);
    removal_client(&options)
        .and_then(|mut client| client.remove_node(options.node))
        .map_err(ServeError::Remove)?;
    tracing::info!("node {} has been removed from the cluster; its files were not deleted", options.node);
    Ok(())
}

/// Cancels the node's removal by contacting any other member of its cluster.
pub(crate) fn cancel_removal(settings: &Settings) -> Result<(), ServeError> {
    let options = node_options(settings);
    removal_client(&options)
        .and_then(|mut client| client.cancel_removal(options.node))
        .map_err(ServeError::Remove)?;
    tracing::info!("the removal of node {} is cancelled; its replicas are moving back", options.node);
    Ok(())
}

fn removal_client(options: &NodeOptions) -> Result<AdminClient, NodeError> {
    let addresses: Vec<HostPort> = options.join.iter().chain(options.peers.values()).cloned().collect();
    AdminClient::new(&addresses, options)
}

/// Waits until the node is ready, and logs periodically until then. A node on a new disk waits for its vote only
/// if it `may_readmit` itself.
///
/// Fails if the node has no Raft listener through which to reach the other members, or finds an outdated ACL.
async fn wait_and_announce_ready(node: &NodeServer, may_readmit: bool) -> Result<(), ServeError> {
    let mut waited = Duration::ZERO;
    loop {
        let has_joined = node.wait_ready(Duration::ZERO).unwrap_or(false);
        if let Some(principal) = has_joined.then(|| node.find_outdated_denial()).flatten() {
            return Err(ServeError::OutdatedAcl { principal });
        }
        let is_without_vote = !may_readmit && node.needs_readmission();
        if has_joined && (is_without_vote || node.not_ready_reason().is_none()) {
            let restriction =
                if is_without_vote { " for reads, but has no vote and fails its health check" } else { "" };
            tracing::info!("the cluster is at level {}", node.level());
            tracing::info!("node {} is ready{restriction}", node.node_id());
            if let Some(access) = node.describe_acl_enforcement() {
                tracing::info!("{access}");
            }
            notify::notify_service_manager(notify::READY);
            return Ok(());
        }
        tokio::time::sleep(READY_POLL_INTERVAL).await;
        waited += READY_POLL_INTERVAL;
        if waited >= NOT_READY_LOG_INTERVAL {
            waited = Duration::ZERO;
            let unreachable_nodes = node.unreachable_members();
            if !unreachable_nodes.is_empty() {
                let others = unreachable_nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
                return Err(ServeError::PeersNotConfigured { node: node.node_id(), others });
            }
            if let Some(reason) = node.not_ready_reason().filter(|_| has_joined) {
                tracing::info!("{reason}");
            } else if !node.log_loading_progress() {
                let reason = node.not_ready_reason().map(|reason| format!(" ({reason})")).unwrap_or_default();
                tracing::info!("node {} is still waiting for enough peers{reason}", node.node_id());
            }
        }
    }
}

/// How often readiness is polled. This delays only the log line and the status notification; clients are
/// served in the meantime.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Builds the node's options from the settings.
///
/// The resolved values overwrite the equivalent Kafka settings in `config`. This is safe because resolution
/// has already merged the two and rejected conflicts.
pub(crate) fn node_options(settings: &Settings) -> NodeOptions {
    let own_id = settings.node_id.value;
    let mut config: std::collections::BTreeMap<String, String> =
        settings.kafka_config.iter().map(|(name, value)| (name.clone(), value.value.clone())).collect();
    if settings.replication_factor.source != Source::Default {
        config.insert(KAFKA_REPLICATION_FACTOR.to_owned(), settings.replication_factor.value.to_string());
    }
    config.insert(KAFKA_MIN_INSYNC_REPLICAS.to_owned(), settings.min_insync_replicas.value.to_string());
    config.insert(KAFKA_SEGMENT_BYTES.to_owned(), settings.segment_bytes.value.to_string());
    let advertised = &settings.advertised.value;
    NodeOptions {
        kafka: listen_address(&settings.kafka.value),
        advertised: Some(HostPort { host: advertised.host.clone(), port: advertised.port.unwrap_or(0) }),
        pinned_port: settings.pinned_port.as_ref().map(|port| port.value),
        http: settings.http.address.as_ref().map(|http| listen_address(&http.value)),
        schema_registry: settings
            .http
            .schema_registry
            .as_ref()
            .map(|registry| listen_address(&registry.value)),
        metrics_port: settings.http.metrics_port.as_ref().map(|port| port.value),
        http_hosts: settings.http.hosts.iter().flat_map(|hosts| hosts.value.clone()).collect(),
        raft: settings.raft.as_ref().map(|raft| listen_address(&raft.value)),
        raft_advertised: settings.raft_advertised.as_ref().map(listen_address),
        join: settings.join.value.clone(),
        auto_readmit: settings.auto_readmit.as_ref().map_or(AutoReadmit::Never, |when| when.value),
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
        memory_limit_bytes: settings.memory_limit.as_ref().map(|limit| limit.value),
        config,
        defaulted_keys: [
            (KAFKA_MIN_INSYNC_REPLICAS, &settings.min_insync_replicas.source),
            (KAFKA_SEGMENT_BYTES, &settings.segment_bytes.source),
        ]
        .into_iter()
        .filter(|(_, source)| matches!(source, Source::Default | Source::Derived(_)))
        .map(|(name, _)| name.to_owned())
        .collect(),
        ..NodeOptions::new(NodeId(own_id))
    }
}

/// Replaces the host `localhost` with `127.0.0.1`. The name may resolve to `::1` first, where clients that
/// try only IPv4 cannot connect.
fn listen_address(address: &HostPort) -> HostPort {
    HostPort { host: listen_host(&address.host).to_owned(), port: address.port }
}
