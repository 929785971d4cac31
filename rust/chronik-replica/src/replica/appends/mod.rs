//! The path of a record batch from the append request to its result.
//!
//! An append passes through up to three queues:
//!
//! 1. `queued`: accepted, but not yet proposed to Raft. The appends that arrive between two turns are
//!    proposed together, so that they share one `Ready`, one sync and one message per follower.
//! 2. `in_flight`: proposed, but not yet applied.
//! 3. `under_replicated`: applied, but persisted by fewer than `min.insync.replicas` replicas. Only
//!    `acks=all` appends wait here.
//!
//! [`propose`] validates each batch and assigns its offset. [`completion`] sends the results. A long queue delays a batch and
//! never rejects it, because a later batch of its client could then take its place. [`order`] prevents that after other errors.

mod completion;
mod order;
mod propose;

use std::collections::VecDeque;

use bytes::BytesMut;
use chronik_log::{Index, Term};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::Offset;
use smallvec::SmallVec;
use tokio::sync::oneshot;

use super::raft_member::RaftMember;
use crate::batch;
use crate::error::AppendError;
use crate::ids::node_of;
use crate::producers::{AppliedProducers, PendingProducers, VerificationGuard, Verifications};
use crate::shared::{Environment, WorkQueues};

pub use order::{BatchOrder, BatchState, BatchStatus};
pub(super) use propose::ProposalContext;

/// The acknowledgement level of an append, which decides when it completes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// `acks=all`: the batch is committed, applied on this replica and persisted by `min.insync.replicas`
    /// replicas.
    All,
    /// `acks=1`: the leader has written the batch, and with fewer than three voters has synced it. Reads at the end of the
    /// log wait for its commit, but a leader change can still remove it and reuse its offset.
    Leader,
    /// `acks=0`: the batch has been proposed to Raft.
    None,
}

/// The result of a successful append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// The offset of the batch's first record.
    pub base_offset: Offset,
    /// The log start offset when the append completed.
    pub log_start: Offset,
    /// Whether the batch is a retry of one that was accepted earlier, so that no records were appended.
    pub duplicate: bool,
}

/// Receives the result of an append. The channel closes without a result only if the host is dropped.
pub type AppendReceiver = oneshot::Receiver<Result<Appended, AppendError>>;

/// The transaction check that a batch must pass, in addition to the checks of its producer epoch and sequence
/// number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendCondition {
    /// No check: the batch is not transactional, or the caller knows that its transaction is open.
    Unconditional,
    /// The batch comes from a client. If it is transactional, its transaction must be open on this partition
    /// or have been verified with the coordinator (KIP-890).
    Verified {
        /// The guard under which the coordinator verified the transaction, if this batch opens it.
        guard: Option<VerificationGuard>,
        /// Whether the producer uses transaction protocol version 2. Each transaction then has its own epoch,
        /// so its first batch must have sequence number 0.
        requires_sequence_zero: bool,
    },
    /// The batch is a commit or abort marker.
    Marker {
        /// Whether the marker's epoch is one higher than that of the transaction's records.
        bumps_epoch: bool,
    },
    /// The batch is an abort marker that no coordinator has requested. The producer must have written nothing since it
    /// had this state, because the marker could otherwise end its next transaction.
    Abandoned {
        /// The first offset of the open transaction.
        start: Offset,
        last_sequence: Option<i32>,
        last_timestamp_ms: i64,
    },
    /// There is no batch. The append completes when an empty entry is committed, whatever `min.insync.replicas` is.
    EmptyEntry,
}

/// A request from a client or a coordinator to append one record batch.
pub struct AppendRequest {
    pub batch: BytesMut,
    pub acks: Acks,
    pub condition: AppendCondition,
    pub deadline_ms: u64,
    /// `None` unless the batch comes from a client.
    pub order: Option<BatchOrder>,
}

/// A batch that waits to be proposed.
struct QueuedAppend {
    batch: BytesMut,
    condition: AppendCondition,
    waiter: AppendWaiter,
}

/// The caller that waits for the result of an append.
struct AppendWaiter {
    sender: oneshot::Sender<Result<Appended, AppendError>>,
    acks: Acks,
    deadline_ms: u64,
    duplicate: bool,
    /// Whether `min.insync.replicas` applies.
    needs_min_isr: bool,
    /// The error to return instead of success, once a commit has confirmed the leader that found it.
    rejection: Option<Box<AppendError>>,
    order: Option<BatchOrder>,
}

/// A batch that has been proposed to Raft, with the callers that wait for it: the original append and its
/// retries.
struct Proposal {
    index: Index,
    term: Term,
    base_offset: Offset,
    bytes: usize,
    waiters: SmallVec<AppendWaiter, 1>,
}

/// The appends of one replica that have not completed yet.
pub(super) struct Appends {
    queued: VecDeque<QueuedAppend>,
    queued_bytes: usize,
    /// Proposals that are not applied yet, in log order.
    in_flight: VecDeque<Proposal>,
    in_flight_bytes: usize,
    /// Applied proposals that fewer than `min.insync.replicas` replicas have persisted, in log order.
    under_replicated: VecDeque<Proposal>,
    pending_producers: PendingProducers,
    /// The guards of the transactions that are being verified with their coordinators.
    verifications: Verifications,
    /// The offset for the next batch: the leader's log end offset, including uncommitted proposals.
    next_offset: Offset,
    earliest_deadline_ms: u64,
}

