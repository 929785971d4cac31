//! Log compaction: keeps the newest record of each key and removes the records that it supersedes.
//!
//! # Layout
//! The log of a compacted partition has two parts. The *compacted prefix* belongs only to the Kafka log: it
//! is a set of files of batches with offset gaps, listed in a manifest. It is followed by the segments, which
//! are both the Kafka log and the Raft log. A segment that the prefix covers is dropped once there is a
//! snapshot at its end, which advances Raft's first index. A segment that extends past the end of the prefix
//! overlaps it for a while; readers use the prefix for those offsets.
//!
//! # Sequence
//! 1. The leader finds that a compaction is due (`decision.rs`) and proposes a [`CompactionPlan`] in one Raft
//!    entry.
//! 2. Each replica that applies the entry runs its own [`CompactionJob`], which writes the new prefix next to
//!    the old one (`job.rs`).
//! 3. The replica installs the new prefix by renaming its manifest.
//! 4. When the rename is durable, the old prefix and the covered segments are removed.
//! 5. A follower that needs a dropped entry fetches the leader's prefix (`incoming.rs`) and then installs its
//!    snapshot.
//!
//! # Why only the plan is replicated
//! The result depends only on the plan and on the log below [`up_to`](CompactionPlan::up_to):
//! - For each key, the record with the largest offset below `up_to` is kept. Aborted transactions are ignored
//!   and removed, and so are records without a key.
//! - Tombstones and transaction markers below [`tombstones_below`](CompactionPlan::tombstones_below) are
//!   removed.
//! - A batch that cannot be decoded or rewritten is kept whole, and so are the tombstones after it.
//! - The batch that ends at `up_to` is kept, without records if necessary, so that consumers advance to the
//!   end.
//!
//! For example, take the log `0: a=1, 1: b=1, 2: a=2, 3: b=null`. A plan with `up_to` 4 and
//! `tombstones_below` 0 keeps offsets 2 and 3. A later plan with `tombstones_below` 4 keeps only the record
//! at offset 2.
//!
//! The result does not depend on earlier compactions, because neither bound decreases from one plan to the
//! next. A record that an earlier plan removed is also superseded or expired under the later plan, and a
//! tombstone is removed only together with all records that it supersedes. A replica may therefore run a plan
//! late or in several passes, or skip it for a later one, while it serves reads. All replicas that have run a
//! plan return the same bytes from the log start on. (A batch that is entirely below the log start during the
//! rewrite is omitted, because it cannot be read.) Producer sequence numbers are stored in the replica's
//! snapshots and never rebuilt from the prefix, so no batch is kept to preserve them.
//!
//! # Execution
//! A job runs on any thread, in bounded steps, while the log stays in use. It holds a bounded number of keys,
//! so a log with more keys takes several *passes*, each of which is installed like a plan with a lower `up_to`. All
//! data that it reads is checked against its CRCs. Files left by a crash are removed when the log is opened.
//!
//! If the disk may lack the space for a whole pass, the pass is installed in *parts*. A part ends after an input file,
//! and replaces the files that it has read, whose space the next part uses. Parts proceed in offset order, so a tombstone
//! still outlives the records that it supersedes. Where they end differs between replicas, so their files have unique
//! names.
//!
//! A job must not decide when to compact, read a clock, or change the state of the log before it is done.

mod decision;
mod filter;
mod incoming;
mod job;
mod keys;
mod manifest;
mod oversized;
mod prefix;
mod sources;
mod writer;
mod yielding;

#[cfg(test)]
mod tests;

use chronik_wire::types::Offset;

pub use decision::CompactionRules;
pub use incoming::PrefixPosition;
pub use job::{CompactionDone, CompactionJob, CompactionProgress};
pub use yielding::set_yield_hook;

pub(crate) use decision::{has_age, select_compaction_end};
pub(crate) use incoming::IncomingPrefix;
pub(crate) use job::{CompactionInput, Pass, job_manifest_name, write_manifest};
pub(crate) use keys::MapSize;
pub(crate) use manifest::{
    MANIFEST_FILE, Manifest, file_name, index_file_name, is_prefix_file_name, parse_segment_id,
};
pub(crate) use prefix::{Prefix, PrefixCheck};
pub(crate) use sources::SourceFile;
pub(crate) use writer::Destination;

/// The replicated decision to compact, which is identical on every replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactionPlan {
    /// The log is compacted below this offset. A batch ends exactly here, and all transactions with records
    /// below it are complete.
    pub up_to: Offset,
    /// Tombstones and transaction markers below this offset are removed as well. At most `up_to`.
    pub tombstones_below: Offset,
    /// The size in bytes at which a file of the compacted prefix is rolled.
    pub file_bytes: u64,
}

/// What one replica's job may use. It does not affect the records that remain.
#[derive(Clone, Copy, Debug)]
pub struct CompactionResources {
    /// The memory for the key map.
    pub map_bytes: usize,
    /// The free disk space that the job must leave.
    pub reserve_bytes: u64,
    /// A number that no other job of any replica has, or `None` to install only whole passes.
    pub unique_id: Option<u64>,
}

impl CompactionResources {
    /// Whole passes with the largest key map.
    pub const UNLIMITED: CompactionResources =
        CompactionResources { map_bytes: usize::MAX, reserve_bytes: 0, unique_id: None };
}

/// The inclusive offset range of one aborted transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedRecords {
    /// The producer whose transaction was aborted.
    pub producer_id: i64,
    /// The offset of the transaction's first record.
    pub first: Offset,
    /// The offset of the abort marker.
    pub last: Offset,
}

/// A summary of a log's compacted prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompactedInfo {
    /// The end offset (exclusive) of the most recent compaction.
    pub up_to: Offset,
    /// No tombstone or transaction marker remains below this offset.
    pub tombstones_below: Offset,
    /// The offset of the first remaining tombstone or transaction marker.
    pub removable_from: Option<Offset>,
    /// The total size of the prefix's data files.
    pub size_bytes: u64,
}
