//! The end of a replica: by a storage fault, a broken invariant, or removal. Everybody who waits is answered.

use chronik_wire::types::NodeId;

use super::Replica;
use super::leader::report_leader_change;
use crate::error::AppendError;
use crate::gate::GateErrorKind;
use crate::limits;
use crate::shared::{Environment, Outbox, Shared};

impl Replica {
    /// Stops for good. Raft is not touched any more, so this node answers nobody and leadership moves.
    pub(crate) fn stop(&mut self, reason: String, shared: &mut Shared) {
        let member = &mut self.member;
        if member.is_stopped() {
            return;
        }
        tracing::error!(key = ?member.key(), node = %member.node(), reason, "replica stopped");
        shared.env.counters.replicas_stopped.increment();
        // Read before the mark: afterwards nothing asks raft.
        let leader = member.other_leader();
        member.stop(reason);
        self.stop_notices_left = limits::STOP_NOTICES_MAX;
        if member.hibernation.is_hibernating() {
            member.wake_others(&shared.env, &mut shared.outbox);
        }
        self.fail_waiters(
            GateErrorKind::Stopped,
            &AppendError::Storage,
            leader,
            &shared.env,
            &mut shared.outbox,
        );
        if std::mem::take(&mut self.last_leadership.is_leader) {
            shared.env.counters.leaderships_lost.increment();
            report_leader_change(leader, Vec::new(), &self.member, &mut shared.outbox, &mut shared.queues);
        }
        self.followers.end_leadership();
        self.readies.clear();
        self.prefix_transfer.clear();
        self.incoming_snapshot.clear();
        shared.queues.cancel_work(self.key());
    }

    /// A periodic check: a stopped replica wakes its group a few more times, in case the first message was lost or the
    /// others were hibernating without it.
    pub(super) fn repeat_stop_notice(&mut self, env: &Environment, outbox: &mut Outbox) {
        if let Some(remaining) = self.stop_notices_left.checked_sub(1) {
            self.stop_notices_left = remaining;
            self.member.wake_others(env, outbox);
        }
    }

    /// The replica leaves this node.
    pub(crate) fn on_removed(&mut self, env: &Environment, outbox: &mut Outbox) {
        let hint = self.member.other_leader();
        self.fail_waiters(GateErrorKind::Removed, &AppendError::NotLeader { hint }, hint, env, outbox);
    }

    fn fail_waiters(
        &mut self,
        gate_error: GateErrorKind,
        queued_error: &AppendError,
        hint: Option<NodeId>,
        env: &Environment,
        outbox: &mut Outbox,
    ) {
        let Replica { member, state, read_index, appends, .. } = self;
        read_index.fail_all(gate_error, member, env);
        read_index.reject_all_requests(hint, member, env, outbox);
        appends.fail_all(queued_error, &state.producers, env);
        self.wake_parked();
    }

    /// This replica is no member any more: whoever waits here is sent elsewhere. It stays until it is removed, and says
    /// nothing more.
    pub(super) fn leave_group(&mut self, env: &Environment) {
        let Replica { member, read_index, .. } = self;
        member.set_has_left(true);
        env.counters.members_left.increment();
        read_index.fail_all(GateErrorKind::Removed, member, env);
        if member.is_leader() {
            // Somebody who was elected with its own removal in the log. The others elect again.
            member.forget_leader(env);
        }
        self.wake_parked();
    }
}
