//! What the I/O layer tells a host: time, messages, which other nodes are up or down, what became of its jobs.

use chronik_wire::types::{NodeId, PartitionKey};

use super::Host;
use super::log_tasks::{LogTask, LogTaskKind, LogTaskReport};
use super::peer_events::PeerEvent;
use super::sync::SyncReport;
use crate::config::VoterStatus;
use crate::disk_space::DiskSpace;
use crate::message::ReplicaMessage;

impl Host {
    /// One tick interval passed. After a pause the I/O layer calls this once, not once per missed tick: elections of
    /// the past serve nobody.
    pub fn on_tick(&mut self, now_ms: u64) {
        self.check_disk_space(now_ms);
        let shared = &mut self.replicas.shared;
        self.early.on_tick(now_ms, &shared.env.counters);
        // Raft's time must not run faster than turns come round: votes and heartbeats would be too late before they
        // leave, and each election would cause the next. The metadata group has a place in every turn.
        if shared.queues.dirty.has_backlog() {
            shared.env.counters.ticks_skipped.increment();
            if shared.queues.awake.contains(PartitionKey::META) {
                self.replicas.with(PartitionKey::META, |replica, shared| replica.tick(shared));
            }
            return;
        }
        shared.queues.record_tick(&shared.env);
        self.pending_peer_events.deliver_next_batch(&mut self.replicas);
        self.grant_catch_up_slots();
        for key in self.replicas.shared.queues.awake.take_due() {
            self.replicas.with(key, |replica, shared| replica.tick(shared));
        }
        self.replicas.shared.queues.dirty.on_ticked();
    }

    /// Measures the free disk space, so that leadership leaves a full disk. Every tick does this. The I/O layer also
    /// calls it periodically, because a host whose groups all hibernate gets no ticks.
    pub fn check_disk_space(&mut self, now_ms: u64) {
        let env = &mut self.replicas.shared.env;
        env.advance_clock(now_ms);
        env.disk_space.check(&*env.disk, env.config.disk_reserve_bytes, env.now_ms);
        let (node, space) = (env.config.node, env.disk_space.space());
        if std::mem::replace(&mut self.published_space, space) != space {
            self.pending_peer_events.broadcast(node, PeerEvent::DiskSpaceChanged, &mut self.replicas);
        }
    }

    /// Whether this host avoids leadership because its disk is full.
    pub fn is_disk_full(&self) -> bool {
        self.replicas.shared.env.disk_space.space() != DiskSpace::Available
    }

    /// A message from another node's replica. Messages for a group that does not exist here yet are kept for a
    /// moment; those for one that could not be opened are lost, as they are at a node that is down.
    pub fn on_message(&mut self, from: NodeId, key: PartitionKey, message: ReplicaMessage) {
        if let Some(held) = self.held.as_mut().filter(|held| held.should_hold(from)) {
            return held.push(from, key, message);
        }
        if self.unopened.contains(key) {
            return;
        }
        if !self.replicas.contains(key) {
            return self.early.push(key, from, message, &self.replicas.shared.env.counters);
        }
        self.replicas.with(key, |replica, shared| replica.on_message(from, message, shared));
    }

    /// What the disk of this node is worth to its groups. A host begins as a voter; whoever does not know yet says so
    /// before it creates replicas. Those that were designated to lead a new group do so once they may.
    pub fn set_voter_status(&mut self, voter_status: VoterStatus) {
        if std::mem::replace(&mut self.replicas.shared.env.voter_status, voter_status) != voter_status {
            self.replicas
                .with_each(|replica, shared| replica.on_voter_status(&shared.env, &mut shared.queues));
        }
    }

    /// Another node is down. `certain` means that it was killed or stopped on purpose, so that its groups may
    /// elect at once; else they wait for their own timeouts.
    pub fn on_peer_down(&mut self, node: NodeId, certain: bool) {
        let shared = &mut self.replicas.shared;
        shared.env.down.insert(node);
        shared.queues.catch_up.forget_node(node);
        self.pending_peer_events.broadcast(node, PeerEvent::Down { certain }, &mut self.replicas);
    }

    /// Another node is up, or up again.
    pub fn on_peer_up(&mut self, node: NodeId) {
        self.replicas.shared.env.down.remove(&node);
        self.pending_peer_events.broadcast(node, PeerEvent::Up, &mut self.replicas);
    }

    /// A sync job ended. Reports of jobs that are not under way are ignored.
    pub fn on_synced(&mut self, report: SyncReport) {
        self.sync.on_synced(report, &mut self.replicas);
    }

    /// What a partition's leader wanted from the disk is in memory.
    pub fn on_cold_read(&mut self, key: PartitionKey) {
        self.replicas.with(key, |replica, shared| replica.raft_member().on_cold_read(&mut shared.queues));
    }

    /// Whether [`take_log_task`](Self::take_log_task) may bring something.
    pub fn has_pending_log_task(&self, kind: LogTaskKind) -> bool {
        self.log_tasks.has_pending(kind, &self.replicas.shared.queues)
    }

    /// The next task of a kind; `None` if there is nothing to do or one is under way.
    pub fn take_log_task(&mut self, kind: LogTaskKind) -> Option<LogTask> {
        self.log_tasks.take(kind, &mut self.replicas)
    }

    /// A task ended. Reports of those that are not under way any more are ignored.
    pub fn on_log_task_done(&mut self, report: LogTaskReport) {
        self.log_tasks.on_done(report, &mut self.replicas);
    }

    /// Writes the index files that the logs lack, as far as `should_continue` lets it, so that the next start has little to
    /// read. Blocks on the disk: for a host that is about to end.
    pub fn write_index_files(&mut self, should_continue: impl Fn() -> bool) {
        self.log_tasks.write_index_files(&should_continue, &mut self.replicas);
    }

    /// Followers whose turn has come are sent entries.
    pub(super) fn grant_catch_up_slots(&mut self) {
        let replicas = &mut self.replicas;
        while let Some((key, follower)) =
            replicas.shared.queues.catch_up.grant_next_slot(replicas.shared.env.now_ms)
        {
            replicas.with(key, |replica, shared| {
                replica.raft_member().resume_catch_up(follower, &shared.env, &mut shared.queues)
            });
        }
    }
}
