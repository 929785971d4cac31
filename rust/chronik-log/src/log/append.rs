//! Appending: check, describe, write with one vectored append per segment, then note.
//!
//! Nothing of the log in memory changes before the bytes are in the file, so a failed append leaves it as it
//! was.

use super::PartitionLog;
use super::truncate::truncate_from;
use crate::entry::{Entry, EntryHeader};
use crate::error::LogError;

/// Appends contiguous entries; see [`PartitionLog::append`].
pub(super) fn append(log: &mut PartitionLog, entries: &[Entry]) -> Result<(), LogError> {
    let Some(first) = entries.first() else { return Ok(()) };
    log.dir.check_writable()?;
    let last = log.last_index();
    assert!(first.index <= last.next(), "entry {} leaves a gap after {last} of {}", first.index, log.dir());
    let commit = log.hard_state().commit.max(log.first_index().prev());
    assert!(
        first.index > commit,
        "entry {} replaces committed ones of {}, up to {commit}",
        first.index,
        log.dir()
    );

    let headers = describe(log, entries)?;
    if first.index <= last {
        truncate_from(log, first.index)?;
    }
    log.ensure_created()?;
    log.segments.check_links(&mut log.dir)?;
    let end_before = log.last_index();
    let written = write(log, &headers, entries);
    if written.as_ref().is_err_and(LogError::is_passing) && log.last_index() > end_before {
        truncate_from(log, end_before.next())?;
    }
    written
}

/// Headers for entries that will follow the one before the first.
fn describe(log: &PartitionLog, entries: &[Entry]) -> Result<Vec<EntryHeader>, LogError> {
    let Some(first) = entries.first() else { return Ok(Vec::new()) };
    let mut end = log.offset_after_index(first.index.prev())?;
    let mut term = log.term(first.index.prev())?;
    let mut index = first.index;
    let synced_through = log.state.get().synced_through.min(first.index.prev());
    let mut headers = Vec::with_capacity(entries.len());
    for entry in entries {
        assert!(entry.index == index, "entry {} stands where {index} belongs in {}", entry.index, log.dir());
        assert!(entry.term >= term, "entry {index} of term {} follows term {term}", entry.term);
        // Without fsync, written counts as persisted: so damage before a later entry is never a torn tail.
        let promised = if log.config.fsync { synced_through } else { index.prev() };
        let mut header = EntryHeader::describe(entry, end, promised)
            .map_err(|reason| LogError::InvalidEntry { index, term: entry.term, reason })?;
        header.by_sync = log.config.fsync;
        end = header.next_offset();
        term = entry.term;
        index = index.next();
        headers.push(header);
    }
    Ok(headers)
}

fn write(log: &mut PartitionLog, mut headers: &[EntryHeader], mut entries: &[Entry]) -> Result<(), LogError> {
    while !headers.is_empty() {
        let fitting = log.segments.make_room(headers, &log.config);
        let (now, later) = headers.split_at(fitting);
        let (entries_now, entries_later) = entries.split_at(fitting);
        let previous_term = log.terms.term_at(log.last_index());
        log.segments.append(now, entries_now, previous_term, &mut log.dir, &log.config)?;
        for (header, entry) in now.iter().zip(entries_now) {
            log.terms.note(header.term, header.index, header.base_offset);
            let entry = Entry { base_offset: header.base_offset, ..entry.clone() };
            log.tail.push(entry, log.config.tail_bytes);
        }
        (headers, entries) = (later, entries_later);
    }
    Ok(())
}
