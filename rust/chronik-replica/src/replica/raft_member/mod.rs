//! This node's member of the group: raft, the log it writes to, and how far the log is applied.
//!
//! Nobody else touches `RawNode`. [`election`] says whose votes and messages count and when this member campaigns,
//! [`replication`] what a leader sends and believes of its followers, [`flow_control`] how much of it at a time, and
//! [`space_reports`] how members tell each other about a full disk.

mod conflicts;
mod election;
mod flow_control;
mod outgoing_snapshots;
mod replication;
mod space_reports;

use chronik_log::{ColdBytes, Index, PartitionLog, Term};
use chronik_wire::types::{NodeId, PartitionKey};
use raft::eraftpb::{Entry, Message, MessageType};
use raft::{RawNode, Ready, StateRole};

use super::disk_budget::DiskBudget;
use super::hibernation_state::HibernationState;
use crate::checksum::LogChecksum;
use crate::config::VoterStatus;
use crate::error::ReplicaError;
use crate::ids::{MemberId, member_of, node_of};
use crate::members::{MemberChange, Members};
use crate::shared::{Environment, WorkQueues};
use crate::storage::LogStorage;

pub(super) use election::MessageAdmission;

/// One raft member on this node.
pub(crate) struct RaftMember {
    key: PartitionKey,
    node: NodeId,
    raw: RawNode<LogStorage>,
    /// Why the replica stopped, if it did. Then `raw` must not be touched any more.
    stop_reason: Option<String>,
    applied: Index,
    applied_term: Term,
    member_status: election::MemberStatus,
    elections: election::ElectionState,
    snapshots_sent: Vec<outgoing_snapshots::OutgoingSnapshot>,
    space_reports: space_reports::SpaceReports,
    /// The checksum of the applied entries.
    pub(super) checksum: LogChecksum,
    /// What the disk lets it write.
    pub(super) disk_budget: DiskBudget,
    /// Whether it gets ticks.
    pub(super) hibernation: HibernationState,
}

/// What a member is made of beside its log.
pub(super) struct MemberSpec {
    pub(super) key: PartitionKey,
    pub(super) node: NodeId,
    /// The member that the group may make of this disk; see [`ReplicaSpec::successor`](crate::ReplicaSpec).
    pub(super) successor: Option<u64>,
    /// What this replica's promises are worth, if it is not what those of the node are.
    pub(super) voter_status: Option<VoterStatus>,
    pub(super) applied: Index,
    pub(super) applied_term: Term,
    pub(super) checksum: LogChecksum,
    /// Whether the group belongs to the cluster itself.
    pub(super) has_state_machine: bool,
}

impl RaftMember {
    pub(super) fn new(spec: MemberSpec, raw: RawNode<LogStorage>, env: &Environment) -> RaftMember {
        let mut member = RaftMember {
            key: spec.key,
            node: spec.node,
            raw,
            stop_reason: None,
            applied: spec.applied,
            applied_term: spec.applied_term,
            member_status: election::MemberStatus::new(spec.successor, spec.voter_status),
            elections: election::ElectionState::default(),
            snapshots_sent: Vec::new(),
            space_reports: space_reports::SpaceReports::default(),
            checksum: spec.checksum,
            disk_budget: DiskBudget::new(spec.key, spec.has_state_machine),
            hibernation: HibernationState::default(),
        };
        member.set_suspended(env.is_suspended);
        member.override_election_timeout(env);
        member
    }

    pub(super) fn key(&self) -> PartitionKey {
        self.key
    }

    pub(super) fn node(&self) -> NodeId {
        self.node
    }

    /// Why the replica stopped, if it did.
    pub(super) fn stop_reason(&self) -> Option<&str> {
        self.stop_reason.as_deref()
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stop_reason.is_some()
    }

    /// From now on raft is not touched, and the log takes nothing.
    pub(super) fn stop(&mut self, reason: String) {
        self.stop_reason = Some(reason);
        self.forget_snapshots();
        self.log_mut().poison();
    }

    /// The raw raft term. Clients never see it; they see the leader epoch.
    pub(super) fn term(&self) -> Term {
        Term(self.raw.raft.term)
    }

