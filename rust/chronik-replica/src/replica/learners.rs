//! What a leader does about members whose acknowledgements count for nothing, and about members that hold less than
//! they once acknowledged.
//!
//! Raft's progress of such a member says what to send next, while its `matched`, from which
//! commits, in-sync members and promises to clients are counted, stays at nothing. So a commit, a confirmed read and a
//! leader's belief that it still leads rest on voters alone.

use chronik_log::Index;
use chronik_wire::types::NodeId;
use raft::eraftpb::{Message, MessageType};
use smallvec::SmallVec;

use super::raft_member::RaftMember;
use crate::shared::{Environment, WorkQueues};

/// A member without a vote, as its leader sees it.
#[derive(Clone, Copy, Debug)]
struct Learner {
    node: NodeId,
    /// The last entry it said it holds.
    last_index: Index,
    last_contact_ms: u64,
}

/// The members without a vote that a leader has heard of.
#[derive(Debug, Default)]
pub(super) struct Learners(SmallVec<[Learner; 1]>);

impl Learners {
    /// What such a member holds; `None` for a voter.
    pub(super) fn last_index_of(&self, node: NodeId) -> Option<Index> {
        self.0.iter().find(|learner| learner.node == node).map(|learner| learner.last_index)
    }

    /// Whether such a member was heard within `within_ms`; `None` for a voter.
    pub(super) fn has_responded_within(&self, node: NodeId, within_ms: u64, now_ms: u64) -> Option<bool> {
        let learner = self.0.iter().find(|learner| learner.node == node)?;
        Some(now_ms.saturating_sub(learner.last_contact_ms) <= within_ms)
    }

    fn record_response(&mut self, node: NodeId, last_index: Option<Index>, now_ms: u64) {
        let known = self.0.iter().position(|learner| learner.node == node);
        let position = known.unwrap_or_else(|| {
            self.0.push(Learner { node, last_index: Index::ZERO, last_contact_ms: now_ms });
            self.0.len() - 1
        });
        if let Some(learner) = self.0.get_mut(position) {
            learner.last_contact_ms = now_ms;
            learner.last_index = last_index.unwrap_or(learner.last_index);
        }
    }

    /// The member answers as a voter: it has been told that it is one.
    pub(super) fn forget(&mut self, node: NodeId) {
        self.0.retain(|learner| learner.node != node);
    }

    /// A member without a vote answered this leader, in its term.
    pub(super) fn on_response(
        &mut self,
        from: NodeId,
        mut message: Message,
        member: &mut RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        env.counters.learner_answers.increment();
        let accepted = message.get_msg_type() == MessageType::MsgAppendResponse && !message.reject;
        let last_index = accepted.then(|| Index(message.index).min(member.last_index()));
        self.record_response(from, last_index, env.now_ms);
        member.reset_matched(from, env);
        member.set_active(from, true);
        match (message.get_msg_type(), last_index) {
            (MessageType::MsgAppendResponse, Some(last_index)) => {
                member.send_entries_after(from, last_index, env, queues)
            }
            (MessageType::MsgAppendResponse, None) => {
                member.restart_probe(from, message.index);
                member.step(message, env, queues);
            }
            // Without its context it confirms no read. Whoever is level gets nothing, or the group would never sleep.
            (MessageType::MsgHeartbeatResponse, _) if !self.is_caught_up(from, &message, member) => {
                message.context.clear();
                member.step(message, env, queues);
            }
            _ => {}
        }
        self.end_catch_up_if_done(from, member, queues);
        // Raft sends snapshots to active members only, and counts the active ones to see whether it still leads.
        member.set_active(from, false);
    }

    /// Whether a learner holds everything and knows that it is committed.
    fn is_caught_up(&self, node: NodeId, response: &Message, member: &RaftMember) -> bool {
        self.last_index_of(node) == Some(member.last_index()) && response.commit == member.committed().0
    }

    /// A follower answered: whoever holds everything makes room for the next.
    pub(super) fn end_catch_up_if_done(
        &self,
        follower: NodeId,
        member: &RaftMember,
        queues: &mut WorkQueues,
    ) {
        let last_index = self.last_index_of(follower).unwrap_or_else(|| member.matched(follower));
        if last_index >= member.last_index() {
            queues.catch_up.release(member.key(), follower);
        }
    }
}

/// A voter rejected an append below what it had acknowledged: with durability `os` a power cut takes entries back.
/// Raft would take the rejection for an old one and never send what is missing.
pub(super) fn detect_lost_entries(
    from: NodeId,
    message: &Message,
    member: &mut RaftMember,
    env: &Environment,
) {
    let is_rejection = message.get_msg_type() == MessageType::MsgAppendResponse && message.reject;
    let is_current = member.is_leader() && message.term == member.term().0 && message.request_snapshot == 0;
    if is_rejection && is_current && message.reject_hint < member.matched(from).0 {
        member.reset_matched(from, env);
        member.restart_probe(from, message.index);
    }
}
