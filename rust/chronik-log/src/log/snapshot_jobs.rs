//! Snapshots are stored, and the files of dropped segments removed, by a job that runs elsewhere.

use std::sync::Arc;

use super::{PartitionLog, retention, snapshots};
use crate::error::LogError;
use crate::snapshot_job::{SnapshotJob, SnapshotReport, SyncFirst};

/// Whether [`begin`] brings a job.
pub(super) fn wants(log: &PartitionLog) -> bool {
    let is_done =
        log.leftovers.is_empty() && log.snapshots.waiting().is_empty() && log.compacted.unsynced().is_none();
    !is_done && !log.dir.is_poisoned()
}

/// See [`PartitionLog::begin_snapshot_job`].
pub(super) fn begin(log: &mut PartitionLog) -> Option<SnapshotJob> {
    if !wants(log) {
        return None;
    }
    let (leftovers, log_is_open) = log.leftovers.take();
    let prefix = log.compacted.unsynced();
    let state = if leftovers.is_empty() && prefix.is_none() { None } else { log.state.hand_out() };
    Some(SnapshotJob {
        disk: Arc::clone(log.dir.disk()),
        dir: log.dir().into(),
        sync: state.map(|state| SyncFirst { state, prefix }),
        leftovers,
        log_is_open,
        snapshots: log.snapshots.waiting().iter().cloned().collect(),
        synced_prefix: None,
        stored: Vec::new(),
    })
}

/// Takes note of what a job did. What it did not do is left for the next.
pub(super) fn finish(log: &mut PartitionLog, report: SnapshotReport) -> Result<(), LogError> {
    let SnapshotReport { synced_prefix, leftovers, stored, result } = report;
    log.dir.check_writable()?;
    log.compacted.note_synced(synced_prefix);
    log.leftovers.add(leftovers);
    stored.into_iter().for_each(|mark| snapshots::adopt(log, mark));
    match log.dir.poisoning_unless_passing(result) {
        Ok(()) => retention::drop_segments(log).map(drop),
        // What the next job removes may give a full disk the room that it lacked.
        Err(error) if error.is_passing() && !log.dir.is_poisoned() && retention::drop_segments(log)? > 0 => {
            Ok(())
        }
        Err(error) => Err(error),
    }
}

