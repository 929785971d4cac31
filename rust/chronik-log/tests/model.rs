//! Model-based test: applies random operations and crashes to a log and compares it with a simple model.
//!
//! After any crash with fsync enabled, the following must hold:
//! - The log opens.
//! - It is a prefix of what was written, and includes everything that was synced.
//! - The hard state is the last synced one or a later one.
//! - Any snapshot that is read back is one that was saved.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod common;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use chronik_log::{
    Entry, EntryKind, HardState, Index, LogConfig, LogError, MemDisk, Offset, PartitionLog, SegmentJob,
    Snapshot, SyncBatch, Term, UnsyncedPolicy,
};
use common::Backing;
use proptest::prelude::*;

#[derive(Clone, Debug)]
enum Op {
    Append { sizes: Vec<(u8, u16)> },
    AppendToFullDisk { free_bytes: u64, back: u64, sizes: Vec<(u8, u16)> },
    Overwrite { back: u64, sizes: Vec<(u8, u16)> },
    Vote { vote: u64 },
    Commit { ahead: u64 },
    Sync,
    BeginSync,
    EndSync,
    MoveLogStart { percent: u8 },
    SaveBoundarySnapshot,
    SaveSnapshot { back: u64 },
    DropSegments,
    BeginSegmentJob,
    EndSegmentJob,
    InstallSnapshot { ahead: u64 },
    Read { percent: u8, up_to_percent: u8, max_bytes: usize },
    Crash { policy: UnsyncedPolicy },
    Kill,
    SwitchFsync,
}

/// Generates the kind selector and payload size of each entry of one append.
fn any_entry_kinds_and_sizes() -> impl Strategy<Value = Vec<(u8, u16)>> {
    let size = prop_oneof![8 => 0..200_u16, 1 => 1000..2000_u16];
    prop::collection::vec((0..8_u8, size), 1..6)
}

fn any_unsynced_policy() -> impl Strategy<Value = UnsyncedPolicy> {
    prop_oneof![
        2 => Just(UnsyncedPolicy::Drop),
        6 => any::<u64>().prop_map(|seed| UnsyncedPolicy::Torn { seed }),
        1 => Just(UnsyncedPolicy::Keep),
    ]
}

fn any_op() -> impl Strategy<Value = Op> {
    prop_oneof![
        12 => any_entry_kinds_and_sizes().prop_map(|sizes| Op::Append { sizes }),
        2 => (0..3000_u64, 0..3_u64, any_entry_kinds_and_sizes())
            .prop_map(|(free_bytes, back, sizes)| Op::AppendToFullDisk { free_bytes, back, sizes }),
        3 => (1..12_u64, any_entry_kinds_and_sizes()).prop_map(|(back, sizes)| Op::Overwrite { back, sizes }),
        2 => (1..4_u64).prop_map(|vote| Op::Vote { vote }),
        5 => (0..8_u64).prop_map(|ahead| Op::Commit { ahead }),
        6 => Just(Op::Sync),
        3 => Just(Op::BeginSync),
        3 => Just(Op::EndSync),
        2 => (0..=100_u8).prop_map(|percent| Op::MoveLogStart { percent }),
        4 => Just(Op::SaveBoundarySnapshot),
        1 => (0..20_u64).prop_map(|back| Op::SaveSnapshot { back }),
        2 => Just(Op::DropSegments),
        6 => Just(Op::BeginSegmentJob),
        8 => Just(Op::EndSegmentJob),
        1 => (1..50_u64).prop_map(|ahead| Op::InstallSnapshot { ahead }),
        6 => (0..=100_u8, 0..=100_u8, 0..5000_usize)
            .prop_map(|(percent, up_to_percent, max_bytes)| Op::Read { percent, up_to_percent, max_bytes }),
        3 => any_unsynced_policy().prop_map(|policy| Op::Crash { policy }),
        1 => Just(Op::Kill),
        1 => Just(Op::SwitchFsync),
    ]
}

/// The expected state of the log.
struct Model {
    /// The entries from `first_index` on.
    entries: Vec<Entry>,
    first_index: Index,
    first_offset: Offset,
    previous_term: Term,
    log_start: Offset,
    /// Entries up to this index survive any crash.
    durable_index: Index,
    /// All hard states written, oldest first. Any from `oldest_possible_state` on may be recovered after a
    /// crash.
    hard_states: Vec<HardState>,
    oldest_possible_state: usize,
    state_dirty: bool,
    snapshots: BTreeMap<Index, Snapshot>,
}

