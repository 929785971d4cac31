//! The state file of a partition: Raft hard state, log start offset, first index, last synced index and
//! generation.
//!
//! The file has two slots, 512 bytes apart so that each is in its own sector. The slot with the higher
//! sequence number is current. Writes never go to the slot that was most recently passed to a sync, so an
//! unsynced write cannot destroy that state.
//!
//! A slot that is not all zeros and fails its CRC is corrected if one bit is wrong. Otherwise it is reported as
//! corruption, because falling back to the other slot could forget a vote. The CRC also covers the slot number, which detects misdirected reads and
//! writes.
//!
//! A slot of zeros counts as never written. Recovery rejects a file with two such slots if the log has synced
//! entries, but it cannot notice a disk that zeroes only the sector of the newer slot.
//!
//! The [last-segment record](crate::last_segment) follows the slots.

use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::crc::crc32c;
use chronik_wire::types::Offset;

use crate::checksummed::BitErrors;
use crate::disk::{Disk, DiskError, DiskFile, TEMPORARY_SUFFIX};
use crate::error::LogError;
use crate::last_segment::{LastSegment, RECORD_END};
use crate::{Index, Term};

/// Raft's hard state. The default is the state of a member that has never voted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HardState {
    /// Current term.
    pub term: Term,
    /// The Raft id voted for in that term, or zero if there is no vote.
    pub vote: u64,
    /// Last index known to be committed.
    pub commit: Index,
}

/// Name of the state file in a partition's directory.
pub const STATE_FILE: &str = "state";

const SLOT_BYTES: usize = 72;
/// Position of the first byte of a slot that its CRC covers.
const FIELDS_START: usize = 8;
const SLOT_STRIDE_BYTES: u64 = 512;
const SLOTS: usize = 2;
const MAGIC: [u8; 4] = *b"CHST";

/// The contents of one slot of the state file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogState {
    pub(crate) hard: HardState,
    /// The log start offset. The oldest segment may still contain earlier records.
    pub(crate) log_start: Offset,
    /// The index of the first entry. Segments before it are leftovers.
    pub(crate) first_index: Index,
    /// A lower bound for the last synced index.
    pub(crate) synced_through: Index,
    /// Part of every segment's file name. It is incremented when a snapshot replaces the whole log.
    pub(crate) generation: u64,
}

impl Default for LogState {
    fn default() -> Self {
        LogState {
            hard: HardState::default(),
            log_start: Offset::ZERO,
            first_index: Index(1),
            synced_through: Index::ZERO,
            generation: 0,
        }
    }
}

impl LogState {
    /// Whether the segment with this generation and first index belongs to the log.
    pub(crate) fn has_segment(&self, generation: u64, first_index: Index) -> bool {
        generation == self.generation && first_index >= self.first_index
    }

    /// Returns the content of a state file that has only this state.
    pub(crate) fn to_file(self) -> Bytes {
        Bytes::copy_from_slice(&self.encode(0, 1))
    }

    fn encode(&self, slot: usize, sequence: u64) -> [u8; SLOT_BYTES] {
        let fields = [
            sequence,
            self.hard.term.0,
            self.hard.vote,
            self.hard.commit.0,
            self.log_start.0.unsigned_abs(),
            self.first_index.0,
            self.synced_through.0,
            self.generation,
        ];
        let mut out = [0; SLOT_BYTES];
        out[..4].copy_from_slice(&MAGIC);
        for (field, target) in fields.iter().zip(out[FIELDS_START..].as_chunks_mut().0) {
            *target = field.to_be_bytes();
        }
        let crc = slot_crc(slot, &out[FIELDS_START..]);
        out[4..8].copy_from_slice(&crc.to_be_bytes());
        out
    }

