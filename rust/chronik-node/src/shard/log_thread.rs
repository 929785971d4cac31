//! A thread that works on a node's logs while its shard serves; each kind of task has its own. One task at a time, a
//! piece at a time, no faster than it may.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, SyncSender, channel, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_broker::BackgroundTasks;
use chronik_replica::LogTask;
use chronik_wire::types::NodeId;

use super::port::{ShardEvent, ShardPort};
use crate::limits;

/// A node's thread for work on logs. Ends, and is waited for, on drop; a task under way is given up after its present
/// piece.
pub(crate) struct LogThread {
    tasks: Option<Sender<LogTask>>,
    /// Dropped to end a task under way.
    keep_running: Option<SyncSender<()>>,
    thread: Option<JoinHandle<()>>,
}

/// What the thread works with.
struct Worker {
    node: NodeId,
    incarnation: u64,
    port: Arc<ShardPort>,
    background_tasks: Arc<BackgroundTasks>,
    /// Nothing ever comes here: it tells when the owner has gone.
    keep_running: Receiver<()>,
}

impl LogThread {
    /// Starts the thread. Finished tasks are reported to `port`.
    pub(crate) fn start(
        node: NodeId,
        incarnation: u64,
        port: Arc<ShardPort>,
        background_tasks: Arc<BackgroundTasks>,
    ) -> std::io::Result<LogThread> {
        let (tasks, queue) = channel::<LogTask>();
        let (keep_running, keep_running_receiver) = sync_channel::<()>(1);
        let worker =
            Worker { node, incarnation, port, background_tasks, keep_running: keep_running_receiver };
        let work = move || {
            for task in queue {
                if !worker.run(task) {
                    break;
                }
            }
        };
        let thread = std::thread::Builder::new().name(format!("chronik-logs-{node}")).spawn(work)?;
        Ok(LogThread { tasks: Some(tasks), keep_running: Some(keep_running), thread: Some(thread) })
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
            let (started_at, moved_bytes) = (Instant::now(), task.processed_bytes());
            let progress = task.compaction_progress();
            if progress.is_some() {
                self.background_tasks.note_compaction(task.key(), progress);
            }
            let report = task.step(limits::LOG_TASK_STEP_BYTES);
            let pause = throttle_pause(
                task.is_verification(),
                task.processed_bytes() - moved_bytes,
                started_at.elapsed(),
            );
            let is_finished = report.is_some();
            if let Some(report) = report {
                if progress.is_some() {
                    self.background_tasks.note_compaction(task.key(), None);
                }
                let Worker { node, incarnation, .. } = *self;
                self.port.send(ShardEvent::LogTaskDone { node, incarnation, report });
            }
            if self.keep_running.recv_timeout(pause) == Err(RecvTimeoutError::Disconnected) {
                return false;
            }
            if is_finished {
                return true;
            }
        }
    }
}

/// How long the thread rests after a step. A check also leaves most of the time to others where the disk or the
/// processor is too slow for its rate.
fn throttle_pause(is_integrity_check: bool, moved_bytes: u64, elapsed: Duration) -> Duration {
    let duration_at_rate =
        |bytes_per_second: u64| Duration::from_secs_f64(moved_bytes as f64 / bytes_per_second as f64);
    let target_duration = if is_integrity_check {
        duration_at_rate(limits::VERIFY_BYTES_PER_SECOND_MAX).max(elapsed * limits::VERIFY_TIME_DIVISOR)
    } else {
        duration_at_rate(limits::LOG_TASK_BYTES_PER_SECOND_MAX)
    };
    target_duration.saturating_sub(elapsed).min(limits::LOG_TASK_PAUSE_MAX)
}

impl Drop for LogThread {
    fn drop(&mut self) {
        self.tasks = None;
        self.keep_running = None;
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
    fn integrity_check_is_throttled_by_byte_rate_and_by_time_share() {
        let (bytes, ms) = (limits::VERIFY_BYTES_PER_SECOND_MAX / 8, Duration::from_millis);
        assert_eq!(throttle_pause(true, bytes, ms(5)), ms(120));
        assert_eq!(throttle_pause(true, bytes, ms(100)), ms(900));
        assert_eq!(throttle_pause(true, bytes, ms(60_000)), limits::LOG_TASK_PAUSE_MAX);
        assert_eq!(throttle_pause(false, bytes, ms(100)), Duration::ZERO);
    }
}
