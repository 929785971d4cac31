//! Serves a fetch from the partitions whose reads continue, without waiting at any gate.
//!
//! The response leaves the other partitions out, for a few round trips at most. They keep their state in the
//! subscription, with any pending change. If a continuing read reaches the end of its log, all results are discarded, and
//! the fetch waits at the gates like any other.

use chronik_mutants::{Mutant, is_injected};
use chronik_replica::Host;

use super::ActiveFetch;

impl ActiveFetch {
    /// Returns whether the response is ready. `needs_all` rules out leaving partitions out.
    pub(crate) async fn continue_reads(&mut self, needs_all: bool) -> bool {
        let now_ms = self.context.broker.runtime.now_ms();
        let max_wait_ms = if needs_all { 0 } else { self.long_poll_deadline_ms - self.context.arrived_ms };
        let continuing = self.subscription.take_continuing(max_wait_ms, now_ms);
        if continuing.is_empty() {
            return false;
        }
        self.add_partitions(continuing);
        self.read_partitions().await;
        let (backlogs, options) = (&mut self.subscription.backlogs, &self.options);
        self.is_continuing =
            self.partitions.iter().all(|part| backlogs.advance(part, options)) && self.has_result();
        if !self.is_continuing {
            self.subscription.put_back(std::mem::take(&mut self.partitions));
            return false;
        }
        if is_injected(Mutant::LeftOutChangeForgotten) {
            self.subscription.changes().take_changes();
        }
        self.renew_confirmations(now_ms).await;
        true
    }

    /// Enters the gates of the continuing partitions. Later fetches take their results.
    async fn renew_confirmations(&mut self, now_ms: u64) {
        let backlogs = &mut self.subscription.backlogs;
        let due = self.partitions.iter().enumerate().filter(|(_, part)| backlogs.needs_renewal(part, now_ms));
        let due: Vec<_> =
            due.filter_map(|(position, part)| part.key().map(|key| (position, key, key))).collect();
        let (ticket, deadline) = (self.ticket, self.gate_deadline);
        let enter = move |host: &mut Host, key| host.enter_gate_with_ticket(key, ticket, deadline);
        for (position, gate) in self.context.broker.hosts.run_per_shard(due, enter).await {
            if let Ok(gate) = gate {
                backlogs.on_renewal(&self.partitions[position], self.context.arrived_ms, gate);
            }
        }
    }
}
