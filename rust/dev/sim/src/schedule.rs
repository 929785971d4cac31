//! One schedule from start to verdict: a phase with faults, then a healed cluster in which everything pending ends, all
//! replicas become equal and every one of them is read to the end.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;

use chronik_history::{Call, FINAL_PHASE, History, Operation, PhaseArgs, check};

use crate::client::{
    HistoryCheckpoint, Topic, Workload, check_copies, create_topics, create_users, read_all_replicas,
};
use crate::plan::Plan;
use crate::random::Random;
use crate::simulation::{ClusterSnapshot, RewindStep, Simulation};

/// Simulated time in which the cluster must have its topics, in microseconds.
const SETUP_US: u64 = 60_000_000;
/// Simulated time in which everything pending must end once all is healed, in microseconds.
const LIVENESS_US: u64 = 30_000_000;
/// The same for background work, in microseconds. It may first wait 30 s until a dead member leaves the ISR.
const BACKGROUND_US: u64 = 60_000_000;
/// Simulated time between two checks of a condition that is expensive to evaluate, in microseconds.
const POLL_US: u64 = 500_000;
/// Simulated time for the reads of the last phase, in microseconds.
const FINAL_READS_US: u64 = 60_000_000;

/// What became of a schedule.
#[derive(Debug)]
pub struct Outcome {
    /// The schedule.
    pub plan: Plan,
    /// What was wrong: nothing, if the schedule passed.
    pub findings: Vec<Finding>,
    /// Fingerprint of everything that happened.
    pub trace_hash: u64,
    /// Events that the fingerprint covers.
    pub trace_events: u64,
    /// Simulated time, in microseconds.
    pub simulated_us: u64,
    /// Operations that clients began.
    pub operations: u64,
    /// Sends that were acknowledged.
    pub acknowledged: u64,
    /// What nodes counted, over all of them.
    pub counters: BTreeMap<String, u64>,
    /// How often each kind of fault took effect.
    pub faults: BTreeMap<&'static str, u64>,
    /// Why replicas stopped.
    pub stops: BTreeMap<String, u64>,
    /// What clients saw.
    pub history: History,
    /// The page that [`OutputMode::Timeline`] asks for; none of a run that panics.
    pub timeline: Option<String>,
}

/// How much of a run is told on standard output while it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputMode {
    /// Nothing.
    Quiet,
    /// Starts, faults, elections, and what was found.
    Events,
    /// The same and every operation of a client.
    EventsAndOperations,
    /// Nothing; the outcome has the page of a timeline.
    Timeline,
}

/// Something that must not be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The rule that was broken: one of the checker's, or `invariant`, `liveness`, `divergence`, `panic`.
    pub rule: String,
    /// What was seen, and what should have been.
    pub text: String,
}

impl Finding {
    fn new(rule: &str, text: impl Into<String>) -> Finding {
        Finding { rule: rule.to_owned(), text: text.into() }
    }
}

/// Runs a plan.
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
            }
        }
    }
}

struct Schedule {
    simulation: Simulation,
    workload: Rc<Workload>,
    random: Random,
    findings: Vec<Finding>,
    /// The state of the cluster and of its clients that may be put back.
    saved_state: Option<(ClusterSnapshot, HistoryCheckpoint)>,
}

impl Schedule {
    fn new(plan: &Plan, output_mode: OutputMode) -> Schedule {
        let simulation = Simulation::new(plan.clone(), output_mode);
        let slowest = plan.cluster.clock_per_mille.iter().copied().min().unwrap_or(1_000).min(1_000);
        let workload =
            Workload::new(&simulation.env, simulation.servers.ids(), plan.workload.clone(), slowest);
        Schedule {
            simulation,
            workload,
            random: Random::new(plan.seed ^ 0x0063_726f_7764),
            findings: Vec::new(),
            saved_state: None,
        }
    }

