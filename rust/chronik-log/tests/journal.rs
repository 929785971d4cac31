//! Tests of the journal: shared syncs, power cuts, disk faults and corruption.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_log::journal::{Journal, JournalConfig, JournaledDisk, ReplayMode, ReplayedDisk, replay};
use chronik_log::limits::{JOURNAL_APPEND_BYTES_MAX, WRITE_BEHIND_CHUNK_BYTES, WRITE_BEHIND_RING_DIVISOR};
use chronik_log::*;
use chronik_wire::types::{DirectoryId, NodeId};

const LOGS: [&str; 3] = ["t-1", "t-10", "t-2"];
const SMALL_RING: u64 = 32 << 10;
const LARGE_RING: u64 = 1 << 20;

fn open_log(disk: Arc<dyn Disk>, dir: &str) -> Result<PartitionLog, LogError> {
    PartitionLog::open(disk, dir, Arc::default())
}

fn entries_of(log: &PartitionLog) -> Vec<Entry> {
    log.entries(Index(1), log.last_index().next(), u64::MAX).unwrap()
}

fn view_of(disk: impl Disk + 'static) -> ReplayedDisk {
    ReplayedDisk::open(Arc::new(disk)).unwrap()
}

fn segment_of(disk: &dyn Disk, dir: &str) -> String {
    disk.list(dir).unwrap().into_iter().find(|name| name.ends_with(".log")).unwrap()
}

/// Logs that share a journal, and the entries that they have reported as durable.
struct Node {
    disk: Arc<dyn Disk>,
    journal: Arc<Journal>,
    logs: BTreeMap<&'static str, PartitionLog>,
    durable: BTreeMap<&'static str, Vec<Entry>>,
    votes: BTreeMap<&'static str, (Term, u64)>,
    term: u64,
}

impl Node {
    fn new(files: Arc<dyn Disk>, bytes: u64) -> Node {
        NodeIdentity::open(Arc::clone(&files), DirectoryId(1), NodeId(1)).unwrap();
        let disk = JournaledDisk::new(files, JournalConfig { bytes, create_after_syncs: 3 }, || ());
        let (journal, disk): (_, Arc<dyn Disk>) = (disk.shared_journal(), Arc::new(disk));
        let logs = LOGS.map(|dir| (dir, open_log(Arc::clone(&disk), dir).unwrap())).into();
        let mut node =
            Node { disk, journal, logs, durable: BTreeMap::new(), votes: BTreeMap::new(), term: 1 };
        // The first round creates the segments, and the second one makes a journal worthwhile.
        node.write_rounds(2).unwrap();
        node
    }

    fn with_journal(files: &MemDisk, bytes: u64) -> Node {
        let node = Node::new(Arc::new(files.clone()), bytes);
        node.journal.maintain().unwrap();
        node
    }

    fn log(&mut self, dir: &str) -> &mut PartitionLog {
        self.logs.get_mut(dir).unwrap()
    }

    /// Returns the bytes of each log that its stored segment lacks.
    fn unwritten_bytes(&self, files: &MemDisk) -> [u64; 3] {
        LOGS.map(|dir| self.logs[dir].size_bytes() - files.file_length(dir, &segment_of(files, dir)).unwrap())
    }

    fn append(&mut self, dir: &str, bytes: usize) -> Result<(), LogError> {
        let (term, log) = (self.term, self.log(dir));
        if log.hard_state().term.0 < term {
            log.set_vote(HardState { term: Term(term), vote: term + 10, ..log.hard_state() })?;
        }
        let data = crate::common::batch(log.log_end(), 1, 5, &vec![term as u8; bytes]);
        log.append(&[Entry::new(log.last_index().next(), Term(term), EntryKind::Batch, data)])
    }

    /// Syncs all logs as one job.
    fn sync(&mut self) -> Result<(), LogError> {
        let batches: Vec<_> = self.logs.values_mut().map(PartitionLog::take_sync_batch).collect();
        for ((dir, log), batch) in self.logs.iter_mut().zip(batches) {
            let Some(batch) = batch else { continue };
            log.on_synced(batch.sync()?);
            self.votes.insert(dir, (log.hard_state().term, log.hard_state().vote));
            self.durable.insert(dir, log.entries(Index(1), log.last_index().next(), u64::MAX)?);
        }
        Ok(())
    }

