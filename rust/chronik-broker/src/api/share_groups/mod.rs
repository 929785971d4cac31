//! The steps that the handlers of share groups have in common. The header of `shard::share_groups` explains the
//! data path.

pub(crate) mod forwarding;
pub(crate) mod initialize;
pub(crate) mod partitions;