    /// Decodes a slot into its sequence number and state. Returns `None` if the slot was never written.
    fn decode(slot_number: usize, slot: &[u8]) -> Result<Option<(u64, LogState)>, &'static str> {
        if slot.iter().all(|byte| *byte == 0) {
            return Ok(None);
        }
        if slot.len() != SLOT_BYTES || slot[..4] != MAGIC {
            return Err("state slot has an invalid magic number");
        }
        if slot[4..8] != slot_crc(slot_number, &slot[FIELDS_START..]).to_be_bytes() {
            return Err("state slot has a CRC mismatch");
        }
        let mut fields = [0_u64; 8];
        for (field, source) in fields.iter_mut().zip(slot[FIELDS_START..].as_chunks().0) {
            *field = u64::from_be_bytes(*source);
        }
        let [sequence, term, vote, commit, log_start, first_index, synced_through, generation] = fields;
        let state = LogState {
            hard: HardState { term: Term(term), vote, commit: Index(commit) },
            log_start: Offset(
                i64::try_from(log_start).map_err(|_| "state slot has a negative log start offset")?,
            ),
            first_index: Index(first_index),
            synced_through: Index(synced_through),
            generation,
        };
        Ok(Some((sequence, state)))
    }
}

/// The state file, which does not exist on disk until the first write.
#[derive(Debug, Default)]
pub(crate) struct StateFile {
    file: Option<Arc<dyn DiskFile>>,
    sequence: u64,
    /// The slot with the newest state.
    newest: usize,
    /// Whether the newest slot may be durable or is being synced, so that the next write must use the other
    /// slot.
    is_newest_protected: bool,
}

impl StateFile {
    /// Opens the file and reads the newest state. Returns the default state if the file does not exist or has
    /// no written slot.
    pub(crate) fn open(disk: &dyn Disk, dir: &str, exists: bool) -> Result<(StateFile, LogState), LogError> {
        if !exists {
            return Ok((StateFile::default(), LogState::default()));
        }
        let file = disk.open(dir, STATE_FILE)?;
        let end = count_complete_slots(&*file).checked_sub(1).map_or(0, slot_end);
        if file.len() > end && file.len() < RECORD_END {
            // The first write of a slot extends the file, so a partial slot was never synced. Remove it, or
            // it would look corrupt once the file grows past it.
            file.truncate(end)?;
        }
        let newest = read_newest_slot(&*file, dir, BitErrors::Correct)?;
        let (sequence, state, newest) = newest.unwrap_or_default();
        Ok((StateFile { file: Some(file), sequence, newest, is_newest_protected: true }, state))
    }

    pub(crate) fn exists(&self) -> bool {
        self.file.is_some()
    }

    /// Whether no slot has been written, or all of them read as zeros.
    pub(crate) fn is_blank(&self) -> bool {
        self.sequence == 0
    }

    pub(crate) fn sequence(&self) -> u64 {
        self.sequence
    }

    pub(crate) fn file(&self) -> Option<&Arc<dyn DiskFile>> {
        self.file.as_ref()
    }

    /// Creates the file. The directory must exist.
    pub(crate) fn create(&mut self, disk: &dyn Disk, dir: &str) -> Result<(), DiskError> {
        self.file = Some(disk.create(dir, STATE_FILE)?);
        Ok(())
    }

    /// Writes a state without syncing it.
    pub(crate) fn write(&mut self, state: &LogState) -> Result<(), DiskError> {
        self.write_slot(state, |file, position, slot| file.write_at(position, slot).map(|()| true))
    }

    /// Like [`write`](Self::write), for a change that is safe to lose. The write is skipped while the file
    /// has another hard link.
    pub(crate) fn write_best_effort(&mut self, state: &LogState) -> Result<(), DiskError> {
        self.write_slot(state, |file, position, slot| file.write_best_effort_at(position, slot))
    }

    fn write_slot(
        &mut self,
        state: &LogState,
        write: fn(&dyn DiskFile, u64, &[u8]) -> Result<bool, DiskError>,
    ) -> Result<(), DiskError> {
        let Some(file) = &self.file else { return Ok(()) };
        let slot = if self.is_newest_protected { (self.newest + 1) % SLOTS } else { self.newest };
        if write(&**file, slot_position(slot), &state.encode(slot, self.sequence + 1))? {
            self.sequence += 1;
            self.newest = slot;
            self.is_newest_protected = false;
        }
        Ok(())
    }

    /// Returns the file for syncing, and protects the newest slot from the next write.
    pub(crate) fn prepare_sync(&mut self) -> Option<Arc<dyn DiskFile>> {
        self.is_newest_protected = true;
        self.file.clone()
    }
}

/// Reads the newest state without modifying the file. Returns `None` if the file does not exist or has no
/// written slot.
pub(crate) fn read(disk: &dyn Disk, dir: &str) -> Result<Option<LogState>, LogError> {
    read_with(disk, dir, BitErrors::Correct)
}

