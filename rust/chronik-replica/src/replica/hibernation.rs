//! Hibernation: an idle Raft group gets no ticks, so it sends no heartbeats and holds no elections. This lets
//! a node host thousands of idle partitions at almost no CPU cost.
//!
//! A group is *quiet* when its leader has a majority and no pending work, and its live followers have the whole log
//! (`is_quiet` has the exact rule). A group hibernates as follows:
//!
//! 1. The leader counts consecutive quiet ticks up to `hibernate_after_ticks`. A group that no client has
//!    used since it last hibernated waits only for one round of heartbeats.
//! 2. At the end of its next turn, the leader checks again that the group is quiet and pauses the ISR's lag
//!    timers. It sends `Hibernate` with its term and last index to all followers except voters outside the
//!    ISR, and hibernates.
//! 3. A follower hibernates if the message is from its current leader, whose node is not down, and it has applied
//!    exactly that index; a learner may also lag. Otherwise, or if the message is lost, a voter stays awake until
//!    its election timeout expires, and its pre-vote request wakes the leader.
//!
//! A replica wakes for an append or other work for its leader, a read that needs a ReadIndex round, any Raft
//! message but a heartbeat response, or a notification that a relevant node went down or came back. Without
//! heartbeats, hibernating followers depend on that notification to replace a failed leader. The silence that
//! led to the notification counts toward their election timeout. A follower that is down keeps the group
//! awake only until it is expelled from the ISR or its allowed lag has passed.
//!
//! Reads never rely on hibernation as proof that nothing has changed. They are confirmed by the statuses that the
//! nodes exchange on behalf of their replicas, which wakes none of them (see `gate`).

use chronik_log::{Index, Term};
use chronik_wire::types::NodeId;

use super::Replica;
use crate::config::VoterStatus;
use crate::message::ReplicaMessage;
use crate::shared::{Environment, Shared, WorkQueues};

impl Replica {
    /// Reduces the tick rate of a replica that no client uses, if many are awake. On a leader, counts the
    /// quiet ticks and schedules hibernation when it is due.
    pub(super) fn tick_hibernation(&mut self, env: &Environment, queues: &mut WorkQueues) {
        if self.may_reduce_tick_rate(env) {
            queues.awake.reduce_tick_rate(self.key(), &env.config);
        }
        if env.config.hibernate_after_ticks == 0 || !self.member.is_leader() {
            return;
        }
        if !self.is_quiet(env, queues) {
            return self.member.hibernation.reset_quiet_ticks();
        }
        let quiet_ticks = self.member.hibernation.record_quiet_tick(env.now_ms);
        if quiet_ticks >= env.config.hibernate_after_ticks || self.may_hibernate_early(env) {
            self.member.hibernation.set_due();
            self.member.mark_dirty(queues);
        }
    }

    /// Whether a client has used the group since it last hibernated. Metadata and coordinator partitions are
    /// always in use.
    pub(crate) fn is_in_use(&self) -> bool {
        self.member.hibernation.is_in_use() || self.state.state_machine.is_some()
    }

    /// Whether the replica is not in use and its leader is not known to be down.
    fn may_reduce_tick_rate(&self, env: &Environment) -> bool {
        !self.is_in_use() && !self.member.leader().is_some_and(|leader| env.is_down(leader))
    }

    /// Whether a quiet group may hibernate before `hibernate_after_ticks`: no client has used it, and all ISR
    /// members have responded since it became quiet. Thousands of groups may wake together for an election or
    /// a reassignment, and ticking them all for the full period would saturate the host.
    fn may_hibernate_early(&self, env: &Environment) -> bool {
        let (hibernation, isr) = (&self.member.hibernation, &self.followers.isr);
        let quiet_ms = hibernation.quiet_ms(env.now_ms);
        !hibernation.is_in_use()
            && hibernation.quiet_ticks() > env.config.heartbeat_ticks
            && isr
                .in_sync_followers(self.settings.replica_lag_max_ms, env.now_ms)
                .all(|node| isr.has_responded_within(node, quiet_ms, env.now_ms))
    }

