//! Detects replicas whose committed logs differ, and stops those in the minority.
//!
//! Raft assumes that a disk never loses what it has synced. A disk that is restored from a copy breaks this
//! assumption, so two replicas can commit different entries at the same index. Each replica therefore keeps a
//! running checksum of its applied entries, and the group compares them:
//!
//! 1. The leader sends a [`Checkpoint`] (an index and the checksum there) to its followers: periodically,
//!    before each probe, when the group hibernates, and with every ReadIndex response. A follower compares it
//!    when it has applied that entry, before it releases any read that waits for the entry.
//! 2. A follower that finds a mismatch, or receives a conflicting append (see `raft_member/conflicts`), is
//!    *in conflict*. It rejects reads, ignores that leader's Raft messages and reports the mismatch. It
//!    changes nothing on its disk.
//! 3. A mismatch does not show which side is wrong. The leader therefore requests a comparison from all
//!    followers and counts the results in a [`ChecksumTally`].
//! 4. A replica whose log differs from that of a majority of the voters has *diverged*. It stops and is
//!    replaced like a corrupt replica, but its directory is kept, because it may hold acknowledged records.
//! 5. A replica that has not diverged leaves the conflict when its log matches that of a later leader, or
//!    when it becomes the leader and a majority matches its log.
//!
//! For example, leader A sends its checksum at index 100, and follower B reports a mismatch. If follower C
//! reports a match, A sends `Diverged` to B, and B stops. If C also reports a mismatch, A stops, and B and C
//! elect a new leader. While C is down, the conflict stays undecided and B serves no reads.

use chronik_log::{Index, Term, mark_diverged};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::{NodeId, PartitionKey};
use raft::eraftpb::{Message, MessageType};

use super::Replica;
use crate::checksum::Checkpoint;
use crate::entry::Control;
use crate::gate::GateErrorKind;
use crate::ids::node_of;
use crate::limits;
use crate::message::{ChecksumComparison, ReplicaMessage};
use crate::shared::{Environment, Outbox, Shared, WorkQueues};
use crate::tally::ChecksumTally;

/// The Raft id of a leader and the term in which it leads.
#[derive(Clone, Copy, Debug)]
struct LeaderTerm {
    id: u64,
    term: Term,
}

/// A leader's checkpoint, to be compared with this log.
#[derive(Clone, Copy, Debug)]
struct ChecksumCheck {
    leader: LeaderTerm,
    checkpoint: Checkpoint,
    wants_reply: bool,
}

/// Records that this replica's log differs from that of `leader` at or before `index`.
#[derive(Clone, Copy, Debug)]
struct LogConflict {
    leader: u64,
    index: Index,
}

/// What a replica knows about differences between its log and those of the other replicas.
#[derive(Debug, Default)]
pub(super) struct Divergence {
    /// Checks whose entries are not applied yet.
    pending: Vec<ChecksumCheck>,
    conflict: Option<LogConflict>,
    has_diverged: bool,
    /// The followers' comparison results. Used only while this replica is the leader.
    tally: ChecksumTally,
    ticks_until_check: usize,
}

impl Divergence {
    pub(super) fn on_leader_change(&mut self) {
        (self.tally, self.ticks_until_check) = (ChecksumTally::default(), 0);
    }

    /// Restarts the interval of a leader's checkpoints, because another message has carried one.
    pub(super) fn postpone_periodic_check(&mut self, env: &Environment) {
        self.ticks_until_check = env.config.election_ticks;
    }

    /// Whether this replica must reject reads.
    pub(super) fn is_in_conflict(&self) -> bool {
        self.conflict.is_some()
    }

    /// Whether a difference is known and no majority has decided it yet.
    pub(super) fn is_undecided(&self) -> bool {
        self.conflict.is_some() || self.tally.has_undecided_mismatch()
    }

    /// Whether this leader knows that the log of a member differs from its own.
    pub(super) fn differs_from(&self, member: u64) -> bool {
        self.tally.has_mismatch(member)
    }
}

