//! From a queued batch to a raft proposal: whether it may take its place in the log, and which.
//!
//! Only a leader that applied its own no-op proposes: then applied state plus its own proposals in flight is all there
//! is to check a sequence number against. It checks in the order in which it proposes; what passes is known to the
//! second level at once. Raft forwards proposals of followers, so nothing is ever handed to it without leadership.

use chronik_log::Index;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::batch::stamp;
use chronik_wire::types::Offset;
use raft::eraftpb::Entry;
use smallvec::smallvec;

use super::{Acks, AppendCondition, AppendWaiter, Appended, Appends, Proposal, QueuedAppend};
use crate::batch::{self, ProducerEffect};
use crate::error::AppendError;
use crate::ids::epoch_of;
use crate::limits;
use crate::producers::{Marker, MarkerDecision, Objection, Original, ProducerBatch};
use crate::replica::raft_member::RaftMember;
use crate::shared::Environment;
use crate::snapshot::ReplicatedState;

/// What batches are judged by.
pub(in crate::replica) struct ProposalContext<'a> {
    pub(in crate::replica) member: &'a RaftMember,
    pub(in crate::replica) state: &'a ReplicatedState,
    /// Members in sync, the leader among them.
    pub(in crate::replica) isr_size: usize,
    /// How many must be for `acks=all`.
    pub(in crate::replica) required: usize,
    pub(in crate::replica) env: &'a Environment,
}

/// What becomes of a batch.
enum AppendDecision {
    /// It takes its place, and both levels together know it.
    Append,
    /// It repeats a batch that has its place.
    Repeats(Original),
    /// It ends a transaction that has ended.
    Ended,
    /// It is not appended.
    Rejected(AppendError),
}

/// What a turn proposes, in log order.
#[derive(Default)]
pub(in crate::replica) struct PreparedProposals {
    pub(in crate::replica) entries: Vec<Entry>,
    proposals: Vec<Proposal>,
}

impl Appends {
    /// Places what waits, within the bounds of a ready.
    pub(in crate::replica) fn prepare_proposals(&mut self, by: &ProposalContext<'_>) -> PreparedProposals {
        let first = by.member.last_index().0 + 1;
        let mut prepared = PreparedProposals::default();
        let mut bytes = 0;
        while let Some(queued) = self.next_within_bounds(prepared.entries.len(), bytes) {
            bytes += queued.batch.len();
            let index = Index(first + prepared.entries.len() as u64);
            if let Some((entry, proposal)) = self.prepare_proposal(queued, index, by) {
                prepared.entries.push(entry);
                prepared.proposals.push(proposal);
            }
        }
        prepared
    }

    /// What was placed is in raft's hands. True if there is more that could be proposed at once.
    pub(in crate::replica) fn on_proposed(&mut self, prepared: PreparedProposals, env: &Environment) -> bool {
        env.counters.appends_proposed.add(prepared.proposals.len() as u64);
        for proposal in prepared.proposals {
            self.in_flight_bytes += proposal.bytes;
            self.in_flight.push_back(proposal);
        }
        !self.queued.is_empty() && self.has_in_flight_capacity(0)
    }

    fn next_within_bounds(&mut self, taken: usize, taken_bytes: usize) -> Option<QueuedAppend> {
        let len = self.queued.front()?.batch.len();
        let ready_full = taken >= limits::PROPOSALS_PER_READY_MAX
            || (taken > 0 && taken_bytes + len > limits::PROPOSAL_BYTES_PER_READY_MAX);
        if ready_full || !self.has_in_flight_capacity(taken_bytes + len) {
            return None;
        }
        let queued = self.queued.pop_front()?;
        self.queued_bytes -= queued.batch.len();
        Some(queued)
    }

    fn has_in_flight_capacity(&self, more_bytes: usize) -> bool {
        self.in_flight.is_empty()
            || (self.in_flight.len() < limits::PROPOSALS_IN_FLIGHT_MAX
                && self.in_flight_bytes + more_bytes <= limits::PROPOSAL_BYTES_IN_FLIGHT_MAX)
    }

