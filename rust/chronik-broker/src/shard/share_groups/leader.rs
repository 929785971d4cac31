//! The leader of one share-partition: a task that handles fetches, acknowledgements and lock expiry
//! sequentially.
//!
//! The task starts from the state that the share coordinator has persisted, and writes changes back with at
//! most one write in flight. The task, the requests and the partition may all be on different shards; the log
//! is read on the partition's shard. The task stops when its inbox closes, or when the share coordinator
//! reports that a newer leader or state epoch has fenced it.

use std::collections::BTreeMap;
use std::future::pending;
use std::rc::Rc;
use std::sync::Arc;

use chronik_coordinator::share::{
    AcknowledgeOutcome, AcknowledgeType, Acknowledgement, AcquireRequest, AcquiredRange, DeadLetter,
    LogBatchRange, ShareCall, ShareKey, SharePartition, SharePartitionState, ShareReply, ShareResponse,
};
use chronik_metadata::config_catalogue::AutoOffsetReset;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{LeaderEpoch, Offset, PartitionKey};
use tokio::sync::{mpsc, oneshot, watch};

use super::coordinator_client::ShareCoordinatorClient;
use super::dead_letters::DeadLetterWriter;
use super::log_read::{ShareLogRead, acquired_batches, read_log};
use super::receipts::AwaitedReceipts;
use super::rules::ShareRules;
use crate::limits;
use crate::shard::cold_reads::LogReader;
use crate::shard::context::ShardContext;
use crate::shard::coordinators::finder::CoordinatorFinder;
use crate::state::config::BrokerConfig;
use crate::state::counters::{BrokerCounters, increment};
use crate::state::hosts::Hosts;
use crate::state::metadata::MetadataState;
use crate::state::runtime::{LocalFuture, Runtime, sleep_until_clock};
use crate::state::share_groups::leader_requests::{AcquiredBatches, ShareLeaderRequest};
use crate::state::share_groups::table::{ShareHandle, ShareTable};

/// The state epoch that a caller passes if it does not know the current one.
const ANY_STATE_EPOCH: i32 = -1;

/// Starts and runs the share-partition leaders of one shard.
pub(crate) struct ShareLeaders {
    pub(super) config: Arc<BrokerConfig>,
    pub(super) counters: Arc<BrokerCounters>,
    pub(super) metadata: Arc<MetadataState>,
    pub(super) share: Arc<ShareTable>,
    pub(super) coordinators: Rc<CoordinatorFinder>,
    hosts: Hosts,
    runtime: Rc<dyn Runtime>,
    logs: Rc<LogReader>,
    states: Rc<ShareCoordinatorClient>,
    dead_letters: DeadLetterWriter,
}

impl ShareLeaders {
    pub(crate) fn new(
        context: ShardContext,
        logs: Rc<LogReader>,
        coordinators: Rc<CoordinatorFinder>,
        states: Rc<ShareCoordinatorClient>,
        dead_letters: DeadLetterWriter,
    ) -> ShareLeaders {
        let ShardContext { node, hosts, runtime } = context;
        ShareLeaders {
            config: Arc::clone(&node.config),
            counters: Arc::clone(&node.counters),
            metadata: Arc::clone(&node.metadata),
            share: Arc::clone(&node.share),
            coordinators,
            hosts,
            runtime,
            logs,
            states,
            dead_letters,
        }
    }

    /// Returns the handle of a share-partition's leader, and starts the leader if none is running for `epoch`
    /// or a later epoch. This node must lead the partition in `epoch`.
    pub(crate) fn get_or_start_leader(
        self: &Rc<Self>,
        group: &Arc<str>,
        key: PartitionKey,
        epoch: LeaderEpoch,
    ) -> ShareHandle {
        let (inbox, requests) = mpsc::channel(limits::SHARE_REQUESTS_QUEUED_MAX);
        let (changes, changed) = watch::channel(0);
        let leader_id = self.share.next_number();
        let new = || ShareHandle { epoch, number: leader_id, inbox, changes: changed };
        let (handle, is_new) = self.share.get_or_insert_handle(group, key, new, epoch);
        if is_new {
            let share = ShareKey { group: group.clone(), topic: key.topic, partition: key.partition };
            let (leaders, channels) = (Rc::clone(self), (requests, changes));
            self.runtime.spawn(Box::pin(async move {
                run_leader(&leaders, &share, key, epoch, channels).await;
                leaders.share.remove_leader_handle(&share.group, key, leader_id);
            }));
        }
        handle
    }
}

