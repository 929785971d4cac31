//! This node's member of a Raft group: the Raft state machine, its log and the applied index.
//!
//! Only this module and its children access `RawNode`, through the guard in [`engine`].
//!
//! # Where chronik overrides raft-rs
//!
//! This list is complete, so check each item when raft-rs is upgraded. Dropping a message or a tick is always safe,
//! because Raft tolerates message loss and relies on no clock. The named modules explain why the other items are safe.
//!
//! **Timers** ([`election`], unless another module is named)
//! - The election timeout is derived from a seed, so that simulations are reproducible.
//! - A member that must not campaign counts its ticks itself, because Raft's tick would start a campaign.
//! - A member with a full or stalled disk campaigns late. Raft's priorities could block an election permanently.
//! - Voters campaign in a fixed order once the leader's node is down, to avoid a timeout and split votes.
//! - A member that has voted holds its timer, because syncs may outlast the timeout ([`election_grace`]).
//! - Hibernating replicas get no ticks; `Hibernate` restarts their timers, and the node timeout advances them
//!   (`hibernation`).
//! - A transfer's timeout restarts when the successor has caught up, so that a distant one can win ([`replication`]).
//! - A busy host thins or skips ticks, so that overload causes no elections (`awake`, `host/inputs`).
//!
//! **Role and identity** ([`election`])
//! - `become_follower` is called for a member that is removed or suspended, gets a vote floor, or has lost its leader.
//! - A member withdraws its pre-vote for a better rival, because crossing pre-votes split the vote.
//! - Campaigns pause while the node may have missed an unclean election.
//! - A running metadata replica changes its id when the group admits its new disk.
//! - An unclean election commits one entry without a majority ([`reset`]).
//!
//! **Inputs dropped**
//! - Vote requests and `TimeoutNow` at a member that may have lost data, and those below its vote floor ([`election`]).
//! - Vote requests of former members, and all messages of fenced ones, which would depose the leader ([`reset`]).
//! - Appends and transfers for which the disk has no space, and all inputs while a `Ready` is stalled (`messages`).
//! - Messages that contradict the committed log, on which Raft would panic ([`conflicts`]).
//!
//! **Inputs edited**
//! - A heartbeat loses a commit index that rests on lost acknowledgements ([`election`]).
//! - An append loses its committed entries, because Raft would drop its new ones too ([`flow_control`]).
//! - A snapshot waits for its compacted files, and gains the member that joined after it was taken (`messages`).
//! - A learner's response loses its read context, because it must confirm no read (`learners`).
//!
//! **Outputs dropped or edited**
//! - Responses that repeat an earlier one are omitted: to commit updates ([`commit_updates`]), and to probes during a
//!   long sync ([`replication`]).
//! - Heartbeats leave without a `Ready`, so that a slow sync deposes no leader ([`replication`]).
//! - Appends are split and merged to fit the transport, and a position that `batch_append` has left wrong is
//!   corrected ([`replication`]).
//! - A learner's responses are marked, and its other messages are dropped ([`election`]).
//! - Appends to throttled followers are shortened or delayed ([`pacing`]).
//! - A large snapshot becomes an offer, because Raft sends it as one message ([`outgoing_snapshots`]).
//! - `priority` carries the disk space, for which Raft's messages have no field ([`space_reports`]).
//!
//! **Messages made here**
//! - An append rejection reports lost entries, which Raft considers impossible ([`replication`]).
//! - An empty append replaces a repeated window ([`flow_control`]) or an unnecessary snapshot (`incoming_snapshot`).
//!
//! **`Progress` written**
//! - A temporary `Snapshot` state suppresses the append after a heartbeat response, and the response to the empty append
//!   ends a probe ([`flow_control`]).
//! - The window and the message size depend on the follower, to bound the memory for catching up ([`replication`]).
//! - A learner's `next_idx` advances without `matched` and `recent_active`, so that no quorum counts it (`learners`).
//! - `matched` is lowered and a probe is restarted for a follower that has lost entries (`learners`).
//! - A throttled follower is paused as if a probe were outstanding ([`pacing`]).
//!
//! **Replaced**
//! - Membership changes are ordinary entries in the stored format, so `members` has the guards instead of Raft.
//! - Followers use statuses and their own ReadIndex messages, because Raft drops its own silently (`gate`).
//! - The storage returns fewer entries than requested, so that no read blocks the shard (`storage`).

mod commit_updates;
mod conflicts;
mod election;
mod election_grace;
mod engine;
mod flow_control;
mod outgoing_snapshots;
mod pacing;
mod replication;
mod reset;
mod space_reports;

