//! Runs one schedule and collects its findings. A schedule has five phases:
//!
//! 1. Setup: the nodes start, and the topics and users are created.
//! 2. Fault phase: the clients run while the plan's faults start and end. In convergence mode, the faults
//!    then continue without clients, and the nodes must agree with the replicas while some faults remain.
//! 3. Recovery: all faults are healed. Clients must finish, nodes must restart, membership changes and
//!    background work must complete, the replicas must become identical, and the nodes must agree with them.
//! 4. Final reads: every healthy replica is read to its end. Among distant nodes, a consumer in each rack
//!    must be served too. In a plan with balancing, a repair must then overtake throttled moves.
//! 5. Checks: the history is validated, and the violations found by the auditor and the clients are
//!    collected.
//!
//! If the settings of a plan may prevent progress, the schedule waits only for the clients and the final reads, and
//! reports only violations of safety.
//!
//! If a disk restore may have lost acknowledged records, the checks of phases 3 to 5 are replaced by a check
//! that diverged replicas stop.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;

use chronik_history::{Call, FINAL_PHASE, History, Operation, PhaseArgs};

use crate::client::{
    HistoryCheckpoint, Topic, Workload, check_copies, create_topics, create_users, read_all_replicas,
    read_from_every_rack,
};
use crate::finding::{Finding, split_off_known};
use crate::node::REQUEST_MS_MAX;
use crate::plan::Plan;
use crate::random::Random;
use crate::simulation::{ClusterSnapshot, RewindStep, Simulation};

/// Simulated time after which setup continues without background noise, in microseconds.
const NOISY_SETUP_US: u64 = 60_000_000;
/// Simulated time within which each recovery step must complete, in microseconds.
const LIVENESS_US: u64 = 30_000_000;
/// A setting such as a retention check every millisecond uses up the event limit before a client's request times out.
const EVENT_LIMIT_RENEWALS_MAX: u32 = 3;
/// Simulated time within which background work must complete, in microseconds. The work may first have to
/// wait 30 s for a dead replica to leave the ISR.
const BACKGROUND_US: u64 = 60_000_000;
/// Simulated time after the quiet phase within which the nodes must converge, in microseconds. It is shorter
/// than the replica lag, so that this timer cannot hide a wrong ISR.
const CONVERGENCE_US: u64 = 15_000_000;
/// Simulated time for which the nodes must then stay converged, in microseconds.
const STABLE_US: u64 = 20_000_000;
/// Simulated time within which a change, such as that of an ISR, reaches the other nodes, in microseconds.
const ANNOUNCEMENT_US: u64 = 200_000;
/// Simulated time between two checks of a condition that is expensive to evaluate, in microseconds.
const POLL_US: u64 = 500_000;
/// Simulated time within which the final reads must advance, in microseconds.
const FINAL_READS_US: u64 = 60_000_000;
/// Number of round trips between distant nodes that the final reads may take in addition, per replica. The
/// replicas are read one after another, each with several requests.
const FINAL_ROUND_TRIPS_PER_REPLICA: u64 = 20;

/// Simulated time between two comparisons of the replicas, in microseconds.
const COMPARE_US: u64 = 20_000;
/// The rules that a cluster can break by being slow or unavailable.
const PROGRESS_RULES: [&str; 6] =
    ["liveness", "convergence", "endless-request", "late-answer", "slow-recovery", "stuck-consumer"];

/// The result of running a schedule.
#[derive(Debug)]
pub struct Outcome {
    /// The plan that was run.
    pub plan: Plan,
    /// The rule violations; empty if the schedule passed.
    pub findings: Vec<Finding>,
    /// The violations that a [known fault](crate::KNOWN_FAULTS) explains. They are not among the `findings`.
    pub expected_failures: Vec<Finding>,
    /// The hash of all trace events.
    pub trace_hash: u64,
    /// Number of trace events.
    pub trace_events: u64,
    /// Simulated time, in microseconds.
    pub simulated_us: u64,
    /// Number of operations in the history.
    pub operations: u64,
    /// Number of acknowledged batches.
    pub acknowledged: u64,
    /// The counters of all nodes, summed up, and the coverage counters.
    pub counters: BTreeMap<String, u64>,
    /// How often each kind of fault took effect.
    pub faults: BTreeMap<&'static str, u64>,
    /// Number of stopped replicas, by stop reason.
    pub stops: BTreeMap<String, u64>,
    /// Whether the final reads have completed. Otherwise a lost record is found only if a client has read past it.
    pub has_read_all_replicas: bool,
    /// The history of client operations.
    pub history: History,
    /// The HTML page for [`OutputMode::Timeline`]; `None` in other modes, or if the run panicked.
    pub timeline: Option<String>,
}

