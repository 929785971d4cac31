//! Tests with arbitrary corruption of a log's files. Opening the log either recovers all synced entries or
//! fails, and never panics.

use std::sync::Arc;

use bytes::Bytes;
use chronik_log::{
    Disk, DiskFault, Entry, EntryKind, FaultPlan, FileScope, HardState, Index, LogConfig, LogError, MemDisk,
    PartitionLog, Term, UnsyncedPolicy,
};
use proptest::prelude::*;

const SYNCED: u64 = 12;
const WRITTEN: u64 = 18;

#[derive(Clone, Debug)]
enum Corruption {
    FlipBits { at: Vec<(u16, u8)> },
    Truncate { at: u16 },
    Zero { at: u16, length: u16 },
    Insert { at: u16, garbage: Vec<u8> },
    Remove,
    SwapWithNext,
}

fn any_corruption() -> impl Strategy<Value = Corruption> {
    prop_oneof![
        prop::collection::vec((any::<u16>(), 0..8_u8), 1..4).prop_map(|at| Corruption::FlipBits { at }),
        any::<u16>().prop_map(|at| Corruption::Truncate { at }),
        (any::<u16>(), 1..600_u16).prop_map(|(at, length)| Corruption::Zero { at, length }),
        (any::<u16>(), prop::collection::vec(any::<u8>(), 1..80))
            .prop_map(|(at, garbage)| Corruption::Insert { at, garbage }),
        Just(Corruption::Remove),
        Just(Corruption::SwapWithNext),
    ]
}

fn config() -> Arc<LogConfig> {
    Arc::new(LogConfig { segment_bytes: 900, ..LogConfig::default() })
}

/// Writes `WRITTEN` entries and returns them. The first `SYNCED` are synced, which the headers of the later
/// ones record.
fn write_log(disk: &MemDisk) -> Vec<Entry> {
    let mut log = PartitionLog::open(Arc::new(disk.clone()), "topic-0", config()).unwrap();
    for index in 1..=WRITTEN {
        let data =
            crate::common::batch(log.log_end(), 2, 5, &vec![3; 40 + 5 * usize::try_from(index).unwrap()]);
        log.append(&[Entry::new(Index(index), Term(1), EntryKind::Batch, data)]).unwrap();
        log.set_hard_state(HardState { term: Term(1), vote: 1, commit: Index(index) }, true).unwrap();
        if index <= SYNCED {
            log.sync_now().unwrap();
        }
    }
    log.entries(Index(1), Index(WRITTEN + 1), u64::MAX).unwrap()
}

fn read_file(disk: &MemDisk, name: &str) -> Vec<u8> {
    let file = disk.open("topic-0", name).unwrap();
    let length = usize::try_from(file.len()).unwrap();
    file.read_at(0, length, length).unwrap().to_vec()
}

fn overwrite_file(disk: &MemDisk, name: &str, bytes: Vec<u8>) {
    let file = disk.open("topic-0", name).unwrap();
    file.truncate(0).unwrap();
    file.append(&[Bytes::from(bytes)]).unwrap();
}

