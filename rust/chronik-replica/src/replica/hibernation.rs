//! Hibernation: a replica gets no ticks while it agrees with its leader's state. A group whose followers are up to
//! date therefore sends no heartbeats, and the nodes' own heartbeats detect failures for all groups together.
//!
//! No other module wakes a replica. Every turn evaluates [`Replica::may_hibernate`], which depends only on state:
//!
//! - A *leader* may hibernate if it has a majority and no pending work, and every member on a live node has confirmed
//!   the whole log. Instead of its next heartbeat, it then sends `Hibernate` with its term and last index.
//! - A *follower*, whether or not it votes, may hibernate if it has applied exactly that index, the leader's node is
//!   alive, and that node still announces the leadership, with an ISR that is correct about this follower.
//!
//! A leader that must stay awake sends heartbeats. A follower that must stay awake and receives none sends
//! `HeartbeatRequest` until it does. Whichever message is lost, one side thus disagrees and repeats its part. The
//! announcements are corrected in the same way, by the broker.
//!
//! The election timer of a hibernating follower does not run. If the leader's node is reported as down, its silence
//! counts toward the election timeout, so a failover takes no longer than in a group that is awake. A follower that
//! wakes for another reason starts its timer one round trip later, because no heartbeat can arrive earlier.
//!
//! Reads never rely on hibernation as proof that nothing has changed. They are confirmed by the statuses that the
//! nodes exchange on behalf of their replicas, which wakes none of them (see `gate`).

use chronik_log::Index;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::NodeId;

use super::Replica;
use crate::gate::LogPosition;
use crate::ids::epoch_of;
use crate::message::ReplicaMessage;
use crate::shared::{Environment, Shared, WorkQueues};

/// The hibernation state of one replica.
#[derive(Debug, Default)]
pub(super) struct Hibernation {
    pub(super) is_hibernating: bool,
    /// The end of the leader's log when the leader was last known to be ready to hibernate.
    leader_end: LogPosition,
    /// On a leader, the ticks for which it has been ready at that position. On a follower, the ticks since the last
    /// message from the leader or request to it.
    ticks: u32,
    timer: ElectionTimer,
    /// The time of a follower's first tick since the last message from its leader.
    silent_since_ms: Option<u64>,
}

/// How a follower's election timer relates to the real silence of its leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ElectionTimer {
    #[default]
    Current,
    /// It has missed the ticks of a hibernation.
    Behind,
    /// It is irrelevant, because the leader's node is known to have stopped.
    Expired,
}

impl Replica {
    /// Wakes the replica unless it may hibernate, and starts the election that it has missed while hibernating.
    pub(crate) fn review_hibernation(&mut self, env: &Environment, queues: &mut WorkQueues) {
        self.wake_if_needed(env, queues);
        if self.hibernation.timer == ElectionTimer::Current
            || self.is_hibernating()
            || !self.member.accepts_input()
        {
            return;
        }
        if let Some(leader) = self.member.remote_leader() {
            if self.hibernation.timer == ElectionTimer::Expired
                || env.announcements.leader_of(self.key()).is_none()
            {
                self.member.start_staggered_election(env, queues);
            } else if env.is_down(leader) {
                self.member.count_node_timeout(env, queues);
            } else {
                return;
            }
        }
        self.hibernation.timer = ElectionTimer::Current;
    }

    fn wake_if_needed(&mut self, env: &Environment, queues: &mut WorkQueues) {
        if self.is_hibernating() && !self.member.is_stopped() && !self.may_hibernate(env, queues) {
            self.hibernation.is_hibernating = false;
            env.counters.group_wakes.increment();
            queues.start_ticking(self.key());
        }
    }

    /// Whether the replica needs no ticks; see the module documentation.
    pub(super) fn may_hibernate(&self, env: &Environment, queues: &WorkQueues) -> bool {
        let member = &self.member;
        let is_announced = |leader| {
            env.announcements.leader_of(self.key()).is_some_and(|announced| {
                (announced.leader, announced.epoch) == (leader, epoch_of(member.term()))
                    && announced.has_local_node_in_isr == self.is_voting(env)
            })
        };
        env.config.hibernates
            && self.is_drained()
            && if member.is_leader() {
                self.may_leader_hibernate(env, queues)
            } else {
                self.may_follower_hibernate(env)
            }
            && member.leader().is_some_and(is_announced)
    }

