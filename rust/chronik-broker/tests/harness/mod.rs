//! A cluster of brokers that runs in one thread, without sockets or real clocks.
//!
//! Requests enter a broker as encoded frames, and the harness moves the messages between nodes, so a test can
//! drop or delay them. Simulated time advances only when no node can make progress. Every run is therefore
//! deterministic, and no result depends on the speed of the machine.

#![allow(dead_code, unreachable_pub, reason = "each test file uses a part of the harness")]

pub mod client;
mod requests;
mod shard;

pub(crate) use requests::each_request;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::Future;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use chronik_broker::testing::{SteppedTask, SteppedTime, broker_config};
use chronik_broker::{
    Broker, BrokerConfig, BrokerCounters, CloseReason, Connection, Hosts, Interceptions, NodeState,
    PeerMessage, ShardSender,
};
use chronik_log::MemDisk;
use chronik_replica::{GateMode, Host, HostConfig, ReplicaCounters, ReplicaError};
use chronik_wire::api::Request;
use chronik_wire::header::{decode_response, request_frame};
use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, PartitionIndex, PartitionKey};

use self::shard::{ShardTasks, TestShard};

const TICK_MS: u64 = 10;
const STEP_MS: u64 = 5;
const HEARTBEAT_MS: u64 = 50;
const EMBEDDED_HEARTBEAT_MS: u64 = 40;
/// The simulated time after which a wait fails the test.
const WAIT_TIMEOUT_MS: u64 = 60_000;

/// A running node, with access to its counters and disk, and to the broker and replicas of its first shard.
pub struct TestNode {
    pub id: NodeId,
    pub broker: Rc<Broker>,
    pub host: Rc<RefCell<Host>>,
    pub replica_counters: Arc<ReplicaCounters>,
    pub counters: Arc<BrokerCounters>,
    pub disk: MemDisk,
    shards: Vec<TestShard>,
    inbox: VecDeque<(NodeId, PeerMessage)>,
}

/// The settings in which a test cluster differs from the default.
#[derive(Default, Clone)]
pub struct Options {
    /// Disables the read gate, so that a test can show that it detects stale reads.
    pub gate_off: bool,
    /// Makes every read use a ReadIndex round.
    pub rounds_only: bool,
    /// The Kafka broker configuration of every node.
    pub config: BTreeMap<String, String>,
    /// Whether only leaders serve fetches.
    pub followers_reject_fetches: bool,
    /// The interception rules, which all nodes share.
    pub interceptions: Arc<Interceptions>,
    /// The nodes that emulate the previous release by supporting only its cluster level.
    pub old_nodes: BTreeSet<NodeId>,
    /// Uses the election and peer timeouts of a server, which allow distant nodes.
    pub server_timeouts: bool,
    /// Uses the peer heartbeat and timeout of an embedded cluster, in addition to its Raft timers.
    pub embedded_timeouts: bool,
    /// Uses durability `os`.
    pub never_syncs: bool,
    /// Syncs in jobs that follow a turn, as a server does.
    pub defers_syncs: bool,
    /// The number of shards of a node in addition to its first. The last one serves all clients.
    pub other_shards: usize,
}