    fn write_rounds(&mut self, rounds: usize) -> Result<(), LogError> {
        for round in 0..rounds {
            let dirs: Vec<_> = self.logs.keys().copied().collect();
            dirs.iter().try_for_each(|dir| self.append(dir, 700 + round % 3 * 450))?;
            self.sync()?;
        }
        Ok(())
    }

    /// Replaces the last entry of a log by one that is too large for the journal.
    fn replace_last_entry(&mut self, dir: &'static str) -> Result<(), LogError> {
        self.term += 1;
        self.durable.get_mut(dir).unwrap().pop();
        let last = self.log(dir).last_index();
        self.log(dir).truncate_from(last)?;
        self.append(dir, JOURNAL_APPEND_BYTES_MAX)?;
        self.sync()
    }

    fn recreate_log(&mut self, dir: &'static str) -> Result<(), LogError> {
        self.durable.remove(dir);
        self.logs.remove(dir).unwrap().destroy()?;
        self.logs.insert(dir, open_log(Arc::clone(&self.disk), dir)?);
        self.append(dir, 20_000)?;
        self.sync()
    }

    /// Exercises creation, a full ring, checkpoints, wrapping, revocation and removal.
    fn run_scenario(&mut self) -> Result<(), LogError> {
        // A node continues after the journal's maintenance has failed.
        let maintain = |node: &Node| drop(node.journal.maintain());
        maintain(self);
        self.write_rounds(6)?;
        maintain(self);
        self.term += 1;
        self.write_rounds(2)?;
        self.recreate_log(LOGS[2])?;
        maintain(self);
        self.write_rounds(2)?;
        self.replace_last_entry(LOGS[0])?;
        self.write_rounds(1)?;
        Ok(self.journal.remove()?)
    }

    fn assert_durable(&self, files: &MemDisk, context: &str) {
        replay(files, ReplayMode::Strict).unwrap_or_else(|error| panic!("{context}: {error}"));
        assert_eq!(files.list("node").unwrap(), ["identity"], "{context}");
        files.crash(UnsyncedPolicy::Drop);
        for (dir, durable) in &self.durable {
            let log =
                open_log(Arc::new(files.clone()), dir).unwrap_or_else(|error| panic!("{context}: {error}"));
            assert!(entries_of(&log).starts_with(durable), "{context}: {dir} has lost entries");
            let HardState { term, vote, .. } = log.hard_state();
            assert!(Some(&(term, vote)) >= self.votes.get(dir), "{context}: {dir} has lost its vote");
        }
    }
}

/// Returns a disk that has lost power while its last three rounds were only in the journal.
fn crashed_node() -> (MemDisk, Node) {
    let files = MemDisk::new();
    let mut node = Node::with_journal(&files, SMALL_RING);
    node.write_rounds(3).unwrap();
    files.crash(UnsyncedPolicy::Drop);
    (files, node)
}

fn syncs_of_one_round(node: &mut Node, files: &MemDisk) -> u64 {
    let before = files.sync_count();
    node.write_rounds(1).unwrap();
    files.sync_count() - before
}

#[test]
fn logs_share_one_sync_unless_the_ring_is_full() {
    let files = MemDisk::new();
    let mut node = Node::with_journal(&files, SMALL_RING);
    assert_eq!([(); 8].map(|()| syncs_of_one_round(&mut node, &files)), [1, 1, 1, 1, 1, 1, 1, 3]);
    node.journal.maintain().unwrap();
    assert_eq!(syncs_of_one_round(&mut node, &files), 1);
}

#[test]
fn only_a_busy_segment_is_written_and_written_back_before_the_checkpoint() {
    let files = MemDisk::new();
    let mut node = Node::with_journal(&files, 16 * LARGE_RING);
    let rounds: [_; 9] = std::array::from_fn(|_| {
        node.append(LOGS[0], WRITE_BEHIND_CHUNK_BYTES / 4).unwrap();
        assert_eq!(syncs_of_one_round(&mut node, &files), 1);
        node.journal.maintain().unwrap();
        let [busy, quiet, _] = node.unwritten_bytes(&files);
        assert!(quiet > 0);
        (busy * 4 / WRITE_BEHIND_CHUNK_BYTES as u64, files.writeback_count())
    });
    assert_eq!(rounds, [(1, 0), (2, 0), (3, 0), (0, 1), (1, 1), (2, 1), (3, 1), (0, 2), (1, 2)]);
    node.journal.checkpoint().unwrap();
    assert_eq!(node.unwritten_bytes(&files), [0; 3]);
}

