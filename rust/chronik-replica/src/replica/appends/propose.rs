//! Turns queued batches into Raft proposals: validates each batch, and assigns its offset and leader epoch.
//!
//! A leader proposes only after it has applied the no-op entry of its own term. From then on, the applied
//! producer state and its own proposals in flight cover the whole log, so sequence numbers can be checked
//! against these two. Batches are checked in the order in which they are proposed, and each accepted batch is
//! added to the pending producer state before the next one is checked.
//!
//! Raft would forward a follower's proposal to the leader without these checks, so a follower never proposes.

use chronik_log::Index;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::batch::stamp_offset_and_epoch;
use chronik_wire::types::Offset;
use raft::eraftpb::Entry;
use smallvec::SmallVec;

use super::{Acks, AppendCondition, AppendWaiter, Appended, Appends, BatchState, Proposal, QueuedAppend};
use crate::batch::{self, ProducerEffect};
use crate::error::AppendError;
use crate::ids::epoch_of;
use crate::limits;
use crate::producers::{
    AppliedProducers, BatchRejection, MarkerDecision, OriginalBatch, ProducerBatch, TransactionMarker,
    capacity,
};
use crate::replica::raft_member::RaftMember;
use crate::shared::Environment;
use crate::snapshot::ReplicatedState;

/// The state against which queued batches are validated.
pub(in crate::replica) struct ProposalContext<'a> {
    pub(in crate::replica) member: &'a RaftMember,
    pub(in crate::replica) state: &'a ReplicatedState,
    /// The size of the ISR, including the leader.
    pub(in crate::replica) isr_size: usize,
    /// The ISR size that `acks=all` requires.
    pub(in crate::replica) required: usize,
    pub(in crate::replica) env: &'a Environment,
}

/// The result of the producer and transaction checks for one batch.
enum AppendDecision {
    /// The batch is appended. The pending producer state already includes it.
    Append,
    /// The batch is a retry of one that is in flight or applied.
    Duplicate(OriginalBatch),
    /// The batch is a marker for a transaction that has already ended.
    DuplicateMarker,
    Rejected(AppendError),
}

/// The entries to propose to Raft and their proposals, both in log order.
#[derive(Default)]
pub(in crate::replica) struct PreparedProposals {
    pub(in crate::replica) entries: Vec<Entry>,
    proposals: Vec<Proposal>,
}

impl Appends {
    /// Validates queued batches and turns them into entries, up to the limits per `Ready` and on proposals in
    /// flight.
    pub(in crate::replica) fn prepare_proposals(
        &mut self,
        context: &ProposalContext<'_>,
    ) -> PreparedProposals {
        let first = context.member.last_index().0 + 1;
        let mut prepared = PreparedProposals::default();
        let mut bytes = 0;
        while let Some(queued) = self.pop_within_limits(prepared.entries.len(), bytes) {
            bytes += queued.batch.len();
            let index = Index(first + prepared.entries.len() as u64);
            if let Some((entry, proposal)) = self.prepare_proposal(queued, index, context) {
                prepared.entries.push(entry);
                prepared.proposals.push(proposal);
            }
        }
        prepared
    }

    /// Records that the prepared entries were proposed to Raft. Returns whether more queued batches could be
    /// proposed immediately.
    pub(in crate::replica) fn on_proposed(&mut self, prepared: PreparedProposals, env: &Environment) -> bool {
        env.counters.appends_proposed.add(prepared.proposals.len() as u64);
        for proposal in prepared.proposals {
            self.in_flight_bytes += proposal.bytes;
            self.in_flight.push_back(proposal);
        }
        !self.queued.is_empty() && self.has_in_flight_capacity(0)
    }

