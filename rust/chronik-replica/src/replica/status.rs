//! Publishes a replica's status on the node's board, and drives the reads that wait at the replica. The header of
//! [`crate::gate`] describes the protocol.

use chronik_log::{Index, Term};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::NodeId;
use smallvec::SmallVec;

use super::Replica;
use crate::config::VoterStatus;
use crate::gate::{Decision, GateWait, LeaderContact, ReadIndex, ReplicaStatus, Ticket};
use crate::message::ReplicaMessage;
use crate::shared::{Environment, Outbox, Shared};

/// Everything that a replica's status depends on. The host compares this after every input, which is much cheaper than
/// building the status.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct StatusInputs {
    member: u64,
    term: Term,
    leader: u64,
    members_version: u32,
    fenced_below_generation: Option<u32>,
    /// The read index and the applied index of a leader.
    progress: Option<(ReadIndex, Index)>,
}

impl Replica {
    /// Publishes the status if it has changed, and decides again on the reads that wait for statuses. The host
    /// calls this after every input.
    pub(crate) fn refresh_status(&mut self, shared: &mut Shared) {
        if self.publish_status(&shared.env) {
            self.decide_reads(Ticket::default(), shared);
        }
    }

    /// Publishes the status if it may have changed, and returns whether it did.
    pub(super) fn publish_status(&mut self, env: &Environment) -> bool {
        let inputs = self.status_inputs(env);
        if inputs == self.published {
            return false;
        }
        self.published = inputs;
        let members: SmallVec<NodeId, 4> = self.member.other_members().collect();
        env.board.publish(self.key(), inputs.and_then(|inputs| self.status(inputs)), &members);
        true
    }

    /// Returns `None` if reads must not rely on this replica without a ReadIndex round.
    fn status_inputs(&self, env: &Environment) -> Option<StatusInputs> {
        let member = &self.member;
        let is_reliable = member.leader().is_some()
            && !member.has_left_group()
            && (member.voter_status(env) == VoterStatus::Voter || is_injected(Mutant::LearnerHasStatus))
            && !self.divergence.is_undecided();
        is_reliable.then(|| StatusInputs {
            member: member.raft_id(),
            term: member.term(),
            leader: member.leader_id(),
            members_version: member.members_version(),
            fenced_below_generation: member.fence.map(|fence| fence.first_generation),
            progress: member
                .is_leader()
                .then(|| (self.read_index.at_commit(member.commit_index(), member), member.applied_index())),
        })
    }

    /// Returns `None` while the voters include one that an unclean election has removed.
    fn status(&self, inputs: StatusInputs) -> Option<ReplicaStatus> {
        let (member, voters) = (&self.member, self.member.members().voters());
        let has_commit = || member.has_committed_in_own_term() || is_injected(Mutant::OwnTermNotAwaited);
        let read_index = inputs.progress.map(|(index, _)| index).filter(|_| has_commit());
        (!voters.iter().any(|voter| member.is_fenced(*voter))).then(|| ReplicaStatus {
            member: inputs.member,
            term: inputs.term,
            leader: inputs.leader,
            voters: SmallVec::from(voters),
            read_index,
            checkpoint: read_index.and_then(|index| member.checksum.checkpoint(index.committed)),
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
        // A stalled disk applies no entries, so its readers leave as early as those of a replica that is cut off.
        let is_outpaced = |leader| shared.env.disk_stalls.is_outpaced_by(leader);
        let contact = if self.member.remote_leader().is_some_and(is_outpaced) {
            LeaderContact::Silent
        } else {
            self.leader_contact(&shared.env)
        };
        self.read_index.tick_gate(contact, &mut self.member, &shared.env, &mut shared.queues);
        self.decide_reads(Ticket::default(), shared);
        // If the entries do not arrive, the leader may be serving other lagging followers first. A ReadIndex request
        // gives this one priority; its response is ignored.
        let Shared { env, outbox, queues } = shared;
        if self.read_index.should_request_entries(env)
            && let Some(leader) = self.member.remote_leader()
        {
            self.member.mark_in_use(env);
            self.member.mark_dirty(queues);
            outbox.send(
                leader,
                self.key(),
                ReplicaMessage::ReadIndexRequest { request_id: env.ids.next(), wait_ms: 0 },
            );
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
    pub(crate) fn report_failed_read(&self, outbox: &mut Outbox) {
        if let Some(leader) = self.member.remote_leader() {
            outbox.send(leader, self.key(), ReplicaMessage::ReadsFailed);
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
