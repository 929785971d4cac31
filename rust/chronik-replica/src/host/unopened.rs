//! Remembers the replicas that are assigned to this host but could not be opened, so that requests for them
//! fail as for a stopped replica.
//!
//! Reporting such a partition as not hosted would hide the failure: the client would refresh its metadata and
//! be sent back to this node. The broker decides whether to try opening the replica again.

use std::collections::BTreeMap;

use chronik_wire::types::PartitionKey;

use crate::error::ReplicaError;

#[derive(Debug)]
struct OpenFailure {
    dir: String,
    reason: String,
    is_transient: bool,
}

/// The replicas that could not be opened, with their directories and errors.
#[derive(Debug, Default)]
pub(super) struct UnopenedReplicas {
    failures: BTreeMap<PartitionKey, OpenFailure>,
}

impl UnopenedReplicas {
    pub(super) fn insert(&mut self, key: PartitionKey, dir: String, error: &ReplicaError) {
        self.failures
            .insert(key, OpenFailure { dir, reason: error.to_string(), is_transient: error.is_transient() });
    }

    /// Removes a replica that has now been opened or is no longer assigned here. Returns its directory if it
    /// was listed.
    pub(super) fn forget(&mut self, key: PartitionKey) -> Option<String> {
        self.failures.remove(&key).map(|failure| failure.dir)
    }

    pub(super) fn contains(&self, key: PartitionKey) -> bool {
        self.failures.contains_key(&key)
    }

    pub(super) fn has_failed_permanently(&self, key: PartitionKey) -> bool {
        self.failures.get(&key).is_some_and(|failure| !failure.is_transient)
    }

    pub(super) fn dirs(&self) -> impl Iterator<Item = &str> {
        self.failures.values().map(|failure| failure.dir.as_str())
    }

    /// Returns the error for a request to a replica that is not open on this host.
    pub(super) fn request_error(&self, key: PartitionKey) -> ReplicaError {
        match self.failures.get(&key) {
            Some(failure) => ReplicaError::Stopped { key, reason: failure.reason.clone() },
            None => ReplicaError::NotHosted(key),
        }
    }
}
