//! Writes log lines to standard error on a thread of its own, so that a blocked reader cannot stop a shard.

use std::io::{self, Write};
use std::sync::{OnceLock, mpsc};

use tracing_appender::non_blocking::{ErrorCounter, NonBlocking, NonBlockingBuilder, WorkerGuard};

use crate::limits;

static DROPPED: OnceLock<ErrorCounter> = OnceLock::new();

/// Returns the number of lines that this process has dropped because the queue was full.
pub(crate) fn dropped_lines() -> usize {
    DROPPED.get().map_or(0, ErrorCounter::dropped_lines)
}

/// A handle to the thread. Dropping it waits a bounded time for the queued lines to be written.
#[must_use]
pub struct LogOutput(Option<WorkerGuard>);

impl LogOutput {
    /// Starts the thread, and returns the writer that queues lines for it.
    pub fn start() -> (NonBlocking, LogOutput) {
        let (writer, guard) = NonBlockingBuilder::default()
            .buffered_lines_limit(limits::LOG_OUTPUT_LINES_MAX)
            .thread_name("chronik-stderr")
            .finish(Stderr { reported_drops: 0 });
        DROPPED.get_or_init(|| writer.error_counter());
        (writer, LogOutput(Some(guard)))
    }
}

impl Drop for LogOutput {
    fn drop(&mut self) {
        // If the queue is full, the guard prints to standard output, which may be the same blocked pipe.
        let (guard, (done, is_done)) = (self.0.take(), mpsc::channel::<()>());
        if std::thread::Builder::new().spawn(move || drop((guard, done))).is_ok() {
            let _ = is_done.recv_timeout(limits::LOG_FLUSH_TIMEOUT);
        }
    }
}

struct Stderr {
    reported_drops: usize,
}

impl Write for Stderr {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        io::stderr().write(line)
    }

    /// The thread calls this when the queue is empty, so the report of a gap fits into it.
    fn flush(&mut self) -> io::Result<()> {
        let count = dropped_lines() - self.reported_drops;
        if count > 0 {
            self.reported_drops += count;
            tracing::warn!("{count} log lines were dropped; check the process that reads standard error");
        }
        Ok(())
    }
}
