//! Backs up a cluster, and makes a new cluster from a backup or from surviving data directories.
//!
//! - A [`Backup`] copies a consistent cut of a running cluster, or a stopped node, into a file (`backup`, `archive`).
//! - An [`Inventory`] verifies the logs of a disk, and lists what they hold and lack (`inventory`, `report`).
//! - [`Survivors`] chooses or merges the best logs of several disks, and copies them to one (`survivors`, `choice`,
//!   `gather`).
//! - [`restore`] extracts a backup to an empty disk.
//! - Both then make that disk the only member of a new cluster (`new_cluster`, `transactions`).
//!
//! The crate accesses data directories only through [`chronik_log::Disk`] and nodes only through [`BackupNodes`], and
//! takes times and ids as arguments, so the simulator runs the same code as the commands.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod archive;
mod backup;
mod choice;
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
pub use inventory::{Condition, Inventory, PartitionData};
pub use new_cluster::NewCluster;
pub use progress::Progress;
pub use restore::{begin_restore, reject_backup_loss, restore, verify_backup};
pub use survivors::{Source, Survivors};