    /// Hibernates the group if that is due and it is still quiet. Must run at the end of a turn, because a
    /// message sent after `Hibernate` would wake the follower again.
    pub(super) fn hibernate_if_due(&mut self, shared: &mut Shared) {
        let due = self.member.hibernation.take_due();
        if !due || !self.member.is_leader() || !self.is_quiet(&shared.env, &shared.queues) {
            return;
        }
        let Replica { member, followers, settings, .. } = self;
        let (lag_max_ms, now_ms) = (settings.replica_lag_max_ms, shared.env.now_ms);
        followers.isr.pause_lag_timers(lag_max_ms, now_ms);
        let checksum = member.checksum.current();
        let message =
            ReplicaMessage::Hibernate { term: member.term(), index: member.applied_index(), checksum };
        // A voter outside the ISR stays awake. If its responses were lost, its pre-vote wakes this leader again.
        for node in member
            .other_members()
            .filter(|node| !followers.is_out_of_sync_voter(*node, lag_max_ms, member, now_ms))
        {
            shared.outbox.send(node, member.key(), message.clone(), shared.env.level);
        }
        self.hibernate(&shared.env, &mut shared.queues);
    }

    /// Wakes a hibernating leader for a message from a voter outside the ISR, so that the voter can rejoin
    /// the ISR.
    pub(super) fn wake_for_out_of_sync_voter(
        &mut self,
        from: NodeId,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        let Replica { member, followers, settings, .. } = self;
        if member.hibernation.is_hibernating()
            && member.is_leader()
            && followers.is_out_of_sync_voter(from, settings.replica_lag_max_ms, member, env.now_ms)
        {
            member.wake_up(env, queues);
        }
    }

    /// Whether this leader has no pending work and no follower needs it to stay awake. In general, that means
    /// that a majority responds, every live follower has the whole log and no in-sync voter is unresponsive.
    fn is_quiet(&self, env: &Environment, queues: &WorkQueues) -> bool {
        let Replica { member, followers, .. } = self;
        let last = member.last_index();
        let (lag_max_ms, contact_timeout_ms) =
            (self.settings.replica_lag_max_ms, queues.unresponsive_timeout_ms(env));
        let has_pending_work = !self.controls.is_queue_empty()
            || self.reassignment.is_in_progress()
            || self.reassignment.is_completion_unreported()
            || member.is_sending_snapshots()
            || self.successor_with_better_disk(env, queues).is_some();
        let is_responsive =
            |node: &NodeId| followers.isr.has_responded_within(*node, contact_timeout_ms, env.now_ms);
        // A leader without a majority must stay awake until Raft's quorum check deposes it.
        let has_majority =
            member.other_voters().filter(is_responsive).count() >= member.members().voters().len() / 2;
        self.is_drained_at(last)
            && member.is_established_leader()
            && has_majority
            && member.transferee().is_none()
            && !has_pending_work
            && member.other_members().all(|node| {
                if let Some(has_responded) =
                    followers.learners.has_responded_within(node, contact_timeout_ms, env.now_ms)
                {
                    // A learner that waits for a catch-up slot does not keep the group awake: getting the
                    // slot wakes the leader.
                    let waits_for_slot = queues.catch_up.is_waiting(member.key(), node);
                    return !has_responded
                        || waits_for_slot
                        || followers.learners.last_index_of(node) == Some(last);
                }
                if !member.is_voter(node) {
                    // A joining member that responds but lags needs heartbeats to catch up.
                    let progress = member.progress(member.raft_id_of(node));
                    return progress
                        .is_none_or(|progress| !progress.recent_active || progress.matched == last.0);
                }
                if env.is_down(node) || !is_responsive(&node) {
                    // An unresponsive in-sync voter may only be partitioned from this node, and could win an
                    // election among hibernating followers. Stay awake until it is expelled or its allowed
                    // lag has passed.
                    !followers.isr.is_in_sync_or_suspected(node, lag_max_ms, env.now_ms)
                } else {
                    member.matched_index(node) == last
                }
            })
    }

