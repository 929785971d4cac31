//! The combined observations of all clients of a run: the history for the checker, the highest observed end
//! offset of each partition, the violations that clients detect themselves, and coverage counters.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use chronik_history::{Call, Event, History, Operation, Status, Text};
use chronik_sorted::SortedMap;
use chronik_wire::types::NodeId;

use super::schema_ledger::SchemaLedger;
use super::{TopicPartition, admin};
use crate::coverage::CoverageCounters;
use crate::environment::Environment;

/// Everything that the clients have observed so far.
pub(crate) struct Observations {
    env: Rc<Environment>,
    /// The rate of the slowest node clock, where 1,000 is simulated time. Timeouts on that node take
    /// correspondingly longer.
    slowest_clock_per_mille: u64,
    history: RefCell<History>,
    /// The highest end offset that any response has shown, by partition key.
    observed_end_offsets: RefCell<SortedMap<Text, i64>>,
    acknowledged: Cell<u64>,
    /// Number of fetches that have moved their client's position.
    pub(crate) advancing_fetches: Cell<u64>,
    pub(super) schemas: RefCell<SchemaLedger>,
    violations: RefCell<Vec<String>>,
    /// The rare paths that clients have encountered.
    coverage: CoverageCounters,
}

/// An operation in flight.
pub(super) struct PendingOperation {
    event_index: usize,
    node: NodeId,
    invoked_us: u64,
    earlier_memory_waits: u64,
}

/// The state of the observations at the time of a cluster snapshot.
pub(crate) struct HistoryCheckpoint {
    event_count: usize,
    at_ns: u64,
    observed_end_offsets: SortedMap<Text, i64>,
    schemas: SchemaLedger,
}

impl Observations {
    pub(super) fn new(env: &Rc<Environment>, slowest_clock_per_mille: u64) -> Observations {
        Observations {
            env: Rc::clone(env),
            slowest_clock_per_mille,
            history: RefCell::default(),
            observed_end_offsets: RefCell::default(),
            acknowledged: Cell::new(0),
            advancing_fetches: Cell::new(0),
            schemas: RefCell::default(),
            violations: RefCell::default(),
            coverage: CoverageCounters::default(),
        }
    }

    /// Records the start of a client's operation. Complete it with
    /// [`record_completion`](Observations::record_completion).
    pub(super) fn record_invocation(
        &self,
        client: &Text,
        node: NodeId,
        key: &Text,
        operation: Operation,
    ) -> PendingOperation {
        let mut event =
            Event::new_pending(self.env.next_timestamp_ns(), client.clone(), key.clone(), operation);
        event.node = Some(node.0);
        PendingOperation {
            event_index: self.history.borrow_mut().push(event),
            node,
            invoked_us: self.env.now_us(),
            earlier_memory_waits: self.env.fetch_memory_waits(),
        }
    }

    /// Records the result of an operation.
    pub(super) fn record_completion(
        &self,
        pending: &PendingOperation,
        error: i16,
        status: Status,
        set_result: impl FnOnce(&mut Operation),
    ) {
        let mut history = self.history.borrow_mut();
        let Some(event) = history.events.get_mut(pending.event_index) else { return };
        event.returned_ns = Some(self.env.next_timestamp_ns());
        event.error = error;
        event.status = status;
        set_result(&mut event.operation);
        // A fetch that waits in vain for memory returns no records. It may have been forwarded, so every node counts.
        if let Operation::Fetch(Call { result: Some(result), .. }) = &mut event.operation
            && result.records.is_empty()
        {
            result.size_limited |= self.env.fetch_memory_waits() > pending.earlier_memory_waits;
        }
        self.env.print_operation(|| chronik_history::describe(event));
    }

    /// Records an event that belongs to no client, such as the start of a phase.
    pub(crate) fn record_simulator_event(&self, operation: Operation) {
        let mut event = Event::new_pending(self.env.next_timestamp_ns(), "sim", "", operation);
        event.returned_ns = Some(self.env.next_timestamp_ns());
        event.status = Status::Ok;
        self.history.borrow_mut().push(event);
    }

