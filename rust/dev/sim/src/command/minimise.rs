//! The `minimise` command, which shrinks a failing plan and saves it with its history and timeline.

use std::path::{Path, PathBuf};

use chronik_sim::{OutputMode, Plan, minimise, run};
use chronik_sorted::SortedSet;

use super::report::{print_findings, rerun_and_save_timeline, save_history, save_plan};
use super::silence_panics;
use super::source::PlanSource;

/// Shrink a failing schedule.
#[derive(Debug, clap::Args)]
pub(crate) struct Minimise {
    #[command(flatten)]
    source: PlanSource,
    /// The rule that the smaller plan must still violate; by default that of the first finding.
    #[arg(long)]
    rule: Option<String>,
    /// Directory for the plan, its history and its timeline.
    #[arg(long, default_value = "target/sim")]
    keep: PathBuf,
}

impl Minimise {
    pub(crate) fn execute(&self) -> Result<bool, String> {
        silence_panics();
        let plan = self.source.load()?;
        let findings = run(&plan, OutputMode::Quiet).findings;
        let finding =
            findings.iter().find(|finding| self.rule.as_ref().is_none_or(|rule| *rule == finding.rule));
        let Some(finding) = finding else {
            let rules: SortedSet<_> = findings.iter().map(|finding| &finding.rule).collect();
            let requested = self.rule.as_deref().unwrap_or("any rule");
            return Err(format!("the schedule does not violate {requested}; it violates {rules:?}"));
        };
        minimise_and_save(&plan, &finding.rule, &self.keep).map(|()| true)
    }
}

pub(super) fn minimise_and_save(original: &Plan, rule: &str, folder: &Path) -> Result<(), String> {
    let plan = minimise(original, rule);
    let path = save_plan(&plan, folder, rule)?;
    let outcome = run(&plan, OutputMode::Quiet);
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
