//! Keeps the node's replica registry consistent with the replicas of a shard.
//!
//! A replica is registered before it starts, so that the loss of its files is detected. It is unregistered
//! only when the metadata no longer assigns it to this node. The registry is consulted only for assigned
//! replicas, so an entry that outlives its replica is harmless, and the next start removes it.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_log::{Disk, DiskFullCause, LogError, ReplicaId, ReplicaRegistry};
use chronik_metadata::MetaImage;
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::limits::{PREALLOCATED_RESERVE_BYTES, RESERVE_RELEASE_OVERHEAD_BYTES};
use chronik_replica::{SyncMode, VoterStatus};
use chronik_wire::types::PartitionKey;

use super::Partitions;
use super::opening::NewReplica;
use crate::shard::blocking;
use crate::state::hosts::Hosts;

impl Partitions {
    /// Creates the directories of the replicas that are new, and registers them in one batch. Returns the
    /// replicas that may start, and those that must be retried.
    pub(super) async fn register_replicas(
        &self,
        replicas: Vec<NewReplica>,
        startup_directories: &BTreeSet<String>,
    ) -> (Vec<NewReplica>, Vec<NewReplica>) {
        let id = |replica: &NewReplica| (replica.spec.key, replica.spec.generation);
        let is_new = |replica: &NewReplica| {
            // A replica on a disk that the cluster has not admitted never votes, so it can restart empty.
            let may_restart = replica.spec.voter_status == Some(VoterStatus::Learner)
                || is_injected(Mutant::MissingReplicaIsNew);
            !self.replicas.registry().contains(id(replica))
                || (may_restart && !startup_directories.contains(&replica.spec.dir))
        };
        let batch: Vec<_> = replicas
            .iter()
            .filter(|replica| is_new(replica))
            .map(|replica| (id(replica), replica.spec.dir.clone()))
            .collect();
        if batch.is_empty() {
            return (replicas, Vec::new());
        }
        let count = batch.len();
        let disk = Arc::clone(self.hosts.own_host().borrow().disk());
        match self
            .change_registry(move |registry| register_using_reserved_space(registry, &batch, &*disk))
            .await
        {
            Some(Ok(())) => return (replicas, Vec::new()),
            Some(Err(error)) => {
                tracing::warn!(node = self.config.node.0, count, %error, "cannot create replicas; retrying");
                self.disk.record_failed_write(&error, self.runtime.now_ms());
            }
            None => {}
        }
        replicas.into_iter().partition(|replica| !is_new(replica))
    }

    /// Unregisters replicas that this node no longer hosts.
    pub(super) async fn unregister_replicas(&self, replicas: Vec<ReplicaId>) {
        if !replicas.is_empty()
            && let Some(Err(error)) = self.change_registry(move |registry| registry.remove(replicas)).await
        {
            tracing::warn!(node = self.config.node.0, %error, "cannot unregister deleted replicas");
        }
    }

    /// Unregisters this shard's replicas that `image` does not assign to this node. `image` must contain the
    /// registration of this incarnation.
    pub(super) async fn unregister_unassigned(&self, image: &MetaImage) {
        let config = &self.config;
        let is_unassigned = |(key, generation): &ReplicaId| {
            let member = image.assignment(*key).and_then(|assignment| assignment.member(config.node));
            *key != PartitionKey::META
                && Hosts::shard_of(*key, config.shards) == self.shard
                && member.is_none_or(|member| member.generation != *generation)
        };
        self.unregister_replicas(
            self.replicas.registry().replicas().into_iter().filter(is_unassigned).collect(),
        )
        .await;
    }

    /// Runs `change` on another thread, or directly if the host syncs inline. Returns `None` if no thread ran
    /// it.
    async fn change_registry(
        &self,
        change: impl FnOnce(&ReplicaRegistry) -> Result<(), LogError> + Send + 'static,
    ) -> Option<Result<(), LogError>> {
        if self.hosts.own_host().borrow().config().sync == SyncMode::Inline {
            return Some(change(self.replicas.registry()));
        }
        let registry = Arc::clone(self.replicas.registry());
        blocking::run(&*self.runtime, move || change(&registry)).await
    }
}

/// Registers replicas. If the disk is full, it frees part of the disk's preallocated reserve and retries, as
/// the first writes of those replicas will. It keeps the quarter of the reserve that is set aside for the
/// metadata.
fn register_using_reserved_space(
    registry: &ReplicaRegistry,
    replicas: &[(ReplicaId, String)],
    disk: &dyn Disk,
) -> Result<(), LogError> {
    let release = || {
        disk.reserved_bytes() > PREALLOCATED_RESERVE_BYTES / 4 + RESERVE_RELEASE_OVERHEAD_BYTES
            && disk.release_reserved(RESERVE_RELEASE_OVERHEAD_BYTES)
    };
    loop {
        match registry.add(replicas) {
            Err(LogError::DiskFull { cause: DiskFullCause::Space | DiskFullCause::Quota, .. })
                if release() => {}
            added => return added,
        }
    }
}
