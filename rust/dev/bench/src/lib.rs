//! A load generator that speaks the Kafka protocol directly, so that no client library limits its figures.
//!
//! - [`client`] is a blocking connection. [`topics`], [`coordinators`] and [`member`] build on it.
//! - [`requests`] has pre-encoded requests.
//! - [`paced`] runs request loops on one connection, and [`concurrent_load`] on many.
//! - [`latencies`] and [`machine`] record latencies and CPU usage.
//! - [`child`] and [`serve`] run the servers under test as separate processes.
//! - [`scenarios`] has the measurements, and [`figure`] formats their results.
//!
//! A closed loop sends the next request when a response arrives. An open loop sends requests at a fixed rate.
//!
//! A process measures one round; `make bench` repeats it and summarizes the figures. Unless a scenario states
//! otherwise, three nodes run in one process, in memory and with replication factor 3. An error response fails the
//! measurement, so that fast errors do not count as fast requests.

pub mod child;
pub mod client;
pub mod cluster;
pub mod concurrent_load;
pub mod coordinators;
pub mod error;
pub mod figure;
pub mod http_client;
pub mod latencies;
pub mod machine;
pub mod member;
pub mod paced;
pub mod requests;
pub mod scenarios;
pub mod serve;
pub mod topics;
