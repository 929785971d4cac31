//! OffsetCommit (key 8), versions 2-10.
//!
//! Passes the offsets to the group's coordinator, which responds once they are committed to its log. A later
//! OffsetFetch therefore returns these offsets or newer ones, even after the coordinator has moved. An
//! unknown topic gets UNKNOWN_TOPIC_OR_PARTITION (UNKNOWN_TOPIC_ID if identified by id) and does not affect
//! the other topics.
//!
//! Versions:
//!
//! - 5: removes the retention time, which earlier versions honour as in Kafka.
//! - 6: leader epoch.
//! - 7: static members.
//! - 8: flexible.
//! - 9: member epochs (KIP-848).
//! - 10: topic ids.
//!
//! Tests: tests/groups.rs, tests/broker/test_groups.py.

use chronik_coordinator::groups::{GroupCall, GroupReply, Groups};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestTopic, OffsetCommitResponse, OffsetCommitResponsePartition,
    OffsetCommitResponseTopic,
};

use super::{Context, HandlerResult};
use crate::limits;
use crate::state::connection::CloseReason;

const BY_ID_FROM: i16 = 10;

pub(crate) async fn handle(
    context: Context,
    mut request: OffsetCommitRequest,
) -> HandlerResult<OffsetCommitResponse> {
    let count: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    if count > limits::REQUEST_PARTITIONS_MAX {
        return Err(CloseReason::TooManyItems("too many partitions in offset commit request"));
    }
    let group = request.group_id.clone();
    if let Some(response) = context.forward_if_pinned::<Groups, _>(&group, &request).await {
        return Ok(Some(response));
    }
    let topics = std::mem::take(&mut request.topics);
    let (known, mut response) = resolve_partitions(&context, topics).await;
    request.topics = known;
    let coordinator_response = if request.topics.is_empty() {
        OffsetCommitResponse::default()
    } else {
        match context.call_group_coordinator(&group, GroupCall::OffsetCommit(request)).await {
            GroupReply::OffsetCommit(coordinator_response) => coordinator_response,
            _ => return Err(CloseReason::CannotRespond("unexpected response type from coordinator")),
        }
    };
    merge_coordinator_results(&mut response, coordinator_response);
    Ok(Some(response))
}

/// Looks up the requested partitions. Returns the existing ones, identified by topic name, for the
/// coordinator, and a response in which only the others have an error so far.
async fn resolve_partitions(
    context: &Context,
    topics: Vec<OffsetCommitRequestTopic>,
) -> (Vec<OffsetCommitRequestTopic>, OffsetCommitResponse) {
    let by_id = context.version >= BY_ID_FROM;
    let requested: Vec<_> = topics
        .iter()
        .flat_map(|topic| {
            let name = TopicNameOrId::new(by_id, &topic.name, topic.topic_id);
            topic.partitions.iter().map(move |partition| (name.clone(), partition.partition_index))
        })
        .collect();
    let mut found = context.resolve_topics(&requested).await.into_iter();
    let mut response = OffsetCommitResponse::default();
    let mut known = Vec::with_capacity(topics.len());
    for mut topic in topics {
        let mut topic_response = OffsetCommitResponseTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: Vec::with_capacity(topic.partitions.len()),
        };
        topic.partitions.retain(|partition| {
            let error_code = match found.next() {
                Some(Ok(found)) => {
                    topic.name = found.name.to_string();
                    ErrorCode::NONE
                }
                Some(Err(code)) => code,
                None => ErrorCode::UNKNOWN_SERVER_ERROR,
            };
            let partition_index = partition.partition_index;
            topic_response.partitions.push(OffsetCommitResponsePartition { partition_index, error_code });
            error_code == ErrorCode::NONE
        });
        response.topics.push(topic_response);
        if !topic.partitions.is_empty() {
            known.push(topic);
        }
    }
    (known, response)
}

/// Copies the coordinator's results to the partitions that have no error yet. The coordinator returns its
/// results in request order.
fn merge_coordinator_results(
    response: &mut OffsetCommitResponse,
    coordinator_response: OffsetCommitResponse,
) {
    response.throttle_time_ms = coordinator_response.throttle_time_ms;
    let mut coordinator_response = coordinator_response.topics.into_iter().flat_map(|topic| topic.partitions);
    for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        if partition.error_code == ErrorCode::NONE {
            partition.error_code =
                coordinator_response.next().map_or(ErrorCode::UNKNOWN_SERVER_ERROR, |coordinator_response| {
                    coordinator_response.error_code
                });
        }
    }
}
