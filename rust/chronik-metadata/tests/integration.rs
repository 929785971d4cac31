//! The crate's integration tests. They share one binary, because each binary is compiled and linked separately.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod common;

mod administration;
mod planner;
mod reassignments;
mod replies;
mod state_machine;
