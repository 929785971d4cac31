//! Makes durable what opening a log has found, since Raft counts all of it as persisted from then on.
//!
//! A killed process leaves bytes in the page cache that were never synced: they are synced here. If a sync had failed
//! before, that is not enough: the system then takes the bytes it could not write for clean, so a sync would succeed
//! and write nothing. They are written again first, entry by entry, each checked: what a read gets wrong must not
//! replace what is right on the disk.

use std::ops::ControlFlow;

use bytes::BytesMut;

use super::PartitionLog;
use super::dir::LogDir;
use super::segments::Segments;
use super::walk::EntryFiles;
use crate::Index;
use crate::entry::ENTRY_HEADER_BYTES;
use crate::error::LogError;
use crate::limits::SCAN_WINDOW_BYTES;
use crate::segment_header::SegmentHeader;
use crate::state::LogState;
use crate::terms::TermTable;

impl PartitionLog {
    /// Syncs what was found, and writes down that it is synced. The entries from `rewrite_from` on may belong to a
    /// sync that failed.
    ///
    /// What the state file says is believed here, but not what entries say: without fsync they call persisted
    /// what was only written.
    pub(super) fn sync_recovered_entries(&mut self, rewrite_from: Index) -> Result<(), LogError> {
        let last = self.last_index();
        let state = self.state.get();
        let is_synced = last > Index::ZERO && last == state.synced_through && rewrite_from > last;
        if is_synced && !self.recovery.has_repaired() {
            if self.terms.term_at(last) == state.hard.term {
                // As after a clean stop. The entry keeps the term through a power cut, and a vote in it counts no more:
                // the term has its leader, and no other candidate of it has a log as new as this one.
                return Ok(());
            }
            // Only the promises of the state file may be newer than the last sync: they go with the next one.
            self.state.mark_dirty();
            return self.write_state(state);
        }
        for ordinal in self.segments.ordinal_of_index(state.synced_through.next())..self.segments.all().len()
        {
            if self.segments.all()[ordinal].next_index > rewrite_from {
                rewrite_entries(&self.segments, &self.terms, &self.dir, ordinal, rewrite_from)?;
            }
            self.segments.open(ordinal, &self.dir)?.sync()?;
        }
        self.dir.sync()?;
        self.write_state_durably(LogState { synced_through: last, ..state })
    }
}

/// Writes the entries of segment `ordinal` from `from` on where they are, and its header with the first of them.
fn rewrite_entries(
    segments: &Segments,
    terms: &TermTable,
    dir: &LogDir,
    ordinal: usize,
    from: Index,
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
    segments.walk(ordinal, position, SCAN_WINDOW_BYTES, dir, |entry| {
        if entry.header.index >= segment.next_index {
            return Ok(ControlFlow::Break(()));
        }
        let data = entry.data()?;
        encoded.clear();
        entry.header.encode(id.location(entry.position), &mut encoded);
        file.write_at(entry.position, &encoded)?;
        file.write_at(entry.position + ENTRY_HEADER_BYTES as u64, &data)?;
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(())
}
