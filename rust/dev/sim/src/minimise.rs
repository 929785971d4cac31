//! Shrinks a failing plan while it still violates the same rule. The minimiser shortens the fault phase,
//! removes faults, removes clients, and then removes faults again.

use std::time::{Duration, Instant};

use crate::plan::{Fault, Plan};
use crate::schedule::{Outcome, OutputMode, run};

/// Maximum number of candidate plans to run.
const TRIES_MAX: usize = 150;
/// Real time after which no further candidate is tried.
const TIME_MAX: Duration = Duration::from_secs(90);

struct Minimiser {
    rule: String,
    best: Plan,
    tries: usize,
    started: Instant,
}

/// Returns a smaller plan that violates the same rule as the first finding of `outcome`, or the original plan
/// if none is found.
pub fn minimise(outcome: &Outcome) -> Plan {
    let Some(finding) = outcome.findings.first() else { return outcome.plan.clone() };
    let mut minimiser = Minimiser {
        rule: finding.rule.clone(),
        best: outcome.plan.clone(),
        tries: 0,
        started: Instant::now(),
    };
    // An earlier check for convergence could coincide with the end of a fault, and fail for that reason.
    if outcome.plan.quiet_ms == 0 {
        minimiser.shorten_fault_phase();
    }
    minimiser.drop_faults();
    minimiser.drop_clients();
    minimiser.drop_faults();
    minimiser.best
}

impl Minimiser {
    /// Runs a candidate, and makes it the best plan if it violates the same rule. Returns whether it did.
    fn try_plan(&mut self, plan: Plan) -> bool {
        if self.tries >= TRIES_MAX || self.started.elapsed() >= TIME_MAX || plan == self.best {
            return false;
        }
        self.tries += 1;
        let fails = run(&plan, OutputMode::Quiet).findings.iter().any(|finding| finding.rule == self.rule);
        if fails {
            self.best = plan;
        }
        fails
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

    fn drop_clients(&mut self) {
        let reductions: [fn(&mut Plan); 16] = [
            |plan| plan.workload.users = false,
            |plan| plan.workload.topic_churn = false,
            |plan| plan.workload.consumers = 0,
            |plan| plan.workload.scanners = 0,
            |plan| plan.workload.session_readers = 0,
            |plan| plan.workload.idempotent_writers = 0,
            |plan| plan.workload.rivals = false,
            |plan| plan.workload.transactional_writers = 0,
            |plan| plan.workload.writers = plan.workload.writers.min(1),
            |plan| plan.workload.end_readers = 0,
            |plan| plan.workload.wide_readers = 0,
            |plan| plan.cluster.idle_partitions = plan.cluster.idle_partitions.min(3),
            |plan| plan.cluster.idle_partitions = 0,
            |plan| plan.cluster.consistency.clear(),
            |plan| plan.network.distance_us = 0,
            |plan| plan.cluster.topics.truncate(1),
        ];
        for reduce in reductions {
            let mut plan = self.best.clone();
            reduce(&mut plan);
            self.try_plan(plan);
        }
    }
}
