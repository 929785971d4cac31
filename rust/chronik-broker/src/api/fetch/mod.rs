//! The parts of the fetch path that outlive a request or concern one partition: fetch sessions and their
//! subscriptions, the per-partition state machine and log read, leader hints and the choice of a preferred read replica.
//!
//! The header of `handlers::fetch` explains how they work together.

mod ignored_redirects;
pub(crate) mod leader_hint;
pub(crate) mod partition;
pub(crate) mod preferred_replica;
pub(crate) mod progress;
pub(crate) mod session;
pub(crate) mod subscription;
