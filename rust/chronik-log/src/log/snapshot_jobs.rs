//! Schedules the background job that writes snapshots and removes the files of dropped segments.

use std::sync::Arc;

use super::PartitionLog;
use crate::Index;
use crate::error::LogError;
use crate::limits::{SEGMENT_BYTES_MAX, SEGMENT_BYTES_PER_SNAPSHOT_BYTE, SMALL_SNAPSHOT_BYTES_MAX};
use crate::segment::Segment;
use crate::snapshot::{PendingSnapshot, Snapshot, SnapshotMetadata};
use crate::snapshot_job::{SnapshotJob, SnapshotJobReport, SyncBeforeRemoval};

impl PartitionLog {
    /// Returns the first segment boundary at or above `applied` that has no snapshot yet. A boundary is the
    /// last index of a closed segment.
    ///
    /// Call it after every append, and pause applying at the returned index to take the snapshot, because
    /// that state exists only until the next entry is applied. A missed boundary only costs disk space: its
    /// segment is dropped together with a later one.
    pub fn next_snapshot_boundary(&self, applied: Index) -> Option<Index> {
        let closed = self.segments.closed();
        let from = closed.partition_point(|segment| segment.last_index() < applied);
        closed[from..]
            .iter()
            .map(Segment::last_index)
            .find(|index| !self.snapshots.is_stored_or_pending(*index))
    }

    /// Lets segments grow with the state of the log's owner. Each segment ends with a snapshot of the whole state, so with a
    /// fixed size, the cost of a write would grow with the state. Rounding lets the replicas of a partition end their
    /// segments at the same entries, although their states lag differently.
    pub fn set_state_bytes(&mut self, bytes: usize) {
        self.segments.bytes_min = (bytes as u64).min(SEGMENT_BYTES_MAX).next_power_of_two();
    }

    /// Queues a snapshot for [a job](Self::begin_snapshot_job) to write. Once it is stored, older snapshots
    /// are removed, unless they are at a segment boundary or directly precede the first entry.
    ///
    /// # Panics
    /// If the snapshot's term or offset does not match the log, or the snapshot is too large.
    pub fn queue_snapshot(&mut self, pending: impl Into<PendingSnapshot>) -> Result<(), LogError> {
        let pending = pending.into();
        self.dir.check_writable()?;
        if self.snapshots.is_stored_or_pending(pending.snapshot.index) {
            return Ok(());
        }
        self.assert_snapshot_matches_log(&pending.snapshot)?;
        self.ensure_created()?;
        self.snapshots.add_pending(pending);
        Ok(())
    }

    /// Whether [`begin_snapshot_job`](Self::begin_snapshot_job) would return a job.
    pub fn needs_snapshot_job(&self) -> bool {
        let is_done = self.leftovers.is_empty()
            && self.snapshots.pending().is_empty()
            && self.compacted.unsynced_prefix().is_none();
        !is_done && !self.dir.is_poisoned()
    }

    /// Returns a job that makes a new compacted prefix durable, removes leftover files and writes the pending
    /// snapshots, or `None` if there is no work. Only one such job may run at a time. The log stays usable
    /// while it runs.
    pub fn begin_snapshot_job(&mut self) -> Option<SnapshotJob> {
        if !self.needs_snapshot_job() {
            return None;
        }
        let (mut leftovers, log_is_open) = self.leftovers.take();
        if !leftovers.is_empty() {
            let in_use = self.compacted.data_file_names();
            leftovers.retain(|name| !in_use.contains(name));
        }
        let prefix = self.compacted.unsynced_prefix();
        let state = if leftovers.is_empty() && prefix.is_none() { None } else { self.state.prepare_sync() };
        Some(SnapshotJob {
            disk: Arc::clone(self.dir.disk()),
            dir: self.dir_name().into(),
            sync: state.map(|state| SyncBeforeRemoval { state, prefix }),
            leftovers,
            log_is_open,
            snapshots: self.snapshots.pending().iter().cloned().collect(),
            synced_prefix: None,
            stored: Vec::new(),
        })
    }

