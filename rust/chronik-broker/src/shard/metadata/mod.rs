//! Finds the topics and partitions that requests name.

pub(crate) mod lookup;
pub(crate) mod topics;
