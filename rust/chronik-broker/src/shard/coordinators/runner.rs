//! Runs the active coordinator of a partition on the partition's leader.
//!
//! One task per coordinator handles requests, markers and timeouts sequentially, so the state machine needs
//! no lock and its appends keep their order. Replies and marker requests are held back until they are
//! confirmed, in one of two ways:
//!
//! - An output that comes with an append waits until that append is committed.
//! - Any other output waits at the read gate, which is entered after the output was produced.
//!
//! Either proves that this node was still the leader when it produced the output, so a deposed coordinator never
//! returns stale state. An earlier append does not prove that, because it may have been committed just before an election.
//! Outputs are released in order, because each may depend on all earlier appends.
//!
//! The record that completes a transaction *lingers* until the next output, usually the producer's next transaction, so that
//! both share a sync. The EndTxn response depends only on the decision and the markers, which are already committed.

use std::cell::RefMut;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

use chronik_coordinator::coordinator::{CoordinatorBatch, Inputs, MarkerRequest, Output, RequestId};
use chronik_coordinator::groups::Groups;
use chronik_coordinator::registry::RegistryCoordinator;
use chronik_coordinator::share::ShareCoordinator;
use chronik_coordinator::transactions::TransactionCoordinator;
use chronik_coordinator::{StateFull, StateLimit};
use chronik_metadata::{Action, MetaImage};
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{
    Acks, AppendError, AppendReceiver, Charge, GateError, GateErrorKind, GatePass, Host, LeaderChange,
    MemoryUse, ReadView,
};
use chronik_wire::batch::{BatchBuilder, BuildError};
use chronik_wire::types::{LeaderEpoch, PartitionKey};
use tokio::sync::{mpsc, oneshot, watch};

use super::Coordinators;
use super::kinds::CoordinatorKind;
use super::partition::{CoordinatorPartition, MarkerApplied};
use super::topics::InternalTopic;
use crate::limits;
use crate::state::backup_pause::CommitGuard;
use crate::state::cluster_clock::ClusterClock;
use crate::state::coordinators::{QueuedRequest, VerifiedTransaction};
use crate::state::counters::increment;
use crate::state::fences::CoordinatorTerm;
use crate::state::runtime::{random_u128, run_in_task, sleep_until_clock};

/// The base sequence of a batch without sequence numbers.
const NO_SEQUENCE: i32 = -1;

impl Coordinators {
    /// Starts or stops a partition's coordinator after a leadership change. Ignores changes that affect only
    /// the ISR, and partitions without a coordinator.
    pub(crate) fn on_leadership(self: &Rc<Self>, change: &LeaderChange) {
        self.on_leadership_of::<Groups>(change);
        self.on_leadership_of::<TransactionCoordinator>(change);
        self.on_leadership_of::<ShareCoordinator>(change);
        self.on_leadership_of::<RegistryCoordinator>(change);
    }

    fn on_leadership_of<K: CoordinatorKind>(self: &Rc<Self>, change: &LeaderChange) {
        let Some(partition) = K::partitions(self).get(change.key) else { return };
        let epoch = (change.leader == Some(self.config.node)).then_some(change.epoch);
        if partition.leader_epoch.get() == epoch {
            return;
        }
        // Stop the coordinator even if this node also leads the new epoch, because another leader may have
        // written in between.
        K::active(&self.active).unregister(change.key);
        partition.leader_epoch.set(epoch);
        if epoch.is_some() && !partition.is_running.replace(true) {
            self.runtime.spawn(Box::pin(supervise_coordinator::<K>(Rc::clone(self), change.key, partition)));
        }
    }

