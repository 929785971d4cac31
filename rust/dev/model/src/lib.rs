//! Checks the read gate protocol exhaustively with `stateright`. The header of [`chronik_replica::gate`] describes
//! the protocol and the safety argument that this model tests.
//!
//! The model runs the production `NodeStatuses` and `ReadGate` around an abstract Raft group of three voters and up
//! to two learners. It checks that a read passes only if its replica has applied every entry that was committed when
//! the read arrived, and every entry that was acknowledged by then and can still be committed. A read that continues a
//! backlog need only observe what its first fetch did, until it reaches the end. Each [`Configuration`]
//! bounds the faults so that all their interleavings can be explored.
//!
//! The model leaves out the following, which the simulator and the directed tests cover:
//!
//! - Reads at several nodes in one run. Each node in turn is the *reader*, because reads change nothing in Raft.
//! - Threads. A replica's step and the publication of its status are atomic, and there is no `StatusBoard`.
//! - Time. Any timeout can expire at any step, and liveness is not checked.
//! - Lost or rolled-back disks, unclean elections, snapshots, checksums and hibernation.

mod check;
mod cluster;
mod configurations;
mod hashed;
mod network;
mod properties;
mod raft;
mod reader;
mod trace;

pub use check::{Report, check, find_counterexample};
pub use configurations::{CONFIGURATIONS, Configuration};