impl Outcome {
    /// Returns the first violation of a rule that no known fault explains, or the first that the known fault of this name
    /// explains.
    pub fn find(&self, rule_or_fault: &str) -> Option<&Finding> {
        let mut all = self.findings.iter().chain(&self.expected_failures);
        all.find(|finding| finding.label() == rule_or_fault)
    }
}

/// Selects what a run prints or records in addition to its findings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputMode {
    /// Prints nothing.
    Quiet,
    /// Prints node starts, faults, elections and findings.
    Events,
    /// Prints the same events and every client operation.
    EventsAndOperations,
    /// Prints nothing, and stores an HTML timeline in the outcome.
    Timeline,
}

/// Runs a plan. A panic is caught and reported as a finding.
pub fn run(plan: &Plan, output_mode: OutputMode) -> Outcome {
    match catch_unwind(AssertUnwindSafe(|| Schedule::new(plan, output_mode).run())) {
        Ok(outcome) => outcome,
        Err(panic) => {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
            Outcome {
                plan: plan.clone(),
                findings: vec![Finding::new(
                    "panic",
                    text.unwrap_or_else(|| "panic without a message".to_owned()),
                )],
                expected_failures: Vec::new(),
                trace_hash: 0,
                trace_events: 0,
                simulated_us: 0,
                operations: 0,
                acknowledged: 0,
                counters: BTreeMap::new(),
                faults: BTreeMap::new(),
                stops: BTreeMap::new(),
                history: History::default(),
                timeline: None,
                has_read_all_replicas: false,
            }
        }
    }
}

struct Schedule {
    simulation: Simulation,
    workload: Rc<Workload>,
    random: Random,
    findings: Vec<Finding>,
    has_read_all_replicas: bool,
    /// The cluster snapshot and history checkpoint that a `Rewind` fault will restore.
    saved_state: Option<(ClusterSnapshot, HistoryCheckpoint)>,
}

impl Schedule {
    fn new(plan: &Plan, output_mode: OutputMode) -> Schedule {
        let simulation = Simulation::new(plan.clone(), output_mode);
        let workload = Workload::new(&simulation.env, simulation.servers.ids(), plan);
        Schedule {
            simulation,
            workload,
            random: Random::new(plan.seed ^ 0x0063_726f_7764),
            findings: Vec::new(),
            has_read_all_replicas: false,
            saved_state: None,
        }
    }

    fn run(mut self) -> Outcome {
        if let Some(topics) = self.set_up_topics_and_users() {
            let topics: Rc<[Topic]> = topics.into();
            self.workload.start(&topics, &mut self.random);
            self.simulation.schedule_faults();
            let end_us = self.simulation.env.now_us() + self.simulation.plan.duration_ms * 1_000;
            while self.simulation.run_until(end_us, Simulation::has_pending_rewind) {
                self.handle_rewind(&topics);
            }
            if self.simulation.plan.quiet_ms > 0 {
                self.run_quiet_phase();
            }
            self.heal_and_verify(&topics);
        }
        self.into_outcome()
    }

    /// Creates the topics and users of the plan, before the first fault. Returns `None` if that times out.
    fn set_up_topics_and_users(&mut self) -> Option<Vec<Topic>> {
        let created: Rc<RefCell<Option<Vec<Topic>>>> = Rc::default();
        let (slot, random) = (Rc::clone(&created), self.random.fork(1));
        let creating_users = create_users(Rc::clone(&self.workload), Random::new(self.simulation.plan.seed));
        let creating_topics =
            create_topics(Rc::clone(&self.workload), self.simulation.plan.cluster.clone(), random);
        self.simulation.env.spawn_client(Box::pin(async move {
            let topics = creating_topics.await;
            creating_users.await;
            *slot.borrow_mut() = Some(topics);
        }));
        // Background noise is a fault that can prevent progress, for example by stalling most ordered links.
        let is_done = |_: &Simulation| created.borrow().is_some();
        if !self.simulation.run_until(NOISY_SETUP_US, is_done)
            && !self.simulation.run_without_noise_until(NOISY_SETUP_US + LIVENESS_US, is_done)
        {
            self.findings.push(Finding::new("liveness", "the topics and users were never created"));
        }
        created.take()
    }

