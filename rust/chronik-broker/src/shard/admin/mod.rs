//! Creates and deletes topics, adds partitions and alters the configuration, through the controller.

pub(crate) mod configs;
mod deletions;
mod partitions;
pub(crate) mod topics;
