//! The replicas of a host that want ticks, and which of them get the next one.
//!
//! While a node is away or comes back, all groups that it belongs to are awake. Heartbeats and campaigns of thousands
//! that nobody uses would take the processor from the few that clients wait for, so their time runs more slowly.

use std::collections::BTreeMap;

use chronik_wire::types::PartitionKey;

use crate::config::HostConfig;
use crate::limits;

/// Replicas that want ticks, each with the number of them that it is to miss first.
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

    /// A tick came: who gets it.
    pub(crate) fn take_due(&mut self) -> Vec<PartitionKey> {
        let mut due = Vec::new();
        for (key, ticks_to_skip) in &mut self.0 {
            match ticks_to_skip.checked_sub(1) {
                Some(remaining) => *ticks_to_skip = remaining,
                None => due.push(*key),
            }
        }
        due
    }

    /// Of how many ticks an idle replica gets one. Its heartbeats must still be in time for a member that gets all.
    pub(crate) fn idle_tick_interval(&self, config: &HostConfig) -> usize {
        let max_interval = config.election_ticks.saturating_sub(1) / config.heartbeat_ticks.max(1);
        self.0.len().div_ceil(limits::IDLE_REPLICAS_PER_TICK_MAX).min(max_interval).max(1)
    }

    /// A replica that has had its tick is idle, and misses the next ones if it is one of many.
    pub(crate) fn slow_down(&mut self, key: PartitionKey, config: &HostConfig) {
        let interval = self.idle_tick_interval(config);
        self.0.entry(key).and_modify(|ticks_to_skip| *ticks_to_skip = interval - 1);
    }
}