    /// Whether all entries are applied, and no sync, read, append, download or log conflict is pending.
    fn is_drained(&self) -> bool {
        self.member.applied_index() == self.member.last_index()
            && self.member.accepts_input()
            && self.appends.is_idle()
            && self.readies.is_idle()
            && !self.log().has_postponed_sync()
            && !self.read_index.needs_group()
            && self.incoming_snapshot.is_idle()
            && self.prefix_transfer.is_idle()
            && !self.divergence.is_undecided()
    }

    fn may_leader_hibernate(&self, env: &Environment, queues: &WorkQueues) -> bool {
        let Replica { member, followers, settings, .. } = self;
        let is_in_isr =
            |node: &NodeId| followers.isr.contains(*node, settings.replica_lag_max_ms, env.now_ms);
        let is_settled = |node: NodeId| {
            let is_reachable =
                !env.is_down(node) && (is_in_isr(&node) || !is_injected(Mutant::MissingVoterHibernates));
            // Only the lag timer would remove a follower from the ISR that has responded although its node is down.
            if is_reachable { followers.has_confirmed_log(node, member) } else { !is_in_isr(&node) }
        };
        member.is_established_leader()
            && member.other_members().all(is_settled)
            // A leader without a majority must stay awake until Raft's quorum check deposes it.
            && member.other_voters().filter(is_in_isr).count() >= member.members().voters().len() / 2
            && member.transferee().is_none()
            && !member.is_sending_snapshots()
            && self.controls.is_queue_empty()
            && !self.reassignment.is_in_progress()
            && !self.reassignment.is_completion_unreported()
            && self.successor_with_better_disk(env, queues).is_none()
    }

    fn may_follower_hibernate(&self, env: &Environment) -> bool {
        // A node with a stalled disk may send heartbeats although the leader's shard is blocked.
        let is_working = |leader| !env.is_down(leader) && !env.disk_stalls.stalled_peers.contains(&leader);
        self.hibernation.leader_end == self.log_end_in_term()
            && self.member.leader().is_some_and(is_working)
            && self.member.disk_budget.is_space_reported(env)
    }

    /// Whether this follower's leader may be hibernating, and cannot have responded to a `HeartbeatRequest` yet.
    pub(super) fn is_waking_leader(&mut self, env: &Environment) -> bool {
        let Some(leader) = self.member.remote_leader().filter(|_| self.may_follower_hibernate(env)) else {
            return false;
        };
        env.now_ms
            < *self.hibernation.silent_since_ms.get_or_insert(env.now_ms) + env.board.round_trip_ms(leader)
    }

    fn log_end_in_term(&self) -> LogPosition {
        LogPosition { term: self.term(), index: self.member.last_index() }
    }

    /// Hibernates the replica if it may, or repeats a follower's request for a heartbeat.
    pub(super) fn tick_hibernation(&mut self, shared: &mut Shared) {
        let Shared { env, outbox, queues } = shared;
        if !self.is_in_use(env) && !self.member.leader().is_some_and(|leader| env.is_down(leader)) {
            queues.awake.reduce_tick_rate(self.key(), &env.config);
        }
        match (self.member.is_leader(), self.may_hibernate(env, queues)) {
            (true, true) => self.hibernate_leader_when_due(shared),
            (true, false) => {}
            (false, true) => self.hibernate(shared),
            (false, false) => {
                self.hibernation.ticks = self.hibernation.ticks.saturating_add(1);
                if self.hibernation.ticks as usize > 2 * env.config.heartbeat_ticks {
                    let announced =
                        || env.announcements.leader_of(self.key()).map(|announced| announced.leader);
                    if let Some(leader) =
                        self.member.leader().or_else(announced).filter(|leader| *leader != env.config.node)
                    {
                        self.hibernation.ticks = 0;
                        outbox.send(leader, self.key(), ReplicaMessage::HeartbeatRequest);
                    }
                }
            }
        }
    }

