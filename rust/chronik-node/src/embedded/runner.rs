//! Runs nodes on the shards: starts, ends, freezes and thaws them.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_broker::NodeStatus;
use chronik_wire::types::NodeId;

use super::error::{ClusterError, timed_out};
use super::links::NodeLinks;
use super::nodes::Nodes;
use super::options::Unsynced;
use super::record::{HeldPorts, NodeRecord, Presence};
use super::shards::Shards;
use crate::error::NodeError;
use crate::launch::{self, BoundListeners, PeerStart};
use crate::limits;
use crate::network::admission::Admission;
use crate::peers::tcp::{PeerPlan, PeerSecurity};
use crate::shard::Shard;
use crate::shard::hosted::NodePlan;
use crate::system::random::os_random_u64;

/// How a node goes down.
#[derive(Debug, Clone, Copy)]
pub(super) enum End {
    /// The process exits after an orderly shutdown.
    Stop,
    /// The process dies: what the operating system has taken survives.
    Kill,
    /// The machine dies: unsynced bytes go the given way.
    Crash(Unsynced),
    /// The machine is lost with its disk.
    Wipe,
}

/// Runs the nodes of a cluster.
pub(super) struct NodeRunner {
    pub(super) shards: Arc<Shards>,
    pub(super) nodes: Arc<Nodes>,
    pub(super) links: Arc<NodeLinks>,
    /// Nodes of two clusters of one process must not mistake each other after a port changed hands.
    pub(super) cluster_key: u128,
    pub(super) admission: Arc<Admission>,
}

impl NodeRunner {
    /// First start of all nodes: replicas, peers, brokers, the controller, and only then the listeners.
    pub(super) fn start_all(&self, bound: Vec<HeldPorts>) -> Result<(), ClusterError> {
        let listeners = self.host_nodes(&self.nodes.all(), bound)?;
        self.start_brokers(self.nodes.ids())?;
        self.await_joined(limits::START_TIMEOUT)?;
        let mut nodes = self.nodes.ids().into_iter().zip(listeners);
        nodes.try_for_each(|(node, listeners)| self.open_listeners(node, listeners))
    }

    /// Starts nodes that are down, all at one instant, on their disks and addresses. Returns when they accept clients
    /// and, if a majority runs and no link is faulty, know each other.
    pub(super) fn start_together(&self, records: &[Arc<NodeRecord>]) -> Result<(), ClusterError> {
        let held = records.iter().map(|record| held_ports(record)).collect::<Result<Vec<_>, _>>()?;
        let listeners = self.host_nodes(records, held)?;
        let ids: Vec<NodeId> = records.iter().map(|record| record.node()).collect();
        self.start_brokers(ids.clone())?;
        if self.expects_all_to_join() {
            self.await_joined(limits::START_TIMEOUT)?;
        } else {
            self.await_logs()?;
        }
        ids.into_iter().zip(listeners).try_for_each(|(node, listeners)| self.open_listeners(node, listeners))
    }

    /// Starts a node again, with its disk and its ports. Returns when it accepts clients and, if a majority runs and no
    /// link is faulty, the others know it.
    pub(super) fn restart(&self, node: NodeId) -> Result<(), ClusterError> {
        let record = self.nodes.get(node)?;
        let held = held_ports(&record)?;
        for listeners in self.host_nodes(&[Arc::clone(&record)], vec![held])? {
            self.start_brokers(vec![node])?;
            self.open_listeners(node, listeners)?;
        }
        if self.expects_all_to_join() {
            self.await_joined(limits::CONTROL_TIMEOUT)
        } else {
            self.await_logs()
        }
    }

    /// Whether every running node can be expected to hear of every other.
    pub(super) fn expects_all_to_join(&self) -> bool {
        let records = self.nodes.all();
        let votes =
            |record: &&Arc<NodeRecord>| record.awake().is_some_and(|state| state.membership.has_vote());
        let voters = records.iter().filter(votes).count();
        let frozen =
            records.iter().any(|record| matches!(*record.presence(), Presence::Running { frozen: true, .. }));
        2 * voters > records.len() && !frozen && !self.links.are_faulty()
    }

