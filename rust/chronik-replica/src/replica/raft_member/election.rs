//! Who may vote and campaign, whose messages count, and the deterministic election timeout.
//!
//! A wiped disk has forgotten its votes and acknowledgements, and others may still count on them. A member on one takes
//! appends and snapshots and serves gated reads, so that the node is useful and close behind when it is added again. It
//! never votes or campaigns, and its answers are marked, so that no leader counts them (see `learners`).

use chronik_log::Term;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::NodeId;
use raft::eraftpb::{Message, MessageType};
use raft::{GetEntriesContext, INVALID_ID};

use super::RaftMember;
use crate::config::VoterStatus;
use crate::disk_space::DiskSpace;
use crate::election::{TimeoutInput, timeout_ticks};
use crate::entry;
use crate::limits;
use crate::message::ReplicaMessage;
use crate::shared::{Environment, Outbox, WorkQueues};

/// What this member is to its group.
pub(super) struct MemberStatus {
    successor: Option<u64>,
    voter_status: Option<VoterStatus>,
    /// It applied its own removal.
    has_left: bool,
    /// Its disk was rolled back, and it has not caught up yet (see `suspension`).
    is_suspended: bool,
}

impl MemberStatus {
    pub(super) fn new(successor: Option<u64>, voter_status: Option<VoterStatus>) -> MemberStatus {
        MemberStatus { successor, voter_status, has_left: false, is_suspended: false }
    }
}

/// Elections started here, and the timeout in force.
#[derive(Default)]
pub(super) struct ElectionState {
    /// Since a leader was last known.
    attempts: u64,
    /// In ticks, with the term and the attempt it was computed from.
    timeout: (usize, Term, u64),
    urgent: Option<UrgentCampaign>,
    /// Ticks since a leader was last known.
    leaderless_ticks: usize,
}

/// An election ahead of its timeout: the leader is certainly gone, so waiting proves nothing.
#[derive(Clone, Copy, Debug)]
struct UrgentCampaign {
    ticks_left: usize,
    interval_ticks: usize,
    tries_left: u8,
}

/// What becomes of a message from another member.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::replica) enum MessageAdmission {
    /// Raft may see it.
    Accept,
    /// It asks for a promise this node must not make.
    NotEligible,
    /// Its sender left the group, or never belonged to it.
    SenderNotMember,
    /// It proves that this log lost entries up to this index, which it had acknowledged.
    EntriesLost(u64),
}

impl RaftMember {
    /// What this member's promises are worth.
    pub(in crate::replica) fn voter_status(&self, env: &Environment) -> VoterStatus {
        if is_injected(Mutant::WipedDiskVotes) {
            return VoterStatus::Voter;
        }
        if self.is_suspended() && !is_injected(Mutant::RestoredDiskVotes) {
            return VoterStatus::Learner;
        }
        self.member_status.voter_status.unwrap_or(env.voter_status)
    }

    pub(in crate::replica) fn is_suspended(&self) -> bool {
        self.member_status.is_suspended
    }

    pub(in crate::replica) fn set_suspended(&mut self, is_suspended: bool) {
        self.member_status.is_suspended = is_suspended;
    }

    /// Whether this member has applied its own removal.
    pub(in crate::replica) fn has_left(&self) -> bool {
        self.member_status.has_left
    }

    /// It applied its removal, or that it belongs to the group again.
    pub(in crate::replica) fn set_has_left(&mut self, has_left: bool) {
        self.member_status.has_left = has_left;
    }

    /// Whether no other vote counts, so that there is no leader to wait for.
    pub(in crate::replica) fn is_sole_voter(&self) -> bool {
        self.raw.raft.prs().is_singleton() && self.is_voter(self.node)
    }

    /// Whether this member leads a group without any other, and applied all that it committed in its own term.
    pub(in crate::replica) fn is_up_to_date_sole_voter(&self) -> bool {
        self.raw.raft.prs().is_singleton()
            && self.is_leader()
            && self.has_committed_in_own_term()
            && self.committed() == self.applied
    }

    /// A leader is known: whatever hurry there was is over.
    pub(in crate::replica) fn on_leader_known(&mut self) {
        self.elections.attempts = 0;
        self.elections.urgent = None;
        self.elections.leaderless_ticks = 0;
    }

    /// Starts an election now, if this member may and does not lead.
    pub(in crate::replica) fn campaign(&mut self, env: &Environment, queues: &mut WorkQueues) {
        if self.is_leader() || !self.may_campaign(env) || self.should_defer_campaign(env) {
            return;
        }
        self.elections.attempts += 1;
        env.counters.campaigns.increment();
        // The result is an election won or not; the error type has no case that can occur here.
        let _ = self.raw.campaign();
        self.override_election_timeout(env);
        self.mark_dirty(queues);
    }

