//! AlterShareGroupOffsets (key 91), version 0.
//!
//! Sets the start offsets of a share group and discards the delivery state of its records. A group that does
//! not exist is created. A group with members gets NON_EMPTY_GROUP, and a group of another type gets
//! GROUP_ID_NOT_FOUND.
//!
//! Partitions fail independently: an unknown partition gets UNKNOWN_TOPIC_OR_PARTITION, and a negative offset
//! gets INVALID_REQUEST. A node that is not the group's coordinator responds with NOT_COORDINATOR.
//!
//! Tests: tests/share_groups.rs.

use std::collections::BTreeMap;

use chronik_coordinator::groups::{GroupCall, GroupReply, Groups};
use chronik_coordinator::share::ShareCall;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestTopic, AlterShareGroupOffsetsResponse,
    AlterShareGroupOffsetsResponsePartition, AlterShareGroupOffsetsResponseTopic,
};
use chronik_wire::messages::group_records::ShareTopicPartitions;
use chronik_wire::types::{Offset, TopicId};

use super::{Context, HandlerResult};
use crate::api::share_groups::initialize::{call_share_coordinators, report_initialized_states};
use crate::limits;
use crate::state::connection::CloseReason;

pub(crate) async fn handle(
    context: Context,
    request: AlterShareGroupOffsetsRequest,
) -> HandlerResult<AlterShareGroupOffsetsResponse> {
    let count: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    if count > limits::REQUEST_PARTITIONS_MAX {
        return Err(CloseReason::TooManyItems("too many partitions in AlterShareGroupOffsets request"));
    }
    if let Some(response) = context.forward_if_pinned::<Groups, _>(&request.group_id, &request).await {
        return Ok(Some(response));
    }
    if request.group_id.is_empty() {
        return Ok(Some(error_response(ErrorCode::INVALID_GROUP_ID)));
    }
    let (start_offsets, mut response) = resolve_partitions(&context, &request.topics).await;
    if let Err(error_code) =
        reset_start_offsets(&context, &request.group_id, &start_offsets, &mut response).await
    {
        return Ok(Some(error_response(error_code)));
    }
    Ok(Some(response))
}

fn error_response(error_code: ErrorCode) -> AlterShareGroupOffsetsResponse {
    let error_message = error_code.name().map(str::to_owned);
    AlterShareGroupOffsetsResponse { error_code, error_message, ..Default::default() }
}

/// The topic name and the new start offset of each partition, keyed by topic id and partition index.
type StartOffsets = BTreeMap<(TopicId, i32), (String, i64)>;

/// Validates the requested partitions. Returns the start offsets of the valid ones, and a response in which
/// only the invalid ones have an error so far.
async fn resolve_partitions(
    context: &Context,
    topics: &[AlterShareGroupOffsetsRequestTopic],
) -> (StartOffsets, AlterShareGroupOffsetsResponse) {
    let names: Vec<_> = topics
        .iter()
        .flat_map(|topic| {
            let name = TopicNameOrId::Name(topic.topic_name.clone());
            topic.partitions.iter().map(move |partition| (name.clone(), partition.partition_index))
        })
        .collect();
    let mut found = context.resolve_topics(&names).await.into_iter();
    let image = context.broker.node.image();
    let mut start_offsets = StartOffsets::new();
    let mut response = AlterShareGroupOffsetsResponse::default();
    for topic in topics {
        let topic_id = image.topic(&topic.topic_name).map_or(TopicId::ZERO, |topic| topic.id);
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for partition in &topic.partitions {
            let partition_index = partition.partition_index;
            let error_code = match found.next() {
                // Reject a negative offset before any state is reset. A later rejection would already have
                // lost the group's position.
                Some(Ok(_)) if partition.start_offset < 0 => ErrorCode::INVALID_REQUEST,
                Some(Ok(found)) => {
                    let name_and_offset = (topic.topic_name.clone(), partition.start_offset);
                    start_offsets.insert((found.id, partition_index), name_and_offset);
                    ErrorCode::NONE
                }
                Some(Err(code)) => code,
                None => ErrorCode::UNKNOWN_SERVER_ERROR,
            };
            let error_message = error_code.is_error().then(|| error_code.to_string());
            partitions.push(AlterShareGroupOffsetsResponsePartition {
                partition_index,
                error_code,
                error_message,
            });
        }
        response.responses.push(AlterShareGroupOffsetsResponseTopic {
            topic_name: topic.topic_name.clone(),
            topic_id,
            partitions,
        });
    }
    (start_offsets, response)
}

async fn reset_start_offsets(
    context: &Context,
    group: &str,
    start_offsets: &StartOffsets,
    response: &mut AlterShareGroupOffsetsResponse,
) -> Result<(), ErrorCode> {
    let mut topics: BTreeMap<TopicId, ShareTopicPartitions> = BTreeMap::new();
    for ((topic_id, partition), (name, _)) in start_offsets {
        let topic = topics.entry(*topic_id).or_insert_with(|| ShareTopicPartitions {
            topic_id: *topic_id,
            topic_name: name.clone(),
            partitions: Vec::new(),
        });
        topic.partitions.push(*partition);
    }
    let topics: Vec<ShareTopicPartitions> = topics.into_values().collect();
    let call = GroupCall::ShareResetStates { group_id: group.to_owned(), topics: topics.clone() };
    let state_epoch = match context.call_group_coordinator(group, call).await {
        GroupReply::ShareResetStates(epoch) => epoch?,
        _ => return Err(ErrorCode::UNKNOWN_SERVER_ERROR),
    };
    let replies = call_share_coordinators(context, group, &topics, |topic, partition| {
        let start = start_offsets.get(&(topic, partition)).map_or(0, |(_, offset)| *offset);
        ShareCall::Initialize { state_epoch, start: Offset(start) }
    })
    .await;
    report_initialized_states(context, group, None, &topics, &replies).await;
    for topic in &mut response.responses {
        for partition in topic.partitions.iter_mut().filter(|partition| partition.error_code.is_none()) {
            if let Some(Err(code)) = replies.get(&(topic.topic_id, partition.partition_index)) {
                (partition.error_code, partition.error_message) = (*code, Some(code.to_string()));
            }
        }
    }
    Ok(())
}