impl Default for Appends {
    fn default() -> Self {
        Appends {
            queued: VecDeque::new(),
            queued_bytes: 0,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            under_replicated: VecDeque::new(),
            pending_producers: PendingProducers::default(),
            verifications: Verifications::default(),
            next_offset: Offset::ZERO,
            earliest_deadline_ms: u64::MAX,
        }
    }
}

impl Appends {
    /// Whether no append is queued, in flight or waiting for more replicas.
    pub(super) fn is_idle(&self) -> bool {
        self.queued.is_empty() && self.in_flight.is_empty() && self.under_replicated.is_empty()
    }

    /// Whether there are proposals in flight, and no caller waits for the followers.
    pub(super) fn has_only_leader_acks(&self) -> bool {
        let mut waiters = self.in_flight.iter().flat_map(|proposal| &proposal.waiters);
        !self.in_flight.is_empty()
            && self.under_replicated.is_empty()
            && waiters.all(|waiter| waiter.acks != Acks::All)
    }

    /// Whether no batch waits to be proposed.
    pub(super) fn is_queue_empty(&self) -> bool {
        self.queued.is_empty()
    }

    /// Returns the total size of the batches that wait to be proposed.
    pub(super) fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }

    pub(super) fn free_buffers(&mut self) {
        self.in_flight.shrink_to_fit();
        self.queued.shrink_to_fit();
    }

    /// Resets the leader's state for a new term. The first batch gets the offset `log_end`.
    pub(super) fn begin_leadership(&mut self, log_end: Offset) {
        self.next_offset = log_end;
        self.pending_producers.clear();
        self.verifications = Verifications::default();
    }

    /// Queues a batch for the next turn, or rejects it immediately. The receiver always gets a result, at the
    /// latest at the request's deadline.
    pub(super) fn enqueue(
        &mut self,
        request: AppendRequest,
        is_stalled: bool,
        member: &mut RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> AppendReceiver {
        let AppendRequest { batch, acks, condition, deadline_ms, order } = request;
        let (sender, receiver) = oneshot::channel();
        let needs_min_isr = acks == Acks::All && condition != AppendCondition::EmptyEntry;
        let waiter = AppendWaiter {
            sender,
            acks,
            deadline_ms,
            duplicate: false,
            needs_min_isr,
            rejection: None,
            order,
        };
        match Appends::check_can_queue(&batch, condition, is_stalled, member) {
            Ok(()) => {
                waiter.set_state(BatchState::Pending);
                member.mark_in_use(env);
                self.earliest_deadline_ms = self.earliest_deadline_ms.min(deadline_ms);
                self.queued_bytes += batch.len();
                self.queued.push_back(QueuedAppend { batch, condition, waiter });
                member.mark_dirty(queues);
            }
            Err(error) => waiter.reject(error, env),
        }
        receiver
    }

    fn check_can_queue(
        batch: &BytesMut,
        condition: AppendCondition,
        is_stalled: bool,
        member: &RaftMember,
    ) -> Result<(), AppendError> {
        if member.is_stopped() || is_stalled {
            return Err(AppendError::Storage);
        }
        if !member.is_leader() {
            return Err(AppendError::NotLeader { hint: member.leader() });
        }
        if let Some(target) = member.transferee() {
            return Err(AppendError::NotLeader { hint: node_of(target) });
        }
        if condition != AppendCondition::EmptyEntry && batch::parse_fields(batch).is_none() {
            return Err(AppendError::InvalidBatch);
        }
        Ok(())
    }

    /// Whether the producer is in neither the applied producer state nor a proposal in flight.
    fn is_unknown_producer(&self, producer: i64, applied: &AppliedProducers) -> bool {
        applied.status(producer).is_none() && !self.pending_producers.has_pending(producer)
    }

    /// Returns the guard under which a producer's transaction must be verified with its coordinator
    /// (KIP-890).
    ///
    /// Returns `None` if no verification is needed: either the transaction is already open on this partition,
    /// or this replica is not the leader and will reject the batch anyway.
    pub(super) fn begin_transaction_verification(
        &mut self,
        (producer, epoch): (i64, i16),
        applied: &AppliedProducers,
        member: &RaftMember,
        env: &Environment,
    ) -> Option<VerificationGuard> {
        let status = self.pending_producers.projected_status(applied, producer);
        let is_open = status.is_some_and(|status| status.has_open_transaction(epoch));
        if !member.is_leader() || (member.is_established_leader() && is_open) {
            return None;
        }
        let fresh = VerificationGuard(env.ids.next());
        Some(self.verifications.get_or_insert_guard(producer, fresh))
    }

    /// Whether the producer's transaction is open on this partition, or `guard` is still valid.
    pub(super) fn is_transaction_verified(
        &self,
        (producer, epoch): (i64, i16),
        guard: Option<VerificationGuard>,
        applied: &AppliedProducers,
    ) -> bool {
        let status = self.pending_producers.projected_status(applied, producer);
        is_injected(Mutant::LateBatchOpens)
            || status.is_some_and(|status| status.has_open_transaction(epoch))
            || guard.is_some_and(|guard| self.verifications.is_valid(producer, guard))
    }

    /// Drops the pending state of a producer up to `index`, because the applied producer state now includes
    /// it.
    pub(super) fn on_producer_applied(&mut self, producer: i64, index: Index) {
        self.pending_producers.on_applied(producer, index);
    }
}
