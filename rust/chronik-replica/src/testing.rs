//! A deterministic test harness: a [`World`] of hosts with in-memory disks, connected by a network that the
//! test controls.
//!
//! The harness never sleeps or reads a real clock. Simulated time advances with `tick`, and messages are
//! delivered by `settle`, which `tick` also calls. Every message is encoded and decoded on delivery, so tests
//! see exactly what the wire format carries. A simulated power failure can discard a disk's unsynced bytes.
//!
//! Nodes are numbered from 1. Methods without a partition argument work on the partition [`KEY`].
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use chronik_log::{LogConfig, MemDisk, UnsyncedPolicy};
use chronik_wire::batch::{BatchBuilder, BatchHeader, EndTransaction};
use chronik_wire::types::{NodeId, Offset, PartitionIndex, PartitionKey, TopicId};
use parking_lot::Mutex;

use crate::*;

pub const KEY: PartitionKey = PartitionKey::new(TopicId(77), PartitionIndex(0));
/// A deadline that no test reaches.
pub const NO_DEADLINE: u64 = u64::MAX / 2;
const TURNS_MAX: usize = 100_000;

pub fn key(partition: i32) -> PartitionKey {
    PartitionKey::new(TopicId(77), PartitionIndex(partition))
}

/// One simulated node. All state except `host` and its background work survives a restart.
pub struct Node {
    /// `None` while the node is down.
    pub host: Option<Host>,
    pub disk: MemDisk,
    pub config: HostConfig,
    pub counters: Arc<ReplicaCounters>,
    /// The partitions whose replicas are opened when the node starts.
    pub partitions: BTreeMap<PartitionKey, TopicSettings>,
    /// The node's member generation in each group that it joined later. Initial members have no entry.
    pub generations: BTreeMap<PartitionKey, u32>,
    /// The target membership of each group, which is set again when the replica is reopened.
    pub targets: BTreeMap<PartitionKey, Vec<TargetMember>>,
    /// While set, the node gets no ticks, turns or background work, and messages to it are lost.
    pub frozen: bool,
    /// Whether the node's votes and acknowledgements count toward a quorum. Applied when the node starts.
    pub voter_status: VoterStatus,
    /// While set, the node's sync jobs do not run.
    pub hold_syncs: bool,
    sync_job: Option<SyncJob>,
    /// While set, long log tasks (compactions, index files and checks) do not run.
    pub hold_compactions: bool,
    /// While set, short log tasks (snapshots and segment removals) do not run.
    pub hold_snapshots: bool,
    log_tasks: BTreeMap<LogTaskKind, LogTask>,
    /// The leader changes that the host has reported, latest per partition.
    leader_changes: BTreeMap<PartitionKey, LeaderChange>,
}

/// A message in transit, with its sender, recipient and partition.
#[derive(Clone, Debug)]
pub struct Envelope {
    pub from: NodeId,
    pub to: NodeId,
    pub key: PartitionKey,
    pub message: ReplicaMessage,
}

/// What the network did with a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    Delivered,
    Lost,
    Held,
}

pub type MessageFilter = Box<dyn Fn(&Envelope) -> bool>;

/// A simulated cluster: its nodes, the network between them and the clock.
pub struct World {
    pub now_ms: u64,
    pub nodes: BTreeMap<NodeId, Node>,
    /// The links, as `(from, to)`, that drop every message.
    pub cuts: BTreeSet<(NodeId, NodeId)>,
    /// The messages that matched `hold`, in the order in which they were sent.
    pub held: Vec<Envelope>,
    /// Messages that match this filter go to `held` instead of being delivered.
    pub hold: Option<MessageFilter>,
    /// Nodes that handle messages but get no ticks, as if their timers had stalled.
    pub no_ticks: BTreeSet<NodeId>,
    /// Randomly delayed messages, each with its delivery time in milliseconds.
    delayed: Vec<(u64, Envelope)>,
    pub delay_percent: u64,
    pub drop_percent: u64,
    pub duplicate_percent: u64,
    pub log_config: Arc<LogConfig>,
    /// New groups have nodes 1 to `initial_members` as their initial voters.
    pub initial_members: usize,
    pub delivered: u64,
    /// If set, records each message that is delivered, held, or lost to a cut link or an unavailable node.
    /// Random drops are not recorded.
    pub journal: Option<Vec<(Delivery, Envelope)>>,
    random_state: u64,
    /// The announced leaders. Announcements reach all nodes immediately, even across cut links.
    announced: Arc<Mutex<BTreeMap<PartitionKey, LeaderChange>>>,
    /// The messages in transit.
    pub queue: VecDeque<Envelope>,
}

