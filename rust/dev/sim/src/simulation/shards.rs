//! Schedules and runs the work of the shards: turns, syncs, reads that wait for the disk, and background log tasks.

use chronik_broker::PeerMessage;
use chronik_replica::{LogTaskKind, SyncJob};
use chronik_wire::types::NodeId;

use super::{Simulation, faults};
use crate::environment::{Event, PendingSync, ShardEvent, ShardId};
use crate::node::Node;

/// Mean duration of one step of a background log task on a disk without latency, in microseconds.
const LOG_TASK_STEP_US: u64 = 3_000;
/// Mean duration of a read that misses the page cache, in microseconds. It is long enough for an election or
/// a truncation to happen in the meantime.
const COLD_READ_US: u64 = 40_000;
/// Interval at which a sync or a log task checks whether its disk is still stalled, in microseconds.
const STALL_POLL_US: u64 = 50_000;

impl Simulation {
    /// Schedules the turns and log tasks that the shards of a node need.
    pub(super) fn schedule_shard_work(&self, id: NodeId, node: &Node) {
        for (index, shard) in node.shards.iter().enumerate() {
            let id = ShardId { node: id, incarnation: node.incarnation, index };
            if !shard.turn_scheduled.get() && shard.needs_turn() {
                shard.turn_scheduled.set(true);
                let after_us = 1 + self.random.below(node.turn_us.get());
                self.env.schedule_after(after_us, Event::Shard(id, ShardEvent::Turn));
            }
            for kind in LogTaskKind::ALL.into_iter().filter(|kind| shard.begin_log_task(*kind)) {
                self.schedule_log_task_step(id, kind);
            }
        }
    }

    pub(super) fn on_shard_event(&mut self, id: ShardId, event: ShardEvent) {
        let Some(node) = self.servers.node_in_incarnation(id.node, id.incarnation) else { return };
        if self.servers.is_frozen(id.node) {
            return self.servers.defer(id.node, Event::Shard(id, event));
        }
        let shard = &node.shards[id.index];
        let is_stalled = || self.servers.get(id.node).is_some_and(|server| server.disk.is_stalled);
        match event {
            ShardEvent::Turn => self.run_turn(id),
            ShardEvent::Synced(_) | ShardEvent::LogTask(_) if is_stalled() => {
                self.env.schedule_after(STALL_POLL_US, Event::Shard(id, event));
            }
            ShardEvent::Synced(end) => {
                node.journal.iter().for_each(|journal| journal.step(&self.env));
                let report = match end {
                    PendingSync::Job(job) => job.run(),
                    PendingSync::Report(report) => report,
                };
                let has_failed = report.has_failed();
                shard.host.borrow_mut().on_synced(report);
                self.env.trace_event(3, id.node.0 as u64, 0);
                if has_failed && self.faults.is_healed() {
                    // The sync failed before the faults were healed, but the replica stops only now, so its node was
                    // not restarted when the fault ended.
                    faults::restart_if_replica_stopped(&mut self.servers, &[id.node]);
                }
            }
            ShardEvent::ColdRead(read) => {
                read.run();
                shard.host.borrow_mut().on_cold_read_done(read.key());
            }
            ShardEvent::LogTask(kind) => {
                let has_more_steps = shard.step_log_task(kind);
                self.env.trace_event(7, id.node.0 as u64, u64::from(has_more_steps));
                if has_more_steps {
                    self.schedule_log_task_step(id, kind);
                }
            }
        }
    }

    fn schedule_log_task_step(&self, id: ShardId, kind: LogTaskKind) {
        let Some(server) = self.servers.get(id.node) else { return };
        let slowdown_us = server.disk.mean_sync_us().saturating_sub(self.plan.cluster.sync_us);
        let after_us = 1 + self.random.exponential(LOG_TASK_STEP_US + slowdown_us);
        self.env.schedule_after(after_us, Event::Shard(id, ShardEvent::LogTask(kind)));
    }

    fn run_turn(&mut self, id: ShardId) {
        let Some(output) = self.servers.run_turn(id) else { return };
        for read in output.cold_reads {
            let after_us = 1 + self.random.exponential(COLD_READ_US);
            self.env.schedule_after(after_us, Event::Shard(id, ShardEvent::ColdRead(read)));
        }
        if let Some(job) = output.sync {
            self.start_sync(id, job);
        }
        for (to, key, message) in output.messages {
            self.send((id.node, to), PeerMessage::Replica(key, message));
        }
        let Some(node) = self.servers.node(id.node) else { return };
        let mut host = node.shards[id.index].host.borrow_mut();
        host.set_congested_peers(self.bottlenecks.congested_peers(id.node));
        if self.plan.workload.wide_readers > 0 {
            let level = node.broker.node().membership.active_level();
            self.env.replica_watch.borrow_mut().on_turn(id.node, level, &host, self.env.now_us());
        }
    }

    /// Starts a sync with a random duration. A real sync makes its data durable at some point during the
    /// call; here that is randomly either the start or the end.
    fn start_sync(&self, id: ShardId, job: SyncJob) {
        let Some(disk) = self.servers.get(id.node).map(|server| &server.disk) else { return };
        let duration_us = 1 + self.random.exponential(disk.mean_sync_us()) + disk.sync_delay_us;
        let early = self.random.chance(500);
        let end = if early { PendingSync::Report(job.run()) } else { PendingSync::Job(job) };
        self.env.schedule_after(duration_us, Event::Shard(id, ShardEvent::Synced(end)));
    }
}
