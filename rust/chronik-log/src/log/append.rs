//! The append path: validates the entries, builds their headers, writes them with one vectored write per
//! segment, and then updates the in-memory state.
//!
//! Entries are added to the in-memory state only after the file has accepted their bytes, so a failed write
//! never exposes them.

use super::PartitionLog;
use crate::entry::{Entry, EntryHeader};
use crate::error::LogError;

impl PartitionLog {
    /// Appends contiguous entries. If they overlap the end of the log, the conflicting suffix is truncated
    /// first, as Raft requires.
    ///
    /// The payload of each batch entry must be one record batch whose base offset equals the log end offset
    /// before that entry.
    ///
    /// # Errors
    /// After [`LogError::InvalidEntry`], the log is unchanged. After a [transient](LogError::is_transient)
    /// error, such as a full disk, nothing was appended, but the conflicting suffix may be gone. Any other
    /// write error poisons the log.
    ///
    /// # Panics
    /// If the entries leave a gap, are not contiguous, have decreasing terms, or replace committed entries.
    pub fn append(&mut self, entries: &[Entry]) -> Result<(), LogError> {
        let Some(first) = entries.first() else { return Ok(()) };
        self.dir.check_writable()?;
        let last = self.last_index();
        assert!(
            first.index <= last.next(),
            "entry {} leaves a gap after {last} of {}",
            first.index,
            self.dir_name()
        );
        let commit = self.hard_state().commit.max(self.first_index().prev());
        assert!(
            first.index > commit,
            "entry {} replaces committed ones of {}, up to {commit}",
            first.index,
            self.dir_name()
        );

        let headers = self.build_headers(entries)?;
        if first.index <= last {
            self.truncate_from(first.index)?;
        }
        self.ensure_created()?;
        self.segments.handle_linked_or_deleted_file(&mut self.dir)?;
        let end_before = self.last_index();
        let written = self.write_entries(&headers, entries);
        if written.as_ref().is_err_and(LogError::is_transient) && self.last_index() > end_before {
            self.truncate_from(end_before.next())?;
        }
        written.inspect(|()| self.assert_invariants())
    }

    /// Validates `entries` and builds their headers. Offsets continue from the entry before the first one,
    /// which need not be the log's last entry.
    fn build_headers(&self, entries: &[Entry]) -> Result<Vec<EntryHeader>, LogError> {
        let Some(first) = entries.first() else { return Ok(Vec::new()) };
        let mut end = self.offset_after_index(first.index.prev())?;
        let mut term = self.term(first.index.prev())?;
        let mut index = first.index;
        let synced_through = self.state.get().synced_through.min(first.index.prev());
        let mut headers = Vec::with_capacity(entries.len());
        for entry in entries {
            assert!(
                entry.index == index,
                "got entry {} but expected entry {index} in {}",
                entry.index,
                self.dir_name()
            );
            assert!(entry.term >= term, "entry {index} of term {} follows term {term}", entry.term);
            // Without fsync, every earlier entry counts as persisted. Recovery then reports invalid bytes
            // that are followed by a valid entry as corruption, never as a torn write.
            let persisted_through = if self.config.fsync { synced_through } else { index.prev() };
            let mut header = EntryHeader::for_entry(entry, end, persisted_through)
                .map_err(|reason| LogError::InvalidEntry { index, term: entry.term, reason })?;
            header.written_with_fsync = self.config.fsync;
            end = header.next_offset();
            term = entry.term;
            index = index.next();
            headers.push(header);
        }
        Ok(headers)
    }

    fn write_entries(&mut self, mut headers: &[EntryHeader], mut entries: &[Entry]) -> Result<(), LogError> {
        while !headers.is_empty() {
            let count = self.segments.roll_and_count_fitting(headers, &self.config);
            let (now, later) = headers.split_at(count);
            let (entries_now, entries_later) = entries.split_at(count);
            let previous_term = self.terms.term_at(self.last_index());
            self.segments.append(now, entries_now, previous_term, &mut self.dir, &self.config)?;
            for (header, entry) in now.iter().zip(entries_now) {
                self.terms.record_entry(header.term, header.index, header.base_offset);
                let entry = Entry { base_offset: header.base_offset, ..entry.clone() };
                self.tail.push(entry, self.config.tail_bytes);
            }
            (headers, entries) = (later, entries_later);
        }
        Ok(())
    }
}