fn apply_corruption(disk: &MemDisk, names: &[String], victim: usize, corruption: &Corruption) {
    let name = &names[victim];
    let mut bytes = read_file(disk, name);
    let position = |at: u16| usize::from(at) % bytes.len();
    match corruption {
        Corruption::FlipBits { at } => {
            for (at, bit) in at {
                let position = usize::from(*at) % bytes.len();
                bytes[position] ^= 1 << bit;
            }
        }
        Corruption::Truncate { at } => bytes.truncate(position(*at)),
        Corruption::Zero { at, length } => {
            let start = position(*at);
            let end = (start + usize::from(*length)).min(bytes.len());
            bytes[start..end].fill(0);
        }
        Corruption::Insert { at, garbage } => {
            let start = position(*at);
            bytes.splice(start..start, garbage.iter().copied());
        }
        Corruption::Remove => return disk.remove("topic-0", name).unwrap(),
        Corruption::SwapWithNext => {
            let other = &names[(victim + 1) % names.len()];
            let other_bytes = read_file(disk, other);
            overwrite_file(disk, other, bytes);
            bytes = other_bytes;
        }
    }
    overwrite_file(disk, name, bytes);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1500, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn corrupt_log_opens_with_all_synced_entries_or_is_rejected(
        victim in any::<prop::sample::Index>(),
        corruptions in prop::collection::vec(any_corruption(), 1..3),
    ) {
        let disk = MemDisk::new();
        let entries = write_log(&disk);
        let mut names = disk.list("topic-0").unwrap();
        names.retain(|name| name.ends_with(".log"));
        prop_assert!(names.len() > 3);
        let victim = victim.index(names.len());
        for corruption in &corruptions {
            if disk.list("topic-0").unwrap().contains(&names[victim]) && !read_file(&disk, &names[victim]).is_empty() {
                apply_corruption(&disk, &names, victim, corruption);
            }
        }
        match PartitionLog::open(Arc::new(disk.clone()), "topic-0", config()) {
            Ok(log) => {
                let last = log.last_index();
                prop_assert!(last >= Index(SYNCED), "synced entries were truncated: {last}");
                let read = log.entries(Index(1), last.next(), u64::MAX).unwrap();
                prop_assert_eq!(&read[..], &entries[..read.len()]);
            }
            Err(error) => prop_assert!(matches!(error, LogError::Corrupt { .. }), "{}", error),
        }
    }
}

#[test]
fn torn_write_with_a_surviving_later_sector_is_truncated_not_rejected() {
    let mut torn_tails = 0;
    for seed in 0..400 {
        let disk = MemDisk::new();
        write_log(&disk);
        disk.crash(UnsyncedPolicy::Torn { seed });
        let log = PartitionLog::open(Arc::new(disk.clone()), "topic-0", config()).unwrap();
        assert!(log.last_index() >= Index(SYNCED), "seed {seed}");
        torn_tails += u32::from(log.recovery_report().truncated_bytes > 0);
    }
    assert!(torn_tails > 20, "only {torn_tails} of the crashes left a torn tail");
}

/// Returns the concatenated files of the log, to be produced as a record value, as a backup tool might do.
fn copy_of_the_log(disk: &MemDisk) -> Vec<u8> {
    let mut copy = Vec::new();
    for name in disk.list("topic-0").unwrap() {
        copy.extend(read_file(disk, &name));
    }
    copy
}

#[test]
fn torn_payload_containing_segment_data_is_not_mistaken_for_corruption() {
    let config = Arc::new(LogConfig::default());
    let mut cut = 0;
    for seed in 0..100 {
        let disk = MemDisk::new();
        let mut log = PartitionLog::open(Arc::new(disk.clone()), "topic-0", Arc::clone(&config)).unwrap();
        let append = |log: &mut PartitionLog, index: u64, term: u64, payload: &[u8]| {
            let end = log.offset_after_index(Index(index - 1)).unwrap();
            let data = crate::common::batch(end, 1, 5, payload);
            log.append(&[Entry::new(Index(index), Term(term), EntryKind::Batch, data)]).unwrap();
        };
        // Each entry's header records that the entries before it are synced.
        for index in 1..=40 {
            append(&mut log, index, 1, b"short");
            log.sync_now().unwrap();
        }
        let copy = copy_of_the_log(&disk);
        // A new leader replaces entries 11 to 40 with one entry whose payload is a copy of the whole log.
        append(&mut log, 11, 2, &copy);
        disk.crash(UnsyncedPolicy::Torn { seed });
        let log = PartitionLog::open(Arc::new(disk.clone()), "topic-0", Arc::clone(&config));
        let log = log.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert!(log.last_index() >= Index(10));
        cut += u32::from(log.recovery_report().truncated_bytes > 0);
    }
    assert!(cut > 20, "only {cut} of the crashes tore the copy");
}

fn misdirect_next_read(disk: &MemDisk) {
    let scope = FileScope::everywhere();
    disk.inject_fault(FaultPlan { fault: DiskFault::MisdirectedRead, scope, skip: 0, times: 1 });
}

