//! Crash recovery: writes the journal's records to their segments.

use std::collections::BTreeMap;

use bytes::Bytes;
use chronik_wire::codec::Reader;

use super::files;
use super::format::{self, Record};
use crate::disk::{Disk, DiskError, DiskFile, LinkState};
use crate::error::LogError;
use crate::limits::SEGMENT_BYTES_MAX;
use crate::segment;

/// How far a replay trusts the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplayMode {
    /// A corrupt journal is an error, because any log may lack acknowledged entries.
    Strict,
    /// Uses the records before the first corruption, and only to fill in bytes that a segment lacks. This suits a copy
    /// of a running node, whose journal and segments are from different moments.
    Salvage,
}

/// The positions and bytes of the appends to one segment, oldest first.
type Appends = Vec<(u64, Bytes)>;

/// The appends that were not revoked, by directory and file name.
type Records = BTreeMap<String, BTreeMap<String, Appends>>;

/// How a segment differs from a record.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Difference {
    None,
    /// Some of the bytes are missing or zero, as after a power failure.
    Unwritten,
    Conflict,
}

/// Makes the journal's records durable in their segments, and removes the journal. Returns the number of appends that
/// the segments lacked. It must run before any log is opened, and can be repeated after an interruption.
///
/// # Errors
/// The disk fails, or [`LogError::CorruptJournal`], in which case nothing was changed.
pub fn replay(disk: &dyn Disk, mode: ReplayMode) -> Result<usize, LogError> {
    let mut restored = 0;
    for_each_segment(disk, mode, |segment, appends| {
        for (position, data) in appends {
            let difference = compare(segment, position, &data)?;
            let must_write = match difference {
                // After a failed sync, the page cache can hold bytes that no later sync would write. A segment that
                // is linked into a backup is exempt, because a write would copy all of it.
                Difference::None => segment.hard_link_state() == LinkState::Exclusive,
                Difference::Unwritten => true,
                Difference::Conflict => mode == ReplayMode::Strict,
            };
            if must_write {
                segment.write_at(position, &data)?;
                restored += usize::from(difference != Difference::None);
            }
        }
        segment.sync()
    })?;
    files::remove(disk)?;
    Ok(restored)
}

/// Whether segments lack bytes that the journal has, which happens only after a machine crash. It changes nothing.
///
/// # Errors
/// The disk fails.
pub fn is_replay_needed(disk: &dyn Disk) -> Result<bool, LogError> {
    let finds_unwritten_bytes = || {
        let mut found = false;
        for_each_segment(disk, ReplayMode::Salvage, |segment, appends| {
            for (position, data) in appends {
                found |= compare(segment, position, &data)? == Difference::Unwritten;
            }
            Ok(())
        })?;
        Ok(found)
    };
    // A running node can truncate a segment or remove the journal during the first attempt.
    match finds_unwritten_bytes() {
        Ok(false) => Ok(false),
        Ok(true) | Err(_) => finds_unwritten_bytes(),
    }
}

/// Calls `visit` for each segment that has records. A missing segment is skipped: either it was removed on purpose,
/// or the recovery of its log reports it.
fn for_each_segment(
    disk: &dyn Disk,
    mode: ReplayMode,
    mut visit: impl FnMut(&dyn DiskFile, Appends) -> Result<(), DiskError>,
) -> Result<(), LogError> {
    let mut records = read_records(disk, mode)?;
    if records.is_empty() {
        return Ok(());
    }
    // Names come from the listings, so a record cannot refer to a file outside the data directory.
    for dir in disk.list_dirs()? {
        let Some(mut by_name) = records.remove(&dir) else { continue };
        for name in disk.list(&dir)? {
            if let Some(appends) = by_name.remove(&name) {
                visit(&*disk.open(&dir, &name)?, appends)?;
            }
        }
    }
    Ok(())
}

fn read_records(disk: &dyn Disk, mode: ReplayMode) -> Result<Records, LogError> {
    let (mut stream, mut records) = (Vec::new(), Records::new());
    let read = files::read_payload(disk, &mut stream);
    match read.and(decode_records(stream.into(), &mut records)) {
        Err(LogError::CorruptJournal { .. }) if mode == ReplayMode::Salvage => Ok(records),
        result => result.map(|()| records),
    }
}

fn decode_records(stream: Bytes, records: &mut Records) -> Result<(), LogError> {
    let mut stream = Reader::new(stream);
    // An incomplete last record is part of a commit that did not finish, so it was not acknowledged.
    while let Ok(record) = format::decode_record(&mut stream) {
        match record {
            Record::Append { path, position, data } => {
                let (dir, name) = path
                    .split_once('/')
                    .filter(|(_, name)| {
                        segment::parse_file_name(name).is_some() && position <= SEGMENT_BYTES_MAX
                    })
                    .ok_or_else(files::invalid_record)?;
                records.entry(dir.into()).or_default().entry(name.into()).or_default().push((position, data));
            }
            Record::Revoke { dir } => drop(records.remove(&dir)),
            Record::Unknown => return Err(files::invalid_record()),
        }
    }
    Ok(())
}

fn compare(segment: &dyn DiskFile, position: u64, data: &[u8]) -> Result<Difference, DiskError> {
    let Some(available) = segment.len().checked_sub(position) else { return Ok(Difference::Conflict) };
    let length = available.min(data.len() as u64) as usize;
    let stored = if length == 0 { Bytes::new() } else { segment.read_at(position, length, length)? };
    Ok(if stored == data {
        Difference::None
    } else if stored.iter().zip(data).all(|(stored, expected)| stored == expected || *stored == 0) {
        Difference::Unwritten
    } else {
        Difference::Conflict
    })
}
