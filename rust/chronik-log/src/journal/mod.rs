//! A node's write-ahead journal, which makes the appends to many logs durable with one write and one sync.
//!
//! Without it, every log needs its own sync, and that sync must also store the new length of the segment. The journal
//! is a ring of fixed size that holds copies of recent appends. A running node never reads it.
//!
//! 1. A log *queues* its unsynced appends and its new vote when it takes a sync batch.
//! 2. The first batch that runs *commits* everything that is queued, for all logs and shards.
//! 3. The appends stay in memory until a background thread writes them to their segment in one large chunk (see
//!    [`buffers`]). Later, a *checkpoint* syncs the segments, which frees their part of the ring.
//! 4. After a crash, [`replay`] writes the records that follow the checkpoint to the segments, and removes the journal.
//!    It runs before any log is opened, so log recovery finds the same files as if they had been synced.
//!
//! Before a log is truncated or reopened, it *revokes* its records, because a replay would otherwise overwrite the
//! entries that replace them.
//!
//! No sync depends on the journal. While it is absent, full or failing, a log syncs its segment instead. It is created
//! only once a node has synced often, and removed when the node stops.

mod buffers;
mod disk;
mod files;
mod format;
mod ledger;
mod replay;
mod reserve;
mod unwritten;
mod view;
mod writer;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use chronik_mutants::{Mutant, is_injected};
use parking_lot::Mutex;

use crate::Term;
use crate::disk::{AppendJournal, Disk, DiskError, DiskFile, PendingCommit};
use crate::error::LogError;
use crate::limits::{JOURNAL_BYTES_MAX, JOURNAL_FREE_SPACE_FACTOR, JOURNAL_SYNCS_MIN};
use crate::state::STATE_FILE;
use buffers::{Wake, WriteBuffers};
use reserve::ReplayReserve;
use writer::Writer;

pub use disk::JournaledDisk;
pub use replay::{ReplayMode, replay};
pub use view::ReplayedDisk;

/// Settings of a [`Journal`].
#[derive(Clone, Copy, Debug)]
pub struct JournalConfig {
    /// The size of the ring, which is rounded up to whole blocks.
    pub bytes: u64,
    /// The number of syncs that could have used the journal before it is created.
    pub create_after_syncs: u64,
}

impl Default for JournalConfig {
    fn default() -> JournalConfig {
        JournalConfig { bytes: JOURNAL_BYTES_MAX, create_after_syncs: JOURNAL_SYNCS_MIN }
    }
}

/// The journal of one disk. The I/O layer calls [`maintain`](Self::maintain) on a background thread when it is woken.
pub struct Journal {
    disk: Arc<dyn Disk>,
    config: JournalConfig,
    wake: Wake,
    /// `None` while the journal has no files.
    writer: Mutex<Option<Arc<Writer>>>,
    /// The number of syncs that tried to use the journal since its last creation or removal.
    syncs: AtomicU64,
    /// Serializes creation, checkpoints and removal.
    maintenance: Mutex<()>,
    reserve: Arc<ReplayReserve>,
    buffers: Arc<WriteBuffers>,
}

impl Journal {
    fn new(disk: Arc<dyn Disk>, config: JournalConfig, wake: Wake) -> Journal {
        let reserve = Arc::new(ReplayReserve::new(Arc::clone(&disk)));
        Journal {
            buffers: Arc::new(WriteBuffers::new(config.bytes, Arc::clone(&reserve), Arc::clone(&wake))),
            reserve,
            disk,
            config,
            wake,
            writer: Mutex::default(),
            syncs: AtomicU64::new(0),
            maintenance: Mutex::default(),
        }
    }

    /// Whether the journal currently has files.
    pub fn exists(&self) -> bool {
        self.writer.lock().is_some()
    }

    /// Returns a number that changes whenever a log syncs appends, so the caller can detect an idle journal.
    pub fn activity(&self) -> u64 {
        self.syncs.load(Ordering::Relaxed)
    }

    /// Creates the journal if it is needed, checkpoints it if it is half full, or removes it if it has failed. Otherwise,
    /// writes the segments that have collected enough appends.
    ///
    /// # Errors
    /// The disk fails. No data is at risk, and the call can be repeated.
    pub fn maintain(&self) -> Result<(), LogError> {
        match self.writer() {
            None => self.create_if_needed(),
            Some(writer) if writer.ledger().is_closed() => {
                self.remove()?;
                writer.take_write_error().map_or(Ok(()), |error| Err(error.into()))
            }
            Some(writer) if writer.ledger().needs_maintenance() => Ok(self.checkpoint()?),
            Some(_) => Ok(self.buffers.flush_due()?),
        }
    }

    /// Writes all appends that are only in memory to their segments.
    ///
    /// # Errors
    /// The disk fails. No data is at risk, and the call can be repeated.
    pub fn flush(&self) -> Result<(), DiskError> {
        self.buffers.flush("")
    }