    /// Whether raft says that this member leads. Only a barrier proves that it still does.
    pub(super) fn is_leader(&self) -> bool {
        self.stop_reason.is_none() && self.raw.raft.state == StateRole::Leader
    }

    /// The leader as raft knows it here.
    pub(super) fn leader(&self) -> Option<NodeId> {
        if self.stop_reason.is_some() { None } else { node_of(self.raw.raft.leader_id) }
    }

    /// The Raft id of that leader.
    pub(super) fn leader_id(&self) -> u64 {
        self.raw.raft.leader_id
    }

    /// The leader, unless it is this member.
    pub(super) fn other_leader(&self) -> Option<NodeId> {
        self.leader().filter(|leader| *leader != self.node)
    }

    /// Whether this leader applied an entry of its own term: it knows everything its predecessors committed.
    pub(super) fn is_confirmed(&self) -> bool {
        self.is_leader() && self.applied_term == self.term()
    }

    /// The last entry applied.
    pub(super) fn applied(&self) -> Index {
        self.applied
    }

    /// Its term.
    pub(super) fn applied_term(&self) -> Term {
        self.applied_term
    }

    /// The entry is applied.
    pub(super) fn set_applied(&mut self, index: Index, term: Term) {
        (self.applied, self.applied_term) = (index, term);
    }

    pub(super) fn log(&self) -> &PartitionLog {
        &self.raw.store().log
    }

    pub(crate) fn log_mut(&mut self) -> &mut PartitionLog {
        &mut self.raw.mut_store().log
    }

    /// The log as raft reads it.
    pub(super) fn storage(&self) -> &LogStorage {
        self.raw.store()
    }

    /// The last entry, written or not.
    pub(super) fn last_index(&self) -> Index {
        Index(self.raw.raft.raft_log.last_index())
    }

    /// The last entry known to be committed.
    pub(super) fn committed(&self) -> Index {
        Index(self.raw.raft.raft_log.committed)
    }

    /// The last entry that is durable here.
    pub(super) fn persisted(&self) -> Index {
        Index(self.raw.raft.raft_log.persisted)
    }

    /// The members of the group as applied here.
    pub(super) fn members(&self) -> &Members {
        &self.raw.store().members
    }

    /// A snapshot says who they are.
    pub(super) fn set_members(&mut self, members: Members) {
        self.raw.mut_store().members = members;
    }

    /// Carries out a change of members; `in_raft` is false for a planted bug. False if there is nothing to change.
    pub(super) fn change_members(&mut self, change: MemberChange) -> bool {
        self.raw.mut_store().members.apply(change)
    }

    /// Tells raft of the change.
    pub(super) fn apply_conf_change(&mut self, change: MemberChange) -> Result<(), String> {
        self.raw.raft.apply_conf_change(&change.to_raft()).map(|_| ()).map_err(|error| error.to_string())
    }

    /// This member as raft names it.
    pub(super) fn id(&self) -> u64 {
        self.raw.raft.id
    }

    /// The same in parts.
    pub(super) fn member_id(&self) -> MemberId {
        member_of(self.raw.raft.id).unwrap_or(MemberId::initial(self.node))
    }

    /// The other members of the group, with and without a vote.
    pub(super) fn others(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.members().ids().filter_map(node_of).filter(|node| *node != self.node)
    }

