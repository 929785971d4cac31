//! The operations that the broker calls on a host: appends, reads, the read gate and administration. Appends
//! and the read gate need responses from other replicas, so they return a receiver for their result instead
//! of blocking.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use chronik_log::{FoundBatch, ReadPlan};
use chronik_wire::types::{LeaderEpoch, NodeId, Offset, PartitionKey};
use tokio::sync::oneshot;

use super::Host;
use crate::config::TopicSettings;
use crate::error::{AppendError, ReadError, ReplicaError};
use crate::gate::{GateDeadline, GateError, GateErrorKind, GatePass, GateWait, LogPosition, Ticket};
use crate::members::TargetMember;
use crate::producers::VerificationGuard;
use crate::replica::{
    AbortedTransaction, Acks, AppendCondition, AppendReceiver, AppendRequest, Cleanup, EndMarker, EpochEnd,
    ProducerState, ReadView, Replica, TimestampedOffset,
};
use crate::shared::{RetentionReports, Shared};

impl Host {
    /// Queues one record batch for appending; its base offset and leader epoch are set when it is proposed.
    /// The caller must have validated its magic (2), CRC, counts and size. An append that is still pending at
    /// `deadline_ms` fails.
    pub fn append(
        &mut self,
        key: PartitionKey,
        batch: BytesMut,
        acks: Acks,
        deadline_ms: u64,
    ) -> AppendReceiver {
        let condition = AppendCondition::Unconditional;
        self.submit(key, AppendRequest { batch, acks, condition, deadline_ms, order: None })
    }

    /// Like [`Host::append`], with a condition and an order.
    pub fn submit(&mut self, key: PartitionKey, request: AppendRequest) -> AppendReceiver {
        let hosted = self.replicas.contains(key) || self.unopened.contains(key);
        let append = |replica: &mut Replica, shared: &mut Shared| {
            replica.append(request, &shared.env, &mut shared.queues)
        };
        self.replicas.with_replica(key, append).unwrap_or_else(|| {
            let error = if hosted { AppendError::Storage } else { AppendError::NotHosted(key) };
            resolved_receiver(Err(error))
        })
    }

    /// Checks whether a client's transactional batch must first be verified with its transaction coordinator
    /// (KIP-890). If so, returns the guard for [`AppendCondition::Verified`]. `None` means that
    /// the batch can be submitted immediately.
    pub fn begin_transaction_verification(
        &mut self,
        key: PartitionKey,
        producer: i64,
        epoch: i16,
    ) -> Option<VerificationGuard> {
        self.replicas.with_replica(key, |replica, shared| {
            replica.begin_transaction_verification(producer, epoch, &shared.env)
        })?
    }

    /// Whether the producer's transaction is open on this partition, or `guard` is still valid. If so, a
    /// batch that the caller appends before it releases its borrow of the host precedes the transaction's
    /// marker.
    pub fn is_transaction_verified(
        &self,
        key: PartitionKey,
        producer: i64,
        epoch: i16,
        guard: Option<VerificationGuard>,
    ) -> bool {
        self.replica(key).is_some_and(|replica| replica.is_transaction_verified(producer, epoch, guard))
    }

    /// Appends a commit or abort marker, and completes like an append with `acks=all`. A marker for a
    /// transaction that has already ended succeeds as a duplicate, without an offset.
    pub fn append_marker(
        &mut self,
        key: PartitionKey,
        marker: EndMarker,
        deadline_ms: u64,
    ) -> AppendReceiver {
        self.submit(key, marker.to_request(deadline_ms))
    }

    /// Aborts a producer's open transaction without its coordinator. It fails unless the producer still has `state`.
    pub fn abort_if_unchanged(
        &mut self,
        key: PartitionKey,
        state: ProducerState,
        timestamp_ms: i64,
        deadline_ms: u64,
    ) -> AppendReceiver {
        let ProducerState { producer, epoch, last_sequence, last_timestamp_ms, .. } = state;
        let coordinator_epoch = state.coordinator_epoch.unwrap_or(0);
        let marker =
            EndMarker { producer, epoch, commit: false, coordinator_epoch, bumps_epoch: false, timestamp_ms };
        let start = state.open_transaction_start.unwrap_or(Offset::UNKNOWN);
        let condition = AppendCondition::Abandoned { start, last_sequence, last_timestamp_ms };
        self.submit(key, AppendRequest { condition, ..marker.to_request(deadline_ms) })
    }