/// Loads the state of a share-partition and serves it until the inbox closes or the leader is fenced.
async fn run_leader(
    leaders: &Rc<ShareLeaders>,
    id: &ShareKey,
    key: PartitionKey,
    epoch: LeaderEpoch,
    (inbox, changes): (mpsc::Receiver<ShareLeaderRequest>, watch::Sender<u64>),
) {
    let deadline_ms = leaders.runtime.now_ms() + limits::SHARE_LOAD_MS;
    let persisted = match load_state(leaders, id, key, epoch, deadline_ms).await {
        Ok(persisted) => persisted,
        Err(code) => {
            tracing::info!(node = leaders.config.node.0, group = %id.group, partition = ?key, code = code.0,
                "cannot load share-partition state");
            return;
        }
    };
    increment(&leaders.counters.share_partitions_loaded);
    let leader = ShareLeader {
        leaders: Rc::clone(leaders),
        id: id.clone(),
        key,
        epoch,
        state_epoch: persisted.state_epoch,
        share: SharePartition::load(persisted.start, &persisted.batches),
        receipts: AwaitedReceipts::default(),
        inbox,
        changes,
        write: None,
        dead_letter_write: None,
        dead_letter_failures: 0,
        waiting: BTreeMap::new(),
        persisted: Vec::new(),
        is_closing: false,
    };
    leader.serve().await;
}

/// Reads the persisted state of a share-partition, which fences earlier leaders. Initializes the state if it
/// does not exist, and chooses a start offset if it has none.
async fn load_state(
    leaders: &Rc<ShareLeaders>,
    id: &ShareKey,
    key: PartitionKey,
    epoch: LeaderEpoch,
    deadline_ms: u64,
) -> Result<SharePartitionState, ErrorCode> {
    let read = ShareCall::Read { leader_epoch: epoch };
    let mut reply = leaders.states.call(id, &read, deadline_ms).await;
    if reply == Err(ErrorCode::INVALID_REQUEST) {
        let initialize = ShareCall::Initialize { state_epoch: ANY_STATE_EPOCH, start: Offset::UNKNOWN };
        leaders.states.call(id, &initialize, deadline_ms).await?;
        reply = leaders.states.call(id, &read, deadline_ms).await;
    }
    let ShareResponse::State(mut persisted) = reply? else { return Err(ErrorCode::UNKNOWN_SERVER_ERROR) };
    if persisted.start.0 < 0 {
        persisted.start = initial_start_offset(leaders, &id.group, key, epoch).await?;
        // Persist the start offset before delivering any record, so that the next leader does not choose a
        // different one.
        let write = ShareCall::Write {
            state_epoch: persisted.state_epoch,
            leader_epoch: epoch,
            start: persisted.start,
            batches: Vec::new(),
        };
        leaders.states.call(id, &write, deadline_ms).await?;
    }
    Ok(persisted)
}

/// Returns the start offset of a group that has never read the partition, according to
/// `share.auto.offset.reset`. This node has passed the partition's read gate, so `latest` is after every
/// record that was acknowledged to a producer before the group's fetch.
async fn initial_start_offset(
    leaders: &Rc<ShareLeaders>,
    group: &str,
    key: PartitionKey,
    epoch: LeaderEpoch,
) -> Result<Offset, ErrorCode> {
    let offset_reset =
        ShareRules::resolve(&leaders.config, &leaders.metadata.image(), group).auto_offset_reset;
    let wall_ms = leaders.runtime.wall_ms();
    let found = leaders.hosts.run_on_host(key, move |host| {
        let view = host.view(key).map_err(|error| crate::shard::errors::from_replica_error(&error))?;
        if !view.is_established_leader || view.leader_epoch != epoch {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }
        match offset_reset {
            AutoOffsetReset::Latest => Ok(view.high_watermark),
            AutoOffsetReset::Earliest => Ok(view.log_start),
            AutoOffsetReset::ByDuration { duration_ms } => {
                let since_ms = wall_ms.saturating_sub(duration_ms);
                let batch = host.batch_for_timestamp(key, since_ms, view.log_start, view.high_watermark);
                let batch = batch.map_err(|error| crate::shard::errors::from_read_error(&error))?;
                let first = batch.map_or(view.high_watermark, |batch| batch.base_offset);
                Ok(first.max(view.log_start))
            }
        }
    });
    found.await.map_err(|_| ErrorCode::NOT_LEADER_OR_FOLLOWER)?
}