    /// Sends `Hibernate` when the next heartbeat would be due, so that a busy group does not send it after every write.
    fn hibernate_leader_when_due(&mut self, shared: &mut Shared) {
        let (env, end) = (&shared.env, self.log_end_in_term());
        let is_unchanged = std::mem::replace(&mut self.hibernation.leader_end, end) == end;
        self.hibernation.ticks = if is_unchanged { self.hibernation.ticks.saturating_add(1) } else { 1 };
        if self.is_in_use(env) && (self.hibernation.ticks as usize) < env.config.heartbeat_ticks {
            return;
        }
        self.hibernation.ticks = 0;
        self.followers.isr.pause_lag_timers(self.settings.replica_lag_max_ms, env.now_ms);
        self.divergence.postpone_periodic_check(env);
        let message =
            ReplicaMessage::Hibernate { term: end.term, index: end.index, checksum: self.checksum() };
        for node in self.member.other_members() {
            shared.outbox.send(node, self.key(), message.clone());
        }
        self.hibernate(shared);
    }

    /// Records the state in a leader's `Hibernate` message.
    pub(super) fn on_hibernate_message(&mut self, from: NodeId, end: LogPosition, shared: &mut Shared) {
        if self.member.remote_leader() == Some(from) && self.term() == end.term {
            self.hibernation.leader_end = self.hibernation.leader_end.max(end);
            self.hibernation.silent_since_ms = None;
            if !self.is_hibernating() && self.may_hibernate(&shared.env, &shared.queues) {
                self.hibernate(shared);
            }
        }
    }

    fn hibernate(&mut self, shared: &mut Shared) {
        (self.hibernation.is_hibernating, self.hibernation.silent_since_ms) = (true, None);
        if !self.member.is_leader() {
            // After waking, the first tick requests a heartbeat.
            (self.hibernation.timer, self.hibernation.ticks) = (ElectionTimer::Behind, u32::MAX);
            self.member.restart_election_timer();
        }
        if !self.is_in_use(&shared.env) {
            self.member.log_mut().clear_tail_cache();
        }
        self.member.free_buffers();
        self.readies.free_buffers();
        self.appends.free_buffers();
        shared.queues.stop_ticking(self.key());
        shared.env.counters.group_sleeps.increment();
        self.schedule_commit_write(shared);
    }

    /// Records that Raft has processed an append or a heartbeat from the leader, which has restarted its timer.
    pub(super) fn on_leader_contact(&mut self, env: &Environment, queues: &mut WorkQueues) {
        self.hibernation.silent_since_ms = None;
        self.wake_if_needed(env, queues);
        if !self.is_hibernating() {
            (self.hibernation.timer, self.hibernation.ticks) = (ElectionTimer::Current, 0);
        }
    }

    /// Handles a sign that the member on `from` lacks the leader's state: a `HeartbeatRequest` or a pre-vote request.
    /// A leader contacts that member. A follower checks whether the leader still responds.
    pub(super) fn on_member_in_doubt(&mut self, from: NodeId, env: &Environment, queues: &mut WorkQueues) {
        if self.member.raft_id_of(from) == raft::INVALID_ID {
            return;
        }
        if !self.member.is_leader() {
            self.hibernation.leader_end.index = Index::ZERO;
        } else if self.followers.await_confirmation(from) || self.is_hibernating() {
            self.member.send_heartbeats(queues);
        }
        self.review_hibernation(env, queues);
    }

    /// Whether a client has recently used the group. Metadata and coordinator partitions are always in use.
    pub(crate) fn is_in_use(&self, env: &Environment) -> bool {
        self.member.is_in_use(env) || self.state.state_machine.is_some()
    }

    /// Records that a node has gone down, which is `certain` if it is known to have stopped.
    pub(crate) fn on_peer_down(&mut self, node: NodeId, certain: bool) {
        if !certain {
            return self.followers.isr.suspect(node);
        }
        self.followers.isr.expel(node);
        if self.member.remote_leader() == Some(node) {
            self.hibernation.timer = ElectionTimer::Expired;
        }
    }

    /// Records that a node has come back or restarted. Its replica may have lost anything, even its disk.
    pub(crate) fn on_peer_up(&mut self, node: NodeId) {
        if self.member.is_leader() {
            self.followers.await_confirmation(node);
        }
    }

    /// Whether the state of `node` affects this replica: it has the leader, or a follower of this leader.
    pub(crate) fn depends_on(&self, node: NodeId) -> bool {
        let member = &self.member;
        member.leader() == Some(node) || (member.is_leader() && member.raft_id_of(node) != raft::INVALID_ID)
    }
}
