//! The waits of a Fetch request for confirmation: of the quiet partitions together, and of each visited one at its
//! read gate.
//!
//! A *straggler* is a partition whose gate is still closed when other partitions have something to return. It
//! fails after `GATE_STRAGGLER_MS_MAX`. The wait for the response of a distant leader does not count toward that
//! time, up to `GATE_DISTANT_STRAGGLER_MS_MAX`. A forwarded partition waits here too, for the gate of another node.

use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{GateDeadline, GateErrorKind, GateWait, Host, Role, Witnesses};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{NodeId, PartitionKey};

use super::ActiveFetch;
use crate::api::fetch::partition::{self, FetchSpec};
use crate::api::fetch::progress::{FetchState, PartitionFetch};
use crate::limits;
use crate::state::counters::increment;
use crate::state::node_state::NodeState;
use crate::state::runtime::timeout_at;

/// The interval at which a waiting fetch checks whether it should give up.
const CHECK_INTERVAL_MS: u64 = limits::GATE_STRAGGLER_MS_MAX / 2;

impl ActiveFetch {
    /// Whether any partition has yet to be confirmed by another node.
    pub(crate) fn needs_confirmation(&self) -> bool {
        self.has_gated_partition() || self.subscription.witnesses().next().is_some()
    }

    /// Waits until the witnesses of all quiet partitions have fresh statuses. If they cannot be reached, their
    /// partitions become pending, and each replica's gate decides.
    pub(crate) async fn confirm_quiet_partitions(&mut self) {
        if is_injected(Mutant::QuietPartitionsUnconfirmed) {
            return;
        }
        let broker = Rc::clone(&self.context.broker);
        let (board, ticket, deadline) = (&broker.node.statuses, self.ticket, self.straggler_deadline());
        let mut waiting: Vec<Witnesses> = self.subscription.witnesses().cloned().collect();
        let mut unconfirmed = Vec::new();
        loop {
            let update = board.next_update();
            let now_ms = broker.runtime.now_ms();
            waiting
                .retain(|witnesses| !broker.hosts.own_host().borrow_mut().poll_witnesses(witnesses, ticket));
            unconfirmed.extend(waiting.extract_if(.., |witnesses| {
                now_ms >= deadline.at_ms
                    || !board.can_confirm(
                        witnesses,
                        ticket,
                        (now_ms >= deadline.if_silent_ms).then_some(now_ms),
                    )
            }));
            if waiting.is_empty() {
                break;
            }
            // Polling again after a timeout repeats a lost request.
            timeout_at(&*broker.runtime, deadline.at_ms.min(now_ms + CHECK_INTERVAL_MS), update).await;
        }
        if !unconfirmed.is_empty() {
            self.subscription
                .end_quiet_where(|witnesses| witnesses.is_some_and(|own| unconfirmed.contains(own)));
        }
    }

    /// Returns the deadline of a wait that delays other partitions.
    pub(super) fn straggler_deadline(&self) -> GateDeadline {
        let after = |wait_ms: u64| self.gate_deadline.at_ms.min(self.context.arrived_ms + wait_ms);
        GateDeadline {
            at_ms: after(limits::GATE_DISTANT_STRAGGLER_MS_MAX),
            if_silent_ms: after(limits::GATE_STRAGGLER_MS_MAX),
        }
    }

    /// Waits until no partition is `Gated`, and builds the results of those that have failed.
    pub(crate) async fn wait_for_gates(&mut self) {
        let runtime = Rc::clone(&self.context.broker.runtime);
        let GateDeadline { at_ms, if_silent_ms } = self.straggler_deadline();
        let mut entries_due_ms = if_silent_ms;
        while !self.wait_for_gates_until(runtime.now_ms() + CHECK_INTERVAL_MS).await {
            let now_ms = runtime.now_ms();
            let due_ms = match self.most_promising_wait().await {
                Some(GateWait::Response) => {
                    entries_due_ms = now_ms + limits::GATE_STRAGGLER_MS_MAX;
                    at_ms
                }
                Some(GateWait::Entries) => entries_due_ms.min(at_ms),
                Some(GateWait::Contact) => if_silent_ms,
                // The results are on their way from other shards or nodes.
                None => at_ms,
            };
            let is_straggling = now_ms >= due_ms;
            if is_straggling {
                self.finish_failed_gates().await;
                self.read_partitions().await;
            }
            if (is_straggling && self.has_result())
                || now_ms >= self.gate_deadline.at_ms + limits::GATE_GRACE_MS
            {
                self.partitions.iter_mut().for_each(PartitionFetch::give_up_at_gate);
                break;
            }
            // Partitions that pass later may precede these in the order in which they consume `max_bytes`.
            self.partitions.iter_mut().for_each(PartitionFetch::mark_for_reread);
        }
        self.finish_failed_gates().await;
    }

