//! The active coordinator of a partition, on the node that leads it.
//!
//! One task per coordinator does everything in the order in which it comes, so the machine needs no lock and what it
//! appends keeps its order. A reply waits behind the newest append at its time, because it may rest on any before it.
//! If there is none it waits for the read gate, entered after the machine has spoken: the pass proves that this node
//! still led then, so that nothing a coordinator says is of the past.

use std::cell::RefMut;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

use chronik_coordinator::coordinator::{CoordinatorBatch, Inputs, MarkerOrder, Output, RequestId};
use chronik_coordinator::groups::Groups;
use chronik_coordinator::share::ShareCoordinator;
use chronik_coordinator::transactions::Transactions;
use chronik_metadata::MetaImage;
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{
    Acks, AppendError, AppendReceiver, GateError, GateErrorKind, GatePass, Host, LeaderChange,
};
use chronik_wire::batch::{BatchBuilder, BuildError};
use chronik_wire::types::{LeaderEpoch, PartitionKey};
use tokio::sync::{mpsc, oneshot, watch};

use super::Coordinators;
use super::active::{QueuedRequest, Verified};
use super::kinds::Kind;
use super::partition::{CoordinatorPartition, MarkerApplied};
use crate::counters::count;
use crate::limits;
use crate::runtime::{clock_reaches, has_ended, random_u128};

/// The sequence number of a batch that has none.
const NO_SEQUENCE: i32 = -1;

impl Coordinators {
    /// Leadership of a partition has changed, or what its leader says of itself.
    pub(crate) fn on_leadership(self: &Rc<Self>, change: &LeaderChange) {
        self.on_leadership_of::<Groups>(change);
        self.on_leadership_of::<Transactions>(change);
        self.on_leadership_of::<ShareCoordinator>(change);
    }

    fn on_leadership_of<K: Kind>(self: &Rc<Self>, change: &LeaderChange) {
        let Some(partition) = K::partitions(self).get(change.key) else { return };
        let epoch = (change.leader == Some(self.config.node)).then_some(change.epoch);
        if partition.leader_epoch.get() == epoch {
            return;
        }
        // Also from one leader epoch to the next: another leader may have written in between.
        K::active(&self.active).close(change.key);
        partition.leader_epoch.set(epoch);
        if epoch.is_some() && !partition.is_running.replace(true) {
            self.runtime.spawn(Box::pin(keep_coordinator::<K>(Rc::clone(self), change.key, partition)));
        }
    }

    fn inputs(&self) -> Inputs {
        let (now_ms, wall_ms) = (self.runtime.clock_ms(), self.runtime.wall_ms());
        Inputs { now_ms, wall_ms, random: random_u128(&*self.runtime) }
    }
}

/// Runs the coordinators of a partition. Should one break an invariant, another begins with what is in the log.
async fn keep_coordinator<K: Kind>(
    shard: Rc<Coordinators>,
    key: PartitionKey,
    partition: Rc<CoordinatorPartition<K::State>>,
) {
    loop {
        let run = run_coordinator::<K>(Rc::clone(&shard), key, Rc::clone(&partition));
        if has_ended(&*shard.runtime, run).await {
            return;
        }
        tracing::error!(
            topic = K::TOPIC.name(),
            partition = key.partition.0,
            "coordinator failed; restarting it"
        );
        K::active(&shard.active).close(key);
        shard.runtime.sleep_until(shard.runtime.now_ms() + limits::COORDINATOR_RETRY_MS).await;
    }
}

