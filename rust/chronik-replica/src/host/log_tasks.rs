//! Work on logs beside the turns: compactions, snapshots, and what is to be done about closed segments. At most one
//! task of each [kind](LogTaskKind) per host at a time, run by the I/O layer step by step, as fast as it pleases.
//!
//! A host that is never asked for one serves everything as right; it opens its logs more slowly and, unless
//! it syncs [in its turns](crate::SyncMode::Inline), never gives space back.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};

use chronik_log::compaction::{CompactionDone, CompactionJob, CompactionProgress};
use chronik_log::{DiskError, LogError, SegmentJob, SegmentJobReport, SnapshotJob, SnapshotJobReport};
use chronik_wire::types::PartitionKey;

use super::replicas::{Replicas, panic_text};
use crate::shared::WorkQueues;

/// Tasks of one kind wait for each other, and never for those of the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogTaskKind {
    /// Compactions, index files and checks, which may take minutes.
    Long,
    /// Snapshots and removals, without which the disk fills.
    Short,
}

impl LogTaskKind {
    /// Both.
    pub const ALL: [LogTaskKind; 2] = [LogTaskKind::Short, LogTaskKind::Long];
}

/// Work on one partition's log. Goes to a thread with time, and its report comes back to [`Host::on_log_task_done`].
#[derive(Debug)]
pub struct LogTask {
    key: PartitionKey,
    id: u64,
    job: LogJob,
}

#[derive(Debug)]
enum LogJob {
    Compaction(CompactionJob),
    Segment(SegmentJob),
    Snapshot(SnapshotJob),
}

/// What became of a task.
#[derive(Debug)]
pub struct LogTaskReport {
    key: PartitionKey,
    id: u64,
    kind: LogTaskKind,
    result: Result<LogJobOutput, LogError>,
}

#[derive(Debug)]
enum LogJobOutput {
    Compaction(CompactionDone),
    Segment(SegmentJobReport),
    Snapshot(SnapshotJobReport),
}

impl LogTask {
    /// The partition.
    pub fn key(&self) -> PartitionKey {
        self.key
    }

    /// Which kind it is of.
    pub fn kind(&self) -> LogTaskKind {
        match self.job {
            LogJob::Compaction(_) | LogJob::Segment(_) => LogTaskKind::Long,
            LogJob::Snapshot(_) => LogTaskKind::Short,
        }
    }

    /// Whether it only reads, for no purpose but to find damage. Nobody waits for that.
    pub fn is_verification(&self) -> bool {
        matches!(&self.job, LogJob::Segment(job) if job.is_verification())
    }

    /// Bytes that it has read, passed over and written so far.
    pub fn processed_bytes(&self) -> u64 {
        match &self.job {
            LogJob::Compaction(job) => job.processed_bytes(),
            LogJob::Segment(job) => job.io_bytes(),
            LogJob::Snapshot(_) => 0,
        }
    }

    /// Of a compaction: how many bytes it has read, and how many it will.
    pub fn compaction_progress(&self) -> Option<(u64, u64)> {
        match &self.job {
            LogJob::Compaction(job) => Some(job.read_and_total_bytes()),
            LogJob::Segment(_) | LogJob::Snapshot(_) => None,
        }
    }

    /// Reads and writes `bytes`, and to the end of the batch at hand; blocks on the disk. The report, once it is over.
    /// A panic is a failure of the disk.
    pub fn step(&mut self, bytes: u64) -> Option<LogTaskReport> {
        let result = match catch_unwind(AssertUnwindSafe(|| self.job.step(bytes))) {
            Ok(None) => return None,
            Ok(Some(result)) => result,
            Err(panic) => Err(LogError::Disk(DiskError::Io {
                file: format!("{:?}", self.key),
                action: "work on the log",
                source: std::io::Error::other(panic_text(panic.as_ref())),
            })),
        };
        Some(LogTaskReport { key: self.key, id: self.id, kind: self.kind(), result })
    }
}

impl LogJob {
    fn step(&mut self, bytes: u64) -> Option<Result<LogJobOutput, LogError>> {
        match self {
            LogJob::Compaction(job) => match job.step(bytes) {
                Ok(CompactionProgress::Working) => None,
                Ok(CompactionProgress::Done(done)) => Some(Ok(LogJobOutput::Compaction(done))),
                Err(error) => Some(Err(error)),
            },
            LogJob::Segment(job) => job.step(bytes).map(|report| Ok(LogJobOutput::Segment(report))),
            LogJob::Snapshot(job) => job.step().map(|report| Ok(LogJobOutput::Snapshot(report))),
        }
    }
}

/// The host's view of its tasks.
#[derive(Debug, Default)]
pub(super) struct LogTaskScheduler {
    /// Whose tasks are under way.
    in_progress: BTreeMap<LogTaskKind, (PartitionKey, u64)>,
    last_task_id: u64,
    /// Who was last asked for an index file. Logs that grow all the time must not keep the others from theirs.
    last_indexed: Option<PartitionKey>,
    /// The same for snapshots.
    last_snapshotted: Option<PartitionKey>,
}

