//! What the broker asks of a host. Every call returns at once; what takes time comes back through a receiver.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use chronik_log::FoundBatch;
use chronik_wire::types::{LeaderEpoch, NodeId, Offset, PartitionKey};
use tokio::sync::oneshot;

use super::Host;
use crate::config::TopicSettings;
use crate::error::{AppendError, ReadError, ReplicaError};
use crate::gate::{GateError, GateErrorKind, GatePass};
use crate::members::TargetMember;
use crate::producers::VerificationGuard;
use crate::replica::{
    AbortedTransaction, Acks, AppendCondition, AppendReceiver, AppendRequest, Cleanup, EndMarker, EpochEnd,
    ProducerState, ReadView, Replica, TimestampedOffset,
};
use crate::shared::Shared;
use crate::waiter::Waiter;

impl Host {
    /// Appends one record batch that the caller has validated: magic 2, CRC, counts, size. Its base offset and
    /// leader epoch are set here. The answer comes by `deadline_ms` at the latest.
    pub fn append(
        &mut self,
        key: PartitionKey,
        batch: BytesMut,
        acks: Acks,
        deadline_ms: u64,
    ) -> AppendReceiver {
        self.run_append(key, |replica, shared| {
            let condition = AppendCondition::Unconditional;
            replica.append(
                AppendRequest { batch, acks, condition, deadline_ms },
                &shared.env,
                &mut shared.queues,
            )
        })
    }

    /// Whether a client's batch of a transaction needs the word of its coordinator first: then the guard under which
    /// it is to be appended afterwards. `None`: append it at once.
    pub fn begin_verification(
        &mut self,
        key: PartitionKey,
        producer: i64,
        epoch: i16,
    ) -> Option<VerificationGuard> {
        self.replicas.with(key, |replica, shared| replica.begin_verification(producer, epoch, &shared.env))?
    }

    /// Whether a producer's transaction is open here, or the guard is in force still: what is appended before this host
    /// is let go of comes before any marker.
    pub fn is_transaction_verified(
        &self,
        key: PartitionKey,
        producer: i64,
        epoch: i16,
        guard: Option<VerificationGuard>,
    ) -> bool {
        self.replica(key).is_some_and(|replica| replica.is_transaction_verified(producer, epoch, guard))
    }

    /// As [`Host::append`], for a client's batch of a transaction. It is refused as unverified if its transaction is
    /// not open here and the guard, if there is one, is not in force any more. `requires_sequence_zero`: the transaction is one of
    /// version 2, whose first sequence number is 0.
    pub fn append_verified(
        &mut self,
        key: PartitionKey,
        batch: BytesMut,
        acks: Acks,
        deadline_ms: u64,
        guard: Option<VerificationGuard>,
        requires_sequence_zero: bool,
    ) -> AppendReceiver {
        let condition = AppendCondition::Verified { guard, requires_sequence_zero };
        let request = AppendRequest { batch, acks, condition, deadline_ms };
        self.run_append(key, |replica, shared| replica.append(request, &shared.env, &mut shared.queues))
    }

    /// Writes the end of a producer's transaction into a partition; answered like an append with `acks=all`. A marker
    /// whose transaction has ended already succeeds as a duplicate, without an offset.
    pub fn append_marker(
        &mut self,
        key: PartitionKey,
        marker: EndMarker,
        deadline_ms: u64,
    ) -> AppendReceiver {
        self.run_append(key, |replica, shared| {
            replica.append(marker.to_request(deadline_ms), &shared.env, &mut shared.queues)
        })
    }

    fn run_append(
        &mut self,
        key: PartitionKey,
        append: impl FnOnce(&mut Replica, &mut Shared) -> AppendReceiver,
    ) -> AppendReceiver {
        let hosted = self.replicas.contains(key) || self.unopened.contains(key);
        self.replicas.with(key, append).unwrap_or_else(|| {
            let error = if hosted { AppendError::Storage } else { AppendError::NotHosted(key) };
            resolved_receiver(Err(error))
        })
    }

    /// Enters the read gate. The pass means: everything acknowledged anywhere before this call is applied here.
    /// The answer comes by `deadline_ms`, or by the configured cap if that is sooner.
    pub fn enter_gate(
        &mut self,
        key: PartitionKey,
        deadline_ms: u64,
    ) -> oneshot::Receiver<Result<GatePass, GateError>> {
        let entered = self
            .replicas
            .with(key, |replica, shared| replica.enter_gate(deadline_ms, &shared.env, &mut shared.queues));
        entered.unwrap_or_else(|| {
            let stopped = self.unopened.contains(key);
            let kind = if stopped { GateErrorKind::Stopped } else { GateErrorKind::Removed };
            resolved_receiver(Err(GateError {
                kind,
                leader: self.replicas.get(key).and_then(Replica::leader),
            }))
        })
    }

    /// One consistent view of a replica.
    ///
    /// # Errors
    /// It is not hosted here, or could not be opened.
    pub fn view(&self, key: PartitionKey) -> Result<ReadView, ReplicaError> {
        let replica = self.replicas.get(key).ok_or_else(|| self.unopened.error(key))?;
        Ok(replica.view(&self.replicas.shared.env))
    }

