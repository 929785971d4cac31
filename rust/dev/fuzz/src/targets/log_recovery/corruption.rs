//! Corrupts the files of a closed log in the ways that the input selects.

use bytes::Bytes;
use chronik_log::{Disk, MemDisk};

use crate::input::Input;

/// The number of kinds of corruption that `corrupt_file` distinguishes.
pub(super) const KINDS: usize = 8;

/// An entry header in a segment starts with this magic number. A checksum follows, computed over the entry's
/// location (its segment and byte position) and the rest of the header.
const ENTRY_MAGIC: [u8; 4] = [0xC4, 0x0E, 0x1F, 0xE7];
const ENTRY_HEADER_BYTES: usize = 64;
/// The layout of the state file: two slots at a fixed stride.
const SLOTS: usize = 2;
const SLOT_BYTES: usize = 72;
const SLOT_STRIDE_BYTES: usize = 512;
const SEGMENT_HEADER_BYTES: usize = 48;

/// Records which kinds of files were corrupted, which determines the guarantees that still apply.
#[derive(Debug, Default)]
pub(super) struct Corruption {
    segment: bool,
    /// Whether a file other than a segment was corrupted. The state file and the snapshots record how much
    /// was synced and where the log starts.
    pub(super) state: bool,
    /// Whether checksums were recomputed to hide a change.
    pub(super) forged: bool,
}

impl Corruption {
    /// Whether any file was corrupted.
    pub(super) fn any(&self) -> bool {
        self.segment || self.state
    }
}

/// Corrupts a file that the input selects. It flips a bit, truncates the file, zeroes a range, inserts bytes,
/// deletes the file, swaps it with another, or overwrites bytes and recomputes the checksums.
pub(super) fn corrupt_file(input: &mut Input<'_>, disk: &MemDisk, dir: &str, corruption: &mut Corruption) {
    let kind = input.below(KINDS);
    let names = disk.list(dir).unwrap_or_default();
    let victim = input.below(names.len());
    let Some(name) = names.get(victim) else { return };
    let mut bytes = read_file(disk, dir, name);
    let at = usize::from(input.u16()) % (bytes.len() + 1);
    match kind {
        0 => {
            if let Some(byte) = bytes.get_mut(at) {
                *byte ^= 1 << input.below(8);
            }
        }
        1 => bytes.truncate(at),
        2 => {
            let end = bytes.len().min(at + usize::from(input.byte()));
            bytes[at..end].fill(0);
        }
        3 => {
            let count = input.below(80);
            bytes.splice(at..at, input.take(count).iter().copied());
        }
        4 => {
            record_corruption(corruption, name);
            // The file was just listed, so removing it cannot fail.
            let _ = disk.remove(dir, name);
            return;
        }
        5 => {
            let other = &names[(victim + 1) % names.len()];
            let other_bytes = read_file(disk, dir, other);
            record_corruption(corruption, other);
            overwrite_file(disk, dir, other, bytes);
            bytes = other_bytes;
        }
        _ => {
            for (target, byte) in bytes[at..].iter_mut().zip(input.take(1 + usize::from(kind == 7) * 7)) {
                *target = *byte;
            }
            corruption.forged = true;
            fix_checksums(name, &mut bytes);
        }
    }
    record_corruption(corruption, name);
    overwrite_file(disk, dir, name, bytes);
}

fn record_corruption(corruption: &mut Corruption, name: &str) {
    if name.ends_with(".log") { corruption.segment = true } else { corruption.state = true }
}

fn read_file(disk: &MemDisk, dir: &str, name: &str) -> Vec<u8> {
    let file = disk.open(dir, name).expect("a file that is listed can be opened");
    let length = file.len() as usize;
    file.read_at(0, length, length).expect("its bytes can be read").to_vec()
}

fn overwrite_file(disk: &MemDisk, dir: &str, name: &str, bytes: Vec<u8>) {
    let file = disk.open(dir, name).expect("a file that is listed can be opened");
    file.truncate(0).expect("the disk works");
    file.append(&[Bytes::from(bytes)]).expect("the disk works");
    file.sync().expect("the disk works");
}

/// Recomputes the checksums of a file: the segment and entry headers of a segment, a whole snapshot, or the
/// slots of the state file.
fn fix_checksums(name: &str, bytes: &mut [u8]) {
    if let Some((generation, first_index)) = parse_segment_name(name) {
        if let Some(header) = bytes.get_mut(..SEGMENT_HEADER_BYTES) {
            put_checksum(header, 8, &[]);
        }
        for at in 0..bytes.len().saturating_sub(ENTRY_HEADER_BYTES) {
            if bytes[at..].starts_with(&ENTRY_MAGIC) {
                let header = &mut bytes[at..at + ENTRY_HEADER_BYTES];
                put_checksum(header, 4, &[generation, first_index, at as u64]);
            }
        }
    } else if name.ends_with(".bin") {
        put_checksum(bytes, 8, &[]);
    } else {
        for slot in 0..SLOTS {
            let start = slot * SLOT_STRIDE_BYTES;
            if let Some(slot_bytes) = bytes.get_mut(start..start + SLOT_BYTES) {
                put_checksum(slot_bytes, 4, &[slot as u64]);
            }
        }
    }
}

/// Parses a segment's file name into the log's generation (which increases when a snapshot replaces the whole
/// log) and the segment's first index.
fn parse_segment_name(name: &str) -> Option<(u64, u64)> {
    let (generation, first_index) = name.strip_suffix(".log")?.split_once('-')?;
    Some((u64::from_str_radix(generation, 16).ok()?, first_index.parse().ok()?))
}

/// Writes at position `at` the CRC-32C of `location` followed by all bytes after the checksum field.
fn put_checksum(bytes: &mut [u8], at: usize, location: &[u64]) {
    if bytes.len() > at + 4 {
        let mut covered: Vec<u8> = location.iter().flat_map(|number| number.to_be_bytes()).collect();
        covered.extend_from_slice(&bytes[at + 4..]);
        bytes[at..at + 4].copy_from_slice(&crc32c::crc32c(&covered).to_be_bytes());
    }
}
