//! The replica directories that this node keeps although no replica uses them (see `partitions::unused_data`).

use std::collections::BTreeMap;

use chronik_log::{ReplicaId, SetAsideReason};
use chronik_metadata::unclean_election::SurveyStatus;
use chronik_wire::types::PartitionKey;
use parking_lot::Mutex;

/// One set-aside directory.
#[derive(Debug, Clone)]
pub(crate) struct SetAsideCopy {
    pub(crate) reason: SetAsideReason,
    pub(crate) bytes: u64,
    /// What an unclean election could use, or `None` before the first request for it. It is `Unknown` while the
    /// log is being read.
    pub(crate) status: Option<SurveyStatus>,
}

/// The set-aside directories of a node. The number of directories on its disk bounds the size.
#[derive(Debug, Default)]
pub struct SetAsideData(Mutex<BTreeMap<ReplicaId, SetAsideCopy>>);

impl SetAsideData {
    /// Returns the number and the total size of the directories that are kept for `reason`.
    pub fn totals(&self, reason: SetAsideReason) -> (usize, u64) {
        let copies = self.0.lock();
        let matching = copies.values().filter(|copy| copy.reason == reason);
        matching.fold((0, 0), |(count, bytes), copy| (count + 1, bytes + copy.bytes))
    }

    pub(crate) fn insert(&self, replica: ReplicaId, reason: SetAsideReason, bytes: u64) {
        self.0.lock().insert(replica, SetAsideCopy { reason, bytes, status: None });
    }

    pub(crate) fn remove(&self, replica: ReplicaId) {
        self.0.lock().remove(&replica);
    }

    /// Changes a copy, unless it has been removed.
    pub(crate) fn update(&self, replica: ReplicaId, change: impl FnOnce(&mut SetAsideCopy)) {
        self.0.lock().get_mut(&replica).map(change);
    }

    pub(crate) fn all(&self) -> Vec<(ReplicaId, SetAsideCopy)> {
        self.0.lock().iter().map(|(replica, copy)| (*replica, copy.clone())).collect()
    }

    pub(crate) fn of_partition(&self, key: PartitionKey) -> Vec<(ReplicaId, SetAsideCopy)> {
        let copies = self.0.lock();
        copies.range((key, 0)..=(key, u32::MAX)).map(|(replica, copy)| (*replica, copy.clone())).collect()
    }
}
