//! Merges replicas whose entry `n` has the offset `n - 1`.

use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::types::Offset;

use super::MergedLog;
use crate::testing::batch_entry;
use crate::{
    Disk, Entry, FrozenLog, HardState, Index, LogConfig, MemDisk, PartitionLog, Snapshot, Term, snapshot,
};

const DIR: &str = "log";
const TERMS: [u64; 9] = [1, 1, 1, 2, 2, 4, 4, 4, 4];
/// Positions in a stored entry.
const HEADER: u64 = 20;
const PAYLOAD: u64 = 100;

fn entries(terms: &[u64]) -> Vec<Entry> {
    (0..).zip(terms).map(|(at, term)| batch_entry(at + 1, *term, at as i64, 1, &[*term as u8])).collect()
}

fn stored_bytes() -> u64 {
    64 + entries(&[1])[0].data.len() as u64
}

fn replica(terms: &[u64], entries_per_segment: u64) -> MemDisk {
    let config =
        LogConfig { segment_bytes: 48 + entries_per_segment * stored_bytes(), ..LogConfig::default() };
    let disk = MemDisk::new();
    let mut log = PartitionLog::open(Arc::new(disk.clone()), DIR, Arc::new(config)).unwrap();
    log.set_hard_state(HardState { term: Term(9), ..HardState::default() }, true).unwrap();
    log.append(&entries(terms)).unwrap();
    log.sync_now().unwrap();
    disk
}

fn segments(disk: &MemDisk) -> Vec<String> {
    disk.list(DIR).unwrap().into_iter().filter(|name| name.ends_with(".log")).collect()
}

fn corrupt(terms: &[u64], entries_per_segment: u64, offset: u64, byte: u64) -> MemDisk {
    let disk = replica(terms, entries_per_segment);
    let name = &segments(&disk)[(offset / entries_per_segment) as usize];
    assert!(disk.flip_bit(DIR, name, 48 + offset % entries_per_segment * stored_bytes() + byte, 0));
    disk
}

/// Returns the offsets that are kept, and whether that is certain to be all. Checks the log against `TERMS`.
fn merge(disks: &[&MemDisk]) -> (std::ops::Range<usize>, bool) {
    let capture = |disk: &&MemDisk| Arc::new(FrozenLog::capture(*disk, DIR, &Arc::default()).unwrap());
    let (merged, target) =
        (MergedLog::plan(&disks.iter().map(capture).collect::<Vec<_>>()).unwrap(), MemDisk::new());
    merged.write(&target, DIR).unwrap();
    target.crash(crate::UnsyncedPolicy::Drop);
    let log = PartitionLog::open_existing(Arc::new(target), DIR, Arc::default()).unwrap();
    assert_eq!(log.log_start()..log.log_end(), merged.offsets);
    let kept = merged.offsets.start.0 as usize..merged.offsets.end.0 as usize;
    assert_eq!(
        log.entries(log.first_index(), log.last_index().next(), u64::MAX).unwrap(),
        entries(&TERMS)[kept.clone()]
    );
    (kept, merged.offsets == merged.expected_offsets && !merged.has_unknown_end)
}

#[test]
fn entry_is_lost_only_if_it_is_corrupt_on_every_replica() {
    for (one, other) in (0..9).flat_map(|one| (0..9).map(move |other| (one, other))) {
        for byte in [HEADER, PAYLOAD] {
            let expected = if one == other { (0..one as usize, false) } else { (0..9, true) };
            assert_eq!(merge(&[&corrupt(&TERMS, 3, one, byte), &corrupt(&TERMS, 4, other, byte)]), expected);
        }
    }
}

#[test]
fn stale_replica_supplies_only_the_entries_of_the_newest_history() {
    for stale in [[1, 1, 1, 2, 2, 2, 2, 2], [1, 1, 1, 2, 2, 3, 3, 3]].map(|terms| replica(&terms, 4)) {
        for byte in [HEADER, PAYLOAD] {
            assert_eq!(merge(&[&stale, &corrupt(&TERMS, 3, 3, byte)]), (0..9, true));
            assert_eq!(merge(&[&stale, &corrupt(&TERMS, 3, 5, byte)]), (0..5, false));
            assert_eq!(merge(&[&stale, &corrupt(&TERMS, 3, 8, byte)]), (0..8, false));
        }
    }
}

#[test]
fn missing_file_is_replaced_or_reported() {
    for (name, alone) in segments(&replica(&TERMS, 3)).iter().zip([0..0, 0..3, 0..6]) {
        let disk = replica(&TERMS, 3);
        disk.remove(DIR, name).unwrap();
        assert_eq!(merge(&[&disk]), (alone, false));
        assert_eq!(merge(&[&disk, &replica(&TERMS, 4)]), (0..9, true));
    }
    let disk = replica(&TERMS, 3);
    disk.remove(DIR, crate::STATE_FILE).unwrap();
    assert_eq!(merge(&[&disk]), (0..9, true));
}

#[test]
fn log_continues_at_the_first_snapshot_after_a_gap() {
    let disk = corrupt(&TERMS, 3, 1, PAYLOAD);
    for index in [3, 6].map(Index) {
        let (term, next_offset) = (Term(TERMS[index.0 as usize - 1]), Offset(index.0 as i64));
        let [conf_state, state_machine, prefix]: [Bytes; 3] = Default::default();
        let snapshot =
            Snapshot { index, term, next_offset, log_start: Offset::ZERO, conf_state, state_machine, prefix };
        disk.create(DIR, &snapshot::file_name(index)).unwrap().append(&[snapshot.encode()]).unwrap();
    }
    assert_eq!(merge(&[&disk]), (3..9, false));
    assert_eq!(merge(&[&disk, &replica(&TERMS[..2], 4)]), (0..9, true));
}