impl Replica {
    /// Checks a Raft message against this log. Returns false if Raft must not receive it.
    pub(super) fn screen_for_conflicts(&mut self, message: &Message, shared: &mut Shared) -> bool {
        let is_from_leader = matches!(
            message.get_msg_type(),
            MessageType::MsgAppend | MessageType::MsgHeartbeat | MessageType::MsgSnapshot
        );
        if !is_from_leader {
            // The conflict may have been found at an entry that its leader cannot commit without this replica,
            // but a majority can decide only at a committed entry. That leader soon has to campaign again, and
            // its vote request names its last committed entry.
            if let Some(conflict) = &mut self.divergence.conflict
                && conflict.leader == message.from
                && let Some(index) = self.member.find_committed_conflict(message.commit, message.commit_term)
            {
                conflict.index = conflict.index.min(index);
            }
            if self.member.is_impossible_acknowledgement(message) {
                self.record_mismatch(message.from, self.member.last_index(), shared);
                return false;
            }
            return !self.divergence.differs_from(message.from);
        }
        let known = self.divergence.conflict.filter(|conflict| conflict.leader == message.from);
        let index = known.map(|conflict| conflict.index).or_else(|| self.member.find_conflict(message));
        let Some(index) = index.filter(|_| !is_injected(Mutant::DivergenceIgnored)) else { return true };
        // Report the conflict for every message, in case earlier reports were lost.
        self.enter_conflict(
            LeaderTerm { id: message.from, term: Term(message.term) },
            index,
            &shared.env,
            &mut shared.outbox,
        );
        false
    }

    /// Compares a checkpoint of `from`, the leader in `term`, with this log. If its entry is not applied yet,
    /// the check is deferred.
    pub(super) fn on_checkpoint(
        &mut self,
        (from, term): (NodeId, Term),
        checkpoint: Checkpoint,
        wants_reply: bool,
        env: &Environment,
        outbox: &mut Outbox,
    ) {
        // The checkpoint that precedes a probe arrives before Raft has learned the leader's id from that
        // append, so fall back to the member on the sender's node.
        let is_following = self.member.remote_leader() == Some(from);
        let id = if is_following { self.member.leader_id() } else { self.member.raft_id_of(from) };
        if term < self.term() || id == raft::INVALID_ID {
            return;
        }
        let check = ChecksumCheck { leader: LeaderTerm { id, term }, checkpoint, wants_reply };
        if checkpoint.index <= self.applied_index() {
            return self.compare_checksum(check, env, outbox);
        }
        // Keep the oldest checks, so that a follower that always lags still reaches one of them.
        self.divergence.pending.truncate(limits::PENDING_CHECKPOINTS_MAX - 1);
        self.divergence.pending.push(check);
    }

    /// Runs the checks that waited for the entry that was just applied.
    pub(super) fn run_due_checksum_checks(&mut self, env: &Environment, outbox: &mut Outbox) {
        let applied = self.applied_index();
        let is_due = |check: &ChecksumCheck| check.checkpoint.index <= applied;
        while let Some(position) = self.divergence.pending.iter().position(is_due) {
            let check = self.divergence.pending.remove(position);
            self.compare_checksum(check, env, outbox);
        }
    }

    fn compare_checksum(
        &mut self,
        ChecksumCheck { leader, checkpoint, wants_reply }: ChecksumCheck,
        env: &Environment,
        outbox: &mut Outbox,
    ) {
        let is_known = self.divergence.conflict.is_some_and(|conflict| conflict.leader == leader.id);
        if is_known || is_injected(Mutant::DivergenceIgnored) {
            return;
        }
        let index = checkpoint.index;
        let Some(own) = self.member.checksum.at(index) else {
            if self.member.checksum.current().is_none() {
                self.send_comparison(leader, index, ChecksumComparison::Unknown, outbox);
            }
            return;
        };
        env.counters.checksums_compared.increment();
        if own != checkpoint.checksum {
            return self.enter_conflict(leader, index, env, outbox);
        }
        // A match at an entry of the leader's own term ends the conflict, because that checksum includes
        // everything that earlier leaders committed.
        if self.divergence.is_in_conflict() && self.member.term_at(index.0) == Some(leader.term.0) {
            self.end_conflict();
        }
        if wants_reply {
            self.send_comparison(leader, index, ChecksumComparison::Match, outbox);
        }
    }

