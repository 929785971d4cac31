//! Completes appends: with success when their `acks` level is reached, or with an error that tells the client
//! whether the batch may be in the log.
//!
//! An applied entry is matched to its proposal by index and term. The index alone is not enough, because a
//! later leader may have written a different entry there.

use chronik_log::{Index, Term};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::{NodeId, Offset};
use smallvec::SmallVec;

use super::{Acks, AppendWaiter, Appended, Appends, BatchState, Proposal};
use crate::error::AppendError;
use crate::gate::LogPosition;
use crate::limits;
use crate::replica::raft_member::RaftMember;
use crate::shared::Environment;

/// The `acks=1` appends that a leader has stored but not applied, and has yet to acknowledge.
#[must_use]
pub(in crate::replica) struct LeaderAcks {
    /// The last of their entries.
    pub(in crate::replica) last: LogPosition,
    waiters: SmallVec<(AppendWaiter, Appended), 1>,
}

impl LeaderAcks {
    pub(in crate::replica) fn send(self) {
        self.waiters.into_iter().for_each(|(waiter, appended)| waiter.complete(Ok(appended)));
    }
}

impl Appends {
    /// Completes the proposals whose outcome the applied entry decides. The proposal with the entry's index
    /// and term is committed. Every other proposal at or below that index, or from an older term, can no
    /// longer be committed and fails.
    ///
    /// `required` is the number of replicas that must have persisted an `acks=all` batch.
    pub(in crate::replica) fn on_entry_applied(
        &mut self,
        (index, term): (Index, Term),
        required: usize,
        member: &RaftMember,
        env: &Environment,
    ) {
        while let Some(first) = self.in_flight.front() {
            if first.index > index && first.term >= term {
                return;
            }
            let Some(proposal) = self.pop_in_flight() else { return };
            let same_term = proposal.term == term || is_injected(Mutant::ProposalMatchedByIndex);
            if proposal.index == index && same_term {
                self.on_committed(proposal, required, member, env);
            } else {
                env.counters.appends_replaced.increment();
                proposal.fail(&AppendError::NotLeader { hint: member.leader() }, env);
            }
        }
    }

    /// Fails the proposals up to `index`, which an installed snapshot has replaced. They time out, because
    /// the snapshot does not show whether they were committed.
    pub(in crate::replica) fn on_snapshot_applied(&mut self, index: Index, env: &Environment) {
        while self.in_flight.front().is_some_and(|first| first.index <= index) {
            if let Some(proposal) = self.pop_in_flight() {
                proposal.fail(&AppendError::TimedOut, env);
            }
        }
    }

    fn pop_in_flight(&mut self) -> Option<Proposal> {
        let proposal = self.in_flight.pop_front()?;
        self.in_flight_bytes -= proposal.bytes;
        Some(proposal)
    }

    fn on_committed(
        &mut self,
        mut proposal: Proposal,
        required: usize,
        member: &RaftMember,
        env: &Environment,
    ) {
        let is_same_leadership = member.is_leader() && proposal.term == member.term();
        // A deposed leader no longer tracks its followers, but a committed entry is on at least a majority of
        // the voters.
        let majority = member.members().voters().len() / 2 + 1;
        let replica_count =
            if is_same_leadership { member.count_voters_with_entry(proposal.index) } else { majority };
        let appended = Appended::at(proposal.base_offset, member);
        let mut under_replicated = SmallVec::new();
        for waiter in proposal.waiters.drain(..) {
            if !waiter.needs_min_isr || replica_count >= required {
                waiter.complete(Ok(appended));
            } else if is_same_leadership {
                under_replicated.push(waiter);
            } else {
                waiter.fail(AppendError::NotEnoughReplicasAfterAppend, env);
            }
        }
        if !under_replicated.is_empty() {
            proposal.waiters = under_replicated;
            self.under_replicated.push_back(proposal);
        }
    }