#[test]
fn misdirected_read_returns_correct_data_or_a_corruption_error() {
    let disk = MemDisk::new();
    let entries = write_log(&disk);
    let mut log = PartitionLog::open(Arc::new(disk.clone()), "topic-0", config()).unwrap();
    log.clear_tail_cache();
    let (mut rejected, mut served) = (0, 0);
    for round in 0..50 {
        for entry in &entries[..WRITTEN as usize - 1] {
            misdirect_next_read(&disk);
            let by_index = log.entries(entry.index, entry.index.next(), u64::MAX);
            misdirect_next_read(&disk);
            let by_offset = log.read(entry.base_offset, entry.next_offset(), 1, true);
            disk.clear_faults();
            match by_index {
                Ok(found) => assert_eq!(found, std::slice::from_ref(entry), "round {round}"),
                Err(error) => assert!(matches!(error, LogError::Corrupt { .. }), "{error}"),
            }
            match by_offset {
                Ok(found) => {
                    served += 1;
                    assert_eq!(found.batches, std::slice::from_ref(&entry.data), "round {round}");
                }
                Err(error) => {
                    rejected += 1;
                    assert!(matches!(error, LogError::Corrupt { .. }), "{error}");
                }
            }
        }
    }
    assert!(rejected > 100, "only {rejected} reads hit the fault, {served} did not");
    assert_eq!(log.entries(Index(1), Index(WRITTEN + 1), u64::MAX).unwrap(), entries);
}

#[test]
fn a_misdirected_read_while_opening_loses_nothing_that_was_synced() {
    let mut rejected = 0;
    for skip in 0..12 {
        for misdirected in 0..20 {
            let disk = MemDisk::new();
            let entries = write_log(&disk);
            // The fault's random generator is seeded with the number of times it has fired, so fire it a few
            // times to vary the position.
            let file = disk.open("topic-0", "state").unwrap();
            for _ in 0..misdirected {
                misdirect_next_read(&disk);
                file.read_at(0, 1, 1).unwrap();
            }
            let scope = FileScope::everywhere();
            disk.inject_fault(FaultPlan { fault: DiskFault::MisdirectedRead, scope, skip, times: 1 });
            let opened = PartitionLog::open(Arc::new(disk.clone()), "topic-0", config());
            disk.clear_faults();
            match opened {
                Ok(log) => {
                    assert!(log.last_index() >= Index(SYNCED));
                    assert_eq!(log.hard_state().term, Term(1));
                    let read = log.entries(Index(1), log.last_index().next(), u64::MAX).unwrap();
                    assert_eq!(&read[..], &entries[..read.len()]);
                }
                Err(LogError::Corrupt { .. }) => rejected += 1,
                Err(error) => panic!("{error}"),
            }
        }
    }
    assert!(rejected > 50, "only {rejected} opens hit the fault");
}

#[test]
fn bit_flip_in_the_last_synced_entry_is_not_mistaken_for_a_torn_tail() {
    let disk = MemDisk::new();
    let mut log = PartitionLog::open(Arc::new(disk.clone()), "topic-0", config()).unwrap();
    for index in 1..=3 {
        let data = crate::common::batch(log.log_end(), 2, 5, &[3; 700]);
        log.append(&[Entry::new(Index(index), Term(1), EntryKind::Batch, data)]).unwrap();
        log.sync_now().unwrap();
    }
    disk.crash(UnsyncedPolicy::Drop);
    let last = disk.list("topic-0").unwrap().into_iter().rfind(|name| name.ends_with(".log")).unwrap();
    for byte in 0..disk.file_length("topic-0", &last).unwrap() {
        assert!(disk.flip_bit("topic-0", &last, byte, 3));
        let opened = PartitionLog::open(Arc::new(disk.clone()), "topic-0", config());
        assert!(
            matches!(opened, Err(LogError::Corrupt { .. })),
            "byte {byte}: an acknowledged entry was truncated"
        );
        assert!(disk.flip_bit("topic-0", &last, byte, 3));
    }
    let log = PartitionLog::open(Arc::new(disk.clone()), "topic-0", config()).unwrap();
    assert_eq!(log.last_index(), Index(3));
}
