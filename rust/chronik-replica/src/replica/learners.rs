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
    holds: Index,
    last_contact_ms: u64,
}

/// The members without a vote that a leader has heard of.
#[derive(Debug, Default)]
pub(super) struct Learners(SmallVec<[Learner; 1]>);

impl Learners {
    /// What such a member holds; `None` for a voter.
    pub(super) fn holds(&self, node: NodeId) -> Option<Index> {
        self.0.iter().find(|learner| learner.node == node).map(|learner| learner.holds)
    }

    /// Whether such a member was heard within `within_ms`; `None` for a voter.
    pub(super) fn has_responded_within(&self, node: NodeId, within_ms: u64, now_ms: u64) -> Option<bool> {
        let learner = self.0.iter().find(|learner| learner.node == node)?;
        Some(now_ms.saturating_sub(learner.last_contact_ms) <= within_ms)
    }

    fn note(&mut self, node: NodeId, holds: Option<Index>, now_ms: u64) {
        let known = self.0.iter().position(|learner| learner.node == node);
        let at = known.unwrap_or_else(|| {
            self.0.push(Learner { node, holds: Index::ZERO, last_contact_ms: now_ms });
            self.0.len() - 1
        });
        if let Some(learner) = self.0.get_mut(at) {
            learner.last_contact_ms = now_ms;
            learner.holds = holds.unwrap_or(learner.holds);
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
        let holds = accepted.then(|| Index(message.index).min(member.last_index()));
        self.note(from, holds, env.now_ms);
        member.forget_matched(from, env);
        member.set_active(from, true);
        match (message.get_msg_type(), holds) {
            (MessageType::MsgAppendResponse, Some(holds)) => member.send_after(from, holds, env, queues),
            (MessageType::MsgAppendResponse, None) => {
                member.probe_again(from, message.index);
                member.step(message, env, queues);
            }
            // Without its context it confirms no read. Whoever is level gets nothing, or the group would never sleep.
            (MessageType::MsgHeartbeatResponse, _) if !self.is_level(from, &message, member) => {
                message.context.clear();
                member.step(message, env, queues);
            }
            _ => {}
        }
        self.end_turn_if_level(from, member, queues);
        // Raft sends snapshots to active members only, and counts the active ones to see whether it still leads.
        member.set_active(from, false);
    }

    /// Whether a learner holds everything and knows that it is committed.
    fn is_level(&self, node: NodeId, response: &Message, member: &RaftMember) -> bool {
        self.holds(node) == Some(member.last_index()) && response.commit == member.committed().0
    }

    /// A follower answered: whoever holds everything makes room for the next.
    pub(super) fn end_turn_if_level(&self, follower: NodeId, member: &RaftMember, queues: &mut WorkQueues) {
        let holds = self.holds(follower).unwrap_or_else(|| member.matched(follower));
        if holds >= member.last_index() {
            queues.catch_up.end(member.key(), follower);
        }
    }
}

/// A voter rejected an append below what it had acknowledged: with durability `os` a power cut takes entries back.
/// Raft would take the rejection for an old one and never send what is missing.
pub(super) fn notice_lost_entries(
    from: NodeId,
    message: &Message,
    member: &mut RaftMember,
    env: &Environment,
) {
    let rejects = message.get_msg_type() == MessageType::MsgAppendResponse && message.reject;
    let present = member.leads() && message.term == member.term().0 && message.request_snapshot == 0;
    if rejects && present && message.reject_hint < member.matched(from).0 {
        member.forget_matched(from, env);
        member.probe_again(from, message.index);
    }
}
