//! The `minimise` command, which shrinks a failing plan and saves it with its history and timeline.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use chronik_sim::{OutputMode, Plan, minimise, run};

use super::report::{print_findings, rerun_and_save_timeline, save_history, save_plan};
use super::silence_panics;
use super::source::PlanSource;

/// The default time after which a plan is not shrunk any further, in seconds.
pub(super) const LIMIT_SECONDS: u64 = 90;

/// Shrink a failing schedule.
#[derive(Debug, clap::Args)]
pub(crate) struct Minimise {
    #[command(flatten)]
    source: PlanSource,
    /// The rule that the smaller plan must still violate, or the known fault that it must still show; by default the
    /// rule of the first finding.
    #[arg(long)]
    rule: Option<String>,
    /// Try no further plan after this many seconds.
    #[arg(long, default_value_t = LIMIT_SECONDS, value_parser = clap::value_parser!(u64).range(..=86_400))]
    limit: u64,
    /// Directory for the plan, its history and its timeline.
    #[arg(long, default_value = "target/sim")]
    keep: PathBuf,
}

impl Minimise {
    pub(crate) fn execute(&self) -> Result<bool, String> {
        silence_panics();
        let plan = self.source.load()?;
        let outcome = run(&plan, OutputMode::Quiet);
        let finding = self.rule.as_ref().map_or(outcome.findings.first(), |rule| outcome.find(rule));
        let Some(finding) = finding else {
            let all = outcome.findings.iter().chain(&outcome.expected_failures);
            let rules: BTreeSet<_> = all.map(|finding| finding.label()).collect();
            let requested = self.rule.as_deref().unwrap_or("any rule");
            return Err(format!("the schedule does not violate {requested}; it violates {rules:?}"));
        };
        minimise_and_save(&plan, finding.label(), self.limit, &self.keep).map(|()| true)
    }
}

pub(super) fn minimise_and_save(
    original: &Plan,
    rule: &str,
    limit_seconds: u64,
    folder: &Path,
) -> Result<(), String> {
    let mut plan = minimise(original, rule, Duration::from_secs(limit_seconds));
    let outcome = run(&plan, OutputMode::Quiet);
    let known = outcome.find(rule).filter(|finding| finding.known_fault().is_some());
    plan.expected_rule = known.map(|finding| finding.rule.clone());
    let path = save_plan(&plan, folder, rule)?;
    save_history(&outcome, &path.with_extension("jsonl"))?;
    rerun_and_save_timeline(&plan, &path.with_extension("html"))?;
    println!(
        "seed {}: {rule} reproduces with {} of {} faults and {} of {} ms; replay it with\n  make sim-replay \
         REPLAY_ARGS=\"--plan {}\"",
        original.seed,
        plan.faults.len(),
        original.faults.len(),
        plan.duration_ms,
        original.duration_ms,
        path.display()
    );
    print_findings(&outcome);
    Ok(())
}