impl World {
    /// Starts nodes 1 to `count` with the timeouts of `HostConfig::for_test`.
    pub fn new(count: i32) -> World {
        World::with_config(count, |config| config)
    }

    pub fn with_config(count: i32, adjust: impl Fn(HostConfig) -> HostConfig) -> World {
        let mut nodes = BTreeMap::new();
        for node in (1..=count).map(NodeId) {
            let config = adjust(HostConfig::for_test(node));
            nodes.insert(
                node,
                Node {
                    host: None,
                    disk: MemDisk::new(),
                    config,
                    counters: Arc::new(ReplicaCounters::default()),
                    partitions: BTreeMap::new(),
                    generations: BTreeMap::new(),
                    targets: BTreeMap::new(),
                    frozen: false,
                    voter_status: VoterStatus::Voter,
                    hold_syncs: false,
                    sync_job: None,
                    hold_compactions: false,
                    hold_snapshots: false,
                    log_tasks: BTreeMap::new(),
                    leader_changes: BTreeMap::new(),
                },
            );
        }
        let mut world = World {
            now_ms: 1_000,
            nodes,
            cuts: BTreeSet::new(),
            held: Vec::new(),
            hold: None,
            no_ticks: BTreeSet::new(),
            delayed: Vec::new(),
            delay_percent: 0,
            drop_percent: 0,
            duplicate_percent: 0,
            log_config: Arc::new(LogConfig::default()),
            initial_members: count as usize,
            delivered: 0,
            journal: None,
            random_state: 0x1234_5678,
            announced: Arc::default(),
            queue: VecDeque::new(),
        };
        for node in world.node_ids() {
            world.start_node(node);
        }
        world
    }

    /// Returns a cluster of three nodes with one partition, led by node 1.
    pub fn with_leader() -> World {
        let mut world = World::new(3);
        world.create_on_all_nodes(KEY, TopicSettings::default());
        world.tick_until("node 1 leads", |world| world.established_leader(KEY) == Some(NodeId(1)));
        world
    }

    /// Makes every read use a ReadIndex round, also after restarts.
    pub fn with_rounds_only(mut self) -> World {
        for node in self.nodes.values_mut() {
            node.config.faults.gate = crate::GateMode::RoundsOnly;
            node.host.iter_mut().for_each(|host| host.set_gate_mode(crate::GateMode::RoundsOnly));
        }
        self
    }

    pub fn node_ids(&self) -> Vec<NodeId> {
        self.nodes.keys().copied().collect()
    }

    pub fn seed(&mut self, seed: u64) {
        self.random_state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    }

    pub fn random_below(&mut self, below: u64) -> u64 {
        self.random_state ^= self.random_state << 13;
        self.random_state ^= self.random_state >> 7;
        self.random_state ^= self.random_state << 17;
        (self.random_state >> 16) % below
    }

    pub fn node(&mut self, node: i32) -> &mut Node {
        self.nodes.get_mut(&NodeId(node)).unwrap()
    }

    pub fn host(&mut self, node: i32) -> &mut Host {
        self.node(node).host.as_mut().unwrap()
    }

    pub fn counters(&self, node: i32) -> &ReplicaCounters {
        &self.nodes[&NodeId(node)].counters
    }

    pub fn sum_counter(&self, counter: impl Fn(&ReplicaCounters) -> &Counter) -> u64 {
        self.nodes.values().map(|node| counter(&node.counters).get()).sum()
    }

    pub fn view(&self, node: i32) -> ReadView {
        self.nodes[&NodeId(node)].host.as_ref().unwrap().view(KEY).unwrap()
    }

