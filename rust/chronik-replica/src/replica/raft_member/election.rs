//! Decides whether this member may vote and campaign, and replaces Raft's random election timeout with a
//! deterministic one.
//!
//! A replica on a replaced disk has lost its votes and acknowledgements, although other replicas may still
//! rely on them. It therefore runs as a learner: it accepts appends and snapshots and serves reads through
//! the read gate, so that the node is useful and nearly caught up when the group admits it again. It never
//! votes or campaigns, and it marks its responses so that no leader counts them (see `learners`).

use std::cmp::Ordering;

use chronik_log::{Index, Term};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::{NodeId, PartitionKey};
use raft::eraftpb::{Message, MessageType};
use raft::{GetEntriesContext, INVALID_ID, StateRole};

use super::RaftMember;
use super::election_grace::ElectionGrace;
use crate::config::{VoteFloor, VoterStatus};
use crate::disk_space::DiskSpace;
use crate::election::{TimeoutInput, timeout_ticks};
use crate::entry;
use crate::gate::LogPosition;
use crate::limits;
use crate::message::ReplicaMessage;
use crate::shared::{Environment, WorkQueues};

/// The state that decides whether this member may take part in elections.
pub(super) struct MemberStatus {
    successor: Option<u64>,
    voter_status: Option<VoterStatus>,
    /// Whether the member has applied its own removal.
    has_left: bool,
    /// Whether the member's disk was rolled back and it has not caught up yet (see `suspension`).
    is_suspended: bool,
    was_suspended: bool,
    /// The elections in which the member takes part despite its suspension.
    vote_floor: Option<Box<VoteFloor>>,
}

impl MemberStatus {
    pub(super) fn new(successor: Option<u64>, voter_status: Option<VoterStatus>) -> MemberStatus {
        MemberStatus {
            successor,
            voter_status,
            has_left: false,
            is_suspended: false,
            was_suspended: false,
            vote_floor: None,
        }
    }
}

/// The member's election attempts and its current election timeout.
#[derive(Default)]
pub(super) struct ElectionState {
    /// The number of campaigns since a leader was last known.
    attempts: u64,
    /// The timeout in ticks, and the term and attempt from which it was computed.
    timeout: (usize, Term, u64),
    urgent: Option<UrgentCampaign>,
    /// Ticks since a leader was last known.
    leaderless_ticks: usize,
}

/// The schedule for campaigning before the election timeout, used when the leader is known to be down.
#[derive(Clone, Copy, Debug)]
struct UrgentCampaign {
    /// The term of the leader that is down.
    term: Term,
    ticks_left: usize,
    interval_ticks: usize,
    tries_left: u8,
}

/// The result of checking a message from another member before Raft processes it.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::replica) enum MessageAdmission {
    /// Raft may process the message.
    Accept,
    /// The message is dropped, because it requests a vote or a campaign for which this member is not
    /// eligible.
    NotEligible,
    /// The vote request is dropped, because its sender has left the group or never belonged to it.
    SenderNotMember,
    /// The heartbeat proves that this log has lost entries that it had acknowledged, up to this index. Raft
    /// may still process it.
    EntriesLost(u64),
}

impl RaftMember {
    /// Returns this member's voter status, which decides whether its votes and acknowledgements count toward
    /// a quorum.
    pub(in crate::replica) fn voter_status(&self, env: &Environment) -> VoterStatus {
        self.voter_status_in(self.raw.raft.term, env)
    }

    /// Returns the voter status in `term`. A suspended member is a learner, except in the terms above its floor.
    fn voter_status_in(&self, term: u64, env: &Environment) -> VoterStatus {
        if is_injected(Mutant::WipedDiskVotes) {
            return VoterStatus::Voter;
        }
        let is_above_floor =
            || self.member_status.vote_floor.as_ref().is_some_and(|floor| term > floor.term.0);
        if self.is_suspended() && !is_above_floor() && !is_injected(Mutant::RestoredDiskVotes) {
            return VoterStatus::Learner;
        }
        self.voter_status_of_disk(env)
    }

    /// Returns the voter status with which a message is sent or received. A pre-vote promises nothing, and its response
    /// is how a candidate below the floor's term reaches that term.
    fn voter_status_for(&self, message: &Message, env: &Environment) -> VoterStatus {
        match message.get_msg_type() {
            MessageType::MsgRequestPreVote | MessageType::MsgRequestPreVoteResponse => {
                self.voter_status_in(u64::MAX, env)
            }
            _ => self.voter_status_in(message.term, env),
        }
    }