impl Model {
    fn new() -> Model {
        Model {
            entries: Vec::new(),
            first_index: Index(1),
            first_offset: Offset(0),
            previous_term: Term(0),
            log_start: Offset(0),
            durable_index: Index(0),
            hard_states: vec![HardState::default()],
            oldest_possible_state: 0,
            state_dirty: false,
            snapshots: BTreeMap::new(),
        }
    }

    fn hard_state(&self) -> HardState {
        *self.hard_states.last().unwrap()
    }

    fn last_index(&self) -> Index {
        Index(self.first_index.0 + self.entries.len() as u64 - 1)
    }

    fn log_end(&self) -> Offset {
        self.entries.last().map_or(self.first_offset, Entry::next_offset)
    }

    fn entry(&self, index: Index) -> Option<&Entry> {
        self.entries.get(usize::try_from(index.0.checked_sub(self.first_index.0)?).unwrap())
    }

    fn term(&self, index: Index) -> Term {
        self.entry(index).map_or(self.previous_term, |entry| entry.term)
    }

    fn offset_after(&self, index: Index) -> Offset {
        self.entry(index).map_or(self.first_offset, Entry::next_offset)
    }

    fn truncate_from(&mut self, index: Index) {
        self.entries.truncate(usize::try_from(index.0 - self.first_index.0).unwrap());
        self.durable_index = self.durable_index.min(index.prev());
    }

    fn drop_before(&mut self, first_index: Index) {
        assert!(first_index >= self.first_index && first_index <= self.last_index().next());
        self.previous_term = self.term(first_index.prev());
        self.first_offset = self.offset_after(first_index.prev());
        self.entries.drain(..usize::try_from(first_index.0 - self.first_index.0).unwrap());
        self.first_index = first_index;
    }

    fn offset_at_percent(&self, percent: u8) -> Offset {
        let span = self.log_end().0 - self.log_start.0;
        Offset(self.log_start.0 + span * i64::from(percent) / 100)
    }

    /// Returns the batches that a read of the log must return.
    fn read(&self, from: Offset, up_to: Offset, max_bytes: usize) -> Vec<Bytes> {
        let mut bytes = 0;
        let batches = self.entries.iter().filter(|entry| entry.kind == EntryKind::Batch);
        batches
            .skip_while(|entry| entry.next_offset() <= from)
            .take_while(|entry| from < up_to && entry.next_offset() <= up_to)
            .take_while(|entry| {
                let first = bytes == 0;
                bytes += entry.data.len();
                first || bytes <= max_bytes
            })
            .map(|entry| entry.data.clone())
            .collect()
    }
}

struct Harness {
    backing: Backing,
    config: Arc<LogConfig>,
    log: Option<PartitionLog>,
    model: Model,
    /// The syncs in flight: the batch, the last Raft index that it covers, and the position in `hard_states`
    /// that it covers.
    syncing: Vec<(SyncBatch, Index, Option<usize>)>,
    /// The segment job in progress.
    job: Option<SegmentJob>,
    clock: i64,
}

impl Harness {
    fn new(backing: Backing, segment_bytes: u64) -> Harness {
        let config = Arc::new(LogConfig {
            segment_bytes,
            index_interval_bytes: 200,
            tail_bytes: 700,
            ..LogConfig::default()
        });
        let log = Some(PartitionLog::open(backing.open_disk(), "topic-0", Arc::clone(&config)).unwrap());
        Harness { backing, config, log, model: Model::new(), syncing: Vec::new(), job: None, clock: 0 }
    }

    fn log(&mut self) -> &mut PartitionLog {
        self.log.as_mut().unwrap()
    }

