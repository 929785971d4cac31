//! The `meta` command, which checks that the simulation is deterministic: the same seed must produce the same
//! trace.

use chronik_sim::{Mode, OutputMode, run};

use super::silence_panics;

/// Run schedules twice each and compare their traces.
#[derive(Debug, clap::Args)]
pub(crate) struct Meta {
    /// Number of seeds.
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Duration of the fault phase, in simulated seconds.
    #[arg(long, default_value_t = 10)]
    seconds: u64,
}

impl Meta {
    pub(crate) fn execute(&self) -> Result<bool, String> {
        silence_panics();
        let mut different = 0;
        for seed in self.from..self.from + self.seeds {
            let plan = Mode::Mixed.generator()(seed, self.seconds * 1_000);
            let (first, second) = (run(&plan, OutputMode::Quiet), run(&plan, OutputMode::Quiet));
            if (first.trace_hash, first.trace_events) != (second.trace_hash, second.trace_events) {
                println!(
                    "seed {seed} DIFFERS: trace {:016x} over {} events, then {:016x} over {}",
                    first.trace_hash, first.trace_events, second.trace_hash, second.trace_events
                );
                different += 1;
            }
        }
        println!("{} seeds ran twice, {different} differ", self.seeds);
        Ok(different == 0)
    }
}
