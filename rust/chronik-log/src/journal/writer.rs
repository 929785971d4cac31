//! Commits, checkpoints and revocations of an existing journal. They may run concurrently on different threads.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use chronik_mutants::{Mutant, is_injected};
use parking_lot::{Mutex, MutexGuard};

use super::files::{self, CheckpointFile, RingFile};
use super::format::{Checkpoint, SECTORS_PER_BLOCK};
use super::ledger::Ledger;
use crate::disk::{Disk, DiskError};
use crate::limits::{JOURNAL_BYTES_MAX, SECTOR_BYTES};

pub(super) struct Writer {
    disk: Arc<dyn Disk>,
    /// Never locked during I/O, because shards queue their appends in it.
    ledger: Mutex<Ledger>,
    /// Locked during a commit. `None` once closed, and after a failed commit, because a replay would not get past it.
    ring: Mutex<Option<RingFile>>,
    /// All sectors before this one are durable.
    durable_end: AtomicU64,
    checkpoint_file: CheckpointFile,
    write_error: Mutex<Option<DiskError>>,
}

impl Writer {
    pub(super) fn create(disk: Arc<dyn Disk>, bytes: u64) -> Result<Writer, DiskError> {
        let ring_sectors =
            bytes.clamp(1, JOURNAL_BYTES_MAX).div_ceil(SECTOR_BYTES).next_multiple_of(SECTORS_PER_BLOCK);
        let start = Checkpoint { ring_sectors, first_sector: ring_sectors };
        // Files that cannot be removed hold no records, and the next attempt or start removes them.
        let (ring, checkpoint_file) =
            files::create(&*disk, start).inspect_err(|_| drop(files::remove(&*disk)))?;
        Ok(Writer {
            disk,
            ledger: Mutex::new(Ledger::new(start)),
            ring: Mutex::new(Some(ring)),
            durable_end: AtomicU64::new(start.first_sector),
            checkpoint_file,
            write_error: Mutex::default(),
        })
    }

    pub(super) fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock()
    }

    /// Blocks until the commit that starts at `first_sector` is durable, and writes it unless another thread does.
    /// Returns false if the journal has failed.
    pub(super) fn commit(&self, first_sector: u64) -> bool {
        let is_durable = || self.durable_end.load(Ordering::Acquire) > first_sector;
        if is_durable() {
            return true;
        }
        let mut slot = self.ring.lock();
        if let Some(mut ring) = slot.take_if(|_| !is_durable()) {
            let (sectors, payload) = self.ledger().take_commit();
            match ring.write(sectors.clone(), &payload) {
                Ok(()) => {
                    self.durable_end.store(sectors.end, Ordering::Release);
                    *slot = Some(ring);
                }
                Err(error) => {
                    *self.write_error.lock() = Some(error);
                    self.ledger().close();
                }
            }
        }
        // Threads that waited for this commit must not also wait for a newcomer's.
        MutexGuard::unlock_fair(slot);
        is_durable()
    }

    /// Returns the error of the failed commit, which no log has seen.
    pub(super) fn take_write_error(&self) -> Option<DiskError> {
        self.write_error.lock().take()
    }

    /// Syncs the segments and frees the committed sectors. A failure closes the journal. Calls must not overlap.
    pub(super) fn checkpoint(&self) -> Result<(), DiskError> {
        let previous = self.ledger().checkpoint();
        // Every record before this sector was appended to its segment, so the syncs below cover it.
        let next = Checkpoint { first_sector: self.durable_end.load(Ordering::Acquire), ..previous };
        if next.first_sector == previous.first_sector {
            return Ok(());
        }
        let synced = if is_injected(Mutant::CheckpointWithoutSync) { Ok(()) } else { self.sync_segments("") };
        synced.and_then(|()| self.checkpoint_file.write(next)).inspect_err(|_| self.ledger().close())?;
        self.ledger().on_checkpoint(next);
        Ok(())
    }

    /// Syncs the segments in `dir` and revokes their records. Returns false if the revocation cannot be committed.
    pub(super) fn revoke(&self, dir: &str) -> Result<bool, DiskError> {
        let prefix = format!("{dir}/");
        if !self.ledger().has_records(&prefix) {
            return Ok(true);
        }
        self.sync_segments(&prefix)?;
        let commit = self.ledger().queue_revocation(dir);
        let is_committed = commit.is_some_and(|commit| self.commit(commit));
        if is_committed {
            self.ledger().on_revoked(&prefix);
        }
        Ok(is_committed)
    }

    /// Rejects further appends and syncs the segments, after which no record is needed.
    pub(super) fn close(&self) -> Result<(), DiskError> {
        self.ledger().close();
        self.sync_segments("")?;
        // A late commit must not write to the files, which are about to be removed and may be created again.
        *self.ring.lock() = None;
        Ok(())
    }

    /// Syncs the segments with records whose path starts with `prefix`, even if some of them fail.
    pub(super) fn sync_segments(&self, prefix: &str) -> Result<(), DiskError> {
        let segments = self.ledger().segments(prefix);
        self.disk.sync_files(&segments)
    }
}
