//! The errors of a backup, a restore or a recovery. Users see these messages unchanged.

use std::io;

use chronik_log::{DiskError, LogError};

use crate::limits::BACKUP_ATTEMPTS_MAX;

/// Why a backup, a restore or a recovery failed.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    #[error("the directory holds no data of a cluster; set --data-dir to the data directory of a node")]
    NoCluster,
    #[error("the metadata log is unusable: {0}; use the data of another node")]
    CorruptMetadata(String),
    #[error("{partition} is corrupt: {cause}; use another backup")]
    CorruptPartition { partition: String, cause: String },
    #[error(
        "records would be lost:\n{losses}\nadd the directory of another node, or pass {flag} to continue without them"
    )]
    UnacceptedLoss { losses: String, flag: &'static str },
    #[error(
        "records would be lost, because {partitions} would be empty or incomplete; {remedy}, or pass --accept-loss to \
         continue without them"
    )]
    IncompletePartitions { partitions: String, remedy: &'static str },
    #[error(
        "{0}; repeat the command with the same directories, or pass this one to `chronik-server restore`"
    )]
    CannotResume(String),
    #[error("the metadata log is corrupt: {0}; pass the directory to `chronik-server restore` instead")]
    CannotRecoverInPlace(String),
    #[error("the data directory is not empty; set --data-dir to an empty directory")]
    NotEmpty,
    #[error("{name}: {cause}")]
    InSource { name: String, cause: Box<RecoveryError> },
    #[error("the directory holds no data of a cluster; pass the data directory of a node")]
    EmptySource,
    #[error("the directory belongs to cluster {found}, not to that of {first}; leave it out")]
    ForeignSource { found: String, first: String },
    #[error("the directory is the same as {0}, or a copy of it; pass each disk only once")]
    RepeatedSource(String),
    #[error(
        "an interrupted recovery has changed the directory; leave it out, or finish that recovery instead"
    )]
    RecoveringSource,
    #[error(
        "copying the replicas needs {needed_mib} MiB of free disk space, but {free_mib} MiB \
         are free; free some space, or move the data directory to a larger volume"
    )]
    NoSpace { needed_mib: u64, free_mib: u64 },
    #[error(
        "{0}; try again when a majority of the nodes is running, or stop all nodes and back up the data directory \
         of one"
    )]
    NoMetadata(String),
    #[error(
        "none of {BACKUP_ATTEMPTS_MAX} attempts gave a consistent backup; in the last one, {0}; try again"
    )]
    NoValidCut(String),
    #[error(
        "the backup is incomplete or not current; use another backup, or pass --accept-loss to restore it anyway\n{0}"
    )]
    BackupLoss(String),
    #[error("the file is not a chronik backup; use a file that `chronik-server backup` wrote")]
    NotABackup,
    #[error(
        "the backup has format version {0}, which this release cannot read; use the release that wrote it"
    )]
    UnsupportedVersion(u8),
    #[error("the backup is truncated after byte {0}; copy it again, or use another backup")]
    Truncated(u64),
    #[error("the backup is corrupt at byte {position}: {reason}; copy it again, or use another backup")]
    CorruptBackup { position: u64, reason: String },
    #[error("cannot read the backup: {0}")]
    Read(#[source] io::Error),
    #[error("cannot write the backup: {0}")]
    Write(#[source] io::Error),
    #[error(transparent)]
    Log(#[from] LogError),
}

impl From<DiskError> for RecoveryError {
    fn from(error: DiskError) -> RecoveryError {
        RecoveryError::Log(error.into())
    }
}
