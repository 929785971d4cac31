//! Monitors the free space on a node's volume, and logs when the disk becomes full and when it recovers.
//!
//! The monitor also preallocates some space for the case that other programs fill the volume. Without that
//! space, the cluster could not even record the deletion of a topic.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use chronik_log::{Disk, DiskError};
use chronik_replica::limits::{DISK_RESERVE_BYTES, PREALLOCATED_RESERVE_BYTES};

use crate::limits::SPACE_CHECK_INTERVAL;

/// The free space at or above which the monitor preallocates. It is high enough that the node still accepts
/// records afterwards.
const RESERVE_THRESHOLD_BYTES: u64 = DISK_RESERVE_BYTES + 2 * PREALLOCATED_RESERVE_BYTES;

/// Checks the free space on the volume of a node's data directory.
pub(super) struct DiskSpaceMonitor {
    folder: PathBuf,
    disk: Arc<dyn Disk>,
    /// Whether free space is so low that Produce requests are rejected.
    is_low: bool,
    /// Whether the last preallocation failed. The failure is logged only once.
    reserve_failed: bool,
}

impl DiskSpaceMonitor {
    /// Creates a monitor for the volume of `folder` and runs the first check.
    pub(super) fn open(folder: &Path, disk: Arc<dyn Disk>) -> DiskSpaceMonitor {
        let mut space =
            DiskSpaceMonitor { folder: folder.to_owned(), disk, is_low: false, reserve_failed: false };
        space.check_and_reserve_space();
        space
    }

    /// Checks the free space periodically until the task is dropped.
    pub(super) async fn run(mut self) {
        loop {
            tokio::time::sleep(SPACE_CHECK_INTERVAL).await;
            self.check_and_reserve_space();
        }
    }

    fn check_and_reserve_space(&mut self) {
        // If the free space cannot be queried, skip the check. A failing write will report the actual error.
        let Ok(Some(free_bytes)) = self.disk.available_bytes() else { return };
        if is_space_low(free_bytes, self.is_low) != self.is_low {
            self.is_low = !self.is_low;
            self.log_state_change(free_bytes);
        }
        if free_bytes >= RESERVE_THRESHOLD_BYTES && self.disk.reserved_bytes() < PREALLOCATED_RESERVE_BYTES {
            self.record_reserve_result(self.disk.grow_reserve(PREALLOCATED_RESERVE_BYTES));
        }
    }

    fn record_reserve_result(&mut self, reserved: Result<(), DiskError>) {
        let failed_before = std::mem::replace(&mut self.reserve_failed, reserved.is_err());
        if let (Err(error), false) = (reserved, failed_before) {
            tracing::warn!(%error, "cannot reserve the space that is needed to delete topics on a full disk");
        }
    }

    fn log_state_change(&self, free_bytes: u64) {
        let (folder, free_mib) = (self.folder.display(), free_bytes >> 20);
        let needed_mib = DISK_RESERVE_BYTES >> 20;
        if self.is_low {
            tracing::warn!(
                "the disk of {folder} is full: {free_mib} MiB free, {needed_mib} MiB required; \
                 rejecting produce requests until you lower retention, delete topics or free space"
            );
        } else {
            tracing::info!("the disk of {folder} has {free_mib} MiB free; accepting produce requests again");
        }
    }
}

/// Whether the disk counts as full. Leaving that state requires more free space than entering it, so that the
/// state does not flap.
fn is_space_low(free_bytes: u64, was_low: bool) -> bool {
    free_bytes < DISK_RESERVE_BYTES + if was_low { PREALLOCATED_RESERVE_BYTES } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn low_space_threshold_has_hysteresis() {
        assert_eq!([63, 64].map(|free_mib| is_space_low(free_mib << 20, false)), [true, false]);
        assert_eq!([64, 79, 80].map(|free_mib| is_space_low(free_mib << 20, true)), [true, true, false]);
    }
}
