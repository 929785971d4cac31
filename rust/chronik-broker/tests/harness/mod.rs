//! A whole cluster of brokers without sockets, threads or clocks: requests go in as frames, messages move by hand,
//! time passes when everybody waits. Deterministic: no test here can be slow or flaky because of the machine.

#![allow(dead_code, unreachable_pub, reason = "each test file uses a part of the harness")]

pub mod client;
mod requests;

pub(crate) use requests::each_request;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::Future;
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use chronik_broker::testing::{SteppedTime, broker_config};
use chronik_broker::{
    Broker, BrokerConfig, BrokerCounters, CloseReason, Connection, Hosts, Interceptions, LocalFuture,
    NodeState, PeerMessage,
};
use chronik_log::MemDisk;
use chronik_replica::{GateMode, Host, HostConfig, ReplicaCounters, ReplicaError};
use chronik_wire::api::Request;
use chronik_wire::header::{decode_response, request_frame};
use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};

const TICK_MS: u64 = 10;
const STEP_MS: u64 = 5;
const HEARTBEAT_MS: u64 = 50;
/// Simulated time after which a test has failed.
const WAIT_TIMEOUT_MS: u64 = 60_000;

/// One node.
pub struct TestNode {
    pub id: NodeId,
    pub broker: Rc<Broker>,
    pub host: Rc<RefCell<Host>>,
    pub replica_counters: Arc<ReplicaCounters>,
    pub counters: Arc<BrokerCounters>,
    pub disk: MemDisk,
    inbox: VecDeque<(NodeId, PeerMessage)>,
}

/// How a cluster differs from the ordinary one.
#[derive(Default, Clone)]
pub struct Options {
    /// The read gate switched off: what tests of the gate must notice.
    pub gate_off: bool,
    /// Kafka broker configuration.
    pub config: BTreeMap<String, String>,
    /// Followers refuse fetches.
    pub followers_reject_fetches: bool,
    /// Requests to be intercepted, at all nodes.
    pub interceptions: Arc<Interceptions>,
    /// Nodes that stand in for release 0.1.
    pub old_nodes: BTreeSet<NodeId>,
}

/// The cluster: nodes 1 to n, racks `rack-1` to `rack-n`.
pub struct TestCluster {
    pub nodes: BTreeMap<NodeId, TestNode>,
    /// The nodes that the cluster is bootstrapped with.
    initial_members: Vec<NodeId>,
    time: Rc<SteppedTime>,
    tasks: Vec<(NodeId, LocalFuture<()>)>,
    cut_links: BTreeSet<(NodeId, NodeId)>,
    frozen: BTreeSet<NodeId>,
    /// Links that deliver nothing for now, with what is under way on them.
    held_links: BTreeMap<(NodeId, NodeId), VecDeque<PeerMessage>>,
    /// Nodes that are down, with their disks.
    down: BTreeMap<NodeId, MemDisk>,
    options: Options,
    restart_count: u64,
    ticked_at_ms: u64,
    last_heartbeat_ms: u64,
}

impl TestCluster {
    /// Starts `count` nodes and waits until each knows all.
    pub fn start(count: i32, options: &Options) -> TestCluster {
        let mut cluster = TestCluster::boot(count, options, &[]);
        let node_count = cluster.nodes.len();
        cluster.wait_for("every node to know all nodes", |cluster| {
            cluster.nodes.values().all(|node| node.broker.node().image().brokers.len() == node_count)
        });
        cluster
    }

    /// Starts `count` nodes but the absent ones, which are down with empty disks, and waits for nothing.
    pub fn boot(count: i32, options: &Options, absent: &[NodeId]) -> TestCluster {
        let time = Rc::new(SteppedTime::default());
        let ids: Vec<NodeId> = (1..=count).map(NodeId).collect();
        let start = |id: &NodeId| start_node(*id, &ids, &time, options, 100 + id.0 as u64, MemDisk::new());
        let nodes = ids.iter().filter(|id| !absent.contains(id)).map(|id| (*id, start(id))).collect();
        let cluster = TestCluster {
            nodes,
            initial_members: ids.clone(),
            time,
            tasks: Vec::new(),
            cut_links: BTreeSet::new(),
            frozen: BTreeSet::new(),
            held_links: BTreeMap::new(),
            down: absent.iter().map(|id| (*id, MemDisk::new())).collect(),
            options: options.clone(),
            restart_count: 0,
            ticked_at_ms: 0,
            last_heartbeat_ms: 0,
        };
        for node in cluster.nodes.values() {
            node.broker.start();
        }
        cluster
    }

