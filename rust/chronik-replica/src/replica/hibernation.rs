//! Hibernation: a quiet group gets no ticks.
//!
//! A leader puts its group to sleep when every live member holds everything and nothing is pending. Members that
//! are down do not keep a group awake. Any proposal, barrier or message wakes it, and so does the death of the
//! leader's node. A barrier never relies on sleep: it always asks the leader, and asking wakes the group.

use chronik_log::{Index, Term};
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;

use super::Replica;
use crate::config::VoterStatus;
use crate::message::ReplicaMessage;
use crate::shared::{Environment, Shared, WorkQueues};

impl Replica {
    /// A replica's tick: an idle one may miss the next, and a leader counts how long all has been quiet.
    pub(super) fn tick_hibernation(&mut self, env: &Environment, queues: &mut WorkQueues) {
        if self.is_idle(env) {
            queues.awake.slow_down(self.key(), &env.config);
        }
        if env.config.hibernate_after_ticks == 0 || !self.member.is_leader() {
            return;
        }
        if !self.is_quiet(env, queues) {
            return self.member.hibernation.reset_quiet_ticks();
        }
        let quiet_ticks = self.member.hibernation.count_quiet_tick(env.now_ms);
        if quiet_ticks >= env.config.hibernate_after_ticks || self.may_hibernate_early(env) {
            self.member.hibernation.set_due();
            self.member.mark_dirty(queues);
        }
    }

    /// Whether a client has wanted something of the group since it last slept, or it is one of the cluster's own.
    pub(crate) fn is_in_use(&self) -> bool {
        self.member.hibernation.is_in_use() || self.state.state_machine.is_some()
    }

    /// Whether nobody uses this replica, and it has no leader to replace.
    fn is_idle(&self, env: &Environment) -> bool {
        !self.is_in_use() && !self.member.leader().is_some_and(|leader| env.down.contains(&leader))
    }

    /// Whether no client has wanted anything of a quiet group, which was only elected or moved, and a heartbeat has
    /// shown that everybody is there. Thousands may be elected at a time: a host that ticks them all has time for
    /// nothing else.
    fn may_hibernate_early(&self, env: &Environment) -> bool {
        let (hibernation, isr) = (&self.member.hibernation, &self.followers.isr);
        let quiet_ms = hibernation.quiet_ms(env.now_ms);
        !hibernation.is_in_use()
            && hibernation.quiet_ticks() > env.config.heartbeat_ticks
            && isr
                .iter(self.settings.replica_lag_max_ms, env.now_ms)
                .all(|node| isr.has_responded_within(node, quiet_ms, env.now_ms))
    }

    /// The end of a turn: the word to sleep follows the turn's own messages, else it would be taken back by them.
    pub(super) fn hibernate_if_due(&mut self, shared: &mut Shared) {
        let due = self.member.hibernation.take_due();
        if !due || !self.member.is_leader() || !self.is_quiet(&shared.env, &shared.queues) {
            return;
        }
        let Replica { member, followers, settings, .. } = self;
        let (lag_max_ms, now_ms) = (settings.replica_lag_max_ms, shared.env.now_ms);
        followers.isr.pause(lag_max_ms, now_ms);
        let checksum = member.checksum.current().filter(|_| shared.env.level >= Level::V2);
        let message = ReplicaMessage::Hibernate { term: member.term(), index: member.applied(), checksum };
        // A voter outside the ISR stays awake. If its responses were lost, its pre-vote wakes this leader again.
        for node in
            member.others().filter(|node| !followers.is_out_of_sync_voter(*node, lag_max_ms, member, now_ms))
        {
            shared.outbox.send(node, member.key(), message.clone(), shared.env.level);
        }
        self.hibernate(&shared.env, &mut shared.queues);
    }

    /// Wakes a hibernating leader for a response from a voter that it had given up on, so that the voter rejoins the ISR.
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

