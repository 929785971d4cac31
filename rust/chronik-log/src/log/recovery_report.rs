//! What recovery reports about a log that it has opened.

/// What opening a log had to repair.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// Bytes of a torn tail, never synced, that were cut.
    pub truncated_bytes: u64,
    /// Files of earlier states, removals that a crash had prevented, that were removed.
    pub leftover_files: u32,
    /// Closed segments that were not read, since an index file describes them.
    pub skipped_segments: u32,
    /// Index files that were damaged or described something else: their segments were read.
    pub rejected_index_files: u32,
}

impl RecoveryReport {
    /// Whether files were changed.
    pub(super) fn has_repaired(&self) -> bool {
        self.truncated_bytes > 0 || self.leftover_files > 0
    }
}
