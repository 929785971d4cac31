//! The part of the disk reserve that is kept for the journal's records. Other programs may fill the volume before the
//! records are in their segments, and both a replay and a late write must still succeed.

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use crate::disk::{Disk, DiskError};

pub(super) struct ReplayReserve {
    disk: Arc<dyn Disk>,
    /// Locked while the disk reserve changes.
    bytes: Mutex<u64>,
}

impl ReplayReserve {
    pub(super) fn new(disk: Arc<dyn Disk>) -> ReplayReserve {
        ReplayReserve { disk, bytes: Mutex::new(0) }
    }

    /// Returns the size of this part, and keeps it from changing.
    pub(super) fn lock(&self) -> MutexGuard<'_, u64> {
        self.bytes.lock()
    }

    /// Grows this part to `bytes`.
    pub(super) fn grow_to(&self, bytes: u64) -> Result<(), DiskError> {
        let mut kept_bytes = self.lock();
        let other_bytes = self.disk.reserved_bytes().saturating_sub(*kept_bytes);
        let grown = self.disk.grow_reserve(other_bytes + bytes);
        // A failed attempt may have allocated a part.
        *kept_bytes = self.disk.reserved_bytes().saturating_sub(other_bytes);
        grown
    }

    /// Releases up to `bytes`. Returns false if nothing was released.
    pub(super) fn release(&self, bytes: u64) -> bool {
        let mut kept_bytes = self.lock();
        let bytes = bytes.min(*kept_bytes);
        *kept_bytes -= bytes;
        bytes > 0 && self.disk.release_reserved(bytes)
    }
}
