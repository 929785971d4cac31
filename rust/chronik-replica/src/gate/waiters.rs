//! The requester's side of the read gate: tracks the reads that wait at one replica. The [parent
//! module](super) describes the protocol.
//!
//! A request first waits for a read index, and then until the replica has applied that index. It gets the index
//! from the statuses or, if they are in doubt, from a ReadIndex round. It never joins a round that was already
//! sent, because the leader may have recorded its commit index before the request arrived. Any later round is
//! valid for it, so the response to a round also releases the requests of all earlier rounds. A request that has
//! passed can return to wait for the commit of a write with `acks=1`.
//!
//! This module does not access Raft, send messages or read a clock. It is generic over the handle that
//! identifies a request, so that tests can use integers.

use std::collections::BTreeMap;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::NodeId;

use super::{GateDeadline, GateErrorKind, GatePass, LogPosition, ReadIndex, Ticket};
use crate::limits;

/// Where the ReadIndex request of a round is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RoundTarget {
    /// To this replica's own queue, because it is the leader.
    Local,
    /// To the leader on the given node.
    Remote(NodeId),
}

/// What a replica knows of its leader, which decides when and how its requests fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaderContact {
    /// No leader is known.
    NoLeader,
    /// The leader's node has sent nothing recently. On the leader, this refers to a majority of the voters.
    Silent,
    InContact,
}

/// The requests that leave the gate, each with its result.
pub type GateResults<W> = Vec<(W, Result<GatePass, GateErrorKind>)>;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct GateWaiter<W> {
    handle: W,
    deadline: GateDeadline,
}

/// The requests with one ticket that wait for statuses.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct StatusWait<W> {
    /// The time of the first tick after the first of them arrived.
    since_ms: Option<u64>,
    waiters: Vec<GateWaiter<W>>,
}

/// A round without a response, and the requests for which it was the first one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Round<W> {
    id: u64,
    target: RoundTarget,
    waiters: Vec<GateWaiter<W>>,
}

/// The read gate of one replica.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ReadGate<W> {
    awaiting_statuses: BTreeMap<Ticket, StatusWait<W>>,
    next_round: Vec<GateWaiter<W>>,
    /// The rounds without a response, oldest first. All but the last have timed out.
    rounds: Vec<Round<W>>,
    /// When the last round times out, or `None` if no round is in flight. A round that has timed out allows the
    /// next one to start, but its response is still accepted.
    round_expires_ms: Option<u64>,
    /// Requests that have their read index and wait for its committed part. It stays valid when the leader or
    /// term changes.
    awaiting_apply: BTreeMap<ReadIndex, Vec<GateWaiter<W>>>,
    /// Requests that wait for the outcome of an acknowledged entry.
    awaiting_outcome: BTreeMap<LogPosition, Vec<GateWaiter<W>>>,
    /// After a rejection, no round starts before this time unless the leader changes.
    backoff_until_ms: Option<u64>,
    round_timeout_ms: u64,
}

impl<W> ReadGate<W> {
    /// Creates an empty gate. `round_timeout_ms` is the initial timeout of a round, and the backoff after a
    /// rejection.
    pub fn new(round_timeout_ms: u64) -> Self {
        ReadGate {
            awaiting_statuses: BTreeMap::new(),
            next_round: Vec::new(),
            rounds: Vec::new(),
            round_expires_ms: None,
            awaiting_apply: BTreeMap::new(),
            awaiting_outcome: BTreeMap::new(),
            backoff_until_ms: None,
            round_timeout_ms,
        }
    }

    /// Adds a request that waits for the statuses with `ticket`, or for the next round if it has no ticket.
    ///
    /// # Errors
    /// Returns the handle if the gate is full.
    pub fn enter(&mut self, handle: W, ticket: Option<Ticket>, deadline: GateDeadline) -> Result<(), W> {
        if self.waiter_count() >= limits::GATE_WAITERS_MAX {
            return Err(handle);
        }
        let waiters = match (ticket, self.rounds.last_mut()) {
            (Some(ticket), _) => {
                let empty = || StatusWait { since_ms: None, waiters: Vec::new() };
                &mut self.awaiting_statuses.entry(ticket).or_insert_with(empty).waiters
            }
            (None, Some(round)) if is_injected(Mutant::RoundInFlightJoined) => &mut round.waiters,
            (None, _) => &mut self.next_round,
        };
        waiters.push(GateWaiter { handle, deadline });
        Ok(())
    }

