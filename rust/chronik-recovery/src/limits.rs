//! The size, count and time limits of this crate.

/// Maximum size of the payload of one frame of a backup file, which is also the size of a read.
pub const FRAME_BYTES_MAX: usize = 1 << 20;

/// Maximum number of cuts that a backup takes until one is valid.
pub(crate) const BACKUP_ATTEMPTS_MAX: u32 = 10;

/// Maximum number of times that a backup tries a replica of a partition before it counts the partition as
/// unavailable. Each try waits at the read gate for up to a second.
pub(crate) const SURVEY_ROUNDS_MAX: usize = 10;

/// The same while the backup delays commits. If a partition needs more, the backup resumes them and starts again.
pub(crate) const PAUSED_ROUNDS_MAX: usize = 2;

/// Maximum number of missing or corrupt partitions that a warning or an error lists.
pub(crate) const LISTED_PARTITIONS_MAX: usize = 50;

/// The distance between two points of a log's sparse index. It is large, so that memory does not grow with the log.
pub(crate) const INDEX_INTERVAL_BYTES: u32 = 4 << 20;

/// The number of Raft terms that a new cluster skips, because the lost one may have used them. Clients and
/// coordinators ignore a leader whose epoch is below one that they have seen.
pub(crate) const LOST_TERMS_MAX: u64 = chronik_broker::limits::LOST_TERMS_MAX;

/// Maximum number of records in a batch that recovery appends to an internal topic.
pub(crate) const BATCH_RECORDS_MAX: usize = 16;

/// Disk space that must be left on a data volume after replicas or a backup are copied to it, so that the node
/// accepts records.
pub const COPY_FREE_BYTES_MIN: u64 = chronik_metadata::limits::RECEIVER_FREE_BYTES_MIN;