/// A write to the share coordinator that is in flight.
type StateWrite = LocalFuture<ShareReply>;

/// Asserts that the acquired ranges are ordered, do not overlap, and lie within the batches that were read.
fn assert_acquired_ranges_valid(acquired: &[AcquiredRange], read: &[LogBatchRange]) {
    let in_order = acquired.array_windows().all(|[earlier, later]| earlier.last < later.first);
    let is_within_read = read.first().zip(read.last()).is_some_and(|(first, last)| {
        acquired
            .iter()
            .all(|range| first.first <= range.first && range.first <= range.last && range.last <= last.last)
    });
    assert!(in_order && is_within_read, "acquired ranges {acquired:?} are out of order or outside {read:?}");
}

struct ShareLeader {
    leaders: Rc<ShareLeaders>,
    id: ShareKey,
    key: PartitionKey,
    epoch: LeaderEpoch,
    state_epoch: i32,
    share: SharePartition,
    receipts: AwaitedReceipts,
    inbox: mpsc::Receiver<ShareLeaderRequest>,
    changes: watch::Sender<u64>,
    write: Option<StateWrite>,
    dead_letter_write: Option<LocalFuture<Result<Vec<DeadLetter>, String>>>,
    /// The number of consecutive failed writes to the dead-letter queue.
    dead_letter_failures: u64,
    /// The replies to acknowledgements, by the number of the state write that they wait for.
    waiting: BTreeMap<u64, Vec<oneshot::Sender<ErrorCode>>>,
    /// The replies to persisted acknowledgements. They wait while the dead-letter queue makes progress, because after a
    /// failover only another fetch would resume its writes.
    persisted: Vec<oneshot::Sender<ErrorCode>>,
    /// Whether the inbox has closed. Acknowledgements that were already received are still persisted.
    is_closing: bool,
}

impl ShareLeader {
    async fn serve(mut self) {
        let leaders = Rc::clone(&self.leaders);
        self.start_dead_letter_write();
        while !(self.is_closing && self.write.is_none() && self.dead_letter_write.is_none()) {
            let deadline_ms = self.share.next_deadline_ms().filter(|_| !self.is_closing);
            tokio::select! {
                biased;
                reply = await_write(&mut self.write) => {
                    if !self.on_write_complete(reply) {
                        return;
                    }
                }
                written = await_write(&mut self.dead_letter_write) => self.on_dead_letter_write(written),
                leader_request = self.inbox.recv(), if !self.is_closing => match leader_request {
                    Some(leader_request) => self.handle_request(leader_request).await,
                    None => self.is_closing = true,
                },
                () = sleep_until_clock(&*leaders.runtime, deadline_ms) => {}
            }
            self.expire_locks();
            self.start_state_write();
            self.start_dead_letter_write();
            if self.dead_letter_write.is_none() || self.dead_letter_failures > 0 {
                send_replies(std::mem::take(&mut self.persisted), ErrorCode::NONE);
            }
        }
    }

    fn rules(&self) -> ShareRules {
        ShareRules::resolve(&self.leaders.config, &self.leaders.metadata.image(), &self.id.group)
    }

    async fn handle_request(&mut self, leader_request: ShareLeaderRequest) {
        // Expire locks first, so that the request sees the current state.
        self.expire_locks();
        match leader_request {
            ShareLeaderRequest::Fetch { request, bytes_max, is_probe, awaited_receipt, reply } => {
                if reply.is_closed() {
                    return;
                }
                if awaited_receipt.is_some() {
                    self.receipts.confirm(&request.member, None);
                }
                // This time precedes the acquisition, so the receipt is awaited no longer than the locks last.
                let now_ms = self.leaders.runtime.coordinator_clock_ms();
                let mut acquired = self.read_and_acquire(&request, bytes_max).await;
                if let (Some(epoch), Ok(acquired)) = (awaited_receipt, &acquired)
                    && !acquired.ranges.is_empty()
                {
                    let expires_ms = now_ms.saturating_add(self.rules().delivery.lock_duration_ms);
                    self.receipts.insert(
                        Arc::clone(&request.member),
                        epoch,
                        acquired.ranges.clone(),
                        expires_ms,
                    );
                }
                if is_probe && let Ok(available) = &mut acquired {
                    self.share.undo_acquire(&request.member, &available.ranges);
                    available.batches.clear();
                }
                if let Err(Ok(undelivered)) = reply.send(acquired)
                    && !is_probe
                {
                    // The fetch stopped waiting, so the member never received the records.
                    self.share.undo_acquire(&request.member, &undelivered.ranges);
                    self.wake_fetches();
                }
            }
            ShareLeaderRequest::Acknowledge { member, acknowledgements, reply } => {
                self.receipts.confirm(&member, None);
                self.acknowledge(&member, &acknowledgements, reply)
            }
            ShareLeaderRequest::Receipt { member, epoch } => self.receipts.confirm(&member, Some(epoch)),
            ShareLeaderRequest::Release { member } => {
                let has_undone = self.receipts.undo(&mut self.share, |awaited, _| awaited == &*member);
                if self.share.release_member_records(&member, &self.rules().delivery) || has_undone {
                    self.wake_fetches();
                }
            }
        }
    }

