//! Creates the replicas that the metadata places here. Logs that were on the disk at the start are opened several at a
//! time and away from the shard, which serves each partition as soon as it is there.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_metadata::{MetaImage, Topic};
use chronik_replica::{Host, LogRecovery, RecoveredLog, ReplicaError, ReplicaSpec, TargetMember};
use chronik_wire::types::{NodeId, PartitionIndex};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::{Partitions, blocking};
use crate::limits;
use crate::runtime::{LocalFuture, Runtime};

/// A replica that is to be created.
pub(super) struct NewReplica {
    pub(super) topic: Arc<Topic>,
    /// Without its state machine, which tells the coordinators of the replica and so comes with it.
    pub(super) spec: ReplicaSpec,
    /// Who shall belong to its group, if the metadata is certain to be of this start.
    pub(super) target: Option<Vec<TargetMember>>,
}

impl NewReplica {
    /// Whether the metadata still has it, after the time that its log took.
    pub(super) fn is_assigned_in(&self, image: &MetaImage, node: NodeId) -> bool {
        let member = image.assignment(self.spec.key).and_then(|assignment| assignment.member(node));
        member.is_some_and(|member| member.generation == self.spec.generation)
    }
}

/// Replicas that wait for their logs, by directory.
#[derive(Default)]
pub(super) struct LogOpenQueue {
    replicas: BTreeMap<String, NewReplica>,
    /// By partition index first, so that no topic waits for all partitions of a larger one.
    waiting: BTreeMap<(PartitionIndex, String), LogRecovery>,
    running: FuturesUnordered<LocalFuture<(String, Option<RecoveredLog>)>>,
}

impl LogOpenQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.replicas.is_empty()
    }

    /// Whether another thread may be in this directory.
    pub(super) fn contains_directory(&self, dir: &str) -> bool {
        self.replicas.contains_key(dir)
    }

    /// Takes a replica in, or newer settings for one that waits.
    pub(super) fn add(&mut self, replica: NewReplica, host: &Host) {
        let ReplicaSpec { key, dir, log, .. } = &replica.spec;
        if !self.contains_directory(dir) {
            self.waiting.insert((key.partition, dir.clone()), host.log_recovery(*key, dir, log).existing());
        }
        self.replicas.insert(dir.clone(), replica);
    }

    /// The next replica whose log has been read; `None` if none waits. Nothing is lost if the call is given up.
    pub(super) async fn next(&mut self, runtime: &dyn Runtime) -> Option<(NewReplica, Option<RecoveredLog>)> {
        while self.running.len() < limits::LOGS_OPENING_MAX
            && let Some(((_, dir), recovery)) = self.waiting.pop_first()
        {
            let log = blocking::run(runtime, move || recovery.run());
            self.running.push(Box::pin(async move { (dir, log.await) }));
        }
        let (dir, log) = self.running.next().await?;
        Some((self.replicas.remove(&dir)?, log))
    }
}

impl Partitions {
    /// Creates a registered replica; without `log` it is opened here and now.
    pub(super) fn create_replica(
        &self,
        replica: NewReplica,
        log: Option<RecoveredLog>,
    ) -> Result<(), ReplicaError> {
        let NewReplica { topic, mut spec, target } = replica;
        let (key, generation) = (spec.key, spec.generation);
        spec.state_machine = self
            .coordinators
            .create_state_machine(&topic, key)
            .map(|machine| self.undecodable.watch(machine));
        let mut host = self.hosts.own().borrow_mut();
        let log = log.unwrap_or_else(|| host.log_recovery(key, &spec.dir, &spec.log).existing().run());
        let created = host.create_replica_with_log(spec, log);
        if let Err(error) = &created {
            tracing::error!(node = self.config.node.0, topic = %topic.name, partition = key.partition.0, %error,
                "cannot open replica; this node does not serve the partition");
            if error.is_corruption() {
                self.corrupt_replicas.record(key, generation);
            }
        }
        if let Some(target) = target {
            host.set_target(key, target);
        }
        created
    }
}
