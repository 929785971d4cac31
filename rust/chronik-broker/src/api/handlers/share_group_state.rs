//! The inter-broker APIs of the share coordinator (keys 83 to 87). Each partition of a request is a separate
//! call to its share coordinator.
//!
//! - InitializeShareGroupState creates a share-partition state, or resets it to a given start offset. A lower
//!   state epoch gets FENCED_STATE_EPOCH. Without a start offset, an existing state is kept, because several
//!   requests may initialize the same partition.
//! - ReadShareGroupState is sent by a partition's leader to load the state. It fences earlier leaders with
//!   FENCED_LEADER_EPOCH.
//! - WriteShareGroupState stores that leader's changes. It gets FENCED_LEADER_EPOCH if a newer leader has
//!   read the state, and FENCED_STATE_EPOCH if the state has been initialized again. Reads and writes get
//!   INVALID_REQUEST if there is no state.
//! - DeleteShareGroupState deletes the state, and also succeeds if there is none.
//! - ReadShareGroupStateSummary returns the group's start offset, or -1 if there is no state.
//!
//! Version 1 of WriteShareGroupState and ReadShareGroupStateSummary adds the number of records whose delivery
//! is complete (KIP-1226). The coordinator computes this number itself.
//!
//! Tests: tests/share_state.rs.

use std::sync::Arc;

use chronik_coordinator::share::{ShareCall, ShareCoordinator, ShareKey, ShareReply, ShareRequest};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::types::{PartitionIndex, TopicId};

use super::{Context, HandlerResult};
use crate::limits;
use crate::shard::metadata::lookup::PartitionLookupError;
use crate::shard::share_groups::state_requests::StateRequest;
use crate::state::connection::CloseReason;

pub(crate) async fn handle<Q: StateRequest>(context: Context, request: Q) -> HandlerResult<Q::Response> {
    let (group, requested) = request.into_partitions();
    if requested.len() > limits::REQUEST_PARTITIONS_MAX {
        return Err(CloseReason::TooManyItems("too many share partitions in one request"));
    }
    let requested: Vec<(TopicId, i32, ShareCall)> = requested
        .into_iter()
        .map(|(topic, requested)| {
            let (partition, call) = Q::to_call(requested);
            (topic, partition, call)
        })
        .collect();
    let replies = call_share_coordinators(&context, &group, requested).await;
    let result = |(topic, partition, reply)| (topic, Q::to_result(partition, reply));
    Ok(Some(Q::build_response(replies.into_iter().map(result).collect())))
}

/// Calls this node's share coordinator for each partition in order, and returns the replies.
async fn call_share_coordinators(
    context: &Context,
    group: &str,
    requested: Vec<(TopicId, i32, ShareCall)>,
) -> Vec<(TopicId, i32, ShareReply)> {
    let group: Arc<str> = Arc::from(group);
    let partitions: Vec<(TopicNameOrId, i32)> =
        requested.iter().map(|(topic, partition, _)| (TopicNameOrId::Id(*topic), *partition)).collect();
    let found =
        context.broker.lookup.resolve_partitions(context.gate_deadline_ms(), &partitions, |_, _, _| ()).await;
    let mut replies = Vec::with_capacity(requested.len());
    for ((topic, partition, call), found) in requested.into_iter().zip(found) {
        let reply = match found {
            _ if partition < 0 => Err(ErrorCode::INVALID_REQUEST),
            Ok(()) => {
                let key = ShareKey { group: group.clone(), topic, partition: PartitionIndex(partition) };
                let name = key.to_coordinator_key();
                context.call_coordinator::<ShareCoordinator>(&name, ShareRequest { key, call }).await
            }
            Err(PartitionLookupError::Unknown(_)) => Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            Err(PartitionLookupError::Unconfirmed) => Err(ErrorCode::COORDINATOR_NOT_AVAILABLE),
        };
        replies.push((topic, partition, reply));
    }
    replies
}
