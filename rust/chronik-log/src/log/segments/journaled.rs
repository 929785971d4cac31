//! Collects the bytes that were appended since the last sync batch, so that the disk's journal can store them instead of
//! the segment being synced.

use bytes::Bytes;

use super::{Segments, UnsyncedAppends};
use crate::Index;
use crate::disk::PendingCommit;
use crate::limits::JOURNAL_APPEND_BYTES_MAX;
use crate::log::dir::LogDir;
use crate::log::walk::EntryFiles;

impl Segments {
    /// Collects bytes that were appended at `position` to an existing segment. Call it before the entries are added to
    /// the in-memory state.
    pub(super) fn collect_for_journal(&mut self, position: u64, chunks: Vec<Bytes>) {
        let bytes = chunks.iter().map(Bytes::len).sum();
        if !self.needs_sync() {
            self.unsynced =
                Some(Box::new(UnsyncedAppends { first_index: self.next_index, position, bytes, chunks }));
        } else if let Some(unsynced) = &mut self.unsynced {
            unsynced.bytes += bytes;
            unsynced.chunks.extend(chunks);
        }
        self.unsynced.take_if(|unsynced| unsynced.bytes > JOURNAL_APPEND_BYTES_MAX);
    }

    /// Drops the collected bytes, which share their memory with the cached entries. The next batch then syncs the segment.
    pub(in crate::log) fn forget_journal_bytes(&mut self) {
        self.unsynced = None;
    }

    /// Queues the collected bytes in the journal, after which the segment needs no sync. Returns `None` if it still does.
    pub(in crate::log) fn queue_in_journal(
        &mut self,
        synced_through: Index,
        dir: &LogDir,
    ) -> Option<PendingCommit> {
        // Unlike a sync of the segment, a commit would not cover an earlier batch that is still in flight.
        let unsynced =
            self.unsynced.take().filter(|unsynced| unsynced.first_index == synced_through.next())?;
        let file = self.active()?.file.as_ref()?;
        let last = self.segments.len() - 1;
        let path = dir.path_of(&self.name(last));
        let commit = dir.disk().journal()?.queue(path, file, unsynced.position, unsynced.chunks)?;
        self.segments[last].needs_sync = false;
        Some(commit)
    }
}