    /// Returns the time within which the response must arrive, in simulated milliseconds. `wait_ms` is the
    /// longest that the node may wait, and is scaled for the slowest clock. Returns `None` if the node was
    /// frozen, slowed or down during the operation.
    pub(super) fn latency_bound_ms(&self, pending: &PendingOperation, wait_ms: u64) -> Option<u64> {
        let was_impaired = self.env.was_impaired_since(pending.node, pending.invoked_us);
        (!was_impaired).then(|| wait_ms * 1_000 / self.slowest_clock_per_mille.max(1))
    }

    /// Returns the highest end offset of a partition that any response has shown, or 0 if none has.
    pub(super) fn observed_end_offset(&self, partition: &TopicPartition) -> i64 {
        self.observed_end_offsets.borrow().get(&partition.key).copied().unwrap_or(0)
    }

    /// Records that a response has shown the partition's end offset to be at least `end`.
    pub(super) fn record_end_offset(&self, partition: &TopicPartition, end: i64) {
        let mut observed_end_offsets = self.observed_end_offsets.borrow_mut();
        let known = observed_end_offsets.entry(partition.key.clone()).or_default();
        *known = (*known).max(end);
    }

    /// Counts an acknowledged batch.
    pub(super) fn record_acknowledged_batch(&self) {
        self.acknowledged.set(self.acknowledged.get() + 1);
    }

    /// Returns the number of acknowledged batches.
    pub(crate) fn acknowledged_batches(&self) -> u64 {
        self.acknowledged.get()
    }

    /// Records that a client observed something that a correct broker never does.
    pub(super) fn report_violation(&self, client: &Text, text: &str) {
        self.violations.borrow_mut().push(format!("{client}: {text}"));
    }

    /// Removes and returns the violations that clients have reported.
    pub(crate) fn take_violations(&self) -> Vec<String> {
        self.violations.take()
    }

    /// Counts one occurrence of a rare path.
    pub(super) fn record_rare_path(&self, path: &'static str) {
        self.coverage.record_rare_path(path);
    }

    /// Returns how often clients encountered each rare path.
    pub(crate) fn coverage_counts(&self) -> SortedMap<String, u64> {
        self.coverage.counts()
    }

    /// Removes and returns the history.
    pub(crate) fn take_history(&self) -> History {
        self.history.take()
    }

    /// Returns a checkpoint to which the observations can be rewound.
    pub(crate) fn checkpoint(&self) -> HistoryCheckpoint {
        let event_count = self.history.borrow().events.len();
        HistoryCheckpoint {
            event_count,
            at_ns: self.env.next_timestamp_ns(),
            observed_end_offsets: self.observed_end_offsets.borrow().clone(),
            schemas: self.schemas.borrow().clone(),
        }
    }

    /// Discards everything observed after a checkpoint. Returns the full history from before the rewind, so
    /// that it can be checked.
    pub(super) fn rewind_to(&self, checkpoint: &HistoryCheckpoint) -> History {
        self.observed_end_offsets.replace(checkpoint.observed_end_offsets.clone());
        self.schemas.borrow_mut().rewind_to(&checkpoint.schemas);
        let full_history = self.history.take();
        let mut kept = full_history.events.get(..checkpoint.event_count).unwrap_or_default().to_vec();
        // Responses that arrived after the checkpoint are discarded, so the outcome of these operations is
        // unknown.
        let is_open =
            |event: &&mut Event| event.returned_ns.is_none_or(|returned_ns| returned_ns > checkpoint.at_ns);
        kept.iter_mut().filter(is_open).for_each(Event::discard_response);
        // The clients that start after the rewind do not read the restored records of the topic that is
        // repeatedly recreated. The checker could not validate that topic's events, so drop them.
        kept.retain(|event| !admin::is_about_churned_topic(event));
        self.history.replace(History { events: kept });
        full_history
    }
}