    fn start_node(&mut self, id: NodeId) {
        let lost = self
            .announced
            .lock()
            .values()
            .map(|known| LeaderChange { leader: None, ..known.clone() })
            .collect();
        self.announce(id, lost);
        let (peers, announced) = (self.node_ids(), Arc::clone(&self.announced));
        let node = self.nodes.get_mut(&id).unwrap();
        node.config.incarnation = node.config.incarnation.wrapping_mul(31).wrapping_add(id.0 as u64 + 7);
        let mut host = Host::new(
            node.config.clone(),
            Arc::new(node.disk.clone()),
            Arc::clone(&node.counters),
            Arc::new(|| {}),
        );
        for peer in peers {
            host.status_board().live_nodes().set(peer, true);
        }
        host.set_announcements(Arc::new(move |key| {
            let LeaderChange { leader, epoch, isr, .. } = announced.lock().get(&key)?.clone();
            Some(AnnouncedLeader { leader: leader?, epoch, has_local_node_in_isr: isr.contains(&id) })
        }));
        host.on_tick(self.now_ms);
        host.set_voter_status(node.voter_status);
        node.host = Some(host);
        let partitions = node.partitions.clone();
        for (key, settings) in partitions {
            self.open_replica(id, key, settings);
        }
    }

    pub fn replica_spec(&self, key: PartitionKey, settings: TopicSettings) -> ReplicaSpec {
        let voters: Vec<NodeId> = self.node_ids().into_iter().take(self.initial_members).collect();
        let designated = voters[key.partition.0 as usize % voters.len()];
        let dir = format!("t-{}", key.partition.0);
        ReplicaSpec {
            key,
            voters,
            generation: 0,
            successor: None,
            voter_status: None,
            designated,
            dir,
            log: Arc::clone(&self.log_config),
            settings,
            state_machine: None,
        }
    }

    pub fn open_replica(&mut self, id: NodeId, key: PartitionKey, settings: TopicSettings) {
        let mut spec = self.replica_spec(key, settings.clone());
        let node = self.nodes.get_mut(&id).unwrap();
        node.partitions.insert(key, settings);
        if let Some(generation) = node.generations.get(&key) {
            spec.generation = *generation;
            spec.voter_status = Some(VoterStatus::Voter);
            spec.dir = format!("{}-{generation}", spec.dir);
        }
        let host = node.host.as_mut().unwrap();
        host.create_replica(spec).unwrap();
        if let Some(target) = node.targets.get(&key) {
            host.set_target_members(key, target.clone());
        }
    }

    // ---- membership

    /// Gives the node an empty replica as a new member with this generation, and deletes the previous
    /// replica. Does nothing if the node already has that generation.
    pub fn create_member(&mut self, node: i32, generation: u32) {
        if self.node(node).generations.get(&KEY) == Some(&generation) {
            return;
        }
        self.node(node).generations.insert(KEY, generation);
        if let Some(host) = &mut self.node(node).host {
            remove_replica_and_data(host);
            self.open_replica(NodeId(node), KEY, TopicSettings::default());
        } else {
            self.node(node).partitions.insert(KEY, TopicSettings::default());
        }
    }

    /// Sets the group's target voters, given as `(node, generation)`, on every node, and lets the cluster
    /// settle.
    pub fn set_target_voters(&mut self, members: &[(i32, u32)]) {
        for node in self.node_ids() {
            self.set_target_voters_at(node.0, members);
        }
        self.settle();
    }

    /// Sets the group's target voters on one node.
    pub fn set_target_voters_at(&mut self, node: i32, members: &[(i32, u32)]) {
        let to_voter = |(node, generation): &(i32, u32)| TargetMember {
            id: MemberId { node: NodeId(*node), generation: *generation },
            is_voter: true,
        };
        let target: Vec<TargetMember> = members.iter().map(to_voter).collect();
        let node = self.node(node);
        node.targets.insert(KEY, target.clone());
        if let Some(host) = &mut node.host {
            host.set_target_members(KEY, target);
        }
    }

    /// Deletes the node's replica and its data, as after its removal from the group.
    pub fn drop_replica(&mut self, node: i32) {
        self.node(node).partitions.remove(&KEY);
        self.node(node).generations.remove(&KEY);
        if let Some(host) = &mut self.node(node).host {
            remove_replica_and_data(host);
        }
    }

