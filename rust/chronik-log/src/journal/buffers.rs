//! The segments of a disk that have unwritten appends, and the rules for when those are written.
//!
//! The journal makes a small append durable, and the tail cache serves it, so its segment can wait for a larger write. The
//! background thread writes a segment that has collected [`WRITE_BEHIND_CHUNK_BYTES`], and all segments once they have
//! collected half of their limit. At the limit, and after a failed write, a log writes its appends itself.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;

use super::reserve::ReplayReserve;
use super::unwritten::{Unwritten, total_bytes};
use crate::disk::{DiskError, DiskFile, DiskFullCause, LinkState};
use crate::limits::{
    JOURNAL_APPEND_BYTES_MAX, JOURNAL_WRITEBACK_BYTES, WRITE_BEHIND_CHUNK_BYTES, WRITE_BEHIND_RING_DIVISOR,
};

/// Wakes the background thread, without blocking.
pub(super) type Wake = Arc<dyn Fn() + Send + Sync>;

pub(super) struct WriteBuffers {
    /// The files with unwritten bytes, by path. `bytes_max` bounds their number.
    files: Mutex<BTreeMap<Arc<str>, Arc<BufferedFile>>>,
    /// The paths of those that have collected a chunk.
    due: Mutex<BTreeSet<Arc<str>>>,
    bytes: AtomicUsize,
    bytes_max: usize,
    is_enabled: AtomicBool,
    reserve: Arc<ReplayReserve>,
    wake: Wake,
}

impl WriteBuffers {
    pub(super) fn new(ring_bytes: u64, reserve: Arc<ReplayReserve>, wake: Wake) -> WriteBuffers {
        WriteBuffers {
            files: Mutex::default(),
            due: Mutex::default(),
            bytes: AtomicUsize::new(0),
            bytes_max: (ring_bytes / WRITE_BEHIND_RING_DIVISOR) as usize,
            is_enabled: AtomicBool::new(false),
            reserve,
            wake,
        }
    }

    pub(super) fn set_enabled(&self, is_enabled: bool) {
        self.is_enabled.store(is_enabled, Ordering::Relaxed);
    }

    /// Returns the unwritten bytes of all files.
    pub(super) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Whether an append of this size may stay in memory.
    fn admits(&self, bytes: usize) -> bool {
        self.is_enabled.load(Ordering::Relaxed)
            && (1..=JOURNAL_APPEND_BYTES_MAX).contains(&bytes)
            && self.bytes() + bytes <= self.bytes_max
    }

    /// Records that a file with `held_bytes` in memory has added `bytes`.
    fn on_buffered(&self, file: &Weak<BufferedFile>, held_bytes: usize, bytes: usize) {
        let reaches = |before: usize, limit| (before + 1..=before + bytes).contains(&limit);
        let has_chunk = reaches(held_bytes, WRITE_BEHIND_CHUNK_BYTES);
        if (held_bytes == 0 || has_chunk)
            && let Some(file) = file.upgrade()
        {
            self.due.lock().extend(has_chunk.then(|| Arc::clone(&file.path)));
            self.files.lock().insert(Arc::clone(&file.path), file);
        }
        if reaches(self.bytes.fetch_add(bytes, Ordering::Relaxed), self.bytes_max / 2) || has_chunk {
            (self.wake)();
        }
    }

    /// Records that a file has written or given up `bytes`, and whether those were all.
    fn on_released(&self, file: &BufferedFile, bytes: usize, is_empty: bool) {
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        if is_empty {
            self.due.lock().remove(&file.path);
            self.files.lock().remove(&file.path);
        }
    }

    /// Runs a write of buffered bytes. Those may be acknowledged, so they get the space that their replay would need.
    fn write(&self, write: impl Fn() -> Result<(), DiskError>) -> Result<(), DiskError> {
        loop {
            match write().inspect_err(|_| self.set_enabled(false)) {
                Err(DiskError::Full { cause: DiskFullCause::Space | DiskFullCause::Quota, .. })
                    if self.reserve.release(WRITE_BEHIND_CHUNK_BYTES as u64) => {}
                result => return result,
            }
        }
    }

    /// Returns the file at `path` if it has unwritten bytes.
    pub(super) fn get(&self, path: &str) -> Option<Arc<BufferedFile>> {
        self.files.lock().get(path).cloned()
    }

    /// Returns the files with unwritten bytes whose path starts with `prefix`.
    pub(super) fn with_prefix(&self, prefix: &str) -> Vec<Arc<BufferedFile>> {
        let files = self.files.lock();
        let following = files.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        following.map_while(|(path, file)| path.starts_with(prefix).then(|| Arc::clone(file))).collect()
    }

    /// Writes the files whose path starts with `prefix`, even if some of them fail.
    pub(super) fn flush(&self, prefix: &str) -> Result<(), DiskError> {
        flush_each(self.with_prefix(prefix))
    }

    /// Writes the files for which the background thread was woken.
    pub(super) fn flush_due(&self) -> Result<(), DiskError> {
        let due = std::mem::take(&mut *self.due.lock());
        if self.bytes() >= self.bytes_max / 2 {
            return self.flush("");
        }
        flush_each(due.iter().filter_map(|path| self.get(path)))
    }

    /// Drops the handles, each of which refers to these buffers.
    pub(super) fn clear(&self) {
        self.set_enabled(false);
        self.files.lock().clear();
    }
}

fn flush_each(files: impl IntoIterator<Item = Arc<BufferedFile>>) -> Result<(), DiskError> {
    files.into_iter().map(|file| file.flush_in_background()).reduce(Result::and).unwrap_or(Ok(()))
}

impl fmt::Debug for WriteBuffers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WriteBuffers").field("bytes", &self.bytes).finish_non_exhaustive()
    }
}