    /// Appends an entry that takes no offset. It completes once a majority of the voters has persisted it.
    pub fn append_empty_entry(&mut self, key: PartitionKey, deadline_ms: u64) -> AppendReceiver {
        let (batch, condition) = (BytesMut::new(), AppendCondition::EmptyEntry);
        self.submit(key, AppendRequest { batch, acks: Acks::All, condition, deadline_ms, order: None })
    }

    /// Enters the read gate. A [`GatePass`] guarantees that this replica has applied everything that was
    /// committed before this call. The result arrives by `deadline_ms`, or after the configured `gate_cap_ms`
    /// if that is sooner.
    pub fn enter_gate(
        &mut self,
        key: PartitionKey,
        deadline_ms: u64,
    ) -> oneshot::Receiver<Result<GatePass, GateError>> {
        self.enter_gate_with_ticket(key, self.status_board().ticket(), GateDeadline::at(deadline_ms))
    }

    /// Like [`Host::enter_gate`], but for everything that was committed before `ticket` was taken. The reads of one
    /// request thus share a round trip even if they enter at different times.
    pub fn enter_gate_with_ticket(
        &mut self,
        key: PartitionKey,
        ticket: Ticket,
        deadline: GateDeadline,
    ) -> oneshot::Receiver<Result<GatePass, GateError>> {
        self.run_at_gate(key, |replica, shared| replica.enter_gate(ticket, deadline, shared))
    }

    /// Continues a read whose pass names an [acknowledged](GatePass::acknowledged) entry. The new pass guarantees
    /// that this replica has applied that entry, or that it will never be committed.
    pub fn await_acknowledged(
        &mut self,
        key: PartitionKey,
        acknowledged: LogPosition,
        deadline: GateDeadline,
    ) -> oneshot::Receiver<Result<GatePass, GateError>> {
        self.run_at_gate(key, |replica, shared| replica.await_acknowledged(acknowledged, deadline, shared))
    }

    fn run_at_gate(
        &mut self,
        key: PartitionKey,
        enter: impl FnOnce(&mut Replica, &mut Shared) -> oneshot::Receiver<Result<GatePass, GateError>>,
    ) -> oneshot::Receiver<Result<GatePass, GateError>> {
        self.replicas.with_replica(key, enter).unwrap_or_else(|| {
            let stopped = self.unopened.contains(key);
            let kind = if stopped { GateErrorKind::Stopped } else { GateErrorKind::Removed };
            resolved_receiver(Err(GateError {
                kind,
                leader: self.replicas.get(key).and_then(Replica::leader),
            }))
        })
    }

    /// Returns what the reads at a replica are waiting for, or `None` if there are none.
    pub fn gate_wait(&self, key: PartitionKey) -> Option<GateWait> {
        let replica = self.replica(key).filter(|replica| replica.has_waiting_reads())?;
        Some(replica.gate_wait(&self.replicas.shared.env))
    }

    /// Notifies the leader of a partition that the follower here has failed a read, so that the leader serves its
    /// consumers itself for a while.
    pub fn report_failed_read(&mut self, key: PartitionKey) {
        self.replicas.with_replica(key, |replica, shared| replica.report_failed_read(&mut shared.outbox));
    }

    /// Whether a replica is running here, and its votes and acknowledgements count toward a quorum.
    pub fn is_voting(&self, key: PartitionKey) -> bool {
        self.replicas.get(key).is_some_and(|replica| replica.is_voting(&self.replicas.shared.env))
    }

    /// Returns a consistent view of a replica's state.
    ///
    /// # Errors
    /// The replica is not hosted here, or could not be opened.
    pub fn view(&self, key: PartitionKey) -> Result<ReadView, ReplicaError> {
        let replica = self.replicas.get(key).ok_or_else(|| self.unopened.request_error(key))?;
        Ok(replica.view(&self.replicas.shared.env))
    }

