//! The append-only log of one partition, which serves as both its Raft log and its Kafka log.
//!
//! Each produced record batch is one Raft entry, whose payload is the unmodified batch. A replica therefore
//! writes each batch once, and replication, fetches and disk writes share the same `Bytes`. The crate is
//! synchronous and accesses files only through [`Disk`]. Only [`FileDisk`], the implementation for real
//! files, uses threads and clocks.
//!
//! # The interface
//! - *Opening*: [`PartitionLog::open`] recovers a log, as described in `log/recovery`. A new log creates
//!   no files before its first write.
//! - *Raft writes*: [`append`](PartitionLog::append), [`set_hard_state`](PartitionLog::set_hard_state) and
//!   [`install_snapshot`](PartitionLog::install_snapshot). The caller then calls
//!   [`take_sync_batch`](PartitionLog::take_sync_batch), runs the sync on any thread, and calls
//!   [`on_synced`](PartitionLog::on_synced). Only then may it send votes and acknowledgements.
//! - *Raft reads*: [`first_index`](PartitionLog::first_index), [`last_index`](PartitionLog::last_index),
//!   [`term`](PartitionLog::term), [`entries`](PartitionLog::entries) and
//!   [`snapshot`](PartitionLog::snapshot_before_first_entry).
//! - *Kafka reads*: [`read`](PartitionLog::read), [`log_start`](PartitionLog::log_start),
//!   [`log_end`](PartitionLog::log_end), and lookups by timestamp and by leader epoch.
//! - *Conversion*: [`offset_after_index`](PartitionLog::offset_after_index) and
//!   [`index_of_offset`](PartitionLog::index_of_offset) are the only conversions between Raft indexes and
//!   Kafka offsets.
//! - *Retention*: [`log_start_after_retention`](PartitionLog::log_start_after_retention) suggests a new log start offset,
//!   and [`set_log_start`](PartitionLog::set_log_start) applies it after Raft has committed it.
//!   [`next_snapshot_boundary`](PartitionLog::next_snapshot_boundary) and
//!   [`save_snapshot`](PartitionLog::queue_snapshot) record the replica's state at the end of each segment, so
//!   that [`drop_segments_below_log_start`](PartitionLog::drop_segments_below_log_start) can drop segments.
//!   [`begin_snapshot_job`](PartitionLog::begin_snapshot_job) returns the disk I/O for both as a background
//!   job.
//! - *Compaction*: [`due_compaction_end`](PartitionLog::due_compaction_end) suggests an offset to compact
//!   up to. After Raft has committed the plan, [`begin_compaction`](PartitionLog::begin_compaction) returns a
//!   background job, and [`finish_compaction`](PartitionLog::finish_compaction) installs its result; see
//!   [`compaction`].
//! - *Index files*: [`begin_segment_job`](PartitionLog::begin_segment_job) returns background jobs that write
//!   index files, so that recovery can skip those segments, and that verify the skipped segments later.
//! - *Scrubbing*: [`begin_scrub`](PartitionLog::begin_scrub) returns a job that verifies one of the
//!   [`scrub_files`](PartitionLog::scrub_files) again.
//! - *Inspection*: [`inspect`] reads the files of a log without opening it, even while a node is using them.
//! - *Copying*: [`pin`](PartitionLog::pin) keeps the committed part of a running log for a backup. A [`FrozenLog`]
//!   verifies files without changing them, and a [`MergedLog`] combines the readable parts of several replicas.
//!
//! # On disk
//! Each partition has a directory with these files:
//!
//! | file | contents |
//! |---|---|
//! | `state` | Raft hard state, log start offset, first index and last synced index |
//! | `GENERATION-FIRSTINDEX.log` | a segment |
//! | `GENERATION-FIRSTINDEX.index` | the optional index file of that segment |
//! | `snapshot-INDEX.bin` | the replica's state as of that index |
//! | `compacted` | the manifest of the compacted prefix, if the log has been compacted |
//! | `compacted-*.log` | the files that the manifest lists |
//!
//! Next to the partitions, the directory `node` holds the [`NodeIdentity`], which reveals a wiped disk, the
//! [`DiskHistory`], which reveals a restored disk, and the [`ReplicaRegistry`], which distinguishes a deleted
//! replica from a new one. A busy node also has a [`journal`] there, which lets its logs share their syncs.
//!
//! # Invariants
//! - Recovery never truncates a synced entry: either the entry is intact, or the log fails to open. The one
//!   exception is corruption of the most recent sync that looks exactly like a torn write; see
//!   `log/recovery`.
//! - A synced hard state is never forgotten. If it is corrupt, the log fails to open.
//! - A log fails to open if a file with synced entries is missing, and a failed open deletes no data.
//! - The log begins at index 1 or directly after a stored snapshot. Earlier records exist only in a compacted
//!   prefix.
//! - After a failed sync, or a write that failed with a non-transient error, the log rejects all further
//!   writes.
//! - Every byte that is returned from a segment file has been verified against a CRC.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod batch_header;
mod checksummed;
pub mod compaction;
mod config;
mod corrupt_part;
mod dir_listing;
pub mod disk;
mod entry;
mod error;
mod frozen;
mod history;
mod identity;
mod index_file;
pub mod inspect;
pub mod journal;
pub mod label;
mod last_segment;
pub mod limits;
mod log;
mod merge;
mod position;
mod reader;
pub mod recovery_marker;
mod registry;
mod scrub_job;
pub mod scrub_position;
mod search;
mod segment;
mod segment_header;
mod segment_job;
mod set_aside;
mod snapshot;
mod snapshot_job;
mod sparse_index;
mod state;
mod sync;
mod tail;
mod terms;
#[cfg(test)]
mod testing;
pub mod unclean_stop;
mod write_times;

pub use chronik_wire::types::Offset;

pub use config::LogConfig;
pub use corrupt_part::CorruptPart;
pub use disk::{
    BitFlip, ColdBytes, Disk, DiskError, DiskFault, DiskFile, DiskFullCause, DiskImage, FaultPlan, FileDisk,
    FileScope, LinkState, MemDisk, ReadOnlyDisk, UnsyncedPolicy,
};
pub use entry::{Entry, EntryKind};
pub use error::LogError;
pub use frozen::{FrozenLog, is_log_file_name};
pub use history::{DiskEpoch, DiskHistory, Lineage};
pub use identity::{
    InitialMembers, NodeIdentity, StoredLevels, read_identity, read_levels, read_owner, verify_identity,
};
pub use log::{
    EntryAddress, FoundBatch, PartitionLog, PinnedLog, ReadPlan, ReadResult, RecoveryReport,
    SALVAGED_GENERATION_MIN, Salvage,
};
pub use merge::MergedLog;
pub use position::{Index, Term};
pub use registry::{ReplicaId, ReplicaRegistry};
pub use scrub_job::{ScrubFile, ScrubJob, ScrubStep};
pub use segment::SegmentInfo;
pub use segment_job::{SegmentJob, SegmentJobReport};
pub use set_aside::{
    SetAsideReason, directory_bytes, is_marked_diverged, is_unwritten, mark_diverged, mark_set_aside,
    set_aside_reason, stored_term, unmark_diverged,
};
pub use snapshot::{PendingSnapshot, Snapshot, StateEncoder};
pub use snapshot_job::{SnapshotJob, SnapshotJobReport};
pub use state::{HardState, STATE_FILE, lacks_last_segment_record};
pub use sync::{SyncBatch, SyncDone, SyncOutcome};
pub use terms::EpochEnd;
pub use write_times::WriteTimes;
