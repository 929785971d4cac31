//! The errors of a log. There is one variant for each cause that callers handle differently.

use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, Offset};

use crate::disk::{DiskError, DiskFullCause, is_out_of_descriptors};
use crate::{Index, Term};

/// An error of a [`PartitionLog`](crate::PartitionLog). The failed call leaves the log unchanged, unless the
/// variant documents otherwise.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The index precedes the log's first entry. A follower that needs it must install the
    /// [`snapshot`](crate::PartitionLog::snapshot_before_first_entry) instead.
    #[error("index {index} is compacted, the log begins at {first_index}; install the snapshot instead")]
    Compacted {
        /// The requested index.
        index: Index,
        /// The first index that the log still has.
        first_index: Index,
    },
    /// The index is after the log's last entry.
    #[error("index {index} is past the last index {last_index}; wait for it to be appended")]
    Unavailable {
        /// The requested index.
        index: Index,
        last_index: Index,
    },
    /// The offset is outside `log_start..=log_end`.
    #[error("offset {offset} is outside the log's range {log_start}..={log_end}")]
    OutOfRange {
        /// The requested offset.
        offset: Offset,
        log_start: Offset,
        log_end: Offset,
    },
    /// The file system is full, or a quota or file size limit was reached. Nothing was appended, but a
    /// conflicting suffix may already have been truncated.
    #[error("{}", .cause.message(.file))]
    DiskFull {
        /// The file that could not grow.
        file: String,
        /// The limit that was reached.
        cause: DiskFullCause,
    },
    /// Persisted bytes are corrupt or missing. Returned when a log is opened or read.
    #[error("{file} is corrupt at byte {position}: {reason}; check the disk")]
    Corrupt {
        file: String,
        /// Byte position of the corruption in the file.
        position: u64,
        reason: String,
    },
    /// The [journal](crate::journal) cannot be replayed, so any log of the disk may lack synced entries.
    #[error(
        "{problem}, so acknowledged records may be lost; if the cause was a temporary I/O error, start the node again; \
         otherwise run `chronik-server repair`"
    )]
    CorruptJournal { problem: String },
    /// The entry is malformed or has the wrong base offset, and was not written.
    #[error("entry {index} of term {term} is invalid: {reason}; drop the request that carries it")]
    InvalidEntry { index: Index, term: Term, reason: &'static str },
    /// An earlier write or sync failed, so the log rejects all writes until it is reopened. The replica must
    /// stop.
    #[error("log {dir} rejects writes after a storage error; stop the replica")]
    Poisoned {
        /// The partition's directory.
        dir: String,
    },
    /// The node was started on a disk that holds another node's votes and log entries.
    #[error(
        "the disk belongs to node {owner}, but this is node {node}; start it as node {owner}, or give node \
         {node} an empty disk"
    )]
    DiskOfAnotherNode {
        /// The node that the disk belongs to.
        owner: NodeId,
        /// The node that was started.
        node: NodeId,
    },
    /// The disk has the [marker](crate::recovery_marker) of an interrupted recovery or restore.
    #[error(
        "a recovery or restore of the data directory was interrupted; repeat that command with the same arguments"
    )]
    UnfinishedRecovery,
    /// The disk may hold formats that this binary cannot read.
    #[error(
        "the data requires cluster level {required}, but this release supports levels up to {supported}; \
         start the release that wrote the data, or a later one"
    )]
    UnsupportedLevel {
        /// The cluster level that the disk requires.
        required: Level,
        /// The highest cluster level that this binary supports.
        supported: Level,
    },
    /// Any other disk error. If a write failed, the log is poisoned, unless the error is
    /// [transient](Self::is_transient).
    #[error(transparent)]
    Disk(DiskError),
}

impl LogError {
    /// Whether the error is corruption, a poisoned log or any [`Disk`](Self::Disk) error, including a
    /// [transient](Self::is_transient) one. A full disk is not a storage fault, because writes resume when
    /// space is freed.
    pub fn is_storage_fault(&self) -> bool {
        matches!(self, LogError::Corrupt { .. } | LogError::Poisoned { .. } | LogError::Disk(_))
    }

    /// Whether a retry may succeed without any repair: the disk was full, the process had no free file
    /// descriptor, or a non-blocking read missed the cache. A lack of space during an fsync is not transient.
    pub fn is_transient(&self) -> bool {
        match self {
            LogError::DiskFull { .. } | LogError::Disk(DiskError::NotCached { .. }) => true,
            LogError::Disk(DiskError::Io { source, .. }) => is_out_of_descriptors(source),
            _ => false,
        }
    }

    /// Returns the file's name if this error reports a file that is corrupt, missing, unreadable or shorter than
    /// expected.
    pub fn corrupt_file(&self) -> Option<&str> {
        match self {
            LogError::Corrupt { file, .. }
            | LogError::Disk(DiskError::NotFound { file } | DiskError::PastEnd { file, .. }) => Some(file),
            LogError::Disk(error @ DiskError::Io { file, .. }) if error.is_unreadable() => Some(file),
            _ => None,
        }
    }

    pub(crate) fn corrupt(file: impl Into<String>, position: u64, reason: impl ToString) -> LogError {
        LogError::Corrupt { file: file.into(), position, reason: reason.to_string() }
    }
}

impl From<DiskError> for LogError {
    fn from(error: DiskError) -> LogError {
        match error {
            DiskError::Full { file, cause } => LogError::DiskFull { file, cause },
            other => LogError::Disk(other),
        }
    }
}