    /// Judges a batch and gives it its offset and epoch; `None` if it was answered instead.
    fn prepare_proposal(
        &mut self,
        queued: QueuedAppend,
        index: Index,
        by: &ProposalContext<'_>,
    ) -> Option<(Entry, Proposal)> {
        let QueuedAppend { mut batch, condition, waiting } = queued;
        let fields = batch::fields(&batch)?;
        if waiting.acks == Acks::All && by.isr_size < by.required {
            self.expect_again(&batch, &by.state.producers, by.env.now_ms);
            let (isr_size, required) = (by.isr_size, by.required);
            waiting.reject(AppendError::NotEnoughReplicas { in_sync: isr_size, required }, by.env);
            return None;
        }
        let base_offset = self.next_offset;
        match self.check_producer(&fields.effect, condition, (base_offset, index), by) {
            AppendDecision::Append => {}
            AppendDecision::Repeats(original) => {
                self.join_original(original, waiting, by);
                return None;
            }
            AppendDecision::Ended => return Some(confirm_end(waiting, index, by)),
            AppendDecision::Rejected(error) => {
                waiting.reject(error, by.env);
                return None;
            }
        }
        let term = by.member.term();
        stamp(&mut batch, base_offset, epoch_of(term));
        self.next_offset = Offset(base_offset.0 + i64::from(fields.last_offset_delta) + 1);
        let entry = Entry { data: batch.freeze(), ..Entry::default() };
        let bytes = entry.data.len();
        let waiters = if waiting.acks == Acks::None {
            waiting.complete(Ok(Appended::at(base_offset, by.member)));
            smallvec![]
        } else {
            smallvec![waiting]
        };
        Some((entry, Proposal { index, term, base_offset, bytes, waiters }))
    }

    /// A repetition shares the original's fate.
    fn join_original(&mut self, original: Original, mut waiting: AppendWaiter, by: &ProposalContext<'_>) {
        by.env.counters.duplicate_batches.increment();
        waiting.duplicate = true;
        match original {
            Original::Applied(base_offset) => {
                self.join_applied(base_offset, waiting, by.member, by.required);
            }
            Original::InFlight(index) => self.join(index, waiting, by.member),
        }
    }

    fn join(&mut self, index: Index, waiting: AppendWaiter, member: &RaftMember) {
        let found = self.in_flight.iter_mut().find(|proposal| proposal.index == index);
        match found {
            Some(proposal) if waiting.acks != Acks::None && !is_injected(Mutant::RepetitionAckedEarly) => {
                proposal.waiters.push(waiting);
            }
            Some(proposal) => waiting.complete(Ok(Appended::at(proposal.base_offset, member))),
            None => waiting.complete(Err(AppendError::TimedOut)),
        }
    }

    /// Checks what a batch does; it would get `base_offset` and `index`.
    fn check_producer(
        &mut self,
        effect: &ProducerEffect,
        condition: AppendCondition,
        position: (Offset, Index),
        by: &ProposalContext<'_>,
    ) -> AppendDecision {
        match (effect, condition) {
            (ProducerEffect::Nothing, _) => AppendDecision::Append,
            (ProducerEffect::Records(batch), _) => self.check_records(batch, condition, position, by),
            (ProducerEffect::End(marker), AppendCondition::Marker { bumps_epoch }) => {
                self.check_marker(marker, bumps_epoch, position.1, by)
            }
            // Markers are made here, from what a coordinator says, and come from nowhere else.
            (ProducerEffect::End(_), _) => AppendDecision::Rejected(AppendError::InvalidBatch),
        }
    }

    fn check_records(
        &mut self,
        batch: &ProducerBatch,
        condition: AppendCondition,
        (base_offset, index): (Offset, Index),
        by: &ProposalContext<'_>,
    ) -> AppendDecision {
        let applied = &by.state.producers;
        if let Err(objection) = self.producers.check(applied, batch) {
            return object(objection, batch);
        }
        if self.is_unknown(batch.producer, applied) && self.lacks_a_predecessor(batch, condition, by) {
            return object(Objection::OutOfOrder(-1), batch);
        }
        if batch.transactional {
            if let AppendCondition::Verified { guard, .. } = condition
                && !self.is_verified((batch.producer, batch.epoch), guard, applied)
            {
                return AppendDecision::Rejected(AppendError::Unverified { producer: batch.producer });
            }
            if !self.has_transaction_capacity(batch, by.state) {
                if by.env.should_log_limit() {
                    tracing::warn!(
                        key = ?by.member.key(),
                        open = self.producers.open_count(&by.state.producers),
                        aborted = by.state.aborted.len(),
                        "rejecting a new transaction: the partition is at its limit of open or aborted \
                         transactions; end open ones, or delete old records"
                    );
                }
                return AppendDecision::Rejected(AppendError::Overloaded(by.member.key()));
            }
            self.verifications.end(batch.producer);
        }
        // Only now: what was refused above comes again, and is still awaited.
        self.awaited.begun(batch.producer);
        self.producers.push_batch(applied, batch, base_offset, index);
        AppendDecision::Append
    }

