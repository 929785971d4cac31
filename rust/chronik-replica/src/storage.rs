//! Implements Raft's `Storage` trait on a partition's log. The view is read-only, because Raft passes every
//! write to the replica in a `Ready`.
//!
//! Raft panics when its storage fails. A failed read therefore returns a harmless result, such as no entries,
//! and records the error as a fault. The replica checks for a fault before it sends any message that may
//! depend on that result, and stops if there is one. A corrupt segment only postpones the read until its repair.
//!
//! Reads for a lagging follower must not block the shard. If the entries are not in the page cache, the
//! storage reports them as temporarily unavailable and requests a *cold read*. The I/O layer prefetches the
//! bytes on another thread, and Raft then repeats the send. `catch_up` limits how many followers may read
//! from disk at a time.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use chronik_log::disk::read_non_blocking;
use chronik_log::{ColdBytes, Index, LogError, PartitionLog, ScrubFile, Term};
use chronik_mutants::{Mutant, is_injected};
use raft::eraftpb::{Entry, HardState, Snapshot};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};

use crate::catch_up::ReadBudget;
use crate::entry;
use crate::limits;
use crate::members::Members;

/// A partition's log and the members of its group as of the applied index.
pub(crate) struct LogStorage {
    pub(crate) log: PartitionLog,
    pub(crate) members: Members,
    /// The first read error that is not transient.
    fault: OnceLock<Arc<LogError>>,
    /// Set when a transient error, such as running out of file descriptors, made a read return no entries.
    /// The replica retries on its next tick.
    has_postponed_read: Cell<bool>,
    /// The corrupt file that has postponed a read, until the replica reports it.
    pub(crate) suspect_file: Cell<Option<ScrubFile>>,
    cold: RefCell<ColdReads>,
    /// Whether Raft may read entries for a follower that are not in the log's in-memory tail (see
    /// `catch_up`).
    may_read_for_follower: Cell<bool>,
    disk_read_requested: Cell<bool>,
    read_budget: Arc<ReadBudget>,
    /// The size of the last read from disk for a follower.
    last_read_bytes: Cell<usize>,
}

/// The sends to lagging followers that wait for a prefetch from disk. Raft resumes each send when it gets its
/// context back.
#[derive(Default)]
struct ColdReads {
    contexts: Vec<GetEntriesContext>,
    requested: Option<ColdBytes>,
    /// Whether a prefetch is in flight.
    is_prefetching: bool,
    /// For each start index, how many non-blocking reads in a row found the entries missing from the page
    /// cache.
    misses: BTreeMap<u64, u32>,
}

impl LogStorage {
    pub(crate) fn new(log: PartitionLog, members: Members, read_budget: Arc<ReadBudget>) -> LogStorage {
        LogStorage {
            log,
            members,
            fault: OnceLock::new(),
            has_postponed_read: Cell::new(false),
            suspect_file: Cell::new(None),
            cold: RefCell::default(),
            may_read_for_follower: Cell::new(true),
            disk_read_requested: Cell::new(false),
            read_budget,
            last_read_bytes: Cell::new(0),
        }
    }

    /// Allows or denies reads from disk for a follower, and resets
    /// [`disk_read_requested`](Self::disk_read_requested).
    pub(crate) fn set_may_read_for_follower(&self, may_read: bool) {
        self.may_read_for_follower.set(may_read);
        self.disk_read_requested.set(false);
    }

    /// Whether Raft tried to read entries from disk for a follower since the last
    /// `set_may_read_for_follower`, regardless of whether the read was allowed.
    pub(crate) fn disk_read_requested(&self) -> bool {
        self.disk_read_requested.get()
    }

    pub(crate) fn last_read_bytes(&self) -> usize {
        self.last_read_bytes.get()
    }

