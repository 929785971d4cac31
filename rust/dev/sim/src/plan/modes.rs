//! The ways to turn a seed into a plan.

use super::Plan;
use crate::random::Random;

/// A way to turn a seed into a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Mode {
    /// One of the other modes, which the seed selects.
    Mixed,
    /// Faults that end, with the usual settings and long client timeouts.
    Standard,
    /// A random subset of all features and faults, with settings from their whole range.
    Swarm,
    /// Clients that react as real libraries do, under a random subset of the faults that delay or redirect requests.
    Clients,
    /// Permanent faults, during which the cluster must make progress.
    Liveness,
    /// One crash in a test cluster, which may delay a write only briefly.
    Failover,
    /// Moves of large batches away from a dead node, to one that dies or fills its disk.
    Moves,
    /// Long cuts, after which the nodes must agree with the replicas without any client traffic.
    Convergence,
}

impl Mode {
    /// Returns the function that generates the plan of a seed and a duration.
    pub fn generator(self) -> fn(u64, u64) -> Plan {
        match self {
            Mode::Mixed => Plan::draw_mixed,
            Mode::Standard => Plan::draw,
            Mode::Swarm => Plan::draw_swarm,
            Mode::Clients => Plan::draw_clients,
            Mode::Liveness => Plan::draw_liveness,
            Mode::Failover => Plan::draw_failover,
            Mode::Moves => Plan::draw_failing_moves,
            Mode::Convergence => Plan::draw_convergence,
        }
    }
}

impl Plan {
    pub(super) fn draw_mixed(seed: u64, duration_ms: u64) -> Plan {
        let mode = match Random::new(seed ^ 0x006d_6978_6564).below(100) {
            0..53 => Mode::Swarm,
            53..55 => Mode::Moves,
            55..70 => Mode::Clients,
            70..85 => Mode::Standard,
            85..90 => Mode::Liveness,
            90..95 => Mode::Failover,
            _ => Mode::Convergence,
        };
        mode.generator()(seed, duration_ms)
    }
}
