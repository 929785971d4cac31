//! A thread that runs background tasks on a node's logs, such as compaction and verification, so that the
//! shard keeps serving requests. Each kind of task has its own thread, which runs one task at a time in
//! small, rate-limited steps.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, SyncSender, channel, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_broker::BackgroundTasks;
use chronik_replica::LogTask;
use chronik_wire::types::NodeId;

use super::port::{ShardEvent, ShardPort};
use crate::limits;

/// A handle to a log task thread. Dropping it abandons the running task after its current step, and joins the
/// thread.
pub(crate) struct LogThread {
    tasks: Option<Sender<LogTask>>,
    /// Dropped to cancel the running task.
    keep_running: Option<SyncSender<()>>,
    thread: Option<JoinHandle<()>>,
}

/// The state that the thread owns.
struct Worker {
    node: NodeId,
    incarnation: u64,
    port: Arc<ShardPort>,
    background_tasks: Arc<BackgroundTasks>,
    /// Never receives a value. It disconnects when the `LogThread` is dropped.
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
            chronik_log::compaction::set_yield_hook(super::fair_yield::yield_if_fair);
            for task in queue {
                if !worker.run(task) {
                    break;
                }
                chronik_wire::batch::release_codec_contexts();
            }
        };
        let thread = std::thread::Builder::new().name(format!("chronik-logs-{node}")).spawn(work)?;
        Ok(LogThread { tasks: Some(tasks), keep_running: Some(keep_running), thread: Some(thread) })
    }

    /// Submits a task. The host has at most one task of each kind in flight, so any task ahead of this one
    /// belongs to a replica that has since been removed.
    pub(crate) fn submit(&self, task: LogTask) {
        if let Some(tasks) = &self.tasks {
            // If the thread has exited, the task is dropped. That is safe, because the log is still valid
            // without it.
            let _ = tasks.send(task);
        }
    }
}

impl Worker {
    /// Runs a task to completion. Returns false if the `LogThread` was dropped in the meantime.
    fn run(&self, mut task: LogTask) -> bool {
        let mut due_at = Instant::now();
        loop {
            let (started_at, moved_bytes) = (Instant::now(), task.processed_bytes());
            let progress = task.compaction_progress();
            if progress.is_some() {
                self.background_tasks.set_compaction_progress(task.key(), progress);
            }
            let report = task.step(limits::LOG_TASK_STEP_BYTES);
            let duration = step_duration(
                task.is_verification(),
                task.processed_bytes() - moved_bytes,
                started_at.elapsed(),
            );
            // On a busy core, steps and pauses end late. A compaction makes up for that, so that it still reaches its rate.
            let late = if progress.is_some() {
                (started_at - due_at).min(limits::LOG_TASK_LATENESS_MAX)
            } else {
                Duration::ZERO
            };
            due_at = started_at - late + duration;
            let pause = due_at.saturating_duration_since(Instant::now()).min(limits::LOG_TASK_PAUSE_MAX);
            let is_finished = report.is_some();
            if let Some(report) = report {
                if progress.is_some() {
                    self.background_tasks.set_compaction_progress(task.key(), None);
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

/// Returns how long a step and its pause must take, to stay within the byte rate limit. Verification is also limited
/// to a fraction of the time, which takes effect if the disk or CPU is too slow to reach the rate limit.
fn step_duration(is_verification: bool, moved_bytes: u64, elapsed: Duration) -> Duration {
    let duration_at_rate =
        |bytes_per_second: u64| Duration::from_secs_f64(moved_bytes as f64 / bytes_per_second as f64);
    if is_verification {
        duration_at_rate(limits::VERIFY_BYTES_PER_SECOND_MAX).max(elapsed * limits::VERIFY_TIME_DIVISOR)
    } else {
        duration_at_rate(limits::LOG_TASK_BYTES_PER_SECOND_MAX)
    }
}

impl Drop for LogThread {
    fn drop(&mut self) {
        self.tasks = None;
        self.keep_running = None;
        if let Some(thread) = self.thread.take() {
            // Tasks catch their own panics, so the result can be ignored.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verification_is_throttled_by_byte_rate_and_by_time_share() {
        let (bytes, ms) = (limits::VERIFY_BYTES_PER_SECOND_MAX / 8, Duration::from_millis);
        assert_eq!(step_duration(true, bytes, ms(5)), ms(125));
        assert_eq!(step_duration(true, bytes, ms(100)), ms(1_000));
        assert!(step_duration(false, bytes, ms(100)) < ms(100));
    }
}