    /// Lets the partitions whose result reaches the end of the log wait for the writes that were acknowledged with
    /// `acks=1` before the request arrived, and reads them again.
    pub(crate) async fn wait_for_acknowledged_writes(&mut self) {
        let missing = self.select_partitions(|part| part.missing_write().map(|write| (write.0, write)));
        if missing.is_empty() {
            return;
        }
        self.context.add_trace_step("waits for the commit of a write with acks=1");
        let deadline = self.gate_deadline;
        let wait = move |host: &mut Host, (key, write)| host.await_acknowledged(key, write, deadline);
        for (position, gate) in self.context.broker.hosts.run_per_shard(missing, wait).await {
            match gate {
                Ok(gate) => self.partitions[position].return_to_gate(gate),
                Err(_) => self.partitions[position].fail(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            }
        }
        self.wait_for_gates().await;
        self.read_partitions().await;
    }

    /// Waits until all gates have responded. Returns false if some have not by `deadline_ms`.
    async fn wait_for_gates_until(&mut self, deadline_ms: u64) -> bool {
        // Waiting for one gate after the other keeps the cost linear in the number of partitions.
        let mut first_closed = 0;
        let all_open = poll_fn(|task| {
            while self.partitions.get_mut(first_closed).is_some_and(|part| part.poll_gate(task)) {
                first_closed += 1;
                if is_injected(Mutant::PendingGateSkipped) {
                    self.partitions.iter_mut().for_each(PartitionFetch::skip_gate);
                }
            }
            if first_closed == self.partitions.len() { Poll::Ready(()) } else { Poll::Pending }
        });
        if timeout_at(&*self.context.broker.runtime, deadline_ms, all_open).await.is_none() {
            poll_fn(|task| Poll::Ready(self.partitions.iter_mut().for_each(|part| _ = part.poll_gate(task))))
                .await;
        }
        !self.has_gated_partition()
    }

    fn has_gated_partition(&self) -> bool {
        self.partitions.iter().any(PartitionFetch::is_waiting_at_gate)
    }

    /// Returns the wait of the `Gated` partition that is most likely to pass soon.
    async fn most_promising_wait(&self) -> Option<GateWait> {
        let gated = self
            .select_partitions(|part| part.key().filter(|_| part.is_waiting_at_gate()).map(|key| (key, key)));
        let waits =
            self.context.broker.hosts.run_per_shard(gated, |host: &mut Host, key| host.gate_wait(key)).await;
        waits.into_iter().filter_map(|(_, wait)| wait.ok().flatten()).max()
    }

    /// Builds the results of the `GateFailed` partitions.
    ///
    /// A client that chose this follower by its rack is redirected to the leader instead of getting the
    /// error. After an error, some clients (kafka-python, kafkajs) keep fetching from this node for as long
    /// as Metadata lists it, which can be minutes if only its link to the leader is down. The redirect has no
    /// watermarks. It is sent only after a timeout, so two nodes that disagree about the leader cannot bounce a
    /// client back and forth at network speed. The leader is notified, so that it serves the client for a while.
    async fn finish_failed_gates(&mut self) {
        let node = &self.context.broker.node;
        let failed = self.select_partitions(|part| {
            let FetchState::GateFailed { permit, error } = *part.state() else { return None };
            let key = permit.target.key;
            // The other error kinds, a stopped or removed replica, are reported without a wait.
            let timed_out = matches!(error, GateErrorKind::Behind | GateErrorKind::NoLeader);
            let chosen_by_rack = permit.role == Role::Follower && self.options.racks.is_some();
            let redirect_to = (timed_out && chosen_by_rack).then(|| remote_leader(node, key)).flatten();
            Some((
                key,
                (FetchSpec::new(permit.target, &part.request, &self.options), permit, error, redirect_to),
            ))
        });
        let finish = |host: &mut Host, (spec, permit, error, redirect_to)| {
            partition::result_after_gate_failure(host, &spec, permit, error, redirect_to)
        };
        for (position, result) in self.context.broker.hosts.run_per_shard(failed, finish).await {
            let part = &mut self.partitions[position];
            match result {
                Ok(Some(data)) => {
                    increment(&node.counters.fetches_refused_by_gate);
                    part.finish(data);
                }
                Ok(None) => part.skip_gate(),
                Err(_) => part.fail(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            }
        }
    }
}

/// Returns the leader of the partition if it is known and is another node.
fn remote_leader(node: &NodeState, key: PartitionKey) -> Option<NodeId> {
    let leader = node.with_cluster_view(|view| view.leadership(key).and_then(|known| known.leader));
    leader.filter(|leader| *leader != node.config.node)
}
