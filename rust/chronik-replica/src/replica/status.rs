//! Publishes a replica's status on the node's board, and drives the reads that wait at the replica. The header of
//! [`crate::gate`] describes the protocol.

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::NodeId;
use smallvec::SmallVec;

use super::Replica;
use crate::config::VoterStatus;
use crate::gate::{Decision, GateWait, LeaderContact, ReplicaStatus, Ticket};
use crate::message::ReplicaMessage;
use crate::shared::{Environment, Outbox, Shared};

/// What a replica has last published, so that it locks the board only for a change.
#[derive(Default)]
pub(super) struct PublishedStatus {
    status: Option<ReplicaStatus>,
    other_members: SmallVec<[NodeId; 4]>,
}

impl Replica {
    /// Publishes the status if it has changed, and decides again on the reads that wait for statuses. The host
    /// calls this after every input.
    pub(crate) fn refresh_status(&mut self, shared: &mut Shared) {
        if self.publish_status(&shared.env) {
            self.decide_reads(Ticket::default(), shared);
        }
    }

    /// Publishes the status if it has changed, and returns whether it has.
    pub(super) fn publish_status(&mut self, env: &Environment) -> bool {
        let status = self.status(env);
        let (member, published) = (&self.member, &mut self.published);
        if status == published.status
            && (status.is_none() || member.other_members().eq(published.other_members.iter().copied()))
        {
            return false;
        }
        *published =
            PublishedStatus { status: status.clone(), other_members: member.other_members().collect() };
        env.board.publish(member.key(), status, &published.other_members);
        true
    }

    /// Returns `None` if reads must not rely on this replica without a ReadIndex round.
    fn status(&self, env: &Environment) -> Option<ReplicaStatus> {
        let member = &self.member;
        let voters = member.members().voters();
        let is_reliable = member.leader().is_some()
            && !member.has_left_group()
            && (member.voter_status(env) == VoterStatus::Voter || is_injected(Mutant::LearnerHasStatus))
            && !self.divergence.is_undecided()
            && !voters.iter().any(|voter| member.is_fenced(*voter));
        let has_commit = member.is_leader()
            && (member.has_committed_in_own_term() || is_injected(Mutant::OwnTermNotAwaited));
        let commit = has_commit.then(|| member.commit_index());
        is_reliable.then(|| ReplicaStatus {
            member: member.raft_id(),
            term: member.term(),
            leader: member.leader_id(),
            voters: SmallVec::from_slice(voters),
            commit,
            checkpoint: commit.and_then(|commit| member.checksum.checkpoint(commit)),
        })
    }

    /// Decides on the reads that wait for statuses and have a ticket above `after`.
    pub(crate) fn decide_reads(&mut self, mut after: Ticket, shared: &mut Shared) {
        while let Some(ticket) = self.read_index.next_ticket(after) {
            after = ticket;
            let Shared { env, outbox, queues } = &mut *shared;
            match env.board.decide(self.key(), ticket, &env.status_signal) {
                Decision::Pending => queues.request_statuses(),
                Decision::Doubtful => self.read_index.fall_back(ticket, &mut self.member, env, queues),
                Decision::Confirmed(confirmation) => {
                    if let Some((leader, checkpoint)) =
                        self.member.remote_leader().zip(confirmation.checkpoint)
                    {
                        // A mismatch fails the reads before they can pass.
                        self.on_checkpoint((leader, confirmation.term), checkpoint, false, env, outbox);
                    }
                    self.read_index.on_confirmed(ticket, confirmation, &self.member, env);
                }
            }
        }
    }

    /// Advances the timers of the reads that wait at this replica, which may be hibernating. Returns whether any
    /// still wait.
    pub(crate) fn tick_reads(&mut self, shared: &mut Shared) -> bool {
        if self.read_index.is_gate_idle() {
            return false;
        }
        let contact = self.leader_contact(&shared.env);
        self.read_index.tick_gate(contact, &mut self.member, &shared.env, &mut shared.queues);
        self.decide_reads(Ticket::default(), shared);
        // Statuses wake no replica. If the entries do not arrive by themselves, the leader may be hibernating or
        // serving other lagging followers first.
        if self.read_index.should_request_entries(&shared.env) && self.member.remote_leader().is_some() {
            self.member.wake_for_client(&shared.env, &mut shared.queues);
            self.wake_leader(self.member.remote_leader(), &shared.env, &mut shared.outbox);
        }
        !self.read_index.is_gate_idle()
    }

    /// Returns what the reads at this replica are waiting for, if there are any.
    pub(crate) fn gate_wait(&self, env: &Environment) -> GateWait {
        match self.leader_contact(env) {
            LeaderContact::NoLeader | LeaderContact::Silent => GateWait::Contact,
            LeaderContact::InContact if self.read_index.is_awaiting_apply() => GateWait::Entries,
            LeaderContact::InContact => GateWait::Response,
        }
    }

    /// Notifies the leader that this follower has failed a read, so that it stops redirecting consumers here.
    pub(crate) fn report_failed_read(&self, env: &Environment, outbox: &mut Outbox) {
        if let Some(leader) = self.member.remote_leader() {
            outbox.send(leader, self.key(), ReplicaMessage::ReadsFailed, env.level);
        }
    }

    fn leader_contact(&self, env: &Environment) -> LeaderContact {
        let member = &self.member;
        let Some(leader) = member.leader() else { return LeaderContact::NoLeader };
        let is_in_contact = if member.is_leader() {
            env.board.count_in_contact(member.other_voters(), env.now_ms)
                >= member.members().voters().len() / 2
        } else {
            env.board.count_in_contact(std::iter::once(leader), env.now_ms) == 1
        };
        if is_in_contact { LeaderContact::InContact } else { LeaderContact::Silent }
    }
}