/// Runs the coordinator of a partition for as long as this node leads it, anew in each leader epoch.
async fn run_coordinator<K: Kind>(
    shard: Rc<Coordinators>,
    key: PartitionKey,
    partition: Rc<CoordinatorPartition<K::State>>,
) {
    while let Some(epoch) = partition.leader_epoch.get() {
        match CoordinatorRunner::<K>::open(&shard, key, &partition, epoch).await {
            Some(runner) => {
                count(&shard.counters.coordinators_opened);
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

/// What the machine has said, and what that waits for.
struct Pending<R> {
    proof: Proof,
    replies: Vec<(RequestId, R)>,
    orders: Vec<MarkerOrder>,
}

/// What shows that the machine's words count.
enum Proof {
    /// Everything it has appended so far is committed.
    Append(AppendReceiver),
    /// This node leads.
    Gate(GateReceiver),
}

type GateReceiver = oneshot::Receiver<Result<GatePass, GateError>>;

/// How a proof came out.
enum Outcome {
    Proved,
    /// This node may lead still, but could not show it in time.
    Unproved,
    /// Records of the machine are not in the log.
    NotAppended(AppendError),
}

/// How a coordinator goes on.
#[derive(Debug, PartialEq, Eq)]
enum Next {
    Serve,
    Close,
}

struct CoordinatorRunner<K: Kind> {
    shard: Rc<Coordinators>,
    key: PartitionKey,
    /// The epoch in which it leads.
    epoch: LeaderEpoch,
    state_machine: K,
    inbox: mpsc::Receiver<QueuedRequest<K>>,
    markers: mpsc::UnboundedReceiver<MarkerApplied>,
    images: watch::Receiver<Arc<MetaImage>>,
    waiting: BTreeMap<RequestId, oneshot::Sender<K::Reply>>,
    last_request_id: u64,
    /// No log line about the size of the state before this time.
    next_limit_notice_ms: u64,
    pending: VecDeque<Pending<K::Reply>>,
    /// A request that waits until the deadlines that passed before it are handled.
    deferred: Option<QueuedRequest<K>>,
}

impl<K: Kind> CoordinatorRunner<K> {
    /// Passes the read gate and begins with what is applied then.
    async fn open(
        shard: &Rc<Coordinators>,
        key: PartitionKey,
        partition: &CoordinatorPartition<K::State>,
        epoch: LeaderEpoch,
    ) -> Option<CoordinatorRunner<K>> {
        let deadline_ms = shard.runtime.now_ms() + shard.config.gate_cap_ms;
        let gate = shard.hosts.own().borrow_mut().enter_gate(key, deadline_ms);
        if let Err(error) = gate.await.ok()? {
            if matches!(error.kind, GateErrorKind::Stopped | GateErrorKind::Removed) {
                partition.leader_epoch.set(None);
            }
            return None;
        }
        // A machine decides by the topics there are. Without a quorum that knows them it begins with those known here.
        let _ = shard.controller.pass_metadata_gate(deadline_ms).await;
        let view = shard.hosts.own().borrow().view(key).ok()?;
        if !view.confirmed || view.leader_epoch != epoch || partition.leader_epoch.get() != Some(epoch) {
            return None;
        }
        let mut images = shard.metadata.subscribe();
        images.mark_unchanged();
        let (state, markers) = partition.follow();
        let state_machine = K::lead(state, K::config(&shard.config, &shard.metadata.image()), shard.inputs());
        let (handle, inbox) = mpsc::channel(limits::COORDINATOR_REQUESTS_QUEUED_MAX);
        K::active(&shard.active).open(key, handle);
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
            next_limit_notice_ms: 0,
            pending: VecDeque::new(),
            deferred: None,
        })
    }

    async fn serve(mut self) {
        let mut next = self.carry_out(Output::default());
        while next == Next::Serve {
            next = self.step().await;
        }
        K::active(&self.shard.active).close(self.key);
        // Nobody is told anything that may not be so: whoever waits asks the next coordinator.
        self.waiting.clear();
        self.deferred = None;
        self.inbox.close();
        // What was appended may still be committed. The next one must not begin with a state that lacks it.
        for pending in self.pending {
            if let Proof::Append(outcome) = pending.proof {
                let _ = outcome.await;
            }
        }
    }

    /// Takes whatever comes next.
    async fn step(&mut self) -> Next {
        let shard = Rc::clone(&self.shard);
        let deadline_ms = self.state_machine.next_deadline_ms();
        // Deadlines that have passed come before requests, in portions between which appends can complete.
        let is_due = deadline_ms.is_some_and(|deadline_ms| deadline_ms <= shard.runtime.clock_ms());
        let may_expire = self.pending.len() < limits::COORDINATOR_PENDING_BEFORE_EXPIRY_MAX;
        tokio::select! {
            biased;
            marker = self.markers.recv() => match marker {
                Some(MarkerApplied { transaction, committed }) => {
                    let output = self.state_machine.on_marker(transaction, committed, shard.inputs());
                    self.carry_out(output)
                }
                None => Next::Close,
            },
            outcome = next_outcome(&mut self.pending) => self.on_outcome(outcome),
            // Before requests: whoever asks may know the newest metadata.
            changed = self.images.changed() => match changed {
                Ok(()) => {
                    self.state_machine.configure(K::config(&shard.config, &shard.metadata.image()));
                    Next::Serve
                }
                Err(_) => Next::Close,
            },
            queued = next_request(&mut self.deferred, &mut self.inbox), if !is_due => match queued {
                Some(queued) => self.take(queued),
                None => Next::Close,
            },
            () = clock_reaches(&*shard.runtime, deadline_ms), if may_expire => {
                let output = self.state_machine.on_time(shard.inputs());
                self.carry_out(output)
            }
        }
    }

    fn take(&mut self, queued: QueuedRequest<K>) -> Next {
        // The clock is read once, because a test may advance it at any moment.
        let inputs = self.shard.inputs();
        // A deadline may have passed while this coordinator waited for the request. Without this check, a heartbeat
        // could renew a session that has already expired, and EndTxn could commit a transaction that has timed out.
        if self.state_machine.next_deadline_ms().is_some_and(|deadline_ms| deadline_ms <= inputs.now_ms) {
            self.deferred = Some(queued);
            return Next::Serve;
        }
        let QueuedRequest { request, verified, reply } = queued;
        if let Some(Verified { producer, epoch, guard }) = verified
            && !self.host().is_transaction_verified(self.key, producer, epoch, guard)
        {
            // What the machine would append now would open a transaction that has ended. Dropped: whoever asks again
            // has it verified again.
            count(&self.shard.counters.verifications_lapsed);
            return Next::Serve;
        }
        if self.waiting.len() >= limits::COORDINATOR_REQUESTS_WAITING_MAX {
            self.waiting.retain(|_, waiting| !waiting.is_closed());
        }
        if self.waiting.len() >= limits::COORDINATOR_REQUESTS_WAITING_MAX {
            // Dropped: the client is told to look for its coordinator again, which takes a while.
            return Next::Serve;
        }
        self.last_request_id += 1;
        let request_id = RequestId(self.last_request_id);
        assert!(self.waiting.insert(request_id, reply).is_none(), "{request_id:?} was given twice");
        let output = self.state_machine.handle(request_id, request, inputs);
        self.report_rejection();
        self.carry_out(output)
    }

    /// Counts and logs a request that was rejected because of the size of the state.
    fn report_rejection(&mut self) {
        let Some(full) = self.state_machine.take_rejection() else { return };
        count(&self.shard.counters.state_limit_rejections);
        let now_ms = self.shard.runtime.now_ms();
        if now_ms >= self.next_limit_notice_ms {
            self.next_limit_notice_ms = now_ms + chronik_replica::limits::LIMIT_LOG_INTERVAL_MS;
            tracing::warn!(
                topic = K::TOPIC.name(),
                partition = self.key.partition.0,
                bytes = full.bytes,
                added = full.added,
                limit = full.limit,
                "rejecting a request: the coordinator's state would exceed its size limit; delete unused groups \
                 and offsets, or shorten their retention"
            );
        }
    }

    /// Appends what the machine wants, and lets its replies wait for that.
    fn carry_out(&mut self, output: Output<K::Reply>) -> Next {
        let appends = !output.batches.is_empty();
        for batch in output.batches {
            assert!(!batch.records.is_empty(), "a coordinator appends a batch without records");
            let Ok(bytes) = encode(&batch, self.shard.runtime.wall_ms()) else {
                tracing::error!(
                    topic = K::TOPIC.name(),
                    partition = self.key.partition.0,
                    records = batch.records.len(),
                    "cannot encode coordinator records; restarting the coordinator"
                );
                return Next::Close;
            };
            count(&self.shard.counters.coordinator_batches);
            let config = &self.shard.config;
            if let Some(timeline) = &config.timeline {
                for change in batch.records.iter().filter_map(K::CHANGE) {
                    timeline.note_coordinator(self.shard.runtime.now_us(), config.node, change);
                }
            }
            // Without a deadline: an append whose fate is open would leave a machine that does not know its own log.
            let outcome = self.host().append(self.key, bytes, Acks::All, u64::MAX);
            let proof = Proof::Append(outcome);
            self.pending.push_back(Pending { proof, replies: Vec::new(), orders: Vec::new() });
        }
        let (mut replies, mut orders) = (output.replies, self.state_machine.take_markers());
        let early = if appends { Mutant::CoordinatorRespondsEarly } else { Mutant::CoordinatorUngated };
        if is_injected(early) {
            self.send_replies(std::mem::take(&mut replies));
        }
        if is_injected(Mutant::MarkersBeforeDecision) {
            self.order(std::mem::take(&mut orders));
        }
        if replies.is_empty() && orders.is_empty() {
            return Next::Serve;
        }
        match self.pending.back_mut() {
            Some(newest) if matches!(newest.proof, Proof::Append(_)) => {
                newest.replies.extend(replies);
                newest.orders.extend(orders);
            }
            _ => {
                let deadline_ms = self.shard.runtime.now_ms() + self.shard.config.gate_cap_ms;
                let proof = Proof::Gate(self.host().enter_gate(self.key, deadline_ms));
                self.pending.push_back(Pending { proof, replies, orders });
            }
        }
        Next::Serve
    }

    fn host(&self) -> RefMut<'_, Host> {
        self.shard.hosts.own().borrow_mut()
    }

    fn send_replies(&mut self, replies: Vec<(RequestId, K::Reply)>) {
        for (request_id, reply) in replies {
            assert!(request_id.0 <= self.last_request_id, "{request_id:?} is answered and was never asked");
            if let Some(waiting) = self.waiting.remove(&request_id) {
                // Whoever asked may have gone.
                let _ = waiting.send(reply);
            }
        }
    }

    fn order(&self, orders: Vec<MarkerOrder>) {
        for order in orders {
            self.shard.carry_out::<K>(self.key, self.epoch, order);
        }
    }

    fn on_outcome(&mut self, outcome: Outcome) -> Next {
        let proved = self.pending.pop_front();
        let Pending { replies, orders, .. } = proved.expect("an outcome is that of the oldest proof");
        match outcome {
            Outcome::Proved => {
                self.order(orders);
                self.send_replies(replies);
                Next::Serve
            }
            // The next active coordinator orders its markers once more.
            Outcome::Unproved if !orders.is_empty() => Next::Close,
            Outcome::Unproved => {
                for (request_id, _) in replies {
                    self.waiting.remove(&request_id);
                }
                Next::Serve
            }
            Outcome::NotAppended(error) => {
                tracing::info!(node = self.shard.config.node.0, topic = K::TOPIC.name(),
                    partition = self.key.partition.0, %error, "append failed; coordinator resigned");
                Next::Close
            }
        }
    }
}

/// The deferred request if there is one, otherwise the next one from the inbox.
async fn next_request<T>(deferred: &mut Option<T>, inbox: &mut mpsc::Receiver<T>) -> Option<T> {
    match deferred.take() {
        Some(request) => Some(request),
        None => inbox.recv().await,
    }
}

/// How the oldest proof comes out; never without one.
async fn next_outcome<R>(pending: &mut VecDeque<Pending<R>>) -> Outcome {
    match pending.front_mut().map(|pending| &mut pending.proof) {
        Some(Proof::Append(outcome)) => match outcome.await {
            Ok(Ok(_)) => Outcome::Proved,
            Ok(Err(error)) => Outcome::NotAppended(error),
            // A replica that is gone answers nobody any more.
            Err(_) => Outcome::NotAppended(AppendError::TimedOut),
        },
        Some(Proof::Gate(gate)) => match gate.await {
            Ok(Ok(_)) => Outcome::Proved,
            Ok(Err(_)) | Err(_) => Outcome::Unproved,
        },
        None => std::future::pending().await,
    }
}

fn encode(batch: &CoordinatorBatch, wall_ms: i64) -> Result<bytes::BytesMut, BuildError> {
    let mut builder = BatchBuilder::new();
    if let Some(transaction) = batch.transaction {
        builder = builder.producer(transaction.producer, transaction.epoch, NO_SEQUENCE).transactional();
    }
    let records = batch.records.iter();
    records
        .fold(builder, |builder, record| builder.record(wall_ms, Some(&record.key), record.value.as_deref()))
        .build_mut()
}
