//! A node's simulated disk. It injects disk faults and remembers them, so that the checks know which failures
//! of the node are legitimate.

use chronik_log::{Disk, DiskFault, FaultPlan, FileScope, MemDisk, UnsyncedPolicy};

use crate::node::DISK_RESERVE_BYTES;

/// Number of reads that miss the page cache when a disk becomes slow.
const COLD_READS: u32 = 50;

/// Whether a disk still has everything that was synced to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Integrity {
    Intact,
    /// Data is missing in a way that the node must notice and repair.
    AwaitingRepair,
    /// The disk was wiped, or has corruption that may never be read. Its node may stay out of its groups.
    Lost,
}

/// A disk, which outlives the processes that run on it.
pub(super) struct NodeDisk {
    files: MemDisk,
    /// Mean duration of a sync, in microseconds.
    sync_us: u64,
    /// The time that every sync takes in addition, in microseconds.
    pub(super) sync_delay_us: u64,
    /// Whether no sync completes.
    pub(super) is_stalled: bool,
    /// What happens to unsynced writes in the delayed power cut, if one is pending.
    pending_power_cut: Option<UnsyncedPolicy>,
    integrity: Integrity,
    /// Whether the disk has ever had a fault after which replicas may stop.
    failed: bool,
}

impl NodeDisk {
    /// Creates an empty disk.
    pub(super) fn new(sync_us: u64) -> NodeDisk {
        NodeDisk {
            files: MemDisk::new(),
            sync_us,
            sync_delay_us: 0,
            is_stalled: false,
            pending_power_cut: None,
            integrity: Integrity::Intact,
            failed: false,
        }
    }

    pub(super) fn files(&self) -> &MemDisk {
        &self.files
    }

    /// Returns the mean duration of a sync, in microseconds.
    pub(super) fn mean_sync_us(&self) -> u64 {
        self.sync_us
    }

    pub(super) fn set_mean_sync_us(&mut self, sync_us: u64) {
        self.sync_us = sync_us;
    }

    /// Whether synced data was lost or corrupted, and the node has not been repaired or readmitted since.
    pub(super) fn is_corrupt(&self) -> bool {
        self.integrity != Integrity::Intact
    }

    pub(super) fn integrity(&self) -> Integrity {
        self.integrity
    }

    pub(super) fn set_corrupt(&mut self, is_corrupt: bool) {
        self.integrity = if is_corrupt { Integrity::Lost } else { Integrity::Intact };
    }

    /// Records that an operator has removed data, which the node must repair.
    pub(super) fn mark_awaiting_repair(&mut self) {
        if self.integrity == Integrity::Intact {
            self.integrity = Integrity::AwaitingRepair;
        }
        self.failed = true;
    }

    /// Whether the disk has ever had a fault after which replicas may stop.
    pub(super) fn has_ever_failed(&self) -> bool {
        self.failed
    }

    /// Makes syncs take longer, and makes the next reads miss the page cache.
    pub(super) fn slow_down(&mut self, sync_us: u64) {
        self.sync_us = sync_us;
        self.inject(DiskFault::ColdRead, COLD_READS);
    }

    /// Makes the next `times` operations of a kind fail.
    pub(super) fn fail_operations(&mut self, fault: DiskFault, times: u32) {
        // A failed open is retried, so it must not stop a replica.
        self.failed |= fault != DiskFault::Open;
        self.inject(fault, times);
    }

    fn inject(&self, fault: DiskFault, times: u32) {
        self.files.inject_fault(FaultPlan { fault, scope: FileScope::everywhere(), skip: 0, times });
    }

    /// Makes the next `syncs` syncs fail.
    pub(super) fn fail_syncs(&mut self, syncs: u32) {
        self.failed = true;
        self.files.fail_next_syncs(syncs);
    }

    /// Cancels the injected errors that have not occurred yet.
    pub(super) fn clear_injected_errors(&self) {
        self.files.fail_next_syncs(0);
        self.files.clear_faults();
    }

    /// Limits the free space to the disk reserve plus `free_bytes`.
    pub(super) fn limit_free_space(&self, free_bytes: u64) {
        self.files.set_quota(Some(self.files.used_bytes() + DISK_RESERVE_BYTES + free_bytes));
    }

    /// Leaves only a part of the disk reserve free, so that every produce request is rejected.
    pub(super) fn fill(&self) {
        self.files.set_quota(Some(self.files.used_bytes() + DISK_RESERVE_BYTES * 3 / 4));
    }

    pub(super) fn is_full(&self) -> bool {
        self.files.available_bytes().ok().flatten().is_some_and(|bytes| bytes < DISK_RESERVE_BYTES)
    }

    /// Deletes or changes synced data while the node is down. `modify` returns whether it changed anything.
    pub(super) fn corrupt(&mut self, modify: impl FnOnce(&MemDisk) -> bool) {
        if modify(&self.files) {
            self.integrity = Integrity::Lost;
            self.failed = true;
        }
    }

    /// Cuts the power after `changes` further modifications.
    pub(super) fn cut_power_after(&mut self, changes: u64, policy: UnsyncedPolicy) {
        self.files.cut_power_after(changes);
        self.pending_power_cut = Some(policy);
    }

    /// Removes the pending power cut, and returns its policy for unsynced writes.
    pub(super) fn take_pending_power_cut(&mut self) -> Option<UnsyncedPolicy> {
        self.pending_power_cut.take()
    }

    /// Simulates a crash, in which `policy` decides what happens to unsynced writes.
    pub(super) fn crash(&mut self, policy: UnsyncedPolicy) {
        self.pending_power_cut = None;
        self.files.crash(policy);
    }
}