    /// Simulated milliseconds since the start.
    pub fn now_ms(&self) -> u64 {
        self.time.now_ms.get()
    }

    /// From now on work on other threads takes so long.
    pub fn slow_down_disks(&self, ms: u64) {
        self.time.blocking_ms.set(ms);
    }

    pub fn node(&self, id: NodeId) -> &TestNode {
        &self.nodes[&id]
    }

    /// Runs until `condition`; panics when it never comes.
    pub fn wait_for(&mut self, what: &str, mut condition: impl FnMut(&TestCluster) -> bool) {
        let deadline_ms = self.now_ms() + WAIT_TIMEOUT_MS;
        while !condition(self) {
            assert!(self.now_ms() < deadline_ms, "timed out waiting for {what}");
            self.step();
        }
    }

    /// Runs everything until `future` is ready.
    pub fn run<T>(&mut self, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        let deadline_ms = self.now_ms() + WAIT_TIMEOUT_MS;
        loop {
            if let Poll::Ready(value) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                return value;
            }
            assert!(self.now_ms() < deadline_ms, "timed out waiting for a future to complete");
            self.step();
        }
    }

    /// Runs everything until all of `futures` are ready; all are under way at once.
    pub fn run_all<T>(&mut self, futures: Vec<impl Future<Output = T>>) -> Vec<T> {
        let mut waiting: Vec<_> = futures.into_iter().map(|future| (Box::pin(future), None)).collect();
        self.run(std::future::poll_fn(|context| {
            for (future, value) in waiting.iter_mut().filter(|(_, value)| value.is_none()) {
                if let Poll::Ready(ready) = future.as_mut().poll(context) {
                    *value = Some(ready);
                }
            }
            if waiting.iter().all(|(_, value)| value.is_some()) { Poll::Ready(()) } else { Poll::Pending }
        }));
        waiting.into_iter().filter_map(|(_, value)| value).collect()
    }

    /// Lets simulated time pass.
    pub fn advance_ms(&mut self, ms: u64) {
        let until_ms = self.now_ms() + ms;
        while self.now_ms() < until_ms {
            self.step();
        }
    }

    /// A request that is under way on a connection of its own: poll it with [`TestCluster::apply`].
    pub fn start_request<R: Request>(
        &self,
        node: NodeId,
        pinned: bool,
        version: i16,
        request: &R,
    ) -> impl Future<Output = Result<Option<R::Response>, CloseReason>> + use<R> {
        self.start_request_on(&connection(pinned), node, version, request)
    }

    /// A request that is under way on a connection that others use as well.
    pub fn start_request_on<R: Request>(
        &self,
        connection: &Connection,
        node: NodeId,
        version: i16,
        request: &R,
    ) -> impl Future<Output = Result<Option<R::Response>, CloseReason>> + use<R> {
        let chunks = request_frame(version, 7, Some("test"), request).expect("request encodes");
        let frame = Bytes::from(chunks.concat()).slice(4..);
        let (broker, connection) = (Rc::clone(&self.node(node).broker), connection.clone());
        async move {
            let encoded = broker.handle(&connection, frame).await?;
            Ok(encoded.map(|chunks| {
                let (correlation, response) =
                    decode_response::<R>(Bytes::from(chunks.concat()), version).expect("response decodes");
                assert_eq!(correlation, 7);
                response
            }))
        }
    }

    /// Asks and waits for the answer.
    pub fn call<R: Request>(&mut self, node: NodeId, version: i16, request: &R) -> R::Response {
        let pending = self.start_request(node, false, version, request);
        self.run(pending).expect("the connection stays open").expect("a response")
    }

    /// The node that leads a partition, as node 1 knows it.
    pub fn leader(&self, key: PartitionKey) -> Option<NodeId> {
        self.node(NodeId(1)).broker.node().view(|view| view.leader(key)).map(|(leader, _)| leader)
    }

    /// The key of a topic's partition.
    pub fn key(&self, topic: &str, partition: i32) -> PartitionKey {
        let image = self.node(NodeId(1)).broker.node().image();
        PartitionKey::new(image.topic(topic).expect("topic exists").id, PartitionIndex(partition))
    }

    /// Messages from `from` to `to` are lost from now on.
    pub fn cut_link(&mut self, from: NodeId, to: NodeId) {
        self.cut_links.insert((from, to));
    }

    /// Cuts a node off from all others, both ways.
    pub fn isolate(&mut self, node: NodeId) {
        for other in self.nodes.keys().copied().filter(|other| *other != node).collect::<Vec<_>>() {
            self.cut_link(node, other);
            self.cut_link(other, node);
        }
    }

    /// Every link works again.
    pub fn heal_links(&mut self) {
        self.cut_links.clear();
    }

    /// The node does nothing until thawed; what is sent to it waits.
    pub fn freeze(&mut self, node: NodeId) {
        self.frozen.insert(node);
    }

    pub fn thaw(&mut self, node: NodeId) {
        self.frozen.remove(&node);
        let now_ms = self.now_ms();
        self.node(node).broker.node().view(|view| view.reset_contact_times(now_ms));
    }

    /// What is sent from `from` to `to` stays under way until [`TestCluster::release_link`].
    pub fn hold_link(&mut self, from: NodeId, to: NodeId) {
        self.held_links.entry((from, to)).or_default();
    }

    /// What was held arrives, at whoever is there now.
    pub fn release_link(&mut self, from: NodeId, to: NodeId) {
        let held = self.held_links.remove(&(from, to)).unwrap_or_default();
        if let Some(peer) = self.nodes.get_mut(&to) {
            peer.inbox.extend(held.into_iter().map(|message| (from, message)));
        }
    }

    /// Delivers messages held between `from` and `to` up to the first that `stop` names, or all.
    pub fn release_before(&mut self, from: NodeId, to: NodeId, stop: impl FnMut(&PeerMessage) -> bool) {
        let held = self.held_links.get_mut(&(from, to)).expect("the link is held");
        let count = held.iter().position(stop).unwrap_or(held.len());
        let released: Vec<_> = held.drain(..count).map(|message| (from, message)).collect();
        self.nodes.get_mut(&to).expect("the node runs").inbox.extend(released);
    }

    /// How many messages are held between `from` and `to` that `predicate` names.
    pub fn count_held(&self, from: NodeId, to: NodeId, predicate: impl Fn(&PeerMessage) -> bool) -> usize {
        self.held_links
            .get(&(from, to))
            .map_or(0, |held| held.iter().filter(|message| predicate(message)).count())
    }

    /// A node's process dies; the others are not told. Everything unsynced survives.
    pub fn kill(&mut self, node: NodeId) {
        let dead = self.nodes.remove(&node).expect("the node runs");
        self.tasks.extend(self.time.take_tasks());
        self.tasks.retain(|(owner, _)| *owner != node);
        dead.disk.kill();
        self.down.insert(node, dead.disk);
    }

    /// The disk of a node that is down.
    pub fn stopped_disk(&self, node: NodeId) -> &MemDisk {
        &self.down[&node]
    }

    /// A node that is down gets an empty disk.
    pub fn wipe(&mut self, node: NodeId) {
        self.down.insert(node, MemDisk::new()).expect("the node was killed");
    }

    /// A node that was killed starts again on its disk.
    pub fn restart(&mut self, node: NodeId) {
        let disk = self.down.remove(&node).expect("the node was killed");
        let ids = self.initial_members.clone();
        self.restart_count += 1;
        // Drawn at random outside: far from every other.
        let incarnation = self.restart_count << 32;
        let started = start_node(node, &ids, &self.time, &self.options, incarnation, disk);
        started.broker.start();
        self.nodes.insert(node, started);
    }

    /// The error with which a node that was killed fails to start.
    pub fn start_error(&self, node: NodeId) -> ReplicaError {
        let disk = self.down[&node].clone();
        let started = try_start_node(node, &self.initial_members, &self.time, &self.options, 1, disk);
        started.err().expect("the node fails to start")
    }

    /// Restarts a node, running or not, with this release or as a stand-in for release 0.1.
    pub fn restart_with(&mut self, node: NodeId, max_level: Level) {
        if self.nodes.contains_key(&node) {
            self.kill(node);
        }
        self.options.old_nodes.retain(|old| *old != node);
        self.options.old_nodes.extend((max_level == Level::V1).then_some(node));
        self.restart(node);
    }

    /// Starts `count` nodes of this release in a cluster at level 1.
    pub fn start_at_level_1(count: i32, options: &Options) -> TestCluster {
        let old_nodes = (1..=count).map(NodeId).collect();
        let mut cluster = TestCluster::start(count, &Options { old_nodes, ..options.clone() });
        for node in (1..=count).map(NodeId) {
            cluster.restart_with(node, Level::LATEST);
            cluster.wait_for("the upgraded node", |cluster| {
                cluster.node(node).broker.node().membership.has_caught_up()
            });
        }
        cluster
    }

    /// Asks node `at` to raise the cluster level to the latest one.
    pub fn raise_level(&mut self, at: NodeId) -> Result<(), chronik_broker::RaiseError> {
        let broker = self.node(at).broker.clone();
        let deadline_ms = self.now_ms() + 5_000;
        self.run(async move { broker.raise_level(Level::LATEST, false, deadline_ms).await })
    }

    /// A node that the cluster was bootstrapped without joins it.
    pub fn add_node(&mut self, node: NodeId) {
        self.down.insert(node, MemDisk::new());
        self.restart(node);
        self.wait_for("the new node to apply its own registration", |cluster| {
            cluster.node(node).broker.node().image().brokers.contains_key(&node)
        });
    }

    /// Has the controller do something, by way of node `at`.
    pub fn call_controller(
        &mut self,
        at: NodeId,
        action: chronik_metadata::Action,
    ) -> chronik_metadata::ReplyBody {
        let broker = self.node(at).broker.clone();
        let deadline_ms = self.now_ms() + 5_000;
        self.run(async move { broker.call_controller(action, deadline_ms).await.expect("a controller").body })
    }

    /// Whether a node is frozen.
    pub fn is_frozen(&self, node: NodeId) -> bool {
        self.frozen.contains(&node)
    }

    /// Runs until `future` is ready, as long as the node asked is not frozen.
    pub fn run_unless_frozen<T>(&mut self, node: NodeId, future: impl Future<Output = T>) -> Option<T> {
        if self.is_frozen(node) { None } else { Some(self.run(future)) }
    }

    /// Everything that can happen now, then a step of time.
    fn step(&mut self) {
        while self.run_pass() {}
        self.time.now_ms.set(self.now_ms() + STEP_MS);
        let now_ms = self.now_ms();
        if now_ms >= self.ticked_at_ms + TICK_MS {
            self.ticked_at_ms = now_ms;
            for node in self.active_nodes() {
                self.nodes[&node].host.borrow_mut().on_tick(now_ms);
            }
        }
        if now_ms >= self.last_heartbeat_ms + HEARTBEAT_MS {
            self.last_heartbeat_ms = now_ms;
            for node in self.active_nodes() {
                self.nodes[&node].broker.on_heartbeat(now_ms);
            }
        }
        while self.run_pass() {}
    }

    /// Polls every task, turns every host, delivers every message. Returns whether anything moved.
    fn run_pass(&mut self) -> bool {
        let mut progressed = self.poll_tasks();
        for id in self.active_nodes() {
            let now_ms = self.now_ms();
            let Some(node) = self.nodes.get_mut(&id) else { continue };
            let inbox = std::mem::take(&mut node.inbox);
            progressed |= !inbox.is_empty();
            for (from, message) in inbox {
                match message {
                    PeerMessage::Replica(key, message) => {
                        node.host.borrow_mut().on_message(from, key, message)
                    }
                    PeerMessage::Node(message) => node.broker.on_node_message(from, message),
                }
            }
            let mut out = Vec::new();
            if node.host.borrow().is_dirty() {
                let turn = node.host.borrow_mut().turn(now_ms);
                out.extend(turn.messages.into_iter().map(|(to, key, m)| (to, PeerMessage::Replica(key, m))));
                node.broker.announce_leader_changes();
                progressed = true;
            }
            let messages = node.broker.node().rpc.take_messages();
            out.extend(messages.into_iter().map(|(to, message)| (to, PeerMessage::Node(message))));
            progressed |= !out.is_empty();
            for (to, message) in out {
                if self.cut_links.contains(&(id, to)) {
                    continue;
                }
                // Through the codec, as on a wire.
                let bytes = Bytes::from(message.encode().concat());
                let message = PeerMessage::decode(bytes).expect("own messages decode");
                if let Some(held) = self.held_links.get_mut(&(id, to)) {
                    held.push_back(message);
                } else if let Some(peer) = self.nodes.get_mut(&to) {
                    peer.inbox.push_back((id, message));
                }
            }
        }
        progressed
    }

    fn poll_tasks(&mut self) -> bool {
        let mut progressed = false;
        let mut context = Context::from_waker(Waker::noop());
        let frozen = self.frozen.clone();
        self.tasks.extend(self.time.take_tasks());
        self.tasks.retain_mut(|(node, task)| {
            if frozen.contains(node) {
                return true;
            }
            let done = task.as_mut().poll(&mut context).is_ready();
            progressed |= done;
            !done
        });
        progressed || self.time.has_tasks()
    }

    fn active_nodes(&self) -> Vec<NodeId> {
        self.nodes.keys().copied().filter(|node| !self.frozen.contains(node)).collect()
    }
}

