//! The end of a replica: by a storage fault, a broken invariant, or removal. Everybody who waits is answered.

use chronik_wire::types::NodeId;

use super::Replica;
use super::lead::tell;
use crate::error::AppendError;
use crate::gate::GateErrorKind;
use crate::limits;
use crate::shared::Shared;

/// Stops for good. Raft is not touched any more, so this node answers nobody and leadership moves.
pub(crate) fn stop(replica: &mut Replica, reason: String, shared: &mut Shared) {
    let member = &mut replica.member;
    if member.is_stopped() {
        return;
    }
    tracing::error!(key = ?member.key(), node = %member.node(), reason, "replica stopped");
    shared.counters.replicas_stopped.increment();
    // Read before the mark: afterwards nothing asks raft.
    let leader = member.other_leader();
    member.stop(reason);
    replica.stop_notices_left = limits::STOP_NOTICES_MAX;
    if member.sleep.is_asleep() {
        member.wake_others(shared);
    }
    end(replica, GateErrorKind::Stopped, &AppendError::Storage, leader, shared);
    if std::mem::take(&mut replica.seen.leads) {
        shared.counters.leaderships_lost.increment();
        tell(leader, Vec::new(), &replica.member, shared);
    }
    replica.followers.end_leadership();
    replica.readies.clear();
    replica.prefix.clear();
    replica.incoming_snapshot.clear();
    shared.forget_work(replica.key());
}

/// A periodic check: a stopped replica wakes its group a few more times, in case the first message was lost or the
/// others were hibernating without it.
pub(super) fn repeat_notice(replica: &mut Replica, shared: &mut Shared) {
    if let Some(left) = replica.stop_notices_left.checked_sub(1) {
        replica.stop_notices_left = left;
        replica.member.wake_others(shared);
    }
}

/// The replica leaves this node.
pub(crate) fn on_removed(replica: &mut Replica, shared: &mut Shared) {
    let hint = replica.member.other_leader();
    end(replica, GateErrorKind::Removed, &AppendError::NotLeader { hint }, hint, shared);
}

fn end(
    replica: &mut Replica,
    gate: GateErrorKind,
    queued: &AppendError,
    hint: Option<NodeId>,
    shared: &mut Shared,
) {
    let Replica { member, state, barriers, appends, .. } = replica;
    barriers.fail_all(gate, member, shared);
    barriers.refuse_all(hint, member, shared);
    appends.fail_all(queued, &state.producers, shared);
    replica.wake_parked();
}

/// This replica is no member any more: whoever waits here is sent elsewhere. It stays until it is removed, and says
/// nothing more.
pub(super) fn leave_group(replica: &mut Replica, shared: &mut Shared) {
    let Replica { member, barriers, .. } = replica;
    member.set_has_left(true);
    shared.counters.members_left.increment();
    barriers.fail_all(GateErrorKind::Removed, member, shared);
    if member.leads() {
        // Somebody who was elected with its own removal in the log. The others elect again.
        member.follow_nobody(shared);
    }
    replica.wake_parked();
}