    /// Adds a request that has passed, and waits until the replica has applied the entry `acknowledged` of its pass
    /// or one of a later term. Returns the request if that is already the case, or if the gate is full.
    pub fn await_acknowledged(
        &mut self,
        handle: W,
        acknowledged: LogPosition,
        applied: LogPosition,
        deadline: GateDeadline,
    ) -> GateResults<W> {
        if acknowledged <= applied || is_injected(Mutant::AcknowledgedNotAwaited) {
            return vec![(handle, Ok(GatePass::new(ReadIndex::at(applied.index), applied, false)))];
        }
        if self.waiter_count() >= limits::GATE_WAITERS_MAX {
            return vec![(handle, Err(GateErrorKind::Behind))];
        }
        self.awaiting_outcome.entry(acknowledged).or_default().push(GateWaiter { handle, deadline });
        Vec::new()
    }

    /// Caps the deadlines of all requests at `latest_ms`. This is not done on entry: a host whose groups all
    /// hibernate gets no ticks, so its clock is stale until the next turn.
    pub fn clamp_deadlines(&mut self, latest_ms: u64) {
        for waiter in self.stages_mut().flatten() {
            waiter.deadline.at_ms = waiter.deadline.at_ms.min(latest_ms);
        }
    }

    /// Returns the number of requests at the gate, in all stages.
    pub fn waiter_count(&self) -> usize {
        let awaiting_statuses = self.awaiting_statuses.values().map(|wait| &wait.waiters);
        let in_rounds = self.rounds.iter().map(|round| &round.waiters);
        let awaiting_entries = self.awaiting_apply.values().chain(self.awaiting_outcome.values());
        let stages = awaiting_statuses.chain(in_rounds).chain(awaiting_entries);
        self.next_round.len() + stages.map(Vec::len).sum::<usize>()
    }

    /// Whether no request is waiting and no round is in flight.
    pub fn is_idle(&self) -> bool {
        self.awaiting_statuses.is_empty() && !self.needs_group()
    }

    /// Whether requests wait for a round or for entries. Those that wait for statuses let the group hibernate.
    pub fn needs_group(&self) -> bool {
        !self.next_round.is_empty() || !self.rounds.is_empty() || self.is_awaiting_apply()
    }

    /// Whether requests have their read index and wait for the replica to apply it.
    pub fn is_awaiting_apply(&self) -> bool {
        !self.awaiting_apply.is_empty() || !self.awaiting_outcome.is_empty()
    }

    /// Returns the lowest ticket above `after` for which requests wait.
    pub fn next_ticket(&self, after: Ticket) -> Option<Ticket> {
        self.awaiting_statuses.range(Ticket(after.0 + 1)..).next().map(|(ticket, _)| *ticket)
    }

    /// Gives the requests with `ticket` the read index that the statuses have confirmed. Returns those that pass
    /// immediately because it is already applied.
    pub fn on_confirmed(&mut self, ticket: Ticket, index: ReadIndex, applied: LogPosition) -> GateResults<W> {
        let waiters = self.awaiting_statuses.remove(&ticket).map_or_else(Vec::new, |wait| wait.waiters);
        self.await_apply(waiters, index, applied)
    }

    /// Moves the requests with `ticket` to the next round, because the statuses cannot confirm them. Returns their
    /// number.
    pub fn fall_back(&mut self, ticket: Ticket) -> usize {
        let waiters = self.awaiting_statuses.remove(&ticket).map_or_else(Vec::new, |wait| wait.waiters);
        let count = waiters.len();
        self.next_round.extend(waiters);
        count
    }

