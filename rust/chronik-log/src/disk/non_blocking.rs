//! Non-blocking reads, for threads that must not wait for the disk.
//!
//! 1. The thread runs its read inside [`read_non_blocking`].
//! 2. A file read that misses the page cache fails with [`DiskError::NotCached`], and the missing range is
//!    returned as [`ColdBytes`].
//! 3. Another thread loads that range with [`ColdBytes::prefetch`].
//! 4. The first thread repeats its read, which now finds the range in the cache.

use std::cell::RefCell;
use std::fmt;
use std::mem::DropGuard;
use std::sync::Arc;

use super::{DiskError, DiskFile};

/// A byte range of a file that was not in the page cache.
#[derive(Clone)]
pub struct ColdBytes {
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) position: u64,
    pub(super) length: usize,
}

impl ColdBytes {
    /// Loads the range into the page cache, extended to `at_least` bytes if the file is long enough. Blocks
    /// on the disk. Errors are ignored, because the next blocking read reports them. `on_step` is called
    /// after each chunk.
    pub fn prefetch(&self, at_least: usize, on_step: impl Fn()) {
        let mut position = self.position;
        let end = position.saturating_add(self.length.max(at_least) as u64).min(self.file.len());
        while position < end {
            let chunk_bytes =
                usize::try_from(end - position).unwrap_or(PREFETCH_CHUNK_BYTES).min(PREFETCH_CHUNK_BYTES);
            if self.file.read_at(position, chunk_bytes, chunk_bytes).is_err() {
                return;
            }
            position += chunk_bytes as u64;
            on_step();
        }
    }
}

impl fmt::Debug for ColdBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes at position {} of {:?}", self.length, self.position, self.file)
    }
}

/// The size of each read during a prefetch.
const PREFETCH_CHUNK_BYTES: usize = 256 << 10;

/// The read mode of the current thread.
#[derive(Default)]
enum ReadMode {
    /// Reads wait for the disk.
    #[default]
    Blocking,
    /// Reads fail instead of waiting for the disk.
    NonBlocking {
        /// The first range that was not cached.
        missed: Option<ColdBytes>,
    },
}

thread_local! {
    static READ_MODE: RefCell<ReadMode> = const { RefCell::new(ReadMode::Blocking) };
}

/// Runs `read` with non-blocking file reads on this thread. If a range was not cached, that range is returned
/// as well; the caller must then discard the result, prefetch the range and try again.
pub fn read_non_blocking<R>(read: impl FnOnce() -> R) -> (R, Option<ColdBytes>) {
    READ_MODE.set(ReadMode::NonBlocking { missed: None });
    // Blocking reads must be restored after a panic too.
    let guard = DropGuard::new((), |()| READ_MODE.set(ReadMode::Blocking));
    let result = read();
    let missed = match READ_MODE.take() {
        ReadMode::NonBlocking { missed } => missed,
        ReadMode::Blocking => None,
    };
    drop(guard);
    (result, missed)
}

/// Whether the current thread is inside [`read_non_blocking`].
pub(super) fn is_enabled() -> bool {
    READ_MODE.with_borrow(|mode| matches!(mode, ReadMode::NonBlocking { .. }))
}

/// Records a cache miss, unless one is already recorded, and returns the error for the failed read.
pub(super) fn record_miss(name: &str, bytes: ColdBytes) -> DiskError {
    READ_MODE.with_borrow_mut(|mode| {
        if let ReadMode::NonBlocking { missed } = mode {
            missed.get_or_insert(bytes);
        }
    });
    DiskError::NotCached { file: name.to_owned() }
}