    /// Writes the adjustments to the losses in `image`, and settles those. No request is served in between, so repeating
    /// it after a failure moves no position that was stored after the loss.
    async fn adjust_to_losses<K: CoordinatorKind>(
        &self,
        key: PartitionKey,
        partition: &CoordinatorPartition<K::State>,
        epoch: LeaderEpoch,
        image: &MetaImage,
    ) -> Option<()> {
        let records = K::adjust_to_losses(&partition.shared_state().read(), key, image);
        for chunk in records.chunks(limits::LOSS_RECORDS_PER_BATCH_MAX) {
            let batch = CoordinatorBatch { records: chunk.to_vec(), transaction: None };
            let bytes = encode_batch(&batch, self.runtime.wall_ms()).ok()?;
            let view = self.hosts.own_host().borrow().view(key).ok()?;
            (view.leader_epoch == epoch).then_some(())?;
            let outcome = self.hosts.own_host().borrow_mut().append(key, bytes, Acks::All, u64::MAX);
            outcome.await.ok()?.ok()?;
        }
        let deadline_ms = self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
        // A deposed leader may have found nothing to adjust in an outdated state.
        let gate = self.hosts.own_host().borrow_mut().enter_gate(key, deadline_ms);
        gate.await.ok()?.ok().filter(|_| partition.leader_epoch.get() == Some(epoch))?;
        let settle = Action::SettleLosses { coordinator: key, count: image.losses.count };
        let reply = self.controller.call(settle, deadline_ms).await.ok()?;
        self.controller.await_image(deadline_ms, |image| image.offset >= reply.offset).await.then_some(())
    }

    /// Returns the view of the local replica, if it is the established leader of `epoch`.
    fn view_as_leader(&self, key: PartitionKey, epoch: LeaderEpoch) -> Option<ReadView> {
        let view = self.hosts.own_host().borrow().view(key).ok()?;
        (view.is_established_leader && view.leader_epoch == epoch).then_some(view)
    }

    fn clock(&self) -> &ClusterClock {
        &self.evidence.context.node.clock
    }

    fn sample_clocks_and_random(&self) -> Inputs {
        let (now_ms, wall_ms) = (self.runtime.coordinator_clock_ms(), self.clock().now_ms(&*self.runtime));
        Inputs { now_ms, wall_ms, random: random_u128(&*self.runtime) }
    }
}

/// Runs the coordinator of a partition, and restarts it from the committed state if it panics.
async fn supervise_coordinator<K: CoordinatorKind>(
    shard: Rc<Coordinators>,
    key: PartitionKey,
    partition: Rc<CoordinatorPartition<K::State>>,
) {
    loop {
        let run = run_coordinator::<K>(Rc::clone(&shard), key, Rc::clone(&partition));
        if run_in_task(&*shard.runtime, run).await {
            return;
        }
        tracing::error!(
            topic = K::TOPIC.name(),
            partition = key.partition.0,
            "coordinator failed; restarting it"
        );
        K::active(&shard.active).unregister(key);
        shard.runtime.sleep_until(shard.runtime.now_ms() + limits::COORDINATOR_RETRY_MS).await;
    }
}

/// Runs the coordinator of a partition for as long as this node leads it, with a new instance in each leader
/// epoch.
async fn run_coordinator<K: CoordinatorKind>(
    shard: Rc<Coordinators>,
    key: PartitionKey,
    partition: Rc<CoordinatorPartition<K::State>>,
) {
    while let Some(epoch) = partition.leader_epoch.get() {
        match CoordinatorRunner::<K>::open(&shard, key, &partition, epoch).await {
            Some(runner) => {
                increment(&shard.counters.coordinators_opened);
                runner.serve().await;
            }
            None => shard.runtime.sleep_until(shard.runtime.now_ms() + limits::COORDINATOR_RETRY_MS).await,
        }
        if K::partitions(&shard).get(key).is_none() {
            break;
        }
    }
    partition.is_running.set(false);
}

/// Output of the state machine that is held back until its [`Confirmation`] arrives.
struct PendingOutput<R> {
    confirmation: Confirmation,
    replies: Vec<(RequestId, R)>,
    marker_requests: Vec<MarkerRequest>,
    /// Set for a batch that has lingered.
    _commit: Option<CommitGuard>,
}

/// A batch that the state machine has applied, but that is not appended yet.
struct LingeringBatch {
    batch: CoordinatorBatch,
    until_ms: u64,
    /// A backup waits for the batch, which would otherwise invalidate its cut.
    commit: CommitGuard,
}

