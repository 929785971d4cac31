//! Batches from request to answer: queued, placed in the log, and answered as their `acks` ask.
//!
//! Owns: batches that wait to be proposed, proposals whose fate is open, and committed batches that too few members
//! hold yet. Appends queue up and all that came in one turn are proposed together, so that they share a ready, a sync
//! and a message per follower. [`propose`] judges each and gives it its offset; [`completion`] tells what became of it.

mod completion;
mod propose;

use std::collections::VecDeque;

use bytes::BytesMut;
use chronik_log::{Index, Term};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::Offset;
use smallvec::SmallVec;
use tokio::sync::oneshot;

use super::raft_member::RaftMember;
use crate::batch::{self, ProducerEffect};
use crate::error::AppendError;
use crate::ids::node_of;
use crate::limits;
use crate::producers::{
    AppliedProducers, ExpectedRetries, PendingProducers, VerificationGuard, Verifications,
};
use crate::shared::{Environment, WorkQueues};

pub(super) use propose::ProposalContext;

/// When an append is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// Committed, applied here, and persisted by `min.insync.replicas` members.
    All,
    /// Persisted by the leader. The offset is provisional.
    Leader,
    /// Once proposed.
    None,
}

/// Where a batch went.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// Offset of its first record.
    pub base_offset: Offset,
    /// First readable offset at the time of the answer.
    pub log_start: Offset,
    /// The batch repeats one that was accepted before; nothing was appended now.
    pub duplicate: bool,
}

/// The answer to an append. Dropped without an answer only if the host itself is dropped.
pub type AppendReceiver = oneshot::Receiver<Result<Appended, AppendError>>;

/// What must hold for a batch to be placed, beside what it says itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AppendCondition {
    /// Nothing: it is no transaction's, or its writer knows that the transaction is open.
    Unconditional,
    /// A client wrote it.
    Verified {
        /// If it opens a transaction, that was verified under this guard.
        guard: Option<VerificationGuard>,
        /// The transaction is one of version 2, whose epoch is its own: its producer begins at sequence 0.
        requires_sequence_zero: bool,
    },
    /// It ends a transaction.
    Marker {
        /// The marker's epoch is one above that of the transaction's records.
        bumps_epoch: bool,
    },
}

/// A batch that a client or a coordinator wants appended.
pub(crate) struct AppendRequest {
    pub(crate) batch: BytesMut,
    pub(crate) acks: Acks,
    pub(crate) condition: AppendCondition,
    pub(crate) deadline_ms: u64,
}

/// A batch that waits to be proposed.
struct QueuedAppend {
    batch: BytesMut,
    condition: AppendCondition,
    waiter: AppendWaiter,
}

/// Who waits for a batch.
struct AppendWaiter {
    sender: oneshot::Sender<Result<Appended, AppendError>>,
    acks: Acks,
    deadline_ms: u64,
    duplicate: bool,
}

/// A batch in raft's hands.
struct Proposal {
    index: Index,
    term: Term,
    base_offset: Offset,
    bytes: usize,
    waiters: SmallVec<[AppendWaiter; 1]>,
}

/// All appends of one replica that are not answered.
pub(super) struct Appends {
    queued: VecDeque<QueuedAppend>,
    queued_bytes: usize,
    /// Proposed and not applied, in log order.
    in_flight: VecDeque<Proposal>,
    in_flight_bytes: usize,
    /// Applied, and held by too few members; in log order.
    under_replicated: VecDeque<Proposal>,
    pending_producers: PendingProducers,
    expected_retries: ExpectedRetries,
    /// Transactions whose coordinators are being asked.
    verifications: Verifications,
    /// The leader's log end, its uncommitted proposals included.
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
            expected_retries: ExpectedRetries::default(),
            verifications: Verifications::default(),
            next_offset: Offset::ZERO,
            earliest_deadline_ms: u64::MAX,
        }
    }
}

impl Appends {
    /// Whether nobody waits and nothing is open.
    pub(super) fn is_idle(&self) -> bool {
        self.queued.is_empty() && self.in_flight.is_empty() && self.under_replicated.is_empty()
    }

    /// Whether no batch waits to be proposed.
    pub(super) fn is_queue_empty(&self) -> bool {
        self.queued.is_empty()
    }

