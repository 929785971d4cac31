//! The thread that syncs a node's logs to disk, so that the shard does not block on `fsync`. It runs one job
//! at a time, in submission order.

use std::sync::Arc;
use std::sync::mpsc::{SyncSender, TrySendError, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use chronik_replica::{LogSync, LogSyncResult, SyncJob, SyncReport};
use chronik_wire::types::NodeId;

use super::port::{ShardEvent, ShardPort};
use super::sync_pool::SyncPool;
use crate::limits;
use crate::telemetry::stats::IoCounters;

/// The minimum number of logs per sync thread. Waking a thread for a single sync costs more than it saves.
const LOGS_PER_THREAD: usize = 2;

/// A handle to a node's disk thread. Dropping it stops and joins the thread.
pub(crate) struct DiskThread {
    jobs: Option<SyncSender<SyncJob>>,
    thread: Option<JoinHandle<()>>,
    report_sender: ReportSender,
}

/// Sends the results of sync jobs back to the shard.
#[derive(Clone)]
struct ReportSender {
    node: NodeId,
    incarnation: u64,
    port: Arc<ShardPort>,
}

impl ReportSender {
    fn send(&self, report: SyncReport) {
        self.port.send(ShardEvent::Synced { node: self.node, incarnation: self.incarnation, report });
    }
}

impl DiskThread {
    /// Starts the thread. Finished jobs are reported to `port`.
    pub(crate) fn start(
        node: NodeId,
        incarnation: u64,
        port: Arc<ShardPort>,
        counters: Arc<IoCounters>,
    ) -> std::io::Result<DiskThread> {
        let (jobs, queue) = sync_channel::<SyncJob>(limits::SYNC_JOBS_MAX);
        let report_sender = ReportSender { node, incarnation, port };
        let thread_report_sender = report_sender.clone();
        let work = move || {
            let mut pool = SyncPool::new(LogSync::run);
            let mut job_time = Duration::ZERO;
            for job in queue {
                let started_at = Instant::now();
                let report = run_sync_job(job, &mut pool, job_time);
                job_time = started_at.elapsed();
                counters.sync_timings.add(job_time.as_micros() as u64);
                counters.disk_syncs.add(1);
                thread_report_sender.send(report);
            }
        };
        let thread = thread::Builder::new().name(format!("chronik-disk-{node}")).spawn(work)?;
        Ok(DiskThread { jobs: Some(jobs), thread: Some(thread), report_sender })
    }

    /// Submits a job. The host has at most one job in flight, so the queue should never fill. A job that
    /// cannot be queued is reported as failed, which stops its replicas and moves their leadership to other
    /// nodes.
    pub(crate) fn submit(&self, job: SyncJob) {
        let Some(jobs) = &self.jobs else { return };
        let (job, reason) = match jobs.try_send(job) {
            Ok(()) => return,
            Err(TrySendError::Full(job)) => (job, "the queue of the disk thread is full"),
            Err(TrySendError::Disconnected(job)) => (job, "the disk thread has stopped"),
        };
        self.report_sender.send(job.into_failed_report(reason));
    }
}

/// Syncs the logs of a job. All writes are submitted before any is awaited, so that the device works on them
/// together.
fn run_sync_job(
    job: SyncJob,
    pool: &mut SyncPool<LogSync, LogSyncResult>,
    previous_job_time: Duration,
) -> SyncReport {
    let id = job.id();
    let mut logs = job.into_log_syncs();
    if logs.len() > 1 {
        logs.iter().for_each(LogSync::start_writeback);
    }
    let separate_syncs = logs.iter().filter(|log| !log.is_journaled()).count();
    let threads = count_threads(separate_syncs, separate_syncs < logs.len(), previous_job_time);
    if threads > 1 {
        // Journaled logs all wait for the same commit, so they must not occupy the threads first.
        logs.sort_unstable_by_key(LogSync::is_journaled);
    }
    SyncReport::new(id, pool.run(logs, threads))
}

/// Returns the number of threads for a job. On a slow disk, each sync gets its own, as does the journal's commit.
fn count_threads(separate_syncs: usize, commits_journal: bool, previous_job_time: Duration) -> usize {
    if previous_job_time < limits::SLOW_SYNC_JOB_TIME {
        (separate_syncs / LOGS_PER_THREAD).min(limits::SYNC_THREADS_MAX)
    } else {
        (separate_syncs + usize::from(commits_journal)).min(limits::SLOW_DISK_SYNC_THREADS_MAX)
    }
}

impl Drop for DiskThread {
    fn drop(&mut self) {
        self.jobs = None;
        if let Some(thread) = self.thread.take() {
            // The thread first finishes the job in progress. Jobs catch their own panics, so the result can
            // be ignored.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn syncs_of_a_slow_disk_do_not_wait_for_each_other() {
        assert_eq!(count_threads(3, true, Duration::from_millis(1)), 1);
        assert_eq!(count_threads(3, true, limits::SLOW_SYNC_JOB_TIME), 4);
        assert_eq!(count_threads(5_000, false, Duration::MAX), limits::SLOW_DISK_SYNC_THREADS_MAX);
    }
}
