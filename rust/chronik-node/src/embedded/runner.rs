//! Starts, stops, freezes and thaws the nodes of an embedded cluster on their shards.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use chronik_broker::NodeStatus;
use chronik_wire::types::NodeId;

use super::error::{ClusterError, timeout_error};
use super::links::NodeLinks;
use super::metadata_stop;
use super::node_record::{NodeRecord, ReservedPorts, RunState};
use super::nodes::Nodes;
use super::options::Unsynced;
use super::registry_ports::RegistryPorts;
use super::shards::Shards;
use crate::error::NodeError;
use crate::launch::{self, BoundListeners, PeerSetup};
use crate::limits;
use crate::network::admission::ConnectionLimiter;
use crate::peers::tcp::backup_endpoint::BackupEndpoint;
use crate::peers::tcp::inactivity::peer_inactivity_timeout;
use crate::peers::tcp::{PeerSecurity, Peers, PeersConfig};
use crate::shard::hosted::NodePlan;
use crate::shard::sync_delay::SyncDelay;
use crate::shard::{Shard, shutdown};
use crate::system::random::os_random_u64;

/// How a node goes down.
#[derive(Debug, Clone, Copy)]
pub(super) enum StopMode {
    /// The process exits after an orderly shutdown.
    Stop,
    /// The process dies. Unsynced bytes survive in the page cache.
    Kill,
    /// The machine crashes. The argument decides what happens to unsynced bytes.
    Crash(Unsynced),
    /// The machine is lost together with its disk.
    Wipe,
}

pub(super) struct NodeRunner {
    /// The handle through which a node shuts itself down.
    pub(super) this: Weak<NodeRunner>,
    pub(super) shards: Arc<Shards>,
    pub(super) nodes: Arc<Nodes>,
    pub(super) links: Arc<NodeLinks>,
    /// Identifies the cluster in peer handshakes, so that the nodes of two clusters in one process do not
    /// accept each other when a port is reused.
    pub(super) cluster_key: u128,
    /// A random secret that keeps other processes out of the peer ports, unless the test configures its own.
    pub(super) peer_secret: String,
    pub(super) limiter: Arc<ConnectionLimiter>,
    pub(super) registry: RegistryPorts,
}

impl NodeRunner {
    /// Starts all nodes of a new cluster: first their replicas and peer connections, then their brokers. The
    /// listeners open last, after a controller has been elected.
    pub(super) fn start_all(&self, ports: Vec<ReservedPorts>) -> Result<(), ClusterError> {
        let listeners = self.add_nodes_to_shards(&self.nodes.all(), ports)?;
        self.start_brokers(self.nodes.ids())?;
        self.await_joined(limits::START_TIMEOUT)?;
        self.open_listeners(self.nodes.ids().into_iter().zip(listeners).collect())
    }

    /// Starts several nodes that are down at the same instant, with their disks and addresses. Returns when
    /// they accept clients and, if [`NodeRunner::can_all_nodes_join`], know each other.
    pub(super) fn start_together(&self, records: &[Arc<NodeRecord>]) -> Result<(), ClusterError> {
        let reserved =
            records.iter().map(|record| take_reserved_ports(record)).collect::<Result<Vec<_>, _>>()?;
        let listeners = self.add_nodes_to_shards(records, reserved)?;
        let ids: Vec<NodeId> = records.iter().map(|record| record.node_id()).collect();
        self.start_brokers(ids.clone())?;
        if self.can_all_nodes_join() {
            self.await_joined(limits::START_TIMEOUT)?;
        } else {
            self.await_logs_loaded()?;
        }
        self.open_listeners(ids.into_iter().zip(listeners).collect())
    }

    /// Restarts a node with its disk and its ports. Returns when it accepts clients and, if
    /// [`NodeRunner::can_all_nodes_join`], the other nodes have seen the restart.
    pub(super) fn restart(&self, node: NodeId) -> Result<(), ClusterError> {
        let record = self.nodes.get(node)?;
        let reserved = take_reserved_ports(&record)?;
        for listeners in self.add_nodes_to_shards(&[Arc::clone(&record)], vec![reserved])? {
            self.start_brokers(vec![node])?;
            self.open_listeners(vec![(node, listeners)])?;
        }
        if self.can_all_nodes_join() {
            self.await_joined(limits::CONTROL_TIMEOUT)
        } else {
            self.await_logs_loaded()
        }
    }