    /// Bytes that wait to be proposed.
    pub(super) fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }

    pub(super) fn free_buffers(&mut self) {
        self.in_flight.shrink_to_fit();
        self.queued.shrink_to_fit();
    }

    /// This replica leads from now on; its log ends at `log_end`.
    pub(super) fn begin_leadership(&mut self, log_end: Offset) {
        self.next_offset = log_end;
        self.pending_producers.clear();
        self.verifications = Verifications::default();
    }

    /// Takes a batch in, to be placed under its condition. It is answered in any case, by its deadline at the latest.
    pub(super) fn append(
        &mut self,
        request: AppendRequest,
        is_stalled: bool,
        applied: &AppliedProducers,
        member: &mut RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> AppendReceiver {
        let AppendRequest { batch, acks, condition, deadline_ms } = request;
        let (sender, receiver) = oneshot::channel();
        let waiter = AppendWaiter { sender, acks, deadline_ms, duplicate: false };
        match self.check_can_queue(&batch, is_stalled, member) {
            Ok(()) => {
                member.wake_for_client(env, queues);
                self.earliest_deadline_ms = self.earliest_deadline_ms.min(deadline_ms);
                self.queued_bytes += batch.len();
                self.queued.push_back(QueuedAppend { batch, condition, waiter });
                member.mark_dirty(queues);
            }
            Err(error) => {
                self.remember_rejected_batch(&batch, applied, env.now_ms);
                waiter.reject(error, env);
            }
        }
        receiver
    }

    fn check_can_queue(
        &self,
        batch: &BytesMut,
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
        if batch::parse_fields(batch).is_none() {
            return Err(AppendError::InvalidBatch);
        }
        let is_full = !self.queued.is_empty()
            && (self.queued.len() >= limits::APPENDS_QUEUED_MAX
                || self.queued_bytes + batch.len() > limits::APPEND_BYTES_QUEUED_MAX);
        if is_full { Err(AppendError::Overloaded(member.key())) } else { Ok(()) }
    }

    /// Remembers a refused batch, if it is the beginning of its producer here.
    fn remember_rejected_batch(&mut self, batch: &[u8], applied: &AppliedProducers, now_ms: u64) {
        if let Some(ProducerEffect::Records(records)) = batch::parse_fields(batch).map(|fields| fields.effect)
            && self.is_unknown_producer(records.producer, applied)
        {
            self.expected_retries.on_rejected(&records, now_ms);
        }
    }

    /// Whether nothing of the producer is in the log, as far as this replica remembers.
    fn is_unknown_producer(&self, producer: i64, applied: &AppliedProducers) -> bool {
        applied.status(producer).is_none() && !self.pending_producers.has_pending(producer)
    }

    /// Whether a producer's transactional batch may be appended without asking its coordinator; else the guard of that
    /// question. Only a leader gives guards: whoever does not lead refuses the batch anyway.
    pub(super) fn begin_verification(
        &mut self,
        (producer, epoch): (i64, i16),
        applied: &AppliedProducers,
        member: &RaftMember,
        env: &Environment,
    ) -> Option<VerificationGuard> {
        let status = self.pending_producers.status(applied, producer);
        let is_open = status.is_some_and(|status| status.has_open_transaction(epoch));
        if !member.is_leader() || (member.is_confirmed() && is_open) {
            return None;
        }
        let fresh = VerificationGuard(env.ids.next());
        Some(self.verifications.begin(producer, fresh))
    }

    /// Whether a producer's transaction is open here, or the guard is in force still.
    pub(super) fn is_verified(
        &self,
        (producer, epoch): (i64, i16),
        guard: Option<VerificationGuard>,
        applied: &AppliedProducers,
    ) -> bool {
        let status = self.pending_producers.status(applied, producer);
        is_injected(Mutant::LateBatchOpens)
            || status.is_some_and(|status| status.has_open_transaction(epoch))
            || guard.is_some_and(|guard| self.verifications.is_valid(producer, guard))
    }

    /// What a producer did up to `index` is applied: the second level forgets it.
    pub(super) fn on_producer_applied(&mut self, producer: i64, index: Index) {
        self.pending_producers.on_applied(producer, index);
    }
}