/// A segment whose newest appends may be only in memory.
///
/// Its callers see one file. Reads include the unwritten bytes, and every other operation writes those bytes first. A write
/// that fails loses nothing: the bytes stay in memory, and the next attempt continues at the end of the stored file.
#[derive(Debug)]
pub(super) struct BufferedFile {
    /// `DIRECTORY/NAME`.
    path: Arc<str>,
    stored: Arc<dyn DiskFile>,
    buffers: Arc<WriteBuffers>,
    this: Weak<BufferedFile>,
    /// Never locked during I/O, because the shard appends to it.
    unwritten: Mutex<Unwritten>,
    /// False once the file is removed, or rejects all operations because a sync has failed. It is locked during a write.
    is_writable: Mutex<bool>,
    /// The bytes that were written since the last sync or writeback.
    dirty_bytes: AtomicUsize,
}

impl BufferedFile {
    pub(super) fn new(
        path: &str,
        stored: Arc<dyn DiskFile>,
        buffers: Arc<WriteBuffers>,
    ) -> Arc<BufferedFile> {
        Arc::new_cyclic(|this| BufferedFile {
            path: path.into(),
            stored,
            buffers,
            this: this.clone(),
            unwritten: Mutex::default(),
            is_writable: Mutex::new(true),
            dirty_bytes: AtomicUsize::new(0),
        })
    }

    /// Writes the unwritten bytes to the stored file.
    pub(super) fn flush(&self) -> Result<(), DiskError> {
        let mut is_writable = self.is_writable.lock();
        if !*is_writable || self.unwritten_bytes() == 0 {
            return Ok(());
        }
        let position = self.stored.len();
        let chunks = self.unwritten.lock().slice(position..u64::MAX);
        let written = self.buffers.write(|| self.stored.append(&chunks).map(drop));
        let mut unwritten = self.unwritten.lock();
        if let Err(DiskError::SyncFailed { .. }) = written {
            *is_writable = false;
            self.buffers.on_released(self, unwritten.bytes(), true);
        } else if written.is_ok() {
            let bytes = unwritten.drop_before(position + total_bytes(&chunks) as u64);
            self.dirty_bytes.fetch_add(bytes, Ordering::Relaxed);
            self.buffers.on_released(self, bytes, unwritten.bytes() == 0);
        }
        written
    }

    /// Flushes the file, and starts the writeback of a busy one. Commits would otherwise wait behind one large write at the
    /// next checkpoint.
    fn flush_in_background(&self) -> Result<(), DiskError> {
        self.flush()?;
        if self.dirty_bytes.load(Ordering::Relaxed) >= JOURNAL_WRITEBACK_BYTES {
            self.start_writeback();
        }
        Ok(())
    }

    /// Gives up the unwritten bytes of a file that was removed. They stay readable through this handle.
    pub(super) fn on_removed(&self) {
        let mut is_writable = self.is_writable.lock();
        if std::mem::take(&mut *is_writable) {
            self.buffers.on_released(self, self.unwritten_bytes(), true);
        }
    }
}

impl DiskFile for BufferedFile {
    fn len(&self) -> u64 {
        self.unwritten.lock().range().map_or_else(|| self.stored.len(), |range| range.end)
    }

    fn append(&self, buffers: &[Bytes]) -> Result<u64, DiskError> {
        self.flush()?;
        self.stored.append(buffers)
    }

    fn append_buffered(&self, chunks: &[Bytes]) -> Result<u64, DiskError> {
        let bytes = total_bytes(chunks);
        if !self.buffers.admits(bytes) {
            return self.append(chunks);
        }
        let mut unwritten = self.unwritten.lock();
        let position = unwritten.range().map_or_else(|| self.stored.len(), |range| range.end);
        self.buffers.on_buffered(&self.this, unwritten.bytes(), bytes);
        unwritten.push(position, chunks);
        Ok(position)
    }

    fn unwritten_bytes(&self) -> usize {
        self.unwritten.lock().bytes()
    }

    fn read_at(&self, position: u64, at_least: usize, at_most: usize) -> Result<Bytes, DiskError> {
        let unwritten = self.unwritten.lock();
        let needed_end = position + at_least as u64;
        let Some(range) = unwritten.range().filter(|range| needed_end > range.start) else {
            drop(unwritten);
            return self.stored.read_at(position, at_least, at_most);
        };
        if needed_end > range.end {
            let file = self.path.to_string();
            return Err(DiskError::PastEnd { file, length: range.end, position, requested: at_least });
        }
        let mut chunks = unwritten.slice(position..position.saturating_add(at_most.max(at_least) as u64));
        drop(unwritten);
        if position < range.start {
            let stored_bytes = (range.start - position) as usize;
            chunks.insert(0, self.stored.read_at(position, stored_bytes, stored_bytes)?);
        }
        Ok(chunks.concat().into())
    }

    fn write_at(&self, position: u64, bytes: &[u8]) -> Result<(), DiskError> {
        self.flush()?;
        self.stored.write_at(position, bytes)
    }

    fn truncate(&self, length: u64) -> Result<(), DiskError> {
        self.flush()?;
        self.stored.truncate(length)
    }

    fn hard_link_state(&self) -> LinkState {
        self.stored.hard_link_state()
    }

    fn copy_if_shared(&self) -> Result<(), DiskError> {
        self.flush()?;
        self.stored.copy_if_shared()
    }

    fn start_writeback(&self) {
        // The sync that follows reports an error.
        let _ = self.flush();
        self.dirty_bytes.store(0, Ordering::Relaxed);
        self.stored.start_writeback();
    }

    fn sync(&self) -> Result<(), DiskError> {
        self.flush()?;
        self.dirty_bytes.store(0, Ordering::Relaxed);
        self.stored.sync()
    }
}
