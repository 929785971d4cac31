//! The coordinator of transactions from outside: codes, time, failovers, and a model with zombies.

mod end_txn;
mod epochs;
mod error_codes;
mod failover;
mod harness;
mod limits;
mod model;
mod queries;
mod timeouts;