    /// Whether nothing is pending here and every live member holds everything.
    fn is_quiet(&self, env: &Environment, queues: &WorkQueues) -> bool {
        let Replica { member, followers, .. } = self;
        let last = member.last_index();
        let (lag_max_ms, contact_timeout_ms) =
            (self.settings.replica_lag_max_ms, queues.unresponsive_timeout_ms(env));
        let has_pending_work = !self.controls.is_empty()
            || self.reassignment.is_in_progress()
            || self.reassignment.is_completion_unreported()
            || member.is_sending_snapshots()
            || self.successor_with_space(env, queues).is_some();
        self.is_drained_at(last)
            && member.is_confirmed()
            && member.transferee().is_none()
            && !has_pending_work
            && member.others().all(|node| {
                if let Some(has_responded) =
                    followers.learners.has_responded_within(node, contact_timeout_ms, env.now_ms)
                {
                    // Whoever waits for its turn is called when it comes.
                    let waits_for_slot = queues.catch_up.is_waiting(member.key(), node);
                    return !has_responded
                        || waits_for_slot
                        || followers.learners.last_index_of(node) == Some(last);
                }
                if !member.is_voter(node) {
                    // Heartbeats keep feeding a follower that is there and behind.
                    let progress = member.progress(member.id_of(node));
                    return progress
                        .is_none_or(|progress| !progress.recent_active || progress.matched == last.0);
                }
                let isr = &followers.isr;
                if env.down.contains(&node) || !isr.has_responded_within(node, contact_timeout_ms, env.now_ms)
                {
                    // One that is only cut off from here would win an election among sleepers.
                    !isr.is_in_sync_or_suspected(node, lag_max_ms, env.now_ms)
                } else {
                    member.matched(node) == last
                }
            })
    }

    /// Whether this replica has applied exactly up to `last`, its last entry, and nobody waits for anything.
    fn is_drained_at(&self, last: Index) -> bool {
        let member = &self.member;
        member.last_index() == last
            && member.committed() == last
            && member.applied() == last
            && self.readies.is_idle()
            && self.read_index.is_idle()
            && self.appends.is_idle()
            && !self.divergence.is_undecided()
    }

    /// Whether this is a replica without a vote that lags, and nobody waits for it to catch up. Its entries will wake
    /// it.
    fn is_idle_lagging_learner(&self, index: Index, env: &Environment) -> bool {
        self.member.voter_status(env) == VoterStatus::Learner
            && self.member.last_index() < index
            && self.readies.is_idle()
            && self.read_index.is_gate_idle()
    }

    /// The leader says that all is quiet. Believed only if it is true here.
    pub(super) fn on_hibernate_message(
        &mut self,
        from: NodeId,
        term: Term,
        index: Index,
        shared: &mut Shared,
    ) {
        let member = &self.member;
        let is_from_leader = member.leader() == Some(from) && !member.is_leader() && member.term() == term;
        // Long polls do not keep a group awake: whatever would answer them arrives as a message.
        if is_from_leader && (self.is_drained_at(index) || self.is_idle_lagging_learner(index, &shared.env)) {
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

    /// Whether news of a node will wake this group: it sleeps, and the node leads it or is looked after from here.
    pub(crate) fn would_wake_for(&self, node: NodeId) -> bool {
        let member = &self.member;
        member.hibernation.is_hibernating()
            && member.is_voter(node)
            && (member.is_leader() || member.leader() == Some(node))
    }

    /// A node went down: it is in sync no more. If it is certain and the node led, this member elects without waiting for a
    /// timeout.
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
            // A leader that slept on might be one without a majority.
            return member.wake_up(env, queues);
        }
        if member.leader() == Some(node) {
            member.wake_up(env, queues);
            if certain && !self.readies.is_stalled() {
                member.start_staggered_election(env, queues);
            }
        }
    }

    /// A node came back: its leader looks after it. If it led, it may have forgotten that, and even that it was a
    /// member.
    pub(crate) fn on_peer_up(&mut self, node: NodeId, env: &Environment, queues: &mut WorkQueues) {
        let member = &mut self.member;
        let is_affected = member.is_leader() || member.leader() == Some(node);
        if !member.is_stopped() && member.is_voter(node) && is_affected {
            member.wake_up(env, queues);
        }
    }
}
