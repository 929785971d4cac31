//! How a leader replicates to learners, and to followers that have lost entries they had acknowledged.
//!
//! A *learner* here is a replica with the status [`Learner`](crate::VoterStatus::Learner): its disk was
//! replaced or rolled back, so its responses must not count toward any quorum. It marks them as
//! `ReplicaMessage::LearnerResponse`. This differs from a joining member, which has no vote in Raft's
//! configuration and responds normally (see `members`).
//!
//! Raft's configuration may still list a learner as a voter. The leader therefore keeps the learner's
//! `matched` index in Raft at 0, uses Raft's `Progress` only to decide what to send next, and tracks the real
//! position here. Commits, the ISR, ReadIndex confirmations and the leader's quorum check thus depend on real
//! voters only.

use chronik_log::Index;
use chronik_wire::types::NodeId;
use raft::eraftpb::{Message, MessageType};
use smallvec::SmallVec;

use super::raft_member::RaftMember;
use crate::shared::{Environment, WorkQueues};

/// The leader's record of one learner.
#[derive(Clone, Copy, Debug)]
struct Learner {
    node: NodeId,
    /// The index of the last entry that the learner has acknowledged.
    last_index: Index,
    last_contact_ms: u64,
}

/// The learners that have responded to this leader.
#[derive(Debug, Default)]
pub(super) struct Learners(SmallVec<Learner, 1>);

impl Learners {
    /// Returns the last index that `node` has acknowledged, or `None` if it is not a learner.
    pub(super) fn last_index_of(&self, node: NodeId) -> Option<Index> {
        self.0.iter().find(|learner| learner.node == node).map(|learner| learner.last_index)
    }

    /// Returns whether `node` has responded within `within_ms`, or `None` if it is not a learner.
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

    /// Stops treating `node` as a learner, because it sent a plain Raft message instead of a
    /// `LearnerResponse`, or its membership changed.
    pub(super) fn forget(&mut self, node: NodeId) {
        self.0.retain(|learner| learner.node != node);
    }

    /// Handles a learner's response from the leader's current term.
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
        member.set_recently_active(from, true);
        match (message.get_msg_type(), last_index) {
            (MessageType::MsgAppendResponse, Some(last_index)) => {
                member.send_entries_after(from, last_index, env, queues)
            }
            (MessageType::MsgAppendResponse, None) => {
                member.restart_probe(from, message.index);
                member.step(message, env, queues);
            }
            // Clear the context, so that the response confirms no read. If the learner is caught up, drop the
            // response instead: Raft would send another append each time, and the group would never
            // hibernate.
            (MessageType::MsgHeartbeatResponse, _) if !self.is_caught_up(from, &message, member) => {
                message.context.clear();
                member.step(message, env, queues);
            }
            _ => {}
        }
        self.end_catch_up_if_done(from, member, queues);
        // The learner was marked active above, because Raft sends snapshots only to active members. Undo
        // that, because Raft's quorum check counts the active members.
        member.set_recently_active(from, false);
    }

    /// Whether a learner has the leader's whole log and its commit index.
    fn is_caught_up(&self, node: NodeId, response: &Message, member: &RaftMember) -> bool {
        self.last_index_of(node) == Some(member.last_index()) && response.commit == member.commit_index().0
    }

    /// Releases a follower's catch-up slot if it has the whole log, so that another follower can use the
    /// slot.
    pub(super) fn end_catch_up_if_done(
        &self,
        follower: NodeId,
        member: &RaftMember,
        queues: &mut WorkQueues,
    ) {
        let last_index = self.last_index_of(follower).unwrap_or_else(|| member.matched_index(follower));
        if last_index >= member.last_index() {
            queues.catch_up.release_follower(member.key(), follower);
        }
    }
}

/// Resets a voter's progress if its rejection of an append shows that it has fewer entries than it had
/// acknowledged. With durability `os`, a power failure can lose acknowledged entries. Raft would treat the
/// rejection as stale and never resend them.
pub(super) fn reset_progress_if_entries_lost(
    from: NodeId,
    message: &Message,
    member: &mut RaftMember,
    env: &Environment,
) {
    let is_rejection = message.get_msg_type() == MessageType::MsgAppendResponse && message.reject;
    let is_current = member.is_leader() && message.term == member.term().0 && message.request_snapshot == 0;
    if is_rejection && is_current && message.reject_hint < member.matched_index(from).0 {
        member.reset_matched(from, env);
        member.restart_probe(from, message.index);
    }
}
