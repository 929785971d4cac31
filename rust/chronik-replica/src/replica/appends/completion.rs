//! What each `acks` level waits for, and what is known when it fails. A commit is matched to its proposal by
//! (index, term), never by index alone.

use chronik_log::{Index, Term};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::{NodeId, Offset};
use smallvec::SmallVec;

use super::{Acks, AppendWaiter, Appended, Appends, Proposal};
use crate::error::AppendError;
use crate::producers::AppliedProducers;
use crate::replica::raft_member::RaftMember;
use crate::shared::Environment;

impl Appends {
    /// An entry was applied. Proposals of older terms at or above it can never be committed any more; the one at
    /// its index and term was. `required`: how many members must hold what `acks=all` waits for.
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

    /// A snapshot replaced the log up to `index`: the fate of the proposals below it is not known here.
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
        // A deposed leader does not see who holds the entry, but a majority of the voters does.
        let majority = member.members().voters().len() / 2 + 1;
        let replica_count = if is_same_leadership { member.replica_count(proposal.index) } else { majority };
        let appended = Appended::at(proposal.base_offset, member);
        let mut under_replicated = SmallVec::new();
        for waiter in proposal.waiters.drain(..) {
            if waiter.acks != Acks::All || replica_count >= required {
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

    /// Answers what became true since the last look: persisted by this leader, held by enough members.
    pub(in crate::replica) fn complete_ready_appends(&mut self, required: usize, member: &RaftMember) {
        if !member.is_leader() {
            return;
        }
        let (term, persisted) = (member.term(), member.persisted());
        let is_due =
            |waiter: &AppendWaiter| waiter.acks == Acks::Leader || is_injected(Mutant::AckBeforeQuorum);
        for proposal in self.in_flight.iter_mut().take_while(|first| first.index <= persisted) {
            if proposal.term == term && proposal.waiters.iter().any(is_due) {
                let appended = Appended::at(proposal.base_offset, member);
                let (done, remaining) = std::mem::take(&mut proposal.waiters)
                    .into_iter()
                    .partition::<SmallVec<[AppendWaiter; 1]>, _>(is_due);
                proposal.waiters = remaining;
                done.into_iter().for_each(|waiter| waiter.complete(Ok(appended)));
            }
        }
        while self.under_replicated.front().is_some_and(|first| member.replica_count(first.index) >= required)
        {
            let Some(proposal) = self.under_replicated.pop_front() else { return };
            let appended = Appended::at(proposal.base_offset, member);
            proposal.waiters.into_iter().for_each(|waiter| waiter.complete(Ok(appended)));
        }
    }

    /// Answers the repetition of an applied batch. The original may still be held by too few members: then its
    /// repetition waits for them too.
    pub(super) fn complete_applied_duplicate(
        &mut self,
        base_offset: Offset,
        waiter: AppendWaiter,
        member: &RaftMember,
        required: usize,
    ) {
        let index = member.log().index_of_offset(base_offset).ok();
        let is_under_replicated = |index: &Index| member.replica_count(*index) < required;
        match index.filter(is_under_replicated).filter(|_| waiter.acks == Acks::All) {
            Some(index) => {
                let waiters = SmallVec::from_iter([waiter]);
                let proposal = Proposal { index, term: member.term(), base_offset, bytes: 0, waiters };
                let position = self.under_replicated.partition_point(|other| other.index <= index);
                self.under_replicated.insert(position, proposal);
            }
            // Records below the log start were held by enough members when there was a log to hold them.
            None => waiter.complete(Ok(Appended::at(base_offset, member))),
        }
    }

    /// Leadership is lost: what was not proposed failed for sure. What was waits for one election timeout, in which
    /// a new leader usually tells its fate; a node that is cut off would never learn it, and its clients should ask
    /// elsewhere soon.
    pub(in crate::replica) fn end_leadership(
        &mut self,
        hint: Option<NodeId>,
        applied: &AppliedProducers,
        env: &Environment,
    ) {
        let pending_count = self.queued.len() + self.in_flight.len();
        env.counters.appends_at_deposed_leader.add(pending_count as u64);
        self.fail_queued(&AppendError::NotLeader { hint }, applied, env);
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
            // Committed, and nobody tells this node any more who else holds it.
            proposal.fail(&AppendError::NotEnoughReplicasAfterAppend, env);
        }
    }

    /// Fails what was not proposed.
    pub(in crate::replica) fn fail_queued(
        &mut self,
        error: &AppendError,
        applied: &AppliedProducers,
        env: &Environment,
    ) {
        self.queued_bytes = 0;
        for queued in std::mem::take(&mut self.queued) {
            self.remember_rejected_batch(&queued.batch, applied, env.now_ms);
            queued.waiter.fail(error.clone(), env);
        }
    }

    /// The replica ends: nothing that was not proposed is appended, the rest stays unknown.
    pub(in crate::replica) fn fail_all(
        &mut self,
        queued_error: &AppendError,
        applied: &AppliedProducers,
        env: &Environment,
    ) {
        self.fail_queued(queued_error, applied, env);
        while let Some(proposal) = self.pop_in_flight() {
            proposal.fail(&AppendError::TimedOut, env);
        }
        for proposal in std::mem::take(&mut self.under_replicated) {
            proposal.fail(&AppendError::NotEnoughReplicasAfterAppend, env);
        }
    }

    /// Answers appends whose deadline passed, each by what is known of it.
    pub(in crate::replica) fn tick(&mut self, member: &RaftMember, env: &Environment) {
        let now_ms = env.now_ms;
        if now_ms < self.earliest_deadline_ms {
            return;
        }
        let hint = member.other_leader();
        let mut earliest = u64::MAX;
        for queued in std::mem::take(&mut self.queued) {
            if queued.waiter.deadline_ms <= now_ms {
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
    /// A batch that begins at this offset, as of now.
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
    /// Answers one append; a client that went away does not want it.
    pub(super) fn complete(self, outcome: Result<Appended, AppendError>) {
        let outcome = outcome.map(|appended| Appended { duplicate: self.duplicate, ..appended });
        let _ = self.sender.send(outcome);
    }

    /// Answers a batch that was not appended when it came.
    pub(super) fn reject(self, error: AppendError, env: &Environment) {
        env.counters.appends_failed.increment();
        self.complete(Err(error));
    }

    /// Answers one that was taken and got no offset.
    fn fail(self, error: AppendError, env: &Environment) {
        match error {
            AppendError::TimedOut => env.counters.appends_timed_out.increment(),
            AppendError::NotEnoughReplicasAfterAppend => env.counters.appends_short.increment(),
            _ => {}
        }
        self.reject(error, env);
    }
}
