//! AlterPartitionReassignments (key 45), versions 0-1.
//!
//! Any node accepts the request and passes it to the controller. Each partition succeeds or fails
//! independently. The response is sent once the reassignment is committed to the metadata log. The data moves
//! afterwards, and ListPartitionReassignments and Metadata show the progress. A null replica list cancels a
//! reassignment. A move to a node that lacks the disk space for it is rejected.
//!
//! Version 1 adds `allow_replication_factor_change`.
//!
//! Tests: tests/reassignments.rs.

use chronik_metadata::{Action, AlterReassignment, AlterReassignments, ItemError, ReplyBody};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ReassignablePartitionResponse,
    ReassignableTopic, ReassignableTopicResponse,
};
use chronik_wire::types::{NodeId, PartitionIndex};

use super::{Context, HandlerResult};
use crate::limits;
use crate::shard::cluster::disk_usage;
use crate::shard::errors;
use crate::shard::internal_rpc::controller::ControllerError;

pub(crate) async fn handle(
    context: Context,
    request: AlterPartitionReassignmentsRequest,
) -> HandlerResult<AlterPartitionReassignmentsResponse> {
    let deadline_ms = context.deadline_ms(request.timeout_ms);
    let allow = request.allow_replication_factor_change;
    let partitions = request.topics.iter().flat_map(to_reassignments).collect();
    let mut alter = AlterReassignments { partitions, allow_replication_factor_change: allow };
    let space_checks = check_space(&context, &alter, deadline_ms).await;
    let mut checks = space_checks.iter();
    alter.partitions.retain(|_| checks.next().is_some_and(Result::is_ok));
    let action = Action::AlterReassignments(alter);
    let call_result =
        context.broker.controller.call_for(&context.connection.requester, action, deadline_ms).await;
    let outcome = match call_result {
        Ok(reply) => match reply.body {
            ReplyBody::ReassignmentsAltered(outcomes) => {
                // Wait until this node has applied the change, so that the next request to it sees the
                // reassignment.
                context
                    .broker
                    .controller
                    .await_image(deadline_ms, |image| image.offset >= reply.offset)
                    .await;
                let mut outcomes = outcomes.into_iter();
                let merge =
                    |check: Result<(), ItemError>| check.and_then(|()| outcomes.next().unwrap_or(Ok(())));
                Ok(space_checks.into_iter().map(merge).collect())
            }
            other => Err(ControllerError::from_unexpected_reply(&other)),
        },
        Err(error) => Err(error),
    };
    let response = AlterPartitionReassignmentsResponse {
        allow_replication_factor_change: allow,
        ..AlterPartitionReassignmentsResponse::default()
    };
    Ok(Some(match outcome {
        Ok(outcomes) => {
            AlterPartitionReassignmentsResponse { responses: group_by_topic(&request, outcomes), ..response }
        }
        Err(error) => {
            let error = errors::to_item_error(&error);
            AlterPartitionReassignmentsResponse {
                error_code: error.code,
                error_message: Some(error.message),
                ..response
            }
        }
    }))
}

/// Returns a result for each partition. A node that does not report its disk in time imposes no limit.
async fn check_space(
    context: &Context,
    alter: &AlterReassignments,
    deadline_ms: u64,
) -> Vec<Result<(), ItemError>> {
    let (broker, image) = (&context.broker, context.broker.node.image());
    if alter.partitions.iter().all(|request| request.new_nodes(&image).is_empty()) {
        return vec![Ok(()); alter.partitions.len()];
    }
    let (live, now_ms) = (broker.node.with_cluster_view(|view| view.live_nodes()), broker.runtime.now_ms());
    // The command needs the other half of the time.
    let until_ms = now_ms + (deadline_ms.saturating_sub(now_ms) / 2).min(limits::HEALTH_QUERY_TIMEOUT_MS);
    let disks = disk_usage::collect(&broker.peers, broker.node.config.node, &live, &image, until_ms).await;
    disks.check_reassignments(&image, alter)
}

fn to_reassignments(topic: &ReassignableTopic) -> impl Iterator<Item = AlterReassignment> + '_ {
    topic.partitions.iter().map(|partition| AlterReassignment {
        topic: topic.name.clone(),
        partition: PartitionIndex(partition.partition_index),
        replicas: partition.replicas.as_ref().map(|replicas| replicas.iter().copied().map(NodeId).collect()),
    })
}

fn group_by_topic(
    request: &AlterPartitionReassignmentsRequest,
    outcomes: Vec<Result<(), ItemError>>,
) -> Vec<ReassignableTopicResponse> {
    let mut outcomes = outcomes.into_iter();
    let topics = request.topics.iter().map(|topic| ReassignableTopicResponse {
        name: topic.name.clone(),
        partitions: topic
            .partitions
            .iter()
            .map(|partition| {
                let error = outcomes.next().and_then(Result::err);
                ReassignablePartitionResponse {
                    partition_index: partition.partition_index,
                    error_code: error.as_ref().map_or(ErrorCode::NONE, |error| error.code),
                    error_message: error.map(|error| error.message),
                }
            })
            .collect(),
    });
    topics.collect()
}