    /// Reads whole batches, from the one that contains `from` up to `up_to`, and never beyond the high
    /// watermark. Their total size is at most `max_bytes`, except that `at_least_one` returns the first batch
    /// regardless of its size.
    ///
    /// # Errors
    /// The replica is not hosted here or has stopped, `from` is out of range or awaits a late compaction, or the log
    /// cannot be read.
    pub fn read(
        &mut self,
        key: PartitionKey,
        from: Offset,
        up_to: Offset,
        max_bytes: usize,
        at_least_one: bool,
    ) -> Result<Vec<Bytes>, ReadError> {
        self.replica_for_read(key)?;
        let read =
            self.replicas.with_replica(key, |replica, _| replica.read(from, up_to, max_bytes, at_least_one));
        let read = read.unwrap_or(Err(ReadError::Stopped(key)));
        self.check_for_corruption(key, read)
    }

    /// Returns the size and the end of a [read](Self::read) that `max_bytes` cuts short, if the log can tell without reading
    /// the batches. The read itself reports any error.
    pub fn plan_read(
        &self,
        key: PartitionKey,
        from: Offset,
        up_to: Offset,
        max_bytes: usize,
    ) -> Option<ReadPlan> {
        self.replica_for_read(key).ok()?.log().plan_read(from, up_to, max_bytes).ok()?
    }

    /// Returns the result of a read unchanged. If the read found a corrupt or missing file, reports it for repair.
    fn check_for_corruption<T>(
        &mut self,
        key: PartitionKey,
        read: Result<T, ReadError>,
    ) -> Result<T, ReadError> {
        if let Err(ReadError::Storage(error)) = &read {
            self.replicas.with_replica(key, |replica, shared| replica.report_if_suspect(error, shared));
        }
        read
    }

    /// Returns the aborted transactions that may have records in `from..up_to`, in the order of their
    /// markers.
    ///
    /// # Errors
    /// The replica is not hosted here or has stopped.
    pub fn aborted_transactions(
        &self,
        key: PartitionKey,
        from: Offset,
        up_to: Offset,
    ) -> Result<Vec<AbortedTransaction>, ReadError> {
        self.replica_for_read(key)?.aborted_transactions(from, up_to)
    }

    /// Returns the state of the partition's producers, ordered by producer id.
    ///
    /// # Errors
    /// The replica is not hosted here or has stopped.
    pub fn producers(&self, key: PartitionKey) -> Result<Vec<ProducerState>, ReadError> {
        self.replica_for_read(key)?.producers()
    }

    /// Returns the base offset and largest timestamp of the first batch below `up_to` whose largest timestamp
    /// is at least `timestamp_ms`.
    ///
    /// # Errors
    /// The replica is not hosted here or has stopped, or the log cannot be read.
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

    /// Like [`Host::offset_for_timestamp`], but returns the batch itself, so that the caller can find the
    /// exact record. Only batches that end after `from` are considered.
    ///
    /// # Errors
    /// The replica is not hosted here or has stopped, or the log cannot be read.
    pub fn batch_for_timestamp(
        &mut self,
        key: PartitionKey,
        timestamp_ms: i64,
        from: Offset,
        up_to: Offset,
    ) -> Result<Option<FoundBatch>, ReadError> {
        let found = self.replica_for_read(key)?.batch_for_timestamp(timestamp_ms, from, up_to);
        self.check_for_corruption(key, found)
    }

    /// Returns the batch below `up_to` that has the largest timestamp.
    ///
    /// # Errors
    /// The replica is not hosted here or has stopped, or the log cannot be read.
    pub fn batch_with_max_timestamp(
        &mut self,
        key: PartitionKey,
        up_to: Offset,
    ) -> Result<Option<FoundBatch>, ReadError> {
        let found = self.replica_for_read(key)?.batch_with_max_timestamp(up_to);
        self.check_for_corruption(key, found)
    }

    /// Returns the end offset of the largest leader epoch that is not above `epoch`. Only applied entries are
    /// considered.
    ///
    /// # Errors
    /// The replica is not hosted here or has stopped, or the log cannot be read.
    pub fn epoch_end_offset(
        &self,
        key: PartitionKey,
        epoch: LeaderEpoch,
    ) -> Result<Option<EpochEnd>, ReadError> {
        self.replica_for_read(key)?.epoch_end_offset(epoch)
    }