/// The event that makes it safe to release the state machine's output.
enum Confirmation {
    /// The output's own append is committed.
    Append(AppendReceiver),
    /// The read gate confirms that this node is still the leader.
    Gate(GateReceiver),
}

type GateReceiver = oneshot::Receiver<Result<GatePass, GateError>>;

/// The result of waiting for a [`Confirmation`].
enum ConfirmationResult {
    Confirmed,
    /// The read gate failed. This node may still be the leader, but could not confirm it in time.
    Unconfirmed,
    /// An append failed, so the log may lack records that the state machine has already applied to itself.
    AppendFailed(AppendError),
}

/// Whether the coordinator keeps running.
#[derive(Debug, PartialEq, Eq)]
enum NextStep {
    Continue,
    Stop,
}

struct CoordinatorRunner<K: CoordinatorKind> {
    shard: Rc<Coordinators>,
    key: PartitionKey,
    /// The leader epoch in which this coordinator is active.
    epoch: LeaderEpoch,
    state_machine: K,
    inbox: mpsc::Receiver<QueuedRequest<K>>,
    markers: mpsc::UnboundedReceiver<MarkerApplied>,
    images: watch::Receiver<Arc<MetaImage>>,
    waiting: BTreeMap<RequestId, oneshot::Sender<K::Reply>>,
    last_request_id: u64,
    /// The memory of `state_machine`.
    charge: Charge,
    pending: VecDeque<PendingOutput<K::Reply>>,
    /// At most one batch per transactional id.
    lingering: Vec<LingeringBatch>,
    /// A request that waits until the timeouts that expired before it have been handled.
    deferred: Option<QueuedRequest<K>>,
    /// The earliest time for the next step of a cleanup, on the coordinator clock.
    next_cleanup_ms: i64,
    /// How many of the pending outputs must be confirmed before that step. Steps would otherwise pile up behind a slow sync, and
    /// then be applied in one turn.
    pending_before_cleanup: usize,
    /// Dropping this cancels the marker writers.
    running: watch::Sender<()>,
}

impl<K: CoordinatorKind> CoordinatorRunner<K> {
    /// Passes the read gate and activates the coordinator with the state that is applied at that point.
    /// Returns `None` if this node cannot confirm that it leads in `epoch`.
    async fn open(
        shard: &Rc<Coordinators>,
        key: PartitionKey,
        partition: &CoordinatorPartition<K::State>,
        epoch: LeaderEpoch,
    ) -> Option<CoordinatorRunner<K>> {
        let deadline_ms = shard.runtime.now_ms() + shard.config.gate_cap_ms;
        let gate = shard.hosts.own_host().borrow_mut().enter_gate(key, deadline_ms);
        if let Err(error) = gate.await.ok()? {
            if matches!(error.kind, GateErrorKind::Stopped | GateErrorKind::Removed) {
                partition.leader_epoch.set(None);
            }
            return None;
        }
        // The state machine's decisions depend on which topics exist, so catch up with the metadata first. If
        // the metadata quorum is unavailable, start with the local image.
        if shard.controller.pass_metadata_gate(deadline_ms).await.is_ok()
            && shard.clock().confirmed_ms().is_none()
        {
            // The node may have started with a wrong clock.
            shard.evidence.confirm_time().await;
        }
        let images = shard.metadata.subscribe();
        while let Some(image) =
            Some(shard.metadata.image()).filter(|image| image.losses.await_coordinator(key))
        {
            shard.adjust_to_losses::<K>(key, partition, epoch, &image).await?;
        }
        let view =
            shard.view_as_leader(key, epoch).filter(|_| partition.leader_epoch.get() == Some(epoch))?;
        let (state, markers) = partition.clone_state_and_subscribe_to_markers();
        let state_machine = K::activate(
            state,
            K::build_config(&shard.config, &shard.metadata.image()),
            shard.sample_clocks_and_random(),
        );
        let (sender, inbox) = mpsc::channel(limits::COORDINATOR_REQUESTS_QUEUED_MAX);
        let term = CoordinatorTerm { epoch, has_history: view.high_watermark.0 > 0 };
        K::active(&shard.active).register(key, term, sender);
        // Wakes the requests that wait for this coordinator to start.
        shard.view.notify();
        Some(CoordinatorRunner {
            shard: Rc::clone(shard),
            key,
            epoch,
            state_machine,
            inbox,
            markers,
            images,
            waiting: BTreeMap::new(),
            last_request_id: 0,
            charge: shard.config.memory.charge(K::TOPIC.memory_use(), 0),
            pending: VecDeque::new(),
            lingering: Vec::new(),
            deferred: None,
            next_cleanup_ms: 0,
            pending_before_cleanup: 0,
            running: watch::Sender::new(()),
        })
    }

