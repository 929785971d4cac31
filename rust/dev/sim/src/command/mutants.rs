//! The `mutants` command. It checks that schedules detect every mutant (injected bug), and that they report
//! nothing for the unmodified broker.

use std::time::Instant;

use chronik_mutants::{Mutant, inject};
use chronik_sim::{Campaign, OutputMode, Plan, run};

use super::report::{print_findings, print_totals};
use super::{available_cores, silence_panics};

/// Check that schedules detect each mutant (injected bug).
#[derive(Debug, clap::Args)]
pub(crate) struct Mutants {
    /// Maximum number of schedules per mutant.
    #[arg(long, default_value_t = 200)]
    seeds: u64,
    /// Number of schedules to run without a mutant.
    #[arg(long, default_value_t = 500)]
    clean: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Duration of the fault phase, in simulated seconds.
    #[arg(long, default_value_t = 20)]
    seconds: u64,
    /// Run only the mutants whose name contains this text.
    #[arg(long)]
    only: Option<String>,
}

/// Returns the mutant with the given name, or an error that lists the valid names.
pub(super) fn parse_mutant(name: Option<&str>) -> Result<Option<Mutant>, String> {
    name.map(|name| {
        Mutant::by_name(name).ok_or_else(|| {
            let known: Vec<_> = Mutant::ALL.iter().map(|mutant| mutant.name()).collect();
            format!("unknown mutant {name:?}; expected one of {}", known.join(", "))
        })
    })
    .transpose()
}

impl Mutants {
    pub(crate) fn execute(&self) -> Result<bool, String> {
        silence_panics();
        let started = Instant::now();
        let is_selected = |mutant: &&Mutant| match &self.only {
            Some(part) => mutant.name().contains(part),
            None => !mutant.needs_directed_test(),
        };
        let mut survivors = Vec::new();
        for mutant in Mutant::ALL.iter().filter(is_selected) {
            if !self.try_to_kill(*mutant) {
                survivors.push(mutant.name());
            }
        }
        let clean_failures = self.run_schedules_without_mutant();
        println!(
            "{} of {} mutants killed, {clean_failures} of {} clean schedules failed, {:.0} s",
            Mutant::ALL.iter().filter(is_selected).count() - survivors.len(),
            Mutant::ALL.iter().filter(is_selected).count(),
            self.clean,
            started.elapsed().as_secs_f64()
        );
        survivors.iter().for_each(|name| println!("SURVIVED: {name}"));
        Ok(survivors.is_empty() && clean_failures == 0)
    }

    fn build_campaign(&self, seeds: u64, failures_max: usize) -> Campaign {
        Campaign {
            draw: Plan::draw,
            from: self.from,
            seeds,
            duration_ms: self.seconds * 1_000,
            limit: None,
            threads: available_cores(),
            failures_max,
        }
    }

    fn try_to_kill(&self, mutant: Mutant) -> bool {
        let started = Instant::now();
        let totals = self.build_campaign(self.seeds, 1).run(|| inject(mutant), |_, _| ());
        let first_failure = totals.failures.iter().next();
        let first_finding = first_failure.and_then(|(seed, findings)| Some((seed, findings.first()?)));
        let seconds = started.elapsed().as_secs_f64();
        match first_finding {
            Some((seed, finding)) => println!(
                "{:<28} killed by {:<20} after {:>3} schedules, seed {seed}, {seconds:.0} s",
                mutant.name(),
                finding.rule,
                totals.schedules
            ),
            None => println!("{:<28} SURVIVED {} schedules, {seconds:.0} s", mutant.name(), totals.schedules),
        }
        first_failure.is_some_and(|(seed, _)| self.passes_without_mutant(*seed))
    }

    /// A schedule that fails anyway says nothing about the mutant.
    fn passes_without_mutant(&self, seed: u64) -> bool {
        let outcome = run(&Plan::draw(seed, self.seconds * 1_000), OutputMode::Quiet);
        if !outcome.findings.is_empty() {
            println!("seed {seed} also FAILED without the mutant:");
            print_findings(&outcome);
        }
        outcome.findings.is_empty()
    }

    fn run_schedules_without_mutant(&self) -> usize {
        let totals = self.build_campaign(self.clean, usize::MAX).run(
            || (),
            |outcome, _| {
                if !outcome.findings.is_empty() {
                    println!("clean seed {} FAILED:", outcome.plan.seed);
                    print_findings(outcome);
                }
            },
        );
        print_totals(&totals);
        totals.failures.len()
    }
}