    /// The other voters of the group.
    pub(super) fn other_voters(&self) -> impl Iterator<Item = NodeId> + '_ {
        let voters = self.members().voters().iter();
        voters.filter_map(|id| node_of(*id)).filter(|node| *node != self.node)
    }

    pub(super) fn is_voter(&self, node: NodeId) -> bool {
        self.members().is_voter(self.id_of(node))
    }

    /// The member of the group on a node, as raft names it; raft's "nobody" if there is none.
    pub(super) fn id_of(&self, node: NodeId) -> u64 {
        let mut ids = self.members().ids();
        ids.find(|id| node_of(*id) == Some(node)).unwrap_or(raft::INVALID_ID)
    }

    /// The group gets a place in the next turn.
    pub(super) fn mark_dirty(&self, queues: &mut WorkQueues) {
        queues.mark_dirty(self.key);
    }

    /// A client wants something of the group: it stays awake for its full quiet time.
    pub(super) fn wake_for_client(&mut self, env: &Environment, queues: &mut WorkQueues) {
        self.hibernation.mark_in_use();
        self.wake_up(env, queues);
    }

    /// There is something to do for the group: its quiet time begins anew.
    pub(super) fn wake_up(&mut self, env: &Environment, queues: &mut WorkQueues) {
        self.hibernation.reset_quiet_ticks();
        self.resume_ticks(env, queues);
    }

    /// A message came: ticks again. Heartbeats and their answers are messages too, so this does not count against
    /// the quiet time of a group that is awake.
    pub(super) fn resume_ticks(&mut self, env: &Environment, queues: &mut WorkQueues) {
        if self.stop_reason.is_none() {
            queues.awake.insert(self.key);
        }
        if self.hibernation.wake() {
            env.counters.group_wakes.increment();
        }
    }

    /// Whether raft has something to be written, sent or applied.
    pub(super) fn has_ready(&self) -> bool {
        self.raw.has_ready()
    }

    pub(super) fn ready(&mut self) -> Ready {
        self.raw.ready()
    }

    /// A ready is written.
    pub(super) fn on_written(&mut self, ready: Ready) {
        self.raw.advance_append_async(ready);
    }

    /// Everything up to ready `number` is durable.
    pub(super) fn on_persisted(&mut self, number: u64) {
        self.raw.on_persist_ready(number);
    }

    /// Raft may forget what is applied.
    pub(super) fn advance_apply(&mut self, index: Index) {
        self.raw.advance_apply_to(index.0);
    }

    /// Hands entries to raft, which this member leads without a transfer under way.
    pub(super) fn propose(&mut self, entries: Vec<Entry>) {
        let (first, count) = (self.last_index().0 + 1, entries.len() as u64);
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgPropose);
        message.from = self.raw.raft.id;
        message.set_entries(entries.into());
        self.raw.raft.step(message).expect("Raft accepts proposals on a leader with no transfer in progress");
        assert_eq!(
            self.last_index().0,
            first + count - 1,
            "Raft assigned unexpected indexes to the proposals"
        );
    }

    /// Has raft prove that this member leads; the answer comes with a ready.
    pub(super) fn read_index(&mut self, context: Vec<u8>) {
        self.raw.read_index(context);
    }

    /// Whether an entry of the present term is committed.
    pub(super) fn has_committed_in_own_term(&self) -> bool {
        self.raw.raft.commit_to_current_term()
    }

    /// What has to be read from the disk for members that lag.
    pub(crate) fn take_cold_read(&self) -> Option<ColdBytes> {
        if self.stop_reason.is_some() { None } else { self.raw.store().take_cold_read() }
    }

    /// It is in memory: raft sends what it had to leave.
    pub(crate) fn on_cold_read(&mut self, queues: &mut WorkQueues) {
        if self.stop_reason.is_none() {
            let contexts = self.raw.store().on_cold_read();
            contexts.into_iter().for_each(|context| self.raw.on_entries_fetched(context));
            self.mark_dirty(queues);
        }
    }

    /// Sleeping groups are many and each keeps nothing it does not need.
    pub(super) fn free_buffers(&mut self) {
        self.log_mut().clear_tail();
        self.checksum.free_buffers();
        self.raw.raft.maybe_free_inflight_buffers();
        self.raw.raft.raft_log.unstable.entries.shrink_to_fit();
    }

    /// # Errors
    /// The replica has stopped, or does not lead.
    pub(super) fn require_leader(&self) -> Result<(), ReplicaError> {
        let key = self.key();
        match self.stop_reason() {
            Some(reason) => Err(ReplicaError::Stopped { key, reason: reason.to_owned() }),
            None if self.is_leader() => Ok(()),
            None => Err(ReplicaError::NotLeader { key, leader: self.leader() }),
        }
    }
}