    /// Takes the `acks=1` appends that this leader has stored.
    ///
    /// If the followers are a majority, they can elect a leader that lacks these entries whether or not this one has
    /// synced them, so they need only be written. Otherwise every majority includes this leader, and its sync protects them.
    pub(in crate::replica) fn take_leader_acks(&mut self, member: &RaftMember) -> Option<LeaderAcks> {
        let (mut waiters, mut last) = (SmallVec::new(), None);
        let is_dispensable = member.members().voters().len() > 2 || is_injected(Mutant::PairAcksBeforeSync);
        let stored = if is_dispensable { member.log().last_index() } else { member.persisted_index() };
        let term = member.term();
        let is_due =
            |waiter: &AppendWaiter| waiter.acks == Acks::Leader || is_injected(Mutant::AckBeforeQuorum);
        for proposal in self.in_flight.iter_mut().take_while(|first| first.index <= stored) {
            if proposal.term == term && proposal.waiters.iter().any(is_due) {
                let appended = Appended::at(proposal.base_offset, member);
                let (done, remaining) = std::mem::take(&mut proposal.waiters)
                    .into_iter()
                    .partition::<SmallVec<AppendWaiter, 1>, _>(is_due);
                proposal.waiters = remaining;
                waiters.extend(done.into_iter().map(|waiter| (waiter, appended)));
                last = Some(LogPosition { term, index: proposal.index });
            }
        }
        last.map(|last| LeaderAcks { last, waiters })
    }

    /// Completes the committed `acks=all` appends that this leader now knows to be on `required` replicas.
    pub(in crate::replica) fn complete_replicated_appends(&mut self, required: usize, member: &RaftMember) {
        while self
            .under_replicated
            .front()
            .is_some_and(|first| member.count_voters_with_entry(first.index) >= required)
        {
            let Some(proposal) = self.under_replicated.pop_front() else { return };
            let appended = Appended::at(proposal.base_offset, member);
            proposal.waiters.into_iter().for_each(|waiter| waiter.complete(Ok(appended)));
        }
    }

    /// Completes the retry of a batch that is already applied. If the original is on fewer than `required`
    /// replicas, an `acks=all` retry waits until it is on enough of them.
    pub(super) fn complete_applied_duplicate(
        &mut self,
        base_offset: Offset,
        waiter: AppendWaiter,
        member: &RaftMember,
        required: usize,
    ) {
        let index = member.log().index_of_offset(base_offset).ok();
        let is_under_replicated = |index: &Index| member.count_voters_with_entry(*index) < required;
        match index.filter(is_under_replicated).filter(|_| waiter.acks == Acks::All) {
            Some(index) => {
                let waiters = SmallVec::from_iter([waiter]);
                let proposal = Proposal { index, term: member.term(), base_offset, bytes: 0, waiters };
                let position = self.under_replicated.partition_point(|other| other.index <= index);
                self.under_replicated.insert(position, proposal);
            }
            // This includes an original below the log start offset, which counts as sufficiently replicated.
            None => waiter.complete(Ok(Appended::at(base_offset, member))),
        }
    }

    /// Handles the loss of leadership. Queued appends fail immediately, because they never reached the log.
    ///
    /// Proposed appends wait for at most one more election timeout, in which the new leader usually commits
    /// or replaces their entries. A node that is partitioned would never learn the outcome, and its clients
    /// should retry elsewhere soon.
    pub(in crate::replica) fn end_leadership(&mut self, hint: Option<NodeId>, env: &Environment) {
        let pending_count = self.queued.len() + self.in_flight.len();
        env.counters.appends_at_deposed_leader.add(pending_count as u64);
        self.fail_queued(&AppendError::NotLeader { hint }, env);
        self.pending_producers.clear();
        self.verifications = Default::default();
        while is_injected(Mutant::InFlightReportedFailed) && !self.in_flight.is_empty() {
            let Some(proposal) = self.pop_in_flight() else { break };
            proposal.fail(&AppendError::NotLeader { hint }, env);
        }
        let latest_ms = env.now_ms + env.config.election_timeout_ms();
        for waiter in self.in_flight.iter_mut().flat_map(|proposal| &mut proposal.waiters) {
            waiter.deadline_ms = waiter.deadline_ms.min(latest_ms);
            self.earliest_deadline_ms = self.earliest_deadline_ms.min(waiter.deadline_ms);
        }
        for proposal in std::mem::take(&mut self.under_replicated) {
            // The entry is committed, but this node no longer learns how many replicas have it.
            proposal.fail(&AppendError::NotEnoughReplicasAfterAppend, env);
        }
    }

    /// Fails all appends that have not been proposed yet.
    pub(in crate::replica) fn fail_queued(&mut self, error: &AppendError, env: &Environment) {
        self.queued_bytes = 0;
        for queued in std::mem::take(&mut self.queued) {
            queued.waiter.fail(error.clone(), env);
        }
    }