    /// Ends all nodes at one instant. Returns those that ran.
    pub(super) fn take_all_down(&self) -> Result<Vec<Arc<NodeRecord>>, ClusterError> {
        let runs = |record: &Arc<NodeRecord>| matches!(*record.presence(), Presence::Running { .. });
        let running: Vec<Arc<NodeRecord>> = self.nodes.all().into_iter().filter(runs).collect();
        self.shards.call_all("all nodes to stop", |shard| {
            Box::pin(async move {
                for hosted in shard.take_all() {
                    hosted.scope.end().await;
                }
            })
        })?;
        for record in &running {
            *record.presence() = Presence::Down(record.addresses.hold().ok());
            record.note(NodeStatus::Down, "ended with all others");
        }
        Ok(running)
    }

    pub(super) fn take_down(&self, node: NodeId, end: End) -> Result<(), ClusterError> {
        let record = self.nodes.get(node)?;
        let mut presence = record.presence();
        if !matches!(*presence, Presence::Running { .. }) {
            return Err(ClusterError::NotRunning { node });
        }
        self.shards.call_all("a node to stop", move |shard| {
            Box::pin(async move {
                shard.remove(node).await;
            })
        })?;
        match end {
            End::Stop | End::Kill => record.disk.kill(),
            End::Crash(unsynced) => record.disk.crash(unsynced, os_random_u64()),
            End::Wipe => record.disk.kill(),
        }
        let text = match end {
            End::Stop => "stopped",
            End::Kill => "killed",
            End::Crash(_) => "crashed",
            End::Wipe => "lost with its disk",
        };
        record.log_info(text);
        record.note(NodeStatus::Down, text);
        let wiped = if matches!(end, End::Wipe) { record.wipe_disk() } else { Ok(()) };
        // If somebody snatched a port in between, the restart will say so.
        *presence = Presence::Down(record.addresses.hold().ok());
        drop(presence);
        self.notify_peers_of_stop(node)?;
        wiped
    }

    /// A dead process resets its connections, so the others know at once, unless the link to them is cut.
    fn notify_peers_of_stop(&self, node: NodeId) -> Result<(), ClusterError> {
        self.shards.call(0, "the other nodes to be notified", move |shard| {
            for hosted in shard.hosted_nodes() {
                if !shard.links().borrow().is_cut(node, hosted.node) {
                    let _scope = hosted.scope.log_scope();
                    if let Some(peers) = &*hosted.peers.borrow() {
                        peers.hang_up(node);
                    }
                    hosted.broker.on_peer_stopped(node);
                }
            }
            launch::ready(())
        })
    }

    pub(super) fn set_frozen(&self, node: NodeId, frozen: bool) -> Result<(), ClusterError> {
        let record = self.nodes.get(node)?;
        let mut presence = record.presence();
        let Presence::Running { frozen: was_frozen, .. } = &mut *presence else {
            return Err(ClusterError::NotRunning { node });
        };
        self.shards.on_every(move |shard| {
            if let Some(hosted) = shard.hosted(node) {
                if frozen {
                    hosted.freeze();
                } else {
                    hosted.thaw(shard.clock().now_ms());
                    shard.port().wake();
                }
            }
        })?;
        *was_frozen = frozen;
        let (status, text) =
            if frozen { (NodeStatus::Frozen, "frozen") } else { (NodeStatus::Running, "thawed") };
        record.log_info(text);
        record.note(status, text);
        Ok(())
    }

    /// Hosts nodes on all shards, each with an incarnation of its own. Returns their listeners, bound and not open.
    ///
    /// All begin at one instant of their shard: the replica that campaigns at once finds the others there. Shard 0
    /// comes last: with it the metadata group and the peers begin to move.
    pub(super) fn host_nodes(
        &self,
        records: &[Arc<NodeRecord>],
        held: Vec<HeldPorts>,
    ) -> Result<Vec<BoundListeners>, ClusterError> {
        let mut plans = Vec::with_capacity(records.len());
        let mut peers = Vec::with_capacity(records.len());
        let mut listeners = Vec::with_capacity(records.len());
        for (record, held) in records.iter().zip(held) {
            let mut setup = record.setup.clone();
            // The handle of an earlier incarnation may have died with it.
            setup.disk = record.disk.handle();
            setup.contacts = self.nodes.ids();
            let plan = setup.plan(self.shards.ports());
            let peer_plan = self.peer_plan(record, plan.host.incarnation)?;
            peers.push(held.peer.map(|port| PeerStart { plan: peer_plan, port }));
            plans.push(plan);
            listeners.push(held.listeners);
            record.note(NodeStatus::Running, "started");
        }
        for index in (0..self.shards.ports().len()).rev() {
            let plans = plans.clone();
            let peers = if index == 0 { std::mem::take(&mut peers) } else { Vec::new() };
            let host = move |shard: Rc<Shard>| launch::ready(host_all(&shard, plans, peers));
            let hosted = self.shards.call(index, "the nodes to start", host)?;
            hosted.map_err(|(node, problem)| NodeError::Start { node, problem })?;
        }
        for (record, plan) in records.iter().zip(plans) {
            *record.presence() = Presence::Running { state: plan.node, frozen: false };
        }
        Ok(listeners)
    }