    fn run(&mut self, op: &Op) {
        match op {
            Op::Append { sizes } => {
                self.append(self.model.last_index().next(), sizes).unwrap();
            }
            Op::AppendToFullDisk { free_bytes, back, sizes } => {
                self.append_to_full_disk(*free_bytes, *back, sizes)
            }
            Op::Overwrite { back, sizes } => {
                let first = self.start_overwriting_term(*back);
                self.append(first, sizes).unwrap();
            }
            Op::Vote { vote } => {
                let term = Term(self.model.hard_state().term.0 + 1);
                self.write_hard_state(HardState { term, vote: *vote, ..self.model.hard_state() }, true);
            }
            Op::Commit { ahead } => {
                let hard = self.model.hard_state();
                let commit = Index(hard.commit.0 + ahead).min(self.model.last_index());
                self.write_hard_state(HardState { commit, ..hard }, false);
            }
            Op::Sync => {
                self.begin_sync();
                while !self.syncing.is_empty() {
                    self.end_sync();
                }
            }
            Op::BeginSync => self.begin_sync(),
            Op::EndSync => self.end_sync(),
            Op::MoveLogStart { percent } => {
                let committed = self.model.offset_after(self.model.hard_state().commit);
                let offset = self.model.offset_at_percent(*percent).min(committed).max(self.model.log_start);
                self.log().set_log_start(offset).unwrap();
                self.model.log_start = offset;
            }
            Op::SaveBoundarySnapshot => {
                // `save_snapshot` skips entries that are not persisted, because a replica applies only
                // persisted entries.
                let from = self.model.first_index.prev();
                if let Some(index) = self.log().next_snapshot_boundary(from) {
                    self.save_snapshot(index);
                }
            }
            Op::SaveSnapshot { back } => {
                self.save_snapshot(Index(self.model.last_index().0.saturating_sub(*back)));
            }
            Op::DropSegments => {
                self.log().drop_segments_below_log_start().unwrap();
                self.run_snapshot_jobs();
            }
            Op::BeginSegmentJob => self.job = self.log().begin_segment_job(),
            Op::EndSegmentJob => {
                if let Some(mut job) = self.job.take() {
                    let report = std::iter::from_fn(|| Some(job.step(100))).flatten().next().unwrap();
                    self.log().finish_segment_job(report).unwrap();
                }
            }
            Op::InstallSnapshot { ahead } => self.install_snapshot(*ahead),
            Op::Read { percent, up_to_percent, max_bytes } => {
                let (from, up_to) =
                    (self.model.offset_at_percent(*percent), self.model.offset_at_percent(*up_to_percent));
                let read = self.log().read(from, up_to, *max_bytes, true).unwrap();
                assert_eq!(read.batches, self.model.read(from, up_to, *max_bytes), "read {from}..{up_to}");
            }
            Op::Crash { policy } => self.restart(*policy),
            Op::Kill => self.restart(UnsyncedPolicy::Keep),
            Op::SwitchFsync => self.toggle_fsync(),
        }
        self.check_bounds();
    }

    /// Starts a new term whose leader replaces up to `back` uncommitted entries. Returns the index of its
    /// first entry.
    fn start_overwriting_term(&mut self, back: u64) -> Index {
        let lowest = self.model.hard_state().commit.max(self.model.first_index.prev()).next();
        let term = Term(self.model.hard_state().term.0 + 1);
        self.write_hard_state(HardState { term, vote: 0, ..self.model.hard_state() }, true);
        Index(self.model.last_index().next().0.saturating_sub(back)).max(lowest)
    }

    fn append(&mut self, first: Index, sizes: &[(u8, u16)]) -> Result<(), LogError> {
        let term = self.model.hard_state().term.max(Term(1));
        if self.model.hard_state().term < term {
            self.write_hard_state(HardState { term, ..self.model.hard_state() }, true);
        }
        self.model.truncate_from(first);
        // A sync in flight does not cover entries that are replaced after it began.
        for (_, through, _) in &mut self.syncing {
            *through = (*through).min(first.prev());
        }
        let mut entries = Vec::new();
        let (mut index, mut end) = (first, self.model.log_end());
        for (kind, size) in sizes {
            self.clock += 7;
            let payload = vec![self.clock.to_le_bytes()[0]; usize::from(*size)];
            let (kind, data) = match kind {
                0 => (EntryKind::Noop, Bytes::new()),
                1 => (EntryKind::Control, Bytes::from(payload)),
                2 => (EntryKind::ConfigChange, Bytes::from(payload)),
                count => (EntryKind::Batch, common::batch(end, i32::from(*count), self.clock, &payload)),
            };
            let entry = Entry { base_offset: end, ..common::entry(index, term, kind, data) };
            (index, end) = (index.next(), entry.next_offset());
            entries.push(entry);
        }
        self.log().append(&entries)?;
        self.model.entries.extend(entries);
        Ok(())
    }

