//! What the handlers of share groups have the share coordinators do: the coordinator of a group orders, and is told
//! what became of it.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_coordinator::groups::{GroupCall, GroupReply, ShareInitReport, ShareInitRequest};
use chronik_coordinator::share::{ShareCall, ShareKey, ShareReply};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::ShareGroupHeartbeatResponse;
use chronik_wire::messages::group_records::ShareTopicPartitions;
use chronik_wire::types::{Offset, PartitionIndex, TopicId};
use futures_util::stream::{self, StreamExt};

use crate::limits;
use crate::request::Context;

/// Where nobody has decided yet.
pub(crate) const UNSET_START_OFFSET: i64 = -1;

/// What a share coordinator said of each partition.
pub(crate) type ShareReplies = BTreeMap<(TopicId, i32), ShareReply>;

/// Asks the share coordinators about partitions of a group.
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

/// Has states initialized that a heartbeat ordered, and gives the member what it then has. Where a state could not
/// be begun the member is told so and comes again.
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

/// Tells the group's coordinator which states are initialized.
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

/// Has states of a group deleted: of some topics, or all. Says of each topic what became of it.
///
/// # Errors
/// What the group's coordinator says.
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

/// The partitions that satisfy a condition; topics without any are left out.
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
