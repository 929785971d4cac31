//! The simulator's command line.
//!
//! ```text
//! chronik-sim run --minutes 20      run schedules on all cores; minimise and save the first failures
//! chronik-sim run --mode liveness   run only one kind of schedule
//! chronik-sim replay --seed 17      run one schedule and print its events
//! chronik-sim replay --plan FILE    do the same for a saved plan
//! chronik-sim minimise --seed 17    shrink a failing schedule and save it
//! chronik-sim meta --seeds 100      check that the same seed produces the same trace
//! chronik-sim mutants               check that injected bugs are detected (feature `mutants`)
//! ```

mod command;

use clap::{Parser, Subcommand};

#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Seeded simulation of whole chronik clusters.
#[derive(Debug, Parser)]
#[command(name = "chronik-sim", version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run many schedules, print a summary, and minimise the first failures.
    Run(command::Run),
    /// Run one schedule and print its events.
    Replay(command::Replay),
    /// Shrink a failing schedule, and save its plan, history and timeline.
    Minimise(command::Minimise),
    /// Run schedules twice each and compare their traces.
    Meta(command::Meta),
    /// Check that schedules detect each mutant (injected bug), and that the unmodified broker passes.
    #[cfg(feature = "mutants")]
    Mutants(command::Mutants),
}

fn main() -> std::process::ExitCode {
    let passed = match Arguments::parse().command {
        Command::Run(run) => run.execute(),
        Command::Replay(replay) => replay.execute(),
        Command::Minimise(minimise) => minimise.execute(),
        Command::Meta(meta) => meta.execute(),
        #[cfg(feature = "mutants")]
        Command::Mutants(mutants) => mutants.execute(),
    };
    match passed {
        Ok(true) => std::process::ExitCode::SUCCESS,
        Ok(false) => std::process::ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error}");
            std::process::ExitCode::from(2)
        }
    }
}
