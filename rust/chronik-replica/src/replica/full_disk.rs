//! Moves leadership away from a replica whose disk is full, if a majority of the voters has more space.
//!
//! Without such a majority no other leader could commit for long either, so leadership stays where it is.
//! Every transfer goes to a member with strictly more space, so leadership cannot circulate among full disks.

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::NodeId;

use super::Replica;
use super::leader::best_successor;
use crate::disk_space::DiskSpace;
use crate::limits;
use crate::shared::{Environment, Shared, WorkQueues};

impl Replica {
    /// Returns the voter that should replace this leader because it has more disk space.
    pub(super) fn successor_with_space(&self, env: &Environment, queues: &WorkQueues) -> Option<NodeId> {
        let Replica { member, followers, reassignment, settings, .. } = self;
        let own = member.disk_budget.effective_space(env);
        if own == DiskSpace::Available
            || !member.is_established_leader()
            || is_injected(Mutant::FullDiskKeepsLeadership)
        {
            return None;
        }
        let has_more_space = |node: &NodeId| {
            member.reported_space_of(*node) > own
                && followers.is_eligible_leader(*node, env)
                // A new leader assumes that all followers are in sync, but has space reports only from those
                // that have responded.
                && member.matched_index(*node).0 > 0
                && followers.isr.has_responded_within(*node, queues.unresponsive_timeout_ms(env), env.now_ms)
        };
        if 2 * member.other_voters().filter(has_more_space).count() <= member.members().voters().len() {
            return None;
        }
        let is_eligible = |node: &NodeId| {
            followers.isr.contains(*node, settings.replica_lag_max_ms, env.now_ms)
                && reassignment.is_target_voter(member.raft_id_of(*node))
        };
        best_successor(member.other_voters().filter(has_more_space).filter(is_eligible), member)
    }

    /// Starts a transfer to a voter with more disk space, if there is one and the last attempt is long enough
    /// ago. Called on every tick of a leader.
    pub(super) fn transfer_leadership_if_full(&mut self, env: &Environment, queues: &mut WorkQueues) {
        if self.member.transferee().is_some() || env.now_ms < self.followers.next_transfer_ms {
            return;
        }
        let Some(successor) = self.successor_with_space(env, queues) else { return };
        let interval_ms = limits::FULL_DISK_TRANSFER_INTERVAL_TIMEOUTS * env.config.election_timeout_ms();
        self.followers.next_transfer_ms = env.now_ms + interval_ms;
        env.counters.disk_full_transfers.increment();
        self.member.transfer_leader(successor, env, queues);
    }

    /// Wakes a hibernating leader that should transfer leadership because its disk is full.
    pub(super) fn wake_for_full_disk_transfer(&mut self, env: &Environment, queues: &mut WorkQueues) {
        if self.is_hibernating() && self.successor_with_space(env, queues).is_some() {
            self.member.wake_up(env, queues);
        }
    }

    /// Handles this node's disk becoming full or having space again. Only hibernating groups need this call;
    /// the others notice the change on their next tick or response.
    pub(crate) fn on_space_changed(&mut self, shared: &mut Shared) {
        self.wake_for_full_disk_transfer(&shared.env, &mut shared.queues);
        self.member.report_changed_space(&shared.env, &mut shared.outbox);
    }
}