use chronik_log::{ColdBytes, Index, PartitionLog, Term};
use chronik_wire::types::{NodeId, PartitionKey};
use raft::eraftpb::{Entry, Message, MessageType};
use raft::{RawNode, Ready, StateRole};

use super::disk_budget::DiskBudget;
use crate::checksum::LogChecksum;
use crate::config::VoterStatus;
use crate::error::ReplicaError;
use crate::fence::Fence;
use crate::ids::{MemberId, member_of, node_of};
use crate::limits;
use crate::members::{MemberChange, Members};
use crate::shared::{Environment, WorkQueues};
use crate::storage::LogStorage;

pub(super) use election::MessageAdmission;

/// One Raft member on this node.
pub(crate) struct RaftMember {
    key: PartitionKey,
    node: NodeId,
    raw: engine::Engine,
    opened_in_term: Term,
    /// Why the replica stopped. Once this is set, `raw` must get no more input.
    stop_reason: Option<String>,
    applied: Index,
    applied_term: Term,
    /// Changes whenever the members do.
    members_version: u32,
    member_status: election::MemberStatus,
    elections: election::ElectionState,
    grace: election_grace::ElectionGrace,
    commit_updates: commit_updates::CommitUpdateFilter,
    snapshots_sent: Vec<outgoing_snapshots::OutgoingSnapshot>,
    throttled: Vec<pacing::ThrottledFollower>,
    space_reports: space_reports::SpaceReports,
    /// The checksum of the applied entries.
    pub(super) checksum: LogChecksum,
    /// Decides which writes this replica may make when the disk is nearly full.
    pub(super) disk_budget: DiskBudget,
    /// The time until which the group counts as used by clients.
    in_use_until_ms: u64,
    /// The latest unclean election of the group.
    pub(super) fence: Option<Fence>,
}

/// The initial state of a [`RaftMember`], apart from its log.
pub(super) struct MemberSpec {
    pub(super) key: PartitionKey,
    pub(super) node: NodeId,
    /// The Raft id that this replica gets if the group admits its disk as the replacement for a lost one; see
    /// [`ReplicaSpec::successor`](crate::ReplicaSpec).
    pub(super) successor: Option<u64>,
    /// Overrides the node's voter status for this replica.
    pub(super) voter_status: Option<VoterStatus>,
    pub(super) applied: Index,
    pub(super) applied_term: Term,
    pub(super) checksum: LogChecksum,
    /// Whether the partition has a state machine, as the metadata and coordinator partitions do.
    pub(super) has_state_machine: bool,
}

