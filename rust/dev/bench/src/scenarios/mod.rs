//! The measurements. Each runs one round and returns its figures.

pub mod authorization;
pub mod compaction;
pub mod consumer_group;
pub mod fsync;
pub mod groups;
pub mod idle;
pub mod observability;
pub mod produce_cpu;
pub mod read_scaling;
pub mod registry;
pub mod throughput;
pub mod timestamps;
pub mod transactions;