    /// Returns the tickets whose requests have waited too long for statuses, which take `round_trip_ms` to arrive.
    pub fn overdue_tickets(&mut self, now_ms: u64, round_trip_ms: u64) -> Vec<Ticket> {
        let wait_ms = round_trip_ms + limits::STATUS_WAIT_MS_MAX;
        let overdue = |(ticket, wait): (&Ticket, &mut StatusWait<W>)| {
            (*wait.since_ms.get_or_insert(now_ms) + wait_ms <= now_ms).then_some(*ticket)
        };
        self.awaiting_statuses.iter_mut().filter_map(overdue).collect()
    }

    /// Whether a round should start now, provided that a leader is known.
    pub fn should_start_round(&self, now_ms: u64) -> bool {
        self.round_expires_ms.is_none()
            && (!self.next_round.is_empty() || !self.rounds.is_empty())
            && self.backoff_until_ms.is_none_or(|until| until <= now_ms)
    }

    /// Starts a round for all requests that wait for one. `id` must never have been used before. Returns the
    /// latest deadline of those requests, until which a response is useful.
    pub fn start_round(&mut self, id: u64, target: RoundTarget, now_ms: u64) -> u64 {
        assert!(self.round_expires_ms.is_none(), "one round in flight per partition and node");
        // Each round without a response doubles the timeout, so that retries do not overload a slow leader.
        let timeout_ms = self.round_timeout_ms << self.rounds.len().min(8);
        self.round_expires_ms = Some(now_ms + timeout_ms.min(limits::ROUND_TIMEOUT_MS_MAX));
        self.backoff_until_ms = None;
        self.rounds.push(Round { id, target, waiters: std::mem::take(&mut self.next_round) });
        if self.rounds.len() > limits::UNANSWERED_ROUNDS_MAX {
            self.abandon_round(0);
        }
        let waiters = self.rounds.iter().flat_map(|round| &round.waiters);
        waiters.map(|waiter| waiter.deadline.at_ms).fold(now_ms, u64::max)
    }

    /// Handles the leader's successful response to round `id`, which releases the requests of that round and of
    /// earlier ones. Returns the requests that pass immediately because `index` is already applied, or `None` if
    /// no such round was sent to `from`.
    pub fn on_response(
        &mut self,
        (id, from): (u64, RoundTarget),
        index: ReadIndex,
        applied: LogPosition,
    ) -> Option<GateResults<W>> {
        let mut position = self.find_round(id, from);
        if is_injected(Mutant::ResponseMatchesAnyRound) {
            position = self.rounds.len().checked_sub(1);
        }
        let waiters = self.rounds.drain(..=position?).flat_map(|round| round.waiters).collect();
        self.drop_rounds_if_unneeded();
        Some(self.await_apply(waiters, index, applied))
    }

    /// Handles a rejection of round `id`. Its requests move to the next round, which starts after a backoff
    /// or a leader change. Returns false if no such round was sent to `from`.
    pub fn on_rejection(&mut self, (id, from): (u64, RoundTarget), now_ms: u64) -> bool {
        let Some(position) = self.find_round(id, from) else { return false };
        self.abandon_round(position);
        if position == self.rounds.len() {
            self.round_expires_ms = None;
            self.backoff_until_ms = Some(now_ms + self.round_timeout_ms);
        }
        self.drop_rounds_if_unneeded();
        true
    }

    /// Lets the next round start immediately after a change of role, leader or term. Returns whether one was in flight.
    ///
    /// The response to an earlier round is still accepted, because its sender has confirmed its own leadership after
    /// the request arrived. A distant follower often loses a leader that is about to respond.
    pub fn on_leader_change(&mut self) -> bool {
        self.backoff_until_ms = None;
        self.round_expires_ms.take().is_some()
    }

