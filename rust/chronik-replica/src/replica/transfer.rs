//! Leadership transfers: at an operator's request, before a shutdown, for a reassignment, or away from a bad disk.
//!
//! Raft rejects writes during a transfer, and aborts it only after an election timeout. All transfers therefore follow
//! the same rules:
//!
//! - The successor is a voter that is in the ISR and responds, and whose disk has not stalled.
//! - After a failed attempt, the leader accepts writes for a while, and then prefers another successor.

use std::cmp::Reverse;

use chronik_wire::types::NodeId;

use super::Replica;
use crate::error::ReplicaError;
use crate::ids::node_of;
use crate::limits;
use crate::shared::{Environment, WorkQueues};

impl Replica {
    /// Starts a leadership transfer to the voter `to`, and returns immediately.
    pub(crate) fn transfer_leader(
        &mut self,
        to: NodeId,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> Result<(), ReplicaError> {
        let (key, member) = (self.key(), &self.member);
        member.require_leader()?;
        if !member.is_voter(to) || self.followers.learners.last_index_of(to).is_some() {
            return Err(ReplicaError::NotVoter { key, node: to });
        }
        if to == member.node() || member.transferee().and_then(node_of) == Some(to) {
            return Ok(());
        }
        if env.disk_stalls.stalled_peers.contains(&to) {
            return Err(ReplicaError::DiskStalled { key, node: to });
        }
        if member.reported_space_of(to) < member.disk_budget.effective_space(env) {
            // The member's latest space report may have been lost. Its response to a heartbeat updates the report
            // before the caller retries.
            self.on_member_in_doubt(to, env, queues);
            return Err(ReplicaError::DiskFull { key, node: to });
        }
        let successor = self.choose_successor(|node| node == to, env, queues);
        self.try_transfer(successor, env, queues)
            .then_some(())
            .ok_or(ReplicaError::TransferUnavailable { key, node: to })
    }

    /// Starts a transfer to the best successor, if there is one. A shutdown cannot wait for the next regular attempt.
    pub(crate) fn step_down(
        &mut self,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> Result<(), ReplicaError> {
        self.member.require_leader()?;
        self.followers.last_transfer.retry_ms = 0;
        // Even a successor with a full disk is better than none, because it can serve reads.
        self.try_transfer(self.choose_successor(|_| true, env, queues), env, queues);
        Ok(())
    }

    /// Starts the transfer that a reassignment or this node's disk requires. Called on every tick of a leader.
    pub(super) fn tick_transfer(&mut self, env: &Environment, queues: &mut WorkQueues) {
        if self.member.transferee().is_some() {
            return self.postpone_next_transfer(env);
        }
        let (successor, counter) = if self.reassignment.is_leader_leaving() {
            let is_target = |node| self.reassignment.is_target_voter(self.member.raft_id_of(node));
            (self.choose_successor(is_target, env, queues), &env.counters.leaders_leaving)
        } else if env.disk_stalls.is_stalled {
            (self.successor_with_better_disk(env, queues), &env.counters.disk_stall_transfers)
        } else {
            (self.successor_with_better_disk(env, queues), &env.counters.disk_full_transfers)
        };
        if self.try_transfer(successor, env, queues) {
            counter.increment();
        }
    }

    /// Returns the best voter that can take over, among those that `is_allowed` accepts.
    pub(super) fn choose_successor(
        &self,
        is_allowed: impl Fn(NodeId) -> bool,
        env: &Environment,
        queues: &WorkQueues,
    ) -> Option<NodeId> {
        let Replica { member, followers, settings, .. } = self;
        let in_sync = followers.isr.in_sync_followers(settings.replica_lag_max_ms, env.now_ms);
        let mut candidates: Vec<NodeId> =
            in_sync.filter(|node| is_allowed(*node) && self.is_responsive(*node, env, queues)).collect();
        // The partition number breaks ties, so that the leaderships of a node spread over the others.
        candidates.sort_unstable();
        let rotation = (self.key().partition.0.unsigned_abs() as usize).checked_rem(candidates.len())?;
        candidates.rotate_left(rotation);
        candidates.into_iter().min_by_key(|node| {
            let is_untried = followers.last_transfer.successor != Some(*node);
            Reverse((is_untried, member.reported_space_of(*node), member.matched_index(*node)))
        })
    }

    /// Whether a voter responds to this leader, and can persist a vote without a long delay.
    pub(super) fn is_responsive(&self, node: NodeId, env: &Environment, queues: &WorkQueues) -> bool {
        !env.is_down(node)
            && !env.disk_stalls.stalled_peers.contains(&node)
            // A new leader assumes that all followers have just responded.
            && self.member.matched_index(node).0 > 0
            && self.followers.isr.has_responded_within(node, queues.unresponsive_timeout_ms(env), env.now_ms)
    }

    /// Returns whether the transfer has started.
    fn try_transfer(
        &mut self,
        successor: Option<NodeId>,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> bool {
        let is_due = env.now_ms >= self.followers.last_transfer.retry_ms && self.member.accepts_input();
        let Some(to) = successor.filter(|_| is_due) else { return false };
        self.followers.last_transfer.successor = successor;
        self.postpone_next_transfer(env);
        self.member.transfer_leader(to, env, queues);
        true
    }

    fn postpone_next_transfer(&mut self, env: &Environment) {
        self.followers.last_transfer.retry_ms =
            env.now_ms + limits::TRANSFER_PAUSE_TIMEOUTS * env.config.election_timeout_ms();
    }
}