#[test]
fn unwritten_bytes_are_bounded_and_count_as_memory_and_as_used_space() {
    let files = MemDisk::new();
    let mut node = Node::with_journal(&files, LARGE_RING);
    node.log(LOGS[0]).set_config(Arc::new(LogConfig { tail_bytes: 0, ..LogConfig::default() })).unwrap();
    files.set_quota(Some(100 * LARGE_RING));
    let mut most = 0;
    for _ in 0..150 {
        node.write_rounds(1).unwrap();
        let unwritten = node.unwritten_bytes(&files);
        let total: u64 = unwritten.iter().sum();
        assert!(node.log(LOGS[0]).tail_memory_bytes() as u64 >= unwritten[0]);
        assert_eq!(
            node.disk.available_bytes().unwrap().unwrap() + total,
            files.available_bytes().unwrap().unwrap()
        );
        most = most.max(total);
    }
    let limit = LARGE_RING / WRITE_BEHIND_RING_DIVISOR;
    assert!((limit - 2_000..=limit).contains(&most), "{most}");
    node.log(LOGS[0]).clear_tail_cache();
    assert_eq!((node.unwritten_bytes(&files)[0], node.log(LOGS[0]).tail_memory_bytes()), (0, 0));
}

#[test]
fn every_reader_of_a_segment_sees_its_unwritten_appends() {
    type Reader<'a> = &'a dyn Fn(&Node, &str) -> u64;
    let dir = LOGS[0];
    let length = |file: Arc<dyn DiskFile>| file.read_at(0, file.len() as usize, 0).unwrap().len() as u64;
    let readers: [Reader; 4] = [
        &|node, name| length(node.disk.open(dir, name).unwrap()),
        &|node, name| length(node.disk.pin(dir, name)().unwrap()),
        &|node, name| {
            node.disk.create_dir("copy").unwrap();
            node.disk.duplicate(dir, name, "copy").unwrap();
            length(node.disk.open("copy", name).unwrap())
        },
        &|node, _| node.logs[dir].verify_all().map(|()| node.logs[dir].size_bytes()).unwrap(),
    ];
    for read in readers {
        let root = tempfile::tempdir().unwrap();
        let files: Arc<dyn Disk> = Arc::new(FileDisk::open(root.path()).unwrap());
        let mut node = Node::new(Arc::clone(&files), LARGE_RING);
        node.journal.maintain().unwrap();
        node.write_rounds(3).unwrap();
        let (name, size) = (segment_of(&*files, dir), node.log(dir).size_bytes());
        assert!(files.open(dir, &name).unwrap().len() < size);
        node.log(dir).set_config(Arc::new(LogConfig { tail_bytes: 0, ..LogConfig::default() })).unwrap();
        assert_eq!(entries_of(node.log(dir)), node.durable[dir]);
        assert_eq!(read(&node, &name), size);
    }
}

#[test]
fn view_of_a_running_node_has_its_synced_entries_and_ignores_later_ones() {
    let files = MemDisk::new();
    let mut node = Node::with_journal(&files, LARGE_RING);
    node.write_rounds(3).unwrap();
    let (view, end): (Arc<dyn Disk>, _) = (Arc::new(view_of(files.clone())), node.log(LOGS[0]).log_end());
    node.term += 1;
    node.write_rounds(2).unwrap();
    node.term += 1;
    node.write_rounds(1).unwrap();
    let inspected = inspect::LogFiles::open(&view, LOGS[0]).unwrap();
    assert_eq!((inspected.log_end(), inspected.corruptions().len()), (end, 0));
}

#[test]
fn acknowledged_appends_use_the_reserve_if_the_disk_fills_before_they_are_written() {
    let files = MemDisk::new();
    let mut node = Node::with_journal(&files, LARGE_RING);
    node.write_rounds(3).unwrap();
    files.set_quota(Some(files.used_bytes()));
    node.journal.flush().unwrap();
    assert_eq!(node.unwritten_bytes(&files), [0; 3]);
    files.set_quota(Some(files.used_bytes()));
    assert!(matches!(node.append(LOGS[0], 10), Err(LogError::DiskFull { .. })));
    files.set_quota(None);
    node.journal.checkpoint().unwrap();
    node.write_rounds(1).unwrap();
    assert!(!node.unwritten_bytes(&files).contains(&0) && files.reserved_bytes() == LARGE_RING);
}

