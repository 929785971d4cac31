//! Crash recovery: writes the journal's records to their segments and state files.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::codec::Reader;

use super::files;
use super::format::{self, Record};
use crate::disk::{Disk, DiskError, DiskFile, LinkState};
use crate::error::LogError;
use crate::limits::{JOURNAL_APPEND_BYTES_MAX, REPLAY_SYNC_FILES_MAX, SEGMENT_BYTES_MAX};
use crate::state::{STATE_FILE, StateFile};
use crate::{Term, segment, unclean_stop};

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

/// The term and the vote, by directory.
type Votes = BTreeMap<String, (Term, u64)>;

/// The records that were not revoked.
#[derive(Default)]
struct Records {
    /// By directory and file name.
    appends: BTreeMap<String, BTreeMap<String, Appends>>,
    votes: Votes,
}

/// How a segment differs from a record.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Difference {
    None,
    /// Some of the bytes are missing or zero, as after a power failure.
    Unwritten,
    Conflict,
}

/// Makes the journal's records durable in their segments, and removes the journal. Returns the number of appends that
/// the segments lacked. It must run before any log is opened, and can be repeated after an interruption.
///
/// # Errors
/// The disk fails, or [`LogError::CorruptJournal`], in which case the journal is kept.
pub fn replay(disk: &dyn Disk, mode: ReplayMode) -> Result<usize, LogError> {
    let (mut restored, mut written) = (0, Vec::new());
    let mut sync_later = |file| {
        written.push(file);
        if written.len() < REPLAY_SYNC_FILES_MAX {
            Ok(())
        } else {
            disk.sync_files(&std::mem::take(&mut written))
        }
    };
    let votes = for_each_segment(disk, mode, |dir, name, appends| {
        match restore_segment(disk, dir, name, appends, mode) {
            Ok((segment, count)) => {
                restored += count;
                sync_later(segment)
            }
            // The recovery of the log decides what remains of such a segment.
            Err(error) if mode == ReplayMode::Salvage && error.is_unreadable() => Ok(()),
            Err(error) => Err(error),
        }
    })?;
    for (dir, vote) in votes {
        let cause = match restore_vote(disk, &dir, vote) {
            Ok(file) => {
                file.map(&mut sync_later).transpose()?;
                continue;
            }
            Err(error @ LogError::Corrupt { .. }) => error.to_string(),
            Err(LogError::Disk(error)) if error.is_unreadable() => error.to_string(),
            Err(error) => return Err(error),
        };
        // The fault may be transient, in which case the log would open without its vote.
        if mode == ReplayMode::Strict {
            return Err(LogError::CorruptJournal {
                problem: format!("node/journal has a vote that cannot be stored ({cause})"),
            });
        }
    }
    disk.sync_files(&written)?;
    if mode == ReplayMode::Salvage {
        // The data of the unreadable records may be only in the page cache, although their logs regard it as durable.
        unclean_stop::sync_logs(disk, DiskError::is_unreadable)?;
    }
    using_reserve(disk, || files::remove(disk))?;
    Ok(restored)
}

/// Writes a vote to the state file of `dir`, unless that has a later one. Returns the file, which is not synced yet.
fn restore_vote(
    disk: &dyn Disk,
    dir: &str,
    (term, vote): (Term, u64),
) -> Result<Option<Arc<dyn DiskFile>>, LogError> {
    let (mut file, mut state) =
        StateFile::open(disk, dir, disk.list(dir)?.iter().any(|name| name == STATE_FILE))?;
    // Either the log was removed and is being created again, or its recovery reports the loss.
    if file.file().is_none_or(|file| file.is_empty()) {
        return Ok(None);
    }
    if file.is_blank() {
        return Err(LogError::corrupt(format!("{dir}/{STATE_FILE}"), 0, "the state reads as zeros"));
    }
    if (term, vote != 0) > (state.hard.term, state.hard.vote != 0) && !is_injected(Mutant::VoteNotReplayed) {
        (state.hard.term, state.hard.vote) = (term, vote);
    }
    // An unchanged state is written too, because a failed sync may have left it only in the page cache.
    using_reserve(disk, || file.write(&state))?;
    Ok(file.prepare_sync())
}

