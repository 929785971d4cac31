//! Tracks the size of the groups' state and decides whether a call still fits. See [`crate::capacity`].
//!
//! Measuring a group takes time proportional to its size, so a write only raises an upper bound and marks its
//! group as changed. The changed groups are measured when that bound reaches the limit.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::limits;
use super::request::GroupCall;
use super::state::{GroupsState, RECORD_OVERHEAD_BYTES, offset_bytes};
use crate::capacity::{Growth, StateFull};

/// The leader's estimate of the size of its state.
#[derive(Debug, Default)]
pub(crate) struct StateSize {
    /// The size of each group when it was last measured.
    measured: BTreeMap<Arc<str>, usize>,
    measured_bytes: usize,
    /// The groups that have changed since they were last measured.
    changed: BTreeSet<Arc<str>>,
    /// An upper bound on how much the `changed` groups have grown, in bytes.
    written_bytes: usize,
}

impl StateSize {
    pub(crate) fn from_state(state: &GroupsState) -> StateSize {
        let changed = state.groups().map(|(name, _)| name.clone()).collect();
        let mut size = StateSize { changed, ..StateSize::default() };
        size.measure_changed_groups(state);
        size
    }

    /// Accounts for a record of size `bytes` that was written for `group`.
    pub(crate) fn on_write(&mut self, group: &Arc<str>, bytes: usize) {
        self.mark_changed(group);
        self.written_bytes += bytes + RECORD_OVERHEAD_BYTES;
    }

    /// Marks a group as changed without raising `written_bytes`.
    pub(crate) fn mark_changed(&mut self, group: &Arc<str>) {
        if !self.changed.contains(group) {
            self.changed.insert(group.clone());
        }
    }

    /// Checks that the state stays within its limit if the call writes everything that it requests.
    pub(crate) fn check_capacity(
        &mut self,
        call: &GroupCall,
        state: &GroupsState,
        bytes_max: usize,
    ) -> Result<(), StateFull> {
        let written = estimate_bytes_to_write(call);
        let fits = self.measured_bytes + self.written_bytes + written <= bytes_max;
        if (written == 0 || fits) && self.changed.len() < limits::GROUPS_MAX {
            return Ok(());
        }
        self.measure_changed_groups(state);
        let check = |growth: Growth, added| growth.check_fits(self.measured_bytes, added, bytes_max);
        match call {
            GroupCall::OffsetCommit(_) => check(Growth::New, bytes_added_by_commit(call, state)),
            // Until the transaction ends, its offsets are kept in addition to those that they replace.
            GroupCall::TxnOffsetCommit(_) => {
                check(Growth::New, bytes_added_by_commit(call, state))?;
                check(Growth::Existing, written)
            }
            _ if call.group_id().and_then(|name| state.group(name)).is_some() => {
                check(Growth::Existing, written)
            }
            _ => check(Growth::New, written),
        }
    }

    fn measure_changed_groups(&mut self, state: &GroupsState) {
        for name in std::mem::take(&mut self.changed) {
            self.measured_bytes -= self.measured.remove(&name).unwrap_or(0);
            if let Some(bytes) = state.group_bytes(&name) {
                self.measured_bytes += bytes;
                self.measured.insert(name, bytes);
            }
        }
        self.written_bytes = 0;
    }
}

/// Estimates how many bytes a call requests to store; 0 for reads, deletions and heartbeats that report no
/// change.
fn estimate_bytes_to_write(call: &GroupCall) -> usize {
    let group = call.group_id().unwrap_or_default();
    let record = |payload: usize| group.len() + payload + RECORD_OVERHEAD_BYTES;
    let names = |names: &Option<Vec<String>>| names.iter().flatten().map(String::len).sum::<usize>();
    // Epoch 0 joins, and a negative epoch leaves.
    let member = |epoch: i32, payload: usize| {
        if epoch == 0 || (epoch > 0 && payload > 0) { record(payload) } else { 0 }
    };
    match call {
        GroupCall::OffsetCommit(_) | GroupCall::TxnOffsetCommit(_) => {
            sum_over_offsets(call, |topic, _, metadata| offset_bytes(group, topic, metadata))
        }
        GroupCall::Join(join) => record(join.protocols.iter().map(|entry| entry.metadata.len()).sum()),
        GroupCall::Sync(sync) => sync.assignments.iter().map(|entry| entry.assignment.len()).sum(),
        GroupCall::ConsumerHeartbeat(heartbeat) => {
            let pattern = heartbeat.subscribed_topic_regex.as_ref().map_or(0, String::len);
            member(heartbeat.member_epoch, names(&heartbeat.subscribed_topic_names) + pattern)
        }
        GroupCall::ShareHeartbeat(heartbeat) => {
            member(heartbeat.member_epoch, names(&heartbeat.subscribed_topic_names))
        }
        GroupCall::StreamsHeartbeat { request, .. } => {
            let tags = request.client_tags.iter().flatten();
            member(request.member_epoch, tags.map(|tag| tag.key.len() + tag.value.len()).sum())
        }
        GroupCall::ShareResetStates { topics, .. } => {
            record(topics.iter().map(|entry| 4 * entry.partitions.len()).sum())
        }
        _ => 0,
    }
}

/// Returns by how many bytes the offsets of a commit are larger than those that they replace.
fn bytes_added_by_commit(call: &GroupCall, state: &GroupsState) -> usize {
    let name = call.group_id().unwrap_or_default();
    let group = state.group(name);
    sum_over_offsets(call, |topic, partition, metadata| {
        match group.and_then(|group| group.offsets.get(&(topic.into(), partition))) {
            Some(replaced) => metadata.len().saturating_sub(replaced.metadata.len()),
            None => offset_bytes(name, topic, metadata),
        }
    })
}

/// Adds up `bytes(topic, partition, metadata)` over the offsets of a commit.
fn sum_over_offsets(call: &GroupCall, bytes: impl Fn(&str, i32, &str) -> usize) -> usize {
    let mut sum = 0;
    let mut add = |topic: &str, partition: i32, metadata: &Option<String>| {
        sum += bytes(topic, partition, metadata.as_deref().unwrap_or_default());
    };
    match call {
        GroupCall::OffsetCommit(request) => request.topics.iter().for_each(|topic| {
            topic
                .partitions
                .iter()
                .for_each(|entry| add(&topic.name, entry.partition_index, &entry.committed_metadata));
        }),
        GroupCall::TxnOffsetCommit(request) => request.topics.iter().for_each(|topic| {
            topic
                .partitions
                .iter()
                .for_each(|entry| add(&topic.name, entry.partition_index, &entry.committed_metadata));
        }),
        _ => {}
    }
    sum
}