    async fn serve(mut self) {
        let mut next = self.process_output(Output::default());
        while next == NextStep::Continue {
            next = self.handle_next_event().await;
        }
        K::active(&self.shard.active).unregister(self.key);
        // Drop the waiting requests, because their replies may depend on uncommitted state. The clients retry
        // at the next coordinator.
        self.waiting.clear();
        self.lingering.clear();
        self.deferred = None;
        self.inbox.close();
        drop(self.running);
        // Appends in flight may still commit. Wait for them, so that the next coordinator does not start from
        // a state that lacks them.
        for pending in self.pending {
            if let Confirmation::Append(outcome) = pending.confirmation {
                let _ = outcome.await;
            }
        }
    }

    /// Waits for the next event and handles it.
    async fn handle_next_event(&mut self) -> NextStep {
        let shard = Rc::clone(&self.shard);
        let deadline_ms = self.state_machine.next_deadline_ms();
        // Expired timeouts are handled before requests, in batches between which appends can complete.
        let is_due =
            deadline_ms.is_some_and(|deadline_ms| deadline_ms <= shard.runtime.coordinator_clock_ms());
        let may_expire = self.pending.len() < limits::COORDINATOR_PENDING_BEFORE_EXPIRY_MAX;
        let cleanup_ms = self.state_machine.has_unfinished_cleanup().then_some(self.next_cleanup_ms);
        let linger_end_ms = self.lingering.first().map(|oldest| oldest.until_ms);
        let linger = async {
            shard.runtime.sleep_until(linger_end_ms?).await;
            Some(())
        };
        tokio::select! {
            biased;
            marker = self.markers.recv() => match marker {
                Some(MarkerApplied { transaction, committed }) => {
                    let output = self.state_machine.on_marker(transaction, committed, shard.sample_clocks_and_random());
                    self.process_output(output)
                }
                None => NextStep::Stop,
            },
            outcome = next_confirmation(&mut self.pending) => self.on_confirmation(outcome),
            Some(()) = linger => self.process_output(Output::default()),
            // Metadata changes come before requests, because the client may already have seen the newest
            // metadata.
            changed = self.images.changed() => match changed {
                // The next instance adjusts to the loss before it starts.
                Ok(()) if shard.metadata.image().losses.await_coordinator(self.key) => NextStep::Stop,
                Ok(()) => {
                    self.state_machine.configure(K::build_config(&shard.config, &shard.metadata.image()));
                    NextStep::Continue
                }
                Err(_) => NextStep::Stop,
            },
            () = sleep_until_clock(&*shard.runtime, cleanup_ms), if self.pending_before_cleanup == 0 && !is_due => {
                let output = self.state_machine.continue_cleanup(shard.sample_clocks_and_random());
                self.process_step(output)
            }
            queued = next_request(&mut self.deferred, &mut self.inbox), if !is_due => match queued {
                Some(queued) => self.handle_request(queued),
                None => NextStep::Stop,
            },
            () = sleep_until_clock(&*shard.runtime, deadline_ms), if may_expire => self.handle_deadlines().await,
        }
    }

