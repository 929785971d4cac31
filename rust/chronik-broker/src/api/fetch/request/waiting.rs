//! The one loop in which a Fetch request waits: for statuses, metadata, read gates, other nodes and records.
//!
//! Each pass advances the request as far as its state allows, and then waits for anything that can advance it further.
//! The logs are read only while their records could end the request (see [`ActiveFetch::may_read`]). Until then,
//! changes accumulate in the watch, so a busy partition is read once however often it changes at the gate.

use std::rc::Rc;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::api::ApiKey;
use chronik_wire::types::PartitionKey;

use super::ActiveFetch;
use super::gates::{all_gates, any_gate};
use crate::api::fetch::partition_state::PartitionFetch;
use crate::api::fetch::subscription::Event;
use crate::limits;
use crate::shard::{errors, response_memory};
use crate::state::counters::increment;
use crate::state::interception::faults::Faults;

impl ActiveFetch {
    /// Returns when the response can be sent. The partitions that are known to have changed must have been admitted.
    pub(crate) async fn wait_for_results(&mut self, faults: &Faults) {
        let broker = Rc::clone(&self.context.broker);
        let (runtime, counters) = (&*broker.runtime, &broker.node.counters);
        self.begin_confirmation();
        let mut gate_entered_us = self.needs_confirmation().then(|| runtime.now_us());
        if gate_entered_us.is_some() {
            self.context.add_trace_step("waits at the read gate");
        }
        let mut is_parked = false;
        loop {
            let status_update = broker.node.statuses.next_update();
            self.confirm_quiet_partitions(faults).await;
            self.check_stragglers().await;
            if let Some(entered_us) = gate_entered_us.take_if(|_| !self.needs_confirmation()) {
                let waited_us = runtime.now_us().saturating_sub(entered_us);
                counters.gate_timings.add(waited_us);
                self.gate_wait_ms = waited_us / 1_000;
            }
            if self.may_read() {
                self.visit_changed_partitions(&self.subscription.changes().take_changes());
                self.finish_failed_gates().await;
                self.read_partitions().await;
                if self.has_gated_partition() && self.has_result() {
                    self.partitions.iter_mut().for_each(PartitionFetch::give_up_at_gate);
                    continue;
                }
                self.gate_missing_writes().await;
            }
            let wake_ms = if self.needs_confirmation() {
                self.next_check_ms()
            } else if self.wait_for_memory().await {
                continue;
            } else if self.can_respond() || runtime.now_ms() >= self.long_poll_deadline_ms {
                return;
            } else {
                if !std::mem::replace(&mut is_parked, true) {
                    increment(&counters.fetches_parked);
                    self.context.add_trace_step("waits for records");
                }
                self.long_poll_deadline_ms
            };
            self.wait_for_change(status_update, wake_ms).await;
        }
    }

    /// Whether a result would end the request, because nothing but stragglers is left to be confirmed.
    fn may_read(&self) -> bool {
        self.stragglers.are_overdue || !self.needs_confirmation()
    }

    /// If the response is empty for lack of memory, waits until other responses are sent or their clients are
    /// disconnected. Returns true if the partitions should be read again. Otherwise they get a retriable error, because
    /// clients take an empty success for the end of the log.
    async fn wait_for_memory(&mut self) -> bool {
        if !self.partitions.iter().any(|part| part.lacks_memory) || self.record_bytes() > 0 {
            return false;
        }
        let (runtime, config) = (&self.context.broker.runtime, &self.context.broker.node.config);
        config.reached_limits.record(
            "response_memory",
            format_args!(
                "delaying a fetch of {}: unsent responses fill their share of the memory limit of {} MiB; \
                 check for consumers that do not read, or raise --memory-limit",
                self.context.connection.peer,
                config.memory.limit_bytes() >> 20
            ),
        );
        let wait_ms = if self.context.connection.is_forwarded {
            limits::FORWARDED_FETCH_MEMORY_WAIT_MS
        } else {
            limits::FETCH_MEMORY_WAIT_MS
        };
        let deadline_ms = self.long_poll_deadline_ms.max(self.context.arrived_ms + wait_ms);
        while runtime.now_ms() < deadline_ms {
            runtime.sleep_until(runtime.now_ms() + limits::FETCH_MEMORY_CHECK_MS).await;
            if response_memory::admits_large_batch(&config.memory, self.subscription.has_consumed()) {
                // Without this, all waiting fetches would read again for memory that only a few of them get.
                self.admission = response_memory::charge(&config.memory, limits::LOG_READ_BUFFER_BYTES / 2);
                for part in &mut self.partitions {
                    part.lacks_memory = false;
                    part.mark_for_reread();
                }
                return true;
            }
        }
        let code = errors::try_again(ApiKey::Fetch, self.options.version);
        let lacking = self.partitions.iter_mut().filter(|part| part.lacks_memory);
        lacking.filter(|_| !is_injected(Mutant::EmptyWithoutMemory)).for_each(|part| part.fail(code));
        false
    }

    /// Waits for one change and records it, or waits until `wake_ms`.
    async fn wait_for_change(&mut self, status_update: impl Future<Output = ()>, wake_ms: u64) {
        let (may_read, is_gated) = (self.may_read(), self.has_gated_partition());
        if may_read {
            self.start_forwarded_polls();
        }
        let ActiveFetch { context, subscription, partitions, unconfirmed, metadata_gate, .. } = self;
        let gates = async { if may_read { any_gate(partitions).await } else { all_gates(partitions).await } };
        tokio::select! {
            biased;
            Some(is_current) = async { Some(metadata_gate.as_mut()?.await) } => self.retry_unresolved(is_current).await,
            () = gates, if is_gated => if may_read {
                // A straggler may precede the others in the order in which they consume `max_bytes`.
                self.partitions.iter_mut().for_each(PartitionFetch::mark_for_reread);
            },
            () = status_update, if !unconfirmed.is_empty() => {}
            event = subscription.next_event(), if may_read => match event {
                Event::Changed(changed) => self.visit_changed_partitions(&changed),
                Event::PollEnded(node, response) => self.on_forwarded_poll(node, response),
            },
            () = context.broker.runtime.sleep_until(wake_ms) => {}
        }
    }

    /// Has the changed partitions read again. The quiet ones have been confirmed, so they need not enter their gates.
    fn visit_changed_partitions(&mut self, changed: &[PartitionKey]) {
        debug_assert!(self.unconfirmed.is_empty(), "a quiet partition is read before it is confirmed");
        let woken: Vec<_> = changed.iter().filter_map(|key| self.subscription.take_quiet(*key)).collect();
        if !woken.is_empty() {
            self.add_partitions(woken);
        }
        self.record_changes(changed);
    }
}