    /// Whether every running node can be expected to register and to reach all others: a majority of the
    /// nodes are live voters, no node is frozen, and no link or disk has a fault.
    pub(super) fn can_all_nodes_join(&self) -> bool {
        let records = self.nodes.all();
        // After an unclean stop, a node helps to elect a controller only while all nodes run.
        let are_all_live = records.iter().all(|record| record.state_if_live().is_some());
        let is_live_voter = |record: &&Arc<NodeRecord>| {
            record.state_if_live().is_some_and(|state| {
                state.membership.has_vote() && (are_all_live || !state.membership.has_stopped_uncleanly())
            })
        };
        let voters = records.iter().filter(is_live_voter).count();
        let frozen = records
            .iter()
            .any(|record| matches!(*record.lock_run_state(), RunState::Running { frozen: true, .. }));
        2 * voters > records.len() && !frozen && !self.has_lasting_faults()
    }

    /// Whether a link has a fault, or a disk is slow or stalled.
    pub(super) fn has_lasting_faults(&self) -> bool {
        let is_delayed = |record: &Arc<NodeRecord>| *record.setup.sync_delay.borrow() != SyncDelay::None;
        self.links.has_faults() || self.nodes.all().iter().any(is_delayed)
    }

    /// Kills all nodes at the same instant. Returns the nodes that were running.
    pub(super) fn kill_all(&self) -> Result<Vec<Arc<NodeRecord>>, ClusterError> {
        let is_running =
            |record: &Arc<NodeRecord>| matches!(*record.lock_run_state(), RunState::Running { .. });
        let running: Vec<Arc<NodeRecord>> = self.nodes.all().into_iter().filter(is_running).collect();
        running.iter().for_each(|record| self.registry.close(record.node_id()));
        self.shards.call_all("all nodes to stop", |shard| {
            Box::pin(async move {
                for hosted in shard.take_all_nodes() {
                    hosted.scope.abort_all_and_wait().await;
                }
            })
        })?;
        for record in &running {
            *record.lock_run_state() = RunState::Down(record.addresses.rebind().ok());
            record.record_status(NodeStatus::Down, "ended with all others");
        }
        Ok(running)
    }

    /// Transfers the leaderships of a node whose metadata replica has stopped, and stops the node.
    fn shut_down_after_metadata_stop(&self, node: NodeId) -> Result<(), ClusterError> {
        let record = self.nodes.get(node)?;
        // A test may restart the node at any time.
        let is_affected =
            || record.state_if_live().is_some_and(|state| state.readiness.metadata_stop_reason().is_some());
        if is_affected() {
            self.shards.call_all("the transfer of leaderships", move |shard| {
                shutdown::transfer_leaderships(shard, node)
            })?;
        }
        if is_affected() { self.stop_node(node, StopMode::Stop) } else { Ok(()) }
    }

    pub(super) fn stop_node(&self, node: NodeId, mode: StopMode) -> Result<(), ClusterError> {
        let record = self.nodes.get(node)?;
        self.registry.close(node);
        let mut run_state = record.lock_run_state();
        if !matches!(*run_state, RunState::Running { .. }) {
            return Err(ClusterError::NotRunning { node });
        }
        self.shards.call_all("a node to stop", move |shard| {
            Box::pin(async move {
                shard.stop_node(node).await;
            })
        })?;
        match mode {
            StopMode::Stop => record.disk.record_clean_stop(),
            StopMode::Kill => record.disk.simulate_process_kill(),
            StopMode::Crash(unsynced) => record.disk.simulate_machine_crash(unsynced, os_random_u64()),
            StopMode::Wipe => record.disk.simulate_process_kill(),
        }
        let text = match mode {
            StopMode::Stop => "stopped",
            StopMode::Kill => "killed",
            StopMode::Crash(_) => "crashed",
            StopMode::Wipe => "lost with its disk",
        };
        record.log_info(text);
        record.record_status(NodeStatus::Down, text);
        let wiped = if matches!(mode, StopMode::Wipe) { record.wipe_disk() } else { Ok(()) };
        // If another socket has taken one of the ports in the meantime, the restart reports the error.
        *run_state = RunState::Down(record.addresses.rebind().ok());
        drop(run_state);
        self.notify_peers_of_stop(node)?;
        wiped
    }

