//! Detects and handles changes of role, leader or term.
//!
//! Such a change invalidates the ReadIndex round in flight and all queued ReadIndex requests. This must
//! happen *before* the next `Ready` is processed, so that a read state from the old leadership cannot release
//! any read.

use chronik_log::{Index, Term};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::{NodeId, Offset};

use super::Replica;
use super::controls::PendingControls;
use super::leader::report_leader_change;
use super::raft_member::RaftMember;
use crate::producers::AbortedTransactions;
use crate::shared::{Environment, Shared, WorkQueues};

/// The role, leader and term of a replica, kept between turns to detect changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Leadership {
    pub(super) is_leader: bool,
    leader: Option<NodeId>,
    term: Term,
}

impl Leadership {
    /// Returns the state of a replica that was just opened: a follower without a known leader.
    pub(super) fn at_start(member: &RaftMember) -> Leadership {
        Leadership { term: member.term(), ..Leadership::default() }
    }
}

impl Replica {
    /// Compares role, leader and term with those last seen, and ends or begins a leadership accordingly.
    pub(super) fn observe_leadership(&mut self, shared: &mut Shared) {
        let member = &self.member;
        let current =
            Leadership { is_leader: member.is_leader(), leader: member.leader(), term: member.term() };
        let previous = std::mem::replace(&mut self.last_leadership, current);
        if current == previous {
            return;
        }
        self.read_index.on_leader_change(member, &shared.env, &mut shared.outbox);
        let lost = previous.is_leader && (!current.is_leader || current.term != previous.term);
        let gained = current.is_leader && (!previous.is_leader || current.term != previous.term);
        if lost {
            shared.env.counters.leaderships_lost.increment();
            shared.env.counters.reads_at_deposed_leader.add(self.read_index.waiting_count() as u64);
            self.end_leadership(current.leader, shared);
        }
        if gained {
            shared.env.counters.elections_won.increment();
            self.begin_leadership(&shared.env);
        }
        if current.leader.is_some() {
            self.member.on_leader_known();
        }
        shared.env.board.wake_watches(self.key());
    }

    fn begin_leadership(&mut self, env: &Environment) {
        self.appends.begin_leadership(self.leader_log_end());
        if is_injected(Mutant::AbortedListLost) {
            self.state.aborted = AbortedTransactions::default();
        }
        self.reset_leader_state();
        self.followers.begin_leadership(&self.member, env);
    }

    /// Returns the offset after the last entry, including uncommitted ones. A new leader's log is completely
    /// written, because Raft does not let a member lead before its entries are persisted.
    fn leader_log_end(&self) -> Offset {
        if is_injected(Mutant::OffsetsFromApplied) { self.high_watermark } else { self.log().log_end() }
    }

    fn end_leadership(&mut self, hint: Option<NodeId>, shared: &mut Shared) {
        self.appends.end_leadership(hint, &shared.env);
        self.followers.end_leadership();
        self.reset_leader_state();
        let member = &self.member;
        shared.queues.new_member_slots.release(member.key());
        shared.queues.catch_up.forget_partition(member.key());
        report_leader_change(
            hint.filter(|leader| *leader != member.node()),
            Vec::new(),
            member,
            &mut shared.outbox,
            &mut shared.queues,
        );
    }

    /// Discards the state that is valid for one leadership only.
    fn reset_leader_state(&mut self) {
        self.controls = PendingControls::default();
        self.reassignment.on_leader_change();
        self.divergence.on_leader_change();
        self.member.abandon_snapshot_transfers();
        self.member.forget_space_reports();
    }

    /// Handles a change of the voter status. The designated leader of a group that has never held an election
    /// campaigns now, because the others are waiting for it.
    pub(crate) fn on_voter_status_changed(&mut self, env: &Environment, queues: &mut WorkQueues) {
        let Replica { member, is_designated_leader, .. } = self;
        let is_new_group = member.term() == Term(0) && member.log().last_index() == Index::ZERO;
        if !member.is_stopped() && *is_designated_leader && is_new_group {
            member.campaign(env, queues);
        }
        member.mark_dirty(queues);
    }
}