/// Returns a node whose first log has an append in memory, when the disk is full and the reserve is used up.
fn node_with_unwritable_append(files: &MemDisk) -> Node {
    let mut node = Node::with_journal(files, LARGE_RING);
    node.append(LOGS[0], 1_000).unwrap();
    files.release_reserved(u64::MAX);
    files.set_quota(Some(files.used_bytes()));
    node
}

#[test]
fn sync_that_cannot_write_its_appends_is_repeated_until_they_are_durable() {
    let files = MemDisk::new();
    let mut node = node_with_unwritable_append(&files);
    let scope = FileScope::everywhere().with_suffix("journal");
    files.inject_fault(FaultPlan { fault: DiskFault::Write, scope, skip: 0, times: 1 });
    for _ in 0..2 {
        let outcome = node.log(LOGS[0]).take_sync_batch().unwrap().sync_in_steps(|| ());
        let SyncOutcome::Postponed(batch, LogError::DiskFull { .. }) = outcome else { panic!("{outcome:?}") };
        node.log(LOGS[0]).postpone_sync(batch);
    }
    files.set_quota(None);
    node.sync().unwrap();
    assert_eq!(node.durable[LOGS[0]].len(), 3);
    files.crash(UnsyncedPolicy::Drop);
    node.assert_durable(&files, "");
}

#[test]
fn truncation_that_cannot_write_the_appends_can_be_repeated() {
    let files = MemDisk::new();
    let mut node = node_with_unwritable_append(&files);
    assert!(matches!(node.log(LOGS[0]).truncate_from(Index(3)), Err(LogError::DiskFull { .. })));
    files.set_quota(None);
    node.log(LOGS[0]).truncate_from(Index(3)).unwrap();
    assert_eq!(entries_of(node.log(LOGS[0])), node.durable[LOGS[0]]);
}

#[test]
fn failed_background_write_is_repeated_from_where_it_stopped() {
    let files = MemDisk::new();
    let mut node = Node::with_journal(&files, LARGE_RING);
    node.write_rounds(3).unwrap();
    let scope = FileScope::everywhere().with_suffix(".log");
    files.inject_fault(FaultPlan { fault: DiskFault::Write, scope, skip: 0, times: 1 });
    assert!(node.journal.checkpoint().is_err());
    assert_eq!(syncs_of_one_round(&mut node, &files), 1);
    node.journal.remove().unwrap();
    files.crash(UnsyncedPolicy::Drop);
    node.assert_durable(&files, "");
}

#[test]
fn journal_needs_free_space() {
    for (quota, exists) in [(Some(8 * SMALL_RING), false), (None, true)] {
        let files = MemDisk::new();
        files.set_quota(quota);
        let node = Node::new(Arc::new(files), SMALL_RING);
        node.journal.maintain().unwrap();
        assert_eq!(node.journal.exists(), exists);
    }
}

#[test]
fn votes_share_the_sync() {
    let files = MemDisk::new();
    let mut node = Node::new(Arc::new(files.clone()), SMALL_RING);
    node.journal.maintain().unwrap();
    node.term += 1;
    assert_eq!(syncs_of_one_round(&mut node, &files), 1);
    files.crash(UnsyncedPolicy::Drop);
    node.assert_durable(&files, "");
}

#[test]
fn replay_keeps_a_later_vote_and_reports_an_unreadable_state_file() {
    let files = MemDisk::new();
    let mut node = Node::with_journal(&files, SMALL_RING);
    node.term += 1;
    node.write_rounds(1).unwrap();
    node.log(LOGS[0]).set_hard_state(HardState { term: Term(9), vote: 1, commit: Index(1) }, true).unwrap();
    node.sync().unwrap();
    files.crash(UnsyncedPolicy::Drop);
    let scope = FileScope::everywhere().with_suffix("state");
    files.inject_fault(FaultPlan { fault: DiskFault::Read, scope, skip: 1, times: 1 });
    assert!(matches!(replay(&files, ReplayMode::Strict), Err(LogError::CorruptJournal { .. })));
    node.assert_durable(&files, "");
}