    /// Returns the voter status without regard to a suspension.
    pub(in crate::replica) fn voter_status_of_disk(&self, env: &Environment) -> VoterStatus {
        self.member_status.voter_status.unwrap_or(env.voter_status)
    }

    pub(in crate::replica) fn is_suspended(&self) -> bool {
        self.member_status.is_suspended
    }

    pub(in crate::replica) fn set_suspended(&mut self, is_suspended: bool) {
        (self.member_status.is_suspended, self.member_status.vote_floor) = (is_suspended, None);
        self.member_status.was_suspended |= is_suspended;
    }

    /// Whether the log has every entry that it has acknowledged, even if it is never synced. Only a restart can lose
    /// entries, and an applied entry of a later leader follows all that were committed before.
    pub(in crate::replica) fn has_caught_up_since_opening(&self) -> bool {
        !self.member_status.was_suspended
            && self.term() > self.opened_in_term
            && self.applied_term() == self.term()
    }

    /// Lets a suspended member take part in the elections above `floor`.
    pub(crate) fn set_vote_floor(&mut self, floor: VoteFloor, env: &Environment, queues: &mut WorkQueues) {
        if !self.is_suspended() || !self.accepts_input() {
            return;
        }
        // Every floor since the restart is safe. The best log may have been lost since an earlier one.
        let known = self.member_status.vote_floor.get_or_insert_with(|| Box::new(floor));
        known.last_entry = known.last_entry.min(floor.last_entry);
        if self.raw.raft.term < known.term.0 {
            self.raw.raft.become_follower(known.term.0, INVALID_ID);
            self.override_election_timeout(env);
            self.mark_dirty(queues);
        }
    }

    /// Whether a log that ends with this entry is less recent than one that this suspended member knows of.
    fn is_below_vote_floor(&self, term: u64, index: u64) -> bool {
        let last_entry = LogPosition { term: Term(term), index: Index(index) };
        self.member_status.vote_floor.as_ref().is_some_and(|floor| last_entry < floor.last_entry)
            && !is_injected(Mutant::VoteFloorIgnored)
    }

    fn is_own_log_below_vote_floor(&self) -> bool {
        self.is_below_vote_floor(self.raw.raft.raft_log.last_term(), self.last_index().0)
    }

    /// Lets this member vote although its disk has replaced a lost one, because an unclean election chose it.
    pub(in crate::replica) fn admit_disk(&mut self) {
        self.member_status.voter_status = Some(VoterStatus::Voter);
    }

    /// Whether this member has applied its own removal.
    pub(in crate::replica) fn has_left_group(&self) -> bool {
        self.member_status.has_left
    }

    /// Records that the member has applied its own removal, or has been added again.
    pub(in crate::replica) fn set_has_left_group(&mut self, has_left: bool) {
        self.member_status.has_left = has_left;
    }

    /// Whether this member is the only voter of its group.
    pub(in crate::replica) fn is_sole_voter(&self) -> bool {
        self.raw.raft.prs().is_singleton() && self.is_voter(self.node)
    }

    /// Whether this member is the leader and only voter, has committed an entry of its term, and has applied
    /// all committed entries.
    pub(in crate::replica) fn is_up_to_date_sole_voter(&self) -> bool {
        self.raw.raft.prs().is_singleton()
            && self.is_leader()
            && self.has_committed_in_own_term()
            && self.commit_index() == self.applied
    }

    /// Resets the election attempts and cancels any urgent campaign, because a leader is known.
    pub(in crate::replica) fn on_leader_known(&mut self) {
        self.elections.attempts = 0;
        self.elections.urgent = None;
        self.elections.leaderless_ticks = 0;
        self.grace = ElectionGrace::none_since(self.term());
    }

    /// Starts an election now, unless this member is the leader, may not campaign, or defers because of its
    /// disk.
    pub(in crate::replica) fn campaign(&mut self, env: &Environment, queues: &mut WorkQueues) {
        if !self.accepts_input()
            || self.is_leader()
            || !self.may_campaign(env)
            || self.should_defer_campaign(env)
        {
            return;
        }
        self.elections.attempts += 1;
        env.counters.campaigns.increment();
        // None of the errors that Raft defines can occur here.
        let _ = self.raw.campaign();
        self.override_election_timeout(env);
        self.mark_dirty(queues);
    }