/// A new connection of a client.
pub fn connection(pinned: bool) -> Connection {
    Connection::new(1, SocketAddr::from(([127, 0, 0, 1], 1)), pinned)
}

impl TestNode {
    /// Partition answers this node served as follower.
    pub fn served_as_follower(&self) -> u64 {
        self.counters.fetches_served_as_follower.load(Ordering::Relaxed)
    }

    /// Partition answers this node served as leader.
    pub fn served_as_leader(&self) -> u64 {
        self.counters.fetches_served_as_leader.load(Ordering::Relaxed)
    }

    /// Everything this node's broker has counted, by name.
    pub fn counter_values(&self) -> BTreeMap<String, u64> {
        let mut values = BTreeMap::new();
        self.counters.snapshot(&mut values);
        values
    }

    /// Votes this node refused because its disk is none of the cluster's.
    pub fn votes_rejected(&self) -> u64 {
        self.replica_counters.to_map()["votes_refused_unknown_directory"]
    }

    /// Rounds of the read gate this node has started.
    pub fn gate_rounds(&self) -> u64 {
        self.replica_counters.to_map()["read_gate_rounds"]
    }
}

fn start_node(
    id: NodeId,
    initial_members: &[NodeId],
    time: &Rc<SteppedTime>,
    options: &Options,
    incarnation: u64,
    disk: MemDisk,
) -> TestNode {
    try_start_node(id, initial_members, time, options, incarnation, disk).expect("metadata replica opens")
}