/// A cluster of nodes 1 to n, in racks `rack-1` to `rack-n`.
pub struct TestCluster {
    pub nodes: BTreeMap<NodeId, TestNode>,
    /// The nodes that the cluster is bootstrapped with.
    initial_members: Vec<NodeId>,
    time: Rc<SteppedTime>,
    tasks: Vec<(NodeId, SteppedTask)>,
    cut_links: BTreeSet<(NodeId, NodeId)>,
    /// The Raft groups whose messages are dropped on all links.
    cut_groups: BTreeSet<PartitionKey>,
    /// The replicas that neither send nor receive messages.
    cut_replicas: BTreeSet<(PartitionKey, NodeId)>,
    frozen: BTreeSet<NodeId>,
    /// The links on which delivery is paused, with their in-flight messages.
    held_links: BTreeMap<(NodeId, NodeId), VecDeque<PeerMessage>>,
    /// The round trip time between any two nodes, in milliseconds.
    pub round_trip_ms: u64,
    /// The only link that has this round trip time. By default, all links have it.
    pub slow_link: Option<[NodeId; 2]>,
    /// The messages that are delayed by that time, each with its arrival time, sender and receiver.
    in_transit: VecDeque<(u64, NodeId, NodeId, PeerMessage)>,
    /// The number and the total size of the messages that replicas and the read gate have sent.
    pub replica_traffic: (usize, usize),
    /// The number of messages that nodes have sent to each other.
    pub peer_messages: u64,
    /// Nodes that are down, with their disks.
    down: BTreeMap<NodeId, MemDisk>,
    pub options: Options,
    restart_count: u64,
    ticked_at_ms: u64,
    last_heartbeat_ms: u64,
}

impl TestCluster {
    /// Starts `count` nodes and waits until the metadata image of each one lists them all.
    pub fn start(count: i32, options: &Options) -> TestCluster {
        let mut cluster = TestCluster::start_without_waiting(count, options, &[]);
        let node_count = cluster.nodes.len();
        cluster.wait_for("every node to know all nodes", |cluster| {
            cluster.nodes.values().all(|node| node.broker.node().image().brokers.len() == node_count)
        });
        cluster
    }