    /// Applies the result of a snapshot job, and drops the segments that were waiting for its snapshots.
    /// After a [transient](LogError::is_transient) error, the next job resumes the work. Any other error
    /// poisons the log.
    pub fn finish_snapshot_job(&mut self, report: SnapshotJobReport) -> Result<(), LogError> {
        let SnapshotJobReport { synced_prefix, leftovers, stored, result } = report;
        self.dir.check_writable()?;
        self.compacted.mark_synced(synced_prefix);
        self.leftovers.add(leftovers);
        stored.into_iter().for_each(|metadata| self.on_snapshot_stored(metadata));
        match self.dir.poison_unless_transient(result) {
            Ok(()) => self.drop_segments_below_log_start().map(drop),
            // Segments were dropped, so the next job may free the disk space that this one lacked.
            Err(error)
                if error.is_transient()
                    && !self.dir.is_poisoned()
                    && self.drop_segments_below_log_start()? > 0 =>
            {
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    /// Runs snapshot jobs on the calling thread until there is no more work.
    pub fn run_snapshot_jobs(&mut self) -> Result<(), LogError> {
        while let Some(mut job) = self.begin_snapshot_job() {
            let report = loop {
                if let Some(report) = job.step() {
                    break report;
                }
            };
            self.finish_snapshot_job(report)?;
        }
        Ok(())
    }

    /// Records a snapshot that a job has stored. If it or the previously newest snapshot is now superseded,
    /// that one is queued for removal.
    pub(super) fn on_snapshot_stored(&mut self, stored: SnapshotMetadata) {
        let newest = self.snapshots.newest_stored();
        if self.snapshots.mark_stored(stored) {
            // Only these two can have become superseded. Each older one was checked when it stopped being the
            // newest.
            newest
                .into_iter()
                .chain([stored.index])
                .for_each(|index| self.drop_snapshot_if_superseded(index));
            if self.segments.is_boundary(stored.index) {
                self.thin_snapshots_before(stored.index);
            }
        }
    }

    /// Queues a snapshot for removal, unless it is the newest, directly precedes the first entry, or is at a
    /// segment boundary.
    fn drop_snapshot_if_superseded(&mut self, index: Index) {
        let before = self.first_index().prev();
        if Some(index) != self.snapshots.newest_stored()
            && index != before
            && !self.segments.is_boundary(index)
        {
            self.leftovers.add([self.snapshots.remove(index)]);
        }
    }

    /// Removes the snapshot before the one at `boundary`, if it is large compared with the segments that it allows to
    /// drop. Those are then dropped with later ones. A state that grows with the log, such as the aborted transactions,
    /// would otherwise take quadratic space.
    fn thin_snapshots_before(&mut self, boundary: Index) {
        let mut earlier = self.snapshots.stored().iter().rev().filter(|snapshot| snapshot.index < boundary);
        let Some(&SnapshotMetadata { index, size_bytes }) = earlier.next() else { return };
        let previous = earlier.next().map_or(Index::ZERO, |snapshot| snapshot.index);
        let since_previous =
            self.segments.closed().iter().rev().take_while(|segment| segment.first_index > previous);
        let segment_bytes: u64 = since_previous
            .filter(|segment| segment.last_index() <= index)
            .map(|segment| segment.size_bytes)
            .sum();
        if index >= self.first_index()
            && size_bytes > SMALL_SNAPSHOT_BYTES_MAX.max(segment_bytes / SEGMENT_BYTES_PER_SNAPSHOT_BYTE)
        {
            self.leftovers.add([self.snapshots.remove(index)]);
        }
    }

    /// Returns the total size of the stored snapshots.
    pub fn snapshot_bytes(&self) -> u64 {
        self.snapshots.stored().iter().map(|snapshot| snapshot.size_bytes).sum()
    }

    fn assert_snapshot_matches_log(&self, snapshot: &Snapshot) -> Result<(), LogError> {
        let Snapshot { index, term, next_offset, .. } = snapshot;
        let (known_term, known_offset) = (self.term(*index)?, self.offset_after_index(*index)?);
        assert!(
            (known_term, known_offset) == (*term, *next_offset),
            "snapshot at {index} of {} has term {term} and offset {next_offset}, not {known_term} and {known_offset}",
            self.dir_name()
        );
        assert!(snapshot.is_storable(), "snapshot at {index} of {} is too large", self.dir_name());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{DIR, build_entries, filled_log, open, snapshot_at};
    use super::*;
    use crate::limits::PENDING_SNAPSHOTS_MAX;
    use crate::{Disk, MemDisk, UnsyncedPolicy};

    const LAST: u64 = 60;

    fn files(disk: &MemDisk) -> Vec<String> {
        disk.list(DIR).unwrap()
    }

    /// Returns a log with three dropped segments whose files have not been removed yet.
    fn log_with_dropped_segments(disk: &MemDisk) -> PartitionLog {
        let mut log = filled_log(disk, LAST);
        let third = log.segments()[2];
        log.queue_snapshot(&snapshot_at(&log, third.last_index.0)).unwrap();
        log.run_snapshot_jobs().unwrap();
        log.set_log_start(third.end_offset).unwrap();
        assert_eq!(log.drop_segments_below_log_start().unwrap(), 3);
        log
    }

    fn assert_reopens_with_entries(disk: &MemDisk, last: u64) {
        let log = open(disk).unwrap();
        let found = log.entries(log.first_index(), Index(last + 1), u64::MAX).unwrap();
        assert_eq!(found.last().unwrap().index, Index(last));
    }

    #[test]
    fn power_failure_during_segment_removal_loses_no_entry() {
        for (changes, seed) in (0..8).flat_map(|changes| (0..20).map(move |seed| (changes, seed))) {
            let disk = MemDisk::new();
            let mut log = log_with_dropped_segments(&disk);
            disk.cut_power_after(changes);
            assert!(log.run_snapshot_jobs().is_ok() || disk.is_power_cut());
            disk.crash(UnsyncedPolicy::Torn { seed });
            assert_reopens_with_entries(&disk, LAST);
        }
    }

    #[test]
    fn power_failure_while_recovery_removes_leftovers_loses_no_entry() {
        for (changes, seed) in (0..8).flat_map(|changes| (0..20).map(move |seed| (changes, seed))) {
            let disk = MemDisk::new();
            drop(log_with_dropped_segments(&disk));
            disk.simulate_process_kill();
            disk.cut_power_after(changes);
            assert!(open(&disk).is_ok() || disk.is_power_cut());
            disk.crash(UnsyncedPolicy::Torn { seed });
            assert_reopens_with_entries(&disk, LAST);
        }
    }

    #[test]
    fn job_of_closed_log_removes_no_files_of_a_new_log_in_its_directory() {
        let disk = MemDisk::new();
        let mut log = log_with_dropped_segments(&disk);
        let mut job = log.begin_snapshot_job().unwrap();
        assert!(job.step().is_none());
        log.destroy().unwrap();
        let _successor = filled_log(&disk, LAST);
        let before = files(&disk);
        while job.step().is_none() {}
        assert_eq!(files(&disk), before);
    }

    #[test]
    fn on_full_disk_job_removes_files_first_and_retries_the_snapshot() {
        let disk = MemDisk::new();
        let mut log = log_with_dropped_segments(&disk);
        let (boundary, used_bytes) = (log.segments()[0].last_index, disk.used_bytes());
        log.queue_snapshot(&snapshot_at(&log, boundary.0)).unwrap();
        disk.set_quota(Some(0));
        assert!(log.run_snapshot_jobs().unwrap_err().is_transient());
        assert!(disk.used_bytes() < used_bytes - 2_000);
        disk.set_quota(None);
        log.run_snapshot_jobs().unwrap();
        assert_eq!(log.newest_snapshot().unwrap().unwrap().index, boundary);
    }

    #[test]
    fn space_for_one_snapshot_is_enough_to_free_a_full_disk() {
        let disk = MemDisk::new();
        let mut log = filled_log(&disk, LAST);
        let segments = log.segments();
        segments[..3]
            .iter()
            .for_each(|segment| log.queue_snapshot(&snapshot_at(&log, segment.last_index.0)).unwrap());
        log.set_log_start(segments[2].end_offset).unwrap();
        let snapshot_bytes = snapshot_at(&log, LAST).encode().len() as u64;
        disk.set_quota(Some(disk.used_bytes() + snapshot_bytes));
        log.run_snapshot_jobs().unwrap();
        assert_eq!(log.segments(), segments[3..]);
    }

    #[test]
    fn pending_snapshots_are_bounded_and_include_the_newest() {
        let disk = MemDisk::new();
        let mut log = filled_log(&disk, 1);
        log.append(&build_entries(2..=400, 1)).unwrap();
        let boundaries: Vec<Index> = log.segments().iter().map(|segment| segment.last_index).collect();
        assert!(boundaries.len() > 2 * PENDING_SNAPSHOTS_MAX);
        boundaries.iter().for_each(|index| log.queue_snapshot(&snapshot_at(&log, index.0)).unwrap());
        assert_eq!(log.snapshots.pending().len(), PENDING_SNAPSHOTS_MAX);
        log.set_log_start(log.log_end()).unwrap();
        log.run_snapshot_jobs().unwrap();
        assert_eq!((log.first_index(), files(&disk).len()), (Index(401), 2), "state file and one snapshot");
    }

    /// Checks that the scenario fails when its mutant (injected bug) is enabled.
    #[cfg(feature = "mutants")]
    #[test]
    fn scenarios_kill_their_mutants() {
        let _mutant_guard = chronik_mutants::inject(chronik_mutants::Mutant::SegmentsDeletedEarly);
        let outcome = std::panic::catch_unwind(power_failure_during_segment_removal_loses_no_entry);
        assert!(outcome.is_err(), "the mutant survives");
    }
}
