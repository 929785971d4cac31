//! Schedules the background jobs that write index files and that verify the data that recovery skipped.
//!
//! An index file may describe only durable bytes. With fsync, a closed segment is indexed as soon as it is
//! synced. Without fsync, the job must sync the segment itself, so it waits until the segment has *settled*;
//! see [`PartitionLog::set_settled_through`]. The active segment is also indexed from time to time, which
//! limits how much recovery must scan.

use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};

use super::PartitionLog;
use crate::Index;
use crate::entry::ENTRY_HEADER_BYTES;
use crate::error::LogError;
use crate::index_file::{self, SegmentSummary};
use crate::limits::{ACTIVE_GROWTH_DIVISOR, ACTIVE_UNINDEXED_BYTES_MAX, UNSETTLED_BYTES_MAX};
use crate::segment::Segment;
use crate::segment_header::{SegmentHeader, SegmentId};
use crate::segment_job::{
    SegmentJob, SegmentJobReport, SegmentOutcome, SegmentWork, temporary_index_file_name,
};

impl PartitionLog {
    /// Returns the next segment job, or `None` if there is no work. The log stays usable while the job runs.
    ///
    /// The priorities are: index the oldest unindexed closed segment, index the active segment, verify a
    /// segment, and verify a file of the compacted prefix.
    pub fn begin_segment_job(&self) -> Option<SegmentJob> {
        if self.dir.is_poisoned() {
            return None;
        }
        let (all, closed) = (self.segments.all(), self.segments.closed());
        let unindexed = closed[..self.count_indexable_segments()]
            .iter()
            .position(|segment| !segment.index.is_backed_by_file());
        let grown = || self.should_index_active_segment().then_some(closed.len());
        let unverified = || all.iter().position(|segment| segment.unverified);
        let work = if let Some(ordinal) = unindexed.or_else(grown) {
            SegmentWork::Index {
                summary: self.build_summary(&all[ordinal]),
                points: all[ordinal].index.all_points().unwrap_or_default().to_vec(),
                needs_sync: !self.config.fsync,
            }
        } else if let Some(ordinal) = unverified() {
            SegmentWork::Verify { summary: self.build_summary(&all[ordinal]), progress: None }
        } else {
            SegmentWork::VerifyPrefix(Box::new(self.compacted.prefix()?.begin_next_file_check()?))
        };
        Some(SegmentJob {
            disk: Arc::clone(self.dir.disk()),
            dir: self.dir_name().into(),
            truncations: self.segments.truncation_count(),
            indexes_active_segment: unindexed.is_none() && matches!(work, SegmentWork::Index { .. }),
            work,
            replica_snapshot: None,
        })
    }

    /// Whether the active segment has grown enough to need a first or a newer index file, and can be indexed
    /// now.
    fn should_index_active_segment(&self) -> bool {
        let Some(segment) = self.segments.active() else { return false };
        let is_settled = segment.last_index() <= self.settled_through;
        let is_durable =
            if self.config.fsync { self.last_index() <= self.state.get().synced_through } else { is_settled };
        let grown = segment.size_bytes - segment.indexed_bytes;
        let min_growth_bytes = ACTIVE_UNINDEXED_BYTES_MAX.min(self.config.clamped_segment_bytes() / 8);
        // The job also stores a snapshot, which must not cost more than the entries whose replay it saves.
        let snapshot_bytes = self.snapshots.stored().last().map_or(0, |snapshot| snapshot.size_bytes);
        is_durable
            && grown > min_growth_bytes.max(snapshot_bytes)
            && (is_settled || grown > segment.indexed_bytes / ACTIVE_GROWTH_DIVISOR)
    }

    /// Returns how many of the oldest closed segments are ready for an index file.
    fn count_indexable_segments(&self) -> usize {
        let closed = self.segments.closed();
        if self.config.fsync {
            let synced_through = self.state.get().synced_through;
            return closed.partition_point(|segment| segment.last_index() <= synced_through);
        }
        let mut unsettled_bytes = 0;
        let is_postponed = |segment: &&Segment| {
            unsettled_bytes += segment.size_bytes;
            segment.last_index() > self.settled_through && unsettled_bytes <= UNSETTLED_BYTES_MAX
        };
        closed.len() - closed.iter().rev().take_while(is_postponed).count()
    }

