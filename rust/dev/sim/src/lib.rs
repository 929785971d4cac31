//! A deterministic simulation of whole clusters, which runs the production broker under network, disk and
//! clock faults.
//!
//! A seed determines a [`Plan`], which describes the cluster, the clients and every fault. [`run`] executes
//! the plan on a single thread, driven by one event queue; such a run is called a schedule. The nodes are
//! `chronik-broker` instances with their replicas and logs on [`chronik_log::MemDisk`], and the clients use
//! the Kafka protocol over the connections of `chronik-transport`. The network, the clocks and disk syncs are simulated.
//!
//! `chronik-history` checks what the clients observed, and an auditor checks internal invariants after every
//! turn.
//!
//! The same plan always produces the same trace, bit for bit. Code that runs inside a schedule must therefore
//! not read a real clock, use the system's random source, or involve another thread.

mod auditor;
mod calm_periods;
mod campaign;
mod client;
mod coverage;
mod engine;
mod environment;
mod finding;
mod journal;
mod known_faults;
mod minimise;
mod network;
mod node;
mod plan;
mod random;
mod registry_endpoint;
mod replica_watch;
mod schedule;
mod simulation;
mod sockets;
mod timeline;

pub use campaign::{Campaign, RuleTotals, Totals};
pub use coverage::{OBSERVED_RARE_PATHS, RARE_PATHS, RarePath, uncovered_paths};
pub use finding::Finding;
pub use known_faults::{KNOWN_FAULTS, KnownFault};
pub use minimise::minimise;
pub use plan::{
    Balancing, ClusterPlan, CutShape, DiskOperation, Fault, FaultKind, Mode, NetworkPlan, Noise, Plan,
    ProgressPlan, Strays, SyncPlan, Target, Unsynced, WorkloadPlan,
};
pub use random::Random;
pub use schedule::{Outcome, OutputMode, run};
pub use simulation::{Disaster, run_disaster};
