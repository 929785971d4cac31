//! The output of a host's replicas: messages to peers, and reports that the broker collects after a turn.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use chronik_log::ScrubFile;
use chronik_wire::coded::coded_struct;
use chronik_wire::coded::formats::{OrMinusOne, Short};
use chronik_wire::types::{LeaderEpoch, NodeId, Offset, PartitionKey};

use super::turn_signal::TurnSignal;
use crate::message::ReplicaMessage;

/// A change of a partition's leader or ISR, which the broker publishes in the cluster's metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderChange {
    pub key: PartitionKey,
    /// This node if it is the established leader (it has applied an entry of its own term). After it has lost
    /// leadership, the new leader, if one is known.
    pub leader: Option<NodeId>,
    /// The term of the last applied entry.
    pub epoch: LeaderEpoch,
    /// The ISR, sorted; empty unless this node leads.
    pub isr: Vec<NodeId>,
}

coded_struct!(LeaderChange {
    key: PartitionKey,
    leader: Option<NodeId> as OrMinusOne,
    epoch: LeaderEpoch,
    isr: Vec<NodeId> as Short,
});

/// What the replicas of a host report about its disk, for the detection of rollbacks.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskActivity {
    /// A replica wrote entries.
    pub has_written: bool,
    /// A replica lacks synced entries that it had acknowledged.
    pub has_lost_entries: bool,
}

/// A file in which a read has failed. Its replica keeps running, and the broker has the file repaired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SuspectFile {
    pub key: PartitionKey,
    pub file: ScrubFile,
    /// Whether the replica cannot apply or replicate entries without the file. It then repeats the report.
    pub blocks_raft: bool,
}

/// Records whose deletion a leader has proposed.
#[derive(Clone, Debug)]
pub struct ExpiredRecords {
    pub key: PartitionKey,
    pub offsets: Range<Offset>,
    /// The topic setting that the records exceed, and its value.
    pub setting: &'static str,
    pub limit: u64,
}

/// What the leaders of a host report about retention.
#[derive(Debug, Default)]
pub struct RetentionReports {
    pub expired: Vec<ExpiredRecords>,
    /// The partitions that need [`Host::enforce_retention_bytes`](crate::Host::enforce_retention_bytes).
    pub oversized: BTreeSet<PartitionKey>,
}

/// Messages and reports that have not been collected yet.
pub(crate) struct Outbox {
    messages: Vec<(NodeId, PartitionKey, ReplicaMessage)>,
    leader_changes: BTreeMap<PartitionKey, LeaderChange>,
    /// The groups led here that have reached their target membership.
    pub(crate) completed_reassignments: BTreeSet<PartitionKey>,
    /// The replicas that have stopped because their data is corrupt or has diverged.
    pub(crate) corrupt_replicas: Vec<PartitionKey>,
    pub(crate) suspect_files: BTreeSet<SuspectFile>,
    pub(crate) retention: RetentionReports,
    pub(crate) disk_activity: DiskActivity,
    signal: Arc<TurnSignal>,
}

impl Outbox {
    pub(super) fn new(signal: Arc<TurnSignal>) -> Outbox {
        Outbox {
            messages: Vec::new(),
            leader_changes: BTreeMap::new(),
            completed_reassignments: BTreeSet::new(),
            corrupt_replicas: Vec::new(),
            suspect_files: BTreeSet::new(),
            retention: RetentionReports::default(),
            disk_activity: DiskActivity::default(),
            signal,
        }
    }

    /// Queues a message for the output of the current or next turn.
    // Inlined because a message is large, and a call copies it twice.
    #[inline]
    pub(crate) fn send(&mut self, to: NodeId, key: PartitionKey, message: ReplicaMessage) {
        self.messages.push((to, key, message));
        self.signal.request_turn();
    }

    pub(super) fn has_messages(&self) -> bool {
        !self.messages.is_empty()
    }

    pub(super) fn take_messages(&mut self) -> Vec<(NodeId, PartitionKey, ReplicaMessage)> {
        std::mem::take(&mut self.messages)
    }

    /// Records a leader change. It replaces an uncollected one for the same partition.
    pub(crate) fn record_leader_change(&mut self, change: LeaderChange) {
        self.leader_changes.insert(change.key, change);
    }

    /// Whether there is any report for the broker to collect.
    pub(crate) fn has_reports(&self) -> bool {
        !(self.leader_changes.is_empty()
            && self.completed_reassignments.is_empty()
            && self.corrupt_replicas.is_empty()
            && self.suspect_files.is_empty()
            && self.retention.expired.is_empty()
            && self.retention.oversized.is_empty())
    }

    pub(crate) fn take_leader_changes(&mut self) -> Vec<LeaderChange> {
        std::iter::from_fn(|| self.leader_changes.pop_first()).map(|(_, change)| change).collect()
    }

    /// Drops the reports of a replica that was removed. Its messages and the end of its leadership remain.
    pub(super) fn drop_reports_of(&mut self, key: PartitionKey) {
        self.completed_reassignments.remove(&key);
        self.corrupt_replicas.retain(|corrupt_key| *corrupt_key != key);
    }
}
