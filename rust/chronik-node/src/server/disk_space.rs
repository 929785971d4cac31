//! The space left on a node's volume: says when it runs out and when it is back, and sets some aside for the time when
//! other programs have taken the rest. Without it the cluster could not write down that a topic is deleted.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use chronik_log::{Disk, DiskError};
use chronik_replica::limits::{DISK_RESERVE_BYTES, PREALLOCATED_RESERVE_BYTES};

use crate::limits::SPACE_CHECK_INTERVAL;

/// Free bytes from which on space is set aside: records are still taken then.
const RESERVE_THRESHOLD_BYTES: u64 = DISK_RESERVE_BYTES + 2 * PREALLOCATED_RESERVE_BYTES;

/// A node's volume.
pub(super) struct DiskSpaceMonitor {
    folder: PathBuf,
    disk: Arc<dyn Disk>,
    /// Clients' records are refused.
    is_low: bool,
    /// No space could be set aside the last time, and the log has said so.
    reserve_failed: bool,
}

impl DiskSpaceMonitor {
    /// Looks at the volume of `folder` for the first time.
    pub(super) fn open(folder: &Path, disk: Arc<dyn Disk>) -> DiskSpaceMonitor {
        let mut space =
            DiskSpaceMonitor { folder: folder.to_owned(), disk, is_low: false, reserve_failed: false };
        space.check();
        space
    }

    /// Looks again and again.
    pub(super) async fn run(mut self) {
        loop {
            tokio::time::sleep(SPACE_CHECK_INTERVAL).await;
            self.check();
        }
    }

    fn check(&mut self) {
        // A volume that cannot be asked is left to the writes, which name the real error.
        let Ok(Some(free_bytes)) = self.disk.available_bytes() else { return };
        if is_space_low(free_bytes, self.is_low) != self.is_low {
            self.is_low = !self.is_low;
            self.log_state_change(free_bytes);
        }
        if free_bytes >= RESERVE_THRESHOLD_BYTES && self.disk.reserved_bytes() < PREALLOCATED_RESERVE_BYTES {
            self.record_reserve_result(self.disk.reserve(PREALLOCATED_RESERVE_BYTES));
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

/// Goes by a little more than the bound where things become better, so that nothing flutters.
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