    pub(super) fn build_summary(&self, segment: &Segment) -> SegmentSummary {
        SegmentSummary {
            header: SegmentHeader {
                first_index: segment.first_index,
                base_offset: segment.base_offset,
                previous_term: self.terms.term_at(segment.first_index.prev()),
                generation: self.segments.generation(),
            },
            next_index: segment.next_index,
            end_offset: segment.end_offset,
            size_bytes: segment.size_bytes,
            max_timestamp: segment.max_timestamp,
            first_timestamp: segment.first_timestamp(),
            last_entry_position: segment.last_entry_position,
            last_entry_header: [0; ENTRY_HEADER_BYTES],
            terms: if is_injected(Mutant::IndexFileForgetsTerms) {
                Vec::new()
            } else {
                self.terms.term_starts_between(segment.first_index, segment.next_index)
            },
        }
    }

    /// Whether [`begin_segment_job`](Self::begin_segment_job) might return a job. This is a cheap check with
    /// false positives.
    pub fn may_need_segment_job(&self) -> bool {
        !self.segments.closed().is_empty()
            || self.compacted.prefix().is_some()
            || self.segments.all().last().is_some_and(|segment| segment.unverified)
            || self.should_index_active_segment()
    }

    /// Applies the result of a segment job.
    ///
    /// # Errors
    /// The job's error, which is [`LogError::Corrupt`] if it found corruption.
    pub fn finish_segment_job(&mut self, report: SegmentJobReport) -> Result<(), LogError> {
        self.dir.check_writable()?;
        // The caller has a corrupt file repaired, which verifies it.
        let must_retry = report.result.as_ref().is_err_and(|error| error.corrupt_file().is_none());
        if self.compacted.set_unverified(report.id, must_retry) {
            return report.result.map(drop);
        }
        if let Some(state) = report.replica_snapshot {
            self.on_snapshot_stored(state);
        }
        let SegmentId { generation, first_index } = report.id;
        let temporary = temporary_index_file_name(generation, first_index);
        let found = self.segments.all().binary_search_by_key(&first_index, |segment| segment.first_index);
        let is_current = (generation, report.truncations)
            == (self.segments.generation(), self.segments.truncation_count());
        let Some(ordinal) = found.ok().filter(|_| is_current) else {
            // The segment was dropped, or the log was truncated or replaced, while the job ran.
            return self.dir.remove_if_exists(&temporary);
        };
        if report.result.is_err() && !must_retry {
            self.segments.set_unverified(ordinal, false);
        }
        match report.result? {
            SegmentOutcome::Indexed(file, indexed_bytes) => {
                self.dir.rename(&temporary, &index_file::file_name(generation, first_index))?;
                self.segments.mark_indexed(ordinal, indexed_bytes, file);
            }
            SegmentOutcome::Verified => self.segments.set_unverified(ordinal, false),
        }
        Ok(())
    }

    /// Marks the entries up to `index` as settled: written so long ago that the operating system has probably
    /// flushed them. The caller advances `index` as time passes.
    ///
    /// Without fsync, indexing a segment is postponed until it has settled, because the job must sync it, and
    /// syncing fresh data stalls other writers on the same file system. At most `UNSETTLED_BYTES_MAX` of
    /// closed segments are postponed. With fsync, settling only lets the active segment be re-indexed after
    /// less growth.
    pub fn set_settled_through(&mut self, index: Index) {
        self.settled_through = index;
    }

