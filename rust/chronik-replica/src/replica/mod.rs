//! One replica of a partition: a Raft member and the state that results from its applied entries.
//!
//! [`Replica`] combines components that each own their state:
//!
//! - [`raft_member`]: the Raft state machine, its log, and the rules for votes and elections.
//! - [`persist`]: writes each `Ready`, and holds back votes and acknowledgements until it is synced.
//! - [`appends`]: record batches from the append request to its result.
//! - [`read_index`] and [`status`]: the read gate, the ReadIndex exchange and the published status.
//! - [`leader`] and [`learners`]: a leader's view of its followers, including the ISR.
//! - [`transfer`]: the choice of a successor, and the attempts to make it the leader.
//! - [`members`] and [`reassignment`]: membership changes.
//! - [`throttling`]: which lagging followers the replication throttles apply to.
//! - [`maintenance`] and [`controls`]: the control entries for retention, compaction and producer expiry.
//! - [`compact`], [`segments`] and [`snapshots`]: background jobs on the log's files.
//! - [`incoming_snapshot`] and [`prefix_transfer`]: the transfer of snapshots and compacted files.
//! - [`disk_budget`] and [`disk_handover`]: which writes a nearly full disk still accepts, and which replica
//!   leads then.
//! - [`hibernation`]: stops the ticks of replicas that agree with their leader.
//! - [`divergence`]: compares the committed logs of the replicas.
//! - [`rebuild`]: restarts a group from one replica after an unclean election.
//! - [`suspension`]: withholds the vote of a replica whose disk was rolled back.
//!
//! Each event that affects several components has one module that defines the order of its steps: [`turn`]
//! for turns and ticks, [`role`] for a change of role, leader or term, [`messages`] for incoming messages,
//! [`apply`] for committed entries, and [`open`] and [`stop`] for startup and shutdown. [`read`] serves
//! queries, and [`invariants`] states what holds between the components.
//!
//! This code uses no sockets, threads or clocks. The current time comes from the [`Environment`].

mod appends;
mod apply;
mod compact;
mod controls;
mod disk_budget;
mod disk_handover;
mod divergence;
mod hibernation;
mod incoming_snapshot;
mod invariants;
mod leader;
mod learners;
mod maintenance;
mod members;
mod messages;
mod open;
mod persist;
mod prefix_transfer;
mod producer_expiry;
mod raft_member;
mod read;
mod read_index;
mod reassignment;
mod rebuild;
mod role;
mod segments;
mod snapshots;
mod status;
mod stop;
mod suspension;
mod throttling;
mod tombstones;
mod transactions;
mod transfer;
mod turn;

use std::cmp::Reverse;
use std::sync::Arc;

use chronik_log::{Index, LogConfig, PartitionLog, Term};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::{LeaderEpoch, NodeId, Offset, PartitionKey};
use tokio::sync::oneshot;

use crate::config::{TopicSettings, VoterStatus};
use crate::fence::Rebuild;
use crate::gate::{GateDeadline, GateError, GatePass, LogPosition, Ticket};
use crate::ids::{MemberId, epoch_of};
use crate::members::Membership;
use crate::memory::Charge;
use crate::producers::VerificationGuard;
use crate::shared::{Environment, Shared, WorkQueues};
use crate::snapshot::ReplicatedState;
use raft_member::RaftMember;

pub use appends::{
    Acks, AppendCondition, AppendReceiver, AppendRequest, Appended, BatchOrder, BatchState, BatchStatus,
};
pub use leader::FollowerProgress;
pub use maintenance::Cleanup;
pub use read::{EpochEnd, ReadView, Role, TimestampedOffset};
pub use rebuild::VotingState;
pub use transactions::{AbortedTransaction, EndMarker, ProducerState};

/// One replica of a partition, and a member of its Raft group.
pub struct Replica {
    member: RaftMember,
    state: ReplicatedState,
    producer_memory: Charge,
    high_watermark: Offset,
    settings: TopicSettings,
    dir: String,
    /// Whether this replica campaigns immediately in a new group, without waiting for an election timeout.
    is_designated_leader: bool,
    last_leadership: role::Leadership,

    readies: persist::PendingReadies,
    appends: appends::Appends,
    read_index: read_index::ReadIndexExchange,
    followers: leader::Followers,
    reassignment: reassignment::Reassignment,
    controls: controls::PendingControls,
    prefix_transfer: prefix_transfer::PrefixTransfer,
    incoming_snapshot: incoming_snapshot::IncomingSnapshot,
    last_index_sample: segments::LastIndexSample,
    divergence: divergence::Divergence,
    /// A rebuild that the next turn performs.
    pending_rebuild: Option<Rebuild>,
    /// What the published status was built from.
    published: Option<status::StatusInputs>,
    /// A log start offset that is applied, but could not be written because the disk was full.
    unwritten_log_start: Option<Offset>,
    hibernation: hibernation::Hibernation,
}

