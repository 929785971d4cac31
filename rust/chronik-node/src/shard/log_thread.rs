//! A thread that runs background tasks on a node's logs, such as compaction and verification, so that the
//! shard keeps serving requests. Each kind of task has its own thread, which runs one task at a time in
//! small steps.
//!
//! A task runs at full speed unless clients need what it uses. It shares the core by yielding (see `fair_yield`), and the
//! disk by pausing after each step while clients wait for syncs or reads.

use std::ops::Range;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, SyncSender, channel, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_broker::BackgroundTasks;
use chronik_replica::{DiskMonitor, LogTask};
use chronik_wire::types::NodeId;

use super::fair_yield::yield_if_fair;
use super::port::{NodeEvent, NodePort};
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
    port: Arc<dyn NodePort>,
    background_tasks: Arc<BackgroundTasks>,
    pacer: Pacer,
    /// Never receives a value. It disconnects when the `LogThread` is dropped.
    keep_running: Receiver<()>,
}

impl LogThread {
    /// Starts the thread. Finished tasks are reported to `port`.
    pub(crate) fn start(
        node: NodeId,
        incarnation: u64,
        port: Arc<dyn NodePort>,
        background_tasks: Arc<BackgroundTasks>,
        disk: Arc<DiskMonitor>,
    ) -> std::io::Result<LogThread> {
        let (tasks, queue) = channel::<LogTask>();
        let (keep_running, keep_running_receiver) = sync_channel::<()>(1);
        let pacer = Pacer { disk, seen_demand: 0, shared_until: Instant::now() };
        let mut worker =
            Worker { node, incarnation, port, background_tasks, pacer, keep_running: keep_running_receiver };
        let work = move || {
            chronik_log::compaction::set_yield_hook(yield_if_fair);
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
    fn run(&mut self, mut task: LogTask) -> bool {
        loop {
            let started_at = Instant::now();
            let progress = task.compaction_progress();
            if progress.is_some() {
                self.background_tasks.set_compaction_progress(task.key(), progress);
            }
            let report = task.step(limits::LOG_TASK_STEP_BYTES);
            let pause = self.pacer.pause_after(started_at..Instant::now(), task.is_verification());
            yield_if_fair();
            let is_finished = report.is_some();
            if let Some(report) = report {
                if progress.is_some() {
                    self.background_tasks.set_compaction_progress(task.key(), None);
                }
                let Worker { node, incarnation, .. } = *self;
                self.port.send(NodeEvent::LogTaskDone { node, incarnation, report: Box::new(report) });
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

/// Decides how long a task leaves the disk to clients.
struct Pacer {
    disk: Arc<DiskMonitor>,
    seen_demand: u64,
    shared_until: Instant,
}

impl Pacer {
    /// The pause grows with the step, so a task gets a fixed share of a disk, however fast that is.
    fn pause_after(&mut self, step: Range<Instant>, is_verification: bool) -> Duration {
        if self.disk.was_in_demand(&mut self.seen_demand) {
            self.shared_until = step.end + limits::DISK_DEMAND_TIME;
        }
        if step.end >= self.shared_until {
            return Duration::ZERO;
        }
        let factor = if is_verification { limits::VERIFY_PAUSE_FACTOR } else { 1 };
        ((step.end - step.start) * factor).min(limits::LOG_TASK_PAUSE_MAX)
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
    use chronik_replica::DiskWork;

    use super::*;

    #[test]
    fn a_task_pauses_only_while_clients_use_the_disk() {
        let (disk, start) = (DiskMonitor::new(NodeId(1), 3_000), Instant::now());
        let mut pacer = Pacer { disk: Arc::clone(&disk), seen_demand: 0, shared_until: start };
        let mut pause_ms = |at_ms, is_verification| {
            let began = start + Duration::from_millis(at_ms);
            pacer.pause_after(began..began + Duration::from_millis(5), is_verification).as_millis()
        };
        assert_eq!(pause_ms(0, true), 0);
        drop(disk.watch(DiskWork::Sync));
        assert_eq!([pause_ms(10, false), pause_ms(20, true), pause_ms(1_000, false)], [5, 45, 0]);
        let _slow_read = disk.watch(DiskWork::Read);
        assert_eq!([pause_ms(2_000, false), pause_ms(3_000, false)], [5, 5]);
    }
}