    /// Whole batches from the one that holds `from` up to `up_to`, of at most `max_bytes` in all; with
    /// `at_least_one` the first is given whatever its size. Never past what is applied here.
    ///
    /// # Errors
    /// Not hosted, stopped, outside the log, or damaged bytes.
    pub fn read(
        &mut self,
        key: PartitionKey,
        from: Offset,
        up_to: Offset,
        max_bytes: usize,
        at_least_one: bool,
    ) -> Result<Vec<Bytes>, ReadError> {
        self.replica_for_read(key)?;
        let read = self.replicas.with(key, |replica, _| replica.read(from, up_to, max_bytes, at_least_one));
        let read = read.unwrap_or(Err(ReadError::Stopped(key)));
        self.check_for_corruption(key, read)
    }

    /// Passes the result of a read on. If the read met a corrupt or missing file, the replica stops and is replaced
    /// once a second read has confirmed that.
    fn check_for_corruption<T>(
        &mut self,
        key: PartitionKey,
        read: Result<T, ReadError>,
    ) -> Result<T, ReadError> {
        if let Err(ReadError::Storage(error)) = &read
            && let Some(file) = error.corrupt_file()
        {
            self.replicas.shared.env.counters.damage_refusals.increment();
            self.replicas.with(key, |replica, shared| replica.recheck_segment(file, &mut shared.queues));
        }
        read
    }

    /// The aborted transactions that may have records in `from..up_to`, in the order of their markers.
    ///
    /// # Errors
    /// Not hosted, or stopped.
    pub fn aborted_transactions(
        &self,
        key: PartitionKey,
        from: Offset,
        up_to: Offset,
    ) -> Result<Vec<AbortedTransaction>, ReadError> {
        self.replica_for_read(key)?.aborted_transactions(from, up_to)
    }

    /// What is known of the partition's producers, by id.
    ///
    /// # Errors
    /// Not hosted, or stopped.
    pub fn producers(&self, key: PartitionKey) -> Result<Vec<ProducerState>, ReadError> {
        self.replica_for_read(key)?.producers()
    }

    /// The first batch below `up_to` whose largest timestamp is at least `timestamp_ms`.
    ///
    /// # Errors
    /// Not hosted, stopped, or damaged bytes.
    pub fn offset_for_timestamp(
        &mut self,
        key: PartitionKey,
        timestamp_ms: i64,
        up_to: Offset,
    ) -> Result<Option<TimestampedOffset>, ReadError> {
        Ok(self
            .batch_for_timestamp(key, timestamp_ms, Offset(0), up_to)?
            .map(|found| TimestampedOffset { offset: found.base_offset, timestamp_ms: found.max_timestamp }))
    }

    /// As [`Host::offset_for_timestamp`], with the batch itself, for a caller that looks for the exact record, and only
    /// among batches that reach beyond `from`.
    ///
    /// # Errors
    /// Not hosted, stopped, or damaged bytes.
    pub fn batch_for_timestamp(
        &mut self,
        key: PartitionKey,
        timestamp_ms: i64,
        from: Offset,
        up_to: Offset,
    ) -> Result<Option<FoundBatch>, ReadError> {
        let found = self.replica_for_read(key)?.offset_for_timestamp(timestamp_ms, from, up_to);
        self.check_for_corruption(key, found)
    }

    /// The batch below `up_to` with the largest timestamp.
    ///
    /// # Errors
    /// Not hosted, stopped, or damaged bytes.
    pub fn max_timestamp(
        &mut self,
        key: PartitionKey,
        up_to: Offset,
    ) -> Result<Option<FoundBatch>, ReadError> {
        let found = self.replica_for_read(key)?.max_timestamp(up_to);
        self.check_for_corruption(key, found)
    }

    /// The end of the largest leader epoch not above `epoch`, among applied entries.
    ///
    /// # Errors
    /// Not hosted, stopped, or damaged bytes.
    pub fn epoch_end_offset(
        &self,
        key: PartitionKey,
        epoch: LeaderEpoch,
    ) -> Result<Option<EpochEnd>, ReadError> {
        self.replica_for_read(key)?.epoch_end_offset(epoch)
    }

    /// Parks a waiter: it is woken when the high watermark, the log start, role or leader change, and when the
    /// replica stops or goes. `false` if the replica is not here or too many wait.
    pub fn park(&mut self, key: PartitionKey, waiter: &Arc<Waiter>) -> bool {
        self.replicas.with(key, |replica, _| replica.park(waiter)).unwrap_or(false)
    }

    /// Removes a parked waiter.
    pub fn unpark(&mut self, key: PartitionKey, waiter: &Arc<Waiter>) {
        self.replicas.with(key, |replica, _| replica.unpark(waiter));
    }

    /// Hands leadership of a partition to another voter. Appends are refused until it is decided.
    ///
    /// # Errors
    /// Not hosted, stopped, not led here, or `to` is no voter or has a full disk.
    pub fn transfer_leader(&mut self, key: PartitionKey, to: NodeId) -> Result<(), ReplicaError> {
        self.run_command(key, |replica, shared| replica.transfer_leader(to, &shared.env, &mut shared.queues))
    }

