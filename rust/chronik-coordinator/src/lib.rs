//! The coordinators of [`groups`], [`transactions`], [`share`] group state and the schema [`registry`], as pure state
//! machines.
//!
//! Each coordinator is replicated through one partition of an internal topic; [`coordinator`] describes the model that
//! they have in common. They read topics and configuration from the image of `chronik-metadata` and never change it.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod capacity;
mod changes;
pub mod coordinator;
mod deleted_topics;
mod describe;
pub mod groups;
pub mod limits;
mod pattern;
pub mod registry;
pub mod share;
pub mod transactions;

pub use capacity::{Capacity, StateFull, StateLimit};
pub use changes::CoordinatorChange;
pub use describe::describe_record;
