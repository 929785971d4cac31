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
    /// Syncs what was found, and writes down that it is synced. The entries from `doubtful_from` on may belong to a
    /// sync that failed.
    ///
    /// What the state file says is believed here, but not what entries say: without fsync they call persisted
    /// what was only written.
    pub(super) fn adopt_recovered(&mut self, doubtful_from: Index) -> Result<(), LogError> {
        let last = self.last_index();
        let state = self.state.get();
        let is_synced = last > Index::ZERO && last == state.synced_through && doubtful_from > last;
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
        for at in self.segments.of_index(state.synced_through.next())..self.segments.all().len() {
            if self.segments.all()[at].next_index > doubtful_from {
                write_again(&self.segments, &self.terms, &self.dir, at, doubtful_from)?;
            }
            self.segments.open(at, &self.dir)?.sync()?;
        }
        self.dir.sync()?;
        self.write_state_durably(LogState { synced_through: last, ..state })
    }
}

/// Writes the entries of segment `at` from `from` on where they are, and its header with the first of them.
fn write_again(
    segments: &Segments,
    terms: &TermTable,
    dir: &LogDir,
    at: usize,
    from: Index,
) -> Result<(), LogError> {
    let file = segments.open(at, dir)?;
    let id = segments.id(at);
    let segment = &segments.all()[at];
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
    segments.walk(at, position, SCAN_WINDOW_BYTES, dir, |met| {
        if met.header.index >= segment.next_index {
            return Ok(ControlFlow::Break(()));
        }
        let data = met.data()?;
        encoded.clear();
        met.header.encode(id.location(met.position), &mut encoded);
        file.write_at(met.position, &encoded)?;
        file.write_at(met.position + ENTRY_HEADER_BYTES as u64, &data)?;
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(())
}