    /// Fails all appends because the replica is stopping or being removed. Queued appends get `queued_error`,
    /// and committed ones `NotEnoughReplicasAfterAppend`. Appends in flight time out, because their outcome
    /// is unknown.
    pub(in crate::replica) fn fail_all(&mut self, queued_error: &AppendError, env: &Environment) {
        self.fail_queued(queued_error, env);
        while let Some(proposal) = self.pop_in_flight() {
            proposal.fail(&AppendError::TimedOut, env);
        }
        for proposal in std::mem::take(&mut self.under_replicated) {
            proposal.fail(&AppendError::NotEnoughReplicasAfterAppend, env);
        }
    }

    /// Fails the appends whose deadline has passed. The error depends on whether the batch is still queued,
    /// in flight, or committed on too few replicas.
    pub(in crate::replica) fn fail_expired(&mut self, member: &RaftMember, env: &Environment) {
        let now_ms = env.now_ms;
        let is_queue_long = self.queued_bytes > limits::ABANDONED_APPEND_BYTES_MAX;
        if now_ms < self.earliest_deadline_ms && !is_queue_long {
            return;
        }
        let hint = member.remote_leader();
        let mut earliest = u64::MAX;
        for queued in std::mem::take(&mut self.queued) {
            if queued.waiter.deadline_ms <= now_ms || (is_queue_long && queued.waiter.sender.is_closed()) {
                self.queued_bytes -= queued.batch.len();
                queued.waiter.fail(AppendError::NotLeader { hint }, env);
            } else {
                earliest = earliest.min(queued.waiter.deadline_ms);
                self.queued.push_back(queued);
            }
        }
        let in_flight = self.in_flight.iter_mut().map(|proposal| (proposal, AppendError::TimedOut));
        let under_replicated = self
            .under_replicated
            .iter_mut()
            .map(|proposal| (proposal, AppendError::NotEnoughReplicasAfterAppend));
        for (proposal, error) in in_flight.chain(under_replicated) {
            for waiter in std::mem::take(&mut proposal.waiters) {
                if waiter.deadline_ms <= now_ms {
                    waiter.fail(error.clone(), env);
                } else {
                    earliest = earliest.min(waiter.deadline_ms);
                    proposal.waiters.push(waiter);
                }
            }
        }
        self.under_replicated.retain(|proposal| !proposal.waiters.is_empty());
        self.earliest_deadline_ms = earliest;
    }
}

impl Appended {
    /// Returns the result for a batch that begins at `base_offset`, with the current log start offset.
    pub(super) fn at(base_offset: Offset, member: &RaftMember) -> Appended {
        Appended { base_offset, log_start: member.log().log_start(), duplicate: false }
    }
}

impl Proposal {
    fn fail(self, error: &AppendError, env: &Environment) {
        for waiter in self.waiters {
            waiter.fail(error.clone(), env);
        }
    }
}

impl AppendWaiter {
    /// Sends the result to the caller. It is discarded if the caller no longer waits.
    pub(super) fn complete(mut self, outcome: Result<Appended, AppendError>) {
        let outcome = outcome.and_then(|appended| match self.rejection.take() {
            Some(error) => Err(*error),
            None => Ok(Appended { duplicate: self.duplicate, ..appended }),
        });
        self.set_state(if outcome.is_ok() { BatchState::Stored } else { BatchState::Missing });
        let _ = self.sender.send(outcome);
    }

    pub(super) fn set_state(&self, state: BatchState) {
        self.order.iter().for_each(|order| order.own.set(state));
    }

    /// Whether the client's previous batch has failed, or has not arrived at this replica.
    pub(super) fn follows_missing_batch(&self) -> bool {
        self.order.as_ref().is_some_and(|order| order.previous_state() == BatchState::Missing)
    }

    /// Completes the append with an error and counts it as failed.
    pub(super) fn reject(self, error: AppendError, env: &Environment) {
        env.counters.appends_failed.increment();
        self.complete(Err(error));
    }

    /// Rejects an append that had been accepted. Timeouts and under-replicated appends are also counted
    /// separately.
    fn fail(self, error: AppendError, env: &Environment) {
        match error {
            AppendError::TimedOut => env.counters.appends_timed_out.increment(),
            AppendError::NotEnoughReplicasAfterAppend => env.counters.appends_short.increment(),
            _ => {}
        }
        self.reject(error, env);
    }
}
