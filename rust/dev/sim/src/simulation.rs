//! The event loop of a simulated cluster. Each iteration takes the earliest event, advances simulated time to
//! it, handles it, and then polls the tasks of nodes and clients until none is ready.
//!
//! [`Simulation`] combines four parts, each of which owns its state:
//!
//! - [`servers`] holds the nodes and the auditor.
//! - [`links`] carries the messages between nodes, after any [`bottlenecks`].
//! - [`faults`] applies the plan's faults to both.
//! - [`membership`] requests membership changes until they complete.
//!
//! [`placement`], [`equality`], [`liveness`], [`convergence`], [`expectations`] and [`report`] only inspect the cluster.

mod backup;
mod bottlenecks;
mod clones;
mod convergence;
mod disaster;
mod equality;
mod expectations;
mod faults;
mod links;
mod liveness;
mod membership;
mod node_disk;
mod placement;
mod repair_drill;
mod report;
mod server;
mod servers;
mod shards;
mod snapshots;
#[cfg(test)]
mod surviving_disks;
mod throttles;

use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use chronik_broker::PeerMessage;
use chronik_transport::peers::Framing;
use chronik_wire::types::NodeId;

use crate::auditor::memory;
use crate::coverage::CoverageCounters;
use crate::engine::{Tasks, Trace};
use crate::environment::{Environment, Event, Incarnation, NodeSet, TimerKind};
use crate::network::{Link, Network};
use crate::plan::{Noise, Plan};
use crate::random::{Random, SharedRandom};
use crate::schedule::OutputMode;
use crate::sockets::Socket;
use bottlenecks::Bottlenecks;
use faults::FaultState;
use links::Links;
use membership::MembershipChanges;
use server::Server;
use servers::Servers;

pub use disaster::{Disaster, run_disaster};
pub(crate) use snapshots::{ClusterSnapshot, RewindStep};

/// Maximum number of trace events in one schedule. A one-minute schedule normally has a few hundred thousand.
const EVENTS_MAX: u64 = 10_000_000;
/// The same for each phase of a plan whose settings may prevent progress. Some of them make the nodes or clients spin.
const EVENTS_MAX_WITHOUT_PROGRESS: u64 = 600_000;

/// A simulated cluster.
pub(crate) struct Simulation {
    pub(crate) plan: Plan,
    pub(crate) env: Rc<Environment>,
    random: SharedRandom,
    events_max: u64,
    /// The rare paths that the simulator itself has observed.
    coverage: CoverageCounters,
    pub(crate) servers: Servers,
    links: Links,
    bottlenecks: Bottlenecks,
    changes: MembershipChanges,
    faults: FaultState,
    /// The running clones, by fault.
    clones: BTreeMap<usize, clones::ClonedNode>,
}

impl Simulation {
    /// Creates the cluster of a plan and starts its nodes.
    pub(crate) fn new(plan: Plan, output_mode: OutputMode) -> Simulation {
        let mut random = Random::new(plan.seed ^ 0x7369_6d75_6c61_7465);
        let env = Environment::new(random.fork(1), output_mode);
        let network = Network::new(plan.network.clone(), random.fork(2));
        let (random, coverage) = (SharedRandom::new(random), env.coverage.clone());
        let mut servers = Servers::new(&plan.cluster, &env, &random);
        servers.auditor.expiry.is_enabled = plan.can_overrule_one_node() && !plan.workload.deletes_records;
        servers.ids().into_iter().for_each(|id| servers.start(id));
        Simulation {
            links: Links::new(network, &env, &coverage),
            events_max: if plan.cluster.allows_progress() { EVENTS_MAX } else { EVENTS_MAX_WITHOUT_PROGRESS },
            bottlenecks: Bottlenecks::default(),
            changes: MembershipChanges::new(&env, &random, &coverage),
            faults: FaultState::default(),
            clones: BTreeMap::new(),
            plan,
            env,
            random,
            coverage,
            servers,
        }
    }

