//! The state that the replicas of a host share: the [`Environment`], the [`Outbox`] and the [`WorkQueues`].
//!
//! A function borrows only those that it uses, so its signature shows whether it can send a message or schedule work.

mod environment;
mod outbox;
mod turn_signal;
mod work_queues;

use std::sync::Arc;

use chronik_log::Disk;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::config::HostConfig;
use crate::counters::ReplicaCounters;
use crate::gate::UpdateSignal;
use crate::message::ReplicaMessage;
use turn_signal::TurnSignal;

pub(crate) use environment::Environment;
pub(crate) use outbox::Outbox;
pub use outbox::{DiskActivity, ExpiredRecords, LeaderChange, RetentionReports, SuspectFile};
pub(crate) use work_queues::WorkQueues;

/// The environment, outbox and work queues together, for the host and for those methods of
/// [`Replica`](crate::Replica) that need all three. The components of a replica never receive it.
pub(crate) struct Shared {
    pub(crate) env: Environment,
    pub(crate) outbox: Outbox,
    pub(crate) queues: WorkQueues,
}

impl Shared {
    pub(crate) fn new(
        config: HostConfig,
        disk: Arc<dyn Disk>,
        counters: Arc<ReplicaCounters>,
        wake: Arc<dyn Fn() + Send + Sync>,
    ) -> Shared {
        let signal = Arc::new(TurnSignal::new(Arc::clone(&wake)));
        Shared {
            outbox: Outbox::new(Arc::clone(&signal)),
            queues: WorkQueues::new(signal, config.catch_up_bytes_max),
            env: Environment::new(config, disk, counters, UpdateSignal::new(wake)),
        }
    }

    /// Whether a replica is dirty, a message is waiting to be sent, or reads may be decided.
    pub(crate) fn needs_turn(&self) -> bool {
        !self.queues.dirty.is_empty()
            || self.outbox.has_messages()
            || self.queues.has_status_work
            || self.env.status_signal.is_set()
    }

    /// Ends a turn and returns its outgoing messages. Wakes the I/O layer again if work is left.
    pub(crate) fn end_turn(&mut self) -> Vec<(NodeId, PartitionKey, ReplicaMessage)> {
        let messages = self.outbox.take_messages();
        self.queues.end_turn();
        messages
    }

    /// Drops the status, the queued work and the pending reports of a removed replica. A turn that it has requested
    /// still runs, because the broker collects leader changes after turns.
    pub(crate) fn forget_replica(&mut self, key: PartitionKey) {
        self.env.board.publish(key, None, &[]);
        self.queues.cancel_work(key);
        self.outbox.drop_reports_of(key);
    }
}