pub(crate) fn read_with(disk: &dyn Disk, dir: &str, errors: BitErrors) -> Result<Option<LogState>, LogError> {
    let file = match disk.open(dir, STATE_FILE) {
        Err(DiskError::NotFound { .. }) => return Ok(None),
        opened => opened?,
    };
    Ok(read_newest_slot(&*file, dir, errors)?.map(|(_, state, _)| state))
}

/// Verifies both slots and the last-segment record, and that the file has the write with the number
/// `sequence` or a later one. Unlike recovery, this also notices a newer slot that reads as zeros.
pub(crate) fn verify(disk: &dyn Disk, dir: &str, sequence: u64) -> Result<(), LogError> {
    let (file, path) = (disk.open(dir, STATE_FILE)?, format!("{dir}/{STATE_FILE}"));
    if read_newest_slot(&*file, dir, BitErrors::Report)?.map_or(0, |(newest, ..)| newest) < sequence {
        return Err(LogError::corrupt(path, 0, "the newest state is missing"));
    }
    LastSegment::read(Some(&*file), &path, BitErrors::Report).map(drop)
}

/// Whether the closed log in `dir` has synced entries but no record of its last segment. Release 0.1 removes
/// that record when it opens a log, and this release writes it again with the log's next sync.
///
/// # Errors
/// The disk fails, or the state file is corrupt.
pub fn lacks_last_segment_record(disk: &dyn Disk, dir: &str) -> Result<bool, LogError> {
    let has_synced_entries = read(disk, dir)?.is_some_and(|state| state.synced_through >= state.first_index);
    Ok(has_synced_entries && disk.open(dir, STATE_FILE)?.len() < RECORD_END)
}

/// Atomically and durably replaces the state file of a closed log with one that holds only `state`.
pub(crate) fn replace(disk: &dyn Disk, dir: &str, state: &LogState) -> Result<(), DiskError> {
    let temporary = format!("{STATE_FILE}{TEMPORARY_SUFFIX}");
    let file = disk.create_or_replace(dir, &temporary)?;
    file.write_at(slot_position(0), &state.encode(0, 1))?;
    file.sync()?;
    disk.rename(dir, &temporary, STATE_FILE)?;
    disk.sync_dir(dir)
}

/// Returns the sequence number, state and slot number of the most recent write.
fn read_newest_slot(
    file: &dyn DiskFile,
    dir: &str,
    errors: BitErrors,
) -> Result<Option<(u64, LogState, usize)>, LogError> {
    let mut newest: Option<(u64, LogState, usize)> = None;
    let slots = count_complete_slots(file);
    if slots == 0 {
        return Ok(None);
    }
    // Use one read. A misdirected read of only the newer slot could return zeros, and the older slot would be used.
    let length = file.len().min(RECORD_END) as usize;
    let bytes = file.read_at(0, length, length)?;
    for slot in 0..slots {
        let position = slot_position(slot);
        let decoded = errors
            .decode(&bytes[position as usize..][..SLOT_BYTES], |bytes| LogState::decode(slot, bytes))
            .map_err(|reason| LogError::corrupt(format!("{dir}/{STATE_FILE}"), position, reason))?;
        if let Some((sequence, state)) = decoded
            && newest.is_none_or(|(known, ..)| known < sequence)
        {
            newest = Some((sequence, state, slot));
        }
    }
    Ok(newest)
}

fn count_complete_slots(file: &dyn DiskFile) -> usize {
    (0..SLOTS).take_while(|slot| slot_end(*slot) <= file.len()).count()
}

/// Returns the CRC32C of a slot's number and its fields.
fn slot_crc(slot: usize, fields: &[u8]) -> u32 {
    let mut covered = [0; 8 + SLOT_BYTES - FIELDS_START];
    let (number, rest) = covered.split_at_mut(8);
    number.copy_from_slice(&(slot as u64).to_be_bytes());
    rest.copy_from_slice(fields);
    crc32c(&covered)
}

fn slot_position(slot: usize) -> u64 {
    slot as u64 * SLOT_STRIDE_BYTES
}

