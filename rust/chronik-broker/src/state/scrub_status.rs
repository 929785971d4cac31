//! The progress and the results of scrubbing on one node.

use std::collections::BTreeSet;

use chronik_replica::SuspectFile;
use chronik_wire::types::PartitionKey;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// What scrubbing has done since the node started.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct ScrubStatus {
    /// Completed passes.
    pub passes: u64,
    /// The broker clock time at which the last pass ended or, before that, at which the node started. It is 0 if
    /// the node makes no passes.
    pub last_pass_ms: i64,
    /// The verified and the total bytes of the logs in the current pass; both are zero between passes.
    pub pass_bytes: (u64, u64),
    /// Bytes read from the disk.
    pub read_bytes: u64,
    /// Times that a file was found corrupt or missing.
    pub corrupt_files: u64,
    /// Corrupt files that were repaired in place.
    pub repaired_files: u64,
    /// Times that a file could not be verified for another reason, such as its permissions.
    pub errors: u64,
    /// Running replicas that are known to be corrupt.
    pub corrupt_replicas: usize,
}

/// A node's [`ScrubStatus`], which any thread may read.
#[derive(Debug, Default)]
pub struct SharedScrubStatus {
    status: Mutex<Option<ScrubStatus>>,
    /// The partitions whose running replicas are known to be corrupt.
    corrupt: Mutex<BTreeSet<PartitionKey>>,
    /// The files that wait for their verification. The number of the node's files bounds its size.
    suspects: Mutex<BTreeSet<SuspectFile>>,
    has_suspects: Notify,
    repair_round_ended: Notify,
}

impl SharedScrubStatus {
    /// Returns the status, or `None` if the node has not scrubbed or repaired anything.
    pub fn get(&self) -> Option<ScrubStatus> {
        *self.status.lock()
    }

    pub(crate) fn update(&self, change: impl FnOnce(&mut ScrubStatus)) {
        change(self.status.lock().get_or_insert_default());
    }

    pub(crate) fn set_findings(&self, partitions: BTreeSet<PartitionKey>) {
        self.update(|status| status.corrupt_replicas = partitions.len());
        *self.corrupt.lock() = partitions;
    }

    pub(crate) fn has_finding(&self, key: PartitionKey) -> bool {
        self.corrupt.lock().contains(&key)
    }

    /// Records that the repair of every finding has been attempted once more.
    pub(crate) fn end_repair_round(&self) {
        self.repair_round_ended.notify_waiters();
    }

    /// Waits until a replica has no finding, or a whole attempt to repair it from other replicas has failed.
    pub(crate) async fn await_repair_attempt(&self, key: PartitionKey) {
        // The first round may have begun before the finding was made.
        for _ in 0..2 {
            let ended = self.repair_round_ended.notified();
            if self.has_finding(key) {
                ended.await;
            }
        }
    }

    pub(crate) fn add_suspect(&self, suspect: SuspectFile) {
        self.suspects.lock().insert(suspect);
        self.has_suspects.notify_one();
    }

    /// Waits for suspect files, and takes them.
    pub(crate) async fn take_suspects(&self) -> BTreeSet<SuspectFile> {
        self.has_suspects.notified().await;
        std::mem::take(&mut self.suspects.lock())
    }
}
