//! The combined observations of all clients of a run: the history for the checker, the highest observed end
//! offset of each partition, the violations that clients detect themselves, and coverage counters.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_history::{Event, History, Operation, Status, Text};
use chronik_wire::types::NodeId;

use super::deliveries::Deliveries;
use super::schema_ledger::SchemaLedger;
use super::{TopicPartition, admin};
use crate::coverage::CoverageCounters;
use crate::environment::Environment;
use crate::finding::Finding;
use crate::plan::ClusterPlan;

/// The default of `group.share.delivery.count.limit`.
const SHARE_DELIVERY_LIMIT: usize = 5;

/// Everything that the clients have observed so far.
pub(crate) struct Observations {
    env: Rc<Environment>,
    /// The rate of the slowest node clock, where 1,000 is simulated time. Timeouts on that node take
    /// correspondingly longer.
    slowest_clock_per_mille: u64,
    /// The plan's `producer.id.expiration.ms`.
    producer_expiry_ms: Option<u64>,
    pub(super) share_delivery_limit: usize,
    history: RefCell<History>,
    pub(super) deliveries: RefCell<Deliveries>,
    /// The node that has acknowledged the latest writes at an ordinary address, by partition key.
    leaders: RefCell<BTreeMap<Text, ObservedLeader>>,
    /// The highest end offset that any response has shown, by partition key.
    observed_end_offsets: RefCell<BTreeMap<Text, i64>>,
    acknowledged: Cell<u64>,
    /// Number of fetches that have moved their client's position.
    pub(crate) advancing_fetches: Cell<u64>,
    pub(super) schemas: RefCell<SchemaLedger>,
    findings: RefCell<Vec<Finding>>,
    /// The rare paths that clients have encountered.
    coverage: CoverageCounters,
}

/// A node that has acknowledged all writes to a partition between two times, in microseconds.
#[derive(Clone, Copy)]
pub(super) struct ObservedLeader {
    pub(super) node: NodeId,
    pub(super) since_us: u64,
    pub(super) until_us: u64,
}

/// An operation in flight.
pub(super) struct PendingOperation {
    event_index: usize,
    node: NodeId,
    pub(super) invoked_us: u64,
}

/// The state of the observations at the time of a cluster snapshot.
pub(crate) struct HistoryCheckpoint {
    event_count: usize,
    at_ns: u64,
    observed_end_offsets: BTreeMap<Text, i64>,
    schemas: SchemaLedger,
}

impl Observations {
    pub(super) fn new(env: &Rc<Environment>, plan: &ClusterPlan) -> Observations {
        Observations {
            env: Rc::clone(env),
            slowest_clock_per_mille: plan.slowest_clock_per_mille(),
            producer_expiry_ms: plan.setting("producer.id.expiration.ms"),
            share_delivery_limit: plan
                .setting("group.share.delivery.count.limit")
                .unwrap_or(SHARE_DELIVERY_LIMIT),
            deliveries: RefCell::default(),
            leaders: RefCell::default(),
            history: RefCell::default(),
            observed_end_offsets: RefCell::default(),
            acknowledged: Cell::new(0),
            advancing_fetches: Cell::new(0),
            schemas: RefCell::default(),
            findings: RefCell::default(),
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
        (!was_impaired).then(|| self.on_slowest_clock(wait_ms))
    }

    /// Returns the simulated time in which the slowest clock advances by `duration`, in the same unit.
    pub(super) fn on_slowest_clock(&self, duration: u64) -> u64 {
        duration * 1_000 / self.slowest_clock_per_mille.max(1)
    }

    /// Whether a partition may forget a producer that has been idle for this long.
    pub(super) fn may_expire_within(&self, idle_ms: u64) -> bool {
        self.producer_expiry_ms.is_some_and(|expiry_ms| idle_ms >= expiry_ms)
    }

    /// Records that a node has acknowledged a write at its ordinary address. That shows only that the node led the partition
    /// after the write was sent at `until_us`, because a pause may have delayed the response.
    pub(super) fn record_leader(&self, partition: &TopicPartition, node: NodeId, until_us: u64) {
        let earlier = self.latest_leader(partition).filter(|earlier| earlier.node == node);
        let since_us = earlier.map_or(until_us, |earlier| earlier.since_us);
        self.leaders.borrow_mut().insert(partition.key.clone(), ObservedLeader { node, since_us, until_us });
    }

    pub(super) fn latest_leader(&self, partition: &TopicPartition) -> Option<ObservedLeader> {
        self.leaders.borrow().get(&partition.key).copied()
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
    pub(super) fn report(&self, finding: Finding) {
        self.findings.borrow_mut().push(finding);
    }

    /// Removes and returns the violations that clients have reported.
    pub(crate) fn take_findings(&self) -> Vec<Finding> {
        self.findings.take()
    }

    /// Counts one occurrence of a rare path.
    pub(super) fn record_rare_path(&self, path: &'static str) {
        self.coverage.record_rare_path(path);
    }

    /// Returns how often clients encountered each rare path.
    pub(crate) fn coverage_counts(&self) -> BTreeMap<String, u64> {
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
        (0..).zip(&mut kept).for_each(|(number, event)| event.number = number);
        self.history.replace(History { events: kept });
        full_history
    }
}
