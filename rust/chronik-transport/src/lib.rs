//! The part of a node's networking that is protocol and not I/O.
//!
//! - [`connection`] serves one client: the order and overlap of its requests, their memory, the timeouts, and what
//!   still runs after a disconnect.
//! - [`peers`] queues the messages for another node, and carries them over a link with a bandwidth limit.
//! - [`frames`] splits a byte stream into frames, and joins them.
//!
//! This crate must not open sockets, start threads or read a clock. The caller supplies a byte stream and a
//! [`connection::Driver`], so that the same code runs in the simulator.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

pub mod connection;
pub mod frames;
pub mod limits;
pub mod peers;
