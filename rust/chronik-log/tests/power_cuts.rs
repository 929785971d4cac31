//! Cuts the power between every two disk operations of a scenario, and checks that all synced state survives.

use std::sync::Arc;

use bytes::Bytes;
use chronik_log::{
    Entry, EntryKind, HardState, Index, LogConfig, LogError, MemDisk, Offset, PartitionLog, Snapshot, Term,
    UnsyncedPolicy,
};

const DIR: &str = "topic-0";
/// The number of crash outcomes tried for each power cut.
const SEEDS: u64 = 12;

fn open(disk: &MemDisk) -> Result<PartitionLog, LogError> {
    let config = LogConfig { segment_bytes: 700, tail_bytes: 300, ..LogConfig::default() };
    PartitionLog::open(Arc::new(disk.clone()), DIR, Arc::new(config))
}

/// The state that the log has reported as durable so far.
#[derive(Clone, Debug, Default)]
struct DurableState {
    hard: HardState,
    first_index: Index,
    /// The synced entries from `first_index` on. Entries are removed from this list before the log truncates
    /// them.
    entries: Vec<Entry>,
    /// The highest index that may be in the log, whether synced or not.
    max_written: Index,
}

/// A log, together with a record of what it has made durable.
struct Scenario {
    log: PartitionLog,
    durable: DurableState,
}

impl Scenario {
    fn append(&mut self, from: u64, count: u64, term: u64) -> Result<(), LogError> {
        let last = Index(from - 1);
        self.durable.entries.retain(|entry| entry.index <= last);
        let mut end = self.log.offset_after_index(last)?;
        let mut entries = Vec::new();
        for index in from..from + count {
            let data = crate::common::batch(end, 2, 5, &vec![7; 30 + usize::try_from(index).unwrap() * 3]);
            entries.push(Entry::new(Index(index), Term(term), EntryKind::Batch, data));
            end = Offset(end.0 + 2);
        }
        self.durable.max_written = self.durable.max_written.max(Index(from + count - 1));
        self.log.append(&entries)
    }

    fn set_hard_state(&mut self, term: u64, vote: u64, commit: u64) -> Result<(), LogError> {
        let hard = HardState { term: Term(term), vote, commit: Index(commit) };
        self.log.set_hard_state(hard, true)
    }

    fn sync(&mut self) -> Result<(), LogError> {
        self.log.sync_now()?;
        let first = self.log.first_index();
        self.durable.entries = self.log.entries(first, self.log.last_index().next(), u64::MAX)?;
        self.durable.first_index = first;
        self.durable.hard = self.log.hard_state();
        Ok(())
    }

    /// Runs all pending segment jobs, which write index files and verify the segments that opening skipped.
    fn run_segment_jobs(&mut self) -> Result<(), LogError> {
        while let Some(mut job) = self.log.begin_segment_job() {
            let report = std::iter::from_fn(|| Some(job.step(u64::MAX))).flatten().next().unwrap();
            self.log.finish_segment_job(report)?;
        }
        Ok(())
    }

    fn snapshot_at(&self, index: u64) -> Result<Snapshot, LogError> {
        let index = Index(index);
        Ok(Snapshot {
            index,
            term: self.log.term(index)?,
            next_offset: self.log.offset_after_index(index)?,
            log_start: self.log.log_start(),
            conf_state: Bytes::from_static(b"voters"),
            state_machine: Bytes::from(vec![1; 900]),
            prefix: Bytes::new(),
        })
    }

    /// Exercises rolling, truncation across segments, snapshots, retention and snapshot installation.
    fn run(&mut self) -> Result<(), LogError> {
        self.set_hard_state(1, 1, 0)?;
        self.append(1, 4, 1)?;
        self.sync()?;
        self.append(5, 8, 1)?;
        self.sync()?;
        self.run_segment_jobs()?;
        self.append(13, 2, 1)?;
        // Replace entries while their sync is in flight. That sync does not cover the new entries.
        let in_flight = self.log.take_sync_batch();
        self.append(8, 3, 2)?;
        if let Some(batch) = in_flight {
            let done = batch.sync()?;
            self.log.on_synced(done);
        }
        self.set_hard_state(2, 3, 6)?;
        self.sync()?;
        self.append(11, 6, 2)?;
        self.set_hard_state(2, 3, 12)?;
        self.sync()?;
        for segment in self.log.segments() {
            if segment.last_index < Index(12) {
                let snapshot = self.snapshot_at(segment.last_index.0)?;
                self.log.queue_snapshot(&snapshot)?;
            }
        }
        self.log.run_snapshot_jobs()?;
        self.log.set_log_start(Offset(16))?;
        // Stop expecting the entries that retention drops, before the first one is removed.
        let kept =
            self.log.segments().iter().find(|segment| segment.end_offset > Offset(16)).unwrap().first_index;
        self.durable.entries.retain(|entry| entry.index >= kept);
        self.durable.first_index = kept;
        self.log.drop_segments_below_log_start()?;
        self.append(17, 3, 2)?;
        self.log.run_snapshot_jobs()?;
        self.sync()?;
        self.run_segment_jobs()?;
        let ahead = Snapshot {
            index: Index(30),
            term: Term(4),
            next_offset: Offset(100),
            log_start: Offset(100),
            conf_state: Bytes::new(),
            state_machine: Bytes::from(vec![2; 900]),
            prefix: Bytes::new(),
        };
        self.set_hard_state(4, 0, 12)?;
        self.sync()?;
        self.durable.entries.clear();
        self.durable.max_written = Index(30);
        self.log.install_snapshot(&ahead)?;
        self.append(31, 5, 4)?;
        self.sync()
    }
}

