//! Work on logs beside the turns: compactions, and what is to be done about closed segments. At most one task per host
//! at a time, run by the I/O layer step by step, as fast as it pleases.
//!
//! A host that is never asked for one serves everything as right; it keeps more, and opens its logs more slowly.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};

use chronik_log::compaction::{CompactionDone, CompactionJob, CompactionProgress};
use chronik_log::{DiskError, LogError, SegmentJob, SegmentReport};
use chronik_wire::types::PartitionKey;

use super::replicas::{Replicas, panic_text};
use crate::replica::{compact, segments};
use crate::shared::Shared;

/// Work on one partition's log. Goes to a thread with time, and its report comes back to [`Host::on_log_task_done`].
#[derive(Debug)]
pub struct LogTask {
    key: PartitionKey,
    id: u64,
    work: Work,
}

#[derive(Debug)]
enum Work {
    Compaction(CompactionJob),
    Segment(SegmentJob),
}

/// What became of a task.
#[derive(Debug)]
pub struct LogTaskReport {
    key: PartitionKey,
    id: u64,
    result: Result<Done, LogError>,
}

#[derive(Debug)]
enum Done {
    Compaction(CompactionDone),
    Segment(SegmentReport),
}

impl LogTask {
    /// The partition.
    pub fn key(&self) -> PartitionKey {
        self.key
    }

    /// Whether it only reads, for no purpose but to find damage. Nobody waits for that.
    pub fn is_check(&self) -> bool {
        matches!(&self.work, Work::Segment(job) if job.is_check())
    }

    /// Bytes that it has read, passed over and written so far.
    pub fn moved_bytes(&self) -> u64 {
        match &self.work {
            Work::Compaction(job) => job.moved_bytes(),
            Work::Segment(job) => job.moved_bytes(),
        }
    }

    /// Of a compaction: how many bytes it has read, and how many it will.
    pub fn compaction_progress(&self) -> Option<(u64, u64)> {
        match &self.work {
            Work::Compaction(job) => Some(job.read_and_total_bytes()),
            Work::Segment(_) => None,
        }
    }

    /// Reads and writes `bytes`, and to the end of the batch at hand; blocks on the disk. The report, once it is over.
    /// A panic is a failure of the disk.
    pub fn step(&mut self, bytes: u64) -> Option<LogTaskReport> {
        let result = match catch_unwind(AssertUnwindSafe(|| self.work.step(bytes))) {
            Ok(None) => return None,
            Ok(Some(result)) => result,
            Err(panic) => Err(LogError::Disk(DiskError::Io {
                file: format!("{:?}", self.key),
                action: "work on the log",
                source: std::io::Error::other(panic_text(panic.as_ref())),
            })),
        };
        Some(LogTaskReport { key: self.key, id: self.id, result })
    }
}

impl Work {
    fn step(&mut self, bytes: u64) -> Option<Result<Done, LogError>> {
        match self {
            Work::Compaction(job) => match job.step(bytes) {
                Ok(CompactionProgress::Working) => None,
                Ok(CompactionProgress::Done(done)) => Some(Ok(Done::Compaction(done))),
                Err(error) => Some(Err(error)),
            },
            Work::Segment(job) => job.step(bytes).map(|report| Ok(Done::Segment(report))),
        }
    }
}

/// The host's view of its task.
#[derive(Debug, Default)]
pub(super) struct LogTaskState {
    /// Whose task is under way.
    under_way: Option<(PartitionKey, u64)>,
    started: u64,
    /// Who was last asked for an index file. Logs that grow all the time must not keep the others from theirs.
    indexed_last: Option<PartitionKey>,
}

impl LogTaskState {
    /// A replica is gone: what its task brings is nobody's.
    pub(super) fn forget(&mut self, key: PartitionKey) {
        self.under_way = self.under_way.filter(|(running, _)| *running != key);
    }

    fn begin(&mut self, key: PartitionKey, work: Work) -> LogTask {
        self.started += 1;
        let id = self.started;
        self.under_way = Some((key, id));
        LogTask { key, id, work }
    }

    /// Whether [`take`](Self::take) may bring something.
    pub(super) fn wants_one(&self, shared: &Shared) -> bool {
        let Shared { uncompacted, closed_segments, unread_segments, .. } = shared;
        let idle = uncompacted.is_empty() && closed_segments.is_empty() && unread_segments.is_empty();
        self.under_way.is_none() && !idle
    }

    /// The next task to run, compactions first and checks last; `None` if there is nothing to do or one is under way.
    pub(super) fn take(&mut self, replicas: &mut Replicas) -> Option<LogTask> {
        if self.under_way.is_some() {
            return None;
        }
        while let Some(key) = replicas.shared.uncompacted.pop_first() {
            if let Some(job) = replicas.with(key, compact::take_job).flatten() {
                return Some(self.begin(key, Work::Compaction(job)));
            }
        }
        while let Some(key) = take_next(&mut replicas.shared.closed_segments, self.indexed_last) {
            self.indexed_last = Some(key);
            match replicas.with(key, |replica, _| segments::take_job(replica)).flatten() {
                Some(job) if job.is_check() => drop(replicas.shared.unread_segments.insert(key)),
                Some(job) => return Some(self.begin(key, Work::Segment(job))),
                None => {}
            }
        }
        while let Some(key) = replicas.shared.unread_segments.pop_first() {
            if let Some(job) = replicas.with(key, |replica, _| segments::take_job(replica)).flatten() {
                return Some(self.begin(key, Work::Segment(job)));
            }
        }
        None
    }

    /// Writes the index files that the logs lack, as far as `goes_on` lets it.
    pub(super) fn index_logs(&self, goes_on: &dyn Fn() -> bool, replicas: &mut Replicas) {
        let busy = self.under_way.map(|(key, _)| key);
        for key in replicas.keys().filter(|key| Some(*key) != busy).collect::<Vec<_>>() {
            if !goes_on() {
                return;
            }
            replicas.with(key, |replica, shared| segments::index_log(replica, goes_on, shared));
        }
    }

    /// A task ended. Reports of those that are not under way any more are ignored.
    pub(super) fn on_done(&mut self, report: LogTaskReport, replicas: &mut Replicas) {
        let LogTaskReport { key, id, result } = report;
        if self.under_way != Some((key, id)) {
            return;
        }
        self.under_way = None;
        replicas.with(key, |replica, shared| match result {
            Ok(Done::Compaction(done)) => compact::on_done(replica, Ok(done), shared),
            Ok(Done::Segment(report)) => segments::on_done(replica, report, shared),
            // A segment's job reports its own errors.
            Err(error) => compact::on_done(replica, Err(error), shared),
        });
    }
}

/// Takes the key behind `last` out of the set; after the largest comes the smallest.
fn take_next(keys: &mut BTreeSet<PartitionKey>, last: Option<PartitionKey>) -> Option<PartitionKey> {
    let behind = last.and_then(|last| keys.range((Bound::Excluded(last), Bound::Unbounded)).next());
    let next = *behind.or(keys.first())?;
    keys.take(&next)
}
