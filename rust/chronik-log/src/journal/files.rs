//! The two files of the journal: the ring and its checkpoint.
//!
//! Both exist or neither does, so the loss of one is detected. While they are being created or removed, the ring has a
//! temporary name, which marks both as unused.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::format::{self, CHECKPOINT_BYTES, Checkpoint, SECTOR_BYTES, SectorEncoder};
use crate::disk::{Disk, DiskError, DiskFile, TEMPORARY_SUFFIX};
use crate::error::LogError;
use crate::limits::{DIRECT_IO_ALIGNMENT_BYTES, JOURNAL_IO_BYTES_MAX};

const DIR: &str = "node";
const RING: &str = "journal";
const UNUSED_RING: &str = "journal.tmp";
const CHECKPOINT: &str = "journal-checkpoint";
/// The positions of the two copies of the checkpoint. Either one is sufficient.
const CHECKPOINT_COPIES: [u64; 2] = [0, 4096];

/// The ring, open for writing.
pub(super) struct RingFile {
    file: Arc<dyn DiskFile>,
    sectors: u64,
    buffer: Vec<u8>,
}

impl RingFile {
    /// Durably writes `payload` as the given sectors.
    pub(super) fn write(&mut self, sectors: Range<u64>, payload: &[Bytes]) -> Result<(), DiskError> {
        let mut encoder = SectorEncoder::new(payload);
        let aligned = self.buffer.as_ptr().align_offset(DIRECT_IO_ALIGNMENT_BYTES);
        let total_bytes = (sectors.end - sectors.start) as usize * SECTOR_BYTES;
        for extent in extents(sectors.clone(), self.sectors) {
            let buffer = &mut self.buffer[aligned..][..extent.bytes];
            for (number, sector) in (extent.first_sector..).zip(buffer.chunks_mut(SECTOR_BYTES)) {
                encoder.encode(number, sector);
            }
            // The first lap creates the file.
            if extent.bytes == total_bytes && sectors.start > 0 {
                return self.file.write_durably_at(extent.position, buffer);
            }
            self.file.write_uncached_at(extent.position, buffer)?;
        }
        self.file.sync()
    }
}

/// The checkpoint, open for writing.
pub(super) struct CheckpointFile(Arc<dyn DiskFile>);

impl CheckpointFile {
    /// Durably overwrites the checkpoint.
    pub(super) fn write(&self, checkpoint: Checkpoint) -> Result<(), DiskError> {
        let bytes = checkpoint.encode();
        CHECKPOINT_COPIES.iter().try_for_each(|position| self.0.write_at(*position, &bytes))?;
        self.0.sync()
    }
}

/// Adjacent sectors that one request reads or writes.
struct Extent {
    first_sector: u64,
    position: u64,
    bytes: usize,
}

fn extents(mut sectors: Range<u64>, ring_sectors: u64) -> impl Iterator<Item = Extent> {
    std::iter::from_fn(move || {
        let (first_sector, slot) = (sectors.start, sectors.start % ring_sectors);
        let count = (sectors.end - first_sector).min(ring_sectors - slot);
        let bytes = (count as usize * SECTOR_BYTES).min(JOURNAL_IO_BYTES_MAX);
        sectors.start += (bytes / SECTOR_BYTES) as u64;
        (bytes > 0).then_some(Extent { first_sector, position: slot * SECTOR_BYTES as u64, bytes })
    })
}

/// Durably creates both files. The ring is filled with a first lap of empty sectors, so that a commit allocates no
/// space and changes no file metadata.
pub(super) fn create(disk: &dyn Disk, start: Checkpoint) -> Result<(RingFile, CheckpointFile), DiskError> {
    remove(disk)?;
    let sectors = start.ring_sectors;
    let buffer =
        vec![0; JOURNAL_IO_BYTES_MAX.min(sectors as usize * SECTOR_BYTES) + DIRECT_IO_ALIGNMENT_BYTES];
    let mut ring = RingFile { file: disk.create(DIR, UNUSED_RING)?, sectors, buffer };
    ring.write(start.first_sector - sectors..start.first_sector, &[])?;
    disk.sync_dir(DIR)?;
    let checkpoint = CheckpointFile(disk.create(DIR, CHECKPOINT)?);
    checkpoint.write(start)?;
    disk.sync_dir(DIR)?;
    disk.rename(DIR, UNUSED_RING, RING)?;
    disk.sync_dir(DIR)?;
    // A handle reopens its file by name after an eviction.
    ring.file = disk.open(DIR, RING)?;
    Ok((ring, checkpoint))
}

