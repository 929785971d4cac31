//! The measurements, one per file. Each returns rows for the report, and alternates between the things that
//! it compares.

pub mod authorization;
pub mod compaction;
mod comparison;
pub mod consumer_group;
pub mod fsync;
pub mod gate;
pub mod groups;
pub mod idle;
pub mod kfake;
pub mod latency;
pub mod limits;
pub mod observability;
pub mod read_scaling;
pub mod registry;
pub mod startup;
pub mod throughput;
pub mod timestamps;
pub mod transactions;

use std::path::PathBuf;

use clap::Args;

use crate::child::ChildServer;
use crate::error::BenchError;
use crate::latencies::Spread;

/// The cores on which the load generator and the server run. The kernel's own placement changes latencies by
/// a factor of four between runs, so latencies and their baselines are measured with both processes pinned in
/// the same way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum CpuPlacement {
    /// Each on its own core, if the machine has at least two
    Separate,
    /// Both on one core
    Shared,
    /// Not pinned
    Free,
}

impl CpuPlacement {
    /// Returns the cores of the load generator and the server, or `None` if they are not pinned.
    fn cores(self) -> Option<(usize, usize)> {
        match self {
            CpuPlacement::Separate if crate::machine::machine_cores() > 1 => Some((0, 1)),
            CpuPlacement::Shared => Some((0, 0)),
            CpuPlacement::Separate | CpuPlacement::Free => None,
        }
    }

    /// Returns the description used in row titles.
    pub fn label(self) -> &'static str {
        match self {
            CpuPlacement::Separate => "separate cores",
            CpuPlacement::Shared => "one core",
            CpuPlacement::Free => "not pinned",
        }
    }
}

/// The options that apply to all measurements.
#[derive(Debug, Clone, Args)]
pub struct Settings {
    /// Rounds of each comparison
    #[arg(long, global = true, default_value_t = 5)]
    pub rounds: usize,
    /// Where generator and server run [default: by measurement; latencies on a core each, the rest free]
    #[arg(long, global = true)]
    pub placement: Option<CpuPlacement>,
    /// Directory for the files of clusters under test; a real disk, not a memory file system
    #[arg(long, global = true, default_value = "target/bench-data")]
    pub data_dir: PathBuf,
    /// The kfake binary to compare with; `make bench` builds it from tests/tools/bench/kfake
    #[arg(long, global = true, value_name = "BINARY")]
    pub kfake: Option<PathBuf>,
}

impl Settings {
    /// Starts a server under test, pinned according to the placement.
    pub fn start_server(&self, args: &[&str]) -> Result<ChildServer, BenchError> {
        let core = self.placement().cores().map(|(_, server)| server.to_string());
        let mut args = args.to_vec();
        if let Some(core) = &core {
            args.extend(["--core", core]);
        }
        ChildServer::start(&args)
    }

    /// Returns the CPU placement, which is `Free` if none is set.
    pub fn placement(&self) -> CpuPlacement {
        self.placement.unwrap_or(CpuPlacement::Free)
    }

    /// Pins or unpins the load generator's thread according to the placement.
    pub fn set_generator_affinity(&self) -> Result<(), BenchError> {
        match self.placement().cores() {
            Some((generator, _)) => crate::machine::pin_thread_to_core(generator),
            None => crate::machine::unpin_thread(),
        }
    }
}

/// Divides the first value of each round's pair by the second, and summarizes the ratios.
pub(crate) fn summarize_ratios(pairs: impl IntoIterator<Item = (f64, f64)>) -> Result<Spread, BenchError> {
    let spread = Spread::of(pairs.into_iter().map(|(numerator, denominator)| numerator / denominator));
    spread.ok_or_else(|| BenchError::Unexpected("no round was measured; pass --rounds 1 or more".into()))
}

/// Returns the median of the rounds' values, or an error if there are none.
pub(crate) fn median(values: impl IntoIterator<Item = f64>) -> Result<f64, BenchError> {
    summarize_ratios(values.into_iter().map(|value| (value, 1.0))).map(|spread| spread.median)
}

/// Formats a ratio as `median (minimum-maximum)`.
pub(crate) fn format_ratio(spread: Spread) -> String {
    format!("{:.2} ({:.2}-{:.2})", spread.median, spread.low, spread.high)
}