    /// Whether the group has a leader that reports that the target membership is reached.
    pub fn has_reached_target(&self) -> bool {
        let leader = self.established_leader(KEY).and_then(|leader| self.nodes[&leader].host.as_ref());
        leader.and_then(|host| host.replica(KEY)).is_some_and(Replica::has_reached_target)
    }

    /// Returns the voters of the membership that `node` has applied.
    pub fn voters(&self, node: i32) -> Vec<i32> {
        let host = self.nodes[&NodeId(node)].host.as_ref().unwrap();
        host.replica(KEY).unwrap().membership().voters.iter().map(|voter| voter.node.0).collect()
    }

    /// Opens a replica of the partition on every node and lets the cluster settle.
    pub fn create_on_all_nodes(&mut self, key: PartitionKey, settings: TopicSettings) {
        for id in self.node_ids() {
            self.open_replica(id, key, settings.clone());
        }
        self.settle();
    }

    // ---- faults

    /// Drops all further messages from `from` to `to`. The opposite direction is not affected.
    pub fn cut_link_one_way(&mut self, from: i32, to: i32) {
        self.cuts.insert((NodeId(from), NodeId(to)));
    }

    pub fn isolate(&mut self, node: i32) {
        for other in self.node_ids().into_iter().filter(|other| other.0 != node) {
            self.cuts.insert((NodeId(node), other));
            self.cuts.insert((other, NodeId(node)));
        }
    }

    /// Isolates a node for longer than the node timeout, so that it and its peers consider each other down.
    pub fn isolate_and_notify(&mut self, node: i32) {
        self.isolate(node);
        self.notify_peer_down(node, false);
        for other in self.node_ids().into_iter().filter(|other| other.0 != node) {
            mark_down(self.host(node), other.0, false);
        }
    }

    /// Restores all links that `cut_link_one_way` or `isolate` has cut.
    pub fn heal_network(&mut self) {
        self.cuts.clear();
    }

    /// Simulates a power failure of the node. `policy` decides what happens to its unsynced bytes.
    pub fn crash(&mut self, node: i32, policy: UnsyncedPolicy) {
        let node = self.node(node);
        node.host = None;
        node.sync_job = None;
        node.log_tasks.clear();
        node.disk.crash(policy);
    }

    /// Kills the node's process. Its writes survive in the OS page cache, but unsynced ones are still not
    /// durable.
    pub fn kill(&mut self, node: i32) {
        let node = self.node(node);
        node.host = None;
        node.sync_job = None;
        node.log_tasks.clear();
        node.disk.simulate_process_kill();
    }

    /// Crashes the node and restarts it on an empty disk.
    pub fn restart_wiped(&mut self, node: i32, voter_status: VoterStatus) {
        self.crash(node, UnsyncedPolicy::Drop);
        self.node(node).disk = MemDisk::new();
        self.node(node).voter_status = voter_status;
        self.restart(node);
    }

    pub fn restart(&mut self, node: i32) {
        self.start_node(NodeId(node));
    }

    /// Notifies the other running nodes that `node` is down. If `certain`, they may hold elections without
    /// waiting for a timeout.
    pub fn notify_peer_down(&mut self, node: i32, certain: bool) {
        for other in self.node_ids().into_iter().filter(|other| other.0 != node) {
            if let Some(host) = self.nodes.get_mut(&other).and_then(|node| node.host.as_mut()) {
                mark_down(host, node, certain);
            }
        }
    }

    pub fn notify_peer_up(&mut self, node: i32) {
        for other in self.node_ids().into_iter().filter(|other| other.0 != node) {
            if let Some(host) = self.nodes.get_mut(&other).and_then(|node| node.host.as_mut()) {
                mark_up(host, node);
            }
        }
    }

    // ---- time and messages

    /// Runs one turn of a node and sends its messages. Returns `false` if the node is down, frozen or has no
    /// pending work.
    pub fn turn(&mut self, id: NodeId) -> bool {
        let now_ms = self.now_ms;
        let node = self.nodes.get_mut(&id).unwrap();
        if node.frozen {
            return false;
        }
        let Some(host) = node.host.as_mut().filter(|host| host.needs_turn()) else { return false };
        let output = host.turn(now_ms);
        for read in output.cold_reads {
            read.run();
            host.on_cold_read_done(read.key());
        }
        let changes = host.take_leader_changes();
        node.leader_changes.extend(changes.iter().map(|change| (change.key, change.clone())));
        if let Some(job) = output.sync {
            node.sync_job = Some(job);
        }
        self.announce(id, changes);
        for (to, key, message) in output.messages {
            self.enqueue(Envelope { from: id, to, key, message });
        }
        true
    }