    /// Whether the log ends at `last`, all entries are committed and applied, and no sync, read, append or
    /// log conflict is pending.
    fn is_drained_at(&self, last: Index) -> bool {
        let member = &self.member;
        member.last_index() == last
            && member.commit_index() == last
            && member.applied_index() == last
            && self.readies.is_idle()
            && self.member.accepts_input()
            && !self.read_index.needs_group()
            && self.appends.is_idle()
            && !self.divergence.is_undecided()
    }

    /// Whether this replica is a learner that lags behind `index` and has no pending sync or read. It may
    /// hibernate, because the leader's next append wakes it.
    fn is_idle_lagging_learner(&self, index: Index, env: &Environment) -> bool {
        self.member.voter_status(env) == VoterStatus::Learner
            && self.member.last_index() < index
            && self.readies.is_idle()
            && self.member.accepts_input()
            && !self.read_index.needs_group()
    }

    /// Handles the leader's `Hibernate` message. The follower hibernates only if it has no pending work and
    /// has applied exactly `index`, or is an idle learner that lags.
    pub(super) fn on_hibernate_message(
        &mut self,
        from: NodeId,
        term: Term,
        index: Index,
        shared: &mut Shared,
    ) {
        let member = &self.member;
        let is_from_leader = member.leader() == Some(from) && !member.is_leader() && member.term() == term;
        // If the leader's node already counts as down, no notification would report that the leader has stopped.
        let is_watched = !shared.env.is_down(from);
        // Long polls do not keep a follower awake, because new records arrive in a message that wakes it.
        if is_from_leader
            && is_watched
            && (self.is_drained_at(index) || self.is_idle_lagging_learner(index, &shared.env))
        {
            self.hibernate(&shared.env, &mut shared.queues);
            self.member.report_changed_space(&shared.env, &mut shared.outbox);
        }
    }

    fn hibernate(&mut self, env: &Environment, queues: &mut WorkQueues) {
        let member = &mut self.member;
        if !member.hibernation.is_hibernating() {
            member.hibernation.hibernate();
            member.free_buffers();
            self.readies.free_buffers();
            self.appends.free_buffers();
            queues.stop_ticking(member.key());
            env.counters.group_sleeps.increment();
        }
    }

    /// Whether this replica is hibernating and would wake if `node` went down or came back: `node` is a
    /// voter, and either it or this replica is the leader.
    pub(crate) fn would_wake_for(&self, node: NodeId) -> bool {
        let member = &self.member;
        member.hibernation.is_hibernating()
            && member.is_voter(node)
            && (member.is_leader() || member.leader() == Some(node))
    }

    /// Handles a voter's node going down. A leader removes it from the ISR. If the node was the leader and is
    /// known to have stopped (`certain`), a follower starts an election without waiting for the timeout.
    pub(crate) fn on_peer_down(
        &mut self,
        node: NodeId,
        certain: bool,
        env: &Environment,
        queues: &mut WorkQueues,
    ) {
        let member = &mut self.member;
        if member.is_stopped() || !member.is_voter(node) {
            return;
        }
        if member.is_leader() {
            if certain {
                self.followers.isr.expel(node);
            } else {
                self.followers.isr.suspect(node);
            }
            // The leader may have lost its majority, which it would not notice while hibernating.
            return member.wake_up(env, queues);
        }
        if member.leader() == Some(node) {
            member.wake_up(env, queues);
            if certain && !self.readies.is_stalled(member) {
                member.start_staggered_election(env, queues);
            }
        }
    }

    /// Wakes the replica when a voter's node comes back. A leader must bring that follower up to date. A
    /// follower must check on a returning leader, which may have lost its leadership or even its membership
    /// in the restart.
    pub(crate) fn on_peer_up(&mut self, node: NodeId, env: &Environment, queues: &mut WorkQueues) {
        let member = &mut self.member;
        let is_affected = member.is_leader() || member.leader() == Some(node);
        if !member.is_stopped() && member.is_voter(node) && is_affected {
            member.wake_up(env, queues);
        }
    }
}