    async fn handle_deadlines(&mut self) -> NextStep {
        self.state_machine.limit_expiry(self.shard.clock().confirmed_ms());
        let inputs = self.shard.sample_clocks_and_random();
        let output = self.state_machine.on_time(inputs);
        let next = self.process_step(output);
        if self.state_machine.next_deadline_ms().is_some_and(|deadline_ms| deadline_ms <= inputs.now_ms) {
            sleep_until_clock(&*self.shard.runtime, Some(self.next_cleanup_ms)).await;
        }
        next
    }

    /// Processes the output of a bounded step, and leaves the shard time for other work before the next one.
    fn process_step(&mut self, output: Output<K::Reply>) -> NextStep {
        let has_appends = !output.batches.is_empty();
        let next = self.process_output(output);
        if has_appends {
            self.pending_before_cleanup = self.pending.len();
        }
        self.next_cleanup_ms = self.shard.runtime.coordinator_clock_ms() + limits::COORDINATOR_STEP_PAUSE_MS;
        next
    }

    fn handle_request(&mut self, queued: QueuedRequest<K>) -> NextStep {
        // One slot has just become free, so the inbox was full and has rejected any further request.
        if self.inbox.capacity() <= 1 {
            self.report_overload();
        }
        // The clock is read once, because a test may advance it at any moment.
        let inputs = self.shard.sample_clocks_and_random();
        // A deadline may have passed while this coordinator waited for the request. Without this check, a
        // heartbeat could renew a session that has already expired, and EndTxn could commit a transaction
        // that has timed out.
        if self.state_machine.next_deadline_ms().is_some_and(|deadline_ms| deadline_ms <= inputs.now_ms) {
            self.deferred = Some(queued);
            return NextStep::Continue;
        }
        let QueuedRequest { request, verified, reply } = queued;
        if let Some(VerifiedTransaction { producer, epoch, guard }) = verified
            && !self.host().is_transaction_verified(self.key, producer, epoch, guard)
        {
            // The transaction has ended since it was verified, and an append would reopen it. Drop the
            // request; the client's retry is verified again.
            increment(&self.shard.counters.verifications_lapsed);
            return NextStep::Continue;
        }
        if self.waiting.len() >= limits::COORDINATOR_REQUESTS_WAITING_MAX {
            self.waiting.retain(|_, waiting| !waiting.is_closed());
        }
        if self.waiting.len() >= limits::COORDINATOR_REQUESTS_WAITING_MAX {
            // Overloaded, so drop the request. The client gets NOT_COORDINATOR, and its coordinator lookup
            // acts as a backoff.
            self.report_overload();
            return NextStep::Continue;
        }
        self.last_request_id += 1;
        let request_id = RequestId(self.last_request_id);
        assert!(self.waiting.insert(request_id, reply).is_none(), "{request_id:?} was assigned twice");
        let (memory, usage) = (&self.shard.config.memory, K::TOPIC.memory_use());
        // Only the registry's two copies count against new schemas, because the rest of its share is a cache.
        let used = if usage == MemoryUse::Schemas { 2 * self.charge.bytes() } else { memory.used(usage) };
        self.state_machine.capacity().set_memory(used, memory.share(usage));
        let may_linger = self.state_machine.is_repeated_after_failover(&request);
        let output = self.state_machine.handle(request_id, request, inputs);
        self.report_size_limit_rejection();
        if !may_linger {
            return self.process_output(output);
        }
        self.record_on_timeline(&output.batches);
        let until_ms = self.shard.runtime.now_ms() + limits::COORDINATOR_LINGER_MS;
        for batch in output.batches {
            let commit = self.shard.evidence.context.node.backup_pause.extend_commit();
            self.lingering.push(LingeringBatch { batch, until_ms, commit });
        }
        self.send_replies(output.replies);
        NextStep::Continue
    }

    fn record_on_timeline(&self, batches: &[CoordinatorBatch]) {
        let Some(timeline) = &self.shard.config.timeline else { return };
        for change in batches.iter().flat_map(|batch| &batch.records).filter_map(K::TIMELINE_CHANGE) {
            timeline.record_coordinator_change(self.shard.runtime.now_us(), self.shard.config.node, change);
        }
    }

