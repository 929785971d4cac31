//! The queue of leftover files: files that are no longer part of the log and wait for a snapshot job to
//! remove them.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::RwLock;

/// The names of leftover files, in the order of their removal. The queue is bounded by the number of files in
/// the directory.
#[derive(Debug)]
pub(super) struct Leftovers {
    names: VecDeque<String>,
    /// Cleared when the log is dropped. A snapshot job holds the read lock while it removes a file, and
    /// removes nothing once this is false.
    log_is_open: Arc<RwLock<bool>>,
}

impl Leftovers {
    pub(super) fn new() -> Leftovers {
        Leftovers { names: VecDeque::new(), log_is_open: Arc::new(RwLock::new(true)) }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    pub(super) fn add(&mut self, names: impl IntoIterator<Item = String>) {
        self.names.extend(names);
    }

    /// Waits for a removal in progress, and makes the running job return its remaining names.
    pub(super) fn interrupt_job(&mut self) {
        *self.log_is_open.write() = false;
        self.log_is_open = Arc::new(RwLock::new(true));
    }

    /// Takes all queued names, together with `log_is_open`, which the job must check before each removal.
    pub(super) fn take(&mut self) -> (VecDeque<String>, Arc<RwLock<bool>>) {
        (std::mem::take(&mut self.names), Arc::clone(&self.log_is_open))
    }
}

impl Drop for Leftovers {
    /// Waits for a removal in progress and prevents further ones.
    fn drop(&mut self) {
        *self.log_is_open.write() = false;
    }
}
