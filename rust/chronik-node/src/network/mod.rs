//! Addresses, sockets, connection limits and the framing of one client connection.
//!
//! Nothing here depends on a shard. [`crate::listeners`] connects these parts to a running node.

pub mod address;
pub(crate) mod admission;
pub(crate) mod connection;
pub(crate) mod kafka_listeners;
pub(crate) mod open_connections;
pub(crate) mod ports;
mod rejector;
