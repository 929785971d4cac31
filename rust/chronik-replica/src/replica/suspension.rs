//! Suspends the vote of a replica whose disk has forgotten votes and acknowledgements.
//!
//! The log of a rolled-back disk is a valid earlier state, so the replica keeps it and follows like a
//! [learner](crate::VoterStatus::Learner). It may vote again after it has passed the read gate: a majority that does not
//! include it has then confirmed the leader, and the replica holds everything that this leader had committed. This is
//! the recovery protocol of Viewstamped Replication. The broker drives it.

use chronik_wire::types::NodeId;

use super::{Replica, on_voter_status};
use crate::message::ReplicaMessage;
use crate::shared::Shared;

/// The replica stops voting and leading, and its acknowledgements stop counting.
pub(crate) fn suspend(replica: &mut Replica, shared: &mut Shared) {
    let member = &mut replica.member;
    if member.is_stopped() || member.is_suspended() {
        return;
    }
    member.set_suspended(true);
    if member.other_leader().is_none() {
        member.follow_nobody(shared);
    }
    member.wake_up(shared);
    member.mark_dirty(shared);
}

/// The replica votes again.
pub(crate) fn reinstate(replica: &mut Replica, shared: &mut Shared) {
    if replica.member.is_suspended() {
        replica.member.set_suspended(false);
        wake_leader(replica, replica.member.other_leader(), shared);
        on_voter_status(replica, shared);
    }
}

/// Wakes a hibernating leader, which a replica that does not campaign would otherwise never hear from. The response is
/// ignored.
pub(crate) fn wake_leader(replica: &Replica, leader: Option<NodeId>, shared: &mut Shared) {
    if let Some(leader) = leader {
        let request_id = shared.ids.next();
        shared.send(leader, replica.key(), ReplicaMessage::ReadBarrier { request_id, wait_ms: 0 });
    }
}

/// Another voter has diverged and will never vote again. If that leaves two voters, no majority without this replica can
/// exist. Every decision then needs the other one as well, which has forgotten nothing.
pub(super) fn on_voter_diverged(replica: &mut Replica, diverged: u64, shared: &mut Shared) {
    let voters = replica.member.members().voters();
    if voters.len() == 3 && voters.contains(&diverged) {
        reinstate(replica, shared);
    }
}

/// The leader has an acknowledgement for synced entries that this log lacks.
pub(super) fn on_entries_lost(replica: &mut Replica, leader: NodeId, acknowledged: u64, shared: &mut Shared) {
    tracing::error!(
        key = ?replica.key(),
        node = %replica.member.node(),
        %leader,
        acknowledged,
        last_index = replica.member.last_index().0,
        "the disk lost synced entries that this replica had acknowledged; it does not vote until it has caught up; \
         unless the disk was restored from a copy, check that it honors fsync"
    );
    shared.counters.acknowledged_entries_lost.increment();
    shared.disk_activity.has_lost_entries = true;
    suspend(replica, shared);
}