impl Replica {
    /// Returns the partition that this replica belongs to.
    pub fn key(&self) -> PartitionKey {
        self.member.key()
    }

    /// Returns the directory of the log on the node's disk.
    pub(crate) fn dir(&self) -> &str {
        &self.dir
    }

    /// Returns why the replica stopped, or `None` while it is running.
    pub fn stop_reason(&self) -> Option<&str> {
        self.member.stop_reason()
    }

    /// Returns the current Raft term. Clients see the [leader epoch](Self::leader_epoch) instead.
    pub fn term(&self) -> Term {
        self.member.term()
    }

    /// Whether Raft considers this replica the leader. It may have been deposed without noticing; only the read
    /// gate rules that out, with statuses or a ReadIndex round.
    pub fn is_leader(&self) -> bool {
        self.member.is_leader()
    }

    /// Returns the leader that this replica knows of.
    pub fn leader(&self) -> Option<NodeId> {
        self.member.leader()
    }

    /// Returns the index of the last applied entry.
    pub fn applied_index(&self) -> Index {
        self.member.applied_index()
    }

    /// Returns the last entry that this leader has acknowledged with `acks=1` and has not applied yet.
    pub fn unapplied_acknowledgement(&self) -> Option<LogPosition> {
        self.read_index
            .at_commit(self.applied_index(), &self.member)
            .acknowledged
            .filter(|_| self.is_leader())
    }

