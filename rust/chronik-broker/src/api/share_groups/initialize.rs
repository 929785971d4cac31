//! Initializes and deletes share-partition state on behalf of the group coordinator.
//!
//! The group coordinator's reply lists the partitions. The request's handler then calls their share
//! coordinators, and reports the results back to the group coordinator.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_coordinator::groups::{GroupCall, GroupReply, ShareInitReport, ShareInitRequest};
use chronik_coordinator::share::{ShareCall, ShareKey, ShareReply};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::ShareGroupHeartbeatResponse;
use chronik_wire::messages::group_records::ShareTopicPartitions;
use chronik_wire::types::{Offset, PartitionIndex, TopicId};
use futures_util::stream::{self, StreamExt};

use crate::api::request::Context;
use crate::limits;

/// The start offset of a share-partition whose leader has not chosen one yet.
pub(crate) const UNSET_START_OFFSET: i64 = -1;

/// The share coordinator's reply for each partition.
pub(crate) type ShareReplies = BTreeMap<(TopicId, i32), ShareReply>;

/// Calls the share coordinator of each of a group's partitions concurrently, with the call that `call` builds
/// for the partition.
pub(crate) async fn call_share_coordinators(
    context: &Context,
    group: &str,
    topics: &[ShareTopicPartitions],
    call: impl Fn(TopicId, i32) -> ShareCall,
) -> ShareReplies {
    let deadline_ms = context.broker.runtime.now_ms() + limits::SHARE_STATE_MS;
    let group: Arc<str> = Arc::from(group);
    let partitions =
        topics.iter().flat_map(|topic| topic.partitions.iter().map(|partition| (topic.topic_id, *partition)));
    let calls = partitions.map(|(topic, partition)| {
        let key = ShareKey { group: Arc::clone(&group), topic, partition: PartitionIndex(partition) };
        let call = call(topic, partition);
        async move {
            let reply = context.broker.share_states.call(&key, &call, deadline_ms).await;
            ((topic, partition), reply)
        }
    });
    stream::iter(calls).buffered(limits::SHARE_CALLS_IN_FLIGHT_MAX).collect().await
}

/// Initializes the share-partition states that the group coordinator requested during a heartbeat, and
/// returns the heartbeat response with the resulting assignment. If an initialization fails, the response
/// carries its error and the member retries.
pub(crate) async fn initialize_share_states(
    context: &Context,
    group: &str,
    member: String,
    init_request: ShareInitRequest,
) -> ShareGroupHeartbeatResponse {
    let ShareInitRequest { state_epoch, topics } = init_request;
    let initialize = |_, _| ShareCall::Initialize { state_epoch, start: Offset(UNSET_START_OFFSET) };
    let replies = call_share_coordinators(context, group, &topics, initialize).await;
    let first_error = replies.values().find_map(|reply| reply.as_ref().err().copied());
    let reply = report_initialized_states(context, group, Some(member), &topics, &replies).await;
    match (first_error, reply) {
        (None, GroupReply::ShareHeartbeat { response, .. }) => response,
        (Some(error_code), _) => {
            let error_message =
                Some("The share state of the group's partitions is not initialized yet.".to_owned());
            ShareGroupHeartbeatResponse { error_code, error_message, ..Default::default() }
        }
        (None, _) => ShareGroupHeartbeatResponse {
            error_code: ErrorCode::COORDINATOR_NOT_AVAILABLE,
            ..Default::default()
        },
    }
}

/// Reports to the group coordinator which states were initialized and which failed.
pub(crate) async fn report_initialized_states(
    context: &Context,
    group: &str,
    member_id: Option<String>,
    topics: &[ShareTopicPartitions],
    replies: &ShareReplies,
) -> GroupReply {
    let is_initialized =
        |topic: TopicId, partition: i32| replies.get(&(topic, partition)).is_some_and(Result::is_ok);
    let (initialized, failed) = (
        filter_partitions(topics, is_initialized),
        filter_partitions(topics, |topic, partition| !is_initialized(topic, partition)),
    );
    let report = ShareInitReport { group_id: group.to_owned(), member_id, initialized, failed };
    context.call_group_coordinator(group, GroupCall::ShareInitDone(report)).await
}

/// Deletes a group's share-partition states for `topics`, or for all topics if that is `None`. Returns an
/// error code for each topic.
///
/// # Errors
/// The group coordinator's error.
pub(crate) async fn delete_share_states(
    context: &Context,
    group: &str,
    topics: Option<Vec<TopicId>>,
) -> Result<BTreeMap<TopicId, ErrorCode>, ErrorCode> {
    let delete_call = GroupCall::ShareDeleteStates { group_id: group.to_owned(), topics };
    let to_delete = match context.call_group_coordinator(group, delete_call).await {
        GroupReply::ShareDeleteStates(to_delete) => to_delete?,
        _ => return Err(ErrorCode::UNKNOWN_SERVER_ERROR),
    };
    let replies = call_share_coordinators(context, group, &to_delete, |_, _| ShareCall::Delete).await;
    let mut codes: BTreeMap<TopicId, ErrorCode> =
        to_delete.iter().map(|topic| (topic.topic_id, ErrorCode::NONE)).collect();
    for ((topic, _), reply) in &replies {
        if let Err(code) = reply {
            codes.insert(*topic, *code);
        }
    }
    let deleted: Vec<TopicId> =
        codes.iter().filter(|(_, code)| **code == ErrorCode::NONE).map(|(topic, _)| *topic).collect();
    if !deleted.is_empty() {
        let report = GroupCall::ShareStatesDeleted { group_id: group.to_owned(), topics: deleted };
        match context.call_group_coordinator(group, report).await {
            GroupReply::ShareDeleteStates(done) => done?,
            _ => return Err(ErrorCode::UNKNOWN_SERVER_ERROR),
        };
    }
    Ok(codes)
}

/// Returns the partitions that satisfy `predicate`, omitting topics that have none.
fn filter_partitions(
    topics: &[ShareTopicPartitions],
    predicate: impl Fn(TopicId, i32) -> bool,
) -> Vec<ShareTopicPartitions> {
    let list = |topic: &ShareTopicPartitions| {
        let partitions = topic.partitions.iter().copied();
        let partitions: Vec<i32> =
            partitions.filter(|partition| predicate(topic.topic_id, *partition)).collect();
        (!partitions.is_empty()).then(|| ShareTopicPartitions { partitions, ..topic.clone() })
    };
    topics.iter().filter_map(list).collect()
}
