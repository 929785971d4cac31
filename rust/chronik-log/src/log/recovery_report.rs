//! What recovery reports about a log that it has opened.

/// What recovery skipped and repaired when it opened a log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// Number of bytes that were truncated because of a torn write.
    pub truncated_bytes: u64,
    /// Number of obsolete or temporary files that were removed.
    pub leftover_files: u32,
    /// Number of segments that were not scanned, or only in part, because an index file describes them.
    pub skipped_segments: u32,
    /// Number of index files that were corrupt or did not match their segment, which was scanned instead.
    pub rejected_index_files: u32,
}

impl RecoveryReport {
    /// Whether recovery truncated the log or removed leftover files.
    pub(super) fn has_repaired(&self) -> bool {
        self.truncated_bytes > 0 || self.leftover_files > 0
    }
}
