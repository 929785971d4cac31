//! The requester's side of the read gate: tracks the reads that wait at one replica. The [parent
//! module](super) describes the protocol.
//!
//! A request goes through three stages: it waits for the next round, then for the leader's response to that
//! round, and then until the replica has applied the returned index. It never joins a round that is already
//! in flight, because the leader may have recorded its commit index before the request arrived. Moving a
//! request to a later round is always safe, and is how every failed round is handled.
//!
//! This module does not access Raft, send messages or read a clock. It is generic over the handle that
//! identifies a request, so that tests can use integers.

use std::collections::BTreeMap;

use chronik_log::Index;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::NodeId;

use super::{GateErrorKind, GatePass};
use crate::limits;

/// Where the ReadIndex request of a round is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RoundTarget {
    /// To this replica's own queue, because it is the leader.
    Local,
    /// To the leader on the given node.
    Remote(NodeId),
}

/// The requests that leave the gate, each with its result.
pub(crate) type GateResults<W> = Vec<(W, Result<GatePass, GateErrorKind>)>;

#[derive(Debug)]
struct GateWaiter<W> {
    handle: W,
    deadline_ms: u64,
}

#[derive(Debug)]
struct Round<W> {
    id: u64,
    target: RoundTarget,
    expires_ms: u64,
    waiters: Vec<GateWaiter<W>>,
}

/// The read gate of one replica.
#[derive(Debug)]
pub(crate) struct ReadGate<W> {
    next_round: Vec<GateWaiter<W>>,
    round: Option<Round<W>>,
    /// Requests whose round has succeeded, by the index that must be applied before they pass. That index is
    /// committed, so it stays valid when the leader or term changes.
    awaiting_apply: BTreeMap<Index, Vec<GateWaiter<W>>>,
    /// After a rejection, no round starts before this time unless the leader changes.
    backoff_until_ms: Option<u64>,
    /// The number of rounds in a row that timed out. Each one doubles the round timeout, so that a slow
    /// leader's response eventually arrives in time.
    consecutive_timeouts: u32,
    round_timeout_ms: u64,
    earliest_deadline_ms: u64,
}

impl<W> ReadGate<W> {
    /// Creates an empty gate. `round_timeout_ms` is the initial timeout of a round, and the backoff after a
    /// rejection.
    pub(crate) fn new(round_timeout_ms: u64) -> Self {
        ReadGate {
            next_round: Vec::new(),
            round: None,
            awaiting_apply: BTreeMap::new(),
            backoff_until_ms: None,
            consecutive_timeouts: 0,
            round_timeout_ms,
            earliest_deadline_ms: u64::MAX,
        }
    }

    /// Adds a request to the next round.
    ///
    /// # Errors
    /// Returns the handle if the gate is full.
    pub(crate) fn enter(&mut self, handle: W, deadline_ms: u64) -> Result<(), W> {
        if self.waiter_count() >= limits::GATE_WAITERS_MAX {
            return Err(handle);
        }
        self.earliest_deadline_ms = self.earliest_deadline_ms.min(deadline_ms);
        if is_injected(Mutant::RoundInFlightJoined)
            && let Some(round) = &mut self.round
        {
            round.waiters.push(GateWaiter { handle, deadline_ms });
            return Ok(());
        }
        self.next_round.push(GateWaiter { handle, deadline_ms });
        Ok(())
    }

    /// Caps the deadlines of the requests that wait for the next round at `latest_ms`. This is done in every
    /// turn and not on entry: a host whose groups all hibernate gets no ticks, so its clock is stale until
    /// the next turn.
    pub(crate) fn clamp_deadlines(&mut self, latest_ms: u64) {
        for waiter in &mut self.next_round {
            waiter.deadline_ms = waiter.deadline_ms.min(latest_ms);
        }
        if !self.next_round.is_empty() {
            self.earliest_deadline_ms = self.earliest_deadline_ms.min(latest_ms);
        }
    }

    /// Returns the number of requests at the gate, in all stages.
    pub(crate) fn waiter_count(&self) -> usize {
        let in_round = self.round.as_ref().map_or(0, |round| round.waiters.len());
        self.next_round.len() + in_round + self.awaiting_apply.values().map(Vec::len).sum::<usize>()
    }

    /// Whether no request is waiting and no round is in flight.
    pub(crate) fn is_idle(&self) -> bool {
        self.next_round.is_empty() && self.round.is_none() && self.awaiting_apply.is_empty()
    }

    /// Whether a round should start now, provided that a leader is known.
    pub(crate) fn should_start_round(&self, now_ms: u64) -> bool {
        self.round.is_none()
            && !self.next_round.is_empty()
            && self.backoff_until_ms.is_none_or(|until| until <= now_ms)
    }

