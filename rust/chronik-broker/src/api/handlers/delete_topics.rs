//! DeleteTopics (key 20), versions 1-6.
//!
//! Any node accepts the request and passes it to the controller. Each topic succeeds or fails independently.
//! The response is sent once no node can serve the topic, and no live node lists it (see `shard/admin/deletions`).
//! Otherwise the error is REQUEST_TIMED_OUT, and the message says whether the topic was deleted and what it waits for.
//!
//! Versions:
//!
//! - 4: flexible.
//! - 5: error messages. A client that has exceeded its `controller_mutation_rate` quota gets
//!   THROTTLING_QUOTA_EXCEEDED; earlier versions only get a throttle time.
//! - 6: topics can be identified by name or by id.
//!
//! Tests: tests/topics.rs, tests/administration/quotas.rs.

use std::collections::HashSet;

use chronik_metadata::{ItemError, TopicRef};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::delete_topics::{
    DeletableTopicResult, DeleteTopicState, DeleteTopicsRequest, DeleteTopicsResponse,
};
use chronik_wire::types::TopicId;

use super::{Context, HandlerResult};
use crate::api::admin::throttling::MutationQuota;

const BY_NAME_OR_ID_FROM: i16 = 6;
const QUOTA_ERRORS_FROM: i16 = 5;

pub(crate) async fn handle(
    context: Context,
    request: DeleteTopicsRequest,
) -> HandlerResult<DeleteTopicsResponse> {
    let deadline_ms = context.deadline_ms(request.timeout_ms);
    let requested = requested_topics(request, context.version);
    let mut mutations = MutationQuota::for_request(&context, QUOTA_ERRORS_FROM);
    let image = context.broker.node.image();
    let mut admit = |topic: TopicRef| {
        let known = match &topic {
            TopicRef::Name(name) => image.topic(name),
            TopicRef::Id(id) => image.topic_by_id(*id),
        };
        known.map_or(Ok(()), |known| mutations.try_charge(known.partitions.len())).map(|()| topic)
    };
    let refs: Vec<Result<TopicRef, ItemError>> =
        requested.iter().map(to_topic_ref).map(|topic| topic.and_then(&mut admit)).collect();
    let throttle_time_ms = mutations.throttle_time_ms();
    let valid: Vec<TopicRef> = refs.iter().filter_map(|topic| topic.as_ref().ok().cloned()).collect();
    let mut outcomes =
        context.broker.topics.delete(&context.connection.requester, &valid, deadline_ms).await.into_iter();
    let responses = requested.into_iter().zip(refs).map(|(requested, topic)| match topic {
        Err(error) => error_result(requested, error),
        Ok(_) => match outcomes.next() {
            Some(Ok(deleted)) => DeletableTopicResult {
                name: Some(deleted.name),
                topic_id: deleted.id,
                error_code: ErrorCode::NONE,
                error_message: None,
            },
            Some(Err(error)) => error_result(requested, error),
            None => error_result(
                requested,
                item_error(
                    ErrorCode::UNKNOWN_SERVER_ERROR,
                    "The controller returned no result for this topic.",
                ),
            ),
        },
    });
    // If a topic is listed twice, both entries are rejected, but the response lists the topic only once.
    let mut seen = HashSet::new();
    let responses = responses.filter(|topic| seen.insert((topic.name.clone(), topic.topic_id)));
    Ok(Some(DeleteTopicsResponse { throttle_time_ms, responses: responses.collect() }))
}

fn requested_topics(request: DeleteTopicsRequest, version: i16) -> Vec<DeleteTopicState> {
    if version >= BY_NAME_OR_ID_FROM {
        return request.topics;
    }
    let by_name = |name| DeleteTopicState { name: Some(name), topic_id: TopicId::ZERO };
    request.topic_names.into_iter().map(by_name).collect()
}

fn to_topic_ref(topic: &DeleteTopicState) -> Result<TopicRef, ItemError> {
    let reject = |message| Err(item_error(ErrorCode::INVALID_REQUEST, message));
    match (&topic.name, topic.topic_id) {
        (Some(name), TopicId::ZERO) => Ok(TopicRef::Name(name.clone())),
        (Some(_), _) => reject("You may not specify both topic name and topic id."),
        (None, TopicId::ZERO) => reject("Neither topic name nor id were specified."),
        (None, id) => Ok(TopicRef::Id(id)),
    }
}

fn item_error(code: ErrorCode, message: &str) -> ItemError {
    ItemError { code, message: message.to_owned() }
}

fn error_result(requested: DeleteTopicState, error: ItemError) -> DeletableTopicResult {
    DeletableTopicResult {
        name: requested.name,
        topic_id: requested.topic_id,
        error_code: error.code,
        error_message: Some(error.message),
    }
}
