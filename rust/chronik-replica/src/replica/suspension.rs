//! Suspends the vote of a replica whose disk has lost votes and acknowledgements.
//!
//! The log of a rolled-back disk is a valid earlier state, so the replica keeps it and follows as a
//! [learner](crate::VoterStatus::Learner). It may vote again after it has passed the read gate: a majority
//! that does not include it has then confirmed the leader, and the replica has everything that this leader
//! had committed. This is the recovery protocol of Viewstamped Replication. The broker drives it.
//!
//! After an unclean stop, the group may be unable to elect a leader without this replica. The broker then sets a
//! [`VoteFloor`](crate::VoteFloor) from the reports of all voters:
//!
//! - The replica stays a learner up to the floor's term, which covers every vote and acknowledgement that it has lost.
//! - In later terms it votes as if its log were the most recent one reported. That log has every committed entry that
//!   still exists, so the winner has them too.
//!
//! No timeout ends a suspension or lowers a floor.

use chronik_wire::types::NodeId;

use super::Replica;
use crate::shared::{Environment, Shared, WorkQueues};

impl Replica {
    /// Stops the replica from voting and leading, and its acknowledgements from counting toward a quorum.
    pub(crate) fn suspend_voting(&mut self, env: &Environment, queues: &mut WorkQueues) {
        let member = &mut self.member;
        if member.is_stopped() {
            return;
        }
        member.set_suspended(true);
        member.withdraw_if_suspended(env);
        member.mark_dirty(queues);
    }

    /// Lets a suspended replica vote again.
    pub(crate) fn end_suspension(&mut self, shared: &mut Shared) {
        if self.member.is_suspended() {
            self.member.set_suspended(false);
            self.on_voter_status_changed(&shared.env, &mut shared.queues);
        }
    }

    /// Ends the suspension if another of exactly three voters has diverged and will never vote again.
    ///
    /// No majority without this replica can then exist, so it could never pass the read gate. Voting is safe,
    /// because every decision also needs the remaining voter, which has lost nothing.
    pub(super) fn on_voter_diverged(&mut self, diverged: u64, shared: &mut Shared) {
        let voters = self.member.members().voters();
        if voters.len() == 3 && voters.contains(&diverged) {
            self.end_suspension(shared);
        }
    }

    /// Suspends the replica because its log lacks synced entries that it had acknowledged to the leader.
    pub(super) fn suspend_for_lost_entries(
        &mut self,
        leader: NodeId,
        acknowledged: u64,
        shared: &mut Shared,
    ) {
        tracing::error!(
            key = ?self.key(),
            node = %self.member.node(),
            %leader,
            acknowledged,
            last_index = self.member.last_index().0,
            "the disk lost synced entries that this replica had acknowledged; it does not vote until it has caught up; \
             unless the disk was restored from a copy, check that it honors fsync"
        );
        shared.env.counters.acknowledged_entries_lost.increment();
        shared.outbox.disk_activity.has_lost_entries = true;
        self.suspend_voting(&shared.env, &mut shared.queues);
    }
}
