//! A node's side of a backup. The backup command opens a [`BackupSession`] on each node and sends it one
//! [`BackupRequest`] at a time. `chronik-recovery` decides what to request, and explains why the result is consistent.

mod activity;
mod messages;
mod session;

pub use messages::{BackupRequest, BackupResponse, METADATA_IMAGE_FILE, ReplicaPosition};
pub use session::BackupSession;
