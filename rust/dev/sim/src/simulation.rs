//! The event loop of a simulated cluster. Each iteration takes the earliest event, advances simulated time to
//! it, handles it, and then polls the tasks of nodes and clients until none is ready.
//!
//! [`Simulation`] combines four parts, each of which owns its state:
//!
//! - [`servers`] holds the nodes and the auditor.
//! - [`links`] carries the messages between nodes.
//! - [`faults`] applies the plan's faults to both.
//! - [`membership`] requests membership changes until they complete.
//!
//! [`placement`], [`equality`], [`liveness`], [`convergence`], [`expectations`] and [`report`] only inspect the cluster.

mod backup;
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
mod snapshots;
#[cfg(test)]
mod surviving_disks;
mod throttles;

use std::rc::Rc;

use bytes::Bytes;
use chronik_broker::CloseReason;
use chronik_broker::PeerMessage;
use chronik_replica::{ColdRead, LogTaskKind, SyncJob};
use chronik_sorted::SortedMap;
use chronik_wire::types::NodeId;

use crate::coverage::CoverageCounters;
use crate::engine::{TaskOwner, Tasks, Trace};
use crate::environment::{CallError, Environment, Event, Incarnation, NodeSet, PendingSync, TimerKind};
use crate::network::{Link, Network};
use crate::node::Timers;
use crate::plan::Plan;
use crate::random::{Random, SharedRandom};
use crate::registry_endpoint::RegistryEndpoint;
use crate::schedule::OutputMode;
use faults::FaultState;
use links::Links;
use membership::MembershipChanges;
use server::Server;
use servers::Servers;

pub use disaster::{Disaster, run_disaster};
pub(crate) use snapshots::{ClusterSnapshot, RewindStep};

/// Maximum number of trace events in one schedule. A one-minute schedule normally has a few hundred thousand.
const EVENTS_MAX: u64 = 10_000_000;

/// Mean duration of one step of a background log task, in microseconds.
const LOG_TASK_STEP_US: u64 = 3_000;
/// Mean duration of a read that misses the page cache, in microseconds. It is long enough for an election or
/// a truncation to happen in the meantime.
const COLD_READ_US: u64 = 40_000;
/// Interval at which a sync checks whether its disk is still stalled, in microseconds.
const STALL_POLL_US: u64 = 50_000;

/// A simulated cluster.
pub(crate) struct Simulation {
    pub(crate) plan: Plan,
    pub(crate) env: Rc<Environment>,
    random: SharedRandom,
    /// The rare paths that the simulator itself has observed.
    coverage: CoverageCounters,
    pub(crate) servers: Servers,
    links: Links,
    changes: MembershipChanges,
    faults: FaultState,
    /// The running clones, by fault.
    clones: SortedMap<usize, clones::ClonedNode>,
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
            changes: MembershipChanges::new(&env, &random, &coverage),
            faults: FaultState::default(),
            clones: SortedMap::new(),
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