    /// Takes or restores a cluster snapshot, as the `Rewind` fault requests.
    ///
    /// On a restore, the history so far is checked and then truncated to the time of the snapshot. New
    /// clients must find everything that was acknowledged before the snapshot, and nothing that was written
    /// after it.
    fn handle_rewind(&mut self, topics: &Rc<[Topic]>) {
        match self.simulation.take_rewind() {
            Some(RewindStep::TakeSnapshot) => {
                self.saved_state =
                    Some((self.simulation.take_snapshot(), self.workload.observations.checkpoint()));
            }
            Some(RewindStep::RestoreSnapshot) => {
                let Some((snapshot, checkpoint)) = self.saved_state.take() else { return };
                if self.simulation.restore_snapshot(&snapshot) {
                    let full_history = self.workload.rewind_to(&checkpoint);
                    self.check_history(&full_history);
                    self.workload.start(topics, &mut self.random);
                }
            }
            None => {}
        }
    }

    fn check_history(&mut self, history: &History) {
        if let Some(recording) = &self.simulation.env.recording {
            recording.add_history(history);
        }
        self.findings.extend(self.workload.observations.check_history(history));
    }

    /// Lets the faults continue without clients, and checks the nodes while the permanent faults remain.
    fn run_quiet_phase(&mut self) {
        self.simulation.env.print_event(|| "all clients stop".to_owned());
        self.workload.abort();
        let from_us = self.simulation.env.now_us() + self.simulation.plan.quiet_ms * 1_000 + CONVERGENCE_US;
        for at_us in (from_us..from_us + STABLE_US).step_by(POLL_US as usize) {
            self.simulation.run_until(at_us, |_| false);
            if self
                .poll(ANNOUNCEMENT_US, ANNOUNCEMENT_US, |simulation| {
                    simulation.describe_disagreements().pop()
                })
                .is_some()
                && self.report_disagreements(&format!("at {} ms, before healing", at_us / 1_000))
            {
                return;
            }
        }
    }

    /// Returns whether there are any disagreements.
    fn report_disagreements(&mut self, when: &str) -> bool {
        let found = self.simulation.describe_disagreements();
        self.findings.extend(found.iter().map(|text| Finding::new("convergence", format!("{when}: {text}"))));
        !found.is_empty()
    }

    fn heal_and_verify(&mut self, topics: &Rc<[Topic]>) {
        self.simulation.env.print_event(|| "all faults are healed; pending work must complete".to_owned());
        self.simulation.renew_event_limit();
        self.simulation.end_fault_phase();
        self.workload.request_stop();
        if self.simulation.are_guarantees_void() {
            return self.check_divergence();
        }
        if !self.wait_for_clients() {
            let (active, state) = (self.workload.active_client_count(), self.simulation.describe_problems());
            let text = format!("{active} clients have not finished 30 s after the last fault{state}");
            self.findings.push(Finding::new("liveness", text));
        }
        self.simulation.renew_event_limit();
        self.check_nodes_restart();
        if !self.simulation.plan.cluster.allows_progress() {
            return self.run_final_reads(topics);
        }
        self.check_membership_changes();
        if let Some(text) = self.poll(LIVENESS_US, COMPARE_US, Simulation::describe_replica_difference) {
            self.findings
                .push(Finding::new("liveness", format!("replicas are not equal after 30 s: {text}")));
        }
        // Check this before the final reads, which would wake hibernating groups.
        if let Some(text) = self.wait_until_resolved(Simulation::describe_unfinished_work) {
            self.findings.push(Finding::new("liveness", format!("60 s after the last fault, {text}")));
        }
        if self.wait_until_resolved(|simulation| simulation.describe_disagreements().pop()).is_some() {
            self.report_disagreements("60 s after the last fault");
        }
        self.run_final_reads(topics);
        let repaired = topics.iter().flat_map(Topic::topic_partitions).next();
        if let Some(repaired) = repaired.filter(|_| self.simulation.plan.cluster.balancing.is_some())
            && self.findings.iter().all(|finding| finding.known_fault().is_some())
            && let Err(text) = self.simulation.repair_during_throttled_moves(repaired.partition_key())
        {
            self.findings.push(Finding::new("liveness", text));
        }
        self.await_running_requests();
    }

