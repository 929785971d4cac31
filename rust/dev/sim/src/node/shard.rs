//! One shard of a node. Its turns, syncs and background tasks interleave freely with those of the other shards, as on a
//! thread of its own.

use std::cell::{Cell, Ref, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use chronik_broker::{Broker, HostTask, Hosts, ShardSender};
use chronik_replica::{Host, LogTask, LogTaskKind, Replica, TurnOutput};
use chronik_transport::connection::RequestBudget;
use chronik_wire::types::PartitionKey;
use parking_lot::Mutex;

/// Number of bytes that a background log task processes in one step.
const LOG_TASK_STEP_BYTES: u64 = 2_000;

/// The tasks that other shards have sent to a shard. They run before its next turn.
#[derive(Default)]
pub(super) struct Inbox(Mutex<Vec<HostTask>>);

impl ShardSender for Inbox {
    fn send(&self, task: HostTask) {
        self.0.lock().push(task);
    }
}

pub(crate) struct Shard {
    pub(crate) broker: Rc<Broker>,
    pub(crate) host: Rc<RefCell<Host>>,
    pub(crate) turn_scheduled: Cell<bool>,
    pub(super) inbox: Arc<Inbox>,
    pub(super) budget: Rc<RequestBudget>,
    /// The background log tasks in progress, at most one per kind.
    log_tasks: RefCell<BTreeMap<LogTaskKind, LogTask>>,
}

impl Shard {
    pub(super) fn new(broker: Rc<Broker>, inbox: Arc<Inbox>, budget: Rc<RequestBudget>) -> Shard {
        let host = Rc::clone(broker.hosts().own_host());
        Shard { broker, host, turn_scheduled: Cell::new(false), inbox, budget, log_tasks: RefCell::default() }
    }

    pub(crate) fn needs_turn(&self) -> bool {
        self.host.borrow().needs_turn() || !self.inbox.0.lock().is_empty()
    }

    pub(crate) fn run_inbox(&self) {
        let tasks = std::mem::take(&mut *self.inbox.0.lock());
        tasks.into_iter().for_each(|task| task(&mut self.host.borrow_mut()));
    }

    /// Runs one turn of the replica host, and announces any leader changes.
    pub(crate) fn run_turn(&self, now_ms: u64) -> TurnOutput {
        let output = self.host.borrow_mut().turn(now_ms);
        self.broker.process_replica_reports();
        output
    }

    /// Starts the next background log task of `kind`, unless one is in progress. Returns whether a task was
    /// started.
    pub(crate) fn begin_log_task(&self, kind: LogTaskKind) -> bool {
        let mut log_tasks = self.log_tasks.borrow_mut();
        if !self.host.borrow().has_pending_log_task(kind) || log_tasks.contains_key(&kind) {
            return false;
        }
        log_tasks.extend(self.host.borrow_mut().take_log_task(kind).map(|task| (kind, task)));
        log_tasks.contains_key(&kind)
    }

    /// Runs one step of the log task of `kind`. Returns whether more steps remain.
    pub(crate) fn step_log_task(&self, kind: LogTaskKind) -> bool {
        let mut log_tasks = self.log_tasks.borrow_mut();
        let Some(task) = log_tasks.get_mut(&kind) else { return false };
        let Some(report) = task.step(LOG_TASK_STEP_BYTES) else { return true };
        log_tasks.remove(&kind);
        self.broker.on_log_task_done(report);
        false
    }
}

/// The replicas of all shards of a node, borrowed for inspection.
pub(crate) struct NodeReplicas<'a>(pub(super) Vec<Ref<'a, Host>>);

impl NodeReplicas<'_> {
    pub(crate) fn get(&self, key: PartitionKey) -> Option<&Replica> {
        self.0[Hosts::shard_of(key, self.0.len())].replica(key)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Replica> {
        self.0.iter().flat_map(|host| host.replicas())
    }
}