    fn announce(&mut self, from: NodeId, changes: Vec<LeaderChange>) {
        for mut change in changes {
            change.leader.take_if(|leader| *leader != from);
            let replaces = |known: &LeaderChange| {
                known.leader == Some(from) || (change.leader.is_some() && change.epoch >= known.epoch)
            };
            let key = change.key;
            if self.announced.lock().get(&key).is_none_or(replaces) {
                self.announced.lock().insert(key, change);
                let hosts = self.nodes.values_mut().filter_map(|node| node.host.as_mut());
                hosts.for_each(|host| host.on_announcements_changed([key]));
            }
        }
    }

    /// Takes the leader changes that the turns of `node` have reported since the last call.
    pub fn take_leader_changes(&mut self, node: i32) -> Vec<LeaderChange> {
        std::mem::take(&mut self.node(node).leader_changes).into_values().collect()
    }

    fn enqueue(&mut self, envelope: Envelope) {
        if self.cuts.contains(&(envelope.from, envelope.to)) {
            return self.record_delivery(Delivery::Lost, &envelope);
        }
        if self.hold.as_ref().is_some_and(|hold| hold(&envelope)) {
            self.record_delivery(Delivery::Held, &envelope);
            return self.held.push(envelope);
        }
        if self.drop_percent > 0 && self.random_below(100) < self.drop_percent {
            return;
        }
        if self.duplicate_percent > 0 && self.random_below(100) < self.duplicate_percent {
            self.queue.push_back(envelope.clone());
        }
        if self.delay_percent > 0 && self.random_below(100) < self.delay_percent {
            let arrives_ms = self.now_ms + 10 + self.random_below(400);
            return self.delayed.push((arrives_ms, envelope));
        }
        self.queue.push_back(envelope);
    }

    /// Removes the `hold` filter, delivers all held messages and lets the cluster settle.
    pub fn release_held_messages(&mut self) {
        self.hold = None;
        let held = std::mem::take(&mut self.held);
        self.queue.extend(held);
        self.settle();
    }

    /// Encodes and decodes a message and passes it to its recipient, bypassing cut links and the `hold`
    /// filter.
    pub fn deliver(&mut self, envelope: Envelope) {
        let encoded = envelope.message.encode().concat();
        let message = ReplicaMessage::decode(Bytes::from(encoded)).unwrap();
        assert_eq!(message, envelope.message);
        self.delivered += 1;
        let node = &self.nodes[&envelope.to];
        let is_receiving = node.host.is_some() && !node.frozen;
        self.record_delivery(if is_receiving { Delivery::Delivered } else { Delivery::Lost }, &envelope);
        let node = self.nodes.get_mut(&envelope.to).unwrap();
        if let Some(host) = node.host.as_mut().filter(|_| is_receiving) {
            host.on_message(envelope.from, envelope.key, message);
        }
    }

    fn record_delivery(&mut self, delivery: Delivery, envelope: &Envelope) {
        if let Some(journal) = &mut self.journal {
            journal.push((delivery, envelope.clone()));
        }
    }

    /// Runs turns, syncs and log tasks, and delivers messages, until no work is left. The clock does not
    /// advance.
    pub fn settle(&mut self) {
        self.settle_with(&mut |_, _| {});
    }

    /// Like [`World::settle`], but calls `observe` each time that a node has run, before it receives more messages.
    pub fn settle_with(&mut self, observe: &mut dyn FnMut(&mut World, NodeId)) {
        for _ in 0..TURNS_MAX {
            let mut made_progress = false;
            for id in self.node_ids() {
                made_progress |= self.run_node(id);
                observe(self, id);
            }
            while let Some(envelope) = self.queue.pop_front() {
                self.deliver(envelope);
                made_progress = true;
            }
            if !made_progress {
                return;
            }
        }
        panic!("the cluster did not settle within the turn limit");
    }