/// Runs jobs until none is wanted.
pub(super) fn run_all(log: &mut PartitionLog) -> Result<(), LogError> {
    while let Some(mut job) = begin(log) {
        let report = loop {
            if let Some(report) = job.step() {
                break report;
            }
        };
        finish(log, report)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::tests::{DIR, entries, filled, open, state_at};
    use super::*;
    use crate::limits::SNAPSHOTS_WAITING_MAX;
    use crate::{Disk, Index, MemDisk, UnsyncedPolicy};

    const LAST: u64 = 60;

    fn files(disk: &MemDisk) -> Vec<String> {
        disk.list(DIR).unwrap()
    }

    /// Three segments are dropped, and their files wait for a job.
    fn dropped(disk: &MemDisk) -> PartitionLog {
        let mut log = filled(disk, LAST);
        let third = log.segments()[2];
        log.save_snapshot(&state_at(&log, third.last_index.0)).unwrap();
        log.run_snapshot_jobs().unwrap();
        log.set_log_start(third.end_offset).unwrap();
        assert_eq!(log.drop_segments_below_log_start().unwrap(), 3);
        log
    }

    fn check(disk: &MemDisk, last: u64) {
        let log = open(disk).unwrap();
        let found = log.entries(log.first_index(), Index(last + 1), u64::MAX).unwrap();
        assert_eq!(found.last().unwrap().index, Index(last));
    }

    #[test]
    fn no_power_cut_during_a_removal_costs_an_entry() {
        for (changes, seed) in (0..8).flat_map(|changes| (0..20).map(move |seed| (changes, seed))) {
            let disk = MemDisk::new();
            let mut log = dropped(&disk);
            disk.cut_power_after(changes);
            assert!(log.run_snapshot_jobs().is_ok() || disk.power_is_cut());
            disk.crash(UnsyncedPolicy::Torn { seed });
            check(&disk, LAST);
        }
    }

    #[test]
    fn nor_one_while_the_next_process_removes_what_a_killed_one_left() {
        for (changes, seed) in (0..8).flat_map(|changes| (0..20).map(move |seed| (changes, seed))) {
            let disk = MemDisk::new();
            drop(dropped(&disk));
            disk.kill();
            disk.cut_power_after(changes);
            assert!(open(&disk).is_ok() || disk.power_is_cut());
            disk.crash(UnsyncedPolicy::Torn { seed });
            check(&disk, LAST);
        }
    }

    #[test]
    fn the_job_of_a_log_that_is_closed_removes_nothing_of_its_successor() {
        let disk = MemDisk::new();
        let mut log = dropped(&disk);
        let mut job = log.begin_snapshot_job().unwrap();
        assert!(job.step().is_none());
        log.destroy().unwrap();
        let _successor = filled(&disk, LAST);
        let before = files(&disk);
        while job.step().is_none() {}
        assert_eq!(files(&disk), before);
    }

    #[test]
    fn a_full_disk_is_given_room_first_and_a_snapshot_without_room_is_stored_later() {
        let disk = MemDisk::new();
        let mut log = dropped(&disk);
        let (boundary, used_bytes) = (log.segments()[0].last_index, disk.used_bytes());
        log.save_snapshot(&state_at(&log, boundary.0)).unwrap();
        disk.set_quota(Some(0));
        assert!(log.run_snapshot_jobs().unwrap_err().is_passing());
        assert!(disk.used_bytes() < used_bytes - 2_000);
        disk.set_quota(None);
        log.run_snapshot_jobs().unwrap();
        assert_eq!(log.newest_snapshot().unwrap().unwrap().index, boundary);
    }

    #[test]
    fn room_for_one_snapshot_is_enough_to_free_a_full_disk() {
        let disk = MemDisk::new();
        let mut log = filled(&disk, LAST);
        let segments = log.segments();
        segments[..3]
            .iter()
            .for_each(|segment| log.save_snapshot(&state_at(&log, segment.last_index.0)).unwrap());
        log.set_log_start(segments[2].end_offset).unwrap();
        let snapshot_bytes = state_at(&log, LAST).encode().len() as u64;
        disk.set_quota(Some(disk.used_bytes() + snapshot_bytes));
        log.run_snapshot_jobs().unwrap();
        assert_eq!(log.segments(), segments[3..]);
    }

    #[test]
    fn few_snapshots_wait_for_a_slow_disk_and_the_newest_is_among_them() {
        let disk = MemDisk::new();
        let mut log = filled(&disk, 1);
        log.append(&entries(2..=400, 1)).unwrap();
        let boundaries: Vec<Index> = log.segments().iter().map(|segment| segment.last_index).collect();
        assert!(boundaries.len() > 2 * SNAPSHOTS_WAITING_MAX);
        boundaries.iter().for_each(|index| log.save_snapshot(&state_at(&log, index.0)).unwrap());
        assert_eq!(log.snapshots.waiting().len(), SNAPSHOTS_WAITING_MAX);
        log.set_log_start(log.log_end()).unwrap();
        log.run_snapshot_jobs().unwrap();
        assert_eq!((log.first_index(), files(&disk).len()), (Index(401), 2), "the state and one snapshot");
    }

    /// With its bug planted the scenario fails.
    #[cfg(feature = "mutants")]
    #[test]
    fn the_scenarios_above_kill_their_bugs() {
        let _planted = chronik_mutants::plant(chronik_mutants::Mutant::SegmentsGoFirst);
        let outcome = std::panic::catch_unwind(no_power_cut_during_a_removal_costs_an_entry);
        assert!(outcome.is_err(), "it survives");
    }
}
