//! ListPartitionReassignments (key 46), version 0.
//!
//! Passes the metadata read gate, so that the response includes reassignments that were started through any
//! node. If the gate fails, the error is REQUEST_TIMED_OUT. Only partitions with a reassignment in progress
//! are listed, even if the request names others.
//!
//! Tests: tests/reassignments.rs.

use chronik_metadata::{Assignment, Topic};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, OngoingPartitionReassignment,
    OngoingTopicReassignment,
};
use chronik_wire::types::NodeId;

use super::{Context, HandlerResult};
use crate::api::metadata_view::MetadataView;

pub(crate) async fn handle(
    context: Context,
    request: ListPartitionReassignmentsRequest,
) -> HandlerResult<ListPartitionReassignmentsResponse> {
    let metadata = MetadataView::for_request(&context).await;
    if !metadata.has_passed_gate {
        return Ok(Some(ListPartitionReassignmentsResponse {
            error_code: ErrorCode::REQUEST_TIMED_OUT,
            error_message: Some(
                "The request timed out. The controller did not respond; retry the request.".to_owned(),
            ),
            ..ListPartitionReassignmentsResponse::default()
        }));
    }
    let topics = match &request.topics {
        None => metadata.image.topics().filter_map(|topic| ongoing_reassignments(topic, None)).collect(),
        Some(requested) => requested
            .iter()
            .filter_map(|requested| {
                ongoing_reassignments(
                    metadata.image.topic(&requested.name)?,
                    Some(&requested.partition_indexes),
                )
            })
            .collect(),
    };
    Ok(Some(ListPartitionReassignmentsResponse { topics, ..ListPartitionReassignmentsResponse::default() }))
}

fn ongoing_reassignments(topic: &Topic, requested: Option<&[i32]>) -> Option<OngoingTopicReassignment> {
    let is_listed = |(index, assignment): &(i32, &Assignment)| {
        assignment.is_reassigning() && requested.is_none_or(|requested| requested.contains(index))
    };
    let partitions: Vec<_> = (0..)
        .zip(&topic.partitions)
        .filter(is_listed)
        .map(|(index, assignment)| OngoingPartitionReassignment {
            partition_index: index,
            replicas: to_broker_ids(&assignment.replicas),
            // A replica that an earlier reassignment was adding and the current one drops is only listed as
            // being removed.
            adding_replicas: to_broker_ids(&adding_replicas(assignment)),
            removing_replicas: to_broker_ids(&assignment.removing),
        })
        .collect();
    (!partitions.is_empty()).then(|| OngoingTopicReassignment { name: topic.name.to_string(), partitions })
}

fn adding_replicas(assignment: &Assignment) -> Vec<NodeId> {
    assignment.adding.iter().copied().filter(|node| !assignment.removing.contains(node)).collect()
}

fn to_broker_ids(nodes: &[NodeId]) -> Vec<i32> {
    nodes.iter().map(|node| node.0).collect()
}