    /// Runs a node's turn, its sync job and one step of its log tasks. Returns whether there was any work.
    pub fn run_node(&mut self, id: NodeId) -> bool {
        let mut made_progress = self.turn(id);
        made_progress |= self.run_sync(id);
        for kind in LogTaskKind::ALL {
            made_progress |= self.run_log_task(id, kind);
        }
        made_progress
    }

    /// Runs one step of the node's log task of this kind. Returns whether there was a step to run.
    fn run_log_task(&mut self, id: NodeId, kind: LogTaskKind) -> bool {
        const STEP_BYTES: u64 = 500;
        let node = self.nodes.get_mut(&id).unwrap();
        let is_held = if kind == LogTaskKind::Long { node.hold_compactions } else { node.hold_snapshots };
        let Some(host) = node.host.as_mut().filter(|_| !is_held && !node.frozen) else { return false };
        if !node.log_tasks.contains_key(&kind) {
            node.log_tasks.extend(host.take_log_task(kind).map(|task| (kind, task)));
        }
        let Some(task) = node.log_tasks.get_mut(&kind) else { return false };
        if let Some(report) = task.step(STEP_BYTES) {
            node.log_tasks.remove(&kind);
            host.on_log_task_done(report);
        }
        true
    }

    fn run_sync(&mut self, id: NodeId) -> bool {
        let node = self.nodes.get_mut(&id).unwrap();
        if node.hold_syncs || node.frozen {
            return false;
        }
        let (Some(job), Some(host)) = (node.sync_job.take(), node.host.as_mut()) else { return false };
        host.on_synced(job.run());
        true
    }

    /// Advances the clock by one tick and lets the cluster settle.
    pub fn tick(&mut self) {
        self.advance_clock();
        self.settle();
    }

    /// Advances the clock by one tick and runs only one turn per node. This simulates hosts so busy that a
    /// turn takes a whole tick.
    pub fn busy_tick(&mut self) {
        self.advance_clock();
        for id in self.node_ids() {
            self.turn(id);
            self.run_sync(id);
        }
        while let Some(envelope) = self.queue.pop_front() {
            self.deliver(envelope);
        }
    }

    /// Advances the clock by one tick without running any turn.
    pub fn advance_clock(&mut self) {
        let tick_ms = self.nodes.values().next().unwrap().config.tick_ms;
        self.now_ms += tick_ms;
        let now_ms = self.now_ms;
        let (due, later) = std::mem::take(&mut self.delayed).into_iter().partition(|(at, _)| *at <= now_ms);
        self.delayed = later;
        let due: Vec<(u64, Envelope)> = due;
        self.queue.extend(due.into_iter().map(|(_, envelope)| envelope));
        for (id, node) in &mut self.nodes {
            if node.frozen || self.no_ticks.contains(id) {
                continue;
            }
            if let Some(host) = &mut node.host
                && host.needs_ticks()
            {
                host.on_tick(now_ms);
            }
        }
    }

    pub fn run_ticks(&mut self, count: usize) {
        for _ in 0..count {
            self.tick();
        }
    }

    /// Runs the periodic release of cached entries twice, which frees all that are unused.
    pub fn release_unused_tails(&mut self) {
        for _ in 0..2 {
            self.now_ms += limits::TAIL_RELEASE_INTERVAL_MS;
            for host in self.nodes.values_mut().filter_map(|node| node.host.as_mut()) {
                host.release_unused_tails(self.now_ms);
            }
        }
    }

    /// Ticks until `done` holds and returns the number of ticks. Panics after 1,000 ticks, far more than any
    /// correct run needs.
    pub fn tick_until(&mut self, description: &str, done: impl Fn(&World) -> bool) -> usize {
        self.settle();
        for tick in 0..1_000 {
            if done(self) {
                return tick;
            }
            self.tick();
        }
        panic!("timed out waiting for condition: {description}");
    }