    /// One tick of raft.
    pub(in crate::replica) fn tick_raft(&mut self, env: &Environment, queues: &mut WorkQueues) {
        if self.is_sole_voter() && !self.is_leader() {
            return self.campaign(env, queues);
        }
        if self.leader().is_none() {
            self.elections.leaderless_ticks = self.elections.leaderless_ticks.saturating_add(1);
        }
        if !self.is_leader() && (!self.may_campaign_on_tick(env) || self.should_defer_campaign(env)) {
            return self.tick_without_campaigning(env, queues);
        }
        let was_leader = self.is_leader();
        if self.raw.tick() {
            self.mark_dirty(queues);
            if !was_leader && !self.is_leader() {
                self.elections.attempts += 1;
                env.counters.campaigns.increment();
            }
        }
        self.override_election_timeout(env);
        let Some(mut urgent) = self.elections.urgent.take().filter(|_| self.leader().is_none()) else {
            return;
        };
        if urgent.ticks_left > 0 {
            urgent.ticks_left -= 1;
            self.elections.urgent = Some(urgent);
            return;
        }
        urgent.ticks_left = urgent.interval_ticks;
        urgent.tries_left -= 1;
        self.elections.urgent = (urgent.tries_left > 0).then_some(urgent);
        self.campaign(env, queues);
    }

    /// Whether this member lets the others campaign first because its disk is full. The delay is bounded, because this
    /// may be the only member that can win. Raft's own priorities can block an election permanently in that case.
    fn should_defer_campaign(&self, env: &Environment) -> bool {
        let delay_ticks =
            limits::FULL_DISK_CAMPAIGN_DELAY_TIMEOUTS * self.raw.raft.randomized_election_timeout();
        self.disk_budget.space(env) != DiskSpace::Available
            && !self.is_sole_voter()
            && self.elections.leaderless_ticks < delay_ticks
    }

    /// A tick of a member that never campaigns: all it does is to stop believing in a leader it does not hear.
    fn tick_without_campaigning(&mut self, env: &Environment, queues: &mut WorkQueues) {
        let raft = &mut self.raw.raft;
        raft.election_elapsed += 1;
        if raft.leader_id != INVALID_ID && raft.election_elapsed >= raft.randomized_election_timeout() {
            self.forget_leader(env);
            self.mark_dirty(queues);
        }
    }

    /// Wakes the other members, which would not notice in hibernation that this one has stopped. The message is a
    /// rejected pre-vote: it promises nothing, and every release wakes for it.
    pub(in crate::replica) fn wake_others(&self, env: &Environment, outbox: &mut Outbox) {
        for node in self.others().filter(|_| self.term() > Term(0)) {
            let mut message = Message::default();
            message.set_msg_type(MessageType::MsgRequestPreVoteResponse);
            (message.from, message.to) = (self.id(), self.id_of(node));
            (message.term, message.reject) = (self.term().0, true);
            if let Some(message) = self.wrap_outgoing(message, env) {
                outbox.send(node, self.key, message, env.level);
            }
        }
    }

    /// Believes in no leader until the next election.
    pub(in crate::replica) fn forget_leader(&mut self, env: &Environment) {
        let term = self.raw.raft.term;
        self.raw.raft.become_follower(term, INVALID_ID);
        self.override_election_timeout(env);
    }

    /// The leader has certainly gone: the first live voter campaigns at once and the others soon after, because a voter
    /// that has not heard the news yet refuses.
    pub(in crate::replica) fn start_staggered_election(
        &mut self,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        self.forget_leader(env);
        self.mark_dirty(queues);
        if !self.may_campaign(env) {
            return;
        }
        let mut live: Vec<NodeId> = self.other_voters().filter(|other| !env.down.contains(other)).collect();
        live.push(self.node);
        live.sort_unstable();
        let rotation = self.key.partition.0.unsigned_abs() as usize % live.len();
        live.rotate_left(rotation);
        let rank = live.iter().position(|other| *other == self.node).unwrap_or(0);
        let interval_ticks = 2 * live.len();
        let ticks_left = if rank == 0 { 1 } else { 2 * rank };
        let tries_left = limits::CAMPAIGN_TRIES_MAX;
        self.elections.urgent = Some(UrgentCampaign { ticks_left, interval_ticks, tries_left });
        if rank == 0 {
            self.campaign(env, queues);
        }
    }

    /// Replaces raft's random election timeout by ours. Must follow every input to raft.
    pub(in crate::replica) fn override_election_timeout(&mut self, env: &Environment) {
        let (term, attempt) = (self.term(), self.elections.attempts);
        let timeout = &mut self.elections.timeout;
        if (timeout.1, timeout.2) != (term, attempt) || timeout.0 == 0 {
            let (seed, key, node) = (env.config.seed, self.key, self.node);
            let input = TimeoutInput { seed, key, node, term: term.0, attempt };
            *timeout = (timeout_ticks(input, env.config.election_ticks), term, attempt);
        }
        if self.raw.raft.randomized_election_timeout() != timeout.0 {
            self.raw.raft.set_randomized_election_timeout(timeout.0);
        }
    }

