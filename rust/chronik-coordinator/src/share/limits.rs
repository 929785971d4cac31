//! Fixed limits of share-partitions and the share coordinator. Limits that are configurable in Kafka are
//! passed in as arguments instead.

/// The maximum number of runs (ranges of records in the same state) that a leader keeps for one
/// share-partition, and of state batches that its coordinator keeps. That many fit in one record of the
/// coordinator's log.
pub const RUNS_MAX: usize = 30_000;
/// The number of runs at which a share-partition stops acquiring new records, until in-flight records are
/// completed.
pub const RUNS_BEFORE_NEW_RECORDS_MAX: usize = 10_000;
/// The maximum number of share-partitions on one partition of `__share_group_state`.
pub const SHARE_PARTITIONS_MAX: usize = 100_000;
/// The maximum length of a group ID, in bytes.
pub const GROUP_BYTES_MAX: usize = 4_096;
/// The maximum size of a snapshot that can be restored, in bytes.
pub const SNAPSHOT_BYTES_MAX: usize = chronik_wire::limits::MAX_STORED_STATE_BYTES;