    /// Notifies the other nodes that `node` has stopped, except across cut links. This simulates the
    /// connection resets by which peers detect the death of a process immediately.
    fn notify_peers_of_stop(&self, node: NodeId) -> Result<(), ClusterError> {
        self.shards.call(0, "the other nodes to be notified", move |shard| {
            for hosted in shard.hosted_nodes() {
                if !shard.links().borrow().is_cut(node, hosted.node) {
                    let _scope = hosted.scope.enter_log_scope();
                    if let Some(peers) = Peers::of(&hosted) {
                        peers.close_inbound(node);
                    }
                    hosted.broker.on_peer_stopped(node);
                }
            }
            launch::ready_future(())
        })
    }

    pub(super) fn set_frozen(&self, node: NodeId, frozen: bool) -> Result<(), ClusterError> {
        let record = self.nodes.get(node)?;
        let mut run_state = record.lock_run_state();
        let RunState::Running { frozen: was_frozen, .. } = &mut *run_state else {
            return Err(ClusterError::NotRunning { node });
        };
        self.shards.run_on_all(move |shard| {
            if let Some(hosted) = shard.hosted_node(node) {
                if frozen {
                    hosted.freeze();
                } else {
                    hosted.thaw(shard.clock().now_ms());
                    shard.port().wake();
                }
            }
        })?;
        *was_frozen = frozen;
        drop(run_state);
        self.registry.set_frozen(node, frozen);
        let (status, text) =
            if frozen { (NodeStatus::Frozen, "frozen") } else { (NodeStatus::Running, "thawed") };
        record.log_info(text);
        record.record_status(status, text);
        Ok(())
    }

    /// Adds a new incarnation of each node to every shard. Returns the nodes' listeners, which are bound but
    /// not yet open.
    ///
    /// A shard adds all nodes in one step, so that a replica that campaigns immediately finds the other
    /// replicas. Shard 0 is last, because it starts the metadata group and the peer connections.
    pub(super) fn add_nodes_to_shards(
        &self,
        records: &[Arc<NodeRecord>],
        reserved: Vec<ReservedPorts>,
    ) -> Result<Vec<BoundListeners>, ClusterError> {
        let mut plans = Vec::with_capacity(records.len());
        let mut peers = Vec::with_capacity(records.len());
        let mut listeners = Vec::with_capacity(records.len());
        for (record, reserved) in records.iter().zip(reserved) {
            let mut setup = record.setup.clone();
            // A simulated kill or crash may have invalidated the previous incarnation's disk handle.
            setup.disk = record.disk.handle();
            setup.contacts = self.nodes.ids();
            let plan = setup.build_start_plan(self.shards.ports());
            let peers_config = self.build_peers_config(record, plan.host.incarnation)?;
            peers.push(reserved.peer.map(|port| PeerSetup { config: peers_config, port }));
            plans.push(plan);
            listeners.push(reserved.listeners);
            record.record_status(NodeStatus::Running, "started");
        }
        for index in (0..self.shards.ports().len()).rev() {
            let plans = plans.clone();
            let peers = if index == 0 { std::mem::take(&mut peers) } else { Vec::new() };
            let host = move |shard: Rc<Shard>| launch::ready_future(add_nodes_to_shard(&shard, plans, peers));
            let hosted = self.shards.call(index, "the nodes to start", host)?;
            hosted.map_err(|(node, problem)| NodeError::Start { node, problem })?;
        }
        for (record, plan) in records.iter().zip(plans) {
            *record.lock_run_state() = RunState::Running { state: plan.node, frozen: false };
        }
        Ok(listeners)
    }

    fn build_peers_config(&self, record: &NodeRecord, incarnation: u64) -> Result<PeersConfig, ClusterError> {
        let records = self.nodes.all();
        let others = records.iter().filter(|other| other.node_id() != record.node_id());
        let addresses = others.filter_map(|other| Some((other.node_id(), other.addresses.peer?.to_string())));
        Ok(PeersConfig {
            security: PeerSecurity::read(&record.setup.config)
                .map_err(ClusterError::InvalidOption)?
                .with_required_secret(&self.peer_secret),
            cluster_key: self.cluster_key,
            node: record.node_id(),
            incarnation,
            own_address: record.addresses.peer.map_or_else(String::new, |address| address.to_string()),
            addresses: addresses.collect(),
            contacts: BTreeMap::new(),
            join_addresses: Vec::new(),
            inactivity_timeout: peer_inactivity_timeout(&record.setup.profile),
            // Nothing watches this signal, because `Cluster::remove_node` stops a removed node itself.
            removed: tokio::sync::watch::Sender::new(false),
            foreign_peers: None,
        })
    }

