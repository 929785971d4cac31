//! The events that the I/O layer delivers to a host: ticks, messages, peers going up or down, and the results
//! of disk jobs.

use chronik_wire::types::{NodeId, PartitionKey};

use super::Host;
use super::log_tasks::{LogTask, LogTaskKind, LogTaskReport};
use super::sync::SyncReport;
use crate::config::VoterStatus;
use crate::disk_space::DiskSpace;
use crate::gate::STATUS_KEY;
use crate::message::ReplicaMessage;

impl Host {
    /// Advances the host by one tick. After a pause, the I/O layer calls this only once and not once per
    /// missed tick, because the missed ticks would only trigger needless elections.
    pub fn on_tick(&mut self, now_ms: u64) {
        self.check_disk(now_ms);
        self.release_unused_tails(now_ms);
        self.tick_reads();
        let shared = &mut self.replicas.shared;
        self.early.drop_expired(now_ms, &shared.env.counters);
        // Skip the tick while the replicas have a backlog. Otherwise Raft's timers would expire before the
        // queued votes and heartbeats are even sent, and each election would cause the next one. The metadata
        // group takes part in every turn, so it is still ticked.
        if shared.queues.dirty.has_backlog() {
            shared.env.counters.ticks_skipped.increment();
            if shared.queues.awake.contains(PartitionKey::META) {
                self.replicas.with_replica(PartitionKey::META, |replica, shared| replica.tick(shared));
            }
            return;
        }
        shared.queues.record_tick(&shared.env);
        self.review_next_batch();
        self.grant_catch_up_slots();
        for key in self.replicas.shared.queues.awake.advance_tick() {
            self.replicas.with_replica(key, |replica, shared| replica.tick(shared));
        }
        self.replicas.shared.queues.dirty.on_ticked();
        self.store_commit_indexes(crate::limits::COMMIT_WRITES_PER_TICK_MAX);
    }

    fn store_commit_indexes(&mut self, count: usize) {
        for _ in 0..count {
            let Some(key) = self.replicas.shared.queues.commit_writes.pop_front() else { return };
            self.replicas.with_replica(key, |replica, shared| replica.store_commit_index(shared));
        }
    }

    /// Measures the free space and the latency of the disk, so that leadership moves away from a full or stalled
    /// one. Every tick does this. The I/O layer also calls it periodically, because a host whose groups all hibernate
    /// gets no ticks.
    pub fn check_disk(&mut self, now_ms: u64) {
        let env = &mut self.replicas.shared.env;
        env.advance_clock(now_ms);
        env.disk_space.measure_if_due(&*env.disk, env.config.disk_reserve_bytes, env.now_ms);
        env.disk_monitor.sample(env.now_ms);
        let space = env.disk_space.space();
        let before = std::mem::replace(&mut env.disk_stalls, env.disk_monitor.stalls());
        let stalls = &env.disk_stalls;
        let has_stall_changed = *stalls != before
            && (stalls.is_stalled || before.is_stalled || stalls.stalled_peers != before.stalled_peers);
        if std::mem::replace(&mut self.published_space, space) != space || has_stall_changed {
            self.review(self.partition_keys().collect::<Vec<_>>());
        }
    }

    /// Releases the cached log entries that no follower or consumer needs, and returns the size of the remaining
    /// ones. Every tick does this. The I/O layer also calls it periodically, to return the memory to the system.
    pub fn release_unused_tails(&mut self, now_ms: u64) -> usize {
        self.replicas.shared.env.advance_clock(now_ms);
        self.tails.release_unused_if_due(&mut self.replicas);
        self.tails.total_bytes()
    }

    /// Whether this host avoids leadership because its disk is full.
    pub fn is_disk_full(&self) -> bool {
        self.replicas.shared.env.disk_space.space() != DiskSpace::Available
    }

    /// Whether this host avoids leadership because its disk has stalled.
    pub fn is_disk_stalled(&self) -> bool {
        self.replicas.shared.env.disk_stalls.is_stalled
    }

    /// Sets the nodes for which the I/O layer has a long queue of unsent messages. Leaders send them fewer appends at
    /// a time.
    pub fn set_congested_peers(&mut self, peers: Vec<NodeId>) {
        self.replicas.shared.env.congested = peers;
    }

