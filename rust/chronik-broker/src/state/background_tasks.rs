//! Tracks the progress of a node's long-running background tasks. The tasks report their progress here, and
//! any thread may read it.

use std::collections::{BTreeMap, BTreeSet};

use chronik_metadata::MetaImage;
use chronik_wire::messages::describe_log_dirs::WorkProgress;
use chronik_wire::types::{NodeId, PartitionKey};
use parking_lot::Mutex;

/// A kind of background task whose progress is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackgroundTaskKind {
    /// A starting node opens its logs.
    Opening,
    /// A replica that was added by a reassignment copies the log.
    Moving,
    /// A replica that fell behind receives the entries that it missed.
    CatchingUp,
    /// A log is being compacted.
    Compacting,
}

impl BackgroundTaskKind {
    /// All kinds of background tasks.
    pub const ALL: [BackgroundTaskKind; 4] = [
        BackgroundTaskKind::Opening,
        BackgroundTaskKind::Moving,
        BackgroundTaskKind::CatchingUp,
        BackgroundTaskKind::Compacting,
    ];

    /// Returns the name used in responses, metrics and log lines.
    pub fn name(self) -> &'static str {
        match self {
            BackgroundTaskKind::Opening => "opening",
            BackgroundTaskKind::Moving => "moving",
            BackgroundTaskKind::CatchingUp => "catching_up",
            BackgroundTaskKind::Compacting => "compacting",
        }
    }

    /// Returns the unit in which progress is measured.
    pub fn unit(self) -> &'static str {
        match self {
            BackgroundTaskKind::Opening => "replicas",
            BackgroundTaskKind::Moving | BackgroundTaskKind::CatchingUp => "entries",
            BackgroundTaskKind::Compacting => "bytes",
        }
    }

    /// Returns the number of tasks of this kind in `all`, the sum of their completed work and the sum of
    /// their total work.
    pub fn summarize(self, all: &[WorkProgress]) -> (usize, i64, i64) {
        let of_this_kind = all.iter().filter(|work| work.kind == self.name());
        of_this_kind
            .fold((0, 0, 0), |(count, done, total), work| (count + 1, done + work.done, total + work.total))
    }

    pub(crate) fn build_progress(
        self,
        node: NodeId,
        (topic, partition): (&str, i32),
        (done, total): DoneAndTotal,
    ) -> WorkProgress {
        WorkProgress {
            node: node.0,
            kind: self.name().to_owned(),
            topic: topic.to_owned(),
            partition,
            done: done.cast_signed(),
            total: total.cast_signed(),
            unit: self.unit().to_owned(),
        }
    }
}

/// The completed and the total amount of work.
type DoneAndTotal = (u64, u64);

/// The progress of the tasks that a node runs on its own logs. A shard runs at most one task of each kind at
/// a time.
#[derive(Debug, Default)]
pub struct BackgroundTasks {
    opening: Mutex<BTreeMap<usize, DoneAndTotal>>,
    /// Shards whose logs are being read.
    reading: Mutex<BTreeSet<usize>>,
    compactions: Mutex<BTreeMap<PartitionKey, DoneAndTotal>>,
}

impl BackgroundTasks {
    /// Records that a shard has found `replicas` replicas on the disk to open.
    pub(crate) fn begin_opening_replicas(&self, shard: usize, replicas: u64) {
        self.opening.lock().insert(shard, (0, replicas));
    }

    /// Records that a shard has finished opening `replicas` more replicas.
    pub(crate) fn record_opened_replicas(&self, shard: usize, replicas: u64) {
        if let Some((done, total)) = self.opening.lock().get_mut(&shard) {
            *done = done.saturating_add(replicas).min(*total);
        }
    }

    /// Returns how many of the replicas on the disk are open and how many there are in total; `None` once all
    /// are open.
    pub fn opening_progress(&self) -> Option<DoneAndTotal> {
        let (done, total) =
            self.opening.lock().values().fold((0, 0), |sum, shard| (sum.0 + shard.0, sum.1 + shard.1));
        (done < total).then_some((done, total))
    }

    /// Records whether a shard is currently reading logs in order to open them.
    pub(crate) fn set_reading_logs(&self, shard: usize, is_reading: bool) {
        let mut reading = self.reading.lock();
        if is_reading {
            reading.insert(shard);
        } else {
            reading.remove(&shard);
        }
    }

    /// Whether any shard is reading logs in order to open them. If not, replicas that are still unopened are
    /// waiting for the metadata that assigns them.
    pub fn is_reading_logs(&self) -> bool {
        !self.reading.lock().is_empty()
    }

    /// Records the progress of a partition's compaction; `None` when it has finished.
    pub fn set_compaction_progress(&self, key: PartitionKey, progress: Option<DoneAndTotal>) {
        let mut compactions = self.compactions.lock();
        match progress {
            Some(progress) => compactions.insert(key, progress),
            None => compactions.remove(&key),
        };
    }

    /// Returns the progress of all running tasks.
    pub fn progress(&self, node: NodeId, image: &MetaImage) -> Vec<WorkProgress> {
        let opening = self
            .opening_progress()
            .map(|progress| BackgroundTaskKind::Opening.build_progress(node, ("", -1), progress));
        let compactions = self.compactions.lock();
        let compactions = compactions.iter().filter_map(|(key, progress)| {
            Some(BackgroundTaskKind::Compacting.build_progress(
                node,
                (&image.topic_by_id(key.topic)?.name, key.partition.0),
                *progress,
            ))
        });
        opening.into_iter().chain(compactions).collect()
    }
}
