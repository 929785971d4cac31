//! Truncates a suffix of the log in a crash-safe order.
//!
//! 1. The log's records in the journal are revoked.
//! 2. The state file stops marking the suffix as synced or committed, and stops requiring its segments.
//! 3. Whole segments are removed, newest first.
//! 4. The last remaining segment is truncated.
//!
//! A crash at any point leaves a valid log, either shorter or unchanged. Truncation is rare (after a leader
//! change or a failed append), so each step simply blocks until it is durable. That holds without fsync too:
//! a power failure could otherwise bring the removed entries back below a later commit index.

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
            self.write_state_durably(state)?;
        }
        self.segments.truncate_from(index, end_offset, &mut self.dir, &self.config)?;
        if !is_injected(Mutant::CacheNotTruncated) {
            self.tail.truncate_from(index);
        }
        if !is_injected(Mutant::TermsNotTruncated) {
            self.terms.truncate_from(index);
        }
        self.assert_invariants();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::tests::{build_entries, filled_log, open};
    use crate::{
        Disk, HardState, Index, LogConfig, LogError, MemDisk, PartitionLog, STATE_FILE, Term, UnsyncedPolicy,
    };

    #[test]
    fn truncated_entries_do_not_return_as_committed_after_a_power_failure_without_fsync() {
        let config = Arc::new(LogConfig { segment_bytes: 1 << 10, fsync: false, ..LogConfig::default() });
        for first in 45..=60 {
            let disk = MemDisk::new();
            let mut log = filled_log(&disk, 1);
            log.append(&build_entries(2..=60, 1)).unwrap();
            log.sync_now().unwrap();
            let dir = log.dir_name().to_owned();
            drop(log);
            let open = || PartitionLog::open(Arc::new(disk.clone()), &dir, Arc::clone(&config)).unwrap();
            let mut log = open();
            log.append(&build_entries(first..=60, 2)).unwrap();
            log.set_hard_state(HardState { term: Term(2), vote: 0, commit: Index(60) }, true).unwrap();
            // The kernel may write any file back first.
            disk.open(&dir, STATE_FILE).unwrap().sync().unwrap();
            drop(log);
            disk.crash(UnsyncedPolicy::Drop);
            let log = open();
            assert!(
                log.last_index() < Index(first) || log.term(Index(first)).unwrap() == Term(2),
                "entry {first}"
            );
        }
    }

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
