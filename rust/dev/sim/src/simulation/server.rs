//! The state of one node that outlives its incarnations: its disk, its clock and its counters. The running
//! process is a [`Node`].

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use chronik_broker::{BrokerCounters, NodeStatus};
use chronik_log::UnsyncedPolicy;
use chronik_replica::ReplicaCounters;
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;

use super::node_disk::NodeDisk;
use crate::environment::{Environment, Event, Incarnation, TimerKind};
use crate::node::{Node, NodeClock, StartParams};
use crate::plan::ClusterPlan;
use crate::random::{Random, SharedRandom};

/// Delay before a failed start is retried, in microseconds.
const RESTART_DELAY_US: u64 = 500_000;

/// A node of the cluster, whether it is running or not.
pub(super) struct Server {
    pub(super) disk: NodeDisk,
    /// The highest cluster level that the installed release supports.
    pub(super) max_level: Level,
    /// The only initial member, if the cluster was recovered from the data of one node.
    pub(super) recovered_from: Option<NodeId>,
    clock: Rc<NodeClock>,
    replica_counters: Arc<ReplicaCounters>,
    broker_counters: Arc<BrokerCounters>,
    running: Option<Node>,
    incarnations: Incarnation,
    /// The faults that currently freeze the node.
    frozen_by: BTreeSet<usize>,
    /// The events that arrived while the node was frozen.
    backlog: Vec<Event>,
    /// The error of the last start, if it failed.
    start_error: Option<String>,
    restart_scheduled: bool,
    /// Whether the node has been permanently removed from the cluster.
    is_removed: bool,
}

impl Server {
    /// Creates a node with an empty disk, without starting it.
    pub(super) fn new(clock_per_mille: u64, sync_us: u64, random: &SharedRandom) -> Server {
        Server {
            disk: NodeDisk::new(sync_us),
            max_level: Level::LATEST,
            recovered_from: None,
            clock: Rc::new(NodeClock::new(clock_per_mille, random)),
            replica_counters: Arc::default(),
            broker_counters: Arc::default(),
            running: None,
            incarnations: 0,
            frozen_by: BTreeSet::new(),
            backlog: Vec::new(),
            start_error: None,
            restart_scheduled: false,
            is_removed: false,
        }
    }

    /// Returns the process, if it is running.
    pub(super) fn node(&self) -> Option<&Node> {
        self.running.as_ref()
    }

    /// Returns the number of start attempts, which is also the latest incarnation.
    pub(super) fn latest_incarnation(&self) -> Incarnation {
        self.incarnations
    }

    pub(super) fn clock(&self) -> &NodeClock {
        &self.clock
    }

    pub(super) fn is_frozen(&self) -> bool {
        !self.frozen_by.is_empty()
    }

    /// Whether the node has been permanently removed from the cluster.
    pub(super) fn is_removed(&self) -> bool {
        self.is_removed
    }

    /// Marks the node as removed, so that it is never started again.
    pub(super) fn mark_removed(&mut self) {
        self.is_removed = true;
    }

    /// Returns the error of the last start, or an empty string if it succeeded.
    pub(super) fn start_error(&self) -> String {
        self.start_error.clone().unwrap_or_default()
    }

    /// Whether the last start failed.
    pub(super) fn has_last_start_failed(&self) -> bool {
        self.start_error.is_some()
    }

    /// Whether the node is running with no stopped replica, although opening a file has failed for lack of
    /// descriptors.
    pub(super) fn has_survived_rejected_opens(&self) -> bool {
        let are_replicas_running =
            |node: &Node| node.replicas().iter().all(|replica| replica.stop_reason().is_none());
        self.disk.files().rejected_opens() > 0 && self.running.as_ref().is_some_and(are_replicas_running)
    }

    /// Whether the node reported corruption, or a restore from an older copy, on a disk that never failed.
    pub(super) fn raised_false_alarm(&self) -> bool {
        let counters = self.counters();
        !self.disk.has_ever_failed() && counters["damage_refusals"] + counters["disk_rollbacks"] > 0
    }

    /// Whether the node saw a replica lose acknowledged entries, or two committed logs differ.
    pub(super) fn saw_conflicting_logs(&self) -> bool {
        self.replica_counters.acknowledged_entries_lost.get() + self.replica_counters.log_conflicts.get() > 0
    }

