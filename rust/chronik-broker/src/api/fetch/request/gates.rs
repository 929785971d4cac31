//! The confirmation of a Fetch request: of the quiet partitions together, and of each visited one at its read gate.
//!
//! A *straggler* is a partition whose gate is still closed when other partitions have something to return. It
//! fails after `GATE_STRAGGLER_MS_MAX`. The wait for the response of a distant leader does not count toward that
//! time, up to `GATE_DISTANT_STRAGGLER_MS_MAX` or the measured round-trip time. A forwarded partition waits here
//! too, for the gate of another node.

use std::future::poll_fn;
use std::task::{Context, Poll, Waker};

use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{GateDeadline, GateWait, Host};
use chronik_wire::api::ApiKey;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::NodeId;

use super::ActiveFetch;
use crate::api::fetch::partition_state::{FetchState, PartitionFetch};
use crate::api::fetch::replica_steps::{self, FetchSpec, ReadPermit};
use crate::limits;
use crate::shard::errors;
use crate::state::counters::increment;
use crate::state::interception::faults::Faults;

impl ActiveFetch {
    /// Lists the witnesses that must confirm the partitions that are still quiet.
    pub(super) fn begin_confirmation(&mut self) {
        if !is_injected(Mutant::QuietPartitionsUnconfirmed) {
            self.unconfirmed.extend(self.subscription.witnesses().cloned());
        }
    }

    /// Whether any partition has yet to be confirmed by another node.
    pub(super) fn needs_confirmation(&self) -> bool {
        self.may_admit_more() || self.has_gated_partition()
    }

    /// Whether quiet or `Unresolved` partitions may still have to enter their gates.
    fn may_admit_more(&self) -> bool {
        !self.unconfirmed.is_empty() || self.metadata_gate.is_some()
    }

    /// Requests fresh statuses from the witnesses of the quiet partitions, which also repeats a lost request. When no
    /// more can arrive in time, admits the partitions that have changed or are not confirmed, so that their gates decide.
    pub(super) async fn confirm_quiet_partitions(&mut self, faults: &Faults) {
        if self.unconfirmed.is_empty() {
            return;
        }
        let (broker, ticket, deadline) = (&self.context.broker, self.ticket, self.straggler_deadline());
        let now_ms = broker.runtime.now_ms();
        let in_contact_at_ms = (now_ms >= deadline.if_silent_ms).then_some(now_ms);
        self.unconfirmed
            .retain(|witnesses| !broker.hosts.own_host().borrow_mut().poll_witnesses(witnesses, ticket));
        let failed = self.unconfirmed.extract_if(.., |witnesses| {
            now_ms >= deadline.at_ms || !broker.node.statuses.can_confirm(witnesses, ticket, in_contact_at_ms)
        });
        let failed: Vec<_> = failed.collect();
        if !failed.is_empty() {
            self.subscription.end_quiet_where(|witnesses| witnesses.is_some_and(|own| failed.contains(own)));
        }
        if self.unconfirmed.is_empty() {
            self.admit_changed_partitions(faults).await;
        }
    }

    /// Returns when to check the confirmation again if nothing changes.
    pub(super) fn next_check_ms(&self) -> u64 {
        let check_ms = self.stragglers.check_ms;
        if self.unconfirmed.is_empty() { check_ms } else { check_ms.min(self.straggler_deadline().at_ms) }
    }

    /// Returns the deadline of a wait that delays other partitions.
    pub(super) fn straggler_deadline(&self) -> GateDeadline {
        let after = |wait_ms: u64| self.gate_deadline.at_ms.min(self.context.arrived_ms + wait_ms);
        // With a limit below the round-trip time, busy partitions would starve a distant one permanently.
        let distant_ms =
            self.context.broker.node.statuses.longest_round_trip_ms() + limits::GATE_STRAGGLER_MS_MAX;
        GateDeadline {
            at_ms: after(distant_ms.max(limits::GATE_DISTANT_STRAGGLER_MS_MAX)),
            if_silent_ms: after(limits::GATE_STRAGGLER_MS_MAX),
        }
    }

