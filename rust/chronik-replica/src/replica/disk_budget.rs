//! Room on the disk. What clients write ends while some is left, so that the cluster can still do what frees space.

use chronik_log::{DiskFullCause, LogError};
use chronik_wire::types::PartitionKey;
use raft::eraftpb::Entry;

use crate::disk_space::DiskSpace;
use crate::entry;
use crate::limits;
use crate::shared::Environment;

/// What one replica may take of the disk.
#[derive(Debug)]
pub(super) struct DiskBudget {
    /// Groups with a machine are the cluster's own: without them no topic can be deleted, no setting changed and no
    /// group go on, which is what people need when the disk is full.
    has_state_machine: bool,
    is_metadata: bool,
    /// The disk was full when this replica last wanted to write.
    was_disk_full: bool,
    /// What this replica last reported to a leader.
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

    /// The disk space as far as it matters to this group: an ordinary partition cannot use the reserve anyway.
    pub(super) fn space(&self, env: &Environment) -> DiskSpace {
        let space = env.disk_space.space();
        if self.has_state_machine { space } else { space.max(DiskSpace::Full) }
    }

    /// The same, for a response to the leader.
    pub(super) fn report_space(&mut self, env: &Environment) -> DiskSpace {
        self.reported = self.space(env);
        self.reported
    }

    pub(super) fn is_space_reported(&self, env: &Environment) -> bool {
        self.reported == self.space(env)
    }

    /// Whether a leader may append `bytes` of records.
    pub(super) fn has_space_to_append(&self, bytes: usize, env: &Environment) -> bool {
        env.has_free_space(bytes, self.reserve_bytes(env)) || self.may_use_reserved(bytes, false, env)
    }

    /// Whether a member may write what its leader sends. It goes nearer to the end than the leader does, so that what
    /// is appended anywhere has room here.
    pub(super) fn has_space_to_replicate(&self, entries: &[Entry], env: &Environment) -> bool {
        let bytes = data_bytes(entries);
        let is_housekeeping = entries.iter().all(is_housekeeping_entry);
        let reserve_bytes = if is_housekeeping { 0 } else { self.reserve_bytes(env) / 2 };
        bytes == 0
            || env.has_free_space(bytes, reserve_bytes)
            || self.may_use_reserved(bytes, is_housekeeping, env)
    }

    /// Whether a member may write a piece of a file that it is sent.
    pub(super) fn has_space_for_chunk(&self, bytes: usize, env: &Environment) -> bool {
        env.has_free_space(bytes, self.reserve_bytes(env) / 2)
    }

    /// Whether the space that is set aside has `bytes` for this group. Coordinators get half of it, and entries that
    /// help another quarter; the rest is the metadata's.
    fn may_use_reserved(&self, bytes: usize, is_housekeeping: bool, env: &Environment) -> bool {
        let kept_bytes = match (self.is_metadata, is_housekeeping, self.has_state_machine) {
            (true, _, _) => 0,
            (_, true, _) => limits::PREALLOCATED_RESERVE_BYTES / 4,
            (_, _, true) => limits::PREALLOCATED_RESERVE_BYTES / 2,
            _ => return false,
        };
        env.disk.reserved_bytes() > kept_bytes + bytes as u64
    }

    /// The disk did not take these entries. True if it has been given room for another try, which must follow at once.
    pub(super) fn release_reserved_space(
        &self,
        entries: &[Entry],
        error: &LogError,
        env: &Environment,
    ) -> bool {
        let bytes = data_bytes(entries);
        matches!(error, LogError::DiskFull { shortage: DiskFullCause::Space | DiskFullCause::Quota, .. })
            && self.may_use_reserved(bytes, entries.iter().all(is_housekeeping_entry), env)
            && env.disk.release_reserved(bytes as u64 + limits::RESERVE_RELEASE_OVERHEAD_BYTES)
    }

    /// Free bytes that appends leave.
    fn reserve_bytes(&self, env: &Environment) -> u64 {
        let reserve_bytes = env.config.disk_reserve_bytes;
        if self.has_state_machine { reserve_bytes / limits::DISK_RESERVE_DIVISOR } else { reserve_bytes }
    }

    /// The disk is full: what this replica wanted of it has to wait or is refused.
    pub(super) fn record_disk_full(&mut self, env: &Environment) {
        env.counters.disk_full_refusals.increment();
        self.was_disk_full = true;
    }

    /// Entries were written.
    pub(super) fn record_entries_written(&mut self, env: &Environment) {
        if std::mem::take(&mut self.was_disk_full) {
            env.counters.disk_full_recoveries.increment();
        }
    }

    /// Something else was written.
    pub(super) fn clear_disk_full(&mut self) {
        self.was_disk_full = false;
    }
}

/// Moves of the log start free space, and so does a member that goes elsewhere; both need a leader's first entry. All
/// such entries are small.
fn is_housekeeping_entry(entry: &Entry) -> bool {
    entry::is_control(entry) || entry::is_member_change(entry) || entry.data.is_empty()
}

fn data_bytes(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| entry.data.len()).sum()
}

/// A full disk is a condition, not a fault: the replica waits for space instead of stopping.
pub(super) fn is_disk_full(error: &LogError) -> bool {
    error.is_transient()
}
