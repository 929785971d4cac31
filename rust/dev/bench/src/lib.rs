//! A load generator that speaks the Kafka protocol directly, for chronik and any other Kafka broker.
//!
//! - [`client`] is a blocking connection. [`topics`], [`coordinators`] and [`member`] build on it.
//! - [`requests`] has pre-encoded requests.
//! - [`paced`] runs request loops on one connection, and [`concurrent_load`] on many.
//! - [`latencies`] and [`machine`] record latencies and CPU usage.
//! - [`child`] and [`serve`] run the servers under test as separate processes.
//! - [`scenarios`] has the measurements, and [`report`] formats their results.
//!
//! A closed loop sends the next request when a response arrives. An open loop sends requests at a fixed rate.
//!
//! Where a result has a baseline, such as a hardware limit or another broker, both are measured in the same
//! run in alternating rounds. A result is marked as unreliable if the machine was busy or the load generator
//! was the bottleneck. An error response fails the measurement, so that fast errors do not count as fast
//! requests.

pub mod child;
pub mod client;
pub mod cluster;
pub mod concurrent_load;
pub mod coordinators;
pub mod error;
pub mod http_client;
pub mod latencies;
pub mod machine;
pub mod member;
pub mod paced;
pub mod produce_command;
pub mod report;
pub mod requests;
pub mod scenarios;
pub mod serve;
pub mod topics;
