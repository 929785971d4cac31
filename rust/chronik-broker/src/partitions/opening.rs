//! Creates the replicas that the metadata places here. Logs that were on the disk at the start are opened several at a
//! time and away from the shard, which serves each partition as soon as it is there.

use std::sync::{Arc, Mutex};

use chronik_coord::Topic;
use chronik_replica::{LogRecovery, RecoveredLog, ReplicaError, ReplicaSpec, TargetMember};
use chronik_wire::types::TopicId;
use futures_util::{StreamExt, stream};

use super::Partitions;
use crate::limits;
use crate::lock::lock;

/// A replica that is to be created.
pub(super) struct NewReplica {
    pub(super) topic: Arc<Topic>,
    /// Without its state machine, which tells the coordinators of the replica and so comes with it.
    pub(super) spec: ReplicaSpec,
    /// Who shall belong to its group, if the metadata is certain to be of this start.
    pub(super) target: Option<Vec<TargetMember>>,
}

impl Partitions {
    /// Creates replicas whose logs are on the disk. Returns the topics with one that is worth another try.
    pub(super) async fn open_replicas(&self, replicas: Vec<NewReplica>) -> Vec<TopicId> {
        if replicas.is_empty() {
            return Vec::new();
        }
        let _reading = self.node.long_work.read_logs();
        let with_log = async |new: NewReplica| {
            let recovery = self.hosts.own().borrow().log_recovery(new.spec.key, &new.spec.dir, &new.spec.log);
            let elsewhere = RecoveryElsewhere::new(recovery);
            self.runtime.run_blocking(elsewhere.work()).await;
            (new, elsewhere.finish())
        };
        let mut opened = stream::iter(replicas).map(with_log).buffer_unordered(limits::LOGS_OPENING_MAX);
        let mut again = Vec::new();
        while let Some((new, log)) = opened.next().await {
            let topic = new.topic.id;
            if self.create_replica(new, log).is_err_and(|error| error.is_passing()) {
                again.push(topic);
            }
            self.node.long_work.note_opened(self.shard, 1);
        }
        again
    }

    /// Creates a replica; without `log` it is opened here and now.
    pub(super) fn create_replica(
        &self,
        new: NewReplica,
        log: Option<RecoveredLog>,
    ) -> Result<(), ReplicaError> {
        let NewReplica { topic, mut spec, target } = new;
        let (key, generation) = (spec.key, spec.generation);
        spec.machine = self.coordinators.machine_for(&topic, key);
        let mut host = self.hosts.own().borrow_mut();
        let created = match log {
            Some(log) => host.create_replica_on(spec, log),
            None => host.create_replica(spec),
        };
        if let Err(error) = &created {
            tracing::error!(node = self.node.config.node.0, topic = %topic.name, partition = key.partition.0, %error,
                "replica cannot be opened; this node does not serve the partition");
            if error.is_damage() {
                self.damaged_replicas.note(key, generation);
            }
        }
        if let Some(target) = target {
            host.set_target(key, target);
        }
        created
    }
}

/// A recovery that another thread runs. Dropped, it is called off or waited for: it may write, and a node that has ended
/// must leave its files to the next one.
struct RecoveryElsewhere(Arc<Mutex<Progress>>);

#[derive(Default)]
struct Progress {
    waiting: Option<LogRecovery>,
    done: Option<RecoveredLog>,
}

impl RecoveryElsewhere {
    fn new(recovery: LogRecovery) -> RecoveryElsewhere {
        RecoveryElsewhere(Arc::new(Mutex::new(Progress { waiting: Some(recovery), done: None })))
    }

    fn work(&self) -> Box<dyn FnOnce() + Send> {
        let progress = Arc::clone(&self.0);
        Box::new(move || {
            let mut progress = lock(&progress);
            progress.done = progress.waiting.take().map(LogRecovery::run);
        })
    }

    /// `None` if no thread has run it.
    fn finish(self) -> Option<RecoveredLog> {
        lock(&self.0).done.take()
    }
}

impl Drop for RecoveryElsewhere {
    fn drop(&mut self) {
        *lock(&self.0) = Progress::default();
    }
}
