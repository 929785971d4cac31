//! Tracks which replicas of a host are waiting for a turn, a tick, a sync or a background task.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use chronik_wire::types::PartitionKey;

use super::environment::Environment;
use super::turn_signal::TurnSignal;
use crate::awake::AwakeReplicas;
use crate::catch_up::CatchUp;
use crate::dirty::DirtyReplicas;
use crate::limits;
use crate::new_members::NewMemberSlots;

/// The work that replicas have requested from their host.
pub(crate) struct WorkQueues {
    /// The replicas that have work for the next turn.
    pub(crate) dirty: DirtyReplicas,
    /// The replicas that need ticks.
    pub(crate) awake: AwakeReplicas,
    /// The replicas at which reads may be waiting. These reads need ticks even if the replica hibernates.
    pub(crate) reading: BTreeSet<PartitionKey>,
    /// Whether the next turn may have status requests or responses to send.
    pub(crate) has_status_work: bool,
    /// The times of the most recent ticks, at most one election timeout's worth. Cleared when no replica is
    /// awake.
    recent_ticks_ms: VecDeque<u64>,
    /// The slots of the new members that are catching up with groups led here.
    pub(crate) new_member_slots: NewMemberSlots,
    /// The slots of the followers that are sent entries from disk.
    pub(crate) catch_up: CatchUp,
    /// The replicas whose logs have writes that no sync job covers yet.
    pub(crate) unsynced: BTreeSet<PartitionKey>,
    /// The replicas that wait to store their commit index, in order. Each is listed once.
    pub(crate) commit_writes: VecDeque<PartitionKey>,
    /// The replicas that have a snapshot to store or old segment files to delete.
    pub(crate) snapshotting: BTreeSet<PartitionKey>,
    /// The replicas that have not executed their current compaction plan.
    pub(crate) uncompacted: BTreeSet<PartitionKey>,
    /// The replicas that may have closed segments to index or verify.
    pub(crate) closed_segments: BTreeSet<PartitionKey>,
    /// The replicas whose only remaining segment work is verification, which has the lowest priority.
    pub(crate) unverified_segments: BTreeSet<PartitionKey>,
    signal: Arc<TurnSignal>,
}

impl WorkQueues {
    pub(super) fn new(signal: Arc<TurnSignal>, catch_up_bytes_max: usize) -> WorkQueues {
        WorkQueues {
            dirty: DirtyReplicas::new(),
            awake: AwakeReplicas::default(),
            reading: BTreeSet::new(),
            commit_writes: VecDeque::new(),
            has_status_work: false,
            recent_ticks_ms: VecDeque::new(),
            new_member_slots: NewMemberSlots::default(),
            catch_up: CatchUp::new(catch_up_bytes_max),
            unsynced: BTreeSet::new(),
            snapshotting: BTreeSet::new(),
            uncompacted: BTreeSet::new(),
            closed_segments: BTreeSet::new(),
            unverified_segments: BTreeSet::new(),
            signal,
        }
    }

    /// Records the time of a tick. One that only reads needed is ignored, because the pause before the next tick
    /// must not be mistaken for overload.
    pub(crate) fn record_tick(&mut self, env: &Environment) {
        if self.awake.is_empty() {
            return;
        }
        if self.recent_ticks_ms.len() >= env.config.election_ticks {
            self.recent_ticks_ms.pop_front();
        }
        self.recent_ticks_ms.push_back(env.now_ms);
    }

    /// Starts the ticks of a replica. The turn lets the I/O layer notice that the host needs them.
    pub(crate) fn start_ticking(&mut self, key: PartitionKey) {
        self.awake.insert(key);
        self.mark_dirty(key);
    }

    /// Stops the ticks of a replica. If it was the last one awake, the recorded tick times are cleared,
    /// because the pause before the next tick must not be mistaken for overload.
    pub(crate) fn stop_ticking(&mut self, key: PartitionKey) {
        self.awake.remove(key);
        if self.awake.is_empty() {
            self.recent_ticks_ms.clear();
        }
    }

    /// Returns the time without a response after which a leader treats a follower as unresponsive. This is
    /// the time that one election timeout currently takes for an idle group. It exceeds the configured
    /// timeout on an overloaded host, where heartbeats are sent late through no fault of the follower.
    pub(crate) fn unresponsive_timeout_ms(&self, env: &Environment) -> u64 {
        let configured_ms = env.config.election_timeout_ms();
        let first_ms = self.recent_ticks_ms.front().copied().unwrap_or(env.now_ms);
        let elapsed_ms = env.now_ms.saturating_sub(first_ms);
        let idle_ms = elapsed_ms * self.awake.idle_tick_interval(&env.config) as u64;
        idle_ms.clamp(configured_ms, limits::UNRESPONSIVE_TIMEOUT_FACTOR_MAX * configured_ms)
    }

    /// Schedules the replica for a turn.
    pub(crate) fn mark_dirty(&mut self, key: PartitionKey) {
        self.dirty.insert(key);
        self.signal.request_turn();
    }

    /// Starts the ticks for the reads of a replica. The turn lets the I/O layer notice that the host needs ticks.
    pub(crate) fn add_reading(&mut self, key: PartitionKey) {
        self.reading.insert(key);
        self.request_statuses();
    }

    /// Schedules a turn that sends the status messages that are due.
    pub(crate) fn request_statuses(&mut self) {
        self.has_status_work = true;
        self.signal.request_turn();
    }

    /// Cancels the ticks, syncs, slots and background tasks of a stopped replica.
    pub(crate) fn cancel_work(&mut self, key: PartitionKey) {
        self.stop_ticking(key);
        self.unsynced.remove(&key);
        self.new_member_slots.release(key);
        self.catch_up.forget_partition(key);
        self.snapshotting.remove(&key);
        self.uncompacted.remove(&key);
        self.closed_segments.remove(&key);
        self.unverified_segments.remove(&key);
    }

    /// Starts a turn and returns the replicas that take part. Work that arrives during the turn does not wake the I/O layer.
    pub(crate) fn begin_turn(&mut self) -> Vec<PartitionKey> {
        self.signal.begin_turn();
        self.dirty.take_for_turn()
    }

    /// Ends a turn, and requests another one if work is left.
    pub(super) fn end_turn(&mut self) {
        self.signal.end_turn();
        if !self.dirty.is_empty() {
            self.signal.request_turn();
        }
    }
}