fn try_start_node(
    id: NodeId,
    initial_members: &[NodeId],
    time: &Rc<SteppedTime>,
    options: &Options,
    incarnation: u64,
    disk: MemDisk,
) -> Result<TestNode, ReplicaError> {
    let replica_counters = Arc::new(ReplicaCounters::default());
    let counters = Arc::new(BrokerCounters::default());
    let mut host_config = HostConfig::for_test(id);
    host_config.incarnation = incarnation;
    if options.gate_off {
        host_config.faults.gate = GateMode::Off;
    }
    let gate_cap_ms = host_config.gate_cap_ms;
    let host = Host::new(host_config, Arc::new(disk.clone()), Arc::clone(&replica_counters), Arc::new(|| ()));
    let host = Rc::new(RefCell::new(host));
    let config = BrokerConfig {
        broker_config: options.config.clone(),
        fetch_from_followers: !options.followers_reject_fetches,
        interceptions: Arc::clone(&options.interceptions),
        timeline: Some(Arc::default()),
        max_level: if options.old_nodes.contains(&id) { Level::V1 } else { Level::LATEST },
        ..broker_config(id, initial_members, incarnation, gate_cap_ms)
    };
    let node = NodeState::new(config, Arc::clone(&counters), Arc::new(|| ()));
    let broker = Broker::new(node, 0, time.runtime(id), Hosts::single(Rc::clone(&host)))?;
    Ok(TestNode { id, broker, host, replica_counters, counters, disk, inbox: VecDeque::new() })
}

/// Runs a scenario as it is and then with a bug planted, when it must fail.
#[cfg(feature = "mutants")]
pub fn assert_mutant_killed(mutant: chronik_mutants::Mutant, scenario: fn()) {
    scenario();
    let injected = chronik_mutants::inject(mutant);
    let outcome = std::panic::catch_unwind(scenario);
    drop(injected);
    assert!(outcome.is_err(), "{} survives", mutant.name());
}