    /// Starts a round for all requests that wait for one. `id` must never have been used before. Returns the
    /// time at which the round times out.
    pub(crate) fn start_round(&mut self, id: u64, target: RoundTarget, now_ms: u64) -> u64 {
        assert!(self.round.is_none(), "one round in flight per partition and node");
        let timeout_ms = self.round_timeout_ms << self.consecutive_timeouts.min(8);
        let expires_ms = now_ms + timeout_ms.min(limits::ROUND_TIMEOUT_MS_MAX);
        let waiters = std::mem::take(&mut self.next_round);
        self.backoff_until_ms = None;
        self.round = Some(Round { id, target, expires_ms, waiters });
        expires_ms
    }

    /// Returns the target of the round in flight, if there is one.
    pub(crate) fn round_target(&self) -> Option<RoundTarget> {
        self.round.as_ref().map(|round| round.target)
    }

    /// Handles the leader's successful response to round `id`. Returns the requests that pass immediately
    /// because `index` is already applied, or `None` if that round is not in flight.
    pub(crate) fn on_response(&mut self, id: u64, index: Index, applied: Index) -> Option<GateResults<W>> {
        let round =
            self.round.take_if(|round| round.id == id || is_injected(Mutant::ResponseMatchesAnyRound))?;
        self.consecutive_timeouts = 0;
        if index <= applied || is_injected(Mutant::ApplyNotAwaited) {
            let pass = GatePass { waited: false, index };
            return Some(round.waiters.into_iter().map(|waiter| (waiter.handle, Ok(pass))).collect());
        }
        self.awaiting_apply.entry(index).or_default().extend(round.waiters);
        Some(Vec::new())
    }

    /// Handles a rejection of round `id`. Its requests move to the next round, which starts after a backoff
    /// or a leader change. Returns false if that round is not in flight.
    pub(crate) fn on_rejection(&mut self, id: u64, now_ms: u64) -> bool {
        let is_in_flight = self.round.as_ref().is_some_and(|round| round.id == id);
        if is_in_flight {
            self.fail_round();
            self.backoff_until_ms = Some(now_ms + self.round_timeout_ms);
        }
        is_in_flight
    }

    /// Cancels the round in flight after a change of role, leader or term. The next round may start
    /// immediately. Returns whether a round was in flight.
    pub(crate) fn on_leader_change(&mut self) -> bool {
        self.consecutive_timeouts = 0;
        self.backoff_until_ms = None;
        self.fail_round()
    }

    /// Returns the requests that pass now that this replica has applied up to `applied`.
    pub(crate) fn on_applied(&mut self, applied: Index) -> GateResults<W> {
        let mut passed = Vec::new();
        while let Some(entry) = self.awaiting_apply.first_entry() {
            if *entry.key() > applied {
                break;
            }
            let (index, waiters) = entry.remove_entry();
            let pass = GatePass { waited: true, index };
            passed.extend(waiters.into_iter().map(|waiter| (waiter.handle, Ok(pass))));
        }
        passed
    }

    /// Fails the round in flight if it has timed out, and removes the requests whose deadline has passed.
    /// Returns those requests, and whether the round timed out.
    pub(crate) fn on_tick(&mut self, now_ms: u64, leader_known: bool) -> (GateResults<W>, bool) {
        let round_timed_out = self.round.as_ref().is_some_and(|round| round.expires_ms <= now_ms);
        if round_timed_out {
            self.consecutive_timeouts += 1;
            self.fail_round();
        }
        if now_ms < self.earliest_deadline_ms {
            return (Vec::new(), round_timed_out);
        }
        let no_response_error = if leader_known { GateErrorKind::Behind } else { GateErrorKind::NoLeader };
        let mut expired = Vec::new();
        let mut earliest = u64::MAX;
        let mut remove_expired = |waiters: &mut Vec<GateWaiter<W>>, kind| {
            for waiter in std::mem::take(waiters) {
                if waiter.deadline_ms <= now_ms {
                    expired.push((waiter.handle, Err(kind)));
                } else {
                    earliest = earliest.min(waiter.deadline_ms);
                    waiters.push(waiter);
                }
            }
        };
        remove_expired(&mut self.next_round, no_response_error);
        if let Some(round) = &mut self.round {
            remove_expired(&mut round.waiters, no_response_error);
        }
        for waiters in self.awaiting_apply.values_mut() {
            remove_expired(waiters, GateErrorKind::Behind);
        }
        self.awaiting_apply.retain(|_, waiters| !waiters.is_empty());
        self.earliest_deadline_ms = earliest;
        (expired, round_timed_out)
    }

    /// Removes all requests and returns them with the error `kind`. Called when the replica can no longer
    /// serve reads.
    pub(crate) fn fail_all(&mut self, kind: GateErrorKind) -> GateResults<W> {
        self.fail_round();
        let awaiting_apply = std::mem::take(&mut self.awaiting_apply).into_values().flatten();
        let all = std::mem::take(&mut self.next_round).into_iter().chain(awaiting_apply);
        all.map(|waiter| (waiter.handle, Err(kind))).collect()
    }

