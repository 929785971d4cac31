//! The disk of a node: what faults do to it, and what they excuse the node from.

use chronik_log::{Disk, DiskFault, FaultPlan, FileScope, MemDisk, UnsyncedPolicy};

use crate::node::DISK_RESERVE_BYTES;

/// Reads that a slow disk does not answer from memory.
const COLD_READS: u32 = 50;

/// Whether a disk still holds what was synced to it.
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
    /// Mean time of a sync, in microseconds.
    sync_us: u64,
    /// Its power is about to go: what becomes of unsynced bytes then.
    pending_power_cut: Option<UnsyncedPolicy>,
    integrity: Integrity,
    /// An operation has failed for good, or may have: replicas may stop.
    failed: bool,
}

impl NodeDisk {
    /// A new disk.
    pub(super) fn new(sync_us: u64) -> NodeDisk {
        NodeDisk {
            files: MemDisk::new(),
            sync_us,
            pending_power_cut: None,
            integrity: Integrity::Intact,
            failed: false,
        }
    }

    pub(super) fn files(&self) -> &MemDisk {
        &self.files
    }

    /// Mean time of a sync, in microseconds.
    pub(super) fn sync_us(&self) -> u64 {
        self.sync_us
    }

    pub(super) fn set_sync_us(&mut self, sync_us: u64) {
        self.sync_us = sync_us;
    }

    /// Whether it lost or damaged synced bytes.
    pub(super) fn is_corrupt(&self) -> bool {
        self.integrity != Integrity::Intact
    }

    pub(super) fn integrity(&self) -> Integrity {
        self.integrity
    }

    pub(super) fn set_corrupt(&mut self, is_corrupt: bool) {
        self.integrity = if is_corrupt { Integrity::Lost } else { Integrity::Intact };
    }

    /// An operator has removed data.
    pub(super) fn await_repair(&mut self) {
        if self.integrity == Integrity::Intact {
            self.integrity = Integrity::AwaitingRepair;
        }
        self.failed = true;
    }

    /// Whether replicas may have stopped because of it.
    pub(super) fn has_failed(&self) -> bool {
        self.failed
    }

    /// Syncs take longer from now on, and some reads have to wait for the disk.
    pub(super) fn slow_down(&mut self, sync_us: u64) {
        self.sync_us = sync_us;
        self.inject(DiskFault::ColdRead, COLD_READS);
    }

    /// The next operations of a kind fail.
    pub(super) fn fail_operations(&mut self, fault: DiskFault, times: u32) {
        // A file that cannot be opened is tried again, and no replica may stop for it.
        self.failed |= fault != DiskFault::Open;
        self.inject(fault, times);
    }

    fn inject(&self, fault: DiskFault, times: u32) {
        self.files.inject(FaultPlan { fault, scope: FileScope::everywhere(), skip: 0, times });
    }

    /// The next syncs fail.
    pub(super) fn fail_syncs(&mut self, syncs: u32) {
        self.failed = true;
        self.files.fail_next_syncs(syncs);
    }

    /// Nothing that was to fail fails any more.
    pub(super) fn clear_injected_errors(&self) {
        self.files.fail_next_syncs(0);
        self.files.clear_faults();
    }

    /// It is full but for `free_bytes` beyond what Raft keeps for itself.
    pub(super) fn limit_free_space(&self, free_bytes: u64) {
        self.files.set_quota(Some(self.files.used_bytes() + DISK_RESERVE_BYTES + free_bytes));
    }

    /// Only a part of the reserve is left, so that every produce request is rejected.
    pub(super) fn fill(&self) {
        self.files.set_quota(Some(self.files.used_bytes() + DISK_RESERVE_BYTES * 3 / 4));
    }

    pub(super) fn is_full(&self) -> bool {
        self.files.available_bytes().ok().flatten().is_some_and(|bytes| bytes < DISK_RESERVE_BYTES)
    }

    /// Synced bytes go or change while the node is down. `modify` returns whether any did.
    pub(super) fn corrupt(&mut self, modify: impl FnOnce(&MemDisk) -> bool) {
        if modify(&self.files) {
            self.integrity = Integrity::Lost;
            self.failed = true;
        }
    }

    /// The power goes after so many more changes.
    pub(super) fn cut_power_after(&mut self, changes: u64, policy: UnsyncedPolicy) {
        self.files.cut_power_after(changes);
        self.pending_power_cut = Some(policy);
    }

    /// The power was to go: what becomes of unsynced bytes. Once.
    pub(super) fn take_power_cut(&mut self) -> Option<UnsyncedPolicy> {
        self.pending_power_cut.take()
    }

    /// The process on it ends.
    pub(super) fn crash(&mut self, policy: UnsyncedPolicy) {
        self.pending_power_cut = None;
        self.files.crash(policy);
    }
}
