//! The threads that sync a node's logs to disk, so that no shard blocks on `fsync`.
//!
//! Each shard has a thread for jobs that sync files. One more thread runs the jobs of all shards that need only the
//! journal. Its commit for one job covers all that are queued, so the next ones finish without I/O.

use std::sync::mpsc::{SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use chronik_replica::{LogSync, LogSyncResult, SyncJob, SyncReport};
use chronik_wire::types::NodeId;
use parking_lot::Mutex;

use super::port::{NodeEvent, NodePort};
use super::sync_pool::SyncPool;
use crate::limits;
use crate::telemetry::stats::IoCounters;

/// The minimum number of logs per sync thread. Waking a thread for a single sync costs more than it saves.
const LOGS_PER_THREAD: usize = 2;

/// The disk threads of one shard.
pub(crate) struct DiskThreads {
    own: Arc<DiskThread>,
    journal_writer: Arc<DiskThread>,
    report_sender: ReportSender,
}

/// Where the shards of a node find their common thread. It stops with the last of them.
#[derive(Default)]
pub(crate) struct JournalWriter(Mutex<Weak<DiskThread>>);

/// A job, the time of its submission, and the destination of its report.
type QueuedJob = (SyncJob, Instant, ReportSender);

/// A thread that runs jobs in submission order. Dropping the handle stops and joins it.
struct DiskThread {
    jobs: Option<SyncSender<QueuedJob>>,
    thread: Option<JoinHandle<()>>,
}

/// Sends the results of sync jobs back to the shard.
#[derive(Clone)]
struct ReportSender {
    node: NodeId,
    incarnation: u64,
    port: Arc<dyn NodePort>,
}

impl ReportSender {
    fn send(&self, report: SyncReport) {
        self.port.send(NodeEvent::Synced { node: self.node, incarnation: self.incarnation, report });
    }
}

impl DiskThreads {
    /// Starts the threads. Finished jobs are reported to `port`. A node with one shard needs no `journal_writer`.
    pub(crate) fn start(
        node: NodeId,
        incarnation: u64,
        port: Arc<dyn NodePort>,
        counters: &Arc<IoCounters>,
        journal_writer: Option<&JournalWriter>,
    ) -> std::io::Result<DiskThreads> {
        let start = || DiskThread::start(node, Arc::clone(counters)).map(Arc::new);
        let own = start()?;
        let journal_writer = match journal_writer.map(|shared| shared.0.lock()) {
            Some(mut shared) => {
                shared.upgrade().map_or_else(start, Ok).inspect(|thread| *shared = Arc::downgrade(thread))?
            }
            None => Arc::clone(&own),
        };
        Ok(DiskThreads { own, journal_writer, report_sender: ReportSender { node, incarnation, port } })
    }

    /// Submits a job. A host has at most one job in flight, so the queue should never fill. A job that
    /// cannot be queued is reported as failed, which stops its replicas and moves their leadership to other
    /// nodes.
    pub(crate) fn submit(&self, job: SyncJob) {
        let thread = if job.is_journaled() { &self.journal_writer } else { &self.own };
        let Some(jobs) = &thread.jobs else { return };
        let (job, reason) = match jobs.try_send((job, Instant::now(), self.report_sender.clone())) {
            Ok(()) => return,
            Err(TrySendError::Full((job, ..))) => (job, "the queue of the disk thread is full"),
            Err(TrySendError::Disconnected((job, ..))) => (job, "the disk thread has stopped"),
        };
        self.report_sender.send(job.into_failed_report(reason));
    }
}

impl DiskThread {
    fn start(node: NodeId, counters: Arc<IoCounters>) -> std::io::Result<DiskThread> {
        let (jobs, queue) = sync_channel::<QueuedJob>(limits::SYNC_JOBS_MAX);
        let work = move || {
            let mut pool = SyncPool::new(LogSync::run);
            let mut job_time = Duration::ZERO;
            for (job, submitted_at, report_sender) in queue {
                let report = run_sync_job(job, &mut pool, job_time);
                job_time = submitted_at.elapsed();
                counters.sync_timings.add(job_time.as_micros() as u64);
                counters.disk_syncs.add(1);
                report_sender.send(report);
            }
        };
        let thread = thread::Builder::new().name(format!("chronik-disk-{node}")).spawn(work)?;
        Ok(DiskThread { jobs: Some(jobs), thread: Some(thread) })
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