    /// Returns the leader epoch that clients see, which is the term of the last applied entry.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        epoch_of(self.member.applied_term())
    }

    /// Returns the offset after the last applied record.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Whether the replica is running, and its votes and acknowledgements count toward a quorum.
    pub(crate) fn is_voting(&self, env: &Environment) -> bool {
        let member = &self.member;
        !member.is_stopped()
            && member.voter_status(env) == VoterStatus::Voter
            && member.members().is_voter(member.raft_id())
    }

    /// Whether the replica's vote is suspended because its disk was rolled back or its node stopped uncleanly.
    pub fn is_suspended(&self) -> bool {
        self.member.is_suspended()
    }

    /// Whether the replica has applied its own removal from the group.
    pub fn has_left_group(&self) -> bool {
        self.member.has_left_group()
    }

    /// Returns the checksum of the applied entries, if it is known.
    pub fn checksum(&self) -> Option<u64> {
        self.member.checksum.current()
    }

    /// Whether the replica is hibernating, so that it gets no ticks.
    pub fn is_hibernating(&self) -> bool {
        self.hibernation.is_hibernating
    }

    /// Whether this leader can acknowledge its appends without `follower`: either none of them has `acks=all`, or the
    /// followers that are ahead of it suffice. Among followers with equal progress, a lower node id counts as ahead, so
    /// that all groups on a node choose the same ones.
    pub fn can_acknowledge_without(&self, follower: NodeId) -> bool {
        let member = &self.member;
        let majority = member.members().voters().len() / 2 + 1;
        let rank = |node| (member.matched_index(node), Reverse(node));
        let ahead = member.other_voters().filter(|other| rank(*other) > rank(follower)).count();
        member.is_leader()
            && member.transferee().is_none()
            && (1 + ahead >= majority.max(self.effective_min_isr()) || self.appends.has_only_leader_acks())
    }

    /// Returns the partition's log.
    pub fn log(&self) -> &PartitionLog {
        self.member.log()
    }

    /// Returns this replica's member id in its group.
    pub fn member_id(&self) -> MemberId {
        self.member.member_id()
    }

    /// Returns the members of the group according to the entries that this replica has applied.
    pub fn membership(&self) -> Membership {
        self.member.members().to_membership()
    }

    /// Whether this replica is the leader and has applied an entry of its own term, its group consists of
    /// exactly the target members, and a majority knows that the last membership change is committed.
    pub fn has_reached_target(&self) -> bool {
        self.reassignment.is_complete(&self.member)
    }

    /// Returns the smallest ISR with which an `acks=all` append succeeds: `min.insync.replicas`, or a majority
    /// of the voters if that is larger.
    pub fn min_writable_isr(&self) -> usize {
        self.effective_min_isr().max(self.member.members().voters().len() / 2 + 1)
    }

    /// Returns the number of transactions that are open in this partition.
    pub fn open_transaction_count(&self) -> usize {
        self.state.producers.open_transaction_count()
    }

    /// Returns the number of aborted transactions that this replica remembers.
    pub fn aborted_transaction_count(&self) -> usize {
        self.state.aborted.len()
    }

    /// Returns the Raft member, for operations that involve no other component of the replica.
    pub(crate) fn raft_member(&mut self) -> &mut RaftMember {
        &mut self.member
    }

    /// Queues a batch to be appended. The receiver always gets a result, at the latest at the request's
    /// deadline.
    pub(crate) fn append(
        &mut self,
        request: AppendRequest,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> AppendReceiver {
        let is_stalled = self.readies.is_stalled(&self.member);
        self.appends.enqueue(request, is_stalled, &mut self.member, env, queues)
    }

    /// Returns a guard if the producer's transaction must be verified with its coordinator before a batch is
    /// appended (KIP-890). The caller passes the guard with the append.
    pub(crate) fn begin_transaction_verification(
        &mut self,
        producer: i64,
        epoch: i16,
        env: &Environment,
    ) -> Option<VerificationGuard> {
        self.appends.begin_transaction_verification(
            (producer, epoch),
            &self.state.producers,
            &self.member,
            env,
        )
    }

    /// Whether the producer's transaction is open on this partition, or `guard` is still valid.
    pub(crate) fn is_transaction_verified(
        &self,
        producer: i64,
        epoch: i16,
        guard: Option<VerificationGuard>,
    ) -> bool {
        self.appends.is_transaction_verified((producer, epoch), guard, &self.state.producers)
    }

    /// Adds a read to the read gate. The receiver always gets a result, at the latest at the deadline.
    pub(crate) fn enter_gate(
        &mut self,
        ticket: Ticket,
        deadline: GateDeadline,
        shared: &mut Shared,
    ) -> oneshot::Receiver<Result<GatePass, GateError>> {
        if self.divergence.is_in_conflict() {
            return read_index::reject_read(&self.member, &shared.env);
        }
        if is_injected(Mutant::HibernatingUngated) && self.is_hibernating() {
            return self.await_acknowledged(LogPosition::default(), deadline, shared);
        }
        let receiver =
            self.read_index.enter_gate(ticket, deadline, &mut self.member, &shared.env, &mut shared.queues);
        self.decide_reads(Ticket(ticket.0.saturating_sub(1)), shared);
        if self.has_waiting_reads() {
            shared.queues.add_reading(self.key());
        }
        receiver
    }

    /// Lets a read that has passed the gate wait for the outcome of the entry `acknowledged` of its pass.
    pub(crate) fn await_acknowledged(
        &mut self,
        acknowledged: LogPosition,
        deadline: GateDeadline,
        shared: &mut Shared,
    ) -> oneshot::Receiver<Result<GatePass, GateError>> {
        if self.member.is_stopped() || self.divergence.is_in_conflict() {
            return read_index::reject_read(&self.member, &shared.env);
        }
        let receiver = self.read_index.await_acknowledged(acknowledged, deadline, &self.member, &shared.env);
        if self.has_waiting_reads() {
            shared.queues.add_reading(self.key());
        }
        receiver
    }

    pub(crate) fn has_waiting_reads(&self) -> bool {
        !self.read_index.is_gate_idle()
    }

    pub(crate) fn set_topic_settings(&mut self, settings: TopicSettings, shared: &mut Shared) {
        self.settings = settings;
        self.request_compaction_job(&mut shared.queues);
        if !self.member.is_stopped() {
            self.complete_ready_appends(&shared.env);
            self.announce_isr(shared);
        }
    }

    pub(crate) fn set_log_config(&mut self, config: Arc<LogConfig>, shared: &mut Shared) {
        let config = shared.env.config.sync.apply_to_log_config(config);
        if !self.member.is_stopped()
            && let Err(error) = self.member.log_mut().set_config(config)
        {
            self.stop_on_log_error("cannot apply log settings", &error, shared);
        }
    }

    /// Announces the ISR if it has changed, provided that this replica is the leader and has applied an entry
    /// of its own term.
    pub(crate) fn announce_isr(&mut self, shared: &mut Shared) {
        let Shared { env, outbox, queues } = shared;
        self.followers.announce_isr(self.settings.replica_lag_max_ms, &self.member, env, outbox, queues);
    }

    /// Returns the number of replicas that must have persisted an `acks=all` batch: `min.insync.replicas`,
    /// capped at the replication factor (see `Reassignment::group_size`). The cap keeps a topic with one replica
    /// writable whatever the cluster default is.
    fn effective_min_isr(&self) -> usize {
        self.settings
            .min_insync_replicas
            .min(self.reassignment.group_size(&self.member) + self.settings.vacancies)
    }

    /// Completes the appends that have reached their `acks` level.
    fn complete_ready_appends(&mut self, env: &Environment) {
        if !self.member.is_leader() {
            return;
        }
        if let Some(acks) = self.appends.take_leader_acks(&self.member) {
            // Other shards can send the acknowledgement and confirm the next read before this turn has ended.
            self.read_index.cover_acknowledged(acks.last);
            if !is_injected(Mutant::AcknowledgedPublishedLate) {
                self.publish_status(env);
            }
            acks.send();
        }
        let required = self.effective_min_isr();
        self.appends.complete_replicated_appends(required, &self.member);
    }
}