    /// Whether an earlier batch of a producer that is unknown here must have got lost on its way.
    fn lacks_a_predecessor(
        &self,
        batch: &ProducerBatch,
        condition: AppendCondition,
        by: &ProposalContext<'_>,
    ) -> bool {
        let is_later = batch.numbers.is_some_and(|numbers| numbers.first != 0);
        let from_zero = matches!(condition, AppendCondition::Verified { from_zero: true, .. });
        is_later
            && ((from_zero && !by.state.producers.forgot_some())
                || self.awaited.is_early(batch, by.env.now_ms))
    }

    /// Whether a transactional batch belongs to an open transaction, or one more may be opened.
    fn has_transaction_capacity(&self, batch: &ProducerBatch, state: &ReplicatedState) -> bool {
        let stand = self.producers.stand(&state.producers, batch.producer);
        if stand.is_some_and(|stand| stand.open_since.is_some()) {
            return true;
        }
        let open = self.producers.open_count(&state.producers);
        open < limits::OPEN_TRANSACTIONS_MAX && open + state.aborted.len() < limits::ABORTED_TRANSACTIONS_MAX
    }

    fn check_marker(
        &mut self,
        marker: &Marker,
        bumps_epoch: bool,
        index: Index,
        by: &ProposalContext<'_>,
    ) -> AppendDecision {
        // Whatever is being verified for this producer belongs to a transaction that ends here.
        self.verifications.end(marker.producer);
        let producer = marker.producer;
        let applied = &by.state.producers;
        match self.producers.check_marker(applied, marker, bumps_epoch) {
            MarkerDecision::Append => {
                self.producers.push_marker(applied, marker, index);
                AppendDecision::Append
            }
            MarkerDecision::Ended => AppendDecision::Ended,
            MarkerDecision::Fenced(current) => {
                let epoch = marker.epoch;
                AppendDecision::Rejected(AppendError::InvalidProducerEpoch { producer, epoch, current })
            }
            MarkerDecision::CoordinatorFenced(current) => {
                let epoch = marker.coordinator_epoch;
                AppendDecision::Rejected(AppendError::CoordinatorFenced { producer, epoch, current })
            }
        }
    }
}

/// In the place of a marker that has nothing to end comes an entry without a record: it takes no offset, and its commit
/// proves that nobody else has led since, under whom the next transaction may have begun.
fn confirm_end(mut waiting: AppendWaiter, index: Index, by: &ProposalContext<'_>) -> (Entry, Proposal) {
    by.env.counters.duplicate_markers.increment();
    waiting.duplicate = true;
    let (term, base_offset) = (by.member.term(), Offset::UNKNOWN);
    (Entry::default(), Proposal { index, term, base_offset, bytes: 0, waiters: smallvec![waiting] })
}

fn object(objection: Objection, batch: &ProducerBatch) -> AppendDecision {
    let (producer, epoch) = (batch.producer, batch.epoch);
    AppendDecision::Rejected(match objection {
        Objection::Duplicate(original) => return AppendDecision::Repeats(original),
        Objection::OutOfOrder(last) => {
            let first = batch.numbers.map_or(-1, |numbers| numbers.first);
            AppendError::OutOfOrderSequence { producer, first, last }
        }
        Objection::Fenced(current) => AppendError::InvalidProducerEpoch { producer, epoch, current },
        Objection::WrongState => AppendError::InvalidTransactionState { producer },
        Objection::EarlierOpen => AppendError::Unverified { producer },
    })
}
