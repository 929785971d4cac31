//! Runs the schedules of a range of seeds on several threads and aggregates their outcomes. A campaign stops
//! at its last seed, its time limit or its failure limit.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::finding::Finding;
use crate::plan::Plan;
use crate::schedule::{Outcome, OutputMode, run};

/// The seeds to run, and the limits of the run.
#[derive(Clone, Copy, Debug)]
pub struct Campaign {
    /// Generates the plan of a seed and a duration, such as [`Plan::draw`].
    pub draw: fn(u64, u64) -> Plan,
    /// The first seed.
    pub from: u64,
    /// Number of consecutive seeds.
    pub seeds: u64,
    /// Duration of each schedule's fault phase, in simulated milliseconds.
    pub duration_ms: u64,
    /// Real time after which no further schedule is started.
    pub limit: Option<Duration>,
    /// Number of schedules that run in parallel.
    pub threads: usize,
    /// Number of failed schedules after which no further schedule is started.
    pub failures_max: usize,
}

/// The aggregated outcomes of a campaign.
#[derive(Debug, Default)]
pub struct Totals {
    /// Number of completed schedules.
    pub schedules: u64,
    /// Number of schedules without complete final reads.
    pub without_final_reads: u64,
    /// Simulated time, in microseconds.
    pub simulated_us: u64,
    /// Number of client operations.
    pub operations: u64,
    /// Number of acknowledged batches.
    pub acknowledged: u64,
    /// Number of trace events.
    pub events: u64,
    /// The node and coverage counters, by name.
    pub counters: BTreeMap<String, u64>,
    /// Number of faults that took effect, by kind.
    pub faults: BTreeMap<&'static str, u64>,
    /// The findings of the failed schedules, by seed.
    pub failures: BTreeMap<u64, Vec<Finding>>,
    /// How often each rule was broken, by name.
    pub rules: BTreeMap<String, RuleTotals>,
    /// How often each known fault showed, by name.
    pub known_faults: BTreeMap<&'static str, RuleTotals>,
    /// The seeds of the schedules that have started and not ended, at most one per thread.
    pub running: BTreeSet<u64>,
    /// Real time that the campaign took.
    pub elapsed: Duration,
}

/// The schedules that have broken one rule, or shown one known fault.
#[derive(Debug)]
pub struct RuleTotals {
    /// Their number.
    pub schedules: u64,
    /// The seed of the first one to finish.
    pub first_seed: u64,
    /// The real time until it finished.
    pub first_after: Duration,
}

impl Totals {
    fn add(&mut self, outcome: Outcome, elapsed: Duration) {
        self.schedules += 1;
        self.without_final_reads += u64::from(!outcome.has_read_all_replicas);
        self.simulated_us += outcome.simulated_us;
        self.operations += outcome.operations;
        self.acknowledged += outcome.acknowledged;
        self.events += outcome.trace_events;
        for (name, count) in &outcome.counters {
            *self.counters.entry(name.clone()).or_default() += count;
        }
        for (name, count) in &outcome.faults {
            *self.faults.entry(name).or_default() += count;
        }
        let rules: BTreeSet<_> = outcome.findings.iter().map(|finding| finding.rule.clone()).collect();
        let first = || RuleTotals { schedules: 0, first_seed: outcome.plan.seed, first_after: elapsed };
        for rule in rules {
            self.rules.entry(rule).or_insert_with(first).schedules += 1;
        }
        let faults: BTreeSet<_> = outcome.expected_failures.iter().filter_map(Finding::known_fault).collect();
        for fault in faults {
            self.known_faults.entry(fault).or_insert_with(first).schedules += 1;
        }
        if !outcome.findings.is_empty() {
            self.failures.insert(outcome.plan.seed, outcome.findings);
        }
    }
}

impl Campaign {
    /// Runs the schedules. Each thread first calls `init_thread` and keeps its result as a guard.
    /// `on_outcome` is called for each outcome, never concurrently.
    pub fn run<G>(
        &self,
        init_thread: impl Fn() -> G + Sync,
        on_outcome: impl Fn(&Outcome, &Totals) + Sync,
    ) -> Totals {
        let started = Instant::now();
        let next_seed = AtomicU64::new(self.from);
        let should_stop = AtomicBool::new(false);
        let totals = Mutex::new(Totals::default());
        std::thread::scope(|scope| {
            for _ in 0..self.threads.max(1) {
                scope.spawn(|| {
                    let _guard = init_thread();
                    while !should_stop.load(Ordering::Relaxed) {
                        let seed = next_seed.fetch_add(1, Ordering::Relaxed);
                        if seed - self.from >= self.seeds
                            || self.limit.is_some_and(|limit| started.elapsed() >= limit)
                        {
                            return;
                        }
                        totals.lock().running.insert(seed);
                        let outcome = run(&(self.draw)(seed, self.duration_ms), OutputMode::Quiet);
                        let mut totals = totals.lock();
                        totals.running.remove(&seed);
                        on_outcome(&outcome, &totals);
                        totals.add(outcome, started.elapsed());
                        if totals.failures.len() >= self.failures_max {
                            should_stop.store(true, Ordering::Relaxed);
                        }
                    }
                });
            }
        });
        let mut totals = totals.into_inner();
        totals.elapsed = started.elapsed();
        totals
    }
}
