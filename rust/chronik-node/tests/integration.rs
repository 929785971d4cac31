//! The crate's integration tests. They share one binary, because each binary is compiled and linked separately.
//! Only `life` has its own, because it measures the whole process.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod scenarios;
mod support;

mod files;
mod hostile;
mod in_process;
mod options;
mod sharded;
mod tcp;