    /// Returns the requests that pass now that this replica has applied up to `applied`.
    pub fn on_applied(&mut self, applied: LogPosition) -> GateResults<W> {
        let mut passed = Vec::new();
        let mut release = |index, waiters: Vec<GateWaiter<W>>| {
            let pass = GatePass::new(index, applied, true);
            passed.extend(waiters.into_iter().map(|waiter| (waiter.handle, Ok(pass))));
        };
        while let Some(first) = self.awaiting_apply.first_entry()
            && first.key().committed <= applied.index
        {
            release(*first.key(), first.remove());
        }
        while let Some(first) = self.awaiting_outcome.first_entry()
            && *first.key() <= applied
        {
            release(ReadIndex::at(applied.index), first.remove());
        }
        passed
    }

    /// Lets the next round start if the one in flight has timed out. Returns whether it has.
    pub fn time_out_round(&mut self, now_ms: u64) -> bool {
        self.round_expires_ms.take_if(|expires_ms| *expires_ms <= now_ms).is_some()
    }

    /// Removes and returns the requests whose deadline has passed, and those that `is_abandoned` selects.
    pub fn take_expired(
        &mut self,
        now_ms: u64,
        contact: LeaderContact,
        is_abandoned: impl Fn(&W) -> bool,
    ) -> GateResults<W> {
        let is_expired = |waiter: &mut GateWaiter<W>| {
            waiter.deadline.at_ms <= now_ms
                || (contact != LeaderContact::InContact && waiter.deadline.if_silent_ms <= now_ms)
                || is_abandoned(&waiter.handle)
        };
        let mut expired = Vec::new();
        let mut expire = |waiters: &mut Vec<GateWaiter<W>>, kind| {
            expired.extend(waiters.extract_if(.., is_expired).map(|waiter| (waiter.handle, Err(kind))));
        };
        let awaiting_entries = self.awaiting_apply.values_mut().chain(self.awaiting_outcome.values_mut());
        awaiting_entries.for_each(|waiters| expire(waiters, GateErrorKind::Behind));
        let kind =
            if contact == LeaderContact::NoLeader { GateErrorKind::NoLeader } else { GateErrorKind::Behind };
        self.stages_mut().for_each(|waiters| expire(waiters, kind));
        self.awaiting_statuses.retain(|_, wait| !wait.waiters.is_empty());
        self.awaiting_apply.retain(|_, waiters| !waiters.is_empty());
        self.awaiting_outcome.retain(|_, waiters| !waiters.is_empty());
        self.drop_rounds_if_unneeded();
        expired
    }

    /// Removes all requests and returns them with the error `kind`. Called when the replica can no longer
    /// serve reads.
    pub fn fail_all(&mut self, kind: GateErrorKind) -> GateResults<W> {
        let failed =
            self.stages_mut().flat_map(std::mem::take).map(|waiter| (waiter.handle, Err(kind))).collect();
        *self = ReadGate::new(self.round_timeout_ms);
        failed
    }

    fn stages_mut(&mut self) -> impl Iterator<Item = &mut Vec<GateWaiter<W>>> {
        let awaiting_statuses = self.awaiting_statuses.values_mut().map(|wait| &mut wait.waiters);
        let in_rounds = self.rounds.iter_mut().map(|round| &mut round.waiters);
        awaiting_statuses
            .chain([&mut self.next_round])
            .chain(in_rounds)
            .chain(self.awaiting_apply.values_mut())
            .chain(self.awaiting_outcome.values_mut())
    }

    fn await_apply(
        &mut self,
        waiters: Vec<GateWaiter<W>>,
        index: ReadIndex,
        applied: LogPosition,
    ) -> GateResults<W> {
        if index.committed <= applied.index || is_injected(Mutant::ApplyNotAwaited) {
            let pass = GatePass::new(index, applied, false);
            return waiters.into_iter().map(|waiter| (waiter.handle, Ok(pass))).collect();
        }
        if !waiters.is_empty() {
            self.awaiting_apply.entry(index).or_default().extend(waiters);
        }
        Vec::new()
    }

    fn find_round(&self, id: u64, target: RoundTarget) -> Option<usize> {
        self.rounds.iter().rposition(|round| (round.id, round.target) == (id, target))
    }

