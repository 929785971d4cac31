//! Truncates a suffix of the log in a crash-safe order.
//!
//! 1. The log's records in the journal are revoked.
//! 2. The state file stops marking the suffix as synced or committed, and stops requiring its segments.
//! 3. Whole segments are removed, newest first.
//! 4. The last remaining segment is truncated.
//!
//! A crash at any point leaves a valid log, either shorter or unchanged. Truncation is rare (after a leader
//! change or a failed append), so with fsync each step simply blocks until it is durable.

use chronik_mutants::{Mutant, is_injected};

use super::PartitionLog;
use crate::Index;
use crate::error::LogError;
use crate::state::LogState;

impl PartitionLog {
    /// Removes the entries from `index` on. A transient error while preparing the truncation leaves the
    /// entries unchanged. An error while truncating a file poisons the log.
    pub fn truncate_from(&mut self, index: Index) -> Result<(), LogError> {
        let last = index.prev();
        assert!(
            index >= self.first_index() && last <= self.last_index(),
            "truncation index {index} is outside the log {}",
            self.dir_name()
        );
        let end_offset = self.offset_after_index(last)?;
        self.dir.revoke_journal_records()?;
        self.segments.prepare_truncation(index, &mut self.dir)?;
        let lowered = self.state.lower_last_segment(last, &mut self.dir)?;
        let current = self.state.get();
        if lowered || current.synced_through > last || current.hard.commit > last {
            let mut state = LogState { synced_through: current.synced_through.min(last), ..current };
            state.hard.commit = state.hard.commit.min(last);
            if self.config.fsync { self.write_state_durably(state)? } else { self.write_state(state)? }
        }
        self.segments.truncate_from(index, end_offset, &mut self.dir, &self.config)?;
        if !is_injected(Mutant::CacheNotTruncated) {
            self.tail.truncate_from(index);
        }
        if !is_injected(Mutant::TermsNotTruncated) {
            self.terms.truncate_from(index);
        }
        self.debug_assert_invariants();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{build_entries, filled_log, open};
    use crate::{Index, LogError, MemDisk};

    #[test]
    fn append_without_free_file_descriptor_changes_nothing_and_is_retriable() {
        let disk = MemDisk::new();
        let mut log = open(&disk).unwrap();
        disk.limit_open_files(Some(0));
        let rejected = log.append(&build_entries(1..=2, 1));
        assert!(rejected.as_ref().is_err_and(LogError::is_transient), "{rejected:?}");
        disk.limit_open_files(None);
        log.append(&build_entries(1..=2, 1)).unwrap();

        let disk = MemDisk::new();
        let mut log = filled_log(&disk, 1);
        log.append(&build_entries(2..=60, 1)).unwrap();
        log.sync_now().unwrap();
        log.clear_tail_cache();
        let segment_start = log.segments()[log.segments().len() / 2].first_index;
        disk.limit_open_files(Some(0));
        let replaced = log.append(&build_entries(segment_start.0 + 1..=segment_start.0 + 2, 4));
        assert!(replaced.as_ref().is_err_and(LogError::is_transient), "{replaced:?}");
        assert_eq!(log.last_index(), Index(60));
        disk.limit_open_files(None);
        log.append(&build_entries(segment_start.0 + 1..=segment_start.0 + 2, 4)).unwrap();
        assert_eq!(log.last_index(), Index(segment_start.0 + 2));
    }
}
