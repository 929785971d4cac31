//! The statuses of this node's replicas, indexed by the version at which they changed, so that a response costs
//! only what has changed. Nothing is stored per requester.

use std::collections::{BTreeMap, BTreeSet};

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::{NodeId, PartitionKey};
use smallvec::SmallVec;

use super::status::{ReplicaStatus, StatusRequest, StatusResponse, StatusVersion};
use crate::limits;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Entry {
    /// `None` if the replica has withdrawn its status.
    status: Option<ReplicaStatus>,
    version: u64,
    /// The nodes that are sent this entry. A node that leaves the group stays listed, because its copy would
    /// otherwise keep an outdated status.
    receivers: SmallVec<NodeId, 4>,
}

/// The statuses of this node's replicas.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct OwnStatuses {
    /// Boxed, because partitions are created in key order, which leaves the tree's nodes half empty.
    entries: BTreeMap<PartitionKey, Box<Entry>>,
    by_version: BTreeMap<u64, BTreeSet<PartitionKey>>,
    /// The version in the latest response. Changes get the next number, so a replica that changes many times
    /// between two responses is indexed once.
    sent: StatusVersion,
    /// The oldest version number from which the changes are still known.
    oldest_known: u64,
    withdrawn_count: usize,
}

impl OwnStatuses {
    pub(super) fn new(incarnation: u64) -> OwnStatuses {
        OwnStatuses {
            entries: BTreeMap::new(),
            by_version: BTreeMap::new(),
            sent: StatusVersion { incarnation, number: 0 },
            oldest_known: 0,
            withdrawn_count: 0,
        }
    }

    pub(super) fn get(&self, key: PartitionKey) -> Option<&ReplicaStatus> {
        self.entries.get(&key)?.status.as_ref()
    }

    /// Sets or withdraws the status of a replica. `members` are the nodes of its group.
    pub(super) fn set(&mut self, key: PartitionKey, status: Option<ReplicaStatus>, members: &[NodeId]) {
        let version = self.sent.number + 1;
        let entry = self.entries.entry(key).or_insert_with(|| {
            self.withdrawn_count += 1;
            Box::default()
        });
        self.withdrawn_count += usize::from(status.is_none());
        self.withdrawn_count -= usize::from(entry.status.is_none());
        entry.status = status;
        for node in members {
            if !entry.receivers.contains(node) {
                entry.receivers.push(*node);
            }
        }
        let previous = std::mem::replace(&mut entry.version, version);
        if previous != version {
            self.remove_from_index(previous, key);
            self.by_version.entry(version).or_default().insert(key);
        }
        if self.withdrawn_count > limits::WITHDRAWN_STATUSES_MAX {
            self.forget_withdrawn();
        }
    }

    /// Returns the changes since the version that `from` has, or all statuses if those changes are unknown.
    pub(super) fn respond(&mut self, from: NodeId, request: StatusRequest) -> StatusResponse {
        let newest = self.by_version.last_key_value().map_or(0, |(version, _)| *version);
        self.sent.number = self.sent.number.max(newest).max(self.oldest_known);
        let known = request.known;
        let is_own_version =
            known.incarnation == self.sent.incarnation || is_injected(Mutant::StatusVersionOutlivesRestart);
        let is_usable = is_own_version && (self.oldest_known..=self.sent.number).contains(&known.number);
        let since = if is_usable { known.number } else { 0 };
        let omits_withdrawn = since == 0 || is_injected(Mutant::StatusWithdrawalOmitted);
        let changed = self.by_version.range(since + 1..).flat_map(|(_, keys)| keys);
        let changes = changed
            .filter_map(|key| Some((*key, self.entries.get(key)?)))
            .filter(|(_, entry)| entry.receivers.contains(&from))
            .filter(|(_, entry)| entry.status.is_some() || !omits_withdrawn)
            .map(|(key, entry)| (key, entry.status.clone()))
            .collect();
        let StatusRequest { incarnation, ticket, .. } = request;
        StatusResponse { incarnation, ticket, version: self.sent, since, changes }
    }

    /// Drops the entries without a status. A requester that may have missed one gets all statuses next.
    fn forget_withdrawn(&mut self) {
        let withdrawn = self.entries.iter().filter(|(_, entry)| entry.status.is_none());
        for (key, version) in withdrawn.map(|(key, entry)| (*key, entry.version)).collect::<Vec<_>>() {
            self.entries.remove(&key);
            self.remove_from_index(version, key);
        }
        self.withdrawn_count = 0;
        self.oldest_known = self.sent.number + 1;
    }

    fn remove_from_index(&mut self, version: u64, key: PartitionKey) {
        if let Some(keys) = self.by_version.get_mut(&version)
            && keys.remove(&key)
            && keys.is_empty()
        {
            self.by_version.remove(&version);
        }
    }
}