#[test]
fn thousands_of_logs_share_one_sync() {
    let files = MemDisk::new();
    let mut node = Node::with_journal(&files, 4 * LARGE_RING);
    for partition in 0..2_100 {
        let dir = &*format!("many-{partition}").leak();
        node.logs.insert(dir, open_log(Arc::clone(&node.disk), dir).unwrap());
    }
    node.write_rounds(1).unwrap();
    assert_eq!(syncs_of_one_round(&mut node, &files), 1);
    files.crash(UnsyncedPolicy::Drop);
    node.assert_durable(&files, "");
}

#[test]
fn appends_after_an_unfinished_sync_do_not_use_the_journal() {
    let files = MemDisk::new();
    let mut node = Node::with_journal(&files, LARGE_RING);
    node.append(LOGS[0], JOURNAL_APPEND_BYTES_MAX).unwrap();
    assert!(!node.log(LOGS[0]).take_sync_batch().unwrap().is_journaled());
    node.write_rounds(1).unwrap();
    files.crash(UnsyncedPolicy::Drop);
    node.assert_durable(&files, "");
}

#[test]
fn power_cut_at_any_point_loses_no_synced_entry() {
    let mut replays = 0;
    for changes in 0.. {
        let mut is_complete = false;
        for seed in 0..6 {
            let files = MemDisk::new();
            let mut node = Node::new(Arc::new(files.clone()), SMALL_RING);
            files.cut_power_after(changes);
            is_complete = node.run_scenario().is_ok();
            assert!(is_complete || files.is_power_cut());
            match seed {
                0 => files.crash(UnsyncedPolicy::Drop),
                1 => files.simulate_process_kill(),
                _ => files.crash(UnsyncedPolicy::Torn { seed }),
            }
            replays += u32::from(view_of(files.clone()).is_replay_needed);
            // The power fails again during the replay.
            files.cut_power_after((changes + seed * 5) % 25);
            let _ = replay(&files, ReplayMode::Strict);
            files.crash(UnsyncedPolicy::Torn { seed: changes });
            node.assert_durable(&files, &format!("power cut after {changes} changes, seed {seed}"));
        }
        if is_complete {
            break;
        }
    }
    assert!(replays > 100, "only {replays} power cuts needed the journal");
}

#[test]
fn failure_of_any_write_or_sync_loses_no_synced_entry() {
    for fault in
        [DiskFault::Write, DiskFault::Sync, DiskFault::SyncDir, DiskFault::Open, DiskFault::FullOnOverwrite]
    {
        for skip in 0.. {
            let files = MemDisk::new();
            let mut node = Node::new(Arc::new(files.clone()), SMALL_RING);
            files.inject_fault(FaultPlan { fault, scope: FileScope::everywhere(), skip, times: 1 });
            let _ = node.run_scenario();
            if files.faults_fired(fault) == 0 {
                break;
            }
            files.simulate_process_kill();
            node.assert_durable(&files, &format!("{fault:?} fails after {skip} operations"));
        }
    }
}

#[test]
fn failed_journal_stops_no_log_and_is_removed() {
    for truncates in [false, true] {
        let files = MemDisk::new();
        let mut node = Node::with_journal(&files, SMALL_RING);
        node.write_rounds(1).unwrap();
        files.fail_next_syncs(1);
        node.write_rounds(1).unwrap();
        if truncates {
            node.replace_last_entry(LOGS[0]).unwrap();
        } else {
            assert!(node.journal.maintain().unwrap_err().to_string().contains("node/journal"));
        }
        assert!(!node.journal.exists());
        files.crash(UnsyncedPolicy::Drop);
        node.assert_durable(&files, "");
    }
}

#[test]
fn failed_checkpoint_stops_only_the_log_of_the_segment_even_if_it_has_rolled() {
    let files = MemDisk::new();
    let mut node = Node::with_journal(&files, LARGE_RING);
    node.write_rounds(1).unwrap();
    let segment_bytes = node.log(LOGS[0]).size_bytes();
    node.log(LOGS[0]).set_config(Arc::new(LogConfig { segment_bytes, ..LogConfig::default() })).unwrap();
    node.write_rounds(1).unwrap();
    files.fail_next_syncs(1);
    assert!(node.journal.checkpoint().is_err());
    node.replace_last_entry(LOGS[1]).unwrap();
    assert!(node.write_rounds(1).unwrap_err().to_string().contains("t-1/"));
    files.simulate_process_kill();
    node.assert_durable(&files, "");
}