    fn send_comparison(
        &self,
        leader: LeaderTerm,
        index: Index,
        result: ChecksumComparison,
        outbox: &mut Outbox,
    ) {
        if let Some(to) = node_of(leader.id) {
            let (term, member) = (leader.term, self.member.raft_id());
            outbox.send(to, self.key(), ReplicaMessage::ChecksumReply { term, member, index, result });
        }
    }

    fn enter_conflict(&mut self, leader: LeaderTerm, index: Index, env: &Environment, outbox: &mut Outbox) {
        if self.divergence.conflict.replace(LogConflict { leader: leader.id, index }).is_none() {
            env.counters.log_conflicts.increment();
            tracing::error!(
                key = ?self.key(),
                node = %self.member.node(),
                leader = node_of(leader.id).map(|node| node.0),
                index = index.0,
                "the committed log of this replica differs from the leader's, probably because a disk was restored \
                 from a copy; the replica serves no reads until a majority decides which log to keep, so start all \
                 nodes of the partition"
            );
            self.read_index.fail_all_reads(GateErrorKind::Stopped, &self.member, env);
        }
        self.send_comparison(leader, index, ChecksumComparison::Mismatch, outbox);
    }

    fn end_conflict(&mut self) {
        self.divergence.conflict = None;
        tracing::info!(
            key = ?self.key(),
            node = %self.member.node(),
            "the log conflict is resolved; serving reads again"
        );
    }

    /// Sends a leader's periodic checkpoint when it is due, and requests a checksum restart if the leader's
    /// own checksum is unknown.
    pub(super) fn tick_checksums(&mut self, shared: &mut Shared) {
        let is_undecided = self.divergence.is_undecided();
        if !self.member.is_leader() || !(self.member.is_established_leader() || is_undecided) {
            return;
        }
        if self.member.checksum.current().is_none() && self.member.other_members().next().is_some() {
            self.request_checksum_restart(self.applied_index(), &mut shared.queues);
        }
        let ticks_left = &mut self.divergence.ticks_until_check;
        *ticks_left = ticks_left.saturating_sub(1);
        if *ticks_left == 0 {
            self.send_checksums(&shared.env, &mut shared.outbox);
        }
    }

    /// Sends this leader's checkpoint to all other members.
    fn send_checksums(&mut self, env: &Environment, outbox: &mut Outbox) {
        let (wants_reply, config) = (self.divergence.is_undecided(), &env.config);
        self.divergence.ticks_until_check =
            if wants_reply { config.heartbeat_ticks } else { config.election_ticks };
        // Unless a conflict is undecided, wait until more than one entry is applied. The first entry is
        // always the same no-op, and thousands of new groups may elect a leader at the same time.
        let is_useful = wants_reply || self.applied_index() > Index(1);
        let Some(checkpoint) = self.member.checksum.checkpoint(self.applied_index()).filter(|_| is_useful)
        else {
            return;
        };
        for node in self.member.other_members() {
            let message = ReplicaMessage::Checksum { term: self.term(), checkpoint, wants_reply };
            outbox.send(node, self.key(), message);
        }
    }

    /// Proposes an entry at which all replicas restart their checksums, because one of them does not know its
    /// checksum at `index`.
    fn request_checksum_restart(&mut self, index: Index, queues: &mut WorkQueues) {
        if !self.controls.is_checksum_restart_pending(index) {
            self.controls.enqueue(Control::RestartChecksum);
            self.member.mark_dirty(queues);
        }
    }

    /// Records the result of comparing the log of the follower with Raft id `member` with this leader's, up
    /// to `index`.
    pub(super) fn on_checksum_reply(
        &mut self,
        (from, term): (NodeId, Term),
        (member, index): (u64, Index),
        result: ChecksumComparison,
        shared: &mut Shared,
    ) {
        if !self.member.is_leader() || term != self.term() || member != self.member.raft_id_of(from) {
            return;
        }
        match result {
            ChecksumComparison::Match => {
                self.divergence.tally.record_match(member, index);
                self.resolve_conflicts(shared);
            }
            ChecksumComparison::Mismatch => self.record_mismatch(member, index, shared),
            ChecksumComparison::Unknown => self.request_checksum_restart(index, &mut shared.queues),
        }
    }