    /// Returns the leader that has applied an entry of its own term. If several nodes claim that, returns the
    /// one with the highest term.
    pub fn established_leader(&self, key: PartitionKey) -> Option<NodeId> {
        let hosts = self.nodes.iter().filter_map(|(id, node)| Some((*id, node.host.as_ref()?)));
        let views = hosts.filter_map(|(id, host)| Some((id, host.view(key).ok()?)));
        let leaders = views.filter(|(_, view)| view.is_established_leader);
        leaders.max_by_key(|(_, view)| view.leader_epoch).map(|(id, _)| id)
    }

    // ---- requests

    pub fn append(&mut self, node: i32, batch: BytesMut) -> AppendReceiver {
        self.host(node).append(KEY, batch, Acks::All, NO_DEADLINE)
    }

    /// Appends a batch at `node` with `acks=all` and waits for the result.
    pub fn produce(&mut self, node: i32, batch: BytesMut) -> Result<Appended, AppendError> {
        let mut response = self.append(node, batch);
        self.wait_for_response(&mut response)
    }

    /// Like `append`, but with a deadline. Returns `None` if the node is down.
    pub fn try_append(&mut self, node: i32, batch: BytesMut, deadline_ms: u64) -> Option<AppendReceiver> {
        Some(self.node(node).host.as_mut()?.append(KEY, batch, Acks::All, deadline_ms))
    }

    pub fn enter_gate_until(&mut self, node: i32, deadline_ms: u64) -> GateReceiver {
        self.host(node).enter_gate(KEY, deadline_ms)
    }

    pub fn enter_gate(&mut self, node: i32) -> GateReceiver {
        self.host(node).enter_gate(KEY, NO_DEADLINE)
    }

    /// Enters the read gate at `node` and waits for the result.
    pub fn pass_gate(&mut self, node: i32) -> Result<GatePass, GateError> {
        let mut response = self.enter_gate(node);
        self.wait_for_response(&mut response)
    }

    /// Ticks until the response arrives. Panics after 1,000 ticks.
    pub fn wait_for_response<T>(&mut self, response: &mut tokio::sync::oneshot::Receiver<T>) -> T {
        self.settle();
        for _ in 0..1_000 {
            if let Ok(value) = response.try_recv() {
                return value;
            }
            self.tick();
        }
        panic!("timed out waiting for a response");
    }

    /// Appends a transaction marker at `node` and waits for the result.
    pub fn end_transaction(&mut self, node: i32, marker: EndMarker) -> Result<Appended, AppendError> {
        let mut response = self.host(node).append_marker(KEY, marker, NO_DEADLINE);
        self.wait_for_response(&mut response)
    }

    /// Returns the values that a `read_committed` consumer reads at `node`.
    pub fn committed_values(&mut self, node: i32) -> Vec<String> {
        self.committed_batches(node).iter().flat_map(values_of).collect()
    }

    /// Returns the data batches below the last stable offset at `node`. Those of aborted transactions are filtered
    /// out as Kafka clients do it.
    pub fn committed_batches(&mut self, node: i32) -> Vec<Bytes> {
        let view = self.view(node);
        let (from, end) = (view.log_start, view.last_stable_offset);
        let mut aborted = self.host(node).aborted_transactions(KEY, from, end).unwrap();
        aborted.sort_by_key(|transaction| transaction.first_offset);
        let mut aborted = aborted.into_iter().peekable();
        let mut ignored = BTreeSet::new();
        let mut batches = Vec::new();
        for batch in self.host(node).read(KEY, from, end, usize::MAX, true).unwrap() {
            let header = BatchHeader::parse(&batch).unwrap();
            while let Some(next) = aborted.next_if(|next| next.first_offset <= header.last_offset()) {
                ignored.insert(next.producer);
            }
            if header.attributes.is_control() {
                ignored.remove(&header.producer_id);
            } else if !header.attributes.is_transactional() || !ignored.contains(&header.producer_id) {
                batches.push(batch);
            }
        }
        batches
    }

    /// Returns the values of all data records at `node` from the log start to the high watermark, in order.
    pub fn record_values(&mut self, node: i32) -> Vec<String> {
        let view = self.view(node);
        let from = view.log_start;
        let batches = self.host(node).read(KEY, from, view.high_watermark, usize::MAX, true).unwrap();
        batches.iter().filter(|batch| !is_control(batch)).flat_map(values_of).collect()
    }
}