fn slot_end(slot: usize) -> u64 {
    slot_position(slot) + SLOT_BYTES as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::{MemDisk, UnsyncedPolicy};

    fn state_with_term(term: u64) -> LogState {
        LogState { hard: HardState { term: Term(term), vote: 2, commit: Index(term) }, ..LogState::default() }
    }

    fn create_state_file(disk: &MemDisk) -> StateFile {
        disk.create_dir("p").unwrap();
        let mut file = StateFile::default();
        file.create(disk, "p").unwrap();
        disk.sync_dir("p").unwrap();
        file
    }

    fn reopen(disk: &MemDisk) -> Result<LogState, LogError> {
        StateFile::open(disk, "p", true).map(|(_, state)| state)
    }

    #[test]
    fn the_newest_completed_state_is_read_back() {
        let disk = MemDisk::new();
        let mut file = create_state_file(&disk);
        assert_eq!(reopen(&disk).unwrap(), LogState::default());
        for term in 1..10 {
            file.write(&state_with_term(term)).unwrap();
            assert_eq!(reopen(&disk).unwrap(), state_with_term(term));
            if term % 3 == 0 {
                file.prepare_sync().unwrap().sync().unwrap();
            }
        }
    }

    #[test]
    fn slot_format_is_stable() {
        let slot = state_with_term(3).encode(1, 9);
        assert_eq!(slot[..8], *b"CHST\xca\x0c\x84W", "the on-disk format must not change");
        assert_eq!(LogState::decode(1, &slot), Ok(Some((9, state_with_term(3)))));
    }

    #[test]
    fn power_failure_never_loses_the_synced_state() {
        for seed in 0..100 {
            let disk = MemDisk::new();
            let mut file = create_state_file(&disk);
            for term in 1..=seed % 7 + 1 {
                file.write(&state_with_term(term)).unwrap();
                file.prepare_sync().unwrap().sync().unwrap();
            }
            for term in 50..50 + seed % 5 {
                file.write(&state_with_term(term)).unwrap();
            }
            disk.crash(UnsyncedPolicy::Torn { seed });
            let term = reopen(&disk).unwrap().hard.term.0;
            assert!(term >= 50 || term == seed % 7 + 1, "seed {seed} read term {term}");
        }
    }

    #[test]
    fn slot_copied_to_the_other_position_is_corruption() {
        let disk = MemDisk::new();
        let mut file = create_state_file(&disk);
        for term in 1..3 {
            file.write(&state_with_term(term)).unwrap();
            file.prepare_sync().unwrap().sync().unwrap();
        }
        let older = disk.open("p", STATE_FILE).unwrap().read_at(0, SLOT_BYTES, SLOT_BYTES).unwrap();
        disk.open("p", STATE_FILE).unwrap().write_at(SLOT_STRIDE_BYTES, &older).unwrap();
        assert!(matches!(reopen(&disk), Err(LogError::Corrupt { .. })), "a vote must not be forgotten");
    }

    #[test]
    fn two_flipped_bits_are_an_error_without_fallback_to_the_older_slot() {
        let disk = MemDisk::new();
        let mut file = create_state_file(&disk);
        for term in 1..3 {
            file.write(&state_with_term(term)).unwrap();
            file.prepare_sync().unwrap().sync().unwrap();
        }
        for byte in 0..SLOT_BYTES as u64 {
            let flip =
                || assert!((3..5).all(|bit| disk.flip_bit("p", STATE_FILE, SLOT_STRIDE_BYTES + byte, bit)));
            flip();
            assert!(matches!(reopen(&disk), Err(LogError::Corrupt { .. })), "byte {byte}");
            flip();
        }
        assert_eq!(reopen(&disk).unwrap(), state_with_term(2));
    }

    #[test]
    fn misdirected_read_never_returns_the_older_slot() {
        let (disk, mut file) = (MemDisk::new(), StateFile::default());
        disk.create_dir("p").unwrap();
        file.create(&disk, "p").unwrap();
        for vote in 1..20 {
            let state = LogState { hard: HardState { vote, ..HardState::default() }, ..LogState::default() };
            file.write(&state).unwrap();
            file.prepare_sync();
            let (fault, scope) = (crate::DiskFault::MisdirectedRead, crate::FileScope::everywhere());
            disk.inject_fault(crate::FaultPlan { fault, scope, skip: 0, times: 1 });
            assert!(read(&disk, "p").ok().is_none_or(|found| found == Some(state)));
        }
    }
}