    /// Returns the node's counters, summed over all incarnations.
    pub(super) fn counters(&self) -> BTreeMap<String, u64> {
        let mut counters = self.replica_counters.to_map();
        self.broker_counters.snapshot(&mut counters);
        counters
    }

    /// Starts the node, unless it is running or removed. A failed start is retried later if the disk is
    /// intact.
    pub(super) fn start(
        &mut self,
        id: NodeId,
        contacts: Vec<NodeId>,
        plan: &ClusterPlan,
        env: &Rc<Environment>,
        mut random: Random,
    ) {
        if self.running.is_some() || self.is_removed {
            return;
        }
        self.incarnations += 1;
        env.set_impaired(id, false);
        let incarnation = self.incarnations;
        let started = Node::start(StartParams {
            id,
            contacts,
            incarnation,
            max_level: self.max_level,
            initial_members: self
                .recovered_from
                .map_or_else(|| (1..=plan.nodes).map(NodeId).collect(), |node| vec![node]),
            plan,
            env,
            disk: self.disk.files(),
            clock: Rc::clone(&self.clock),
            replica_counters: &self.replica_counters,
            broker_counters: &self.broker_counters,
            random: random.fork(incarnation),
        });
        match started {
            Ok(node) => {
                env.print_event(|| format!("node {id} starts (incarnation {incarnation})"));
                env.record_node_status(id, NodeStatus::Running, "started");
                let offset_us = random.below(10_000);
                for kind in
                    [TimerKind::Tick, TimerKind::Heartbeat, TimerKind::Retention, TimerKind::Compaction]
                {
                    env.schedule_after(offset_us, Event::Timer(id, incarnation, kind));
                }
                self.running = Some(node);
                self.start_error = None;
            }
            Err(error) => {
                env.print_event(|| format!("node {id} cannot start: {error}"));
                self.start_error = Some(error.to_string());
                // The process exits, and its supervisor restarts it.
                self.disk.files().simulate_process_kill();
                if !self.disk.is_corrupt() && !std::mem::replace(&mut self.restart_scheduled, true) {
                    env.schedule_after(RESTART_DELAY_US, Event::Restart(id));
                }
            }
        }
    }

    /// Whether the installed release supports the cluster level that the disk requires.
    pub(super) fn can_release_open_disk(&self) -> bool {
        let levels = chronik_log::read_levels(self.disk.files()).ok().flatten();
        levels.is_none_or(|levels| levels.required <= self.max_level)
    }

    /// Records that the scheduled restart is due, so that another one can be scheduled.
    pub(super) fn clear_scheduled_restart(&mut self) {
        self.restart_scheduled = false;
    }

    /// Kills the process without a clean shutdown. Returns the process and its deferred events, or `None` if
    /// it is not running.
    pub(super) fn kill(
        &mut self,
        id: NodeId,
        policy: UnsyncedPolicy,
        env: &Environment,
    ) -> Option<(Node, Vec<Event>)> {
        let node = self.running.take()?;
        // Drop the node's unfinished tasks. The only side effect is that other tasks may be woken.
        let tasks = env.tasks.borrow_mut().remove_node_tasks(id);
        drop(tasks);
        env.set_impaired(id, true);
        env.record_node_status(id, NodeStatus::Down, "crashed");
        self.frozen_by.clear();
        self.disk.crash(policy);
        Some((node, std::mem::take(&mut self.backlog)))
    }

    /// Freezes the node on behalf of `fault`. Returns false if it is not running.
    pub(super) fn freeze(&mut self, fault: usize) -> bool {
        self.running.is_some() && {
            self.frozen_by.insert(fault);
            true
        }
    }

    /// Queues an event until the node thaws.
    pub(super) fn defer(&mut self, event: Event) {
        self.backlog.push(event);
    }

    /// Ends the freeze of `fault`. Returns the deferred events, unless another fault still freezes the node.
    pub(super) fn thaw(&mut self, fault: usize, now_us: u64) -> Option<Vec<Event>> {
        if !self.frozen_by.remove(&fault) || self.is_frozen() {
            return None;
        }
        if let Some(node) = &self.running {
            node.thaw(now_us);
        }
        Some(std::mem::take(&mut self.backlog))
    }
}
