//! The commands that `chronik` and `chronik-server` share: [`describe`], [`rebalance`], [`elect`] and [`configs`].
//!
//! They use only Kafka's admin APIs, so they also work with Apache Kafka. The crate does no I/O. Each program supplies
//! a [`Transport`], which carries the requests, and a [`Console`], which shows the output.
//!
//! [`repair`], and the diagnosis of [`describe`], use chronik's extensions of those APIs.
//!
//! Tests: tests/commands.rs, and the Python tests of both programs.

mod client;
pub mod configs;
mod console;
mod describe;
mod elect;
mod error;
pub mod format;
pub mod limits;
mod partitions;
mod problems;
mod rebalance;
mod repair;
mod storage;
mod survey;
mod transport;

pub use client::Client;
pub use console::{Console, Report};
pub use describe::{check, describe, format_tasks};
pub use elect::{ElectOptions, elect};
pub use error::{Error, Result};
pub use rebalance::{RebalanceOptions, rebalance};
pub use repair::{RepairOptions, repair};
pub use storage::Task;
pub use transport::{EncodedRequest, Transport};