    fn peer_plan(&self, record: &NodeRecord, incarnation: u64) -> Result<PeerPlan, ClusterError> {
        let records = self.nodes.all();
        let others = records.iter().filter(|other| other.node() != record.node());
        let addresses = others.filter_map(|other| Some((other.node(), other.addresses.peer?.to_string())));
        Ok(PeerPlan {
            security: PeerSecurity::read(&record.setup.config).map_err(ClusterError::InvalidOption)?,
            cluster_key: self.cluster_key,
            node: record.node(),
            incarnation,
            own_address: record.addresses.peer.map_or_else(String::new, |address| address.to_string()),
            addresses: addresses.collect(),
            contacts: BTreeMap::new(),
            joins: Vec::new(),
            inactivity_timeout: record.setup.profile.peer_inactivity_timeout(),
            // A node that leaves is stopped by whoever removes it.
            removed: tokio::sync::watch::Sender::new(false),
        })
    }

    pub(super) fn start_brokers(&self, nodes: Vec<NodeId>) -> Result<(), ClusterError> {
        self.shards.on_every(move |shard| nodes.iter().for_each(|node| launch::start_broker(shard, *node)))
    }

    pub(super) fn open_listeners(&self, node: NodeId, listeners: BoundListeners) -> Result<(), ClusterError> {
        let admission = Arc::clone(&self.admission);
        self.shards
            .call(0, "a node to open its listeners", move |shard| {
                launch::ready(launch::open_listeners(&shard, node, listeners, &admission))
            })?
            .map_err(|source| NodeError::System { what: "a listening socket", source }.into())
    }

    /// The time in which logs are read does not count towards the limit.
    pub(super) fn await_joined(&self, limit: Duration) -> Result<(), ClusterError> {
        let mut left = limit;
        loop {
            let joined_unless_reading = |shard: &Shard| {
                let joined = launch::all_joined(shard);
                (joined || launch::any_reads_logs(shard)).then_some(joined)
            };
            let began = Instant::now();
            let found = self.shards.find(left, joined_unless_reading)?;
            left = left.saturating_sub(began.elapsed());
            match found {
                Some(true) => return Ok(()),
                Some(false) => self.await_logs()?,
                None => {
                    let remedy = "check the node logs and the load on this machine";
                    return Err(timed_out("the nodes to connect to each other", limit, remedy));
                }
            }
        }
    }

    /// Waits as long as it takes: how long logs are read depends on their size and on the disk.
    fn await_logs(&self) -> Result<(), ClusterError> {
        let are_read = |shard: &Shard| (!launch::any_reads_logs(shard)).then_some(());
        while self.shards.find(limits::START_NOTICE, are_read)?.is_none() {}
        Ok(())
    }
}

/// The ports of a node that is down.
fn held_ports(record: &NodeRecord) -> Result<HeldPorts, ClusterError> {
    let held = match &mut *record.presence() {
        Presence::Running { .. } => return Err(ClusterError::AlreadyRunning { node: record.node() }),
        Presence::Down(held) => held.take(),
    };
    match held {
        Some(held) => Ok(held),
        None => record.addresses.hold().map_err(|source| {
            NodeError::Bind { address: record.addresses.ordinary.to_string(), source }.into()
        }),
    }
}

fn host_all(
    shard: &Rc<Shard>,
    plans: Vec<NodePlan>,
    peers: Vec<Option<PeerStart>>,
) -> Result<(), (NodeId, String)> {
    let mut peers = peers.into_iter();
    for plan in plans {
        let node = plan.host.node;
        launch::host(shard, plan, peers.next().flatten()).map_err(|problem| (node, problem))?;
    }
    Ok(())
}
