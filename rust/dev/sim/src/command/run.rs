//! The `run` command, which runs many schedules and fails if any of them has a finding.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use chronik_sim::{Campaign, Mode, OutputMode};

use super::minimise::{LIMIT_SECONDS, minimise_and_save};
use super::report::{
    print_and_check_coverage, print_faults, print_findings, print_new_known_faults, print_rules,
    print_totals, read_plan,
};
use super::source::Generator;
use super::{available_cores, silence_panics};

/// Number of schedules of a run without a time budget.
const DEFAULT_SEEDS: u64 = 100;
/// Number of schedules from which a run can be expected to take every rare path.
const COVERAGE_SCHEDULES_MIN: u64 = 2_000;
/// Number of schedules between two progress lines.
const PROGRESS_EVERY: u64 = 100;

/// Run many schedules.
#[derive(Debug, clap::Args)]
pub(crate) struct Run {
    /// Number of seeds; by default 100, or as many as fit in `--minutes`.
    #[arg(long)]
    seeds: Option<u64>,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Start no further schedule after this many minutes.
    #[arg(long)]
    minutes: Option<f64>,
    #[command(flatten)]
    generator: Generator,
    /// Number of schedules to run in parallel; by default one per core.
    #[arg(long)]
    threads: Option<usize>,
    /// Fail unless every rare path was taken at least this many times. It applies from 2,000 mixed schedules on.
    #[arg(long)]
    coverage: Option<u64>,
    /// Directory of saved plans to run first.
    #[arg(long)]
    regressions: Option<PathBuf>,
    /// Directory for the minimised plans, histories and timelines of failed schedules.
    #[arg(long, default_value = "target/sim")]
    keep: PathBuf,
    /// Stop after this many failed schedules.
    #[arg(long)]
    failures: Option<usize>,
    /// Minimise the first failure of this many rules, beginning with the rarest.
    #[arg(long, default_value_t = 3)]
    minimise: usize,
    /// Enable this mutant (injected bug).
    #[cfg(feature = "mutants")]
    #[arg(long)]
    mutant: Option<String>,
}

impl Run {
    pub(crate) fn execute(&self) -> Result<bool, String> {
        let limit = self.minutes.map(|minutes| Duration::try_from_secs_f64(minutes * 60.0)).transpose();
        let limit = limit.map_err(|error| format!("invalid --minutes: {error}"))?;
        silence_panics();
        let mut passed = self.run_regressions()?;
        let campaign = Campaign {
            draw: self.generator.mode.generator(),
            from: self.from,
            seeds: self.seeds.unwrap_or(if self.minutes.is_some() { u64::MAX } else { DEFAULT_SEEDS }),
            duration_ms: self.generator.seconds * 1_000,
            limit,
            threads: self.threads.unwrap_or_else(available_cores),
            failures_max: self.failures.unwrap_or(usize::MAX),
        };
        println!("running the seeds from {} on, with {} threads", campaign.from, campaign.threads);
        #[cfg(feature = "mutants")]
        let mutant = super::mutants::parse_mutant(self.mutant.as_deref())?;
        let init_thread = || {
            #[cfg(feature = "mutants")]
            return mutant.map(chronik_mutants::inject);
        };
        let started = Instant::now();
        let totals = campaign.run(init_thread, |outcome, totals| {
            let completed = totals.schedules + 1;
            if !outcome.findings.is_empty() {
                println!("seed {} FAILED after {} s:", outcome.plan.seed, started.elapsed().as_secs());
                print_findings(outcome);
            }
            print_new_known_faults(outcome, totals);
            // A schedule that never ends can be replayed only if its seed is known.
            if completed.is_multiple_of(PROGRESS_EVERY)
                || limit.is_some_and(|limit| started.elapsed() >= limit)
            {
                println!("{completed} schedules; still running: {:?}", totals.running);
            }
        });
        print_faults(&totals);
        let can_cover_all = totals.schedules >= COVERAGE_SCHEDULES_MIN && self.generator.mode == Mode::Mixed;
        passed &= print_and_check_coverage(&totals, self.coverage.filter(|_| can_cover_all).unwrap_or(0));
        if self.coverage.is_some() && !can_cover_all {
            println!(
                "coverage is not enforced, because that needs {COVERAGE_SCHEDULES_MIN} schedules of mixed mode"
            );
        }
        print_totals(&totals);
        print_rules(&totals);
        let mut rules: Vec<_> = totals.rules.iter().collect();
        rules.sort_by_key(|(_, found)| found.schedules);
        for (rule, found) in rules.into_iter().take(self.minimise) {
            minimise_and_save(&self.generator.draw(found.first_seed), rule, LIMIT_SECONDS, &self.keep)?;
        }
        Ok(passed && totals.failures.is_empty())
    }

    /// Runs the saved plans of schedules that failed in the past. Returns whether all of them pass.
    fn run_regressions(&self) -> Result<bool, String> {
        let Some(folder) = &self.regressions else { return Ok(true) };
        let entries = std::fs::read_dir(folder)
            .map_err(|error| format!("cannot list {}: {error}", folder.display()))?;
        let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "toml"));
        paths.sort();
        let mut passed = true;
        for path in &paths {
            let outcome = chronik_sim::run(&read_plan(path)?, OutputMode::Quiet);
            if !outcome.findings.is_empty() {
                println!("{} FAILED again:", path.display());
                print_findings(&outcome);
                passed = false;
            }
        }
        println!("{} regression schedules ran", paths.len());
        Ok(passed)
    }
}