    /// Forgets a round, and moves its requests to the following one.
    fn abandon_round(&mut self, position: usize) {
        let waiters = self.rounds.remove(position).waiters;
        self.rounds
            .get_mut(position)
            .map_or(&mut self.next_round, |round| &mut round.waiters)
            .extend(waiters);
    }

    /// Forgets the rounds if no request waits for them, so that they do not delay the next one.
    fn drop_rounds_if_unneeded(&mut self) {
        if self.rounds.iter().all(|round| round.waiters.is_empty()) {
            (self.rounds, self.round_expires_ms) = (Vec::new(), None);
        }
    }
}

#[cfg(test)]
mod tests {
    use chronik_log::{Index, Term};

    use super::*;

    const LEADER: RoundTarget = RoundTarget::Remote(NodeId(1));

    fn committed(index: u64) -> ReadIndex {
        ReadIndex::at(Index(index))
    }

    fn position(term: u64, index: u64) -> LogPosition {
        LogPosition { term: Term(term), index: Index(index) }
    }

    fn passed(index: u64, acknowledged: Option<LogPosition>) -> GateResults<u32> {
        vec![(1, Ok(GatePass { waited: true, index: Index(index), acknowledged }))]
    }

    fn gate_with(readers: &[u32]) -> ReadGate<u32> {
        let mut gate = ReadGate::new(100);
        readers.iter().for_each(|reader| enter(&mut gate, *reader));
        gate
    }

    fn enter(gate: &mut ReadGate<u32>, reader: u32) {
        gate.enter(reader, None, GateDeadline::at(1_000)).unwrap();
    }

    /// Returns the readers that a response to round `id` releases.
    fn respond(gate: &mut ReadGate<u32>, id: u64) -> Option<Vec<u32>> {
        let passed = gate.on_response((id, LEADER), committed(1), position(1, 1))?;
        Some(passed.into_iter().map(|(reader, _)| reader).collect())
    }

    #[test]
    fn a_request_never_joins_a_round_in_flight() {
        let mut gate = gate_with(&[1]);
        assert!(gate.should_start_round(0));
        gate.start_round(10, LEADER, 0);
        enter(&mut gate, 2);
        enter(&mut gate, 3);
        assert!(!gate.should_start_round(0), "one round in flight");
        assert_eq!(respond(&mut gate, 10), Some(vec![1]));
        assert!(gate.should_start_round(0), "the later requests need their own round");
        gate.start_round(11, LEADER, 0);
        assert_eq!(respond(&mut gate, 11), Some(vec![2, 3]));
        assert!(gate.is_idle());
    }

    #[test]
    fn request_waits_only_for_apply_after_the_leaders_response() {
        let mut gate = gate_with(&[1]);
        gate.start_round(1, LEADER, 0);
        assert!(gate.on_response((1, LEADER), committed(7), position(1, 5)).unwrap().is_empty());
        assert!(gate.on_applied(position(1, 6)).is_empty());
        gate.on_leader_change();
        assert!(!gate.should_start_round(0), "a response stays valid after a leader change");
        assert_eq!(gate.on_applied(position(2, 8)), passed(7, None));
    }

    #[test]
    fn the_wait_for_an_acknowledged_entry_ends_with_that_entry_or_a_later_term() {
        let (mut gate, acknowledged) = (gate_with(&[1]), position(1, 9));
        gate.start_round(1, LEADER, 0);
        let index = ReadIndex { committed: Index(7), acknowledged: Some(acknowledged) };
        gate.on_response((1, LEADER), index, position(1, 5));
        assert_eq!(gate.clone().on_applied(acknowledged), passed(7, None));
        assert_eq!(gate.on_applied(position(1, 7)), passed(7, Some(acknowledged)));

        assert_eq!(gate.await_acknowledged(1, acknowledged, position(1, 7), GateDeadline::at(50)), []);
        assert_eq!(gate.on_applied(position(1, 8)), []);
        assert_eq!(gate.clone().on_applied(acknowledged), passed(9, None));
        assert_eq!(gate.clone().on_applied(position(2, 8)), passed(8, None), "the entry was replaced");
        let expired = gate.take_expired(50, LeaderContact::InContact, |_| false);
        assert_eq!(expired, [(1, Err(GateErrorKind::Behind))]);
        assert!(gate.is_idle());
    }