    /// Returns how often each kind of fault took effect.
    pub(crate) fn fault_counts(&self) -> SortedMap<&'static str, u64> {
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
    pub(crate) fn counters(&self) -> SortedMap<String, u64> {
        let mut sum: SortedMap<String, u64> = SortedMap::new();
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

    /// Whether the run has exceeded [`EVENTS_MAX`], which indicates an endless exchange of messages.
    pub(crate) fn has_exceeded_event_limit(&self) -> bool {
        self.env.trace.borrow().event_count() > EVENTS_MAX
    }

    /// Runs until `done` returns true, simulated time reaches `until_us`, or the event limit is exceeded.
    /// Returns true only in the first case.
    pub(crate) fn run_until(&mut self, until_us: u64, done: impl Fn(&Simulation) -> bool) -> bool {
        self.run_ready_work(NodeSet::ALL);
        while !done(self) {
            let next = self
                .env
                .event_queue
                .borrow_mut()
                .pop_due(until_us)
                .filter(|_| !self.has_exceeded_event_limit());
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
            Event::Turn(id, incarnation) => self.run_turn(id, incarnation),
            Event::Deliver { link, sent_us, receiver, frame } => self.deliver(link, sent_us, receiver, frame),
            Event::Synced(id, incarnation, end) => self.finish_sync(id, incarnation, end),
            Event::ColdRead(id, incarnation, read) => self.finish_cold_read(id, incarnation, read),
            Event::LogTask(id, incarnation, kind) => self.step_log_task(id, incarnation, kind),
            Event::Request(number) => self.serve_request(number),
            Event::Response(number, response) => {
                let digest = match &response {
                    Ok(frame) => Trace::digest(frame.as_deref().unwrap_or_default()),
                    Err(error) => *error as u64,
                };
                self.env.trace_event(6, number, digest);
                self.env.deliver_response(number, response);
            }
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
            let incarnation = node.incarnation;
            let messages = node.broker.node().rpc.take_outgoing_messages();
            if node.host.borrow().needs_turn() && !node.turn_scheduled.replace(true) {
                let after_us = 1 + self.random.below(node.turn_us.get());
                self.env.schedule_after(after_us, Event::Turn(id, incarnation));
            }
            let started = LogTaskKind::ALL.map(|kind| node.begin_log_task(kind).then_some(kind));
            for (to, message) in messages {
                self.send(id, to, &PeerMessage::Node(message));
            }
            for kind in started.into_iter().flatten() {
                self.env.schedule_after(
                    1 + self.random.exponential(LOG_TASK_STEP_US),
                    Event::LogTask(id, incarnation, kind),
                );
            }
        }
    }

    /// Runs one step of a node's background log task, and schedules the next step.
    fn step_log_task(&mut self, id: NodeId, incarnation: Incarnation, kind: LogTaskKind) {
        if self.servers.should_defer(id, incarnation) {
            self.servers.defer(id, Event::LogTask(id, incarnation, kind));
            return;
        }
        let Some(node) = self.servers.node_in_incarnation(id, incarnation) else { return };
        let has_more_steps = node.step_log_task(kind);
        self.env.trace_event(7, id.0 as u64, u64::from(has_more_steps));
        if has_more_steps {
            self.env.schedule_after(
                1 + self.random.exponential(LOG_TASK_STEP_US),
                Event::LogTask(id, incarnation, kind),
            );
        }
    }

    fn on_timer(&mut self, id: NodeId, incarnation: Incarnation, kind: TimerKind) {
        let Some(node) = self.servers.node_in_incarnation(id, incarnation) else { return };
        let timers = Timers::from_plan(&self.plan.cluster);
        let interval_ms = match kind {
            TimerKind::Tick => timers.tick_ms,
            TimerKind::Heartbeat => timers.peer_heartbeat_ms,
            TimerKind::Retention => timers.retention_ms,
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
            TimerKind::Heartbeat => node.on_heartbeat_timer(now_us),
            TimerKind::Retention => node.broker.on_retention_interval(),
        }
        self.env.trace_event(1, id.0 as u64, kind as u64);
    }

    fn run_turn(&mut self, id: NodeId, incarnation: Incarnation) {
        if self.servers.should_defer(id, incarnation) {
            self.servers.defer(id, Event::Turn(id, incarnation));
            return;
        }
        let Some(output) = self.servers.run_turn(id, incarnation) else { return };
        if let Some(node) = self.servers.node(id).filter(|_| self.plan.workload.wide_readers > 0) {
            let level = node.broker.node().membership.active_level();
            self.env.replica_watch.borrow_mut().on_turn(id, level, &node.host.borrow(), self.env.now_us());
        }
        for read in output.cold_reads {
            self.env.schedule_after(
                1 + self.random.exponential(COLD_READ_US),
                Event::ColdRead(id, incarnation, read),
            );
        }
        if let Some(job) = output.sync {
            self.start_sync(id, incarnation, job);
        }
        for (to, key, message) in output.messages {
            self.send(id, to, &PeerMessage::Replica(key, message));
        }
    }

    fn finish_cold_read(&mut self, id: NodeId, incarnation: Incarnation, read: ColdRead) {
        if self.servers.should_defer(id, incarnation) {
            self.servers.defer(id, Event::ColdRead(id, incarnation, read));
        } else if let Some(node) = self.servers.node_in_incarnation(id, incarnation) {
            read.run();
            node.host.borrow_mut().on_cold_read_done(read.key());
        }
    }

    /// Starts a sync with a random duration. A real sync makes its data durable at some point during the
    /// call; here that is randomly either the start or the end.
    fn start_sync(&mut self, id: NodeId, incarnation: Incarnation, job: SyncJob) {
        let Some(disk) = self.servers.get(id).map(|server| &server.disk) else { return };
        let duration_us = 1 + self.random.exponential(disk.mean_sync_us()) + disk.sync_delay_us;
        let early = self.random.chance(500);
        let end = if early { PendingSync::Report(job.run()) } else { PendingSync::Job(job) };
        self.env.schedule_after(duration_us, Event::Synced(id, incarnation, end));
    }

    fn finish_sync(&mut self, id: NodeId, incarnation: Incarnation, end: PendingSync) {
        if self.servers.should_defer(id, incarnation) {
            self.servers.defer(id, Event::Synced(id, incarnation, end));
            return;
        }
        let Some(node) = self.servers.node_in_incarnation(id, incarnation) else { return };
        if self.servers.get(id).is_some_and(|server| server.disk.is_stalled) {
            return self.env.schedule_after(STALL_POLL_US, Event::Synced(id, incarnation, end));
        }
        node.journal.iter().for_each(|journal| journal.step(&self.env));
        let report = match end {
            PendingSync::Job(job) => job.run(),
            PendingSync::Report(report) => report,
        };
        let failed = report.has_failed();
        node.host.borrow_mut().on_synced(report);
        self.env.trace_event(3, id.0 as u64, 0);
        if failed && self.faults.is_healed() {
            // The sync failed before the faults were healed, but the replica stops only now, so its node was
            // not restarted when the fault ended.
            faults::restart_if_replica_stopped(&mut self.servers, &[id]);
        }
    }

    fn send(&mut self, from: NodeId, to: NodeId, message: &PeerMessage) {
        if self.clones.values().any(|clone| clone.intercept((from, to), message)) {
            return;
        }
        let receiver = self.servers.get(to).map_or(0, Server::latest_incarnation);
        self.links.send((from, to), receiver, message);
    }

    fn deliver(&mut self, link: Link, sent_us: u64, receiver: Incarnation, frame: Bytes) {
        let Some(frame) = self.links.try_deliver(link, sent_us, receiver, frame) else { return };
        let (from, to) = link;
        if self.servers.is_frozen(to) {
            self.servers.defer(to, Event::Deliver { link, sent_us, receiver, frame });
            return;
        }
        self.env.trace_event(4, (from.0 as u64) << 32 | to.0 as u64, Trace::digest(&frame));
        let message = PeerMessage::decode(frame).expect("a peer message can be decoded");
        if self.plan.cluster.previous_release
            && !faults::check_release_compatibility(&mut self.servers, link, &message)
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

    fn serve_request(&mut self, number: u64) {
        let Some((id, connection, pinned, is_for_registry, frame)) =
            self.env.calls.borrow().get(&number).map(|call| {
                (call.node, call.connection, call.pinned, call.is_for_registry, call.frame.clone())
            })
        else {
            return;
        };
        if self.servers.is_frozen(id) {
            self.servers.defer(id, Event::Request(number));
            return;
        }
        self.env.trace_event(5, number, Trace::digest(&frame));
        let Some(server) = self.servers.get(id) else { return };
        let Some(node) = server.node() else {
            self.env.schedule_response(number, Err(CallError::ConnectionRefused));
            return;
        };
        // An authenticated connection ends with the process. Other connections have no state, so reusing one
        // is equivalent to reconnecting.
        let accepted_by = self
            .env
            .sasl_connections
            .borrow_mut()
            .get_mut(&connection)
            .map(|by| *by.get_or_insert(node.incarnation));
        if accepted_by.is_some_and(|by| by != node.incarnation) {
            self.env.schedule_response(number, Err(CallError::Closed));
            return;
        }
        if let Some(call) = self.env.calls.borrow_mut().get_mut(&number) {
            call.served_by = Some(node.incarnation);
        }
        let (broker, env, disk) =
            (Rc::clone(&node.broker), Rc::clone(&self.env), server.disk.files().clone());
        if is_for_registry {
            let serve = async move {
                let response = RegistryEndpoint { id, broker, env: Rc::clone(&env) }.serve(&frame).await;
                if !disk.is_power_cut() {
                    env.schedule_response(number, Ok(Some(response)));
                }
            };
            return self.env.tasks.borrow().spawn(TaskOwner::Node(id), Box::pin(serve));
        }
        let connection = node.get_or_accept_connection(connection, pinned, accepted_by.is_some());
        self.env.tasks.borrow().spawn(
            TaskOwner::Node(id),
            Box::pin(async move {
                let response = broker.handle(&connection, frame).await;
                if disk.is_power_cut() {
                    return;
                }
                let response = match response {
                    Ok(chunks) => Ok(chunks.map(|chunks| Bytes::from(chunks.concat()))),
                    Err(CloseReason::AuthenticationFailed { response }) => Ok(Some(response.concat().into())),
                    Err(reason) => {
                        env.print_event(|| format!("node {id} closes a connection: {reason}"));
                        Err(CallError::Closed)
                    }
                };
                env.schedule_response(number, response);
            }),
        );
    }
}

impl Drop for Simulation {
    /// Breaks the reference cycle between the environment and its futures, which would otherwise leak the
    /// whole run.
    fn drop(&mut self) {
        self.servers.clear();
        let tasks = self.env.tasks.take();
        let event_queue = self.env.event_queue.take();
        drop((tasks, event_queue));
        self.env.calls.take();
    }
}