    /// Takes the bytes to prefetch, if any were requested and no prefetch is in flight.
    pub(crate) fn take_cold_read(&self) -> Option<ColdBytes> {
        let mut cold = self.cold.borrow_mut();
        let requested = if cold.is_prefetching { None } else { cold.requested.take() };
        cold.is_prefetching |= requested.is_some();
        requested
    }

    /// Ends the prefetch in flight, and returns the contexts of the sends that Raft must resume.
    pub(crate) fn on_cold_read_done(&self) -> Vec<GetEntriesContext> {
        let mut cold = self.cold.borrow_mut();
        cold.is_prefetching = false;
        std::mem::take(&mut cold.contexts)
    }

    /// Returns the first read error that is not transient. Once there is one, no message from Raft may be
    /// sent.
    pub(crate) fn fatal_read_error(&self) -> Option<Arc<LogError>> {
        self.fault.get().cloned()
    }

    /// Whether a transient error made a read return no entries since the last
    /// [`clear_postponed_read`](Self::clear_postponed_read).
    pub(crate) fn has_postponed_read(&self) -> bool {
        self.has_postponed_read.get()
    }

    /// Clears the flag before Raft retries the read.
    pub(crate) fn clear_postponed_read(&self) {
        self.has_postponed_read.set(false);
    }

    fn record_fatal_read_error(&self, error: LogError) {
        // Keep only the first error, which is the root cause.
        let _ = self.fault.set(Arc::new(error));
    }
}

impl Storage for LogStorage {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let stored = self.log.hard_state();
        // The stored commit index may be stale, because it is written lazily. Entries before the first index
        // of the log are known to be committed.
        let dropped = self.log.first_index().0.saturating_sub(1);
        let hard_state = HardState {
            term: stored.term.0,
            vote: stored.vote,
            commit: stored.commit.0.max(dropped),
            ..HardState::default()
        };
        Ok(RaftState::new(hard_state, self.members.conf_state(None)))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        // Raft passes no size limit only before a campaign, when it searches the committed but unapplied
        // entries for membership changes. The replica campaigns only if there is no such change, so a partial
        // read gives the same result.
        let max_bytes = max_size.into().unwrap_or(limits::APPEND_MESSAGE_BYTES_MAX);
        let is_catch_up = context.can_async() && !self.log.is_cached_from(Index(low));
        if is_catch_up {
            self.disk_read_requested.set(true);
            if !self.may_read_for_follower.get() || self.read_budget.is_exhausted() {
                return Err(raft::Error::Store(StorageError::LogTemporarilyUnavailable));
            }
        }
        let read = || self.log.entries(Index(low), Index(high), max_bytes);
        let mut misses = self.cold.borrow_mut().misses.remove(&low).unwrap_or_default();
        // Fall back to a blocking read after too many prefetches. Only a blocking read reports a disk error.
        let is_blocking = !context.can_async() || misses >= limits::COLD_READ_TRIES_MAX;
        let (read, cold) = if is_blocking { (read(), None) } else { read_non_blocking(read) };
        if cold.is_some() && is_injected(Mutant::SlowReadIsCorruption) {
            self.record_fatal_read_error(read.expect_err("a non-blocking read of uncached bytes fails"));
            return Ok(Vec::new());
        }
        if let Some(bytes) = cold {
            let mut cold = self.cold.borrow_mut();
            misses += 1;
            if cold.misses.len() >= limits::COLD_READS_MAX {
                cold.misses.clear();
            }
            cold.misses.insert(low, misses);
            cold.requested.get_or_insert(bytes);
            // A send beyond the limit is not resumed here; Raft repeats it after the follower's next
            // response.
            if cold.contexts.len() < limits::COLD_READS_MAX {
                cold.contexts.push(context);
            }
            return Err(raft::Error::Store(StorageError::LogTemporarilyUnavailable));
        }
        if let (true, Ok(entries)) = (is_catch_up, &read) {
            self.last_read_bytes.set(entries.iter().map(|entry| entry.data.len()).sum());
            self.read_budget.consume(self.last_read_bytes.get());
        }
        let suspect = read.as_ref().err().and_then(|error| self.log.file_at(error.corrupt_file()?));
        self.suspect_file.set(suspect.or(self.suspect_file.get()));
        let may_retry = |error: &LogError| error.is_transient() || suspect.is_some();
        match read {
            Ok(entries) => Ok(entries.into_iter().map(entry::to_raft_entry).collect()),
            // Raft repeats the send after the follower's next response.
            Err(error) if may_retry(&error) && context.can_async() => {
                Err(raft::Error::Store(StorageError::LogTemporarilyUnavailable))
            }
            // Return no entries: Raft requests unapplied entries again later, and a replica that gets fewer
            // entries than it requested does not campaign.
            Err(error) if may_retry(&error) && !is_injected(Mutant::TransientErrorStops) => {
                self.has_postponed_read.set(true);
                Ok(Vec::new())
            }
            Err(error) if error.is_storage_fault() => {
                self.record_fatal_read_error(error);
                Ok(Vec::new())
            }
            Err(error) => Err(storage_error(error)),
        }
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        Ok(self.log.term(Index(index)).map_err(storage_error)?.0)
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.log.first_index().0)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.log.last_index().0)
    }

    fn snapshot(&self, request_index: u64, _to: u64) -> raft::Result<Snapshot> {
        let unavailable = raft::Error::Store(StorageError::SnapshotTemporarilyUnavailable);
        let stored = match self.log.snapshot_before_first_entry() {
            Ok(stored) => stored,
            Err(error) if error.is_transient() => return Err(unavailable),
            Err(error) => {
                self.record_fatal_read_error(error);
                return Err(unavailable);
            }
        };
        let Some(stored) = stored.filter(|stored| stored.index.0 >= request_index) else {
            return Err(unavailable);
        };
        let mut snapshot = Snapshot::default();
        snapshot.mut_metadata().index = stored.index.0;
        snapshot.mut_metadata().term = stored.term.0;
        // Use the members as of the snapshot. Later changes follow as entries.
        let Ok(members) = Members::decode(stored.conf_state.clone()) else { return Err(unavailable) };
        snapshot.mut_metadata().set_conf_state(members.conf_state(None));
        snapshot.data = stored.encode();
        Ok(snapshot)
    }
}