    /// Starts the fault phase by scheduling every fault of the plan, relative to the current time.
    pub(crate) fn schedule_faults(&self) {
        for (number, fault) in self.plan.faults.iter().enumerate() {
            self.env.schedule_after(fault.at_ms * 1_000, Event::FaultBegins(number));
        }
    }

    /// Like [`Simulation::run_until`], but suspends the plan's background noise meanwhile.
    pub(crate) fn run_without_noise_until(
        &mut self,
        until_us: u64,
        done: impl Fn(&Simulation) -> bool,
    ) -> bool {
        self.links.set_background_noise(Noise::default());
        let is_done = self.run_until(until_us, done);
        self.links.set_background_noise(self.plan.network.noise);
        is_done
    }

    /// Returns how often each kind of fault took effect.
    pub(crate) fn fault_counts(&self) -> BTreeMap<&'static str, u64> {
        self.faults.counts().clone()
    }

    /// Whether a fault has requested that a cluster snapshot be taken or restored.
    pub(crate) fn has_pending_rewind(&self) -> bool {
        self.faults.has_pending_rewind()
    }

    /// Removes and returns the pending snapshot request.
    pub(crate) fn take_rewind(&mut self) -> Option<RewindStep> {
        self.faults.take_rewind()
    }

    /// Takes a snapshot of all nodes.
    pub(crate) fn take_snapshot(&self) -> ClusterSnapshot {
        self.env.print_event(|| "a cluster snapshot is taken".to_owned());
        ClusterSnapshot::take(&self.servers)
    }

    /// Restores all nodes from a snapshot. Returns false and does nothing if nodes have joined or left.
    pub(crate) fn restore_snapshot(&mut self, snapshot: &ClusterSnapshot) -> bool {
        if !snapshot.can_restore(&self.servers) {
            return false;
        }
        self.env.print_event(|| "the cluster snapshot is restored".to_owned());
        snapshot.restore(&mut self.servers);
        self.links.drop_in_flight();
        self.coverage.record_rare_path("states_put_back");
        true
    }

    /// Returns the counters of all nodes, summed over all incarnations, and the simulator's coverage
    /// counters.
    pub(crate) fn counters(&self) -> BTreeMap<String, u64> {
        let mut sum: BTreeMap<String, u64> = BTreeMap::new();
        for (name, count) in self.servers.iter().flat_map(|(_, server)| server.counters()) {
            *sum.entry(name).or_default() += count;
        }
        let rejected_opens =
            self.servers.iter().map(|(_, server)| server.disk.files().rejected_opens()).sum();
        sum.insert("opens_refused".to_owned(), rejected_opens);
        sum.extend(self.coverage.counts());
        sum
    }

    /// Describes a difference between the replicas on healthy nodes. Returns `None` if they are identical,
    /// byte for byte.
    pub(crate) fn describe_replica_difference(&self) -> Option<String> {
        equality::describe_replica_difference(&self.servers)
    }

    /// Whether a disk restore may have lost acknowledged records, so that the guarantees no longer hold.
    pub(crate) fn are_guarantees_void(&self) -> bool {
        self.faults.are_guarantees_void()
    }

    /// Describes two running replicas that have applied different entries, if there are any.
    pub(crate) fn describe_divergence(&self) -> Option<String> {
        equality::describe_divergence(&self.servers)
    }

    /// Describes background work that should have finished: an incomplete ISR, a compaction backlog, a
    /// reassignment or balancing.
    pub(crate) fn describe_unfinished_work(&self) -> Option<String> {
        liveness::describe_unfinished_work(&self.servers, self.env.now_us())
    }

    /// Describes how the beliefs of the nodes differ from the state of the replicas, without sending anything.
    pub(crate) fn describe_disagreements(&self) -> Vec<String> {
        convergence::describe_disagreements(&self.servers, &self.links)
    }

    /// Describes the first membership change that has not completed, if any.
    pub(crate) fn describe_pending_membership_change(&self) -> Option<String> {
        self.changes.describe_pending(&self.servers)
    }

    /// Describes leaderless partitions, nodes with stale metadata and an incomplete membership change. Each
    /// clause starts with a semicolon, so that the text can be appended to a finding.
    pub(crate) fn describe_problems(&self) -> String {
        let mut clauses = report::describe_problems(&self.servers);
        clauses
            .extend(self.describe_pending_membership_change().map(|change| format!("; not done: {change}")));
        clauses.concat()
    }

    /// Lets the next phase run even if the previous one has used up its events.
    pub(crate) fn renew_event_limit(&mut self) {
        if !self.plan.cluster.allows_progress() {
            self.events_max = self.env.trace.borrow().event_count() + EVENTS_MAX_WITHOUT_PROGRESS;
        }
    }

    /// Whether the run has exceeded [`EVENTS_MAX`], which indicates an endless exchange of messages.
    pub(crate) fn has_exceeded_event_limit(&self) -> bool {
        self.env.trace.borrow().event_count() > self.events_max
    }

    /// Runs until `done` returns true, simulated time reaches `until_us`, or the event limit is exceeded.
    /// Returns true only in the first case.
    pub(crate) fn run_until(&mut self, until_us: u64, done: impl Fn(&Simulation) -> bool) -> bool {
        self.run_ready_work(NodeSet::ALL);
        while !done(self) {
            if self.has_exceeded_event_limit() {
                return false;
            }
            let next = self.env.event_queue.borrow_mut().pop_due(until_us);
            let Some((at_us, event)) = next else {
                self.env.set_now_us(until_us);
                return false;
            };
            self.env.set_now_us(at_us);
            let touched = event.touched_nodes();
            self.handle_event(event);
            self.run_ready_work(touched);
        }
        true
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Wake(waker) => waker.wake(),
            Event::Timer(id, incarnation, kind) => self.on_timer(id, incarnation, kind),
            Event::Shard(shard, event) => self.on_shard_event(shard, event),
            Event::Carried(link) => self.on_carried(link),
            Event::Deliver { link, sent_us, receiver, frame } => self.deliver(link, sent_us, receiver, frame),
            Event::ToNode(socket) => self.receive_from_client(socket),
            Event::ToClient(socket) => socket.arrive_at_client(&self.env),
            Event::FaultBegins(number) => self.begin_fault(number),
            Event::FaultEnds(number) => self.end_fault(number),
            Event::CheckExpectation(number) => self.check_expectation(number),
            Event::StepClone(number) => self.step_clone(number),
            Event::Start(id) => self.servers.start(id),
            Event::PollMembership => self.changes.poll(&mut self.servers),
            Event::Restart(id) => {
                self.servers.update_each(&[id], Server::clear_scheduled_restart);
                self.servers.start(id);
            }
        }
    }

    /// Polls the ready tasks, sends the nodes' outgoing messages, and schedules the turns and log tasks that
    /// are due. Only the `touched` nodes, and those whose tasks run, can have such work.
    fn run_ready_work(&mut self, mut touched: NodeSet) {
        let servers = &self.servers;
        Tasks::run(&self.env.tasks, |id| servers.is_frozen(id), |id| touched = touched.with(id));
        // Node ids are consecutive, and a node keeps its entry after its removal.
        for id in (1..=self.servers.count()).map(NodeId) {
            if !touched.contains(id) || self.servers.is_frozen(id) {
                continue;
            }
            self.servers.stop_if_power_cut(id);
            let Some(node) = self.servers.node(id) else { continue };
            self.schedule_shard_work(id, node);
            for (to, message) in node.broker.node().rpc.take_outgoing_messages() {
                self.send((id, to), PeerMessage::Node(message));
            }
        }
    }

    fn on_timer(&mut self, id: NodeId, incarnation: Incarnation, kind: TimerKind) {
        let Some(node) = self.servers.node_in_incarnation(id, incarnation) else { return };
        let interval_ms = match kind {
            TimerKind::Tick => node.profile.tick_ms,
            TimerKind::Heartbeat => node.profile.peer_heartbeat_ms,
            TimerKind::Retention => node.profile.retention_check_ms,
            TimerKind::Compaction => node.broker.node().settings().compaction_backoff_ms.max(1),
        };
        self.env.schedule_after(
            node.clock.to_simulated_duration_us(interval_ms),
            Event::Timer(id, incarnation, kind),
        );
        if self.servers.is_frozen(id) {
            return;
        }
        let now_us = self.env.now_us();
        match kind {
            TimerKind::Tick => node.tick(now_us),
            TimerKind::Heartbeat => {
                node.on_heartbeat_timer(now_us);
                self.update_calm_period();
                if let Some(text) =
                    memory::describe_exceeded_share(&node.broker.node().config.memory, node.shards.len())
                {
                    self.env.findings.report("memory", format!("node {id} {text}"));
                }
            }
            TimerKind::Retention => node.shards.iter().for_each(|shard| shard.broker.on_retention_interval()),
            TimerKind::Compaction => {
                node.shards.iter().for_each(|shard| shard.broker.on_compaction_interval())
            }
        }
        self.env.trace_event(1, id.0 as u64, kind as u64);
    }

    fn send(&mut self, link: Link, message: PeerMessage) {
        if self.clones.values().any(|clone| clone.intercept(link, &message)) {
            return;
        }
        if self.bottlenecks.applies_to(link, &message) {
            return self.queue_at_bottleneck(link, message);
        }
        self.transmit(link, &message);
    }

    fn transmit(&mut self, link: Link, message: &PeerMessage) {
        let receiver = self.servers.get(link.1).map_or(0, Server::latest_incarnation);
        self.links.send(link, receiver, message);
    }

    fn deliver(&mut self, link: Link, sent_us: u64, receiver: Incarnation, frame: Bytes) {
        let Some(frame) = self.links.try_deliver(link, sent_us, receiver, frame) else { return };
        let (from, to) = link;
        if self.servers.is_frozen(to) {
            self.servers.defer(to, Event::Deliver { link, sent_us, receiver, frame });
            return;
        }
        self.env.trace_event(4, (from.0 as u64) << 32 | to.0 as u64, Trace::digest(&frame));
        let message = Framing::Checked.decode(frame).expect("a peer message can be decoded");
        if self.plan.cluster.previous_release && !faults::check_release_compatibility(&mut self.servers, link)
        {
            return;
        }
        let Some(node) = self.servers.node(to) else { return };
        // On an ordered network, messages in flight are lost with the receiver's process, as over TCP. On an
        // unordered one, a replica message may reach the next incarnation, which Raft must tolerate. Other
        // peer messages rely on connections, so they never do.
        let survives_restart = !self.plan.network.ordered && matches!(message, PeerMessage::Replica(..));
        if node.incarnation == receiver || survives_restart {
            node.receive(from, message);
        }
    }

    fn receive_from_client(&mut self, socket: Rc<Socket>) {
        if self.servers.is_frozen(socket.node) {
            return self.servers.defer(socket.node, Event::ToNode(socket));
        }
        let node = self.servers.node(socket.node);
        if socket.arrive_at_node(&self.env, node.map(|node| node.incarnation))
            && let Some(node) = node
        {
            node.accept(&self.env, socket);
        }
    }
}

impl Drop for Simulation {
    /// Breaks the reference cycle between the environment and its futures, which would otherwise leak the
    /// whole run.
    fn drop(&mut self) {
        self.servers.clear();
        drop(self.env.tasks.take());
        drop(self.env.event_queue.take());
    }
}
