//! What all clients of a run saw together: the history that the checker judges, how far they have proved the logs to
//! reach, what no well-behaved client may be told, and what they met that is rare.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_history::{Event, History, Operation, Status, Text};
use chronik_wire::types::NodeId;

use super::{TopicPartition, admin};
use crate::coverage::CoverageCounters;
use crate::environment::Environment;

/// What clients saw until now.
pub(crate) struct Observations {
    env: Rc<Environment>,
    /// How fast the slowest clock of a node runs, in per mille: waits that it measures take longer by as much.
    slowest_clock_per_mille: u64,
    history: RefCell<History>,
    /// The largest end that anybody has proved, by key.
    confirmed_ends: RefCell<BTreeMap<Text, i64>>,
    acknowledged: Cell<u64>,
    violations: RefCell<Vec<String>>,
    /// What clients met that is rare.
    coverage: CoverageCounters,
}

/// An operation under way.
pub(super) struct PendingOperation {
    event_index: usize,
    node: NodeId,
    invoked_us: u64,
}

/// What had happened to clients when the state of the cluster was taken.
pub(crate) struct HistoryCheckpoint {
    event_count: usize,
    at_ns: u64,
    confirmed_ends: BTreeMap<Text, i64>,
}

impl Observations {
    pub(super) fn new(env: &Rc<Environment>, slowest_clock_per_mille: u64) -> Observations {
        Observations {
            env: Rc::clone(env),
            slowest_clock_per_mille,
            history: RefCell::default(),
            confirmed_ends: RefCell::default(),
            acknowledged: Cell::new(0),
            violations: RefCell::default(),
            coverage: CoverageCounters::default(),
        }
    }

    /// Writes down that an operation of a client begins. Complete it with [`record_completion`](Observations::record_completion).
    pub(super) fn record_invocation(
        &self,
        client: &Text,
        node: NodeId,
        key: &Text,
        operation: Operation,
    ) -> PendingOperation {
        let mut event = Event::invoked(self.env.stamp_ns(), client.clone(), key.clone(), operation);
        event.node = Some(node.0);
        let invoked_us = self.env.now_us();
        PendingOperation { event_index: self.history.borrow_mut().push(event), node, invoked_us }
    }

    /// Writes down how an operation ended.
    pub(super) fn record_completion(
        &self,
        pending: &PendingOperation,
        error: i16,
        status: Status,
        set_result: impl FnOnce(&mut Operation),
    ) {
        let mut history = self.history.borrow_mut();
        let Some(event) = history.events.get_mut(pending.event_index) else { return };
        event.returned_ns = Some(self.env.stamp_ns());
        event.error = error;
        event.status = status;
        set_result(&mut event.operation);
        self.env.print_operation(|| chronik_history::describe(event));
    }

    /// Writes down that something not of a client begins: a phase.
    pub(crate) fn record_marker(&self, operation: Operation) {
        let mut event = Event::invoked(self.env.stamp_ns(), "sim", "", operation);
        event.returned_ns = Some(self.env.stamp_ns());
        event.status = Status::Ok;
        self.history.borrow_mut().push(event);
    }

    /// How late an answer may be: what the node was asked to wait at most, on a clock that may run slow. `None`
    /// if the node stood still meanwhile.
    pub(super) fn latency_bound_ms(&self, pending: &PendingOperation, wait_ms: u64) -> Option<u64> {
        let disturbed = self.env.was_impaired_since(pending.node, pending.invoked_us);
        (!disturbed).then(|| wait_ms * 1_000 / self.slowest_clock_per_mille.max(1))
    }

    /// The largest end that anybody has proved.
    pub(super) fn confirmed_end(&self, partition: &TopicPartition) -> i64 {
        self.confirmed_ends.borrow().get(&partition.key).copied().unwrap_or(0)
    }

    /// An answer has shown that a log reaches so far.
    pub(super) fn confirm_end(&self, partition: &TopicPartition, end: i64) {
        let mut confirmed_ends = self.confirmed_ends.borrow_mut();
        let known = confirmed_ends.entry(partition.key.clone()).or_default();
        *known = (*known).max(end);
    }

    /// A send was acknowledged.
    pub(super) fn count_acknowledged(&self) {
        self.acknowledged.set(self.acknowledged.get() + 1);
    }

    /// How many sends were acknowledged.
    pub(crate) fn acknowledged(&self) -> u64 {
        self.acknowledged.get()
    }

    /// A client was told what no well-behaved client may be told.
    pub(super) fn report_violation(&self, client: &Text, text: &str) {
        self.violations.borrow_mut().push(format!("{client}: {text}"));
    }

    /// All complaints, once.
    pub(crate) fn take_violations(&self) -> Vec<String> {
        self.violations.take()
    }

    /// A client met something rare.
    pub(super) fn record_path(&self, path: &'static str) {
        self.coverage.record_path(path);
    }

    /// What clients met that is rare.
    pub(crate) fn coverage_counts(&self) -> BTreeMap<String, u64> {
        self.coverage.counts()
    }

    /// The whole history, once.
    pub(crate) fn take_history(&self) -> History {
        self.history.take()
    }

    /// What has happened so far.
    pub(crate) fn checkpoint(&self) -> HistoryCheckpoint {
        let event_count = self.history.borrow().events.len();
        HistoryCheckpoint {
            event_count,
            at_ns: self.env.stamp_ns(),
            confirmed_ends: self.confirmed_ends.borrow().clone(),
        }
    }

    /// What came later has not happened. Returns the history up to now, which is complete.
    pub(super) fn rewind_to(&self, checkpoint: &HistoryCheckpoint) -> History {
        self.confirmed_ends.replace(checkpoint.confirmed_ends.clone());
        let full_history = self.history.take();
        let mut kept = full_history.events.get(..checkpoint.event_count).unwrap_or_default().to_vec();
        // An answer that came later has not been given: how these operations end is open.
        let is_open =
            |event: &&mut Event| event.returned_ns.is_none_or(|returned_ns| returned_ns > checkpoint.at_ns);
        kept.iter_mut().filter(is_open).for_each(Event::discard_response);
        // Nobody promises to read what comes back of a topic that is recreated all the time.
        kept.retain(|event| !admin::is_about_churned_topic(event));
        self.history.replace(History { events: kept });
        full_history
    }
}
