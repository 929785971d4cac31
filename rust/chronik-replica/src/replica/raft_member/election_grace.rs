//! Lengthens the election timeout of a member that has voted, so that an election completes however slow the disks are.
//!
//! A candidate syncs its vote before it requests the others, and each voter syncs before it responds. If that takes
//! longer than the election timeout, every election is abandoned for the next one. A member that has voted therefore
//! holds its timer for a *grace period* with two parts:
//!
//! - Twice the time that its own sync took, which is its best estimate of the others' syncs.
//! - One election timeout after one failed election, three after two, seven after three, and so on.
//!
//! The first election on fast disks thus has no grace period. A failed pre-vote does not count, because it needs no
//! sync, and a member that was cut off should not be slow to campaign when it returns.

use chronik_log::Term;
use chronik_mutants::{Mutant, is_injected};
use raft::{INVALID_ID, StateRole};

use super::RaftMember;
use crate::limits;
use crate::shared::Environment;

/// The elections in which a member has voted since it last knew a leader.
#[derive(Clone, Copy, Debug)]
pub(super) struct ElectionGrace {
    /// The term of the last of them, or else that of the last known leader.
    term: Term,
    elections: u32,
    ticks_left: u32,
}

impl ElectionGrace {
    /// Returns the state of a member that has taken part in no election since `term` began.
    pub(super) fn none_since(term: Term) -> ElectionGrace {
        ElectionGrace { term, elections: 0, ticks_left: 0 }
    }
}

impl RaftMember {
    /// Replaces a tick of a member that has no leader and waits for a sync. Its vote or vote request has not been sent
    /// yet, so no response is overdue.
    pub(in crate::replica) fn tick_during_sync(&mut self, env: &Environment) {
        if self.observe_election(env) {
            self.grace.ticks_left = (self.grace.ticks_left + 2).min(ticks_max(env));
        }
    }

    /// Uses up one tick of the grace period. Returns false if none is left, so that the election timer must run.
    pub(super) fn take_grace_tick(&mut self, env: &Environment) -> bool {
        let is_waiting = self.observe_election(env)
            && self.grace.ticks_left > 0
            && !self.have_live_voters_responded(env)
            && !is_injected(Mutant::ElectionTimeoutFixed);
        self.grace.ticks_left -= u32::from(is_waiting);
        is_waiting
    }

    /// Starts the grace period of a new election. Returns whether this member awaits the result of one.
    fn observe_election(&mut self, env: &Environment) -> bool {
        let raft = &self.raw.raft;
        if raft.leader_id != INVALID_ID || raft.vote == INVALID_ID || raft.state == StateRole::PreCandidate {
            return false;
        }
        if self.grace.term != self.term() {
            let timeouts = 2_u32.saturating_pow(self.grace.elections) - 1;
            let ticks_left = timeouts.saturating_mul(env.config.election_ticks as u32).min(ticks_max(env));
            self.grace = ElectionGrace { term: self.term(), elections: self.grace.elections + 1, ticks_left };
        }
        self.grace.elections > 0
    }

    /// Whether this member is a candidate that has nothing to wait for, because the vote is split.
    fn have_live_voters_responded(&self, env: &Environment) -> bool {
        let (granted, rejected, _) = self.raw.raft.prs().tally_votes();
        self.raw.raft.state == StateRole::Candidate
            && granted + rejected > self.other_voters().filter(|node| !env.is_down(*node)).count()
    }
}

fn ticks_max(env: &Environment) -> u32 {
    limits::ELECTION_GRACE_TIMEOUTS_MAX * env.config.election_ticks as u32
}