    /// Removes all index files, so that the next recovery scans and verifies every entry.
    pub fn remove_index_files(&mut self) -> Result<(), LogError> {
        self.compacted.remove_index_files(&mut self.dir)?;
        self.segments.remove_index_files(&mut self.dir)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{DIR, build_entries, filled_log, open, snapshot_at};
    use super::*;
    use crate::{Disk, LogConfig, MemDisk, Offset, Term};

    const LAST: u64 = 60;

    /// Runs segment jobs until none is left or one fails.
    fn run_segment_jobs(log: &mut PartitionLog) -> Result<(), LogError> {
        while let Some(mut job) = log.begin_segment_job() {
            let report = std::iter::from_fn(|| Some(job.step(100))).flatten().next().unwrap();
            log.finish_segment_job(report)?;
        }
        Ok(())
    }

    fn indexed_log(disk: &MemDisk) -> PartitionLog {
        let mut log = filled_log(disk, LAST);
        assert!(log.segments().len() > 5);
        run_segment_jobs(&mut log).unwrap();
        log
    }

    fn file_names_with_suffix(disk: &MemDisk, suffix: &str) -> Vec<String> {
        disk.list(DIR).unwrap().into_iter().filter(|name| name.ends_with(suffix)).collect()
    }

    fn assert_log_contents(log: &PartitionLog, last: u64, term: u64) {
        assert_eq!(log.last_index(), Index(last));
        let found = log.entries(Index(1), Index(last + 1), u64::MAX).unwrap();
        for entry in &found {
            assert_eq!(log.offset_after_index(entry.index).unwrap(), entry.next_offset());
            if entry.next_offset() > entry.base_offset {
                assert_eq!(log.index_of_offset(entry.base_offset).unwrap(), entry.index);
                let timestamp = i64::try_from(entry.index.0).unwrap() * 10;
                let batch =
                    log.find_batch_by_timestamp(timestamp, Offset(0), log.log_end()).unwrap().unwrap();
                assert_eq!(batch.base_offset, entry.base_offset);
            }
        }
        assert_eq!(log.term(Index(last)).unwrap(), Term(term));
    }

    #[test]
    fn recovery_skips_indexed_segments_and_a_job_verifies_them() {
        let disk = MemDisk::new();
        assert_log_contents(&indexed_log(&disk), LAST, 1);
        let segments = file_names_with_suffix(&disk, ".log");
        assert_eq!(file_names_with_suffix(&disk, ".index").len(), segments.len());
        let mut log = open(&disk).unwrap();
        assert_log_contents(&log, LAST, 1);
        assert!(log.segments.all().iter().all(|segment| segment.unverified));
        run_segment_jobs(&mut log).unwrap();
        assert!(log.segments.all().iter().all(|segment| !segment.unverified));

        assert!(disk.flip_bit(DIR, &segments[1], 300, 2));
        let mut log = open(&disk).expect("recovery skips the indexed segment");
        assert!(matches!(run_segment_jobs(&mut log), Err(LogError::Corrupt { .. })));
        log.remove_index_files().unwrap();
        assert!(
            matches!(open(&disk), Err(LogError::Corrupt { .. })),
            "without its index file the segment is scanned"
        );
    }

    /// Writes a log that has the same layout as that of `indexed_log`, but other records.
    fn write_other_log(disk: &MemDisk, dir: &str) {
        let config = LogConfig { segment_bytes: 1 << 10, index_interval_bytes: 256, ..LogConfig::default() };
        let mut log = PartitionLog::open(Arc::new(disk.clone()), dir, Arc::new(config)).unwrap();
        for own in build_entries(1..=LAST, 1) {
            let other = || crate::testing::batch_entry(own.index.0, 1, own.base_offset.0, 3, &[8; 30]);
            log.append(&[if own.data.is_empty() { own.clone() } else { other() }]).unwrap();
        }
        log.sync_now().unwrap();
        run_segment_jobs(&mut log).unwrap();
    }

    #[test]
    fn a_segment_of_another_partition_is_corrupt() {
        for (suffixes, is_corrupt) in
            [(&[".log"][..], true), (&[".log", ".index"], true), (&[".index"], false)]
        {
            let disk = MemDisk::new();
            let log = indexed_log(&disk);
            write_other_log(&disk, "other");
            for suffix in suffixes {
                let name = &file_names_with_suffix(&disk, suffix)[1];
                let source = disk.open("other", name).unwrap();
                let length = source.len() as usize;
                disk.open(DIR, name)
                    .unwrap()
                    .write_at(0, &source.read_at(0, length, length).unwrap())
                    .unwrap();
            }
            assert_eq!(log.verify_all().is_err(), is_corrupt, "scrubbing of {suffixes:?}");
            for _ in 0..2 {
                assert_eq!(open(&disk).is_err(), is_corrupt, "recovery of {suffixes:?}");
            }
        }
    }

    #[test]
    fn grown_segment_is_scanned_from_the_end_of_its_indexed_part() {
        let disk = MemDisk::new();
        let config = Arc::new(LogConfig { segment_bytes: 100_000, ..LogConfig::default() });
        let open = || PartitionLog::open(Arc::new(disk.clone()), DIR, Arc::clone(&config)).unwrap();
        let mut log = open();
        log.append(&build_entries(1..=200, 1)).unwrap();
        log.sync_now().unwrap();
        run_segment_jobs(&mut log).unwrap();
        let indexed_bytes = log.segments.all()[0].indexed_bytes;
        assert_eq!(indexed_bytes, log.segments.all()[0].size_bytes);
        log.append(&build_entries(201..=230, 1)).unwrap();
        log.sync_now().unwrap();
        run_segment_jobs(&mut log).unwrap();
        assert_eq!(
            log.segments.all()[0].indexed_bytes,
            indexed_bytes,
            "the segment has not grown enough to be re-indexed"
        );

        let mut log = open();
        assert_log_contents(&log, 230, 1);
        assert_eq!((log.recovery_report().skipped_segments, log.segments.active().is_some()), (1, true));
        log.append(&build_entries(231..=300, 1)).unwrap();
        log.sync_now().unwrap();
        run_segment_jobs(&mut log).unwrap();
        assert!(log.segments.all()[0].indexed_bytes > indexed_bytes && !log.segments.all()[0].unverified);
        assert_log_contents(&open(), 300, 1);

        // Replacing indexed entries invalidates the index file, so the segment is scanned.
        let mut log = open();
        log.append(&build_entries(150..=310, 2)).unwrap();
        log.sync_now().unwrap();
        let log = open();
        assert_log_contents(&log, 310, 2);
        assert_eq!(log.recovery_report().skipped_segments, 0);
    }

    #[test]
    fn a_large_state_is_stored_again_only_after_as_many_bytes_of_entries() {
        let config = Arc::new(LogConfig { segment_bytes: 100_000, ..LogConfig::default() });
        let mut log = PartitionLog::open(Arc::new(MemDisk::new()), DIR, config).unwrap();
        log.append(&build_entries(1..=200, 1)).unwrap();
        log.sync_now().unwrap();
        assert!(log.begin_segment_job().unwrap().needs_snapshot());

        let mut snapshot = snapshot_at(&log, 1);
        snapshot.state_machine = vec![0; usize::try_from(log.segments.all()[0].size_bytes).unwrap()].into();
        log.queue_snapshot(&snapshot).unwrap();
        log.run_snapshot_jobs().unwrap();
        assert!(log.begin_segment_job().is_none());

        log.append(&build_entries(201..=230, 1)).unwrap();
        log.sync_now().unwrap();
        assert!(log.begin_segment_job().unwrap().needs_snapshot());
    }

    #[test]
    fn without_fsync_recent_segments_are_indexed_only_once_settled() {
        let disk = MemDisk::new();
        let config = LogConfig { fsync: false, segment_bytes: 300, ..LogConfig::default() };
        let mut log = PartitionLog::open(Arc::new(disk.clone()), DIR, Arc::new(config)).unwrap();
        log.set_settled_through(Index(0));
        let count_index_files = |log: &mut PartitionLog| {
            run_segment_jobs(log).unwrap();
            file_names_with_suffix(&disk, ".index").len()
        };
        let fill = |log: &mut PartitionLog, indexes: std::ops::RangeInclusive<u64>| {
            indexes.for_each(|index| log.append(&build_entries(index..=index, 1)).map(drop).unwrap());
        };
        fill(&mut log, 1..=8);
        assert!(log.segments.closed().len() > 1);
        assert_eq!(count_index_files(&mut log), 0);
        fill(&mut log, 9..=LAST);
        let closed = log.segments.closed().len();
        let unsettled = closed - count_index_files(&mut log);
        let unsettled_bytes = |count: usize| {
            log.segments.closed().iter().rev().take(count).map(|segment| segment.size_bytes).sum::<u64>()
        };
        assert!(
            unsettled_bytes(unsettled) <= UNSETTLED_BYTES_MAX
                && unsettled_bytes(unsettled + 1) > UNSETTLED_BYTES_MAX
        );
        log.set_settled_through(Index(LAST));
        assert_eq!(count_index_files(&mut log), closed + 1, "the active segment is indexed too");
    }

    #[test]
    fn corruption_found_by_a_read_is_confirmed_by_a_recheck() {
        let disk = MemDisk::new();
        let log = indexed_log(&disk);
        assert!(log.begin_segment_job().is_none());
        assert!(disk.flip_bit(DIR, &file_names_with_suffix(&disk, ".log")[1], 300, 2));
        let read = log.entries(Index(1), Index(LAST), u64::MAX);
        let Err(LogError::Corrupt { file, .. }) = read else { panic!("{read:?}") };
        assert_eq!(log.file_at("partition/state"), None);
        let mut job = log.begin_recheck(log.file_at(&file).unwrap()).unwrap();
        assert!(matches!(job.step(u64::MAX), Err(LogError::Corrupt { .. })));
    }

    #[test]
    fn closed_segment_stays_closed_when_recovery_removes_its_successor() {
        let mut closed_count = 0;
        for seed in 0..60 {
            let disk = MemDisk::new();
            let mut log = filled_log(&disk, LAST);
            log.segments.close_active();
            run_segment_jobs(&mut log).unwrap();
            disk.sync_dir(DIR).unwrap();
            log.append(&build_entries(LAST + 1..=LAST + 2, 1)).unwrap();
            drop(log);
            disk.crash(crate::UnsyncedPolicy::Torn { seed });
            let mut log = open(&disk).unwrap();
            closed_count += u32::from(log.segments.active().is_none());
            let next = log.last_index().0 + 1;
            log.append(&build_entries(next..=LAST + 9, 1)).unwrap();
            assert_log_contents(&log, LAST + 9, 1);
            log.sync_now().unwrap();
            run_segment_jobs(&mut log).unwrap();
            drop(log);
            assert_log_contents(&open(&disk).unwrap(), LAST + 9, 1);
        }
        assert!(closed_count > 5, "only {closed_count} crashes left the closed segment as the last one");
    }

    #[test]
    fn corrupt_or_missing_index_file_is_harmless_and_is_rebuilt() {
        let disk = MemDisk::new();
        drop(indexed_log(&disk));
        let victim = &file_names_with_suffix(&disk, ".index")[2];
        for byte in 0..disk.file_length(DIR, victim).unwrap() {
            let before = disk.open(DIR, victim).unwrap();
            let content = before.read_at(0, before.len() as usize, before.len() as usize).unwrap();
            assert!(disk.flip_bit(DIR, victim, byte, 5));
            assert_log_contents(&open(&disk).unwrap(), LAST, 1);
            disk.create_or_replace(DIR, victim).unwrap().append(&[content]).unwrap();
        }
        disk.remove(DIR, victim).unwrap();
        let mut log = open(&disk).unwrap();
        assert_log_contents(&log, LAST, 1);
        run_segment_jobs(&mut log).unwrap();
        assert!(file_names_with_suffix(&disk, ".index").contains(victim), "the index file must be rebuilt");
    }

    #[test]
    fn stale_index_file_of_replaced_entries_is_rejected() {
        let disk = MemDisk::new();
        let mut log = filled_log(&disk, 1);
        log.append(&build_entries(2..=LAST, 1)).unwrap();
        log.sync_now().unwrap();
        run_segment_jobs(&mut log).unwrap();
        let stale = file_names_with_suffix(&disk, ".index").into_iter().map(|name| {
            let file = disk.open(DIR, &name).unwrap();
            (name, file.read_at(0, file.len() as usize, file.len() as usize).unwrap())
        });
        let stale: Vec<_> = stale.collect();
        // A new leader replaces the entries with others of the same size.
        log.append(&build_entries(2..=LAST, 4)).unwrap();
        log.sync_now().unwrap();
        drop(log);
        assert!(file_names_with_suffix(&disk, ".index").is_empty());
        for (name, content) in stale {
            disk.create(DIR, &name).unwrap().append(&[content]).unwrap();
        }
        assert_log_contents(&open(&disk).unwrap(), LAST, 4);
    }

    #[test]
    fn job_result_is_discarded_if_its_segment_was_replaced() {
        let disk = MemDisk::new();
        let mut log = filled_log(&disk, 1);
        log.append(&build_entries(2..=LAST, 1)).unwrap();
        log.sync_now().unwrap();
        let mut job = log.begin_segment_job().unwrap();
        let report = job.step(u64::MAX).unwrap();
        log.append(&build_entries(2..=LAST, 4)).unwrap();
        log.finish_segment_job(report).unwrap();
        assert!(
            file_names_with_suffix(&disk, ".index").is_empty()
                && file_names_with_suffix(&disk, ".tmp").is_empty()
        );
        assert_log_contents(&log, LAST, 4);
    }

    /// Checks that the scenario fails when its mutant (injected bug) is enabled.
    #[cfg(feature = "mutants")]
    #[test]
    fn scenarios_kill_their_mutants() {
        let _mutant_guard = chronik_mutants::inject(chronik_mutants::Mutant::IndexFileUnverified);
        let outcome = std::panic::catch_unwind(stale_index_file_of_replaced_entries_is_rejected);
        assert!(outcome.is_err(), "the mutant survives");
    }
}
