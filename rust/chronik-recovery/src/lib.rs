//! Backs up a cluster, and makes a new cluster from a backup or from surviving data directories.
//!
//! - A [`Backup`] copies a consistent cut of a running cluster, or a stopped node, into a file (`backup`, `archive`).
//! - An [`Inventory`] verifies the logs of a disk, and lists what they hold and lack (`inventory`, `report`).
//! - [`Survivors`] brings the best replicas of several disks together on one of them (`survivors`, `gather`).
//! - [`recover`] makes the disk the only member of a new cluster (`new_cluster`, `transactions`).
//! - [`restore`] extracts a backup to an empty disk, and then recovers that disk.
//!
//! The crate accesses data directories only through [`chronik_log::Disk`] and nodes only through [`BackupNodes`], and
//! takes times and ids as arguments, so the simulator runs the same code as the commands.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod archive;
mod backup;
mod error;
mod gather;
mod inventory;
pub mod limits;
mod logs;
mod new_cluster;
mod progress;
mod report;
mod restore;
mod survivors;
mod transactions;

pub use archive::{BackupHeader, BackupReader};
pub use backup::{Backup, BackupNodes, PinnedReader};
pub use error::RecoveryError;
pub use gather::has_chosen_replicas;
pub use inventory::{Condition, Inventory, PartitionData};
pub use new_cluster::{NewCluster, recover};
pub use progress::Progress;
pub use restore::restore;
pub use survivors::{Source, Survivors};
