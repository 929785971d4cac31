//! Shrinks a failing plan while it still violates the same rule. The minimiser removes faults, clients and settings,
//! and cuts the time before and after the faults, until nothing more can be removed or its time is up.

use std::time::{Duration, Instant};

use crate::plan::{Fault, Noise, Plan};
use crate::schedule::{OutputMode, run};

/// Number of seeds with which a candidate is tried. Removing anything changes all later random numbers, so a candidate
/// often passes with the original seed although it has everything that the failure needs.
const SEEDS_MAX: u64 = 6;
/// The time for which the clients run before the first fault of a shortened plan, in milliseconds.
const WARM_UP_MS: u64 = 1_000;

struct Minimiser {
    rule: String,
    best: Plan,
    /// The number of seeds per candidate in this pass. The first passes use one, because large plans are slow.
    seeds: u64,
    /// The time after which no further candidate is tried.
    deadline: Instant,
}

/// Returns a smaller plan that violates `rule` as `plan` does, or `plan` itself if none is found within `limit`.
/// `rule` can also be the name of a known fault.
pub fn minimise(plan: &Plan, rule: &str, limit: Duration) -> Plan {
    let mut minimiser =
        Minimiser { rule: rule.to_owned(), best: plan.clone(), seeds: 1, deadline: Instant::now() + limit };
    for seeds in [1, SEEDS_MAX] {
        minimiser.seeds = seeds;
        while minimiser.run_pass() {}
    }
    minimiser.best
}

impl Minimiser {
    /// Tries every reduction once. Returns whether the plan has become smaller.
    fn run_pass(&mut self) -> bool {
        let before = self.best.clone();
        // An earlier check for convergence could coincide with the end of a fault, and fail for that reason.
        if self.best.quiet_ms == 0 {
            self.shorten_fault_phase();
            self.start_faults_earlier();
        }
        self.drop_faults();
        self.simplify();
        self.best != before
    }

    /// Runs a candidate, and makes it the best plan if it violates the same rule. Returns whether it did.
    fn try_plan(&mut self, plan: Plan) -> bool {
        if plan == self.best {
            return false;
        }
        let seeds = (plan.seed..).take(self.seeds as usize).take_while(|_| Instant::now() < self.deadline);
        let fails = |plan: &Plan| run(plan, OutputMode::Quiet).find(&self.rule).is_some();
        let failing = seeds.map(|seed| Plan { seed, ..plan.clone() }).find(fails);
        failing.map(|plan| self.best = plan).is_some()
    }

    fn start_faults_earlier(&mut self) {
        let mut plan = self.best.clone();
        let by_ms = plan
            .faults
            .first()
            .map_or(0, |fault| fault.at_ms.min(plan.duration_ms).saturating_sub(WARM_UP_MS));
        plan.duration_ms -= by_ms;
        plan.faults.iter_mut().for_each(|fault| fault.at_ms = fault.at_ms.saturating_sub(by_ms));
        self.try_plan(plan);
    }

    fn shorten_fault_phase(&mut self) {
        loop {
            let mut plan = self.best.clone();
            plan.duration_ms = plan.duration_ms * 2 / 3;
            plan.faults.retain(|fault| fault.at_ms < plan.duration_ms);
            if plan.duration_ms < 500 || !self.try_plan(plan) {
                return;
            }
        }
    }

    /// Tries to remove all faults, then each half, then each quarter, down to single faults.
    fn drop_faults(&mut self) {
        let mut size = self.best.faults.len();
        while size > 0 {
            let mut start = 0;
            while start < self.best.faults.len() {
                let mut plan = self.best.clone();
                let kept = |(index, fault): (usize, &Fault)| {
                    (!(start..start + size).contains(&index)).then(|| fault.clone())
                };
                plan.faults = self.best.faults.iter().enumerate().filter_map(kept).collect();
                if !self.try_plan(plan) {
                    start += size;
                }
            }
            size /= 2;
        }
    }

    fn simplify(&mut self) {
        let reductions: &[fn(&mut Plan)] = &[
            |plan| plan.workload.pinned_per_mille = 0,
            |plan| plan.workload.users = false,
            |plan| plan.workload.registry_clients = 0,
            |plan| plan.workload.topic_churn = false,
            |plan| plan.workload.consumers = 0,
            |plan| plan.workload.scanners = 0,
            |plan| plan.workload.session_readers = 0,
            |plan| plan.workload.idempotent_writers = 0,
            |plan| plan.workload.leader_ack_writers = 0,
            |plan| plan.workload.rivals = false,
            |plan| plan.workload.transactional_writers = 0,
            |plan| (plan.workload.members, plan.workload.newer_members) = (0, 0),
            |plan| plan.workload.copiers = 0,
            |plan| plan.workload.committers = 0,
            |plan| plan.workload.share_consumers = 0,
            |plan| plan.workload.library_consumers = 0,
            |plan| plan.workload.library_producers = 0,
            |plan| plan.workload.table_retention_ms = 0,
            |plan| plan.workload.writers = 0,
            |plan| plan.workload.end_readers = 0,
            |plan| plan.workload.wide_readers = 0,
            |plan| plan.workload.padding_bytes = 0,
            |plan| plan.workload.timeout_ms = None,
            |plan| plan.cluster.idle_partitions = plan.cluster.idle_partitions.min(3),
            |plan| plan.cluster.idle_partitions = 0,
            |plan| plan.cluster.consistency.clear(),
            |plan| plan.cluster.settings.clear(),
            |plan| plan.cluster.memory_limit_mib = None,
            |plan| plan.cluster.replication_factor = None,
            |plan| plan.cluster.shards_max = None,
            |plan| plan.cluster.balancing = None,
            |plan| plan.network.distance_us = 0,
            |plan| plan.network.noise = Noise::default(),
            |plan| plan.cluster.topics.truncate(1),
        ];
        for reduce in reductions {
            let mut plan = self.best.clone();
            reduce(&mut plan);
            self.try_plan(plan);
        }
        for setting in self.best.cluster.settings.clone() {
            let mut plan = self.best.clone();
            plan.cluster.settings.retain(|other| *other != setting);
            if plan.cluster.check_settings().is_ok() {
                self.try_plan(plan);
            }
        }
    }
}
