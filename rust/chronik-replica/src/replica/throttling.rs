//! Selects the followers that a leader throttles, and resumes sending to them on its ticks.
//!
//! As in Kafka, a follower in the ISR is never throttled. Unlike in Kafka, a commit needs a majority, which
//! may include a follower outside the ISR. The throttle is therefore lifted for the followers that writes
//! are waiting for.
//!
//! Tests: `tests/throttles.rs`.

use chronik_log::compaction::PrefixPosition;
use chronik_wire::types::NodeId;
use smallvec::SmallVec;

use super::Replica;
use super::prefix_transfer::send_prefix_chunk;
use crate::shared::{Environment, Shared, WorkQueues};

impl Replica {
    /// Updates the set of throttled followers from the throttle's rules and the ISR.
    pub(super) fn select_throttled_followers(&mut self, env: &Environment, queues: &WorkQueues) {
        if !env.throttle.is_active() || !self.member.is_leader() {
            return self.member.set_throttled_followers(&[], false, env);
        }
        let Replica { member, followers, settings, .. } = &*self;
        let (isr, lag_max_ms) = (&followers.isr, settings.replica_lag_max_ms);
        let count_within = |lag_ms| 1 + isr.in_sync_followers(lag_ms, env.now_ms).count();
        let is_below_min_isr = count_within(lag_max_ms) < self.effective_min_isr();
        // A stalled follower stays in the ISR for the whole allowed lag, which is too long for commits to wait.
        let prompt_voters = count_within(queues.unresponsive_timeout_ms(env).min(lag_max_ms));
        let lacks_voters =
            prompt_voters < self.effective_min_isr().max(member.members().voters().len() / 2 + 1);
        let may_throttle = |node: &NodeId| {
            let is_needed = followers.learners.last_index_of(*node).is_none()
                && if member.is_voter(*node) { lacks_voters } else { is_below_min_isr };
            !is_needed && !isr.contains(*node, lag_max_ms, env.now_ms)
        };
        let candidates: SmallVec<NodeId, 4> = member.other_members().filter(may_throttle).collect();
        let is_repairing = self.reassignment.is_repairing(&self.member);
        self.member.set_throttled_followers(&candidates, is_repairing, env);
    }

    /// Sends what the throttle has delayed, as far as its budget allows. Called on every tick of a leader.
    pub(super) fn tick_throttle(&mut self, shared: &mut Shared) {
        self.select_throttled_followers(&shared.env, &shared.queues);
        self.member.resume_delayed_appends(&shared.env, &mut shared.queues);
        while let Some((follower, position)) = self.member.take_due_prefix_request(&shared.env) {
            self.serve_prefix_request(follower, position, shared);
        }
    }

    /// Sends a chunk of the compacted prefix, or delays the request if the follower's throttle has no budget.
    pub(super) fn serve_prefix_request(
        &mut self,
        from: NodeId,
        position: PrefixPosition,
        shared: &mut Shared,
    ) {
        if !self.member.delay_prefix_request(from, position, &shared.env)
            && let Err(error) =
                send_prefix_chunk(from, position, &self.member, &shared.env, &mut shared.outbox)
        {
            self.stop_on_log_error("cannot read compacted files", &error, shared);
        }
    }
}
