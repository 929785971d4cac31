//! The subcommands of the simulator and their output.
#![allow(clippy::print_stdout, reason = "printing is what commands are for")]

mod meta;
mod minimise;
#[cfg(feature = "mutants")]
mod mutants;
mod replay;
mod report;
mod run;
mod source;

pub(crate) use meta::Meta;
pub(crate) use minimise::Minimise;
#[cfg(feature = "mutants")]
pub(crate) use mutants::Mutants;
pub(crate) use replay::Replay;
pub(crate) use run::Run;

/// Returns the number of CPU cores, which is the default number of parallel schedules.
fn available_cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

/// Disables the panic hook. A panic is reported as a finding, and the hook's output would interleave with the
/// report.
fn silence_panics() {
    std::panic::set_hook(Box::new(|_| ()));
}