    fn report_overload(&self) {
        let (topic, partition, count) =
            (K::TOPIC.name(), self.key.partition, self.inbox.len() + self.waiting.len());
        let message = format!(
            "{count} requests wait for the coordinator of {topic}-{partition}; further ones must retry"
        );
        self.shard.config.reached_limits.record("coordinator_requests", message);
    }

    /// Counts and logs a request that was rejected because of the size of the state.
    fn report_size_limit_rejection(&mut self) {
        let Some(StateFull { kind, used, added, limit }) = self.state_machine.take_state_full_rejection()
        else {
            return;
        };
        increment(&self.shard.counters.state_limit_rejections);
        let (name, unit, alternative) = match kind {
            StateLimit::Memory => ("coordinator_memory", "bytes of memory", ", or raise --memory-limit"),
            StateLimit::Snapshot => ("coordinator_state", "bytes", ""),
            StateLimit::Entries => ("coordinator_state", "entries", ""),
        };
        let remedy = match K::TOPIC {
            InternalTopic::Schemas => "delete unused subjects permanently",
            InternalTopic::TransactionState => {
                "reuse transactional ids or lower transactional.id.expiration.ms"
            }
            _ => "delete unused groups or lower offsets.retention.minutes",
        };
        let (topic, partition) = (K::TOPIC.name(), self.key.partition);
        self.shard.config.reached_limits.record(
            name,
            format_args!(
                "rejecting a request to the coordinator of {topic}-{partition}: {used} of {limit} {unit} are \
                 in use, and it adds {added}; {remedy}{alternative}"
            ),
        );
    }

    /// Appends the state machine's batches, and holds back its replies and marker requests until they are confirmed.
    fn process_output(&mut self, output: Output<K::Reply>) -> NextStep {
        self.charge.set(self.state_machine.memory_bytes());
        let has_appends = !output.batches.is_empty();
        self.record_on_timeline(&output.batches);
        let earlier_count = self.pending.len();
        let lingering =
            std::mem::take(&mut self.lingering).into_iter().map(|entry| (entry.batch, Some(entry.commit)));
        for (batch, commit) in lingering.chain(output.batches.into_iter().map(|batch| (batch, None))) {
            assert!(!batch.records.is_empty(), "the coordinator produced an empty batch");
            let Ok(bytes) = encode_batch(&batch, self.shard.runtime.wall_ms()) else {
                tracing::error!(
                    topic = K::TOPIC.name(),
                    partition = self.key.partition.0,
                    records = batch.records.len(),
                    "cannot encode coordinator records; restarting the coordinator"
                );
                return NextStep::Stop;
            };
            increment(&self.shard.counters.coordinator_batches);
            // No deadline: after a timeout, the state machine could not know whether its records are in the
            // log. Each request has a deadline for its reply instead.
            let outcome = self.host().append(self.key, bytes, Acks::All, u64::MAX);
            let confirmation = Confirmation::Append(outcome);
            self.pending.push_back(PendingOutput {
                confirmation,
                replies: Vec::new(),
                marker_requests: Vec::new(),
                _commit: commit,
            });
        }
        let (mut replies, mut marker_requests) = (output.replies, self.state_machine.take_marker_requests());
        let early_reply_mutant =
            if has_appends { Mutant::CoordinatorRespondsEarly } else { Mutant::CoordinatorUngated };
        if is_injected(early_reply_mutant) {
            self.send_replies(std::mem::take(&mut replies));
        }
        if is_injected(Mutant::MarkersBeforeDecision) {
            self.spawn_marker_writers(std::mem::take(&mut marker_requests));
        }
        if replies.is_empty() && marker_requests.is_empty() {
            return NextStep::Continue;
        }
        match self.pending.range_mut(earlier_count..).next_back() {
            Some(own_append) => (own_append.replies, own_append.marker_requests) = (replies, marker_requests),
            None => {
                let deadline_ms = self.shard.runtime.now_ms() + self.shard.config.gate_cap_ms;
                let confirmation = Confirmation::Gate(self.host().enter_gate(self.key, deadline_ms));
                self.pending.push_back(PendingOutput {
                    confirmation,
                    replies,
                    marker_requests,
                    _commit: None,
                });
            }
        }
        NextStep::Continue
    }