    /// Advances Raft's timers by one tick, and starts an urgent campaign if one is due.
    pub(in crate::replica) fn tick_raft(&mut self, env: &Environment, queues: &mut WorkQueues) {
        if self.is_sole_voter() && !self.is_leader() {
            return self.campaign(env, queues);
        }
        if self.leader().is_none() {
            self.elections.leaderless_ticks = self.elections.leaderless_ticks.saturating_add(1);
        }
        if self.take_grace_tick(env) {
            return;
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
        // Another attempt would abort an election that has begun, and distant voters may not have responded yet.
        let Some(mut urgent) = self
            .elections
            .urgent
            .take()
            .filter(|urgent| self.leader().is_none() && urgent.term == self.term())
        else {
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

    /// Whether this member lets the others campaign first because its disk is full or stalled. The delay is bounded,
    /// because this may be the only member that can win. Raft's own priorities can block an election permanently in that case.
    fn should_defer_campaign(&self, env: &Environment) -> bool {
        let delay_ticks = limits::DISK_CAMPAIGN_DELAY_TIMEOUTS * self.raw.raft.randomized_election_timeout();
        let is_outpaced = || self.other_voters().any(|node| env.disk_stalls.is_outpaced_by(node));
        (self.disk_budget.effective_space(env) != DiskSpace::Available
            || (env.disk_stalls.is_stalled && is_outpaced()))
            && !self.is_sole_voter()
            && self.elections.leaderless_ticks < delay_ticks
    }

    /// Advances the election timer of a member that must not campaign. When the timer expires, the member
    /// only forgets its leader.
    fn tick_without_campaigning(&mut self, env: &Environment, queues: &mut WorkQueues) {
        let raft = &mut self.raw.raft;
        raft.election_elapsed += 1;
        if raft.leader_id != INVALID_ID && raft.election_elapsed >= raft.randomized_election_timeout() {
            self.forget_leader(env);
            self.mark_dirty(queues);
        }
    }

    /// Restarts a follower's election timeout, or the timeout of a leader's transfer.
    pub(in crate::replica) fn restart_election_timer(&mut self) {
        self.raw.raft.election_elapsed = 0;
    }

    /// Advances the election timer of a follower that was hibernating while its leader's node went silent.
    pub(in crate::replica) fn count_node_timeout(&mut self, env: &Environment, queues: &mut WorkQueues) {
        let silent_ticks = (env.config.peer_timeout_ms / env.config.tick_ms) as usize;
        if silent_ticks >= env.config.election_ticks {
            self.start_staggered_election(env, queues);
        } else {
            self.raw.raft.election_elapsed = self.raw.raft.election_elapsed.max(silent_ticks);
        }
    }

    /// Becomes a follower without a known leader, in the current term.
    pub(in crate::replica) fn forget_leader(&mut self, env: &Environment) {
        let term = self.raw.raft.term;
        self.raw.raft.become_follower(term, INVALID_ID);
        self.override_election_timeout(env);
    }

    /// Ends the leadership or campaign of a member whose vote is suspended.
    pub(in crate::replica) fn withdraw_if_suspended(&mut self, env: &Environment) {
        if self.is_suspended()
            && self.raw.raft.state != StateRole::Follower
            && !self.has_vote(env)
            && self.accepts_input()
        {
            self.forget_leader(env);
        }
    }

    /// Starts an election without waiting for the timeout, because the leader is known to be down.
    ///
    /// The live voters campaign one after another, in an order that depends on the partition number, and the
    /// first starts immediately. Each retries a few times, because a voter that has not yet learned of the
    /// failure does not grant its vote.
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
        let live = self.campaign_order(env);
        let rank = live.iter().position(|other| *other == self.node).unwrap_or(0);
        let interval_ticks = 2 * live.len();
        let ticks_left = if rank == 0 { 1 } else { 2 * rank };
        let tries_left = limits::CAMPAIGN_TRIES_MAX;
        self.elections.urgent =
            Some(UrgentCampaign { term: self.term(), ticks_left, interval_ticks, tries_left });
        if rank == 0 {
            self.campaign(env, queues);
        }
    }

    /// Returns this member's node and those of the other live voters, in an order that spreads the leaders of a topic.
    fn campaign_order(&self, env: &Environment) -> Vec<NodeId> {
        let mut live: Vec<NodeId> = self.other_voters().filter(|other| !env.is_down(*other)).collect();
        live.push(self.node);
        live.sort_unstable();
        let rotation = self.key.partition.0.unsigned_abs() as usize % live.len();
        live.rotate_left(rotation);
        live
    }

    /// Abandons this member's pre-vote if `message` is the pre-vote request of a preferred rival: one with a newer log,
    /// or with an equal log and an earlier place in the campaign order.
    ///
    /// Raft lets two members whose requests cross grant each other's pre-vote, and then each votes for itself. Among
    /// distant nodes, that splits most elections. The election timer keeps running, so that a rival that cannot win
    /// does not delay this member's next attempt.
    pub(super) fn yield_to_preferred_rival(&mut self, message: &Message, env: &Environment) {
        let raft = &self.raw.raft;
        if raft.state != StateRole::PreCandidate
            || message.get_msg_type() != MessageType::MsgRequestPreVote
            || message.term <= raft.term
        {
            return;
        }
        let own_log = (raft.raft_log.last_term(), raft.raft_log.last_index());
        let is_preferred = match (message.log_term, message.index).cmp(&own_log) {
            Ordering::Equal => {
                let mut earlier = self.campaign_order(env).into_iter().take_while(|node| *node != self.node);
                earlier.any(|node| self.raft_id_of(node) == message.from)
            }
            order => order.is_gt(),
        };
        if is_preferred {
            let elapsed = raft.election_elapsed;
            self.forget_leader(env);
            self.raw.raft.election_elapsed = elapsed;
        }
    }

    /// Replaces Raft's random election timeout with the deterministic one. Must be called after every input
    /// to Raft, which may draw a new timeout.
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

    /// Whether this member may campaign: it is a voter and has applied all committed membership changes.
    pub(in crate::replica) fn may_campaign(&self, env: &Environment) -> bool {
        self.has_vote(env) && !self.is_campaign_paused(env) && !self.may_have_unapplied_member_change()
    }

    /// Whether this tick may start an election. Scanning the log for membership changes costs more than a
    /// tick, so the scan runs only when the election timeout is about to expire.
    fn may_campaign_on_tick(&self, env: &Environment) -> bool {
        let raft = &self.raw.raft;
        let is_due = raft.election_elapsed + 1 >= raft.randomized_election_timeout();
        self.has_vote(env)
            && !self.is_campaign_paused(env)
            && !(is_due && self.may_have_unapplied_member_change())
    }

    /// Whether this member must first learn if an unclean election has removed it. The metadata group has no
    /// such elections, and a group of one member has no other replica to elect.
    fn is_campaign_paused(&self, env: &Environment) -> bool {
        env.are_campaigns_paused && self.key != PartitionKey::META && self.other_members().next().is_some()
    }

    /// Whether this member may start the next election. A sole voter would win it without any response.
    fn has_vote(&self, env: &Environment) -> bool {
        self.members().is_voter(self.raw.raft.id)
            && self.voter_status_in(self.raw.raft.term + 1, env) == VoterStatus::Voter
            && !(self.is_suspended() && self.is_sole_voter() && self.is_own_log_below_vote_floor())
    }

    /// Whether a committed membership change may be unapplied. The scan is limited in size, and returns true
    /// if it cannot cover all unapplied entries.
    fn may_have_unapplied_member_change(&self) -> bool {
        self.may_have_member_change_through(self.commit_index())
    }

    /// Whether an unapplied entry up to `last` may be a membership change.
    pub(in crate::replica) fn may_have_member_change_through(&self, last: Index) -> bool {
        let log = &self.raw.raft.raft_log;
        let (first, end) = (self.applied.0 + 1, last.0 + 1);
        if first >= end {
            return false;
        }
        let max_bytes = limits::APPEND_MESSAGE_BYTES_MAX;
        let entries = log.slice(first, end, max_bytes, GetEntriesContext::empty(false)).unwrap_or_default();
        entries.len() as u64 != end - first || entries.iter().any(entry::is_member_change)
    }

    /// Whether `id` is the Raft id that this replica gets when the group admits its disk as the replacement
    /// for a lost one.
    pub(in crate::replica) fn is_successor_id(&self, id: u64) -> bool {
        Some(id) == self.member_status.successor
    }

    /// Switches to the successor id, the new Raft id under which the group has admitted this disk as the
    /// replacement for a lost one. No vote or acknowledgement has been lost under that id, so the member's
    /// responses count from now on.
    pub(in crate::replica) fn switch_to_successor_id(&mut self, env: &Environment) {
        let Some(successor) = self.member_status.successor.filter(|successor| *successor != self.raw.raft.id)
        else {
            return;
        };
        tracing::info!(key = ?self.key, node = %self.node, "the Raft group has admitted this node's new disk");
        self.raw.raft.id = successor;
        self.member_status.voter_status = Some(VoterStatus::Voter);
        // Make Raft re-evaluate whether it may campaign under the new id.
        self.raw.raft.post_conf_change();
        self.override_election_timeout(env);
    }

    /// Whether a message is addressed to this member's Raft id. A message to the successor id shows that the
    /// group has admitted this disk, so the member switches to that id first.
    pub(in crate::replica) fn adopt_id_and_check_recipient(
        &mut self,
        message: &Message,
        env: &Environment,
    ) -> bool {
        if self.is_successor_id(message.to) && self.accepts_input() {
            self.switch_to_successor_id(env);
        }
        let addressed = message.to == self.raw.raft.id;
        if !addressed {
            env.counters.messages_for_another_member.increment();
        }
        addressed
    }

    /// Whether a candidate has left the group. That is the case if it is not a known member and its log is
    /// not ahead of this one, so that it cannot have been added by an entry that this member lacks.
    fn has_candidate_left_group(&self, candidate: &Message) -> bool {
        let log = &self.raw.raft.raft_log;
        let own = (log.last_term(), log.last_index());
        !self.members().contains(candidate.from) && (candidate.log_term, candidate.index) <= own
    }

    /// Decides whether Raft may process a message, and clears the commit index of a heartbeat if it is not
    /// valid for this log.
    pub(in crate::replica) fn admit_message(
        &self,
        message: &mut Message,
        env: &Environment,
    ) -> MessageAdmission {
        let is_learner = self.voter_status_for(message, env) == VoterStatus::Learner;
        match message.get_msg_type() {
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote | MessageType::MsgTimeoutNow
                if is_learner =>
            {
                MessageAdmission::NotEligible
            }
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote
                if self.is_below_vote_floor(message.log_term, message.index) =>
            {
                MessageAdmission::NotEligible
            }
            // These two would make this member vote for itself. It still requests pre-votes, because their commit
            // index may show the member with the best log that it has become a voter.
            MessageType::MsgTimeoutNow | MessageType::MsgRequestPreVoteResponse
                if !message.reject && self.is_own_log_below_vote_floor() =>
            {
                MessageAdmission::NotEligible
            }
            MessageType::MsgTimeoutNow if !self.may_campaign(env) => MessageAdmission::NotEligible,
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote
                if self.has_candidate_left_group(message) =>
            {
                MessageAdmission::SenderNotMember
            }
            MessageType::MsgHeartbeat if is_learner => {
                // The leader derives a heartbeat's commit index from what this node has acknowledged,
                // possibly on an earlier disk. The learner gets the commit index from appends instead, which
                // also verify that the logs match.
                message.commit = 0;
                MessageAdmission::Accept
            }
            // Raft does not use the commit index of a heartbeat from an older term.
            MessageType::MsgHeartbeat if message.term < self.raw.raft.term => MessageAdmission::Accept,
            MessageType::MsgHeartbeat if message.commit > self.raw.raft.raft_log.last_index() => {
                MessageAdmission::EntriesLost(std::mem::take(&mut message.commit))
            }
            _ => MessageAdmission::Accept,
        }
    }

    /// Wraps a Raft message for sending. A learner's append and heartbeat responses are marked as such.
    /// Returns `None` for a learner's other messages and for messages to fenced members, which must not be sent.
    pub(super) fn wrap_outgoing(&self, message: Message, env: &Environment) -> Option<ReplicaMessage> {
        match (self.voter_status_for(&message, env), message.get_msg_type()) {
            _ if self.is_fenced(message.to) => None,
            (VoterStatus::Voter, _) => Some(ReplicaMessage::Raft(message)),
            (VoterStatus::Learner, MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse) => {
                Some(ReplicaMessage::LearnerResponse(message))
            }
            (VoterStatus::Learner, _) => None,
        }
    }
}
