//! Files that are no part of the log any more, until a job has removed them.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::RwLock;

/// Names of such files, in the order in which they are to go: never more than the directory has.
#[derive(Debug)]
pub(super) struct Leftovers {
    names: VecDeque<String>,
    /// A job reads it while it removes a file.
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

    /// All of them, and what tells whether they may still be removed.
    pub(super) fn take(&mut self) -> (VecDeque<String>, Arc<RwLock<bool>>) {
        (std::mem::take(&mut self.names), Arc::clone(&self.log_is_open))
    }
}

impl Drop for Leftovers {
    /// Waits for the one removal that may be under way; none follows it.
    fn drop(&mut self) {
        *self.log_is_open.write() = false;
    }
}
