//! One partition's append-only log, which is its Raft log and its Kafka log at once.
//!
//! One produced record batch is one Raft entry, and the entry's payload is the batch, byte for byte. So a
//! replica writes once, and replication, fetch and disk share the same `Bytes`. The crate is synchronous: no
//! thread, no clock, no socket; files only behind [`Disk`], in `disk/file.rs`.
//!
//! # The interface
//! - [`PartitionLog::open`] recovers a log; nothing exists on disk before its first write.
//! - *Raft writes*: [`append`](PartitionLog::append), [`set_hard_state`](PartitionLog::set_hard_state),
//!   [`install_snapshot`](PartitionLog::install_snapshot); then [`take_sync`](PartitionLog::take_sync), a sync
//!   on any thread, [`on_synced`](PartitionLog::on_synced). Only then the turn's promises may leave.
//! - *Raft reads*: [`first_index`](PartitionLog::first_index), [`last_index`](PartitionLog::last_index),
//!   [`term`](PartitionLog::term), [`entries`](PartitionLog::entries), [`snapshot`](PartitionLog::snapshot).
//! - *Kafka reads*: [`read`](PartitionLog::read), [`log_start`](PartitionLog::log_start),
//!   [`log_end`](PartitionLog::log_end), lookups by time and by epoch.
//! - *Between the two*: [`offset_after_index`](PartitionLog::offset_after_index) and
//!   [`index_of_offset`](PartitionLog::index_of_offset). Nothing else turns an index into an offset.
//! - *Retention*: [`retention_candidate`](PartitionLog::retention_candidate) proposes,
//!   [`set_log_start`](PartitionLog::set_log_start) obeys the replicated decision,
//!   [`next_snapshot_boundary`](PartitionLog::next_snapshot_boundary) and
//!   [`save_snapshot`](PartitionLog::save_snapshot) keep the state at segment ends,
//!   [`drop_segments_below_log_start`](PartitionLog::drop_segments_below_log_start) lets segments go, and
//!   [`begin_snapshot_job`](PartitionLog::begin_snapshot_job) hands out what of both waits for the disk.
//!
//! - *Compaction*: [`compaction_candidate`](PartitionLog::compaction_candidate) proposes,
//!   [`begin_compaction`](PartitionLog::begin_compaction) obeys the replicated decision, the job runs elsewhere, and
//!   [`finish_compaction`](PartitionLog::finish_compaction) puts its result in place; see [`compaction`].
//!
//! - *Closed segments*: [`begin_segment_job`](PartitionLog::begin_segment_job) hands out what is to be done about them,
//!   on any thread, so that opening a log need not read them.
//!
//! - *Looking*: [`inspect`] reads the files of a log without opening it, also while a node runs on them.
//!
//! # On disk
//! A directory per partition: `state` (two slots of hard state, log start, first index), segments
//! `GENERATION-FIRSTINDEX.log` with an index file `.index` once they are closed, snapshots `snapshot-INDEX.bin`, and of
//! a compacted log the manifest `compacted` with the files `compacted-*.log` that it names. Beside the partitions the
//! directory `node` holds the disk's own identity ([`NodeIdentity`]), by which a wiped disk is told from one that was
//! not, and the [`ReplicaRegistry`], by which a deleted replica is told from a new one.
//!
//! # Invariants
//! - An entry that was synced is never cut by recovery: it is there, or the log refuses to open. (The one
//!   exception is told in `log/recovery.rs`: damage to the last sync that looks like a sector lost before it.)
//! - A state that was synced is never forgotten; damage to it refuses to open.
//! - A log that lacks a file with synced entries refuses to open, and a log that refuses to open deletes no data.
//! - The log begins right after a snapshot that is there, or at index 1. Only a compacted prefix reaches below.
//! - After a failed sync or write, a full disk apart, nothing is written any more.
//! - Every byte that leaves a segment file was checked against a CRC.

#![cfg_attr(not(test), warn(clippy::disallowed_methods))]

mod batch_header;
mod checksummed;
pub mod compaction;
mod config;
mod dir_listing;
pub mod disk;
mod diverged;
mod entry;
mod error;
mod history;
mod identity;
mod index_file;
pub mod inspect;
mod last_segment;
pub mod limits;
mod log;
mod position;
mod reader;
mod registry;
mod search;
mod segment;
mod segment_header;
mod segment_job;
mod snapshot;
mod snapshot_job;
mod sparse_index;
mod state;
mod sync;
mod tail;
mod terms;
#[cfg(test)]
mod testing;

pub use chronik_wire::types::Offset;

pub use config::LogConfig;
pub use disk::{
    BitFlip, ColdBytes, Disk, DiskError, DiskFault, DiskFile, DiskFullCause, DiskImage, FaultPlan, FileDisk,
    FileScope, LinkState, MemDisk, ReadOnlyDisk, UnsyncedPolicy,
};
pub use diverged::{is_marked_diverged, mark_diverged};
pub use entry::{Entry, EntryKind};
pub use error::LogError;
pub use history::{DiskEpoch, DiskHistory, Lineage};
pub use identity::{InitialMembers, NodeIdentity, StoredLevels, read_identity, read_levels};
pub use log::{FoundBatch, PartitionLog, ReadResult, RecoveryReport, Salvage};
pub use position::{Index, Term};
pub use registry::{ReplicaId, ReplicaRegistry};
pub use segment::SegmentInfo;
pub use segment_job::{SegmentJob, SegmentJobReport};
pub use snapshot::Snapshot;
pub use snapshot_job::{SnapshotJob, SnapshotJobReport};
pub use state::{HardState, lacks_last_segment_record};
pub use sync::{SyncBatch, SyncDone};
pub use terms::EpochEnd;
