//! How far a node is with work that takes long. Whoever does it says so here, and any thread may ask.

use std::collections::{BTreeMap, BTreeSet};

use chronik_metadata::MetaImage;
use chronik_wire::messages::describe_log_dirs::WorkProgress;
use chronik_wire::types::{NodeId, PartitionKey};
use parking_lot::Mutex;

/// Work that takes long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackgroundTaskKind {
    /// A node that starts opens its logs.
    Opening,
    /// A replica that a reassignment adds gets the log.
    Moving,
    /// A replica that fell behind gets what it has missed.
    CatchingUp,
    /// A log is compacted.
    Compacting,
}

impl BackgroundTaskKind {
    /// Every kind.
    pub const ALL: [BackgroundTaskKind; 4] = [
        BackgroundTaskKind::Opening,
        BackgroundTaskKind::Moving,
        BackgroundTaskKind::CatchingUp,
        BackgroundTaskKind::Compacting,
    ];

    /// Its name in answers, metrics and the log.
    pub fn name(self) -> &'static str {
        match self {
            BackgroundTaskKind::Opening => "opening",
            BackgroundTaskKind::Moving => "moving",
            BackgroundTaskKind::CatchingUp => "catching_up",
            BackgroundTaskKind::Compacting => "compacting",
        }
    }

    /// What its progress is counted in.
    pub fn unit(self) -> &'static str {
        match self {
            BackgroundTaskKind::Opening => "replicas",
            BackgroundTaskKind::Moving | BackgroundTaskKind::CatchingUp => "entries",
            BackgroundTaskKind::Compacting => "bytes",
        }
    }

    /// How many of these are of this kind, how much of them is done, and how much there is in all.
    pub fn summarize(self, all: &[WorkProgress]) -> (usize, i64, i64) {
        let of_this_kind = all.iter().filter(|work| work.kind == self.name());
        of_this_kind
            .fold((0, 0, 0), |(count, done, total), work| (count + 1, done + work.done, total + work.total))
    }

    pub(crate) fn progress(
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

/// How much is done, of how much.
type DoneAndTotal = (u64, u64);

/// What a node does to its own logs; of each kind a shard has one piece of work at most.
#[derive(Debug, Default)]
pub struct BackgroundTasks {
    opening: Mutex<BTreeMap<usize, DoneAndTotal>>,
    /// Shards whose logs are being read.
    reading: Mutex<BTreeSet<usize>>,
    compactions: Mutex<BTreeMap<PartitionKey, DoneAndTotal>>,
}

impl BackgroundTasks {
    /// A shard has found so many replicas on the disk.
    pub(crate) fn begin_opening(&self, shard: usize, replicas: u64) {
        self.opening.lock().insert(shard, (0, replicas));
    }

    /// It is through with so many more of them.
    pub(crate) fn note_opened(&self, shard: usize, replicas: u64) {
        if let Some((done, total)) = self.opening.lock().get_mut(&shard) {
            *done = done.saturating_add(replicas).min(*total);
        }
    }

    /// How many of the replicas on the disk are open, and how many there are; `None` when all are.
    pub fn opening_progress(&self) -> Option<DoneAndTotal> {
        let (done, total) =
            self.opening.lock().values().fold((0, 0), |sum, shard| (sum.0 + shard.0, sum.1 + shard.1));
        (done < total).then_some((done, total))
    }

    /// Whether logs of a shard are being read.
    pub(crate) fn set_reading(&self, shard: usize, is_reading: bool) {
        let mut reading = self.reading.lock();
        if is_reading {
            reading.insert(shard);
        } else {
            reading.remove(&shard);
        }
    }

    /// Whether the opening waits for the disk. Else what is not open waits for metadata that names it.
    pub fn is_reading_logs(&self) -> bool {
        !self.reading.lock().is_empty()
    }

    /// How far the compaction of a partition is; `None` when it is over.
    pub fn note_compaction(&self, key: PartitionKey, progress: Option<DoneAndTotal>) {
        let mut compactions = self.compactions.lock();
        match progress {
            Some(progress) => compactions.insert(key, progress),
            None => compactions.remove(&key),
        };
    }

    /// All that is under way.
    pub fn progress(&self, node: NodeId, image: &MetaImage) -> Vec<WorkProgress> {
        let opening = self
            .opening_progress()
            .map(|progress| BackgroundTaskKind::Opening.progress(node, ("", -1), progress));
        let compactions = self.compactions.lock();
        let compactions = compactions.iter().filter_map(|(key, progress)| {
            Some(BackgroundTaskKind::Compacting.progress(
                node,
                (&image.topic_by_id(key.topic)?.name, key.partition.0),
                *progress,
            ))
        });
        opening.into_iter().chain(compactions).collect()
    }
}