    #[test]
    fn a_late_response_releases_the_requests_that_were_waiting_when_its_round_began() {
        let mut gate = gate_with(&[1]);
        gate.start_round(1, LEADER, 0);
        enter(&mut gate, 2);
        assert!(!gate.time_out_round(99) && gate.time_out_round(100));
        gate.start_round(2, LEADER, 100);
        enter(&mut gate, 3);
        assert!(!gate.time_out_round(299) && gate.time_out_round(300), "the timeout doubles");
        gate.start_round(3, LEADER, 300);
        assert_eq!(respond(&mut gate.clone(), 1), Some(vec![1]));
        assert_eq!(respond(&mut gate, 2), Some(vec![1, 2]));
        assert_eq!(respond(&mut gate, 1), None);
        assert_eq!(
            gate.on_response((3, RoundTarget::Local), committed(1), position(1, 1)),
            None,
            "wrong sender"
        );
        assert_eq!(respond(&mut gate, 3), Some(vec![3]));
    }

    #[test]
    fn an_interrupted_or_rejected_round_is_repeated() {
        let mut gate = gate_with(&[1]);
        gate.start_round(1, LEADER, 0);
        assert!(gate.on_leader_change());
        assert_eq!(respond(&mut gate.clone(), 1), Some(vec![1]), "the former leader may still respond");
        assert!(gate.should_start_round(0), "no backoff after a leader change");
        gate.start_round(2, LEADER, 0);
        assert!(gate.on_rejection((2, LEADER), 50));
        assert!(!gate.on_rejection((2, LEADER), 50));
        assert!(!gate.should_start_round(149));
        assert!(gate.should_start_round(150), "the backoff is over");
        gate.start_round(3, LEADER, 150);
        assert_eq!(respond(&mut gate, 3), Some(vec![1]));
    }

    #[test]
    fn a_request_waits_for_its_full_deadline_only_while_the_leader_is_in_contact() {
        let mut gate = gate_with(&[]);
        gate.enter(1, Some(Ticket(1)), GateDeadline { at_ms: 900, if_silent_ms: 50 }).unwrap();
        let expire = |now_ms, contact| gate.clone().take_expired(now_ms, contact, |_| false);
        assert_eq!(expire(49, LeaderContact::NoLeader), []);
        assert_eq!(expire(50, LeaderContact::NoLeader), [(1, Err(GateErrorKind::NoLeader))]);
        assert_eq!(expire(50, LeaderContact::Silent), [(1, Err(GateErrorKind::Behind))]);
        assert_eq!(expire(899, LeaderContact::InContact), []);
        assert_eq!(expire(900, LeaderContact::InContact), [(1, Err(GateErrorKind::Behind))]);
        gate.on_confirmed(Ticket(1), committed(9), position(1, 1));
        let expired = gate.take_expired(50, LeaderContact::NoLeader, |_| false);
        assert_eq!(expired, [(1, Err(GateErrorKind::Behind))], "the replica is behind a known index");
        assert!(gate.is_idle());
    }

    #[test]
    fn the_gate_is_bounded_in_requests_and_rounds_and_empties_on_removal() {
        let mut gate = gate_with(&Vec::from_iter(0..limits::GATE_WAITERS_MAX as u32));
        assert_eq!(gate.enter(9, None, GateDeadline::at(10)), Err(9));
        for id in 0..100 {
            gate.start_round(id, LEADER, 0);
            gate.time_out_round(u64::MAX);
        }
        assert_eq!(gate.rounds.len(), limits::UNANSWERED_ROUNDS_MAX);
        assert_eq!(gate.fail_all(GateErrorKind::Removed).len(), limits::GATE_WAITERS_MAX);
        assert!(gate.is_idle());
    }
}
