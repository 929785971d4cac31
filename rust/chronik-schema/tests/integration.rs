//! The crate's integration tests. They share one binary, because each binary is compiled and linked separately.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod avro;
mod avro_recorded;
mod equivalence;
mod framing;
mod memory;
