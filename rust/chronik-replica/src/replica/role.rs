//! Noticing changes of role, leader or term.
//!
//! A change makes every barrier round and every claim of the past void *before* anything of the next ready is
//! looked at: a read state that was made under the old leadership must find nobody waiting for it.

use chronik_log::{Index, Term};
use chronik_mutants::{Mutant, planted};
use chronik_wire::types::{NodeId, Offset};

use super::Replica;
use super::controls::Controls;
use super::lead::tell;
use super::raft_member::RaftMember;
use crate::producers::AbortedTransactions;
use crate::shared::Shared;

/// Role, leader and term as the last turn saw them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Leadership {
    pub(super) leads: bool,
    leader: Option<NodeId>,
    term: Term,
}

impl Leadership {
    /// A replica that was just opened: it has led nobody.
    pub(super) fn at_start(member: &RaftMember) -> Leadership {
        Leadership { term: member.term(), ..Leadership::default() }
    }
}

/// Compares role, leader and term with the last turn's, and ends what belonged to the past.
pub(super) fn observe(replica: &mut Replica, shared: &mut Shared) {
    let member = &replica.member;
    let now = Leadership { leads: member.leads(), leader: member.leader(), term: member.term() };
    let before = std::mem::replace(&mut replica.seen, now);
    if now == before {
        return;
    }
    replica.barriers.on_leader_change(member, shared);
    let lost = before.leads && (!now.leads || now.term != before.term);
    let gained = now.leads && (!before.leads || now.term != before.term);
    if lost {
        shared.counters.leaderships_lost.increment();
        shared.counters.reads_at_deposed_leader.add(replica.barriers.waiting() as u64);
        end_leadership(replica, now.leader, shared);
    }
    if gained {
        shared.counters.elections_won.increment();
        begin_leadership(replica, shared);
    }
    if now.leader.is_some() {
        replica.member.end_hurry();
    }
    replica.member.wake_up(shared);
    replica.wake_parked();
}

fn begin_leadership(replica: &mut Replica, shared: &Shared) {
    replica.appends.begin_leadership(leader_log_end(replica));
    if planted(Mutant::AbortedListLost) {
        replica.state.aborted = AbortedTransactions::default();
    }
    forget_leadership(replica);
    replica.followers.begin_leadership(&replica.member, shared);
}

/// The offset after the last entry, the uncommitted tail included. A new leader's log is written to the end:
/// raft lets nobody lead whose entries are not persisted.
fn leader_log_end(replica: &Replica) -> Offset {
    if planted(Mutant::OffsetsFromApplied) { replica.high_watermark } else { replica.log().log_end() }
}

fn end_leadership(replica: &mut Replica, hint: Option<NodeId>, shared: &mut Shared) {
    replica.appends.end_leadership(hint, &replica.state.producers, shared);
    replica.followers.end_leadership();
    forget_leadership(replica);
    let member = &replica.member;
    shared.adding_members.release(member.key());
    shared.catch_up.forget(member.key());
    tell(hint.filter(|leader| *leader != member.node()), Vec::new(), member, shared);
}

/// What a leader had under way is nobody's.
fn forget_leadership(replica: &mut Replica) {
    replica.controls = Controls::default();
    replica.reassignment.on_leader_change();
    replica.divergence.on_leader_change();
    replica.member.forget_snapshots();
    replica.member.forget_space_reports();
}

/// The node's voter status changed. A group that has never had a leader waits for its designated one.
pub(crate) fn on_voter_status(replica: &mut Replica, shared: &mut Shared) {
    let Replica { member, designated, .. } = replica;
    let is_untouched = member.term() == Term(0) && member.log().last_index() == Index::ZERO;
    if !member.is_stopped() && *designated && is_untouched {
        member.campaign(shared);
    }
    member.wake_up(shared);
}
