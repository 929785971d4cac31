//! One raft member and what follows from the entries that it applied.
//!
//! [`Replica`] puts parts together, each of which owns its state and is told by the others' results what it needs:
//! [`raft_member`] is raft, its log, and who may vote; [`persist`] holds promises back until what they rest on is
//! synced; [`appends`] carries batches from request to answer; [`read_index`] is the read gate at work; [`leader`] and
//! [`learners`] are the other members as their leader sees them; [`reassignment`] and [`members`] are how members come
//! and go; [`maintenance`] is what a leader proposes because time passed, and [`controls`] tracks those entries until they
//! are applied; [`compact`] runs compaction jobs and [`prefix_transfer`] fetches compacted files; [`segments`] sees to
//! closed segments, and [`snapshots`] to those that go; [`disk_budget`] says who may still write when the disk fills, and
//! [`full_disk`] who leads then; [`hibernation`] is hibernation; [`divergence`] compares logs between replicas;
//! [`suspension`] withholds the vote of a rolled-back disk.
//!
//! What concerns all of them has an order, which stands in one place each: [`turn`] for a turn and a tick, [`role`] for
//! a change of role, leader or term, [`messages`] for a message, [`apply`] for committed entries, [`open`] and [`stop`]
//! for the beginning and the end. [`read`] answers questions. Must not: know sockets, threads or clocks. Time comes
//! with the [`Environment`].

mod appends;
mod apply;
mod compact;
mod controls;
mod disk_budget;
mod divergence;
mod full_disk;
mod hibernation;
mod hibernation_state;
mod incoming_snapshot;
mod leader;
mod learners;
mod maintenance;
mod members;
mod messages;
mod open;
mod persist;
mod prefix_transfer;
mod raft_member;
mod read;
mod read_index;
mod reassignment;
mod role;
mod segments;
mod snapshots;
mod stop;
mod suspension;
mod transactions;
mod turn;

use std::cmp::Reverse;
use std::sync::Arc;

use chronik_log::{Index, LogConfig, PartitionLog, Term};
use chronik_wire::types::{LeaderEpoch, NodeId, Offset, PartitionKey};
use tokio::sync::oneshot;

use crate::config::TopicSettings;
use crate::error::ReplicaError;
use crate::gate::{GateError, GatePass};
use crate::ids::{MemberId, epoch_of};
use crate::members::Membership;
use crate::producers::VerificationGuard;
use crate::shared::{Environment, Shared, WorkQueues};
use crate::snapshot::ReplicatedState;
use crate::waiter::{ParkedWaiters, Waiter};
use raft_member::RaftMember;

pub use appends::{Acks, AppendReceiver, Appended};
pub(crate) use appends::{AppendCondition, AppendRequest};
pub use leader::FollowerProgress;
pub use maintenance::Cleanup;
pub use read::{EpochEnd, ReadView, Role, TimestampedOffset};
pub use transactions::{AbortedTransaction, EndMarker, ProducerState};

/// One replica of a partition: a member of its raft group.
pub struct Replica {
    member: RaftMember,
    state: ReplicatedState,
    high_watermark: Offset,
    settings: TopicSettings,
    dir: String,
    /// Whether this is the member that campaigns at once in a new group.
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
    parked: ParkedWaiters,
    /// A log start that is applied, but that the full disk did not take.
    unwritten_log_start: Option<Offset>,
    /// How often this replica, once stopped, still wakes its group.
    stop_notices_left: u8,
}

impl Replica {
    /// The partition this replica belongs to.
    pub fn key(&self) -> PartitionKey {
        self.member.key()
    }

    /// Where its log lies on the node's disk.
    pub(crate) fn dir(&self) -> &str {
        &self.dir
    }

    /// Why the replica stopped, if it did.
    pub fn stop_reason(&self) -> Option<&str> {
        self.member.stop_reason()
    }

    /// The raw raft term. Clients never see it; they see the leader epoch.
    pub fn term(&self) -> Term {
        self.member.term()
    }

    /// Whether raft says that this replica leads. Only a barrier proves that it still does.
    pub fn is_leader(&self) -> bool {
        self.member.is_leader()
    }

    /// The leader as raft knows it here.
    pub fn leader(&self) -> Option<NodeId> {
        self.member.leader()
    }

    /// The last entry applied here.
    pub fn applied(&self) -> Index {
        self.member.applied()
    }