    fn record_mismatch(&mut self, member: u64, index: Index, shared: &mut Shared) {
        let is_member = self.member.members().contains(member);
        if is_member && self.divergence.tally.record_mismatch(member, index) {
            shared.env.counters.log_conflicts.increment();
            tracing::error!(
                key = ?self.key(),
                node = %self.member.node(),
                follower = node_of(member).map(|node| node.0),
                index = index.0,
                "the committed log of a follower differs from this leader's, probably because a disk was restored \
                 from a copy; a majority decides which log to keep, so start all nodes of the partition"
            );
            self.send_checksums(&shared.env, &mut shared.outbox);
            self.resolve_conflicts(shared);
        }
    }

    /// Stops the replicas that the tally shows to be in the minority, which may be this leader. Ends this
    /// leader's own conflict if a majority matches its log.
    fn resolve_conflicts(&mut self, shared: &mut Shared) {
        let Replica { member, divergence, .. } = self;
        let (tally, voters) = (&mut divergence.tally, member.members().voters());
        if tally.is_leader_outvoted(voters) {
            return self.stop_as_diverged(shared);
        }
        for outvoted in tally.take_outvoted(voters) {
            if let Some(node) = node_of(outvoted) {
                shared.outbox.send(node, member.key(), ReplicaMessage::Diverged { member: outvoted });
            }
        }
        let is_supported = |conflict: LogConflict| {
            member.is_established_leader()
                && tally.majority_matches_leader(voters, conflict.index.min(member.applied_index()))
        };
        if divergence.conflict.is_some_and(is_supported) {
            self.end_conflict();
        }
    }

    /// Handles the notification that the member with Raft id `diverged`, either this replica or the sender,
    /// is in the minority.
    pub(super) fn on_diverged(&mut self, from: NodeId, diverged: u64, shared: &mut Shared) {
        if diverged == self.member.raft_id() {
            // The message does not name its sender's generation, so it could be from a fenced leader.
            let is_from_leader = self.member.remote_leader() == Some(from)
                || self.divergence.conflict.is_some_and(|conflict| node_of(conflict.leader) == Some(from));
            if is_from_leader || self.member.fence.is_none() {
                self.stop_as_diverged(shared);
            }
        } else if node_of(diverged) == Some(from) {
            self.on_voter_diverged(diverged, shared);
        }
    }

    /// Notifies the other voters that this replica has diverged, if `received` is a pre-vote request. Such a
    /// request shows that the group has no leader, possibly because a suspended voter waits for a majority
    /// that can no longer form (see `suspension`).
    pub(super) fn announce_if_diverged(&self, received: &ReplicaMessage, outbox: &mut Outbox) {
        let is_pre_vote_request = matches!(received, ReplicaMessage::Raft(message)
            if message.get_msg_type() == MessageType::MsgRequestPreVote);
        if self.divergence.has_diverged && is_pre_vote_request {
            for node in self.member.other_voters() {
                outbox.send(node, self.key(), ReplicaMessage::Diverged { member: self.member.raft_id() });
            }
        }
    }

    fn stop_as_diverged(&mut self, shared: &mut Shared) {
        shared.env.counters.replicas_diverged.increment();
        self.divergence.has_diverged = true;
        let marked = mark_diverged(&*shared.env.disk, &self.dir);
        let remedy = match &marked {
            _ if self.key() == PartitionKey::META => {
                "this is the cluster metadata, so the node exits; move its data directory aside and start it with \
                 --join"
                    .to_owned()
            }
            Ok(()) => "the replica will be replaced; inspect the directory with `chronik-server dump`, then delete it"
                .to_owned(),
            Err(error) => format!("cannot mark the directory ({error}); fix the disk and restart the node"),
        };
        let reason = format!(
            "the committed log differs from that of the majority, and directory {} may hold acknowledged records \
             that no other replica has; {remedy}",
            self.dir
        );
        self.stop(reason, shared);
        // Request a replacement only if the directory is marked. Without the marker file, the replacement
        // would delete the directory.
        if marked.is_ok() {
            shared.outbox.corrupt_replicas.push(self.key());
            shared.queues.mark_dirty(self.key());
        }
    }
}