    fn host(&self) -> RefMut<'_, Host> {
        self.shard.hosts.own_host().borrow_mut()
    }

    fn send_replies(&mut self, replies: Vec<(RequestId, K::Reply)>) {
        for (request_id, reply) in replies {
            assert!(
                request_id.0 <= self.last_request_id,
                "reply to {request_id:?}, which was never assigned"
            );
            if let Some(waiting) = self.waiting.remove(&request_id) {
                // The requester may have stopped waiting.
                let _ = waiting.send(reply);
            }
        }
    }

    fn spawn_marker_writers(&self, marker_requests: Vec<MarkerRequest>) {
        for marker_request in marker_requests {
            self.shard.spawn_marker_writer::<K>(
                self.key,
                self.epoch,
                marker_request,
                self.running.subscribe(),
            );
        }
    }

    fn on_confirmation(&mut self, outcome: ConfirmationResult) -> NextStep {
        let oldest = self.pending.pop_front();
        self.pending_before_cleanup = self.pending_before_cleanup.saturating_sub(1);
        let PendingOutput { confirmation, replies, marker_requests, .. } =
            oldest.expect("a confirmation belongs to the oldest pending output");
        // A follower passes the read gate too, once it has applied the records of the next coordinator.
        if matches!(confirmation, Confirmation::Gate(_))
            && self.shard.view_as_leader(self.key, self.epoch).is_none()
        {
            return NextStep::Stop;
        }
        match outcome {
            ConfirmationResult::Confirmed => {
                self.spawn_marker_writers(marker_requests);
                self.send_replies(replies);
                NextStep::Continue
            }
            // Marker requests must not be lost. Stop, so that the next coordinator issues them again.
            ConfirmationResult::Unconfirmed if !marker_requests.is_empty() => NextStep::Stop,
            ConfirmationResult::Unconfirmed => {
                for (request_id, _) in replies {
                    self.waiting.remove(&request_id);
                }
                NextStep::Continue
            }
            ConfirmationResult::AppendFailed(error) => {
                tracing::info!(node = self.shard.config.node.0, topic = K::TOPIC.name(),
                    partition = self.key.partition.0, %error, "append failed; coordinator resigned");
                NextStep::Stop
            }
        }
    }
}

/// Returns the deferred request if there is one, otherwise the next request from the inbox.
async fn next_request<T>(deferred: &mut Option<T>, inbox: &mut mpsc::Receiver<T>) -> Option<T> {
    match deferred.take() {
        Some(request) => Some(request),
        None => inbox.recv().await,
    }
}

/// Waits for the confirmation of the oldest pending output. Never completes if nothing is pending.
async fn next_confirmation<R>(pending: &mut VecDeque<PendingOutput<R>>) -> ConfirmationResult {
    match pending.front_mut().map(|pending| &mut pending.confirmation) {
        Some(Confirmation::Append(outcome)) => match outcome.await {
            Ok(Ok(_)) => ConfirmationResult::Confirmed,
            Ok(Err(error)) => ConfirmationResult::AppendFailed(error),
            // The replica was dropped, so the result of the append is unknown.
            Err(_) => ConfirmationResult::AppendFailed(AppendError::TimedOut),
        },
        Some(Confirmation::Gate(gate)) => match gate.await {
            Ok(Ok(_)) => ConfirmationResult::Confirmed,
            Ok(Err(_)) | Err(_) => ConfirmationResult::Unconfirmed,
        },
        None => std::future::pending().await,
    }
}

fn encode_batch(batch: &CoordinatorBatch, wall_ms: i64) -> Result<bytes::BytesMut, BuildError> {
    let mut builder = BatchBuilder::new();
    if let Some(transaction) = batch.transaction {
        builder = builder.producer(transaction.producer, transaction.epoch, NO_SEQUENCE).transactional();
    }
    let records = batch.records.iter();
    records
        .fold(builder, |builder, record| builder.record(wall_ms, Some(&record.key), record.value.as_deref()))
        .build_mut()
}