pub type GateReceiver = tokio::sync::oneshot::Receiver<Result<GatePass, GateError>>;

/// Makes one host consider a node down, as its broker would.
pub fn mark_down(host: &mut Host, node: i32, certain: bool) {
    host.status_board().live_nodes().set(NodeId(node), false);
    host.on_peer_down(NodeId(node), certain);
}

pub fn mark_up(host: &mut Host, node: i32) {
    host.status_board().live_nodes().set(NodeId(node), true);
    host.on_peer_up(NodeId(node));
}

/// Closes the host's replica of [`KEY`] and deletes its directory. Returns `false` if there was no replica or
/// the deletion failed.
pub fn remove_replica_and_data(host: &mut Host) -> bool {
    host.close_replica(KEY).is_some_and(|dir| host.disk().remove_dir(&dir).is_ok())
}

/// Builds a batch without a producer id, with one record per value.
pub fn batch(values: &[&str]) -> BytesMut {
    let mut builder = BatchBuilder::new();
    for value in values {
        builder = builder.record(1_000, None, Some(value.as_bytes()));
    }
    builder.build_mut().unwrap()
}

/// Builds a batch of one record from an idempotent producer.
pub fn idempotent_batch(producer: i64, epoch: i16, sequence: i32, value: &str) -> BytesMut {
    let builder = BatchBuilder::new().producer(producer, epoch, sequence);
    builder.record(1_000, None, Some(value.as_bytes())).build_mut().unwrap()
}

/// Builds a transactional batch of one record.
pub fn transactional_batch(producer: i64, epoch: i16, sequence: i32, value: &str) -> BytesMut {
    let builder = BatchBuilder::new().producer(producer, epoch, sequence).transactional();
    builder.record(1_000, None, Some(value.as_bytes())).build_mut().unwrap()
}

/// Returns a commit or abort marker with coordinator epoch 1 that does not bump the producer epoch.
pub fn end_marker(producer: i64, epoch: i16, commit: bool) -> EndMarker {
    EndMarker { producer, epoch, commit, coordinator_epoch: 1, bumps_epoch: false, timestamp_ms: 2_000 }
}

pub fn is_control(batch: &Bytes) -> bool {
    BatchHeader::parse(batch).unwrap().attributes.is_control()
}

pub fn values_of(batch: &Bytes) -> Vec<String> {
    let view = chronik_wire::batch::BatchView::parse(batch.clone()).unwrap();
    view.verify_checksum().unwrap();
    if let Some(end) = EndTransaction::read(&view) {
        return vec![format!("{:?} of {}", end.marker, end.producer_id).to_lowercase()];
    }
    let records = view.records().unwrap();
    records.map(|record| String::from_utf8(record.unwrap().value.unwrap().to_vec()).unwrap()).collect()
}

/// Whether the response is still outstanding. Consumes the response if it has arrived.
pub fn is_pending<T>(response: &mut tokio::sync::oneshot::Receiver<T>) -> bool {
    matches!(response.try_recv(), Err(tokio::sync::oneshot::error::TryRecvError::Empty))
}

/// Returns the expected result of appending a new batch at `base_offset`, with a log start offset of 0.
pub fn appended_at(base_offset: i64) -> Result<Appended, AppendError> {
    Ok(Appended { base_offset: Offset(base_offset), log_start: Offset(0), duplicate: false })
}

/// Asserts that a scenario passes normally and fails with the mutant (an injected bug) enabled.
#[cfg(feature = "mutants")]
pub fn assert_mutant_killed(mutant: chronik_mutants::Mutant, scenario: fn()) {
    scenario();
    let mutant_guard = chronik_mutants::inject(mutant);
    let outcome = std::panic::catch_unwind(scenario);
    drop(mutant_guard);
    assert!(outcome.is_err(), "{} survives", mutant.name());
}

/// Returns the request of a client whose transactional batch has been verified under `guard`.
pub fn verified_request(
    batch: BytesMut,
    deadline_ms: u64,
    guard: Option<VerificationGuard>,
    requires_sequence_zero: bool,
) -> AppendRequest {
    let condition = AppendCondition::Verified { guard, requires_sequence_zero };
    AppendRequest { batch, acks: Acks::All, condition, deadline_ms, order: None }
}
