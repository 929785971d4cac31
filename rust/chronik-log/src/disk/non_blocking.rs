//! Reads by a thread that must not wait for the disk. What is not in memory is named, so that another thread can fetch
//! it; then the same read succeeds.

use std::cell::RefCell;
use std::fmt;
use std::sync::Arc;

use super::{DiskError, DiskFile};

/// Bytes of a file that were not in memory.
#[derive(Clone)]
pub struct ColdBytes {
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) position: u64,
    pub(super) length: usize,
}

impl ColdBytes {
    /// Reads them, and as many as `at_least` if the file has more. Waits for the disk. A failure shows in the next read
    /// that waits, too.
    pub fn prefetch(&self, at_least: usize) {
        let mut position = self.position;
        let end = position.saturating_add(self.length.max(at_least) as u64).min(self.file.len());
        while position < end {
            let chunk_bytes =
                usize::try_from(end - position).unwrap_or(PREFETCH_CHUNK_BYTES).min(PREFETCH_CHUNK_BYTES);
            if self.file.read_at(position, chunk_bytes, chunk_bytes).is_err() {
                return;
            }
            position += chunk_bytes as u64;
        }
    }
}

impl fmt::Debug for ColdBytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes from {} on of {:?}", self.length, self.position, self.file)
    }
}

/// What is read at once while fetching.
const PREFETCH_CHUNK_BYTES: usize = 256 << 10;

/// How this thread reads.
#[derive(Default)]
enum ReadMode {
    /// It waits for the disk.
    #[default]
    Blocking,
    /// It does not.
    NonBlocking {
        /// The first bytes that were not there.
        missed: Option<ColdBytes>,
    },
}

thread_local! {
    static READ_MODE: RefCell<ReadMode> = const { RefCell::new(ReadMode::Blocking) };
}

/// Ends the impatience of a thread, also after a panic.
struct BlockingModeGuard;

impl Drop for BlockingModeGuard {
    fn drop(&mut self) {
        READ_MODE.set(ReadMode::Blocking);
    }
}

/// Runs `read` without waiting for the disk. If something was not in memory, the result says so in some way of its own
/// and is of no use: it comes with the bytes to fetch before the next try.
pub fn read_non_blocking<R>(read: impl FnOnce() -> R) -> (R, Option<ColdBytes>) {
    READ_MODE.set(ReadMode::NonBlocking { missed: None });
    let guard = BlockingModeGuard;
    let result = read();
    let missed = match READ_MODE.take() {
        ReadMode::NonBlocking { missed } => missed,
        ReadMode::Blocking => None,
    };
    drop(guard);
    (result, missed)
}

/// Whether this thread must not wait now.
pub(super) fn is_enabled() -> bool {
    READ_MODE.with_borrow(|mode| matches!(mode, ReadMode::NonBlocking { .. }))
}

/// Notes what was not there, and gives the error that the read ends with.
pub(super) fn record_miss(name: &str, bytes: ColdBytes) -> DiskError {
    READ_MODE.with_borrow_mut(|mode| {
        if let ReadMode::NonBlocking { missed } = mode {
            missed.get_or_insert(bytes);
        }
    });
    DiskError::NotCached { file: name.to_owned() }
}