    /// Starts a cluster of `count` nodes without waiting for the bootstrap. The `absent` nodes stay down,
    /// with empty disks.
    pub fn start_without_waiting(count: i32, options: &Options, absent: &[NodeId]) -> TestCluster {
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
            cut_groups: BTreeSet::new(),
            cut_replicas: BTreeSet::new(),
            frozen: BTreeSet::new(),
            held_links: BTreeMap::new(),
            round_trip_ms: 0,
            slow_link: None,
            in_transit: VecDeque::new(),
            replica_traffic: (0, 0),
            peer_messages: 0,
            down: absent.iter().map(|id| (*id, MemDisk::new())).collect(),
            options: options.clone(),
            restart_count: 0,
            ticked_at_ms: 0,
            last_heartbeat_ms: 0,
        };
        cluster.nodes.values().for_each(TestNode::start);
        cluster
    }

    /// Returns the simulated time since the start, in milliseconds.
    pub fn now_ms(&self) -> u64 {
        self.time.now_ms()
    }

    /// Makes each blocking task that starts from now on, such as opening a log, take `ms` of simulated time.
    pub fn slow_down_disks(&self, ms: u64) {
        self.time.blocking_ms.set(ms);
    }

    /// Makes the wall clock of a node wrong by `offset_ms`.
    pub fn set_clock_offset(&self, node: NodeId, offset_ms: i64) {
        self.time.wall_offsets_ms.borrow_mut().insert(node, offset_ms);
    }

    /// Replaces the broker configuration of the nodes that start from now on.
    pub fn set_config(&mut self, config: &[(&str, &str)]) {
        self.options.config =
            config.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    }

    pub fn node(&self, id: NodeId) -> &TestNode {
        &self.nodes[&id]
    }

    /// Runs the cluster until `condition` holds. After [`WAIT_TIMEOUT_MS`], panics with a message that names
    /// `what`.
    pub fn wait_for(&mut self, what: &str, mut condition: impl FnMut(&TestCluster) -> bool) {
        let deadline_ms = self.now_ms() + WAIT_TIMEOUT_MS;
        while !condition(self) {
            assert!(self.now_ms() < deadline_ms, "timed out waiting for {what}");
            self.step();
        }
    }

    /// Runs the cluster until `future` is ready, and returns its output. Panics after [`WAIT_TIMEOUT_MS`].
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

    /// Runs the cluster until `future` is ready, or for `ms` of simulated time. Returns its output if it is ready.
    pub fn run_for_ms<T>(&mut self, ms: u64, mut future: Pin<&mut impl Future<Output = T>>) -> Option<T> {
        let (time, until_ms) = (Rc::clone(&self.time), self.now_ms() + ms);
        self.run(std::future::poll_fn(|context| match future.as_mut().poll(context) {
            Poll::Pending if time.now_ms() >= until_ms => Poll::Ready(None),
            poll => poll.map(Some),
        }))
    }

    /// Runs the cluster until all `futures` are ready, polling them concurrently. Returns their outputs in
    /// order.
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

    /// Runs the cluster for `ms` of simulated time.
    pub fn advance_ms(&mut self, ms: u64) {
        let until_ms = self.now_ms() + ms;
        while self.now_ms() < until_ms {
            self.step();
        }
    }

    /// Moves the clock forward by `ms` without the ticks in between, and then runs one step.
    pub fn skip_ms(&mut self, ms: u64) {
        self.time.advance_ms(ms);
        self.step();
    }

    /// Returns a future that sends a request on a new connection, to the node's pinned address if `pinned` is
    /// set.
    ///
    /// The broker receives the request when the future is first polled, for example by
    /// [`TestCluster::apply`].
    pub fn start_request<R: Request>(
        &self,
        node: NodeId,
        pinned: bool,
        version: i16,
        request: &R,
    ) -> impl Future<Output = Result<Option<R::Response>, CloseReason>> + use<R> {
        self.start_request_on(&new_connection(pinned), node, version, request)
    }

    /// Like [`TestCluster::start_request`], but on an existing connection.
    pub fn start_request_on<R: Request>(
        &self,
        connection: &Connection,
        node: NodeId,
        version: i16,
        request: &R,
    ) -> impl Future<Output = Result<Option<R::Response>, CloseReason>> + use<R> {
        let chunks = request_frame(version, 7, Some("test"), request).expect("request encodes");
        let frame = Bytes::from(chunks.concat()).slice(4..);
        let shard = self.node(node).shards.last().expect("a node has a shard");
        let (broker, connection) = (Rc::clone(&shard.broker), connection.clone());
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

    /// Sends a request on a new connection and runs the cluster until the response arrives.
    pub fn call<R: Request>(&mut self, node: NodeId, version: i16, request: &R) -> R::Response {
        let pending = self.start_request(node, false, version, request);
        self.run(pending).expect("the connection stays open").expect("a response")
    }

    /// Polls `future` and runs one pass, in which each woken task is polled once. The clock stands still.
    pub fn run_one_pass<T>(&mut self, future: Pin<&mut impl Future<Output = T>>) -> Poll<T> {
        let poll = future.poll(&mut Context::from_waker(Waker::noop()));
        self.run_pass();
        poll
    }

    /// Like [`TestCluster::call`], but the clock stands still. Also runs the work that follows the response.
    pub fn call_without_time<R: Request>(&mut self, node: NodeId, version: i16, request: &R) -> R::Response {
        let mut pending = pin!(self.start_request(node, false, version, request));
        let mut was_busy = true;
        loop {
            let poll = pending.as_mut().poll(&mut Context::from_waker(Waker::noop()));
            let is_busy = self.run_pass();
            if let Poll::Ready(response) = poll {
                while self.run_pass() {}
                return response.expect("the connection stays open").expect("a response");
            }
            assert!(was_busy || is_busy, "the request waits for a timer");
            was_busy = is_busy;
        }
    }

    /// Returns how often the running nodes have passed work to another shard, a disk thread or a blocking thread.
    pub fn handoffs(&self) -> u64 {
        let shards = self.nodes.values().flat_map(|node| &node.shards);
        shards.map(|shard| shard.handoffs.get()).sum::<u64>() + self.time.blocking_calls.get()
    }

    /// Returns how often the nodes have let other threads run first.
    pub fn cpu_yields(&self) -> u64 {
        self.time.cpu_yields.get()
    }

    /// Returns the leader of a partition according to node 1.
    pub fn leader(&self, key: PartitionKey) -> Option<NodeId> {
        self.node(NodeId(1))
            .broker
            .node()
            .with_cluster_view(|view| view.live_leader(key))
            .map(|(leader, _)| leader)
    }

    /// Returns the key of a partition, using the metadata image of node 1.
    pub fn partition_key(&self, topic: &str, partition: i32) -> PartitionKey {
        let image = self.node(NodeId(1)).broker.node().image();
        PartitionKey::new(image.topic(topic).expect("topic exists").id, PartitionIndex(partition))
    }

    /// Drops all further messages from `from` to `to`. The opposite direction is not affected.
    pub fn cut_link(&mut self, from: NodeId, to: NodeId) {
        self.cut_links.insert((from, to));
    }

    /// Raises the round trip of one link in small steps. After a sudden delay, the link would be silent, and its
    /// leaders would move to another node.
    pub fn slow_link_gradually(&mut self, link: [NodeId; 2], round_trip_ms: u64) {
        self.slow_link = Some(link);
        for step_ms in (20..=round_trip_ms).step_by(20) {
            self.round_trip_ms = step_ms;
            self.advance_ms(100);
        }
    }

    /// Cuts the links between a node and all other running nodes, in both directions.
    pub fn isolate(&mut self, node: NodeId) {
        for other in self.nodes.keys().copied().filter(|other| *other != node).collect::<Vec<_>>() {
            self.cut_link(node, other);
            self.cut_link(other, node);
        }
    }

    /// Drops all further messages between the replicas of one Raft group. Other groups are not affected.
    pub fn cut_raft_group(&mut self, key: PartitionKey) {
        self.cut_groups.insert(key);
    }

    /// Drops all further messages from and to one replica of a Raft group.
    pub fn cut_raft_group_at(&mut self, key: PartitionKey, node: NodeId) {
        self.cut_replicas.insert((key, node));
    }

    /// Restores all links and groups that were cut.
    pub fn heal_links(&mut self) {
        self.cut_links.clear();
        self.cut_groups.clear();
        self.cut_replicas.clear();
    }

    /// Pauses a node until [`TestCluster::thaw`] is called. Messages to it are queued.
    pub fn freeze(&mut self, node: NodeId) {
        self.frozen.insert(node);
    }

    pub fn thaw(&mut self, node: NodeId) {
        self.frozen.remove(&node);
        let now_ms = self.now_ms();
        self.node(node).broker.node().with_cluster_view(|view| view.reset_contact_times(now_ms));
    }

    /// Keeps all further messages from `from` to `to` in flight until [`TestCluster::release_link`] is
    /// called.
    pub fn hold_link(&mut self, from: NodeId, to: NodeId) {
        self.held_links.entry((from, to)).or_default();
    }

    /// Delivers the held messages and stops holding the link. If `to` has restarted meanwhile, its new
    /// incarnation receives them.
    pub fn release_link(&mut self, from: NodeId, to: NodeId) {
        let held = self.held_links.remove(&(from, to)).unwrap_or_default();
        if let Some(peer) = self.nodes.get_mut(&to) {
            peer.inbox.extend(held.into_iter().map(|message| (from, message)));
        }
    }

    /// Delivers the messages held from `from` to `to` that precede the first one that matches `stop`, or all
    /// of them if none matches. The link stays held.
    pub fn release_messages_before(
        &mut self,
        from: NodeId,
        to: NodeId,
        stop: impl FnMut(&PeerMessage) -> bool,
    ) {
        let held = self.held_links.get_mut(&(from, to)).expect("the link is held");
        let count = held.iter().position(stop).unwrap_or(held.len());
        let released: Vec<_> = held.drain(..count).map(|message| (from, message)).collect();
        self.nodes.get_mut(&to).expect("the node runs").inbox.extend(released);
    }

    /// Removes the messages held from `from` to `to` that match `predicate`, and returns them.
    pub fn take_held_messages(
        &mut self,
        from: NodeId,
        to: NodeId,
        predicate: impl Fn(&PeerMessage) -> bool,
    ) -> VecDeque<PeerMessage> {
        let held = self.held_links.get_mut(&(from, to)).expect("the link is held");
        let (taken, kept) = held.drain(..).partition(predicate);
        *held = kept;
        taken
    }

    /// Delivers messages to `to` as if they had just arrived from `from`.
    pub fn deliver(&mut self, from: NodeId, to: NodeId, messages: VecDeque<PeerMessage>) {
        let inbox = &mut self.nodes.get_mut(&to).expect("the node runs").inbox;
        inbox.extend(messages.into_iter().map(|message| (from, message)));
    }

    /// Returns the number of messages held from `from` to `to` that match `predicate`.
    pub fn count_held_messages(
        &self,
        from: NodeId,
        to: NodeId,
        predicate: impl Fn(&PeerMessage) -> bool,
    ) -> usize {
        self.held_links
            .get(&(from, to))
            .map_or(0, |held| held.iter().filter(|message| predicate(message)).count())
    }

    /// Kills a node's process without notifying the other nodes. Unsynced writes survive, as they would in
    /// the OS page cache.
    pub fn kill(&mut self, node: NodeId) {
        let dead = self.nodes.remove(&node).expect("the node runs");
        self.adopt_new_tasks();
        self.tasks.retain(|(owner, _)| *owner != node);
        dead.disk.simulate_process_kill();
        self.down.insert(node, dead.disk);
    }

    /// Returns the disk of a node that is down.
    pub fn stopped_disk(&self, node: NodeId) -> &MemDisk {
        &self.down[&node]
    }

    /// Replaces the disk of a node that is down with an empty one.
    pub fn wipe_disk(&mut self, node: NodeId) {
        self.down.insert(node, MemDisk::new()).expect("the node was killed");
    }

    /// Restarts a node that is down, on its current disk.
    pub fn restart(&mut self, node: NodeId) {
        self.try_restart(node).expect("the node starts");
    }

    /// Like `restart`, but the node stays down if its start fails.
    pub fn try_restart(&mut self, node: NodeId) -> Result<(), ReplicaError> {
        let disk = self.down.get(&node).expect("the node was killed").clone();
        let ids = self.initial_members.clone();
        self.restart_count += 1;
        // Real incarnations are random, so keep these far apart from each other too.
        let incarnation = self.restart_count << 32;
        let started = try_start_node(node, &ids, &self.time, &self.options, incarnation, disk)?;
        started.start();
        self.down.remove(&node);
        self.nodes.insert(node, started);
        Ok(())
    }

    /// Tries to start a node that is down, and returns the error. Panics if the node starts.
    pub fn expect_start_error(&self, node: NodeId) -> ReplicaError {
        let disk = self.down[&node].clone();
        let started = try_start_node(node, &self.initial_members, &self.time, &self.options, 1, disk);
        started.err().expect("the node fails to start")
    }

    /// Runs the start of a node that is down, which may fail, and leaves the node down.
    pub fn start_and_drop(&mut self, node: NodeId) {
        let disk = self.down[&node].clone();
        drop(try_start_node(node, &self.initial_members, &self.time, &self.options, 1, disk));
        self.adopt_new_tasks();
        self.tasks.retain(|(owner, _)| *owner != node);
    }

    /// Restarts a node, running or not, so that it supports levels up to `max_level`.
    pub fn restart_with_max_level(&mut self, node: NodeId, max_level: Level) {
        if self.nodes.contains_key(&node) {
            self.kill(node);
        }
        self.options.old_nodes.retain(|old| *old != node);
        self.options.old_nodes.extend((max_level == Level::OLDEST).then_some(node));
        self.restart(node);
    }

    /// Starts a cluster of the previous release and upgrades its `count` nodes one by one. They hold the level, unless
    /// `options` sets a delay.
    pub fn start_at_previous_level(count: i32, options: &Options) -> TestCluster {
        let mut options = Options { old_nodes: (1..=count).map(NodeId).collect(), ..options.clone() };
        options.config.entry("chronik.level.rise.delay.ms".to_owned()).or_insert_with(|| "-1".to_owned());
        let mut cluster = TestCluster::start(count, &options);
        for node in (1..=count).map(NodeId) {
            cluster.restart_with_max_level(node, Level::LATEST);
            cluster.wait_for("the upgraded node", |cluster| {
                cluster.node(node).broker.node().membership.has_caught_up()
            });
        }
        cluster
    }

    /// Raises the cluster level to the latest one, through node `at`.
    pub fn raise_level_to_latest(&mut self, at: NodeId) -> Result<(), chronik_broker::RaiseError> {
        let broker = self.node(at).broker.clone();
        let deadline_ms = self.now_ms() + 5_000;
        self.run(async move { broker.raise_cluster_level(Level::LATEST, false, deadline_ms).await })
    }

    /// Starts a node that is not an initial member, and waits until its own metadata image has its
    /// registration.
    pub fn add_node(&mut self, node: NodeId) {
        self.down.insert(node, MemDisk::new());
        self.restart(node);
        self.wait_for("the new node to apply its own registration", |cluster| {
            cluster.node(node).broker.node().image().brokers.contains_key(&node)
        });
    }

    /// Sends an action to the controller through node `at`, and returns the reply.
    pub fn call_controller(
        &mut self,
        at: NodeId,
        action: chronik_metadata::Action,
    ) -> chronik_metadata::ReplyBody {
        let broker = self.node(at).broker.clone();
        let deadline_ms = self.now_ms() + 5_000;
        self.run(async move { broker.call_controller(action, deadline_ms).await.expect("a controller").body })
    }

    pub fn is_frozen(&self, node: NodeId) -> bool {
        self.frozen.contains(&node)
    }

    /// Runs the cluster until `future` is ready, or returns `None` immediately if `node` is frozen.
    pub fn run_unless_frozen<T>(&mut self, node: NodeId, future: impl Future<Output = T>) -> Option<T> {
        if self.is_frozen(node) { None } else { Some(self.run(future)) }
    }

    /// Runs all pending work, advances the clock by [`STEP_MS`], fires the ticks and heartbeats that are due,
    /// and runs the resulting work.
    fn step(&mut self) {
        while self.run_pass() {}
        self.time.advance_ms(STEP_MS);
        let now_ms = self.now_ms();
        if now_ms >= self.ticked_at_ms + TICK_MS {
            self.ticked_at_ms = now_ms;
            for node in self.unfrozen_nodes() {
                for shard in &self.nodes[&node].shards {
                    shard.broker.hosts().own_host().borrow_mut().on_tick(now_ms);
                }
            }
        }
        let heartbeat_ms = if self.options.embedded_timeouts { EMBEDDED_HEARTBEAT_MS } else { HEARTBEAT_MS };
        if now_ms >= self.last_heartbeat_ms + heartbeat_ms {
            self.last_heartbeat_ms = now_ms;
            for node in self.unfrozen_nodes() {
                self.nodes[&node].broker.on_heartbeat_interval(now_ms);
            }
        }
        while self.run_pass() {}
    }

    /// Polls the woken tasks, then delivers each node's incoming messages, runs a turn of its shards and routes its
    /// outgoing messages. Frozen nodes are skipped. Returns whether anything made progress.
    fn run_pass(&mut self) -> bool {
        let mut progressed = self.poll_tasks();
        while self.in_transit.front().is_some_and(|(arrival_ms, ..)| *arrival_ms <= self.now_ms()) {
            let (_, from, to, message) = self.in_transit.pop_front().expect("there is a first one");
            self.nodes
                .get_mut(&to)
                .into_iter()
                .for_each(|peer| peer.inbox.push_back((from, message.clone())));
        }
        for id in self.unfrozen_nodes() {
            let now_ms = self.now_ms();
            let Some(node) = self.nodes.get_mut(&id) else { continue };
            let inbox = std::mem::take(&mut node.inbox);
            progressed |= !inbox.is_empty();
            for (from, message) in inbox {
                match message {
                    PeerMessage::Replica(key, message) => {
                        let shard = &node.shards[Hosts::shard_of(key, node.shards.len())];
                        shard.broker.hosts().own_host().borrow_mut().on_message(from, key, message)
                    }
                    PeerMessage::Node(message) => node.broker.on_node_message(from, message),
                }
            }
            let mut out = Vec::new();
            for shard in &node.shards {
                progressed |= shard.run_turn(now_ms, &mut out);
            }
            let messages = node.broker.node().rpc.take_outgoing_messages();
            out.extend(messages.into_iter().map(|(to, message)| (to, PeerMessage::Node(message))));
            progressed |= !out.is_empty();
            self.peer_messages += out.len() as u64;
            for (to, message) in out {
                let is_cut = |key| {
                    self.cut_groups.contains(&key)
                        || [id, to].iter().any(|end| self.cut_replicas.contains(&(key, *end)))
                };
                if self.cut_links.contains(&(id, to))
                    || matches!(&message, PeerMessage::Replica(key, _) if is_cut(*key))
                {
                    continue;
                }
                // Encode and decode each message, as a real link would.
                let bytes = Bytes::from(message.encode().concat());
                if matches!(message, PeerMessage::Replica(..)) {
                    self.replica_traffic = (self.replica_traffic.0 + 1, self.replica_traffic.1 + bytes.len());
                }
                let message = PeerMessage::decode(bytes).expect("own messages decode");
                if let Some(held) = self.held_links.get_mut(&(id, to)) {
                    held.push_back(message);
                } else if self.round_trip_ms > 0
                    && self.slow_link.is_none_or(|link| link == [id, to] || link == [to, id])
                {
                    self.in_transit.push_back((now_ms + self.round_trip_ms / 2, id, to, message));
                } else if let Some(peer) = self.nodes.get_mut(&to) {
                    peer.inbox.push_back((id, message));
                }
            }
        }
        progressed
    }

    fn poll_tasks(&mut self) -> bool {
        let mut progressed = false;
        let frozen = self.frozen.clone();
        self.adopt_new_tasks();
        self.tasks.retain_mut(|(node, task)| {
            if frozen.contains(node) {
                return true;
            }
            let done = task.poll_if_woken();
            progressed |= done;
            !done
        });
        progressed || self.time.has_tasks()
    }

    fn adopt_new_tasks(&mut self) {
        self.tasks
            .extend(self.time.take_tasks().into_iter().map(|(node, task)| (node, SteppedTask::new(task))));
    }

    fn unfrozen_nodes(&self) -> Vec<NodeId> {
        self.nodes.keys().copied().filter(|node| !self.frozen.contains(node)).collect()
    }
}

