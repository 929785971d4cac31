//! Tracks which replicas of a host are awake (not hibernating), and which of them receive the next tick.
//!
//! When a node goes down or comes back, many groups that it belongs to wake up. The heartbeats and elections
//! of thousands of unused groups would take CPU time from the few groups that clients are waiting for. Idle
//! replicas therefore skip ticks while many replicas are awake, which slows down their Raft timers.

use std::collections::BTreeMap;

use chronik_wire::types::PartitionKey;

use crate::config::HostConfig;
use crate::limits;

/// The replicas that need ticks, each with the number of ticks to skip before it receives the next one.
#[derive(Debug, Default)]
pub(crate) struct AwakeReplicas(BTreeMap<PartitionKey, usize>);

impl AwakeReplicas {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, key: PartitionKey) -> bool {
        self.0.contains_key(&key)
    }

    pub(crate) fn insert(&mut self, key: PartitionKey) {
        self.0.entry(key).or_default();
    }

    pub(crate) fn remove(&mut self, key: PartitionKey) {
        self.0.remove(&key);
    }

    /// Counts one tick of the host and returns the replicas that receive it.
    pub(crate) fn advance_tick(&mut self) -> Vec<PartitionKey> {
        let mut due = Vec::new();
        for (key, ticks_to_skip) in &mut self.0 {
            match ticks_to_skip.checked_sub(1) {
                Some(remaining) => *ticks_to_skip = remaining,
                None => due.push(*key),
            }
        }
        due
    }

    /// Returns `n` such that an idle replica receives every `n`th tick. The result is capped so that the
    /// heartbeats of an idle leader still arrive within the election timeout of a follower that receives
    /// every tick.
    pub(crate) fn idle_tick_interval(&self, config: &HostConfig) -> usize {
        let max_interval = config.election_ticks.saturating_sub(1) / config.heartbeat_ticks.max(1);
        self.0.len().div_ceil(limits::IDLE_REPLICAS_PER_TICK_MAX).min(max_interval).max(1)
    }

    /// Makes an idle replica that has just been ticked skip the following ticks, if many replicas are awake.
    pub(crate) fn reduce_tick_rate(&mut self, key: PartitionKey, config: &HostConfig) {
        let interval = self.idle_tick_interval(config);
        self.0.entry(key).and_modify(|ticks_to_skip| *ticks_to_skip = interval - 1);
    }
}