    fn append_to_full_disk(&mut self, free_bytes: u64, back: u64, sizes: &[(u8, u16)]) {
        let first = self.start_overwriting_term(back);
        let Backing::Memory(disk) = &self.backing else { return };
        let disk = disk.clone();
        disk.set_quota(Some(disk.used_bytes() + free_bytes));
        let last_index = self.log().last_index();
        if let Err(error) = self.append(first, sizes) {
            assert!(matches!(error, LogError::DiskFull { .. }), "{error}");
            assert_eq!(self.log().last_index(), last_index.min(first.prev()));
        }
        disk.set_quota(None);
    }

    fn write_hard_state(&mut self, hard: HardState, must_sync: bool) {
        self.log().set_hard_state(hard, must_sync).unwrap();
        self.model.hard_states.push(hard);
        self.model.state_dirty |= must_sync && self.config.fsync;
    }

    fn begin_sync(&mut self) {
        let Some(batch) = self.log().take_sync_batch() else {
            assert!(!self.log().needs_sync() && !self.model.state_dirty);
            return;
        };
        assert!(!self.log().needs_sync());
        let state = self.model.state_dirty.then(|| self.model.hard_states.len() - 1);
        self.model.state_dirty = false;
        self.syncing.push((batch, self.model.last_index(), state));
    }

    fn end_sync(&mut self) {
        if self.syncing.is_empty() {
            return;
        }
        let (batch, through, state) = self.syncing.remove(0);
        let done = batch.sync().unwrap();
        self.log().on_synced(done);
        self.model.durable_index = self.model.durable_index.max(through);
        self.model.oldest_possible_state = self.model.oldest_possible_state.max(state.unwrap_or(0));
    }

    fn save_snapshot(&mut self, index: Index) {
        let persisted = if self.config.fsync { self.model.durable_index } else { self.model.last_index() };
        let committed = self.model.hard_state().commit.min(persisted);
        if index < self.model.first_index || index > committed {
            return;
        }
        let snapshot = self.snapshot_at(index, self.model.term(index), self.model.offset_after(index));
        let is_new = !self.model.snapshots.contains_key(&index);
        self.log().queue_snapshot(&snapshot).unwrap();
        if is_new {
            self.model.snapshots.insert(index, snapshot);
        }
        self.run_snapshot_jobs();
    }

    fn run_snapshot_jobs(&mut self) {
        self.log().run_snapshot_jobs().unwrap();
        let first_index = self.log().first_index();
        self.model.drop_before(first_index);
        assert!(self.model.first_offset <= self.model.log_start, "readable records were dropped");
    }

    fn snapshot_at(&self, index: Index, term: Term, next_offset: Offset) -> Snapshot {
        let state_machine = Bytes::from(format!("{index}/{term}/{next_offset}"));
        Snapshot {
            index,
            term,
            next_offset,
            log_start: self.model.log_start,
            conf_state: Bytes::new(),
            state_machine,
            prefix: Bytes::new(),
        }
    }

    fn install_snapshot(&mut self, ahead: u64) {
        let index = Index(self.model.hard_state().commit.0.max(self.model.first_index.0) + ahead);
        let term = Term(self.model.hard_state().term.0.max(1) + 1);
        self.write_hard_state(HardState { term, vote: 0, ..self.model.hard_state() }, true);
        let next_offset = Offset(self.model.log_end().0 + i64::try_from(ahead).unwrap());
        let snapshot = self.snapshot_at(index, term, next_offset);
        self.log().install_snapshot(&snapshot).unwrap();
        let hard = HardState { commit: index, ..self.model.hard_state() };
        self.syncing.iter_mut().for_each(|(_, through, _)| *through = Index(0));
        self.model.entries.clear();
        self.model.first_index = index.next();
        self.model.first_offset = next_offset;
        self.model.previous_term = term;
        self.model.log_start = next_offset;
        self.model.durable_index = index;
        self.model.hard_states.push(hard);
        self.model.oldest_possible_state = self.model.hard_states.len() - 1;
        self.model.snapshots.clear();
        self.model.snapshots.insert(index, snapshot);
    }

    fn toggle_fsync(&mut self) {
        self.config = Arc::new(LogConfig { fsync: !self.config.fsync, ..(*self.config).clone() });
        let config = Arc::clone(&self.config);
        self.log().set_config(config).unwrap();
        self.model.state_dirty = false;
        self.syncing.clear();
        self.model.durable_index = if self.config.fsync { self.model.last_index() } else { Index(0) };
        self.model.oldest_possible_state =
            if self.config.fsync { self.model.hard_states.len() - 1 } else { 0 };
    }