#[test]
fn journal_is_removed_from_a_nearly_full_disk_and_takes_no_late_commit() {
    let files = MemDisk::new();
    let mut node = Node::with_journal(&files, SMALL_RING);
    node.append(LOGS[0], 10).unwrap();
    let late = node.log(LOGS[0]).take_sync_batch().unwrap();
    files.set_quota(Some(4 * SMALL_RING));
    node.journal.checkpoint().unwrap();
    assert!(!node.journal.exists());
    files.inject_fault(FaultPlan {
        fault: DiskFault::Write,
        scope: FileScope::everywhere(),
        skip: 0,
        times: 1,
    });
    late.sync().unwrap();
    assert_eq!(files.faults_fired(DiskFault::Write), 0);
}

#[test]
fn unreadable_checkpoint_copy_or_segment_does_not_prevent_the_replay() {
    for suffix in ["checkpoint", ".log"] {
        let files = MemDisk::new();
        let mut node = Node::with_journal(&files, SMALL_RING);
        node.write_rounds(1).unwrap();
        node.journal.flush().unwrap();
        files.simulate_process_kill();
        let scope = FileScope::everywhere().with_suffix(suffix);
        files.inject_fault(FaultPlan { fault: DiskFault::Read, scope, skip: 0, times: 1 });
        node.assert_durable(&files, suffix);
    }
}

#[test]
fn one_flipped_bit_is_corrected_and_two_are_either_reported_or_harmless() {
    let mut reported = 0;
    let ring = (0..SMALL_RING).step_by(171).map(|byte| ("journal", byte));
    for (name, byte) in ring.chain([0, 10, 19, 27, 4_100].map(|byte| ("journal-checkpoint", byte))) {
        for bits in [1, 2] {
            let (files, node) = crashed_node();
            assert!((0..bits).all(|bit| files.flip_bit("node", name, byte, bit)));
            match replay(&files, ReplayMode::Strict) {
                Err(LogError::CorruptJournal { .. }) if name == "journal" && bits == 2 => reported += 1,
                _ => node.assert_durable(&files, &format!("{bits} bits in byte {byte} of {name}")),
            }
        }
    }
    assert!((90..130).contains(&reported), "{reported} flips were reported");
}

#[test]
fn missing_or_shortened_file_is_reported_unless_the_loss_is_accepted() {
    for (name, length) in [
        ("journal", None),
        ("journal-checkpoint", None),
        ("journal", Some(4_096)),
        ("journal-checkpoint", Some(0)),
    ] {
        let (files, _) = crashed_node();
        match length {
            Some(length) => files.open("node", name).unwrap().truncate(length).unwrap(),
            None => files.remove("node", name).unwrap(),
        }
        let error = replay(&files, ReplayMode::Strict).unwrap_err().to_string();
        assert!(error.starts_with(&format!("node/{name} ")), "{error}");
        assert!(error.starts_with(&view_of(files.clone()).corruption.unwrap()));
        assert_eq!(replay(&files, ReplayMode::Salvage).unwrap(), 0);
        assert_eq!(files.list("node").unwrap(), ["identity"]);
    }
}

#[test]
fn salvage_restores_the_records_before_the_corruption_and_overwrites_no_other_data() {
    let (files, _) = crashed_node();
    assert!((0..2).all(|bit| files.flip_bit("node", "journal", 4_096, bit)));
    files.open(LOGS[0], &segment_of(&files, LOGS[0])).unwrap().append(&["newer entries".into()]).unwrap();
    assert_eq!(replay(&files, ReplayMode::Salvage).unwrap(), 2, "the first round of the other logs");
}

#[test]
fn salvage_after_a_kill_makes_the_entries_of_unreadable_records_durable() {
    let files = MemDisk::new();
    let mut node = Node::with_journal(&files, LARGE_RING);
    node.term += 1;
    node.write_rounds(3).unwrap();
    node.journal.flush().unwrap();
    files.simulate_process_kill();
    files.remove("node", "journal-checkpoint").unwrap();
    replay(&files, ReplayMode::Salvage).unwrap();
    node.assert_durable(&files, "a power failure after the salvage");
}

