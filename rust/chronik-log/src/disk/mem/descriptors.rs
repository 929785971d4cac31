//! Simulates the open file limit of a process for a [`MemDisk`](super::MemDisk).
//!
//! Only the handles of the node's current incarnation are counted, because earlier ones were closed with
//! their process. Directory syncs are exempt from the limit, because the real disk closes a log file to get a
//! descriptor for them.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::disk::{DiskError, platform};

/// The number of open files, and the limit on it.
#[derive(Debug)]
pub(super) struct DescriptorCounter {
    open: AtomicU64,
    max: AtomicU64,
    rejected_opens: AtomicU64,
}

impl Default for DescriptorCounter {
    fn default() -> Self {
        DescriptorCounter {
            open: AtomicU64::new(0),
            max: AtomicU64::new(u64::MAX),
            rejected_opens: AtomicU64::new(0),
        }
    }
}

impl DescriptorCounter {
    pub(super) fn set_limit(&self, max: Option<u64>) {
        self.max.store(max.unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Returns how many operations failed because no descriptor was available.
    pub(super) fn rejected_opens(&self) -> u64 {
        self.rejected_opens.load(Ordering::Relaxed)
    }

    pub(super) fn record_open(&self) {
        self.open.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn record_close(&self) {
        let one_less = |open: u64| open.checked_sub(1);
        // The count may already be zero if the simulated process was killed concurrently.
        let _ = self.open.try_update(Ordering::Relaxed, Ordering::Relaxed, one_less);
    }

    /// Resets the count when the simulated process ends.
    pub(super) fn close_all(&self) {
        self.open.store(0, Ordering::Relaxed);
    }

    /// Fails with `EMFILE`, as the operating system would, if the limit is reached.
    pub(super) fn check_available(&self, action: &'static str, path: &str) -> Result<(), DiskError> {
        if self.open.load(Ordering::Relaxed) < self.max.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.rejected_opens.fetch_add(1, Ordering::Relaxed);
        let source = io::Error::from_raw_os_error(platform::OUT_OF_DESCRIPTORS_CODE);
        Err(DiskError::Io { file: path.to_owned(), action, source })
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Disk, MemDisk};
    use crate::LogError;

    #[test]
    fn files_cannot_be_opened_until_others_are_closed() {
        let disk = MemDisk::new();
        disk.create_dir("p").unwrap();
        let first = disk.create("p", "one").unwrap();
        disk.limit_open_files(Some(2));
        let second = disk.create("p", "other").unwrap();
        let error = LogError::from(disk.open("p", "one").unwrap_err());
        assert!(error.is_transient(), "{error}");
        assert!(disk.create("p", "third").is_err() && disk.list("p").is_err());
        first.append(&["open files work".into()]).unwrap();
        drop(second);
        assert_eq!(disk.list("p").unwrap(), ["one", "other"], "nothing was created");
        disk.limit_open_files(Some(1));
        assert!(disk.open("p", "one").is_err());
        disk.simulate_process_kill();
        let reopened = disk.open("p", "one").expect("a new process starts with no open files");
        drop(first);
        assert!(disk.open("p", "one").is_err(), "closing a stale handle must not free a descriptor");
        disk.limit_open_files(None);
        drop((reopened, disk.open("p", "one").unwrap()));
        assert_eq!(disk.rejected_opens(), 5);
    }
}