    fn run(mut self) -> Outcome {
        if let Some(topics) = self.set_up() {
            let topics: Rc<[Topic]> = topics.into();
            self.workload.start(&topics, &mut self.random);
            self.simulation.schedule_faults();
            let end_us = self.simulation.env.now_us() + self.simulation.plan.duration_ms * 1_000;
            while self.simulation.run_until(end_us, Simulation::has_pending_rewind) {
                self.handle_rewind(&topics);
            }
            self.heal_and_verify(&topics);
        }
        self.into_outcome()
    }

    /// Creates the topics and users of the plan, before any fault.
    fn set_up(&mut self) -> Option<Vec<Topic>> {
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
        if !self.simulation.run_until(SETUP_US, |_| created.borrow().is_some()) {
            self.findings.push(Finding::new("liveness", "the topics were never created"));
        }
        created.take()
    }

    /// Takes the state of the cluster, or puts it back: then what was seen until now is judged, and what was seen since
    /// the state was taken has not happened. New clients find what was acknowledged before, and nothing of what came
    /// after.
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
        for anomaly in &check(history).anomalies {
            self.findings.push(Finding::new(anomaly.rule.name(), &*anomaly.explanation));
        }
    }

    fn heal_and_verify(&mut self, topics: &Rc<[Topic]>) {
        self.simulation.env.print_event(|| "all faults are healed; pending work must complete".to_owned());
        self.simulation.heal();
        self.workload.close();
        if self.simulation.are_guarantees_void() {
            return self.check_divergence();
        }
        let until_us = self.simulation.env.now_us() + LIVENESS_US;
        let workload = Rc::clone(&self.workload);
        if !self.simulation.run_until(until_us, |_| workload.active_clients() == 0) {
            let (active, state) = (workload.active_clients(), self.simulation.describe_problems());
            let text = format!("{active} clients have not finished 30 s after the last fault{state}");
            self.findings.push(Finding::new("liveness", text));
        }
        self.check_nodes_restart();
        self.check_membership_changes();
        let until_us = self.simulation.env.now_us() + LIVENESS_US;
        if !self.simulation.run_until(until_us, |simulation| simulation.replica_difference().is_none()) {
            let text = self.simulation.replica_difference().unwrap_or_default();
            self.findings
                .push(Finding::new("liveness", format!("replicas are not equal after 30 s: {text}")));
        }
        // Before the last reads, which would wake hibernating groups.
        if let Some(text) = self.wait_until_resolved(Simulation::unfinished_work) {
            self.findings.push(Finding::new("liveness", format!("60 s after the last fault, {text}")));
        }
        self.run_final_reads(topics);
    }

    /// Runs until `problem` reports none. Returns the problem that remains after [`BACKGROUND_US`].
    fn wait_until_resolved(&mut self, problem: fn(&Simulation) -> Option<String>) -> Option<String> {
        let until_us = self.simulation.env.now_us() + BACKGROUND_US;
        while self.simulation.env.now_us() < until_us {
            problem(&self.simulation)?;
            self.simulation.run_until(self.simulation.env.now_us() + POLL_US, |_| false);
        }
        problem(&self.simulation)
    }

    /// A restored disk may have lost acknowledged records, but replicas that differ must stop serving.
    fn check_divergence(&mut self) {
        if let Some(text) = self.wait_until_resolved(Simulation::divergence) {
            self.findings.push(Finding::new("divergence", format!("unnoticed after 60 s: {text}")));
        }
    }

    /// A node that cannot start must have a damaged disk.
    fn check_nodes_restart(&mut self) {
        let until_us = self.simulation.env.now_us() + LIVENESS_US;
        self.simulation.run_until(until_us, |simulation| {
            simulation.servers.down_nodes().iter().all(|(_, is_corrupt, _)| *is_corrupt)
        });
        for (node, is_corrupt, reason) in self.simulation.servers.down_nodes() {
            if !is_corrupt {
                let text = format!("node {node} cannot start on an intact disk: {reason}");
                self.findings.push(Finding::new("liveness", text));
            }
        }
    }

    /// Every change of members comes about in time, unless a damaged disk prevents it.
    fn check_membership_changes(&mut self) {
        let until_us = self.simulation.env.now_us() + LIVENESS_US;
        let settled = |simulation: &Simulation| simulation.describe_pending_change().is_none();
        if !self.simulation.run_until(until_us, settled) && !self.simulation.servers.is_any_disk_lost() {
            let text = self.simulation.describe_pending_change().unwrap_or_default();
            let text = format!("a membership change is incomplete 30 s after the last fault: {text}");
            self.findings.push(Finding::new("liveness", text));
        }
    }

    fn run_final_reads(&mut self, topics: &Rc<[Topic]>) {
        self.workload
            .observations
            .record_marker(Operation::Phase(Call::new(PhaseArgs { name: FINAL_PHASE.into() })));
        let partitions =
            topics.iter().filter(|topic| !topic.is_for_users()).flat_map(Topic::topic_partitions);
        let replicas: Vec<_> = partitions
            .map(|partition| {
                let holders = self.simulation.servers.healthy_replica_nodes(partition.partition_key());
                (partition, holders)
            })
            .collect();
        let done: Rc<std::cell::Cell<bool>> = Rc::default();
        let done_flag = Rc::clone(&done);
        // Copies can only be counted where nothing was deleted.
        let Plan { cluster, workload, .. } = &self.simulation.plan;
        let retains_all_records =
            cluster.retention_bytes + cluster.retention_ms == 0 && !workload.deletes_records;
        let should_check_copies = workload.copiers > 0 && retains_all_records;
        let auditing = should_check_copies
            .then(|| check_copies(Rc::clone(&self.workload), replicas.clone(), self.random.fork(3)));
        let reading = read_all_replicas(Rc::clone(&self.workload), replicas, self.random.fork(2));
        self.simulation.env.spawn_client(Box::pin(async move {
            reading.await;
            if let Some(auditing) = auditing {
                auditing.await;
            }
            done_flag.set(true);
        }));
        let until_us = self.simulation.env.now_us() + FINAL_READS_US;
        if !self.simulation.run_until(until_us, |_| done.get()) {
            let state = self.simulation.describe_problems();
            let text = format!("the final reads did not finish within 60 s{state}");
            self.findings.push(Finding::new("liveness", text));
        }
    }

    fn check_guarantees(&mut self, history: &History) {
        let false_alarms = self.simulation.servers.false_alarms();
        for text in self.simulation.servers.auditor.violations().iter().chain(&false_alarms) {
            self.findings.push(Finding::new("invariant", text));
        }
        for text in self.workload.observations.take_violations() {
            self.findings.push(Finding::new("complaint", text));
        }
        self.check_history(history);
    }

    fn into_outcome(mut self) -> Outcome {
        if self.simulation.has_exceeded_event_limit() {
            self.findings.push(Finding::new("liveness", "event limit exceeded: endless message loop"));
        }
        let history = self.workload.observations.take_history();
        if !self.simulation.are_guarantees_void() {
            self.check_guarantees(&history);
        }
        for finding in &self.findings {
            self.simulation.env.print_event(|| format!("FOUND {}: {}", finding.rule, finding.text));
        }
        let mut counters = self.simulation.counters();
        counters.extend(self.workload.observations.coverage_counts());
        let Simulation { env, plan, .. } = &self.simulation;
        let failure = self.findings.first().map(|finding| (&*finding.rule, &*finding.text));
        let trace = env.trace.borrow();
        Outcome {
            timeline: env
                .recording
                .as_ref()
                .map(|recording| recording.render_page(plan.seed, env.now_us(), failure)),
            plan: self.simulation.plan.clone(),
            findings: self.findings,
            trace_hash: trace.hash(),
            trace_events: trace.event_count(),
            simulated_us: self.simulation.env.now_us(),
            operations: history.events.len() as u64,
            acknowledged: self.workload.observations.acknowledged(),
            counters,
            faults: self.simulation.fault_counts(),
            stops: self.simulation.servers.auditor.stops.clone(),
            history,
        }
    }
}
