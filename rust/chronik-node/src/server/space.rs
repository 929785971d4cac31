//! The space left on a node's volume: says when it runs out and when it is back, and sets some aside for the time when
//! other programs have taken the rest. Without it the cluster could not write down that a topic is deleted.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use chronik_log::{Disk, DiskError};
use chronik_replica::limits::{DISK_RESERVE_BYTES, PREALLOCATED_RESERVE_BYTES};

use crate::limits::SPACE_CHECK_INTERVAL;

/// Free bytes from which on space is set aside: records are still taken then.
const PLENTY_BYTES: u64 = DISK_RESERVE_BYTES + 2 * PREALLOCATED_RESERVE_BYTES;

/// A node's volume.
pub(super) struct Space {
    folder: PathBuf,
    disk: Arc<dyn Disk>,
    /// Clients' records are refused.
    short: bool,
    /// No space could be set aside the last time, and the log has said so.
    reserve_failed: bool,
}

impl Space {
    /// Looks at the volume of `folder` for the first time.
    pub(super) fn open(folder: &Path, disk: Arc<dyn Disk>) -> Space {
        let mut space = Space { folder: folder.to_owned(), disk, short: false, reserve_failed: false };
        space.check();
        space
    }

    /// Looks again and again.
    pub(super) async fn watch(mut self) {
        loop {
            tokio::time::sleep(SPACE_CHECK_INTERVAL).await;
            self.check();
        }
    }

    fn check(&mut self) {
        // A volume that cannot be asked is left to the writes, which name the real error.
        let Ok(Some(free_bytes)) = self.disk.available_bytes() else { return };
        if is_short(free_bytes, self.short) != self.short {
            self.short = !self.short;
            self.report(free_bytes);
        }
        if free_bytes >= PLENTY_BYTES && self.disk.reserved_bytes() < PREALLOCATED_RESERVE_BYTES {
            self.note_reserve(self.disk.reserve(PREALLOCATED_RESERVE_BYTES));
        }
    }

    fn note_reserve(&mut self, reserved: Result<(), DiskError>) {
        let failed_before = std::mem::replace(&mut self.reserve_failed, reserved.is_err());
        if let (Err(error), false) = (reserved, failed_before) {
            tracing::warn!(%error, "cannot reserve the space that is needed to delete topics on a full disk");
        }
    }

    fn report(&self, free_bytes: u64) {
        let (folder, free_mib) = (self.folder.display(), free_bytes >> 20);
        let needed_mib = DISK_RESERVE_BYTES >> 20;
        if self.short {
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
fn is_short(free_bytes: u64, was_short: bool) -> bool {
    free_bytes < DISK_RESERVE_BYTES + if was_short { PREALLOCATED_RESERVE_BYTES } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn space_is_short_below_the_reserve_until_there_is_clearly_more() {
        assert_eq!([63, 64].map(|free_mib| is_short(free_mib << 20, false)), [true, false]);
        assert_eq!([64, 79, 80].map(|free_mib| is_short(free_mib << 20, true)), [true, true, false]);
    }
}
