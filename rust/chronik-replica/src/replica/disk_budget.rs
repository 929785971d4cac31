//! Decides which writes a replica may make when the disk is nearly full.
//!
//! Client writes are rejected while some space is left, so that the cluster can still perform the operations
//! that free space. There are two margins:
//!
//! - The *disk reserve* (`disk_reserve_bytes`) is free space that appends must leave. Followers may use half
//!   of it, and metadata and coordinator partitions most of it. A new replica that copies a log must leave twice the
//!   reserve, so that a move or a repair never stops the producers of other partitions.
//! - The *preallocated reserve* is allocated on the volume in advance, in case other programs fill the
//!   volume. It is released only for metadata, coordinator and housekeeping entries (see
//!   `is_housekeeping_entry`).

use chronik_log::{DiskFullCause, LogError};
use chronik_wire::types::PartitionKey;
use raft::eraftpb::Entry;

use crate::disk_space::DiskSpace;
use crate::entry;
use crate::limits;
use crate::reached_limits::ReachedLimits;
use crate::shared::Environment;

/// The disk space policy of one replica.
#[derive(Clone, Copy, Debug)]
pub(super) struct DiskBudget {
    /// Whether this is a metadata or coordinator partition. These may use most of the disk reserve, because
    /// deleting topics, changing configurations and running consumer groups must keep working on a full disk.
    has_state_machine: bool,
    is_metadata: bool,
    /// Whether the disk was full when this replica last tried to write.
    pub(super) was_disk_full: bool,
    /// The disk space that this replica last reported to a leader.
    reported: DiskSpace,
}

impl DiskBudget {
    pub(super) fn new(key: PartitionKey, has_state_machine: bool) -> DiskBudget {
        DiskBudget {
            has_state_machine,
            is_metadata: key == PartitionKey::META,
            was_disk_full: false,
            reported: DiskSpace::Available,
        }
    }

    /// Returns the disk space as it affects this partition. Only metadata and coordinator partitions can
    /// still append when the disk is `Full`, so all others see `Exhausted` as `Full`.
    pub(super) fn effective_space(&self, env: &Environment) -> DiskSpace {
        let space = env.disk_space.space();
        if self.has_state_machine { space } else { space.max(DiskSpace::Full) }
    }

    /// Returns the disk space for a response to the leader, and remembers it as reported.
    pub(super) fn report_space(&mut self, env: &Environment) -> DiskSpace {
        self.reported = self.effective_space(env);
        self.reported
    }

    pub(super) fn is_space_reported(&self, env: &Environment) -> bool {
        self.reported == self.effective_space(env)
    }

    /// Whether a leader may append `bytes` of records.
    pub(super) fn has_space_to_append(&self, bytes: usize, env: &Environment) -> bool {
        env.try_claim_free_space(bytes, self.reserve_bytes(env))
            || self.may_use_preallocated_reserve(bytes, false, env)
    }

    /// Whether a follower may write the entries that its leader sent. A follower may use more of the disk
    /// reserve than a leader, so that it has space for what a leader with an equally full disk has accepted.
    pub(super) fn has_space_to_replicate(&self, entries: &[Entry], env: &Environment) -> bool {
        let bytes = data_bytes(entries);
        let is_housekeeping = entries.iter().all(is_housekeeping_entry);
        let reserve_bytes = if is_housekeeping { 0 } else { self.reserve_bytes(env) / 2 };
        bytes == 0
            || env.try_claim_free_space(bytes, reserve_bytes)
            || self.may_use_preallocated_reserve(bytes, is_housekeeping, env)
    }

    /// Whether a follower may write a chunk of a compacted file.
    pub(super) fn has_space_for_chunk(&self, bytes: usize, env: &Environment) -> bool {
        env.try_claim_free_space(bytes, self.reserve_bytes(env) / 2)
    }

    /// Whether `bytes` of old records may be copied to this disk, for a replica without a vote or to repair a file.
    pub(super) fn has_space_to_copy(&self, bytes: usize, env: &Environment) -> bool {
        let kept_bytes = limits::COPY_RESERVE_FACTOR * env.config.disk_reserve_bytes;
        let has_space = bytes == 0 || self.has_state_machine || env.try_claim_free_space(bytes, kept_bytes);
        if !has_space {
            env.config.reached_limits.record(
                ReachedLimits::COPY_SPACE,
                format_args!(
                    "the copy of a replica is paused, because it must leave {} MiB of disk space for producers; add \
                     space, or move the replica to another node",
                    kept_bytes >> 20
                ),
            );
        }
        has_space
    }

    /// Whether this partition may use `bytes` of the preallocated reserve. Coordinator partitions may use
    /// half of it, the housekeeping entries of any partition three quarters, and the metadata partition all
    /// of it.
    fn may_use_preallocated_reserve(&self, bytes: usize, is_housekeeping: bool, env: &Environment) -> bool {
        let kept_bytes = match (self.is_metadata, is_housekeeping, self.has_state_machine) {
            (true, _, _) => 0,
            (_, true, _) => limits::PREALLOCATED_RESERVE_BYTES / 4,
            (_, _, true) => limits::PREALLOCATED_RESERVE_BYTES / 2,
            _ => return false,
        };
        env.disk.reserved_bytes() > kept_bytes + bytes as u64
    }

    /// Releases part of the preallocated reserve for entries whose write failed for lack of space, if they
    /// may use it. Returns true if it did; the caller must then retry the write immediately.
    pub(super) fn release_preallocated_reserve(
        &self,
        entries: &[Entry],
        error: &LogError,
        env: &Environment,
    ) -> bool {
        let bytes = data_bytes(entries);
        matches!(error, LogError::DiskFull { cause: DiskFullCause::Space | DiskFullCause::Quota, .. })
            && self.may_use_preallocated_reserve(bytes, entries.iter().all(is_housekeeping_entry), env)
            && env.disk.release_reserved(bytes as u64 + limits::RESERVE_RELEASE_OVERHEAD_BYTES)
    }

    /// Returns the free bytes that a leader's appends to this partition must leave.
    fn reserve_bytes(&self, env: &Environment) -> u64 {
        let reserve_bytes = env.config.disk_reserve_bytes;
        if self.has_state_machine { reserve_bytes / limits::DISK_RESERVE_DIVISOR } else { reserve_bytes }
    }

    /// Records that a write was postponed or rejected because of a full disk or another transient error.
    pub(super) fn record_disk_full(&mut self, env: &Environment) {
        env.counters.disk_full_refusals.increment();
        self.was_disk_full = true;
    }

    /// Records a successful write of entries, and counts it as a recovery if the disk was full before.
    pub(super) fn record_entries_written(&mut self, env: &Environment) {
        if std::mem::take(&mut self.was_disk_full) {
            env.counters.disk_full_recoveries.increment();
        }
    }

    /// Clears the full-disk flag after a successful write of something other than entries.
    pub(super) fn clear_disk_full(&mut self) {
        self.was_disk_full = false;
    }
}

/// Whether an entry may be needed to free disk space. Control entries move the log start offset, membership
/// changes move replicas away, and both require the empty first entry of a leader's term. All of these are
/// small.
fn is_housekeeping_entry(entry: &Entry) -> bool {
    entry::is_control(entry) || entry::is_member_change(entry) || entry.data.is_empty()
}

pub(super) fn data_bytes(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| entry.data.len()).sum()
}

/// Whether an error is transient: mostly a full disk, but also a lack of file descriptors, for example. The
/// replica then waits and retries instead of stopping.
pub(super) fn is_disk_full_or_transient(error: &LogError) -> bool {
    error.is_transient()
}