    /// Decides once per interval whether the `Gated` partitions are overdue, and fails them if their gates have missed
    /// the request's own deadline.
    pub(super) async fn check_stragglers(&mut self) {
        let now_ms = self.context.broker.runtime.now_ms();
        if now_ms < self.stragglers.check_ms {
            return;
        }
        self.stragglers.postpone_check(now_ms);
        poll_gates(&mut self.partitions, &mut Context::from_waker(Waker::noop()));
        if now_ms >= self.gate_deadline.at_ms + limits::GATE_GRACE_MS {
            self.partitions.iter_mut().for_each(PartitionFetch::give_up_at_gate);
        }
        if self.watermark_calls.is_empty() {
            self.request_watermarks();
        }
        let GateDeadline { at_ms, if_silent_ms } = self.straggler_deadline();
        let due_ms = match self.most_promising_wait().await {
            Some(GateWait::Response) => {
                self.stragglers.entries_due_ms = now_ms + limits::GATE_STRAGGLER_MS_MAX;
                at_ms
            }
            Some(GateWait::Entries) => self.stragglers.entries_due_ms.min(at_ms),
            Some(GateWait::Contact) => if_silent_ms,
            // The results are on their way from other shards or nodes.
            None => at_ms,
        };
        self.stragglers.are_overdue = now_ms >= due_ms && !self.may_admit_more();
    }

    /// Returns the partitions whose result reaches the end of the log to their gates, where they wait for the writes
    /// that were acknowledged with `acks=1` before the request arrived.
    pub(super) async fn gate_missing_writes(&mut self) {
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
        self.stragglers.postpone_check(self.context.broker.runtime.now_ms());
    }

    pub(super) fn has_gated_partition(&self) -> bool {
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
    /// The leader is notified of a consumer that is redirected to it, so that it serves that consumer for a while.
    pub(super) async fn finish_failed_gates(&mut self) {
        let failed = self.select_partitions(|part| {
            let FetchState::GateFailed { permit, error } = *part.state() else { return None };
            let key = permit.target.key;
            let redirect_to = self.redirect_target(part);
            let code = errors::from_gate_error(
                error,
                (ApiKey::Fetch, self.options.version),
                self.context.retry_for(key),
            );
            Some((
                key,
                (FetchSpec::new(permit.target, &part.request, &self.options), permit, code, redirect_to),
            ))
        });
        if failed.iter().any(|(.., (.., redirect_to))| redirect_to.is_some()) {
            // An earlier request may have been lost with the link.
            self.request_watermarks();
        }
        let finish =
            |host: &mut Host, (spec, permit, code, redirect_to): (_, ReadPermit, _, Option<NodeId>)| {
                let result = replica_steps::result_after_gate_failure(host, &spec, permit, code)?;
                if redirect_to.is_some() {
                    host.report_failed_read(permit.target.key);
                }
                Some((result, redirect_to))
            };
        let mut redirects = Vec::new();
        for (position, result) in self.context.broker.hosts.run_per_shard(failed, finish).await {
            let part = &mut self.partitions[position];
            match result {
                Ok(Some((data, redirect_to))) => {
                    increment(&self.context.broker.node.counters.fetches_refused_by_gate);
                    part.finish(data);
                    redirects.extend(redirect_to.map(|leader| (position, leader)));
                }
                Ok(None) => part.skip_gate(),
                Err(_) => part.fail(ErrorCode::NOT_LEADER_OR_FOLLOWER),
            }
        }
        if !redirects.is_empty() {
            // Boxed, so that this rare case does not enlarge the future of every request.
            Box::pin(self.redirect_to_leaders(redirects)).await;
        }
    }
}

/// Waits until all gates have responded. Waiting for one after the other keeps the cost linear in their number.
pub(super) async fn all_gates(partitions: &mut [PartitionFetch]) {
    for position in 0..partitions.len() {
        poll_fn(|task| if partitions[position].poll_gate(task) { Poll::Ready(()) } else { Poll::Pending })
            .await;
        if is_injected(Mutant::PendingGateSkipped) {
            partitions.iter_mut().for_each(PartitionFetch::skip_gate);
        }
    }
}

/// Waits until at least one more gate has responded.
pub(super) async fn any_gate(partitions: &mut [PartitionFetch]) {
    poll_fn(|task| if poll_gates(partitions, task) > 0 { Poll::Ready(()) } else { Poll::Pending }).await;
}

/// Takes the responses of the gates, and returns their number.
fn poll_gates(partitions: &mut [PartitionFetch], task: &mut Context<'_>) -> usize {
    partitions.iter_mut().map(|part| usize::from(part.is_waiting_at_gate() && part.poll_gate(task))).sum()
}