    pub(super) fn start_brokers(&self, nodes: Vec<NodeId>) -> Result<(), ClusterError> {
        self.shards.run_on_all(move |shard| nodes.iter().for_each(|node| launch::start_broker(shard, *node)))
    }

    /// Opens the listeners of several nodes with one call to the shard, because waking its thread takes longer than
    /// the work.
    pub(super) fn open_listeners(&self, nodes: Vec<(NodeId, BoundListeners)>) -> Result<(), ClusterError> {
        nodes.iter().try_for_each(|(node, _)| self.registry.open(*node))?;
        let with_directory =
            |(node, _): &(NodeId, _)| Some((*node, self.nodes.get(*node).ok()?.directory.clone()?));
        let directories: Vec<_> = nodes.iter().filter_map(with_directory).collect();
        let (limiter, runner) = (Arc::clone(&self.limiter), self.this.clone());
        self.shards
            .call(0, "the nodes to open their listeners", move |shard| {
                for &(node, _) in &nodes {
                    let runner = runner.clone();
                    metadata_stop::watch(&shard, node, move || {
                        runner.upgrade().map(|runner| runner.shut_down_after_metadata_stop(node))
                    });
                }
                directories
                    .iter()
                    .for_each(|(node, directory)| BackupEndpoint::start(*node, directory, &shard));
                let open = |(node, listeners)| launch::open_listeners(&shard, node, listeners, &limiter);
                launch::ready_future(nodes.into_iter().try_for_each(open))
            })?
            .map_err(|source| NodeError::System { what: "a listening socket", source }.into())
    }

    /// Waits until all running nodes have joined the cluster. Time spent loading logs does not count towards
    /// `limit`.
    pub(super) fn await_joined(&self, limit: Duration) -> Result<(), ClusterError> {
        let mut remaining = limit;
        loop {
            let joined_or_loading = |shard: &Shard| {
                let joined = launch::have_all_nodes_joined(shard);
                (joined || launch::is_any_node_loading_logs(shard)).then_some(joined)
            };
            let started_at = Instant::now();
            let found = self.shards.wait_for(remaining, joined_or_loading)?;
            remaining = remaining.saturating_sub(started_at.elapsed());
            match found {
                Some(true) => return Ok(()),
                Some(false) => self.await_logs_loaded()?,
                None => {
                    let remedy = "check the node logs and the load on this machine";
                    return Err(timeout_error("the nodes to connect to each other", limit, remedy));
                }
            }
        }
    }

    /// Waits until no live node is loading logs. There is no timeout, because the duration depends on the
    /// size of the logs and the speed of the disk.
    fn await_logs_loaded(&self) -> Result<(), ClusterError> {
        let logs_loaded = |shard: &Shard| (!launch::is_any_node_loading_logs(shard)).then_some(());
        while self.shards.wait_for(limits::START_LOG_INTERVAL, logs_loaded)?.is_none() {}
        Ok(())
    }
}

/// Takes the reserved ports of a node that is down, or binds its addresses again if none are reserved.
fn take_reserved_ports(record: &NodeRecord) -> Result<ReservedPorts, ClusterError> {
    let reserved = match &mut *record.lock_run_state() {
        RunState::Running { .. } => return Err(ClusterError::AlreadyRunning { node: record.node_id() }),
        RunState::Down(reserved) => reserved.take(),
    };
    match reserved {
        Some(reserved) => Ok(reserved),
        None => record.addresses.rebind().map_err(|source| {
            NodeError::Bind { address: record.addresses.default_listener.to_string(), source }.into()
        }),
    }
}

fn add_nodes_to_shard(
    shard: &Rc<Shard>,
    plans: Vec<NodePlan>,
    peers: Vec<Option<PeerSetup>>,
) -> Result<(), (NodeId, String)> {
    let mut peers = peers.into_iter();
    for plan in plans {
        let node = plan.host.node;
        launch::open_node_on_shard(shard, plan, peers.next().flatten()).map_err(|problem| (node, problem))?;
    }
    Ok(())
}