/// Returns a new client connection. With `pinned`, it is to the pinned address, where a node presents itself
/// as the only broker.
pub fn new_connection(pinned: bool) -> Connection {
    Connection::new(1, SocketAddr::from(([127, 0, 0, 1], 1)), pinned)
}

impl TestNode {
    fn start(&self) {
        self.shards.iter().for_each(|shard| shard.broker.start());
    }

    /// Returns the number of partition responses to Fetch that this node has served successfully as a
    /// follower.
    pub fn fetches_served_as_follower(&self) -> u64 {
        self.counters.fetches_served_as_follower.load(Ordering::Relaxed)
    }

    /// Returns the number of partition responses to Fetch that this node has served successfully as the
    /// leader.
    pub fn fetches_served_as_leader(&self) -> u64 {
        self.counters.fetches_served_as_leader.load(Ordering::Relaxed)
    }

    /// Returns the values of all broker counters of this node, by name.
    pub fn counter_values(&self) -> BTreeMap<String, u64> {
        let mut values = BTreeMap::new();
        self.counters.snapshot(&mut values);
        values
    }

    /// Returns the number of requests to vote or campaign that this node has dropped because its disk is not
    /// admitted.
    pub fn votes_rejected(&self) -> u64 {
        self.replica_counters.to_map()["votes_refused_unknown_directory"]
    }