    fn pop_within_limits(&mut self, taken: usize, taken_bytes: usize) -> Option<QueuedAppend> {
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

    /// Validates a batch and writes its offset and leader epoch into it. Returns `None` if the batch needs no
    /// entry, because it is rejected or is a retry of earlier records.
    fn prepare_proposal(
        &mut self,
        queued: QueuedAppend,
        index: Index,
        context: &ProposalContext<'_>,
    ) -> Option<(Entry, Proposal)> {
        let QueuedAppend { mut batch, condition, mut waiter } = queued;
        if condition == AppendCondition::EmptyEntry {
            return Some(prepare_confirmation(waiter, index, context));
        }
        let fields = batch::parse_fields(&batch)?;
        if waiter.needs_min_isr && context.isr_size < context.required {
            let (isr_size, required) = (context.isr_size, context.required);
            waiter.reject(AppendError::NotEnoughReplicas { in_sync: isr_size, required }, context.env);
            return None;
        }
        let base_offset = self.next_offset;
        let decision = if waiter.follows_missing_batch() && !self.is_in_sequence(&fields.effect, context) {
            AppendDecision::Rejected(AppendError::EarlierBatchFailed)
        } else {
            self.check_producer(&fields.effect, condition, (base_offset, index), context)
        };
        match decision {
            AppendDecision::Append => {}
            AppendDecision::Duplicate(original) => {
                self.attach_to_original(original, waiter, context);
                return None;
            }
            // The producer could have opened its next transaction under a newer leader, in which case the marker
            // would not be a duplicate.
            AppendDecision::DuplicateMarker => {
                context.env.counters.duplicate_markers.increment();
                waiter.duplicate = true;
                return Some(prepare_confirmation(waiter, index, context));
            }
            // A newer leader may have appended the missing batches. This error is fatal to the producer, so a
            // deposed leader must not return it.
            AppendDecision::Rejected(error @ AppendError::OutOfOrderSequence { .. })
                if waiter.acks == Acks::All && !context.member.is_sole_voter() =>
            {
                context.env.counters.appends_failed.increment();
                waiter.set_state(BatchState::Missing);
                waiter.rejection = Some(Box::new(error));
                return Some(prepare_confirmation(waiter, index, context));
            }
            AppendDecision::Rejected(error) => {
                waiter.reject(error, context.env);
                return None;
            }
        }
        let term = context.member.term();
        stamp_offset_and_epoch(&mut batch, base_offset, epoch_of(term));
        self.next_offset = Offset(base_offset.0 + i64::from(fields.last_offset_delta) + 1);
        let entry = Entry { data: batch.freeze(), ..Entry::default() };
        let bytes = entry.data.len();
        let waiters = if waiter.acks == Acks::None {
            waiter.complete(Ok(Appended::at(base_offset, context.member)));
            SmallVec::new()
        } else {
            SmallVec::from([waiter])
        };
        Some((entry, Proposal { index, term, base_offset, bytes, waiters }))
    }

    /// Makes a retry complete with the outcome of the original batch.
    fn attach_to_original(
        &mut self,
        original: OriginalBatch,
        mut waiter: AppendWaiter,
        context: &ProposalContext<'_>,
    ) {
        context.env.counters.duplicate_batches.increment();
        waiter.duplicate = true;
        match original {
            OriginalBatch::Applied(base_offset) => {
                self.complete_applied_duplicate(base_offset, waiter, context.member, context.required);
            }
            OriginalBatch::InFlight(index) => self.attach_to_proposal(index, waiter, context.member),
        }
    }

    fn attach_to_proposal(&mut self, index: Index, waiter: AppendWaiter, member: &RaftMember) {
        let found = self.in_flight.iter_mut().find(|proposal| proposal.index == index);
        match found {
            Some(proposal) if waiter.acks != Acks::None && !is_injected(Mutant::DuplicateAckedEarly) => {
                proposal.waiters.push(waiter);
            }
            Some(proposal) => waiter.complete(Ok(Appended::at(proposal.base_offset, member))),
            None => waiter.complete(Err(AppendError::TimedOut)),
        }
    }

    /// Whether the partition knows the batch's producer, and the batch leaves no gap in its sequence numbers. The previous
    /// batch is then in the log, even if it came by another connection.
    fn is_in_sequence(&self, effect: &ProducerEffect, context: &ProposalContext<'_>) -> bool {
        let ProducerEffect::Records(batch) = effect else { return false };
        let applied = &context.state.producers;
        !self.is_unknown_producer(batch.producer, applied)
            && !matches!(
                self.pending_producers.check_batch(applied, batch),
                Err(BatchRejection::OutOfOrder(_))
            )
    }

    /// Runs the producer and transaction checks for a batch. `position` holds the offset and the index that
    /// it would get.
    fn check_producer(
        &mut self,
        effect: &ProducerEffect,
        condition: AppendCondition,
        position: (Offset, Index),
        context: &ProposalContext<'_>,
    ) -> AppendDecision {
        match (effect, condition) {
            (ProducerEffect::Nothing, _) => AppendDecision::Append,
            (ProducerEffect::Records(batch), _) => {
                self.check_producer_batch(batch, condition, position, context)
            }
            (ProducerEffect::TransactionEnd(marker), AppendCondition::Marker { bumps_epoch }) => {
                self.check_marker(marker, bumps_epoch, position.1, context)
            }
            (
                ProducerEffect::TransactionEnd(marker),
                AppendCondition::Abandoned { start, last_sequence, last_timestamp_ms },
            ) if !self.pending_producers.has_pending(marker.producer)
                && context.state.producers.open_transaction(marker.producer)
                    == Some((start, last_sequence, last_timestamp_ms)) =>
            {
                self.check_marker(marker, false, position.1, context)
            }
            // Only the broker builds markers, at a coordinator's request. A marker from any other source is
            // invalid.
            (ProducerEffect::TransactionEnd(_), _) => AppendDecision::Rejected(AppendError::InvalidBatch),
        }
    }

    fn check_producer_batch(
        &mut self,
        batch: &ProducerBatch,
        condition: AppendCondition,
        (base_offset, index): (Offset, Index),
        context: &ProposalContext<'_>,
    ) -> AppendDecision {
        let applied = &context.state.producers;
        match self.pending_producers.check_batch(applied, batch) {
            Err(BatchRejection::OutOfOrder(-1)) if self.may_have_lost_sequence(batch, condition, applied) => {
            }
            Err(failure) => return decision_for_failed_check(failure, batch),
            Ok(()) => {}
        }
        let (env, key) = (context.env, context.member.key());
        if self.is_unknown_producer(batch.producer, applied) {
            if let Err(error) =
                self.check_producer_capacity(capacity::producers_max(&env.config.memory), context)
            {
                return AppendDecision::Rejected(error);
            }
            if misses_sequence_zero(batch, condition, context.state) {
                return decision_for_failed_check(BatchRejection::OutOfOrder(-1), batch);
            }
        }
        if batch.transactional {
            if let AppendCondition::Verified { guard, .. } = condition
                && !self.is_transaction_verified((batch.producer, batch.epoch), guard, applied)
            {
                return AppendDecision::Rejected(AppendError::Unverified { producer: batch.producer });
            }
            if !self.has_transaction_capacity(batch, context) {
                let (open, aborted) = (applied.open_transaction_count(), context.state.aborted.len());
                env.config.reached_limits.record(
                    "partition_transactions",
                    format_args!(
                        "rejecting a new transaction: partition {key:?} has {open} open and {aborted} \
                         aborted ones; end open ones, delete old records, or raise --memory-limit"
                    ),
                );

                return AppendDecision::Rejected(AppendError::Overloaded(key));
            }
            self.verifications.invalidate_guard(batch.producer);
        }
        self.pending_producers.push_batch(applied, batch, base_offset, index);
        AppendDecision::Append
    }

    /// Whether a producer of which the partition knows only a marker may have expired before that marker. It then continues
    /// its sequence, like any producer that has expired.
    fn may_have_lost_sequence(
        &self,
        batch: &ProducerBatch,
        condition: AppendCondition,
        applied: &AppliedProducers,
    ) -> bool {
        let status = self.pending_producers.projected_status(applied, batch.producer);
        applied.has_removed_producers()
            && status.is_some_and(|status| status.epoch == batch.epoch && status.transaction_start.is_none())
            && !matches!(condition, AppendCondition::Verified { requires_sequence_zero: true, .. })
    }

    /// Checks that the partition has fewer than `max` producers. A coordinator's partition admits all, because a failed append
    /// would stop the coordinator, and its batches have no sequence numbers that an eviction could lose.
    fn check_producer_capacity(&self, max: usize, context: &ProposalContext<'_>) -> Result<(), AppendError> {
        let count = self.pending_producers.producer_upper_bound(&context.state.producers);
        if count < max || context.state.state_machine.is_some() {
            return Ok(());
        }
        let error = AppendError::TooManyProducers(context.member.key(), count);
        context.env.config.reached_limits.record("producers", &error);
        Err(error)
    }

    /// Whether a transactional batch belongs to an open transaction, or the partition's limits allow it to
    /// open one.
    fn has_transaction_capacity(&self, batch: &ProducerBatch, context: &ProposalContext<'_>) -> bool {
        let state = context.state;
        let status = self.pending_producers.projected_status(&state.producers, batch.producer);
        if status.is_some_and(|status| status.transaction_start.is_some()) {
            return true;
        }
        let open = self.pending_producers.open_transaction_upper_bound(&state.producers);
        let transactions_max = match state.state_machine {
            Some(_) => limits::ABORTED_TRANSACTIONS_MAX,
            None => capacity::transactions_max(&context.env.config.memory),
        };
        open < limits::OPEN_TRANSACTIONS_MAX && open + state.aborted.len() < transactions_max
    }

    fn check_marker(
        &mut self,
        marker: &TransactionMarker,
        bumps_epoch: bool,
        index: Index,
        context: &ProposalContext<'_>,
    ) -> AppendDecision {
        // A verification in progress for this producer belongs to the transaction that this marker ends, so
        // invalidate it.
        self.verifications.invalidate_guard(marker.producer);
        let producer = marker.producer;
        let applied = &context.state.producers;
        match self.pending_producers.check_marker(applied, marker, bumps_epoch) {
            MarkerDecision::Append => {
                // A marker waits only if it would evict a producer, because it completes a transaction.
                if self.is_unknown_producer(producer, applied)
                    && let Err(error) = self.check_producer_capacity(limits::PRODUCERS_MAX, context)
                {
                    return AppendDecision::Rejected(error);
                }
                self.pending_producers.push_marker(applied, marker, index);
                AppendDecision::Append
            }
            MarkerDecision::AlreadyEnded => AppendDecision::DuplicateMarker,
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

/// Whether an unknown producer's first batch had to have the sequence number 0, and has another. A producer whose state the
/// partition may have removed can continue at any number.
fn misses_sequence_zero(batch: &ProducerBatch, condition: AppendCondition, state: &ReplicatedState) -> bool {
    matches!(condition, AppendCondition::Verified { requires_sequence_zero: true, .. })
        && batch.sequences.is_some_and(|numbers| numbers.first != 0)
        && !state.producers.has_removed_producers()
}

/// Replaces a batch with an empty entry, which takes no offset. The commit of that entry proves that this replica is
/// still the leader, so that the producer state by which it has validated the batch is current.
fn prepare_confirmation(
    waiter: AppendWaiter,
    index: Index,
    context: &ProposalContext<'_>,
) -> (Entry, Proposal) {
    let (term, base_offset) = (context.member.term(), Offset::UNKNOWN);
    (Entry::default(), Proposal { index, term, base_offset, bytes: 0, waiters: SmallVec::from([waiter]) })
}

fn decision_for_failed_check(failure: BatchRejection, batch: &ProducerBatch) -> AppendDecision {
    let (producer, epoch) = (batch.producer, batch.epoch);
    AppendDecision::Rejected(match failure {
        BatchRejection::Duplicate(original) => return AppendDecision::Duplicate(original),
        BatchRejection::OutOfOrder(last) => {
            let first = batch.sequences.map_or(-1, |numbers| numbers.first);
            AppendError::OutOfOrderSequence { producer, first, last }
        }
        BatchRejection::Fenced(current) => AppendError::InvalidProducerEpoch { producer, epoch, current },
        BatchRejection::NotTransactional => AppendError::InvalidTransactionState { producer },
        BatchRejection::OlderTransactionOpen => AppendError::Unverified { producer },
    })
}