    /// Returns the leader epoch in which the log start offset was written, if it is known.
    pub fn log_start_epoch(&self, key: PartitionKey) -> Option<LeaderEpoch> {
        self.replica_for_read(key).ok()?.log_start_epoch()
    }

    /// Starts a leadership transfer to the voter `to`, unless that is this node. Appends are rejected until
    /// the transfer completes or is aborted.
    ///
    /// # Errors
    /// The replica is not hosted here, has stopped or is not the leader, or `to` cannot take over now (see
    /// `replica/transfer`).
    pub fn transfer_leader(&mut self, key: PartitionKey, to: NodeId) -> Result<(), ReplicaError> {
        self.run_on_replica(key, |replica, shared| {
            replica.transfer_leader(to, &shared.env, &mut shared.queues)
        })
    }

    /// Starts a leadership transfer to the in-sync voter that is closest to the log end, preferring voters with
    /// free disk space. Does nothing if no other voter can lead.
    ///
    /// # Errors
    /// The replica is not hosted here, has stopped or is not the leader.
    pub fn step_down(&mut self, key: PartitionKey) -> Result<(), ReplicaError> {
        self.run_on_replica(key, |replica, shared| replica.step_down(&shared.env, &mut shared.queues))
    }

    /// Whether a graceful shutdown has begun with [`Host::step_down_all`].
    pub fn is_stopping(&self) -> bool {
        self.is_stopping
    }

    /// Starts a leadership transfer for every group that this host leads, before a graceful shutdown.
    pub fn step_down_all(&mut self) {
        self.is_stopping = true;
        self.replicas.for_each_replica(|replica, shared| {
            // This fails for groups that are not led here, which have nothing to transfer.
            let _ = replica.step_down(&shared.env, &mut shared.queues);
        });
    }

    /// Proposes `to` as the new log start offset, if it is above the current one. [`Host::view`] shows it
    /// once the entry is applied.
    ///
    /// # Errors
    /// The replica is not hosted here, has stopped or is not the leader, or `to` is above the high watermark.
    pub fn move_log_start(&mut self, key: PartitionKey, to: Offset) -> Result<(), ReplicaError> {
        self.run_on_replica(key, |replica, shared| {
            replica.move_log_start(to, &shared.env, &mut shared.queues)
        })
    }

    /// Reports the current wall-clock time, at which retention periods start. Call it before each periodic check, whose own
    /// time only has to have passed.
    pub fn set_wall_clock(&mut self, now_wall_ms: i64) {
        let env = &mut self.replicas.shared.env;
        env.wall_clock_offset_ms = Some(now_wall_ms.saturating_sub_unsigned(env.now_ms));
    }

    /// Makes a cleanup that a test has requested use only its own time. The host's estimate can be a few milliseconds late, and
    /// a test that advances the clock by exactly `delete.retention.ms` would then still find the tombstones.
    fn forget_wall_clock(&mut self) {
        self.replicas.shared.env.wall_clock_offset_ms = None;
    }

    /// Makes every leader on this host propose the retention, producer expiry and compaction that are due at
    /// this wall-clock time.
    pub fn run_retention(&mut self, now_wall_ms: i64) {
        self.replicas.for_each_replica(|replica, shared| replica.run_retention(now_wall_ms, false, shared));
    }

    /// Like [`run_retention`](Self::run_retention), but also for topics whose retention applies only on request.
    pub fn run_requested_retention(&mut self, now_wall_ms: i64) {
        self.forget_wall_clock();
        self.replicas.for_each_replica(|replica, shared| replica.run_retention(now_wall_ms, true, shared));
    }

    /// Starts the retention and compaction that are due for one replica at this wall-clock time.
    ///
    /// Returns true if the replica has no cleanup left to do; call it again until it does. A follower is up to date
    /// only after it has also applied what its leader had applied when the leader returned true.
    pub fn run_cleanup_step(&mut self, key: PartitionKey, now_wall_ms: i64, cleanup: Cleanup) -> bool {
        self.forget_wall_clock();
        let clean_up = |replica: &mut Replica, shared: &mut Shared| {
            replica.stop_reason().is_some() || replica.run_cleanup_step(now_wall_ms, cleanup, shared)
        };
        self.replicas.with_replica(key, clean_up).unwrap_or(true)
    }