    /// Whether this member may ask for votes: it has one, and there is no change of members that it has yet to apply.
    pub(in crate::replica) fn may_campaign(&self, env: &Environment) -> bool {
        self.has_vote(env) && !self.may_have_unapplied_member_change()
    }

    /// Whether this tick may begin an election. The look at the log costs more than a tick, so it waits for the
    /// time-out.
    fn may_campaign_on_tick(&self, env: &Environment) -> bool {
        let raft = &self.raw.raft;
        let is_due = raft.election_elapsed + 1 >= raft.randomized_election_timeout();
        self.has_vote(env) && !(is_due && self.may_have_unapplied_member_change())
    }

    fn has_vote(&self, env: &Environment) -> bool {
        self.members().is_voter(self.raw.raft.id) && self.voter_status(env) == VoterStatus::Voter
    }

    /// Whether a change of members is committed and not applied, as far as a short look can tell.
    fn may_have_unapplied_member_change(&self) -> bool {
        let log = &self.raw.raft.raft_log;
        let (first, end) = (self.applied.0 + 1, log.committed + 1);
        if first >= end {
            return false;
        }
        let max_bytes = limits::APPEND_MESSAGE_BYTES_MAX;
        let entries = log.slice(first, end, max_bytes, GetEntriesContext::empty(false)).unwrap_or_default();
        entries.len() as u64 != end - first || entries.iter().any(entry::is_member_change)
    }

    /// Whether this is the member that the group may make of this disk.
    pub(in crate::replica) fn is_successor(&self, id: u64) -> bool {
        Some(id) == self.member_status.successor
    }

    /// The group took this disk for a member in place of one that is lost. Under that name it has promised nothing yet,
    /// and from now on its word counts.
    pub(in crate::replica) fn become_successor(&mut self, env: &Environment) {
        let Some(successor) = self.member_status.successor.filter(|successor| *successor != self.raw.raft.id)
        else {
            return;
        };
        tracing::info!(key = ?self.key, node = %self.node, "the Raft group has admitted this node's new disk");
        self.raw.raft.id = successor;
        self.member_status.voter_status = Some(VoterStatus::Voter);
        // Raft decides anew whether it may campaign.
        self.raw.raft.post_conf_change();
        self.override_election_timeout(env);
    }

    /// Whether a message is meant for this very member. One that calls this disk's successor by its name makes it so.
    pub(in crate::replica) fn is_recipient(&mut self, message: &Message, env: &Environment) -> bool {
        if self.is_successor(message.to) {
            self.become_successor(env);
        }
        let addressed = message.to == self.raw.raft.id;
        if !addressed {
            env.counters.messages_for_another_member.increment();
        }
        addressed
    }

    /// Whether a candidate left the group: this member does not know it as one, and it is not ahead in the log, so it
    /// cannot know of members that this one has not heard of.
    fn has_left_group(&self, candidate: &Message) -> bool {
        let log = &self.raw.raft.raft_log;
        let own = (log.last_term(), log.last_index());
        !self.members().contains(candidate.from) && (candidate.log_term, candidate.index) <= own
    }

    /// Decides about a message before raft sees it, and takes out of it what must not be believed here.
    pub(in crate::replica) fn admit_message(
        &self,
        message: &mut Message,
        env: &Environment,
    ) -> MessageAdmission {
        let is_learner = self.voter_status(env) == VoterStatus::Learner;
        match message.get_msg_type() {
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote | MessageType::MsgTimeoutNow
                if is_learner =>
            {
                MessageAdmission::NotEligible
            }
            MessageType::MsgTimeoutNow if !self.may_campaign(env) => MessageAdmission::NotEligible,
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote if self.has_left_group(message) => {
                MessageAdmission::SenderNotMember
            }
            MessageType::MsgHeartbeat if is_learner => {
                // The leader derives it from what it believes this node to hold, perhaps on an earlier disk. Appends
                // carry the commit index too, and prove the log up to where they begin.
                message.commit = 0;
                MessageAdmission::Accept
            }
            // Of a leader of the past nothing is believed anyway.
            MessageType::MsgHeartbeat if message.term < self.raw.raft.term => MessageAdmission::Accept,
            MessageType::MsgHeartbeat if message.commit > self.raw.raft.raft_log.last_index() => {
                MessageAdmission::EntriesLost(std::mem::take(&mut message.commit))
            }
            _ => MessageAdmission::Accept,
        }
    }

    /// How a raft message leaves this node: as it is, or marked as worth nothing. `None`: it must not leave.
    pub(super) fn wrap_outgoing(&self, message: Message, env: &Environment) -> Option<ReplicaMessage> {
        match (self.voter_status(env), message.get_msg_type()) {
            (VoterStatus::Voter, _) => Some(ReplicaMessage::Raft(message)),
            (VoterStatus::Learner, MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse) => {
                Some(ReplicaMessage::LearnerResponse(message))
            }
            (VoterStatus::Learner, _) => None,
        }
    }
}