impl RaftMember {
    pub(super) fn new(spec: MemberSpec, raw: RawNode<LogStorage>, env: &Environment) -> RaftMember {
        let mut member = RaftMember {
            key: spec.key,
            node: spec.node,
            grace: election_grace::ElectionGrace::none_since(Term(raw.raft.term)),
            opened_in_term: Term(raw.raft.term),
            raw: engine::Engine::new(raw),
            stop_reason: None,
            applied: spec.applied,
            applied_term: spec.applied_term,
            members_version: 0,
            member_status: election::MemberStatus::new(spec.successor, spec.voter_status),
            elections: election::ElectionState::default(),
            commit_updates: commit_updates::CommitUpdateFilter::default(),
            snapshots_sent: Vec::new(),
            throttled: Vec::new(),
            space_reports: space_reports::SpaceReports::default(),
            checksum: spec.checksum,
            disk_budget: DiskBudget::new(spec.key, spec.has_state_machine),
            in_use_until_ms: 0,
            fence: None,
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

    /// Returns why the replica stopped, or `None` while it is running.
    pub(super) fn stop_reason(&self) -> Option<&str> {
        self.stop_reason.as_deref()
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stop_reason.is_some()
    }

    /// Marks the member as stopped and poisons its log, so that all further writes fail.
    pub(super) fn stop(&mut self, reason: String) {
        self.stop_reason = Some(reason);
        self.raw.stalled = None;
        self.abandon_snapshot_transfers();
        self.log_mut().poison();
    }

    /// Returns the current Raft term. Clients see the leader epoch instead.
    pub(super) fn term(&self) -> Term {
        Term(self.raw.raft.term)
    }

    /// Returns the current term and the Raft id that has this member's vote in it. They may not be durable yet.
    pub(super) fn term_and_vote(&self) -> (Term, u64) {
        (self.term(), self.raw.raft.vote)
    }

    /// Whether Raft considers this member the leader. It may have been deposed without noticing; only a
    /// ReadIndex round rules that out.
    pub(super) fn is_leader(&self) -> bool {
        self.stop_reason.is_none() && self.raw.raft.state == StateRole::Leader
    }

    /// Returns the leader that Raft knows of, or `None` if there is none or the replica has stopped.
    pub(super) fn leader(&self) -> Option<NodeId> {
        if self.stop_reason.is_some() { None } else { node_of(self.raw.raft.leader_id) }
    }

    /// Returns the leader's Raft id, or `INVALID_ID` if no leader is known.
    pub(super) fn leader_id(&self) -> u64 {
        self.raw.raft.leader_id
    }

    /// Returns the leader, unless it is this member.
    pub(super) fn remote_leader(&self) -> Option<NodeId> {
        self.leader().filter(|leader| *leader != self.node)
    }

    /// Whether this member is an *established* leader: one that has applied an entry of its own term, and
    /// therefore everything that earlier leaders committed. It may still have been deposed without noticing.
    pub(super) fn is_established_leader(&self) -> bool {
        self.is_leader() && self.applied_term == self.term()
    }

    /// Returns the index of the last applied entry.
    pub(super) fn applied_index(&self) -> Index {
        self.applied
    }

    /// Returns the term of the last applied entry.
    pub(super) fn applied_term(&self) -> Term {
        self.applied_term
    }

    pub(super) fn set_applied(&mut self, index: Index, term: Term) {
        assert!(index >= self.applied, "applied index {} must not decrease to {index}", self.applied);
        assert!(term >= self.applied_term, "entry {index} has a lower term than its predecessor");
        (self.applied, self.applied_term) = (index, term);
    }

    pub(super) fn log(&self) -> &PartitionLog {
        &self.raw.store().log
    }

    pub(crate) fn log_mut(&mut self) -> &mut PartitionLog {
        &mut self.raw.mut_store().log
    }

    /// Returns the adapter through which Raft reads the log.
    pub(super) fn storage(&self) -> &LogStorage {
        self.raw.store()
    }

    /// Returns the index of the last entry, including entries that are not written yet.
    pub(super) fn last_index(&self) -> Index {
        Index(self.raw.raft.raft_log.last_index())
    }

    /// Returns the size of the entries that Raft has accepted but not yet handed to the log.
    pub(super) fn unwritten_bytes(&self) -> usize {
        self.raw.raft.raft_log.unstable.entries_size
    }

    /// Returns the commit index.
    pub(super) fn commit_index(&self) -> Index {
        Index(self.raw.raft.raft_log.committed)
    }

    /// Returns the index of the last entry that is durable on this replica.
    pub(super) fn persisted_index(&self) -> Index {
        Index(self.raw.raft.raft_log.persisted)
    }

    /// Returns the members of the group according to the applied entries.
    pub(super) fn members(&self) -> &Members {
        &self.raw.store().members
    }

    pub(super) fn members_version(&self) -> u32 {
        self.members_version
    }

    /// Replaces the members with those of an installed snapshot.
    pub(super) fn set_members(&mut self, members: Members) {
        self.members_version = self.members_version.wrapping_add(1);
        self.raw.mut_store().members = members;
    }

    /// Applies a change to the stored members, but not to Raft's configuration. Returns false if the change
    /// has no effect.
    pub(super) fn change_stored_members(&mut self, change: MemberChange) -> bool {
        self.members_version = self.members_version.wrapping_add(1);
        self.raw.mut_store().members.try_apply_change(change)
    }

    /// Applies a membership change to Raft's configuration.
    pub(super) fn apply_conf_change(&mut self, change: MemberChange) -> Result<(), String> {
        self.raw
            .raft
            .apply_conf_change(&change.to_conf_change())
            .map(|_| ())
            .map_err(|error| error.to_string())
    }

    /// Returns this member's Raft id.
    pub(super) fn raft_id(&self) -> u64 {
        self.raw.raft.id
    }

    /// Returns this member's node and generation, which its Raft id encodes.
    pub(super) fn member_id(&self) -> MemberId {
        member_of(self.raw.raft.id).unwrap_or(MemberId::initial(self.node))
    }

    /// Returns the nodes of the other members, both voters and non-voters.
    pub(super) fn other_members(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.members().ids().filter_map(node_of).filter(|node| *node != self.node)
    }

    /// Returns the nodes of the other voters.
    pub(super) fn other_voters(&self) -> impl Iterator<Item = NodeId> + '_ {
        let voters = self.members().voters().iter();
        voters.filter_map(|id| node_of(*id)).filter(|node| *node != self.node)
    }

    pub(super) fn is_voter(&self, node: NodeId) -> bool {
        self.members().is_voter(self.raft_id_of(node))
    }

    /// Returns the Raft id of the member on `node`, or `INVALID_ID` if there is none.
    pub(super) fn raft_id_of(&self, node: NodeId) -> u64 {
        let mut ids = self.members().ids();
        ids.find(|id| node_of(*id) == Some(node)).unwrap_or(raft::INVALID_ID)
    }

    /// Schedules this replica for the host's next turn.
    pub(super) fn mark_dirty(&self, queues: &mut WorkQueues) {
        queues.mark_dirty(self.key);
    }

    /// Records that a client uses the group, which gives it priority in ticks, syncs and failovers.
    pub(super) fn mark_in_use(&mut self, env: &Environment) {
        self.in_use_until_ms = env.now_ms + limits::IN_USE_TIMEOUTS * env.config.election_timeout_ms();
    }

    pub(super) fn is_in_use(&self, env: &Environment) -> bool {
        env.now_ms < self.in_use_until_ms
    }

    /// Whether Raft has anything to write, send or apply.
    pub(super) fn has_ready(&self) -> bool {
        self.raw.has_ready()
    }

    pub(super) fn take_ready(&mut self) -> Ready {
        self.raw.ready()
    }

    /// Keeps a `Ready` that cannot be written yet, usually because the disk is full. Raft is paused until its retry.
    pub(super) fn stall(&mut self, ready: Ready) {
        self.raw.stalled = Some(Box::new(ready));
    }

    /// Takes the stalled `Ready` in order to retry it.
    pub(super) fn take_stalled(&mut self) -> Option<Ready> {
        self.raw.stalled.take().map(|ready| *ready)
    }

    /// Whether Raft may be changed: the member is running, and no `Ready` is stalled.
    pub(super) fn accepts_input(&self) -> bool {
        !self.is_stopped() && self.raw.stalled.is_none()
    }

    /// Notifies Raft that a `Ready` is written, though possibly not synced.
    pub(super) fn on_written(&mut self, ready: Ready) {
        self.raw.advance_append_async(ready);
    }

    /// Notifies Raft that every `Ready` up to `number` is durable. While one is stalled, its own notification will
    /// cover these.
    pub(super) fn on_persisted(&mut self, number: u64) {
        if self.accepts_input() {
            self.raw.on_persist_ready(number);
        }
    }

    /// Notifies Raft that the entries up to `index` are applied.
    pub(super) fn advance_apply(&mut self, index: Index) {
        self.raw.advance_apply_to(index.0);
    }

    /// Proposes entries to Raft. This member must be the leader, with no leadership transfer in progress.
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

    /// Starts Raft's confirmation that this member is still the leader. The result arrives as a read state in
    /// a later `Ready`.
    pub(super) fn request_read_index(&mut self, context: Vec<u8>) {
        self.raw.read_index(context);
    }

    /// Whether an entry of the current term is committed.
    pub(super) fn has_committed_in_own_term(&self) -> bool {
        self.raw.raft.commit_to_current_term()
    }

    /// Returns the bytes that must be read from the disk before lagging followers can be sent their entries.
    pub(crate) fn take_cold_read(&self) -> Option<ColdBytes> {
        if self.stop_reason.is_some() { None } else { self.raw.store().take_cold_read() }
    }

    /// Resumes sending the entries that had to be read from the disk first (see `take_cold_read`).
    pub(crate) fn on_cold_read_done(&mut self, queues: &mut WorkQueues) {
        let contexts = self.raw.store().on_cold_read_done();
        // A send that is dropped here is repeated after the follower's next heartbeat response.
        if self.accepts_input() {
            contexts.into_iter().for_each(|context| self.raw.on_entries_fetched(context));
            self.mark_dirty(queues);
        }
    }

    /// Frees buffers before hibernation, because a node may host many hibernating groups.
    pub(super) fn free_buffers(&mut self) {
        self.checksum.free_buffers();
        self.raw.raft.maybe_free_inflight_buffers();
        self.raw.raft.raft_log.unstable.entries.shrink_to_fit();
    }

    /// Checks that this member is a running leader.
    ///
    /// # Errors
    /// Returns an error if the replica has stopped or is not the leader.
    pub(super) fn require_leader(&self) -> Result<(), ReplicaError> {
        let key = self.key();
        match self.stop_reason() {
            Some(reason) => Err(ReplicaError::Stopped { key, reason: reason.to_owned() }),
            None if self.is_leader() => Ok(()),
            None => Err(ReplicaError::NotLeader { key, leader: self.leader() }),
        }
    }
}