    /// Returns the total and the free size of the volume that holds the logs, in bytes. Returns `None` for
    /// in-memory logs, or if the disk cannot be queried.
    pub fn total_and_free_disk_bytes(&self) -> Option<(u64, u64)> {
        let disk = &self.replicas.shared.env.disk;
        Some((disk.volume_bytes().ok()??, disk.available_bytes().ok()??))
    }

    /// Makes every leader on this host propose the compaction that is due, without waiting for the next
    /// retention check. All replicas also schedule their pending background tasks.
    pub fn run_compaction(&mut self, now_wall_ms: i64) {
        self.replicas.for_each_replica(|replica, shared| replica.run_compaction(now_wall_ms, shared));
    }

    /// Retries postponed writes and schedules pending background tasks. It deletes no records.
    pub fn run_housekeeping(&mut self) {
        self.replicas.for_each_replica(Replica::run_housekeeping);
    }

    /// Makes a leader propose the deletion of the records that exceed `retention.bytes`.
    pub fn enforce_retention_bytes(&mut self, key: PartitionKey) {
        self.replicas.with_replica(key, |replica, shared| replica.propose_retention(0, None, shared));
    }

    /// Takes what the leaders have reported about retention since the last call.
    pub fn take_retention_reports(&mut self) -> RetentionReports {
        std::mem::take(&mut self.replicas.shared.outbox.retention)
    }

    /// Sets the target membership of a group; unknown partitions are ignored. The leader moves the group
    /// there one change at a time, and [`Replica::has_reached_target`] reports when it is done.
    pub fn set_target_members(&mut self, key: PartitionKey, target: Vec<TargetMember>) {
        self.replicas
            .with_replica(key, |replica, shared| replica.set_target_members(target, &mut shared.queues));
    }

    /// Makes the leader report again through [`Host::take_completed_reassignments`] once its group has
    /// reached its target membership. Setting an unchanged target triggers no report, and a new reassignment
    /// looks unchanged if this node never saw the target in between.
    pub fn request_completion_report(&mut self, key: PartitionKey) {
        self.replicas
            .with_replica(key, |replica, shared| replica.request_completion_report(&mut shared.queues));
    }

    /// Replaces the topic settings of a replica; unknown partitions are ignored.
    pub fn set_topic_settings(&mut self, key: PartitionKey, settings: TopicSettings) {
        self.replicas.with_replica(key, |replica, shared| replica.set_topic_settings(settings, shared));
    }

    /// Replaces the log settings of a replica; unknown partitions are ignored. The host's
    /// [`SyncMode`](crate::SyncMode) overrides the `fsync` flag.
    pub fn set_log_config(&mut self, key: PartitionKey, config: Arc<chronik_log::LogConfig>) {
        self.replicas.with_replica(key, |replica, shared| replica.set_log_config(config, shared));
    }

    fn replica_for_read(&self, key: PartitionKey) -> Result<&Replica, ReadError> {
        let missing = || {
            if self.unopened.contains(key) { ReadError::Stopped(key) } else { ReadError::NotHosted(key) }
        };
        self.replicas.get(key).ok_or_else(missing)
    }

    fn run_on_replica(
        &mut self,
        key: PartitionKey,
        f: impl FnOnce(&mut Replica, &mut Shared) -> Result<(), ReplicaError>,
    ) -> Result<(), ReplicaError> {
        if !self.replicas.contains(key) {
            return Err(self.unopened.request_error(key));
        }
        let done = self.replicas.with_replica(key, f);
        done.unwrap_or_else(|| {
            let reason = self.replicas.get(key).and_then(|replica| replica.stop_reason());
            Err(ReplicaError::Stopped { key, reason: reason.unwrap_or("broken invariant").to_owned() })
        })
    }
}

fn resolved_receiver<T>(value: T) -> oneshot::Receiver<T> {
    let (sender, receiver) = oneshot::channel();
    // This cannot fail, because the receiver has not been dropped.
    let _ = sender.send(value);
    receiver
}