    /// Moves the requests of the round in flight to the next round. Returns whether a round was in flight.
    fn fail_round(&mut self) -> bool {
        let Some(round) = self.round.take() else { return false };
        let arrived_later = std::mem::replace(&mut self.next_round, round.waiters);
        self.next_round.extend(arrived_later);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gate() -> ReadGate<u32> {
        ReadGate::new(100)
    }

    #[test]
    fn a_request_never_joins_a_round_in_flight() {
        let mut gate = gate();
        gate.enter(1, 1_000).unwrap();
        assert!(gate.should_start_round(0));
        gate.start_round(10, RoundTarget::Remote(NodeId(1)), 0);
        gate.enter(2, 1_000).unwrap();
        assert!(!gate.should_start_round(0), "one round in flight");
        let passed = gate.on_response(10, Index(5), Index(5)).unwrap();
        assert_eq!(passed, vec![(1, Ok(GatePass { waited: false, index: Index(5) }))]);
        assert!(gate.should_start_round(0), "the later request needs its own round");
    }

    #[test]
    fn a_thousand_requests_share_two_rounds() {
        let mut gate = gate();
        gate.enter(0, 1_000).unwrap();
        gate.start_round(1, RoundTarget::Local, 0);
        for waiter in 1..1_000 {
            gate.enter(waiter, 1_000).unwrap();
        }
        assert_eq!(gate.on_response(1, Index(1), Index(1)).unwrap().len(), 1);
        gate.start_round(2, RoundTarget::Local, 0);
        assert_eq!(gate.on_response(2, Index(1), Index(1)).unwrap().len(), 999);
        assert!(gate.is_idle());
    }

    #[test]
    fn request_waits_only_for_apply_after_the_leaders_response() {
        let mut gate = gate();
        gate.enter(1, 1_000).unwrap();
        gate.start_round(1, RoundTarget::Remote(NodeId(1)), 0);
        assert!(gate.on_response(1, Index(7), Index(5)).unwrap().is_empty());
        assert!(gate.on_applied(Index(6)).is_empty());
        gate.on_leader_change();
        assert!(!gate.should_start_round(0), "a response stays valid after a leader change");
        assert_eq!(gate.on_applied(Index(8)), vec![(1, Ok(GatePass { waited: true, index: Index(7) }))]);
    }

    #[test]
    fn failed_round_is_retried_and_its_late_response_is_ignored() {
        let mut gate = gate();
        gate.enter(1, 1_000).unwrap();
        gate.start_round(1, RoundTarget::Remote(NodeId(1)), 0);
        assert!(gate.on_leader_change());
        assert_eq!(gate.on_response(1, Index(1), Index(1)), None);
        assert!(gate.should_start_round(0), "no backoff after a leader change");
        gate.start_round(2, RoundTarget::Remote(NodeId(2)), 0);
        assert!(gate.on_rejection(2, 50));
        assert!(!gate.on_rejection(2, 50));
        assert!(!gate.should_start_round(149));
        assert!(gate.should_start_round(150), "the backoff is over");
        gate.start_round(3, RoundTarget::Remote(NodeId(2)), 150);
        assert!(!gate.on_tick(249, true).1);
        assert!(gate.on_tick(250, true).1, "the round timed out");
        gate.start_round(4, RoundTarget::Remote(NodeId(2)), 250);
        assert!(!gate.on_tick(449, true).1, "the timeout doubles");
        assert!(gate.on_tick(450, true).1);
        assert_eq!(gate.waiter_count(), 1);
    }

    #[test]
    fn each_request_expires_at_its_own_deadline_with_the_right_error() {
        let mut gate = gate();
        gate.enter(1, 50).unwrap();
        gate.start_round(1, RoundTarget::Remote(NodeId(1)), 0);
        gate.enter(2, 60).unwrap();
        assert!(gate.on_tick(49, true).0.is_empty());
        assert_eq!(gate.on_tick(50, true).0, vec![(1, Err(GateErrorKind::Behind))]);
        assert_eq!(gate.on_tick(60, false).0, vec![(2, Err(GateErrorKind::NoLeader))]);
        gate.on_leader_change();
        gate.enter(3, 70).unwrap();
        gate.start_round(2, RoundTarget::Remote(NodeId(1)), 60);
        gate.on_response(2, Index(9), Index(1)).unwrap();
        assert_eq!(gate.on_tick(70, false).0, vec![(3, Err(GateErrorKind::Behind))]);
        assert!(gate.is_idle());
    }

    #[test]
    fn the_gate_is_bounded_and_empties_on_removal() {
        let mut gate = gate();
        for waiter in 0..limits::GATE_WAITERS_MAX as u32 {
            gate.enter(waiter, 10).unwrap();
        }
        assert_eq!(gate.enter(9, 10), Err(9));
        gate.start_round(1, RoundTarget::Local, 0);
        let failed = gate.fail_all(GateErrorKind::Removed);
        assert_eq!(failed.len(), limits::GATE_WAITERS_MAX);
        assert!(gate.is_idle());
    }
}