#[test]
fn journal_does_not_keep_a_removed_segment_open() {
    let files = MemDisk::new();
    let node = Node::with_journal(&files, SMALL_RING);
    let queue = |name: &str| {
        let file = node.disk.create(LOGS[0], name).unwrap();
        node.disk.journal().unwrap().queue(format!("{}/{name}", LOGS[0]), &file, 0, Vec::new()).unwrap()()
            .unwrap();
        Arc::downgrade(&file)
    };
    let (first, second) = (queue("a"), queue("b"));
    node.disk.remove(LOGS[0], "a").unwrap();
    assert_eq!((first.strong_count(), second.strong_count()), (0, 1));
    node.disk.remove_dir(LOGS[0]).unwrap();
    assert_eq!(second.strong_count(), 0);
}

#[test]
fn concurrent_commits_checkpoints_and_revocations_survive_a_power_cut() {
    for changes in (100..1_000).step_by(30) {
        let files = MemDisk::new();
        let Node { disk, journal, logs, .. } = Node::with_journal(&files, 2 * SMALL_RING);
        let shard = |log| Node {
            votes: BTreeMap::new(),
            disk: Arc::clone(&disk),
            journal: Arc::clone(&journal),
            logs: [log].into(),
            durable: BTreeMap::new(),
            term: 1,
        };
        let mut shards: Vec<Node> = logs.into_iter().map(shard).collect();
        files.cut_power_after(changes);
        std::thread::scope(|scope| {
            for (shard, dir) in shards.iter_mut().zip(LOGS) {
                scope.spawn(move || {
                    for round in 1.. {
                        shard.write_rounds(2)?;
                        shard.journal.maintain()?;
                        if round % 10 == 0 {
                            shard.replace_last_entry(dir)?;
                        }
                    }
                    Ok::<_, LogError>(())
                });
            }
        });
        files.crash(UnsyncedPolicy::Torn { seed: changes });
        shards.iter().for_each(|shard| shard.assert_durable(&files, &format!("after {changes} changes")));
    }
}

#[test]
fn real_files_are_restored_after_the_ring_has_wrapped() {
    let root = tempfile::tempdir().unwrap();
    let files: Arc<dyn Disk> = Arc::new(FileDisk::open(root.path()).unwrap());
    let mut node = Node::new(Arc::clone(&files), SMALL_RING);
    node.journal.maintain().unwrap();
    node.write_rounds(4).unwrap();
    node.journal.checkpoint().unwrap();
    assert!(!view_of(ReadOnlyDisk::new(root.path())).is_replay_needed);
    node.write_rounds(3).unwrap();
    let durable = std::mem::take(&mut node.durable);
    drop(node);
    assert!(view_of(ReadOnlyDisk::new(root.path())).is_replay_needed);
    assert_eq!(replay(&*files, ReplayMode::Strict).unwrap(), 6);
    assert_eq!(entries_of(&open_log(files, LOGS[0]).unwrap()), durable[LOGS[0]]);
}

/// Checks that the power cut test fails when one of these mutants (injected bugs) is active.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;

    for mutant in [Mutant::CheckpointWithoutSync, Mutant::JournalNotRevoked, Mutant::VoteNotReplayed] {
        let mutant_guard = chronik_mutants::inject(mutant);
        let outcome = std::panic::catch_unwind(power_cut_at_any_point_loses_no_synced_entry);
        drop(mutant_guard);
        assert!(outcome.is_err(), "{} survives", mutant.name());
    }
}

#[test]
fn a_running_node_cannot_release_the_reserve_for_a_replay() {
    const MIB: u64 = 1 << 20;
    let folder = tempfile::tempdir().unwrap();
    let files: Arc<dyn Disk> = Arc::new(FileDisk::open(folder.path()).unwrap());
    files.create_dir("node").unwrap();
    let disk =
        JournaledDisk::new(Arc::clone(&files), JournalConfig { bytes: MIB, create_after_syncs: 0 }, || ());
    disk.shared_journal().maintain().unwrap();
    disk.grow_reserve(2 * MIB).unwrap();
    assert_eq!((disk.reserved_bytes(), files.reserved_bytes()), (2 * MIB, 3 * MIB));
    assert!(disk.release_reserved(9 * MIB) && !disk.release_reserved(1));
    assert_eq!(files.reserved_bytes(), MIB);
    disk.shared_journal().remove().unwrap();
    assert_eq!(files.reserved_bytes(), 0);
}
