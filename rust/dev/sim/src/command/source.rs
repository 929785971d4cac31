//! The arguments that select one plan.

use std::path::PathBuf;

use chronik_sim::{Mode, Plan};

use super::report::read_plan;

/// How seeds become plans.
#[derive(Debug, clap::Args)]
pub(super) struct Generator {
    /// The kind of schedule.
    #[arg(long, value_enum, default_value_t = Mode::Mixed)]
    pub(super) mode: Mode,
    /// Duration of the fault phase, in simulated seconds.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(super) seconds: u64,
}

impl Generator {
    pub(super) fn draw(&self, seed: u64) -> Plan {
        self.mode.generator()(seed, self.seconds * 1_000)
    }
}

/// A seed, or a saved plan.
#[derive(Debug, clap::Args)]
pub(super) struct PlanSource {
    /// The seed of the schedule.
    #[arg(long, required_unless_present = "plan")]
    seed: Option<u64>,
    /// Run a saved plan file instead of a seed.
    #[arg(long, conflicts_with_all = ["seed", "mode", "seconds"])]
    plan: Option<PathBuf>,
    #[command(flatten)]
    generator: Generator,
}

impl PlanSource {
    pub(super) fn load(&self) -> Result<Plan, String> {
        match &self.plan {
            Some(path) => read_plan(path),
            None => Ok(self.generator.draw(self.seed.unwrap_or_default())),
        }
    }
}
