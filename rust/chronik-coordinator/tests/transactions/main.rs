//! Tests of the transaction coordinator through its public API: error codes, epochs, timeouts, failover, and
//! a randomized model with zombie producers.

mod end_txn;
mod epochs;
mod error_codes;
mod failover;
mod harness;
mod limits;
mod model;
mod queries;
mod timeouts;