    /// Simulates a power cut without fsync, which may lose anything. The log must either open in a consistent
    /// state or report corruption. The model is then rebuilt from the opened log.
    fn lose_power_without_fsync(&mut self, policy: UnsyncedPolicy) {
        self.syncing.clear();
        (self.log, self.job) = (None, None);
        self.backing.crash(policy);
        let log = match PartitionLog::open(self.backing.open_disk(), "topic-0", Arc::clone(&self.config)) {
            Ok(log) => log,
            Err(LogError::Corrupt { .. }) => {
                self.backing.open_disk().remove_dir("topic-0").unwrap();
                PartitionLog::open(self.backing.open_disk(), "topic-0", Arc::clone(&self.config)).unwrap()
            }
            Err(error) => panic!("opening after {policy:?} without fsync: {error}"),
        };
        let first_index = log.first_index();
        let saved = &self.model.snapshots;
        let newest = log.newest_snapshot().unwrap().map_or(Index(0), |snapshot| snapshot.index);
        self.model = Model {
            entries: log.entries(first_index, log.last_index().next(), u64::MAX).unwrap(),
            first_index,
            first_offset: log.offset_after_index(first_index.prev()).unwrap(),
            previous_term: log.term(first_index.prev()).unwrap(),
            log_start: log.log_start(),
            hard_states: vec![log.hard_state()],
            snapshots: saved.range(..=newest).map(|(index, snapshot)| (*index, snapshot.clone())).collect(),
            ..Model::new()
        };
        self.log = Some(log);
        self.check_everything();
    }

    /// Restarts the node, checks what was recovered, and removes from the model what was legitimately lost.
    fn restart(&mut self, policy: UnsyncedPolicy) {
        if !self.config.fsync && policy != UnsyncedPolicy::Keep && self.backing.loses_unsynced_bytes() {
            return self.lose_power_without_fsync(policy);
        }
        self.syncing.clear();
        (self.log, self.job) = (None, None);
        self.backing.crash(policy);
        let opened = PartitionLog::open(self.backing.open_disk(), "topic-0", Arc::clone(&self.config));
        let log = opened.unwrap_or_else(|error| panic!("the log does not open after {policy:?}: {error}"));
        let model = &mut self.model;

        assert_eq!(log.first_index(), model.first_index, "first index after {policy:?}");
        assert!(
            log.last_index() >= model.durable_index,
            "log ends at {}, but {} was durable",
            log.last_index(),
            model.durable_index
        );
        assert!(log.last_index() <= model.last_index());
        if policy == UnsyncedPolicy::Keep || !self.backing.loses_unsynced_bytes() {
            assert_eq!(log.last_index(), model.last_index(), "a killed process loses nothing");
        }
        model.truncate_from(log.last_index().next());

        let hard = log.hard_state();
        let possible = &model.hard_states[model.oldest_possible_state..];
        let term_of_entries = (model.term(log.last_index()), 0);
        let known = possible.iter().any(|written| (written.term, written.vote) == (hard.term, hard.vote));
        assert!(known || (hard.term, hard.vote) == term_of_entries, "{hard:?} is none of {possible:?}");
        assert!(hard.term >= possible[0].term && hard.commit <= log.last_index());
        assert!(hard.commit >= possible[0].commit.min(log.last_index()));

        assert!(log.log_start() <= model.log_start && log.log_start() >= model.first_offset);
        model.log_start = log.log_start();
        model.hard_states = vec![hard];
        model.oldest_possible_state = 0;
        model.state_dirty = false;
        // Opening the log syncs the recovered entries.
        model.durable_index = if self.config.fsync { log.last_index() } else { Index(0) };
        let newest = log.newest_snapshot().unwrap();
        let newest_index = newest.as_ref().map_or(Index(0), |snapshot| snapshot.index);
        assert!(newest_index <= hard.commit);
        assert!(newest.is_none_or(|snapshot| model.snapshots.get(&snapshot.index) == Some(&snapshot)));
        assert_eq!(model.snapshots.keys().next_back().copied().unwrap_or_default(), newest_index);
        self.log = Some(log);
        self.check_everything();
    }