    /// Returns the number of ReadIndex rounds that this node's read gates have started.
    pub fn read_index_rounds(&self) -> u64 {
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

/// Rewrites the identity of a stopped node's disk in the form of release 0.1, which has no levels.
pub fn store_level_1(disk: &MemDisk) {
    use chronik_log::Disk;
    let file = disk.open("node", "identity").expect("an identity");
    let length = file.len() as usize - 4096;
    let record =
        [b"CHRIDEN1", &file.read_at(16, length - 16, length - 16).expect("read")[..], &[0; 8]].concat();
    for start in [0, 4096] {
        file.write_at(start, &record).expect("written");
    }
    file.sync().expect("synced");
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
    } else if options.rounds_only {
        host_config.faults.gate = GateMode::RoundsOnly;
    }
    if options.server_timeouts {
        (host_config.election_ticks, host_config.heartbeat_ticks) = (50, 10);
        host_config.peer_timeout_ms = 600;
    }
    if options.never_syncs {
        host_config.sync = chronik_replica::SyncMode::Never;
    } else if options.defers_syncs {
        host_config.sync = chronik_replica::SyncMode::Deferred;
    }
    let (gate_cap_ms, peer_timeout_ms) = (host_config.gate_cap_ms, host_config.peer_timeout_ms);
    let mut config = BrokerConfig {
        shards: 1 + options.other_shards,
        broker_config: options.config.clone(),
        fetch_from_followers: !options.followers_reject_fetches,
        interceptions: Arc::clone(&options.interceptions),
        timeline: Some(Arc::default()),
        max_level: if options.old_nodes.contains(&id) { Level::OLDEST } else { Level::LATEST },
        ..broker_config(id, initial_members, incarnation, gate_cap_ms)
    };
    if options.server_timeouts || options.embedded_timeouts {
        config.peer_timeout_ms = peer_timeout_ms;
    }
    let node = NodeState::new(config, Arc::clone(&counters), Arc::new(|| ()));
    let queues: Vec<Arc<ShardTasks>> = (0..node.config.shards).map(|_| Arc::default()).collect();
    let mut shards = Vec::new();
    for (index, tasks) in queues.iter().cloned().enumerate() {
        let counters = Arc::clone(&replica_counters);
        let host = Host::new(host_config.clone(), Arc::new(disk.clone()), counters, Arc::new(|| ()));
        let senders = queues.iter().map(|queue| Arc::clone(queue) as Arc<dyn ShardSender>).collect();
        let hosts = Hosts::sharded(Rc::new(RefCell::new(host)), index, senders);
        let broker = Broker::new(Arc::clone(&node), index, time.runtime(id), hosts)?;
        shards.push(TestShard { broker, tasks, handoffs: Default::default() });
    }
    let broker = Rc::clone(&shards[0].broker);
    let host = Rc::clone(broker.hosts().own_host());
    Ok(TestNode { id, broker, host, replica_counters, counters, disk, shards, inbox: VecDeque::new() })
}

/// Asserts that `scenario` passes normally and fails with `mutant` enabled.
#[cfg(feature = "mutants")]
pub fn assert_mutant_killed(mutant: chronik_mutants::Mutant, scenario: fn()) {
    scenario();
    let injected = chronik_mutants::inject(mutant);
    let outcome = std::panic::catch_unwind(scenario);
    drop(injected);
    assert!(outcome.is_err(), "{} survives", mutant.name());
}
