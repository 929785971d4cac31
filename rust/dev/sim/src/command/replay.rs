//! The `replay` command, which runs one schedule and prints its events.

use std::path::PathBuf;

use chronik_sim::{OutputMode, run};

use super::report::{rerun_and_save_timeline, save_history};
use super::source::PlanSource;

/// Run one schedule and print its events.
#[derive(Debug, clap::Args)]
pub(crate) struct Replay {
    #[command(flatten)]
    source: PlanSource,
    /// Also print every client operation.
    #[arg(long)]
    operations: bool,
    /// Print the plan before running it.
    #[arg(long)]
    show_plan: bool,
    /// Write the client history to this file, as JSON lines.
    #[arg(long)]
    history: Option<PathBuf>,
    /// Write the timeline to this file, as an HTML page.
    #[arg(long)]
    timeline: Option<PathBuf>,
    /// Enable this mutant (injected bug).
    #[cfg(feature = "mutants")]
    #[arg(long)]
    mutant: Option<String>,
}

impl Replay {
    pub(crate) fn execute(&self) -> Result<bool, String> {
        let plan = self.source.load()?;
        if self.show_plan {
            println!("{}", toml::to_string(&plan).map_err(|error| error.to_string())?);
        }
        #[cfg(feature = "mutants")]
        let _mutant_guard =
            super::mutants::parse_mutant(self.mutant.as_deref())?.map(chronik_mutants::inject);
        let output_mode = if self.operations { OutputMode::EventsAndOperations } else { OutputMode::Events };
        let outcome = run(&plan, output_mode);
        if let Some(path) = &self.history {
            save_history(&outcome, path)?;
        }
        if let Some(path) = &self.timeline {
            rerun_and_save_timeline(&plan, path)?;
        }
        println!(
            "seed {}: {} operations, {} acknowledged sends, trace {:016x} over {} events; stopped replicas {:?}; {}",
            plan.seed,
            outcome.operations,
            outcome.acknowledged,
            outcome.trace_hash,
            outcome.trace_events,
            outcome.stops,
            if outcome.findings.is_empty() {
                "no findings".to_owned()
            } else {
                format!("{} findings", outcome.findings.len())
            },
        );
        Ok(outcome.findings.is_empty())
    }
}
