//! The parts of the fetch path: fetch sessions, the per-partition state machine and log read, long polling,
//! leader hints and the choice of a preferred read replica.
//!
//! The header of `handlers::fetch` explains how they work together.

pub(crate) mod leader_hint;
pub(crate) mod parked;
pub(crate) mod partition;
mod preferred_replica;
pub(crate) mod progress;
pub(crate) mod session;
