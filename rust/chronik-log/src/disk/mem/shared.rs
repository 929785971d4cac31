//! The state that a [`MemDisk`](super::MemDisk) shares with its open files.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::descriptors::Descriptors;
use super::faults::Faults;
use super::tree::Tree;

#[derive(Debug, Default)]
pub(super) struct Shared {
    pub(super) tree: Mutex<Tree>,
    pub(super) device: Device,
}

/// What all files of the disk share: room, faults, and how often the node went down.
#[derive(Debug)]
pub(super) struct Device {
    pub(super) incarnation: AtomicU64,
    pub(super) used_bytes: AtomicU64,
    pub(super) quota_bytes: AtomicU64,
    pub(super) descriptors: Descriptors,
    pub(super) faults: Faults,
    pub(super) syncs: AtomicU64,
}

impl Default for Device {
    fn default() -> Self {
        Device {
            incarnation: AtomicU64::new(0),
            used_bytes: AtomicU64::new(0),
            quota_bytes: AtomicU64::new(u64::MAX),
            descriptors: Descriptors::default(),
            faults: Faults::default(),
            syncs: AtomicU64::new(0),
        }
    }
}

/// An open file's descriptor, which is free again when this is dropped.
#[derive(Debug)]
pub(super) struct Descriptor {
    shared: Arc<Shared>,
    incarnation: u64,
}

impl Descriptor {
    pub(super) fn take(shared: &Arc<Shared>, incarnation: u64) -> Arc<Descriptor> {
        shared.device.descriptors.open_one();
        Arc::new(Descriptor { shared: Arc::clone(shared), incarnation })
    }
}

impl Drop for Descriptor {
    fn drop(&mut self) {
        let device = &self.shared.device;
        if device.incarnation.load(Ordering::Relaxed) == self.incarnation {
            device.descriptors.close_one();
        }
    }
}
