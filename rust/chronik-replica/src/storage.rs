//! The log as raft sees it: a read-only view, because raft hands every write to the replica in a `Ready`.
//!
//! Raft panics when its storage fails. So a failed read is answered with something harmless and kept as a fault; the
//! replica looks for it before anything that came of the answer leaves, and stops.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use chronik_log::disk::read_non_blocking;
use chronik_log::{ColdBytes, Index, LogError, PartitionLog, Term};
use chronik_mutants::{Mutant, is_injected};
use raft::eraftpb::{Entry, HardState, Snapshot};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};

use crate::entry;
use crate::limits;
use crate::members::Members;

/// A partition's log with the members of its group as of the applied index.
pub(crate) struct LogStorage {
    pub(crate) log: PartitionLog,
    pub(crate) members: Members,
    /// The first read that failed for good.
    fault: OnceLock<Arc<LogError>>,
    /// Raft was told of no entries, since there was no descriptor to read them with.
    has_postponed_read: Cell<bool>,
    cold: RefCell<ColdReads>,
    /// Whether a follower may be sent entries that are not in memory.
    may_read_for_follower: Cell<bool>,
    disk_read_requested: Cell<bool>,
}

/// Entries for members that lag, which have to be read from the disk first. Raft is called back with its contexts.
#[derive(Default)]
struct ColdReads {
    contexts: Vec<GetEntriesContext>,
    requested: Option<ColdBytes>,
    /// Bytes are being fetched.
    is_prefetching: bool,
    /// How often the entries from an index on were not in memory, although they had been fetched.
    misses: BTreeMap<u64, u32>,
}

impl LogStorage {
    pub(crate) fn new(log: PartitionLog, members: Members) -> LogStorage {
        LogStorage {
            log,
            members,
            fault: OnceLock::new(),
            has_postponed_read: Cell::new(false),
            cold: RefCell::default(),
            may_read_for_follower: Cell::new(true),
            disk_read_requested: Cell::new(false),
        }
    }

    /// From now on a follower is sent entries from the disk, or is not.
    pub(crate) fn set_may_read_for_follower(&self, may_read: bool) {
        self.may_read_for_follower.set(may_read);
        self.disk_read_requested.set(false);
    }

    /// Whether a follower wanted entries from the disk since then, whether it got them or not.
    pub(crate) fn disk_read_requested(&self) -> bool {
        self.disk_read_requested.get()
    }

    /// What is to be fetched now, if something is and nothing is under way.
    pub(crate) fn take_cold_read(&self) -> Option<ColdBytes> {
        let mut cold = self.cold.borrow_mut();
        let requested = if cold.is_prefetching { None } else { cold.requested.take() };
        cold.is_prefetching |= requested.is_some();
        requested
    }

    /// The bytes were fetched: whom raft is to be called back for.
    pub(crate) fn on_cold_read(&self) -> Vec<GetEntriesContext> {
        let mut cold = self.cold.borrow_mut();
        cold.is_prefetching = false;
        std::mem::take(&mut cold.contexts)
    }

    /// The read that failed. From then on nothing that raft says may leave.
    pub(crate) fn fault(&self) -> Option<Arc<LogError>> {
        self.fault.get().cloned()
    }

    /// Whether entries that are there could not be read for the time being.
    pub(crate) fn has_postponed_read(&self) -> bool {
        self.has_postponed_read.get()
    }

    /// Lets raft ask again.
    pub(crate) fn clear_postponed_read(&self) {
        self.has_postponed_read.set(false);
    }

    fn record_fault(&self, error: LogError) {
        // The first one names the cause.
        let _ = self.fault.set(Arc::new(error));
    }
}

impl Storage for LogStorage {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let stored = self.log.hard_state();
        // The commit index is written lazily; what was dropped from the log or snapshotted was committed.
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
        // Only a campaign asks without a bound: it looks for membership changes among everything that is committed and
        // not applied. A replica campaigns only when there is no such entry, so any portion tells it as much.
        let max_bytes = max_size.into().unwrap_or(limits::APPEND_MESSAGE_BYTES_MAX);
        if context.can_async() && !self.log.is_cached_from(Index(low)) {
            self.disk_read_requested.set(true);
            if !self.may_read_for_follower.get() {
                return Err(raft::Error::Store(StorageError::LogTemporarilyUnavailable));
            }
        }
        let read = || self.log.entries(Index(low), Index(high), max_bytes);
        let mut misses = self.cold.borrow_mut().misses.remove(&low).unwrap_or_default();
        // Whoever waits for the disk learns what is wrong with it.
        let is_blocking = !context.can_async() || misses >= limits::COLD_READ_TRIES_MAX;
        let (read, cold) = if is_blocking { (read(), None) } else { read_non_blocking(read) };
        if cold.is_some() && is_injected(Mutant::SlowReadIsCorruption) {
            self.record_fault(read.expect_err("a non-blocking read of uncached bytes fails"));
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
            // One beyond the bound is sent its entries when it is heard of again.
            if cold.contexts.len() < limits::COLD_READS_MAX {
                cold.contexts.push(context);
            }
            return Err(raft::Error::Store(StorageError::LogTemporarilyUnavailable));
        }
        match read {
            Ok(entries) => Ok(entries.into_iter().map(entry::to_raft).collect()),
            // The peer is sent its entries when it is heard of again.
            Err(error) if error.is_transient() && context.can_async() => {
                Err(raft::Error::Store(StorageError::LogTemporarilyUnavailable))
            }
            // Raft asks again for what it has not been given to apply. A replica that finds fewer entries than it asked
            // for does not campaign.
            Err(error) if error.is_transient() && !is_injected(Mutant::TransientErrorStops) => {
                self.has_postponed_read.set(true);
                Ok(Vec::new())
            }
            Err(error) if error.is_storage_fault() => {
                self.record_fault(error);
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
        let stored = match self.log.snapshot() {
            Ok(stored) => stored,
            Err(error) if error.is_transient() => return Err(unavailable),
            Err(error) => {
                self.record_fault(error);
                return Err(unavailable);
            }
        };
        let Some(stored) = stored.filter(|stored| stored.index.0 >= request_index) else {
            return Err(unavailable);
        };
        let mut snapshot = Snapshot::default();
        snapshot.mut_metadata().index = stored.index.0;
        snapshot.mut_metadata().term = stored.term.0;
        // The members as of the snapshot: later changes are entries behind it.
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

/// The term of an entry that is known to be in the log.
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
        let storage = LogStorage::new(log, Members::from_voters([MemberId::initial(NodeId(0))]));
        let read = |max_size: Option<u64>| {
            storage.entries(1, 21, max_size, GetEntriesContext::empty(false)).unwrap().len()
        };
        assert_eq!(read(Some(u64::MAX)), 20);
        assert_eq!(read(None), 3, "limited to the size of one append");
    }
}