    /// Syncs the segments, so that the committed records are no longer needed. On a nearly full disk it removes
    /// the journal, because a replay needs free space.
    pub fn checkpoint(&self) -> Result<(), DiskError> {
        if !self.has_free_space(JOURNAL_FREE_SPACE_FACTOR / 2)? {
            return self.remove();
        }
        let _guard = self.maintenance.lock();
        let Some(writer) = self.writer() else { return Ok(()) };
        // Unlike a failed sync, a failed write can be repeated, so it must not close the journal.
        self.flush()?;
        writer.checkpoint()?;
        // A write to a full disk has disabled the buffers, and may have used a part of the reserve.
        self.reserve.grow_to(self.config.bytes)?;
        self.buffers.set_enabled(true);
        Ok(())
    }

    /// Syncs the segments and durably removes the journal's files.
    ///
    /// # Errors
    /// The disk fails. The files then remain for the replay at the next start.
    pub fn remove(&self) -> Result<(), DiskError> {
        let _guard = self.maintenance.lock();
        self.buffers.set_enabled(false);
        self.flush()?;
        if let Some(writer) = self.writer() {
            writer.close()?;
            files::remove(&*self.disk)?;
            *self.writer.lock() = None;
            self.reserve.release(u64::MAX);
        }
        self.syncs.store(0, Ordering::Relaxed);
        Ok(())
    }

    /// Closes the removed segments whose path starts with `prefix`, so that their space is freed.
    fn close_segments(&self, prefix: &str) {
        if let Some(writer) = self.writer() {
            // Closing a removed file can block, so it must happen outside the lock.
            let segments = writer.ledger().take_segments(prefix);
            drop(segments);
        }
    }

    fn writer(&self) -> Option<Arc<Writer>> {
        self.writer.lock().clone()
    }

    fn is_needed(&self) -> bool {
        self.activity() >= self.config.create_after_syncs
    }

    /// Whether the free space is at least `factor` times the size of the journal.
    fn has_free_space(&self, factor: u64) -> Result<bool, DiskError> {
        Ok(self.disk.available_bytes()?.is_none_or(|bytes| bytes >= self.config.bytes * factor))
    }

    fn create_if_needed(&self) -> Result<(), LogError> {
        let _guard = self.maintenance.lock();
        if self.exists() || !self.is_needed() {
            return Ok(());
        }
        self.syncs.store(0, Ordering::Relaxed);
        if self.has_free_space(JOURNAL_FREE_SPACE_FACTOR)? {
            let created = self
                .reserve
                .grow_to(self.config.bytes)
                .and_then(|()| Writer::create(Arc::clone(&self.disk), self.config.bytes));
            let writer = created.inspect_err(|_| _ = self.reserve.release(u64::MAX))?;
            *self.writer.lock() = Some(Arc::new(writer));
            self.buffers.set_enabled(true);
        }
        Ok(())
    }

    fn queue_write(
        &self,
        path: String,
        file: &Arc<dyn DiskFile>,
        header: Bytes,
        chunks: Vec<Bytes>,
    ) -> Option<PendingCommit> {
        self.syncs.fetch_add(1, Ordering::Relaxed);
        let Some(writer) = self.writer() else {
            if self.is_needed() {
                (self.wake)();
            }
            return None;
        };
        let mut ledger = writer.ledger();
        if ledger.is_closed() {
            (self.wake)();
            // A checkpoint may have failed on an earlier segment of this log, whose replica must then stop.
            let prefix =
                path.split_inclusive('/').next().filter(|prefix| ledger.has_records(prefix))?.to_owned();
            let (writer, file) = (Arc::clone(&writer), Arc::clone(file));
            return Some(Box::new(move || writer.sync_segments(&prefix).and_then(|()| file.sync())));
        }
        let (commit, needs_maintenance) =
            (ledger.queue_write(path, file, header, chunks), ledger.needs_maintenance());
        drop(ledger);
        if needs_maintenance {
            (self.wake)();
        }
        let (commit, file) = (commit?, Arc::clone(file));
        Some(Box::new(move || if writer.commit(commit) { Ok(()) } else { file.sync() }))
    }
}

impl AppendJournal for Journal {
    fn queue(
        &self,
        path: String,
        file: &Arc<dyn DiskFile>,
        position: u64,
        chunks: Vec<Bytes>,
    ) -> Option<PendingCommit> {
        let header = format::encode_append(&path, position, unwritten::total_bytes(&chunks));
        self.queue_write(path, file, header, chunks)
    }

    fn queue_vote(
        &self,
        dir: &str,
        file: &Arc<dyn DiskFile>,
        term: Term,
        vote: u64,
    ) -> Option<PendingCommit> {
        self.queue_write(
            format!("{dir}/{STATE_FILE}"),
            file,
            format::encode_vote(dir, term, vote),
            Vec::new(),
        )
    }

    fn flush_dir(&self, dir: &str) -> Result<(), DiskError> {
        self.buffers.flush(&format!("{dir}/"))
    }

    fn revoke(&self, dir: &str) -> Result<(), DiskError> {
        match self.writer().filter(|_| !is_injected(Mutant::JournalNotRevoked)) {
            Some(writer) if !writer.revoke(dir)? => self.remove(),
            _ => Ok(()),
        }
    }
}

impl Drop for Journal {
    fn drop(&mut self) {
        self.buffers.clear();
    }
}

impl fmt::Debug for Journal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Journal").field("config", &self.config).finish_non_exhaustive()
    }
}
