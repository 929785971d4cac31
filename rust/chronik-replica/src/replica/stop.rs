//! Ends a replica after a storage error, a violated invariant or its removal, and fails all reads and appends
//! that wait on it.

use chronik_wire::types::NodeId;

use super::Replica;
use super::leader::report_leader_change;
use crate::error::AppendError;
use crate::gate::GateErrorKind;
use crate::message::ReplicaMessage;
use crate::shared::{Environment, Outbox, Shared};

impl Replica {
    /// Stops the replica permanently. It no longer takes part in Raft, so if it was the leader, the others
    /// elect a new one.
    pub(crate) fn stop(&mut self, reason: String, shared: &mut Shared) {
        let member = &mut self.member;
        if member.is_stopped() {
            return;
        }
        tracing::error!(key = ?member.key(), node = %member.node(), reason, "replica stopped");
        shared.env.counters.replicas_stopped.increment();
        // Read the leader first, because a stopped member reports none.
        let leader = member.remote_leader();
        member.stop(reason);
        self.report_stop(&mut shared.outbox);
        self.fail_waiters(
            GateErrorKind::Stopped,
            &AppendError::Storage,
            leader,
            &shared.env,
            &mut shared.outbox,
        );
        shared.env.counters.leaderships_lost.add(u64::from(self.last_leadership.is_leader));
        self.withdraw_leadership(leader, shared);
        self.followers.end_leadership();
        self.readies.clear();
        self.prefix_transfer.clear();
        self.incoming_snapshot.clear();
        shared.queues.cancel_work(self.key());
    }

    /// Reports the end of the leadership of a replica that takes no further turn.
    pub(crate) fn withdraw_leadership(&mut self, hint: Option<NodeId>, shared: &mut Shared) {
        if std::mem::take(&mut self.last_leadership.is_leader) {
            report_leader_change(hint, Vec::new(), &self.member, &mut shared.outbox, &mut shared.queues);
        }
    }

    /// Makes the other members contact this stopped replica, so that they notice its silence. It gets no ticks, so
    /// the periodic check repeats this.
    pub(super) fn report_stop(&self, outbox: &mut Outbox) {
        for node in self.member.other_members() {
            outbox.send(node, self.key(), ReplicaMessage::HeartbeatRequest);
        }
    }

    /// Fails all waiting reads and appends, because the replica is being removed from this node.
    pub(crate) fn on_removed(&mut self, env: &Environment, outbox: &mut Outbox) {
        let hint = self.member.remote_leader();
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
        let Replica { member, read_index, appends, .. } = self;
        read_index.fail_all_reads(gate_error, member, env);
        read_index.reject_all_requests(hint, member, env, outbox);
        appends.fail_all(queued_error, env);
        env.board.wake_watches(self.key());
    }

    /// Handles this replica's removal from the group: fails the waiting reads, so that clients retry
    /// elsewhere. The replica stays on the host until the broker removes it.
    pub(super) fn leave_group(&mut self, env: &Environment) {
        let Replica { member, read_index, .. } = self;
        member.set_has_left_group(true);
        env.counters.members_left.increment();
        read_index.fail_all_reads(GateErrorKind::Removed, member, env);
        if member.is_leader() {
            // This replica was elected with its own removal in its log. It steps down, and the others elect a
            // new leader.
            member.forget_leader(env);
        }
        env.board.wake_watches(self.key());
    }
}