    async fn read_and_acquire(
        &mut self,
        request: &AcquireRequest,
        bytes_max: usize,
    ) -> Result<AcquiredBatches, ErrorCode> {
        let rules = self.rules();
        for _ in 0..limits::SHARE_READS_PER_FETCH_MAX {
            let Some(from) = self.share.next_fetch_offset(&rules.delivery) else { break };
            let read = ShareLogRead {
                key: self.key,
                epoch: self.epoch,
                from,
                committed_only: rules.committed_only,
                bytes_max,
                at_least_one: true,
            };
            let found = self.leaders.logs.read(self.key, move |host| read_log(host, read));
            let found = found.await.map_err(|_| ErrorCode::NOT_LEADER_OR_FOLLOWER)??;
            self.share.on_log_start(found.log_start);
            let now_ms = self.leaders.runtime.coordinator_clock_ms();
            let ranges = self.share.acquire(request, from, &found.ranges, &rules.delivery, now_ms);
            if !ranges.is_empty() {
                assert_acquired_ranges_valid(&ranges, &found.ranges);
                return Ok(acquired_batches(found, ranges));
            }
            // Nothing could be acquired from these batches. Read again only if the fetch offset has moved
            // past them.
            if self.share.next_fetch_offset(&rules.delivery) == Some(from) {
                break;
            }
        }
        Ok(AcquiredBatches::default())
    }

    fn acknowledge(
        &mut self,
        member: &str,
        acknowledgements: &[Acknowledgement],
        reply: oneshot::Sender<ErrorCode>,
    ) {
        let (now_ms, rules) = (self.leaders.runtime.coordinator_clock_ms(), self.rules());
        let renews = acknowledgements
            .iter()
            .any(|acknowledgement| acknowledgement.types.contains(&AcknowledgeType::Renew));
        let accepted = if renews && !rules.may_renew {
            Err(ErrorCode::INVALID_RECORD_STATE)
        } else {
            self.share.acknowledge(member, acknowledgements, &rules.delivery, now_ms)
        };
        if renews && accepted.is_ok() {
            increment(&self.leaders.counters.share_locks_renewed);
        }
        // The requester may have stopped waiting; its acknowledgements apply regardless.
        match accepted {
            Ok(AcknowledgeOutcome::AwaitingWrite(number)) => {
                self.waiting.entry(number).or_default().push(reply)
            }
            Ok(AcknowledgeOutcome::Done) => drop(reply.send(ErrorCode::NONE)),
            Err(code) => drop(reply.send(code)),
        }
    }

    /// Releases the records whose acquisition locks have expired.
    fn expire_locks(&mut self) {
        let now_ms = self.leaders.runtime.coordinator_clock_ms();
        if self.receipts.undo(&mut self.share, |_, expires_ms| expires_ms <= now_ms) {
            self.wake_fetches();
        }
        if self.share.next_deadline_ms().is_some_and(|deadline_ms| deadline_ms <= now_ms)
            && self.share.expire_locks(&self.rules().delivery, now_ms)
        {
            increment(&self.leaders.counters.share_locks_expired);
            self.wake_fetches();
        }
    }

    /// Starts writing the unpersisted changes to the share coordinator, unless there are none or a write is
    /// in flight.
    fn start_state_write(&mut self) {
        let Some(write) = self.share.start_next_write() else { return };
        increment(&self.leaders.counters.share_state_writes);
        let call = ShareCall::Write {
            state_epoch: self.state_epoch,
            leader_epoch: self.epoch,
            start: write.start,
            batches: write.batches,
        };
        let (leaders, id) = (Rc::clone(&self.leaders), self.id.clone());
        let deadline_ms = leaders.runtime.now_ms() + limits::SHARE_WRITE_MS;
        self.write = Some(Box::pin(async move { leaders.states.call(&id, &call, deadline_ms).await }));
    }

