//! The last step of recovery: makes all recovered entries durable, because Raft treats them as persisted from
//! now on.
//!
//! A killed process can leave unsynced bytes in the page cache, where recovery reads them like any others, so
//! they are synced here. That is not enough if an fsync failed in the previous process: the kernel may have
//! marked the unwritten pages as clean, and another fsync would succeed without writing them. Entries that
//! may be affected are therefore rewritten in place first. Each entry is verified before it is rewritten, so
//! that a faulty read cannot overwrite good data on disk.

use std::ops::ControlFlow;

use bytes::BytesMut;

use super::PartitionLog;
use super::dir::LogDir;
use super::segments::Segments;
use super::walk::EntryFiles;
use crate::Index;
use crate::entry::ENTRY_HEADER_BYTES;
use crate::error::LogError;
use crate::reader::ReadFault;
use crate::segment_header::SegmentHeader;
use crate::state::LogState;
use crate::terms::TermTable;

impl PartitionLog {
    /// Syncs the recovered entries and records that in the state file. Entries from `rewrite_from` on are
    /// rewritten first, because their last sync may have failed. `corrupt` lists those that the recovery has left to a repair.
    ///
    /// Segments are synced from the state's `synced_through` on. The value in entry headers is not used for
    /// this, because without fsync it covers entries that were only written.
    pub(super) fn sync_recovered_entries(
        &mut self,
        rewrite_from: Index,
        corrupt: &[Index],
    ) -> Result<(), LogError> {
        let last = self.last_index();
        let state = self.state.get();
        let is_synced = last > Index::ZERO && last == state.synced_through && rewrite_from > last;
        if is_synced && !self.recovery.has_repaired() {
            if self.terms.term_at(last) == state.hard.term {
                // This is the usual case after a clean stop, and it needs no sync. The last entry preserves
                // the current term across a power failure. A vote in that term no longer matters: the term
                // already has a leader, and no other candidate of that term has a log as up to date as this
                // one.
                return Ok(());
            }
            // The entries are durable, but the term and vote may not be. The next sync includes them.
            self.state.mark_for_sync();
            return self.write_state(state);
        }
        for ordinal in self.segments.ordinal_of_index(state.synced_through.next())..self.segments.all().len()
        {
            if self.segments.all()[ordinal].next_index > rewrite_from {
                rewrite_entries(&self.segments, &self.terms, &self.dir, ordinal, (rewrite_from, corrupt))?;
            }
            self.segments.open(ordinal, &self.dir)?.sync()?;
        }
        self.dir.sync()?;
        self.write_state_durably(LogState { synced_through: last, ..state })
    }
}

/// Rewrites in place the entries of a segment, starting at the index `from`. The segment
/// header is rewritten too if all of the segment's entries are at or after `from`.
fn rewrite_entries(
    segments: &Segments,
    terms: &TermTable,
    dir: &LogDir,
    ordinal: usize,
    (from, corrupt): (Index, &[Index]),
) -> Result<(), LogError> {
    let file = segments.open(ordinal, dir)?;
    let id = segments.id(ordinal);
    let segment = &segments.all()[ordinal];
    if segment.first_index >= from {
        let header = SegmentHeader {
            first_index: segment.first_index,
            base_offset: segment.base_offset,
            previous_term: terms.term_at(segment.first_index.prev()),
            generation: id.generation,
        };
        file.write_at(0, &header.encode())?;
    }
    let mut encoded = BytesMut::with_capacity(ENTRY_HEADER_BYTES);
    let position = segment.position_before_index(from);
    let walked = segments.walk(ordinal, position, usize::MAX, dir, |entry| {
        if entry.header.index >= segment.next_index {
            return Ok(ControlFlow::Break(()));
        }
        if entry.header.index < from {
            return Ok(ControlFlow::Continue(()));
        }
        let data = match entry.read_data() {
            // The repair overwrites and syncs this entry.
            Err(ReadFault::Corrupt(_)) if corrupt.contains(&entry.header.index) => {
                return Ok(ControlFlow::Continue(()));
            }
            data => data?,
        };
        encoded.clear();
        entry.header.encode(id.location(entry.position), &mut encoded);
        file.write_at(entry.position, &encoded)?;
        file.write_at(entry.position + ENTRY_HEADER_BYTES as u64, &data)?;
        Ok(ControlFlow::Continue(()))
    });
    match walked {
        // The walk cannot pass a header that only the recovery has corrected.
        Err(error) if error.corrupt_file().is_some() && !corrupt.is_empty() => Ok(()),
        walked => walked.map(|_: Option<()>| ()),
    }
}