/// Returns the segment, which is not synced yet, and the number of appends that it lacked.
fn restore_segment(
    disk: &dyn Disk,
    dir: &str,
    name: &str,
    appends: Appends,
    mode: ReplayMode,
) -> Result<(Arc<dyn DiskFile>, usize), DiskError> {
    let segment = disk.open(dir, name)?;
    // After a failed sync, the page cache can hold bytes that no later sync would write, so equal bytes are written
    // too. That would copy all of a segment that is linked into a backup, so the device is read instead.
    let uncached = disk.uncached_view().filter(|_| segment.hard_link_state() == LinkState::Shared);
    let on_device = uncached.map(|view| view.open(dir, name)).transpose()?;
    let mut restored = 0;
    for (position, data) in appends {
        let difference = compare(&*segment, position, &data)?;
        let must_write = match (difference, &on_device) {
            (Difference::None, Some(file)) => compare(&**file, position, &data)? != Difference::None,
            (Difference::None | Difference::Unwritten, _) => true,
            (Difference::Conflict, _) => mode == ReplayMode::Strict,
        };
        if must_write {
            using_reserve(disk, || segment.write_at(position, &data))?;
            restored += usize::from(difference != Difference::None);
        }
    }
    Ok((segment, restored))
}

/// Repeats `write` while the disk is full and its reserve can release more space.
fn using_reserve(disk: &dyn Disk, mut write: impl FnMut() -> Result<(), DiskError>) -> Result<(), DiskError> {
    loop {
        match write() {
            Err(DiskError::Full { .. }) if disk.release_reserved(JOURNAL_APPEND_BYTES_MAX as u64) => {}
            result => return result,
        }
    }
}

/// Calls `visit` for each segment that has records. A missing segment is skipped: either it was removed on purpose,
/// or the recovery of its log reports it. Returns the votes of the directories that exist.
pub(super) fn for_each_segment(
    disk: &dyn Disk,
    mode: ReplayMode,
    mut visit: impl FnMut(&str, &str, Appends) -> Result<(), DiskError>,
) -> Result<Votes, LogError> {
    let (mut records, mut votes) = (read_records(disk, mode)?, Votes::new());
    if records.appends.is_empty() && records.votes.is_empty() {
        return Ok(votes);
    }
    // Names come from the listings, so a record cannot refer to a file outside the data directory.
    for dir in disk.list_dirs()? {
        votes.extend(records.votes.remove_entry(&dir));
        let Some(mut by_name) = records.appends.remove(&dir) else { continue };
        for name in disk.list(&dir)? {
            if let Some(appends) = by_name.remove(&name) {
                visit(&dir, &name, appends)?;
            }
        }
    }
    Ok(votes)
}

fn read_records(disk: &dyn Disk, mode: ReplayMode) -> Result<Records, LogError> {
    let (mut stream, mut records) = (Vec::new(), Records::default());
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
                records
                    .appends
                    .entry(dir.into())
                    .or_default()
                    .entry(name.into())
                    .or_default()
                    .push((position, data));
            }
            Record::Revoke { dir } => drop((records.appends.remove(&dir), records.votes.remove(&dir))),
            Record::Vote { dir, term, vote } => drop(records.votes.insert(dir, (term, vote))),
            Record::Unknown => return Err(files::invalid_record()),
        }
    }
    Ok(())
}

pub(super) fn compare(segment: &dyn DiskFile, position: u64, data: &[u8]) -> Result<Difference, DiskError> {
    let Some(available) = segment.len().checked_sub(position) else { return Ok(Difference::Conflict) };
    let length = available.min(data.len() as u64) as usize;
    if length == 0 {
        return Ok(Difference::Unwritten);
    }
    let stored = match segment.read_at(position, length, length) {
        Err(error) if error.is_unreadable() => return Ok(Difference::Conflict),
        read => read?,
    };
    Ok(if stored == data {
        Difference::None
    } else if stored.iter().zip(data).all(|(stored, expected)| stored == expected || *stored == 0) {
        Difference::Unwritten
    } else {
        Difference::Conflict
    })
}
