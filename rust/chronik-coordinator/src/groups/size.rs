//! Decides whether a call fits into the limits on the groups' state. See [`crate::capacity`].

use super::request::GroupCall;
use super::state::{GroupsState, RECORD_OVERHEAD_BYTES};
use crate::capacity::{Capacity, Growth, StateFull};

/// Checks that the state stays within its limits if the call writes everything that it requests.
pub(crate) fn check_capacity(
    capacity: &mut Capacity,
    call: &GroupCall,
    state: &GroupsState,
    bytes_max: usize,
) -> Result<(), StateFull> {
    let bytes = state.snapshot_bytes();
    let exists = call.group_id().and_then(|name| state.group(name)).is_some();
    let growth = |is_running| if is_running { Growth::Existing } else { Growth::New };
    let generation = match call {
        GroupCall::OffsetCommit(request) => request.generation_id_or_member_epoch,
        GroupCall::TxnOffsetCommit(request) => {
            // Until the transaction ends, its offsets are kept in addition to those that they replace.
            capacity.check(Growth::Existing, bytes, estimate_bytes_to_write(call), bytes_max)?;
            request.generation_id
        }
        _ => return capacity.check(growth(exists), bytes, estimate_bytes_to_write(call), bytes_max),
    };
    let (added, adds_offsets) = growth_of_commit(call, state);
    capacity.check_snapshot(Growth::New, bytes, added, bytes_max)?;
    // A member may commit a partition for the first time long after it has joined.
    capacity.check_memory(growth(exists && (generation >= 0 || !adds_offsets)), added)
}

fn offset_bytes(group: &str, topic: &str, metadata: &str) -> usize {
    group.len() + topic.len() + metadata.len() + RECORD_OVERHEAD_BYTES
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
        GroupCall::TxnOffsetCommit(_) => {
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

/// Returns by how many bytes the offsets of a commit are larger than those that they replace, and whether any is new.
fn growth_of_commit(call: &GroupCall, state: &GroupsState) -> (usize, bool) {
    let name = call.group_id().unwrap_or_default();
    let (group, mut adds_offsets) = (state.group(name), false);
    let added = sum_over_offsets(call, |topic, partition, metadata| {
        let replaced = group.and_then(|group| group.offsets.get(&(topic.into(), partition)));
        adds_offsets |= replaced.is_none();
        match replaced {
            Some(replaced) => metadata.len().saturating_sub(replaced.metadata.len()),
            None => offset_bytes(name, topic, metadata),
        }
    });
    (added, adds_offsets)
}

/// Adds up `bytes(topic, partition, metadata)` over the offsets of a commit.
fn sum_over_offsets(call: &GroupCall, mut bytes: impl FnMut(&str, i32, &str) -> usize) -> usize {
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
