//! The thread that creates, checkpoints and removes the journal of a data directory, and writes the segments behind it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use chronik_log::journal::{Journal, JournalConfig, JournaledDisk};
use chronik_log::{Disk, LogError};
use parking_lot::{Condvar, Mutex};

use crate::limits;

/// A handle to the thread. Dropping it removes the journal, so that a stopped node's segments are complete.
#[derive(Debug)]
pub(crate) struct JournalThread {
    worker: Arc<Worker>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug, Default)]
struct Signals {
    flags: Mutex<Flags>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Flags {
    has_work: bool,
    must_stop: bool,
    has_stopped: bool,
}

impl Signals {
    fn set(&self, flag: fn(&mut Flags) -> &mut bool) {
        if !std::mem::replace(flag(&mut self.flags.lock()), true) {
            self.changed.notify_all();
        }
    }

    /// Returns false if the condition is still unmet after `limit`.
    fn wait_until(&self, limit: Duration, condition: fn(&Flags) -> bool) -> bool {
        !self.changed.wait_while_for(&mut self.flags.lock(), |flags| !condition(flags), limit).timed_out()
    }
}

impl JournalThread {
    /// Adds a journal to the disk of `directory`. The thread also checkpoints the journal after each `interval`, and
    /// removes it if it was not used for a whole interval. It holds the directory's `lock` until it has stopped.
    pub(crate) fn start(
        disk: Arc<dyn Disk>,
        directory: &Path,
        config: JournalConfig,
        interval: Duration,
        lock: impl Send + 'static,
    ) -> io::Result<(JournaledDisk, JournalThread)> {
        let signals = Arc::new(Signals::default());
        let waker = Arc::clone(&signals);
        let disk = JournaledDisk::new(disk, config, move || waker.set(|flags| &mut flags.has_work));
        let worker =
            Arc::new(Worker { journal: disk.shared_journal(), directory: directory.to_owned(), signals });
        let running = Arc::clone(&worker);
        let thread = thread::Builder::new().name("chronik-journal".to_owned()).spawn(move || {
            running.run(interval);
            drop(lock);
        })?;
        Ok((disk, JournalThread { worker, thread: Some(thread) }))
    }

    /// Removes the journal on the calling thread. It is created again when the node is busy.
    pub(crate) fn remove_journal(&self) {
        self.worker.remove_journal();
    }
}

impl Drop for JournalThread {
    fn drop(&mut self) {
        let signals = &self.worker.signals;
        signals.set(|flags| &mut flags.must_stop);
        // A hanging disk must not keep the process from exiting. The next start then replays the journal.
        if signals.wait_until(limits::STOP_TIMEOUT, |flags| flags.has_stopped) {
            self.thread.take().map(JoinHandle::join);
        }
    }
}

#[derive(Debug)]
struct Worker {
    journal: Arc<Journal>,
    directory: PathBuf,
    signals: Arc<Signals>,
}

impl Worker {
    fn run(&self, interval: Duration) {
        let mut last_activity = None;
        let (mut checkpoint_at, mut flush_at) = (Instant::now() + interval, Instant::now());
        loop {
            let due = if self.journal.exists() { flush_at.min(checkpoint_at) } else { checkpoint_at };
            let limit = due.saturating_duration_since(Instant::now());
            self.signals.wait_until(limit, |flags| flags.has_work || flags.must_stop);
            let (flags, now) = (std::mem::take(&mut *self.signals.flags.lock()), Instant::now());
            if flags.must_stop {
                break;
            }
            let mut result = Ok(());
            if flags.has_work {
                (result, last_activity) = (self.journal.maintain(), None);
            }
            if now >= checkpoint_at {
                checkpoint_at = now + interval;
                let activity = self.journal.activity();
                let is_idle = last_activity.replace(activity) == Some(activity);
                let done = if is_idle { self.journal.remove() } else { self.journal.checkpoint() };
                result = result.and(done.map_err(LogError::from));
            } else if now >= flush_at {
                flush_at = now + limits::WRITE_BEHIND_INTERVAL;
                result = result.and(self.journal.flush().map_err(LogError::from));
            }
            if let Err(error) = result {
                tracing::warn!(path = %self.directory.display(), %error,
                    "the journal failed, so each log is synced separately, which is slower; check the disk");
                self.signals.wait_until(interval, |flags| flags.must_stop);
            }
        }
        self.remove_journal();
        self.signals.set(|flags| &mut flags.has_stopped);
    }

    fn remove_journal(&self) {
        if let Err(error) = self.journal.remove() {
            tracing::warn!(path = %self.directory.display(), %error,
                "cannot remove the journal; keep its files, because the next start replays them");
        }
    }
}

#[cfg(test)]
mod tests {
    use chronik_log::{MemDisk, NodeIdentity};
    use chronik_wire::types::{DirectoryId, NodeId};

    use super::*;

    fn wait_until(mut condition: impl FnMut() -> bool) {
        let deadline = Instant::now() + Duration::from_secs(30);
        while !condition() {
            assert!(Instant::now() < deadline, "timed out");
            thread::yield_now();
        }
    }

    /// Syncs appends until the thread has created the journal.
    fn start_busy(files: &MemDisk, interval: Duration) -> JournalThread {
        NodeIdentity::reset_to_new_cluster(files, DirectoryId(1), NodeId(1)).unwrap();
        let config = JournalConfig { bytes: 64 << 10, create_after_syncs: 3 };
        let (disk, thread) =
            JournalThread::start(Arc::new(files.clone()), Path::new("data"), config, interval, ()).unwrap();
        disk.create_dir("p").unwrap();
        let file = disk.create("p", "f").unwrap();
        wait_until(|| disk.journal().unwrap().queue("p/f".into(), &file, 0, Vec::new()).is_some());
        thread
    }

    #[test]
    fn journal_is_removed_when_the_node_stops() {
        let files = MemDisk::new();
        let thread = start_busy(&files, Duration::from_secs(3_600));
        assert_eq!(files.list("node").unwrap(), ["identity", "journal", "journal-checkpoint"]);
        drop(thread);
        assert_eq!(files.list("node").unwrap(), ["identity"]);
    }

    #[test]
    fn journal_is_removed_when_the_node_is_idle() {
        let files = MemDisk::new();
        let _thread = start_busy(&files, Duration::from_millis(20));
        wait_until(|| files.list("node").unwrap() == ["identity"]);
    }
}
