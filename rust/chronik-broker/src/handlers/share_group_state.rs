//! InitializeShareGroupState, ReadShareGroupState, WriteShareGroupState, DeleteShareGroupState and
//! ReadShareGroupStateSummary (keys 83 to 87). Between brokers.
//!
//! Behaviour: every partition of a request is a question of its own to the share coordinator.
//! Initialize: a state is begun, or begun anew at a given offset (FENCED_STATE_EPOCH in a lower state epoch); one that
//! exists stays if no offset is given, since several may want it begun.
//! Read: the leader of a partition takes a state over, and the leaders before it are fenced (FENCED_LEADER_EPOCH).
//! Write: that leader tells what is new; FENCED_LEADER_EPOCH if a newer one has read since, FENCED_STATE_EPOCH if the
//! state was initialized anew. INVALID_REQUEST, here and for a read, if there is no state.
//! Delete: a state that does not exist is deleted already.
//! Summary: how far a group is; start offset -1 if there is no state.
//! Versions: 1 of Write and Summary the number of records that are done (KIP-1226), which the coordinator counts itself.
//! Tests: tests/share_state.rs.

use std::sync::Arc;

use chronik_coordinator::share::{ShareCall, ShareCoordinator, ShareKey, ShareReply, ShareRequest};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::types::{PartitionIndex, TopicId};

use super::{Context, HandlerResult};
use crate::connection::CloseReason;
use crate::limits;
use crate::metadata::lookup::PartitionLookupError;
use crate::share_groups::StateRequest;

pub(crate) async fn handle<Q: StateRequest>(context: Context, request: Q) -> HandlerResult<Q::Response> {
    let (group, requested) = request.into_partitions();
    if requested.len() > limits::REQUEST_PARTITIONS_MAX {
        return Err(CloseReason::CannotRespond("too many share partitions in one request"));
    }
    let requested: Vec<(TopicId, i32, ShareCall)> = requested
        .into_iter()
        .map(|(topic, requested)| {
            let (partition, call) = Q::call(requested);
            (topic, partition, call)
        })
        .collect();
    let replies = call_share_coordinators(&context, &group, requested).await;
    let result = |(topic, partition, reply)| (topic, Q::result(partition, reply));
    Ok(Some(Q::build_response(replies.into_iter().map(result).collect())))
}

/// Has the coordinators that this node is answer, one question per partition, in order.
async fn call_share_coordinators(
    context: &Context,
    group: &str,
    requested: Vec<(TopicId, i32, ShareCall)>,
) -> Vec<(TopicId, i32, ShareReply)> {
    let group: Arc<str> = Arc::from(group);
    let partitions: Vec<(TopicNameOrId, i32)> =
        requested.iter().map(|(topic, partition, _)| (TopicNameOrId::Id(*topic), *partition)).collect();
    let found = context.broker.lookup.find(context.gate_deadline_ms(), &partitions, |_, _, _| ()).await;
    let mut replies = Vec::with_capacity(requested.len());
    for ((topic, partition, call), found) in requested.into_iter().zip(found) {
        let reply = match found {
            _ if partition < 0 => Err(ErrorCode::INVALID_REQUEST),
            Ok(()) => {
                let key = ShareKey { group: group.clone(), topic, partition: PartitionIndex(partition) };
                let name = key.name();
                context.call_coordinator::<ShareCoordinator>(&name, ShareRequest { key, call }).await
            }
            Err(PartitionLookupError::Unknown(_)) => Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            Err(PartitionLookupError::Unconfirmed) => Err(ErrorCode::COORDINATOR_NOT_AVAILABLE),
        };
        replies.push((topic, partition, reply));
    }
    replies
}