    /// Compares the log's bounds, hard state and size with the model. Runs after every operation.
    fn check_bounds(&mut self) {
        let (log, model) = (self.log.as_ref().unwrap(), &self.model);
        assert_eq!((log.first_index(), log.last_index()), (model.first_index, model.last_index()));
        assert_eq!((log.log_start(), log.log_end()), (model.log_start, model.log_end()));
        assert_eq!(log.hard_state(), model.hard_state());
        assert_eq!(log.term(model.first_index.prev()).unwrap(), model.previous_term);
        assert_eq!(log.offset_after_index(model.first_index.prev()).unwrap(), model.first_offset);
        let sizes: u64 = log.segments().iter().map(|segment| segment.size_bytes).sum();
        assert_eq!(log.size_bytes(), sizes);
    }

    /// Compares every entry, offset lookup and timestamp lookup with the model.
    fn check_everything(&mut self) {
        let (log, model) = (self.log.as_ref().unwrap(), &self.model);
        let (first, last) = (model.first_index, model.last_index());
        assert_eq!(log.entries(first, last.next(), u64::MAX).unwrap(), model.entries);
        for entry in &model.entries {
            assert_eq!(log.term(entry.index).unwrap(), entry.term);
            assert_eq!(log.offset_after_index(entry.index).unwrap(), entry.next_offset());
            if entry.kind == EntryKind::Batch && entry.base_offset >= model.log_start {
                assert_eq!(log.index_of_offset(entry.base_offset).unwrap(), entry.index);
                let timestamp = i64::from_be_bytes(*entry.data[35..].first_chunk().unwrap());
                let found =
                    log.find_batch_by_timestamp(timestamp, Offset(0), log.log_end()).unwrap().unwrap();
                assert_eq!((found.base_offset, &found.batch), (entry.base_offset, &entry.data));
            }
        }
        let all = log.read(model.log_start, model.log_end(), usize::MAX, true).unwrap();
        assert_eq!(all.batches, model.read(model.log_start, model.log_end(), usize::MAX));
        let before = log.snapshot_before_first_entry().unwrap();
        assert_eq!(before.is_none(), first == Index(1));
        assert!(before.is_none_or(|snapshot| snapshot.index == first.prev()));
        assert!(matches!(log.term(last.next()), Err(LogError::Unavailable { .. })));
    }
}

fn run(backing: Backing, segment_bytes: u64, ops: &[Op]) -> Harness {
    let mut harness = Harness::new(backing, segment_bytes);
    for op in ops {
        harness.run(op);
    }
    harness.check_everything();
    harness.restart(UnsyncedPolicy::Keep);
    harness
}

/// Returns a configuration that runs `default_cases` cases, unless `PROPTEST_CASES` overrides the number.
fn case_config(default_cases: u32) -> ProptestConfig {
    let requested = std::env::var("PROPTEST_CASES").ok().and_then(|cases| cases.parse().ok());
    ProptestConfig {
        cases: requested.unwrap_or(default_cases),
        failure_persistence: None,
        ..ProptestConfig::default()
    }
}

proptest! {
    #![proptest_config(case_config(400))]

    #[test]
    fn a_log_in_memory_behaves_like_the_model(
        segment_bytes in prop_oneof![Just(200_u64), 500..3000_u64, Just(1 << 20)],
        ops in prop::collection::vec(any_op(), 1..80),
    ) {
        run(Backing::Memory(MemDisk::new()), segment_bytes, &ops);
    }
}

proptest! {
    #![proptest_config(case_config(25))]

    #[test]
    fn a_log_in_files_behaves_like_the_model(
        segment_bytes in prop_oneof![Just(200_u64), 500..3000_u64, Just(1 << 20)],
        ops in prop::collection::vec(any_op(), 1..60),
    ) {
        // Force files to be evicted and reopened constantly.
        chronik_log::disk::limit_open_files(1);
        run(Backing::files(), segment_bytes, &ops);
    }
}

#[test]
fn log_start_beyond_the_recovered_log_end_does_not_reappear() {
    let append = |sizes: &[(u8, u16)]| Op::Append { sizes: sizes.to_vec() };
    let ops = [
        append(&[(0, 0)]),
        append(&[(0, 0)]),
        append(&[(3, 0)]),
        Op::Commit { ahead: 3 },
        Op::SwitchFsync,
        Op::MoveLogStart { percent: 34 },
        Op::Kill,
        Op::AppendToFullDisk { free_bytes: 0, back: 0, sizes: vec![(0, 0)] },
        Op::Crash { policy: UnsyncedPolicy::Torn { seed: 4_020_439_020_387_101_451 } },
        append(&[(3, 0)]),
    ];
    run(Backing::Memory(MemDisk::new()), 1 << 20, &ops);
}