    /// Handles the result of a state write. Returns whether the leader keeps running.
    fn on_write_complete(&mut self, reply: ShareReply) -> bool {
        self.write = None;
        let code = reply.err().unwrap_or(ErrorCode::NONE);
        let (should_continue, reply_code) = match code {
            ErrorCode::NONE => (true, code),
            // The write timed out. Keep running while the inbox is open, so that members can retry.
            ErrorCode::COORDINATOR_NOT_AVAILABLE => (!self.is_closing, code),
            // The coordinator rejected the write, typically because a newer leader or state epoch has fenced
            // this one, or the state was deleted.
            _ => (false, ErrorCode::NOT_LEADER_OR_FOLLOWER),
        };
        let number = self.share.in_flight_write_number();
        if self.share.on_write_complete(code == ErrorCode::NONE) {
            self.wake_fetches();
        }
        let waiters = number.and_then(|number| self.waiting.remove(&number)).unwrap_or_default();
        match reply_code {
            ErrorCode::NONE => self.persisted.extend(waiters),
            _ => send_replies(waiters, reply_code),
        }
        if reply_code == ErrorCode::NOT_LEADER_OR_FOLLOWER {
            tracing::info!(node = self.leaders.config.node.0, group = %self.id.group, partition = ?self.key,
                code = code.0, "share-partition leadership has moved to another node");
        }
        should_continue
    }

    /// Starts writing to the dead-letter queue, unless no record is waiting or a write is in flight.
    fn start_dead_letter_write(&mut self) {
        if self.dead_letter_write.is_some() || !self.share.has_dead_letters() {
            return;
        }
        // The letters are persisted, so the next leader of this share-partition writes them.
        let has_moved = self
            .leaders
            .coordinators
            .leader_of(self.key)
            .is_some_and(|node| node != self.leaders.config.node);
        let has_successor = || self.leaders.share.handle(&self.id.group, self.key).is_some();
        if has_moved
            || self.is_closing
                && (self.dead_letter_failures >= limits::DEAD_LETTER_FAILURES_MAX || has_successor())
        {
            return;
        }
        let letters: Vec<_> =
            self.share.dead_letters(&self.rules().delivery).take(limits::DEAD_LETTER_RECORDS_MAX).collect();
        if letters.is_empty() {
            return;
        }
        let (leaders, id, epoch) = (Rc::clone(&self.leaders), self.id.clone(), self.epoch);
        self.dead_letter_write = Some(Box::pin(async move {
            let written = leaders.dead_letters.write(&id, epoch, letters).await;
            if written.is_err() {
                leaders.runtime.sleep_until(leaders.runtime.now_ms() + limits::DEAD_LETTER_RETRY_MS).await;
            }
            written
        }));
    }

    fn on_dead_letter_write(&mut self, written: Result<Vec<DeadLetter>, String>) {
        self.dead_letter_write = None;
        match written {
            Ok(letters) => {
                self.dead_letter_failures = 0;
                self.share.on_dead_letters_written(&letters);
            }
            Err(cause) => {
                self.dead_letter_failures += 1;
                if self.dead_letter_failures % limits::DEAD_LETTER_FAILURES_MAX
                    == limits::DEAD_LETTER_FAILURES_BEFORE_REPORT
                {
                    self.leaders.dead_letters.report(&self.id, &format!("dead letters are waiting: {cause}"));
                } else if self.dead_letter_failures > limits::DEAD_LETTER_FAILURES_BEFORE_REPORT {
                    self.leaders.dead_letters.context.node.config.reached_limits.prolong("dead_letters");
                }
            }
        }
    }

    fn wake_fetches(&self) {
        self.changes.send_modify(|version| *version = version.wrapping_add(1));
    }
}

fn send_replies(replies: Vec<oneshot::Sender<ErrorCode>>, code: ErrorCode) {
    for reply in replies {
        // The requester may have stopped waiting.
        let _ = reply.send(code);
    }
}

/// Waits for the result of the write in flight. Never completes if there is none.
async fn await_write<T>(write: &mut Option<LocalFuture<T>>) -> T {
    match write {
        Some(writing) => writing.await,
        None => pending().await,
    }
}
