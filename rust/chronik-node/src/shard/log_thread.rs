//! A thread that works on a node's logs while its shard serves; each kind of task has its own. One task at a time, a
//! piece at a time, no faster than it may.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, SyncSender, channel, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_broker::LongWork;
use chronik_replica::LogTask;
use chronik_wire::types::NodeId;

use super::port::{Event, ShardPort};
use crate::limits;

/// A node's thread for work on logs. Ends, and is waited for, on drop; a task under way is given up after its present
/// piece.
pub(crate) struct LogThread {
    tasks: Option<Sender<LogTask>>,
    /// Dropped to end a task under way.
    going_on: Option<SyncSender<()>>,
    thread: Option<JoinHandle<()>>,
}

/// What the thread works with.
struct Worker {
    node: NodeId,
    incarnation: u64,
    port: Arc<ShardPort>,
    long_work: Arc<LongWork>,
    /// Nothing ever comes here: it tells when the owner has gone.
    going_on: Receiver<()>,
}

impl LogThread {
    /// Starts the thread. Finished tasks are reported to `port`.
    pub(crate) fn start(
        node: NodeId,
        incarnation: u64,
        port: Arc<ShardPort>,
        long_work: Arc<LongWork>,
    ) -> std::io::Result<LogThread> {
        let (tasks, queue) = channel::<LogTask>();
        let (going_on, ended) = sync_channel::<()>(1);
        let worker = Worker { node, incarnation, port, long_work, going_on: ended };
        let work = move || {
            for task in queue {
                if !worker.run(task) {
                    break;
                }
            }
        };
        let thread = std::thread::Builder::new().name(format!("chronik-logs-{node}")).spawn(work)?;
        Ok(LogThread { tasks: Some(tasks), going_on: Some(going_on), thread: Some(thread) })
    }

    /// Hands over a task. The host has one of a kind under way at a time; what waits before it is of replicas that have
    /// gone since.
    pub(crate) fn submit(&self, task: LogTask) {
        if let Some(tasks) = &self.tasks {
            // A thread that is gone takes nothing; the log stays as it is, which is as right.
            let _ = tasks.send(task);
        }
    }
}

impl Worker {
    /// Runs a task to its end. False if the owner has gone meanwhile.
    fn run(&self, mut task: LogTask) -> bool {
        loop {
            let (began, moved_bytes) = (Instant::now(), task.processed_bytes());
            let progress = task.compaction_progress();
            if progress.is_some() {
                self.long_work.note_compaction(task.key(), progress);
            }
            let report = task.step(limits::LOG_TASK_STEP_BYTES);
            let pause =
                pause_after(task.is_verification(), task.processed_bytes() - moved_bytes, began.elapsed());
            let is_over = report.is_some();
            if let Some(report) = report {
                if progress.is_some() {
                    self.long_work.note_compaction(task.key(), None);
                }
                let Worker { node, incarnation, .. } = *self;
                self.port.send(Event::LogTaskDone { node, incarnation, report });
            }
            if self.going_on.recv_timeout(pause) == Err(RecvTimeoutError::Disconnected) {
                return false;
            }
            if is_over {
                return true;
            }
        }
    }
}

/// How long the thread rests after a step. A check also leaves most of the time to others where the disk or the
/// processor is too slow for its rate.
fn pause_after(is_check: bool, moved_bytes: u64, took: Duration) -> Duration {
    let at = |bytes_per_second: u64| Duration::from_secs_f64(moved_bytes as f64 / bytes_per_second as f64);
    let due = if is_check {
        at(limits::CHECK_BYTES_PER_SECOND_MAX).max(took * limits::CHECK_TIME_PARTS)
    } else {
        at(limits::LOG_TASK_BYTES_PER_SECOND_MAX)
    };
    due.saturating_sub(took).min(limits::LOG_TASK_PAUSE_MAX)
}

impl Drop for LogThread {
    fn drop(&mut self) {
        self.tasks = None;
        self.going_on = None;
        if let Some(thread) = self.thread.take() {
            // No panic comes out of a task.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_keeps_to_its_rate_on_a_fast_disk_and_to_its_share_of_a_slow_one() {
        let (bytes, ms) = (limits::CHECK_BYTES_PER_SECOND_MAX / 8, Duration::from_millis);
        assert_eq!(pause_after(true, bytes, ms(5)), ms(120));
        assert_eq!(pause_after(true, bytes, ms(100)), ms(900));
        assert_eq!(pause_after(true, bytes, ms(60_000)), limits::LOG_TASK_PAUSE_MAX);
        assert_eq!(pause_after(false, bytes, ms(100)), Duration::ZERO);
    }
}