impl LogTaskScheduler {
    /// A replica is gone: what its tasks bring is nobody's.
    pub(super) fn forget(&mut self, key: PartitionKey) {
        self.in_progress.retain(|_, (running, _)| *running != key);
    }

    fn begin(&mut self, key: PartitionKey, job: LogJob) -> LogTask {
        self.last_task_id += 1;
        let task = LogTask { key, id: self.last_task_id, job };
        self.in_progress.insert(task.kind(), (key, task.id));
        task
    }

    /// Whether [`take`](Self::take) may bring something.
    pub(super) fn has_pending(&self, kind: LogTaskKind, queues: &WorkQueues) -> bool {
        let WorkQueues { uncompacted, closed_segments, unverified_segments, snapshotting, .. } = queues;
        let idle = match kind {
            LogTaskKind::Long => {
                uncompacted.is_empty() && closed_segments.is_empty() && unverified_segments.is_empty()
            }
            LogTaskKind::Short => snapshotting.is_empty(),
        };
        !idle && !self.in_progress.contains_key(&kind)
    }

    /// The next task of a kind; `None` if there is nothing to do or one is under way.
    pub(super) fn take(&mut self, kind: LogTaskKind, replicas: &mut Replicas) -> Option<LogTask> {
        match kind {
            _ if self.in_progress.contains_key(&kind) => None,
            LogTaskKind::Long => self.take_long(replicas),
            LogTaskKind::Short => self.take_short(replicas),
        }
    }

    fn take_short(&mut self, replicas: &mut Replicas) -> Option<LogTask> {
        while let Some(key) = take_next(&mut replicas.shared.queues.snapshotting, self.last_snapshotted) {
            self.last_snapshotted = Some(key);
            if let Some(job) = replicas.with(key, |replica, _| replica.take_snapshot_job()).flatten() {
                return Some(self.begin(key, LogJob::Snapshot(job)));
            }
        }
        None
    }

    /// Compactions first and checks last.
    fn take_long(&mut self, replicas: &mut Replicas) -> Option<LogTask> {
        while let Some(key) = replicas.shared.queues.uncompacted.pop_first() {
            if let Some(job) =
                replicas.with(key, |replica, shared| replica.take_compaction_job(shared)).flatten()
            {
                return Some(self.begin(key, LogJob::Compaction(job)));
            }
        }
        while let Some(key) = take_next(&mut replicas.shared.queues.closed_segments, self.last_indexed) {
            self.last_indexed = Some(key);
            match replicas.with(key, |replica, shared| replica.take_segment_job(shared.env.level)).flatten() {
                Some(job) if job.is_verification() => {
                    drop(replicas.shared.queues.unverified_segments.insert(key))
                }
                Some(job) => return Some(self.begin(key, LogJob::Segment(job))),
                None => {}
            }
        }
        while let Some(key) = replicas.shared.queues.unverified_segments.pop_first() {
            if let Some(job) =
                replicas.with(key, |replica, shared| replica.take_segment_job(shared.env.level)).flatten()
            {
                return Some(self.begin(key, LogJob::Segment(job)));
            }
        }
        None
    }

    /// Writes the index files that the logs lack, as far as `should_continue` lets it.
    pub(super) fn write_index_files(&self, should_continue: &dyn Fn() -> bool, replicas: &mut Replicas) {
        let is_busy = |key: &PartitionKey| self.in_progress.values().any(|(running, _)| running == key);
        for key in replicas.keys().filter(|key| !is_busy(key)).collect::<Vec<_>>() {
            if !should_continue() {
                return;
            }
            replicas.with(key, |replica, shared| replica.write_missing_indexes(should_continue, shared));
        }
    }

    /// A task ended. Reports of those that are not under way any more are ignored.
    pub(super) fn on_done(&mut self, report: LogTaskReport, replicas: &mut Replicas) {
        let LogTaskReport { key, id, kind, result } = report;
        if self.in_progress.get(&kind) != Some(&(key, id)) {
            return;
        }
        self.in_progress.remove(&kind);
        replicas.with(key, |replica, shared| match result {
            Ok(LogJobOutput::Compaction(done)) => replica.on_compaction_done(Ok(done), shared),
            Ok(LogJobOutput::Segment(report)) => replica.on_segment_job_done(report, shared),
            Ok(LogJobOutput::Snapshot(report)) => replica.on_snapshot_job_done(report, shared),
            // The other jobs report their own errors, panics apart.
            Err(error) => replica.on_compaction_done(Err(error), shared),
        });
    }
}

/// Takes the key behind `last` out of the set; after the largest comes the smallest.
fn take_next(keys: &mut BTreeSet<PartitionKey>, last: Option<PartitionKey>) -> Option<PartitionKey> {
    let after_last = last.and_then(|last| keys.range((Bound::Excluded(last), Bound::Unbounded)).next());
    let next = *after_last.or(keys.first())?;
    keys.take(&next)
}