    /// Hands leadership to the live member closest to the log end.
    ///
    /// # Errors
    /// Not hosted, stopped, or not led here.
    pub fn step_down(&mut self, key: PartitionKey) -> Result<(), ReplicaError> {
        self.run_command(key, |replica, shared| replica.step_down(&shared.env, &mut shared.queues))
    }

    /// Hands every leadership of this host over, before a graceful stop.
    pub fn step_down_all(&mut self) {
        self.replicas.with_each(|replica, shared| {
            // Groups that are not led here have nothing to hand over.
            let _ = replica.step_down(&shared.env, &mut shared.queues);
        });
    }

    /// Proposes that records below `to` are dropped. Visible in the view once applied.
    ///
    /// # Errors
    /// Not hosted, stopped, not led here, or `to` lies above the high watermark.
    pub fn move_log_start(&mut self, key: PartitionKey, to: Offset) -> Result<(), ReplicaError> {
        self.run_command(key, |replica, shared| replica.move_log_start(to, &shared.env, &mut shared.queues))
    }

    /// Lets every leader of this host propose what retention and the age of producers ask for at this wall-clock
    /// time.
    pub fn run_retention(&mut self, now_wall_ms: i64) {
        self.replicas.with_each(|replica, shared| replica.run_retention(now_wall_ms, shared));
    }

    /// Starts the retention and compaction that are due for one replica at this wall-clock time.
    ///
    /// Returns true if the replica has no cleanup left to do; call it again until it does. A follower is up to date
    /// only after it has also applied what its leader had applied when the leader returned true.
    pub fn clean_up(&mut self, key: PartitionKey, now_wall_ms: i64, cleanup: Cleanup) -> bool {
        let clean_up = |replica: &mut Replica, shared: &mut Shared| {
            replica.stop_reason().is_some() || replica.clean_up(now_wall_ms, cleanup, shared)
        };
        self.replicas.with(key, clean_up).unwrap_or(true)
    }

    /// Size of the volume that the logs are on, and how much of it is free; `None` for logs in memory.
    pub fn volume_bytes(&self) -> Option<(u64, u64)> {
        let disk = &self.replicas.shared.env.disk;
        Some((disk.volume_bytes().ok()??, disk.available_bytes().ok()??))
    }

    /// Lets every leader of this host look for something to compact, without waiting for the next look at retention.
    pub fn run_compaction(&mut self, now_wall_ms: i64) {
        self.replicas.with_each(|replica, shared| replica.run_compaction(now_wall_ms, shared));
    }

    /// Says who shall belong to the group of a replica; unknown partitions are ignored. Its leader sees to it, one step
    /// after another, and [`Replica::has_reached_target`] tells when it has arrived.
    pub fn set_target(&mut self, key: PartitionKey, target: Vec<TargetMember>) {
        self.replicas
            .with(key, |replica, shared| replica.set_target(target, &shared.env, &mut shared.queues));
    }

    /// Has a leader tell again once its group has reached its target ([`Host::take_completed_reassignments`]): also where it had the
    /// same target before, and another in between that it never heard of.
    pub fn request_completion_report(&mut self, key: PartitionKey) {
        self.replicas
            .with(key, |replica, shared| replica.request_completion_report(&shared.env, &mut shared.queues));
    }

    /// Replaces the topic settings of a replica; unknown partitions are ignored.
    pub fn set_settings(&mut self, key: PartitionKey, settings: TopicSettings) {
        self.replicas.with(key, |replica, shared| replica.set_settings(settings, shared));
    }

    /// Replaces the log settings of a replica; unknown partitions are ignored. Whether the log syncs stays what the
    /// host's [`SyncMode`](crate::SyncMode) says.
    pub fn set_log_config(&mut self, key: PartitionKey, config: Arc<chronik_log::LogConfig>) {
        self.replicas.with(key, |replica, shared| replica.set_log_config(config, shared));
    }

    fn replica_for_read(&self, key: PartitionKey) -> Result<&Replica, ReadError> {
        let missing = || {
            if self.unopened.contains(key) { ReadError::Stopped(key) } else { ReadError::NotHosted(key) }
        };
        self.replicas.get(key).ok_or_else(missing)
    }

    fn run_command(
        &mut self,
        key: PartitionKey,
        f: impl FnOnce(&mut Replica, &mut Shared) -> Result<(), ReplicaError>,
    ) -> Result<(), ReplicaError> {
        if !self.replicas.contains(key) {
            return Err(self.unopened.error(key));
        }
        let done = self.replicas.with(key, f);
        done.unwrap_or_else(|| {
            let reason = self.replicas.get(key).and_then(|replica| replica.stop_reason());
            Err(ReplicaError::Stopped { key, reason: reason.unwrap_or("broken invariant").to_owned() })
        })
    }
}

fn resolved_receiver<T>(value: T) -> oneshot::Receiver<T> {
    let (sender, receiver) = oneshot::channel();
    // The receiver is right here.
    let _ = sender.send(value);
    receiver
}