/// Durably removes the journal, or what an interrupted creation or removal has left of it.
pub(super) fn remove(disk: &dyn Disk) -> Result<(), DiskError> {
    let [has_ring, has_checkpoint, has_unused_ring] = find(disk)?;
    if has_ring {
        disk.rename(DIR, RING, UNUSED_RING)?;
    }
    for (name, exists) in [(CHECKPOINT, has_checkpoint), (UNUSED_RING, has_ring || has_unused_ring)] {
        if exists {
            disk.sync_dir(DIR)?;
            disk.remove(DIR, name)?;
        }
    }
    // A crash can also leave the partial copy of a file that had another hard link.
    let is_leftover = |name: &&String| name.starts_with(RING) && name.ends_with(TEMPORARY_SUFFIX);
    disk.list(DIR)?.iter().filter(is_leftover).try_for_each(|name| disk.remove(DIR, name))
}

/// Whether the disk has a journal that a replay would read.
pub(super) fn exists(disk: &dyn Disk) -> Result<bool, DiskError> {
    find(disk).map(|[has_ring, ..]| has_ring)
}

fn find(disk: &dyn Disk) -> Result<[bool; 3], DiskError> {
    let names = disk.list(DIR)?;
    Ok([RING, CHECKPOINT, UNUSED_RING].map(|expected| names.iter().any(|name| name == expected)))
}

/// Appends the payload of all sectors since the checkpoint to `stream`. After an error, it holds the intact part.
pub(super) fn read_payload(disk: &dyn Disk, stream: &mut Vec<u8>) -> Result<(), LogError> {
    match find(disk)? {
        [true, true, _] => {}
        [true, false, _] => return Err(corrupt(CHECKPOINT, "is missing")),
        [false, true, false] => return Err(corrupt(RING, "is missing")),
        [false, ..] => return Ok(()),
    }
    let Checkpoint { ring_sectors, first_sector } = read_checkpoint(&*disk.open(DIR, CHECKPOINT)?)?;
    let ring = disk.open(DIR, RING)?;
    let expected_bytes = ring_sectors * SECTOR_BYTES as u64;
    if ring.len() != expected_bytes {
        return Err(corrupt(RING, &format!("has {} bytes instead of {expected_bytes}", ring.len())));
    }
    for extent in extents(first_sector..first_sector + ring_sectors, ring_sectors) {
        let bytes = read(&*ring, RING, extent.position, extent.bytes)?;
        for (expected, sector) in (extent.first_sector..).zip(bytes.chunks(SECTOR_BYTES)) {
            let corrected =
                format::decode_sector(sector).map_or_else(|| format::correct_one_bit(sector), |_| None);
            match format::decode_sector(corrected.as_deref().unwrap_or(sector)) {
                Some((number, payload)) if number == expected => stream.extend_from_slice(payload),
                Some((number, _)) if number == expected - ring_sectors => return Ok(()),
                _ => {
                    let position = expected % ring_sectors * SECTOR_BYTES as u64;
                    return Err(corrupt(RING, &format!("is corrupt at byte {position}")));
                }
            }
        }
    }
    Ok(())
}

/// Returns the first intact copy. If the copies differ, their write was interrupted, and both are still usable.
fn read_checkpoint(file: &dyn DiskFile) -> Result<Checkpoint, LogError> {
    let read_copy = |position| {
        let bytes = read(file, CHECKPOINT, position, CHECKPOINT_BYTES)?;
        Checkpoint::decode(&bytes).ok_or_else(|| corrupt(CHECKPOINT, "is corrupt"))
    };
    let [first, second] = CHECKPOINT_COPIES;
    read_copy(first).or_else(|_| read_copy(second))
}

fn read(file: &dyn DiskFile, name: &str, position: u64, bytes: usize) -> Result<Bytes, LogError> {
    file.read_at(position, bytes, bytes).map_err(|error| match error {
        DiskError::PastEnd { .. } => corrupt(name, "is truncated"),
        error if error.is_unreadable() => corrupt(name, &format!("is unreadable ({error})")),
        error => error.into(),
    })
}

pub(super) fn invalid_record() -> LogError {
    corrupt(RING, "has an invalid record")
}

fn corrupt(name: &str, problem: &str) -> LogError {
    LogError::CorruptJournal { problem: format!("{DIR}/{name} {problem}") }
}