    /// The term of the last applied entry, as clients see it.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        epoch_of(self.member.applied_term())
    }

    /// Next offset after the last applied record.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Whether its vote is suspended because the disk was rolled back.
    pub fn is_suspended(&self) -> bool {
        self.member.is_suspended()
    }

    /// The checksum of the applied entries, if it is known.
    pub fn checksum(&self) -> Option<u64> {
        self.member.checksum.current()
    }

    /// Whether the group sleeps here: it gets no ticks.
    pub fn is_hibernating(&self) -> bool {
        self.member.hibernation.is_hibernating()
    }

    /// Whether enough other followers are ahead of this one for this leader to acknowledge without it. Of equals, those
    /// with the lower ids count as ahead: so all groups of a node choose alike.
    pub fn can_commit_without(&self, follower: NodeId) -> bool {
        let member = &self.member;
        let majority = member.members().voters().len() / 2 + 1;
        let rank = |node| (member.matched(node), Reverse(node));
        let ahead = member.other_voters().filter(|other| rank(*other) > rank(follower)).count();
        member.is_leader()
            && member.transferee().is_none()
            && 1 + ahead >= majority.max(self.required_in_sync())
    }

    /// The partition's log, for inspection.
    pub fn log(&self) -> &PartitionLog {
        self.member.log()
    }

    /// Which member of its group this replica is.
    pub fn member(&self) -> MemberId {
        self.member.member_id()
    }

    /// The members of the group as applied here.
    pub fn membership(&self) -> Membership {
        self.member.members().to_membership()
    }

    /// Whether the group consists of exactly its target members, as applied at this confirmed leader.
    pub fn has_reached_target(&self) -> bool {
        self.reassignment.is_complete(&self.member)
    }

    /// Aborted transactions remembered here, for inspection.
    pub fn aborted_count(&self) -> usize {
        self.state.aborted.len()
    }

    /// Raft and its log, for what concerns nothing else.
    pub(crate) fn raft_member(&mut self) -> &mut RaftMember {
        &mut self.member
    }

    /// Takes a batch in. It is answered in any case, by its deadline at the latest.
    pub(crate) fn append(
        &mut self,
        request: AppendRequest,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> AppendReceiver {
        let is_stalled = self.readies.is_stalled();
        self.appends.append(request, is_stalled, &self.state.producers, &mut self.member, env, queues)
    }

    /// Whether a client's batch of a transaction needs the word of its coordinator first: then the guard under which it
    /// is to be appended.
    pub(crate) fn begin_verification(
        &mut self,
        producer: i64,
        epoch: i16,
        env: &Environment,
    ) -> Option<VerificationGuard> {
        self.appends.begin_verification((producer, epoch), &self.state.producers, &self.member, env)
    }

    /// Whether a producer's transaction is open here, or the guard is in force still.
    pub(crate) fn is_transaction_verified(
        &self,
        producer: i64,
        epoch: i16,
        guard: Option<VerificationGuard>,
    ) -> bool {
        self.appends.is_verified((producer, epoch), guard, &self.state.producers)
    }

    /// Lets a request into the read gate. It is answered in any case, by `deadline_ms` at the latest.
    pub(crate) fn enter_gate(
        &mut self,
        deadline_ms: u64,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> oneshot::Receiver<Result<GatePass, GateError>> {
        if self.divergence.is_in_conflict() {
            return read_index::reject_read(&self.member, env);
        }
        self.read_index.enter(deadline_ms, &mut self.member, env, queues)
    }

    /// Starts a leadership transfer to another voter.
    pub(crate) fn transfer_leader(
        &mut self,
        to: NodeId,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> Result<(), ReplicaError> {
        self.followers.transfer_leader(to, &mut self.member, env, queues)
    }

    /// Starts a leadership transfer to the live voter that is closest to the log end.
    pub(crate) fn step_down(
        &mut self,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> Result<(), ReplicaError> {
        self.followers.step_down(&mut self.member, env, queues)
    }

    pub(crate) fn park(&mut self, waiter: &Arc<Waiter>) -> bool {
        self.parked.park(waiter)
    }

    pub(crate) fn unpark(&mut self, waiter: &Arc<Waiter>) {
        self.parked.unpark(waiter);
    }

    fn wake_parked(&self) {
        self.parked.wake_all(self.key());
    }

    pub(crate) fn set_settings(&mut self, settings: TopicSettings, shared: &mut Shared) {
        self.settings = settings;
        if !self.member.is_stopped() {
            self.complete_ready_appends();
            self.announce_isr(shared);
        }
    }

    pub(crate) fn set_log_config(&mut self, config: Arc<LogConfig>, shared: &mut Shared) {
        let config = shared.env.config.sync.log_config(config);
        if !self.member.is_stopped()
            && let Err(error) = self.member.log_mut().set_config(config)
        {
            self.stop_on_log_error("cannot apply log settings", &error, shared);
        }
    }

    /// Announces the ISR of a confirmed leader if it has changed.
    fn announce_isr(&mut self, shared: &mut Shared) {
        let Shared { env, outbox, queues } = shared;
        self.followers.announce_isr(self.settings.replica_lag_max_ms, &self.member, env, outbox, queues);
    }

    /// Members that must hold an `acks=all` batch: never more than there are, so that a topic with one replica can be
    /// written whatever the cluster's default asks for.
    fn required_in_sync(&self) -> usize {
        self.settings.min_insync_replicas.min(self.member.members().ids().count())
    }

    /// Answers appends for which enough became true since the last look.
    fn complete_ready_appends(&mut self) {
        let required = self.required_in_sync();
        self.appends.complete_ready_appends(required, &self.member);
    }
}