    /// Runs until all requests have ended, or are old enough to count as endless on the slowest clock.
    fn await_running_requests(&mut self) {
        let slowest = self.simulation.plan.cluster.slowest_clock_per_mille();
        let until_us = self.simulation.env.now_us() + (REQUEST_MS_MAX + 1) * 1_000_000 / slowest;
        self.simulation.run_until(until_us, |simulation| simulation.env.running_requests.get() == 0);
    }

    /// Runs until `problem` returns `None`. Returns the problem that remains after [`BACKGROUND_US`].
    fn wait_until_resolved(&mut self, problem: fn(&Simulation) -> Option<String>) -> Option<String> {
        self.poll(BACKGROUND_US, POLL_US, problem)
    }

    fn poll(
        &mut self,
        for_us: u64,
        interval_us: u64,
        problem: fn(&Simulation) -> Option<String>,
    ) -> Option<String> {
        for _ in 0..for_us / interval_us {
            problem(&self.simulation)?;
            self.simulation.run_until(self.simulation.env.now_us() + interval_us, |_| false);
        }
        problem(&self.simulation)
    }

    /// Checks that diverged replicas stop serving. This is the only guarantee left after a disk restore has
    /// lost acknowledged records.
    fn check_divergence(&mut self) {
        if let Some(text) = self.wait_until_resolved(Simulation::describe_divergence) {
            self.findings.push(Finding::new("divergence", format!("unnoticed after 60 s: {text}")));
        }
    }

    /// Checks that every node starts again, unless its disk is corrupt or has lost data.
    fn check_nodes_restart(&mut self) {
        let until_us = self.simulation.env.now_us() + LIVENESS_US;
        self.simulation.run_until(until_us, |simulation| {
            simulation.servers.down_nodes().iter().all(|(_, is_corrupt, _)| *is_corrupt)
        });
        for (node, is_corrupt, reason) in self.simulation.servers.down_nodes() {
            if !is_corrupt && !self.simulation.has_exceeded_event_limit() {
                let text = format!("node {node} cannot start on an intact disk: {reason}");
                self.findings.push(Finding::new("invariant", text));
            }
        }
    }

    /// Checks that every membership change completes in time, unless a lost disk may prevent it.
    fn check_membership_changes(&mut self) {
        let until_us = self.simulation.env.now_us() + LIVENESS_US;
        let is_complete = |simulation: &Simulation| simulation.describe_pending_membership_change().is_none();
        if !self.simulation.run_until(until_us, is_complete) && !self.simulation.servers.is_any_disk_lost() {
            let text = self.simulation.describe_pending_membership_change().unwrap_or_default();
            let text = format!("a membership change is incomplete 30 s after the last fault: {text}");
            self.findings.push(Finding::new("liveness", text));
        }
    }

    /// Returns whether all clients finish in time. The final check needs that, because the client of the recreated
    /// topic must delete the records that no final read covers.
    fn wait_for_clients(&mut self) -> bool {
        let until_us = self.simulation.env.now_us() + LIVENESS_US;
        let workload = Rc::clone(&self.workload);
        let renewals =
            if self.simulation.plan.cluster.allows_progress() { 0 } else { EVENT_LIMIT_RENEWALS_MAX };
        (0..=renewals).any(|attempt| {
            if attempt > 0 {
                self.simulation.renew_event_limit();
            }
            self.simulation.run_until(until_us, |_| workload.active_client_count() == 0)
        })
    }

