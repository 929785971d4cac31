//! CreatePartitions (key 37), versions 0-3.
//!
//! Any node accepts the request and passes it to the controller. Each topic succeeds or fails independently.
//! The response is sent once every live node knows the leader of every partition. With `validate_only`, the
//! request is checked against the current metadata after passing the metadata read gate, and nothing is
//! changed.
//!
//! Errors, per topic:
//!
//! - UNKNOWN_TOPIC_OR_PARTITION: the topic does not exist.
//! - INVALID_PARTITIONS: the requested count is not greater than the current count.
//! - INVALID_REPLICA_ASSIGNMENT: the assignment is invalid.
//! - INVALID_REQUEST: the topic is listed twice.
//! - INVALID_TOPIC_EXCEPTION: the topic is internal.
//! - REQUEST_TIMED_OUT: the timeout expired. If the partitions were created nevertheless, the message says
//!   so.
//! - THROTTLING_QUOTA_EXCEEDED: the client has exceeded its `controller_mutation_rate` quota.
//!
//! Version 2 is flexible. Version 3 adds the quota error; earlier versions only get a throttle time.
//!
//! Tests: tests/administration/{partitions,quotas}.rs.

use chronik_metadata::{ItemError, MorePartitions};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::create_partitions::{
    CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
    CreatePartitionsTopicResult,
};
use chronik_wire::types::NodeId;

use super::{Context, HandlerResult};
use crate::api::admin::throttling::MutationQuota;

const QUOTA_ERRORS_FROM: i16 = 3;

pub(crate) async fn handle(
    context: Context,
    request: CreatePartitionsRequest,
) -> HandlerResult<CreatePartitionsResponse> {
    let deadline_ms = context.deadline_ms(request.timeout_ms);
    let names: Vec<String> = request.topics.iter().map(|topic| topic.name.clone()).collect();
    let mut mutations = MutationQuota::for_request(&context, QUOTA_ERRORS_FROM);
    let image = context.broker.node.image();
    let admitted: Vec<Result<(), ItemError>> = request
        .topics
        .iter()
        .map(|topic| {
            let current_count = image.topic(&topic.name).map(|topic| topic.partitions.len());
            let requested_count = usize::try_from(topic.count).unwrap_or(0);
            // An unknown topic or a lower partition count is rejected later, so it is not charged to the
            // quota.
            match current_count.and_then(|current_count| requested_count.checked_sub(current_count)) {
                Some(added) => mutations.try_charge(added),
                None => Ok(()),
            }
        })
        .collect();
    let throttle_time_ms = mutations.throttle_time_ms();
    let admissible = request.topics.into_iter().zip(&admitted).filter(|(_, admitted)| admitted.is_ok());
    let increases = admissible.map(|(topic, _)| to_partition_increase(topic)).collect();
    let outcomes = context
        .broker
        .topics
        .create_partitions(&context.connection.requester, increases, request.validate_only, deadline_ms)
        .await;
    let mut outcomes = outcomes.into_iter();
    let results = names.into_iter().zip(admitted).map(|(name, admitted)| {
        let error = admitted.and_then(|()| next_outcome(&mut outcomes)).err();
        CreatePartitionsTopicResult {
            name,
            error_code: error.as_ref().map_or(ErrorCode::NONE, |error| error.code),
            error_message: error.map(|error| error.message),
        }
    });
    Ok(Some(CreatePartitionsResponse { throttle_time_ms, results: results.collect() }))
}

fn next_outcome<T>(outcomes: &mut impl Iterator<Item = Result<T, ItemError>>) -> Result<T, ItemError> {
    outcomes.next().unwrap_or_else(|| {
        let message = "The controller returned no result for this topic.".to_owned();
        Err(ItemError { code: ErrorCode::UNKNOWN_SERVER_ERROR, message })
    })
}

fn to_partition_increase(topic: CreatePartitionsTopic) -> MorePartitions {
    let nodes = |assigned: CreatePartitionsAssignment| assigned.broker_ids.into_iter().map(NodeId).collect();
    MorePartitions {
        name: topic.name,
        count: topic.count,
        assignments: topic.assignments.map(|assigned| assigned.into_iter().map(nodes).collect()),
    }
}