    /// Delivers a message from a replica on another node. After a restart, the message is buffered until its
    /// sender has checked this node's disk for a rollback (see [`Host::release_peer_messages`]). It is also
    /// buffered briefly if its group does not exist here yet. A message for a replica that could not be
    /// opened is dropped, as if this node were down.
    pub fn on_message(&mut self, from: NodeId, key: PartitionKey, message: ReplicaMessage) {
        // Statuses need no rollback check: a replica has one only after it has processed its leader's messages.
        if key == STATUS_KEY {
            return self.on_status_message(from, message);
        }
        if let Some(held) = self.held.as_mut().filter(|held| held.should_hold(from)) {
            return held.push(from, key, message);
        }
        if self.unopened.contains(key) {
            return;
        }
        if !self.replicas.contains(key) {
            return self.early.push(key, from, message, &self.replicas.shared.env.counters);
        }
        self.replicas.with_replica(key, |replica, shared| {
            replica.on_message(from, message, shared);
            replica.review_hibernation(&shared.env, &mut shared.queues);
        });
    }

    /// Sets whether the votes and acknowledgements of this node count. The default is `Voter`, so a node that
    /// does not know its status yet must set `Learner` before it creates replicas. The designated leader of a
    /// new group campaigns once it becomes a voter.
    pub fn set_voter_status(&mut self, voter_status: VoterStatus) {
        if std::mem::replace(&mut self.replicas.shared.env.voter_status, voter_status) != voter_status {
            self.replicas.for_each_replica(|replica, shared| {
                replica.on_voter_status_changed(&shared.env, &mut shared.queues)
            });
        }
    }

    /// Notifies the replicas that a node has left the [`LiveNodes`](crate::LiveNodes).
    /// `certain` means that the node is
    /// known to have been killed or stopped, so the groups that it led start an election without waiting for
    /// their election timeouts.
    pub fn on_peer_down(&mut self, node: NodeId, certain: bool) {
        let shared = &mut self.replicas.shared;
        shared.env.board.on_peer_down(node);
        shared.env.disk_monitor.on_peer_down(node);
        shared.queues.catch_up.forget_node(node);
        self.review_dependents(node, |replica| replica.on_peer_down(node, certain));
    }

    /// Notifies the replicas that a node has entered the [`LiveNodes`](crate::LiveNodes) or has restarted.
    pub fn on_peer_up(&mut self, node: NodeId) {
        self.review_dependents(node, |replica| replica.on_peer_up(node));
    }

    /// Delivers the result of a sync job. The report is ignored unless that job is in flight.
    pub fn on_synced(&mut self, report: SyncReport) {
        self.sync.on_synced(report, &mut self.replicas);
    }

    /// Reports that the [`ColdRead`](super::ColdRead) of a partition has finished, so that its leader resumes
    /// sending.
    pub fn on_cold_read_done(&mut self, key: PartitionKey) {
        self.replicas
            .with_replica(key, |replica, shared| replica.raft_member().on_cold_read_done(&mut shared.queues));
    }

    /// Whether [`take_log_task`](Self::take_log_task) may return a task of this kind.
    pub fn has_pending_log_task(&self, kind: LogTaskKind) -> bool {
        self.log_tasks.has_pending(kind, &self.replicas.shared.queues)
    }

    /// Starts the next background task of a kind. Returns `None` if there is no work, or if a task of that
    /// kind is already running.
    pub fn take_log_task(&mut self, kind: LogTaskKind) -> Option<LogTask> {
        self.log_tasks.take_task(kind, &mut self.replicas)
    }

    /// Delivers the result of a background task. The report is ignored if its replica has been removed since.
    pub fn on_log_task_done(&mut self, report: LogTaskReport) {
        self.log_tasks.on_done(report, &mut self.replicas);
    }

    /// Writes the missing index files of all logs for as long as `should_continue` returns true, so that the
    /// next start has little to scan. Blocks on the disk, and is meant for shutdown.
    pub fn write_index_files(&mut self, should_continue: impl Fn() -> bool) {
        self.store_commit_indexes(usize::MAX);
        self.log_tasks.write_index_files(&should_continue, &mut self.replicas);
    }

    /// Grants the free catch-up slots to waiting followers, and makes their leaders send them entries (see
    /// `catch_up`).
    pub(super) fn grant_catch_up_slots(&mut self) {
        let replicas = &mut self.replicas;
        while !replicas.shared.env.read_budget.is_exhausted()
            && let Some((key, follower)) =
                replicas.shared.queues.catch_up.grant_next_slot(replicas.shared.env.now_ms)
        {
            replicas.with_replica(key, |replica, shared| {
                replica.raft_member().resume_catch_up(follower, &shared.env, &mut shared.queues)
            });
        }
    }
}
