//! Which replicas of a host wait for a turn, a tick, a sync or a background task.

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
    /// Replicas with something to do in the next turn.
    pub(crate) dirty: DirtyReplicas,
    /// Replicas that want ticks.
    pub(crate) awake: AwakeReplicas,
    /// When the last ticks came, as many as make an election timeout; none while everybody sleeps.
    recent_ticks_ms: VecDeque<u64>,
    /// Groups led here with a new member that catches up.
    pub(crate) new_member_slots: NewMemberSlots,
    /// Followers that are sent entries from the disk.
    pub(crate) catch_up: CatchUp,
    /// Replicas whose logs hold bytes that were not handed to a sync yet.
    pub(crate) unsynced: BTreeSet<PartitionKey>,
    /// Replicas with snapshots to store, or files of dropped segments to remove.
    pub(crate) snapshotting: BTreeSet<PartitionKey>,
    /// Replicas whose plan to compact is not carried out.
    pub(crate) uncompacted: BTreeSet<PartitionKey>,
    /// Replicas with segments that something may have to be done about.
    pub(crate) closed_segments: BTreeSet<PartitionKey>,
    /// Those of them with nothing to do but a check, which waits for all others.
    pub(crate) unverified_segments: BTreeSet<PartitionKey>,
    signal: Arc<TurnSignal>,
}

impl WorkQueues {
    pub(super) fn new(signal: Arc<TurnSignal>) -> WorkQueues {
        WorkQueues {
            dirty: DirtyReplicas::new(),
            awake: AwakeReplicas::default(),
            recent_ticks_ms: VecDeque::new(),
            new_member_slots: NewMemberSlots::default(),
            catch_up: CatchUp::default(),
            unsynced: BTreeSet::new(),
            snapshotting: BTreeSet::new(),
            uncompacted: BTreeSet::new(),
            closed_segments: BTreeSet::new(),
            unverified_segments: BTreeSet::new(),
            signal,
        }
    }

    /// A tick came.
    pub(crate) fn record_tick(&mut self, env: &Environment) {
        if self.recent_ticks_ms.len() >= env.config.election_ticks {
            self.recent_ticks_ms.pop_front();
        }
        self.recent_ticks_ms.push_back(env.now_ms);
    }

    /// A replica wants no ticks any more. The last one takes the memory of them along: the next will come after a
    /// pause.
    pub(crate) fn stop_ticking(&mut self, key: PartitionKey) {
        self.awake.remove(key);
        if self.awake.is_empty() {
            self.recent_ticks_ms.clear();
        }
    }

    /// Silence of a member after which its leader doubts that it is there: an election timeout, as long as the ticks
    /// of an idle group take at present. On a host with more to do than a tick has time for, heartbeats come late, and
    /// nobody is to blame.
    pub(crate) fn unresponsive_timeout_ms(&self, env: &Environment) -> u64 {
        let configured_ms = env.config.election_timeout_ms();
        let first_ms = self.recent_ticks_ms.front().copied().unwrap_or(env.now_ms);
        let elapsed_ms = env.now_ms.saturating_sub(first_ms);
        let idle_ms = elapsed_ms * self.awake.idle_tick_interval(&env.config) as u64;
        idle_ms.clamp(configured_ms, limits::UNRESPONSIVE_TIMEOUT_FACTOR_MAX * configured_ms)
    }

    /// The replica gets a place in the next turn.
    pub(crate) fn mark_dirty(&mut self, key: PartitionKey) {
        self.dirty.insert(key);
        self.signal.request_turn();
    }

    /// A replica has stopped: nobody works for it any more.
    pub(crate) fn cancel_work(&mut self, key: PartitionKey) {
        self.stop_ticking(key);
        self.unsynced.remove(&key);
        self.new_member_slots.release(key);
        self.catch_up.forget(key);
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

    /// Removes a replica from all queues.
    pub(super) fn forget(&mut self, key: PartitionKey) {
        self.cancel_work(key);
        self.dirty.remove(key);
    }
}