/// Runs the scenario with a power cut after `changes` disk mutations. Returns the durable state and whether
/// the scenario completed first.
fn run_until_power_cut(disk: &MemDisk, changes: u64) -> (DurableState, bool) {
    let mut scenario = Scenario { log: open(disk).unwrap(), durable: DurableState::default() };
    disk.cut_power_after(changes);
    let completed = match scenario.run() {
        Ok(()) => true,
        Err(error) => {
            assert!(disk.is_power_cut(), "after {changes} changes: {error}");
            false
        }
    };
    (scenario.durable, completed)
}

fn assert_durable_state_survived(log: &PartitionLog, durable: &DurableState, context: &str) {
    let hard = log.hard_state();
    assert!(hard.term >= durable.hard.term, "{context}: {hard:?}, expected {durable:?}");
    if hard.term == durable.hard.term {
        assert_eq!(hard.vote, durable.hard.vote, "{context}");
    }
    let (first, last) = (log.first_index(), log.last_index());
    let found = log.entries(first, last.next(), u64::MAX).unwrap();
    for entry in durable.entries.iter().filter(|entry| entry.index >= first) {
        assert!(found.contains(entry), "{context}: entry {} of {first}..={last} is gone", entry.index);
    }
    if let Some(entry) = durable.entries.first().filter(|_| first > durable.first_index) {
        assert!(
            log.newest_snapshot().unwrap().is_some(),
            "{context}: {entry:?} was dropped without a snapshot"
        );
    }
    assert!(last <= durable.max_written.max(Index(35)), "{context}");
    assert!(log.read(log.log_start(), log.log_end(), usize::MAX, true).is_ok(), "{context}");
}

#[test]
fn power_cut_at_any_point_loses_no_synced_state() {
    let (mut changes, mut torn_tails) = (0, 0);
    loop {
        let (_, completed) = run_until_power_cut(&MemDisk::new(), changes);
        for seed in 0..SEEDS {
            let disk = MemDisk::new();
            let (durable, _) = run_until_power_cut(&disk, changes);
            let policy = match seed {
                0 => UnsyncedPolicy::Drop,
                1 => UnsyncedPolicy::Keep,
                _ => UnsyncedPolicy::Torn { seed },
            };
            disk.crash(policy);
            let context = format!("power cut after {changes} changes, {policy:?}");
            let mut log = open(&disk).unwrap_or_else(|error| panic!("{context}: {error}"));
            assert_durable_state_survived(&log, &durable, &context);
            torn_tails += u32::from(log.recovery_report().truncated_bytes > 0);
            // The recovered log accepts writes, and a second power cut during the next recovery loses nothing
            // either.
            let term = Term(log.hard_state().term.0 + 1);
            log.set_hard_state(HardState { term, vote: 2, ..log.hard_state() }, true).unwrap();
            let data = crate::common::batch(log.log_end(), 1, 9, b"after the cut");
            log.append(&[Entry::new(log.last_index().next(), term, EntryKind::Batch, data)]).unwrap();
            log.sync_now().unwrap();
            let last = log.last_index();
            drop(log);
            disk.cut_power_after(seed % 4);
            let _ = open(&disk);
            disk.crash(UnsyncedPolicy::Torn { seed: seed + 100 });
            let log = open(&disk).unwrap_or_else(|error| panic!("{context}, again: {error}"));
            assert_eq!((log.last_index(), log.hard_state().term), (last, term), "{context}, again");
        }
        if completed {
            break;
        }
        changes += 1;
    }
    assert!(changes > 60, "the scenario made only {changes} changes");
    assert!(torn_tails > 100, "only {torn_tails} openings found a torn tail");
}

/// Checks that the power cut test fails when one of these mutants (injected bugs) is active.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;

    for mutant in [Mutant::SegmentNamesNotSynced, Mutant::CacheNotTruncated] {
        let mutant_guard = chronik_mutants::inject(mutant);
        let outcome = std::panic::catch_unwind(power_cut_at_any_point_loses_no_synced_state);
        drop(mutant_guard);
        assert!(outcome.is_err(), "{} survives", mutant.name());
    }
}
