//! The size, count and time limits of this crate.

/// Maximum size of the payload of one frame of a backup file, which is also the size of a read.
pub const FRAME_BYTES_MAX: usize = 1 << 20;

/// How long a backup waits after its instant, so that the node's followers receive the writes before that instant.
pub const REPLICATION_WAIT_MS: u64 = 1_000;

/// Maximum number of attempts of a backup that is overtaken by compaction. Each one halves the wait.
pub const BACKUP_ATTEMPTS_MAX: u32 = 8;

/// The distance between two points of a log's sparse index. It is large, so that memory does not grow with the log.
pub(crate) const INDEX_INTERVAL_BYTES: u32 = 4 << 20;

/// The number of Raft terms that a new cluster skips, because the lost one may have used them. Clients and
/// coordinators ignore a leader whose epoch is below one that they have seen.
pub(crate) const LOST_TERMS_MAX: u64 = 1_000;

/// Maximum number of records in a batch that recovery appends to an internal topic.
pub(crate) const BATCH_RECORDS_MAX: usize = 16;

/// Disk space that must be left after the replicas of other disks are copied, so that the node accepts records.
pub(crate) const COPY_FREE_BYTES_MIN: u64 = chronik_metadata::limits::RECEIVER_FREE_BYTES_MIN;
