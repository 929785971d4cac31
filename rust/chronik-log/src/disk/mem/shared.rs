//! The state that a [`MemDisk`](super::MemDisk) shares with its open files.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::descriptors::DescriptorCounter;
use super::faults::FaultInjector;
use super::tree::DirectoryTree;

#[derive(Debug, Default)]
pub(super) struct MemDiskState {
    pub(super) tree: Mutex<DirectoryTree>,
    pub(super) device: Device,
}

/// The state that is common to all files of the disk: space accounting, faults, and the node's incarnation,
/// which increases with each kill or crash.
#[derive(Debug)]
pub(super) struct Device {
    pub(super) incarnation: AtomicU64,
    pub(super) used_bytes: AtomicU64,
    /// The limit of `used_bytes`, which excludes the reserve.
    pub(super) quota_bytes: AtomicU64,
    pub(super) reserved_bytes: AtomicU64,
    pub(super) descriptors: DescriptorCounter,
    pub(super) faults: FaultInjector,
    pub(super) syncs: AtomicU64,
    pub(super) writebacks: AtomicU64,
}

impl Default for Device {
    fn default() -> Self {
        Device {
            incarnation: AtomicU64::new(0),
            used_bytes: AtomicU64::new(0),
            quota_bytes: AtomicU64::new(u64::MAX),
            reserved_bytes: AtomicU64::new(0),
            descriptors: DescriptorCounter::default(),
            faults: FaultInjector::default(),
            syncs: AtomicU64::new(0),
            writebacks: AtomicU64::new(0),
        }
    }
}

/// Counts as one open file descriptor until it is dropped.
#[derive(Debug)]
pub(super) struct DescriptorGuard {
    shared: Arc<MemDiskState>,
    incarnation: u64,
}

impl DescriptorGuard {
    pub(super) fn acquire(shared: &Arc<MemDiskState>, incarnation: u64) -> Arc<DescriptorGuard> {
        shared.device.descriptors.record_open();
        Arc::new(DescriptorGuard { shared: Arc::clone(shared), incarnation })
    }
}

impl Drop for DescriptorGuard {
    fn drop(&mut self) {
        let device = &self.shared.device;
        if device.incarnation.load(Ordering::Relaxed) == self.incarnation {
            device.descriptors.record_close();
        }
    }
}