    fn run_final_reads(&mut self, topics: &Rc<[Topic]>) {
        self.workload
            .observations
            .record_simulator_event(Operation::Phase(Call::new(PhaseArgs { name: FINAL_PHASE.into() })));
        let partitions =
            topics.iter().filter(|topic| topic.is_in_history()).flat_map(Topic::topic_partitions);
        let replicas: Vec<_> = partitions
            .map(|partition| {
                let holders = self.simulation.servers.healthy_replica_nodes(partition.partition_key());
                (partition, holders)
            })
            .collect();
        let done: Rc<std::cell::Cell<bool>> = Rc::default();
        let done_flag = Rc::clone(&done);
        // Copies can be counted only if no records were deleted.
        let Plan { cluster, workload, .. } = &self.simulation.plan;
        let retains_all_records =
            cluster.retention_bytes + cluster.retention_ms == 0 && !workload.deletes_records;
        let should_check_copies = workload.copiers > 0 && retains_all_records && cluster.allows_progress();
        let busy_replicas: Vec<_> =
            replicas.iter().filter(|(partition, _)| !partition.is_idle()).cloned().collect();
        let auditing = should_check_copies
            .then(|| check_copies(Rc::clone(&self.workload), busy_replicas.clone(), self.random.fork(3)));
        let round_trip_us = 2 * self.simulation.plan.network.distance_us;
        let reading_by_rack = (round_trip_us > 0 && cluster.allows_progress())
            .then(|| read_from_every_rack(Rc::clone(&self.workload), busy_replicas, self.random.fork(4)));
        let replica_count: u64 = replicas.iter().map(|(_, nodes)| nodes.len() as u64).sum();
        let limit_us = FINAL_READS_US + replica_count * FINAL_ROUND_TRIPS_PER_REPLICA * round_trip_us;
        let reading = read_all_replicas(Rc::clone(&self.workload), replicas, self.random.fork(2));
        self.simulation.env.spawn_client(Box::pin(async move {
            if let Some(reading_by_rack) = reading_by_rack {
                reading_by_rack.await;
            }
            reading.await;
            if let Some(auditing) = auditing {
                auditing.await;
            }
            done_flag.set(true);
        }));
        // Small fetches among distant nodes take long, so the reads may continue for as long as they advance.
        let mut advanced = None;
        while !done.get() && advanced != Some(self.workload.observations.advancing_fetches.get()) {
            advanced = Some(self.workload.observations.advancing_fetches.get());
            self.simulation.run_until(self.simulation.env.now_us() + limit_us, |_| done.get());
        }
        self.has_read_all_replicas = done.get();
        if !self.has_read_all_replicas {
            let state = self.simulation.describe_problems();
            let text = format!("the final reads did not advance for {} s{state}", limit_us / 1_000_000);
            self.findings.push(Finding::new("liveness", text));
        }
    }

    fn check_guarantees(&mut self, history: &History) {
        let false_alarms = self.simulation.servers.describe_false_alarms();
        for text in self.simulation.servers.auditor.violations().iter().chain(&false_alarms) {
            self.findings.push(Finding::new("invariant", text));
        }
        self.findings.extend(self.workload.observations.take_findings());
        // Dropping the tasks checks the requests that are still running.
        drop(self.simulation.env.tasks.take());
        self.findings.extend(self.simulation.env.findings.take());
        self.check_history(history);
    }

    fn into_outcome(mut self) -> Outcome {
        if self.simulation.has_exceeded_event_limit() {
            self.findings.push(Finding::new("liveness", "event limit exceeded: endless message loop"));
        }
        let mut history = self.workload.observations.take_history();
        // The checker expects every record to be read in the final phase.
        if !self.has_read_all_replicas {
            history.events.retain(|event| !matches!(event.operation, Operation::Phase(_)));
            (0..).zip(&mut history.events).for_each(|(number, event)| event.number = number);
        }
        if !self.simulation.are_guarantees_void() {
            self.check_guarantees(&history);
        }
        if !self.simulation.plan.cluster.allows_progress() {
            self.findings.retain(|finding| !PROGRESS_RULES.contains(&&*finding.rule));
        }
        let (findings, expected_failures) = split_off_known(self.findings);
        for finding in expected_failures.iter().chain(&findings) {
            let label =
                finding.known_fault().map_or("FOUND".to_owned(), |name| format!("KNOWN FAULT {name},"));
            self.simulation.env.print_event(|| format!("{label} {finding}"));
        }
        let mut counters = self.simulation.counters();
        counters.extend(self.workload.observations.coverage_counts());
        let Simulation { env, plan, .. } = &self.simulation;
        let failure =
            findings.first().or(expected_failures.first()).map(|finding| (&*finding.rule, &*finding.text));
        let trace = env.trace.borrow();
        Outcome {
            timeline: env
                .recording
                .as_ref()
                .map(|recording| recording.render_page(plan.seed, env.now_us(), failure)),
            plan: self.simulation.plan.clone(),
            findings,
            expected_failures,
            trace_hash: trace.hash(),
            trace_events: trace.event_count(),
            simulated_us: self.simulation.env.now_us(),
            operations: history.events.len() as u64,
            acknowledged: self.workload.observations.acknowledged_batches(),
            counters,
            faults: self.simulation.fault_counts(),
            stops: self.simulation.servers.auditor.stops.clone(),
            history,
            has_read_all_replicas: self.has_read_all_replicas,
        }
    }
}