fn storage_error(error: LogError) -> raft::Error {
    raft::Error::Store(match error {
        LogError::Compacted { .. } => StorageError::Compacted,
        LogError::Unavailable { .. } => StorageError::Unavailable,
        other => StorageError::Other(Box::new(other)),
    })
}

/// Returns the term of an entry that is known to be in the log, or term 0 for index 0.
pub(crate) fn term_of(log: &PartitionLog, index: Index) -> Result<Term, LogError> {
    if index == Index::ZERO { Ok(Term(0)) } else { log.term(index) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    use bytes::Bytes;
    use chronik_wire::types::NodeId;

    use crate::ids::MemberId;
    use chronik_log::{Entry as LogEntry, EntryKind, LogConfig, MemDisk};

    #[test]
    fn a_campaign_does_not_read_the_whole_log() {
        let mut log =
            PartitionLog::open(Arc::new(MemDisk::new()), "p", Arc::new(LogConfig::default())).unwrap();
        let data = Bytes::from(vec![7; 300 << 10]);
        let entry = |index| LogEntry::new(Index(index), Term(1), EntryKind::Control, data.clone());
        log.append(&(1..=20).map(entry).collect::<Vec<_>>()).unwrap();
        let members = Members::from_voters([MemberId::initial(NodeId(0))]);
        let storage = LogStorage::new(log, members, Arc::new(ReadBudget::new(0)));
        let read = |max_size: Option<u64>| {
            storage.entries(1, 21, max_size, GetEntriesContext::empty(false)).unwrap().len()
        };
        assert_eq!(read(Some(u64::MAX)), 20);
        assert_eq!(read(None), 3, "limited to the size of one append");
    }
}
