//! The middle layer: the components that run on one shard thread, and their background tasks. Each is
//! constructed from a [`context::ShardContext`] or from some of its handles. It imports nothing from `api`.

pub(crate) mod access_lease;
pub(crate) mod admin;
pub(crate) mod balancing;
pub(crate) mod blocking;
pub(crate) mod cluster;
pub(crate) mod cold_reads;
pub(crate) mod context;
pub(crate) mod coordinators;
pub(crate) mod data_directory;
mod directory_names;
pub(crate) mod disk_stall;
pub(crate) mod errors;
pub(crate) mod expiry;
pub(crate) mod expiry_evidence;
pub(crate) mod internal_rpc;
pub(crate) mod losses;
pub(crate) mod metadata;
mod metadata_repair;
pub(crate) mod partitions;
pub(crate) mod produce;
pub(crate) mod response_memory;
pub(crate) mod schemas;
pub(crate) mod scrub;
pub(crate) mod share_groups;
mod single_task;
mod startup_findings;
mod startup_plan;
pub mod stopped_directory;
pub mod stored;
pub(crate) mod upgrade;
