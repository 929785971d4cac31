//! StreamsGroupHeartbeat (key 88), version 0.
//!
//! Behaviour: joins, keeps alive and leaves a streams group; the answer leaves when its records are committed. Internal
//! topics that the application lacks are created first, within the same heartbeat, so that a member gets its tasks at
//! once. That requires CREATE on the cluster or on all of them; otherwise the status reports them as missing.
//! Tests: tests/streams_groups.rs.

use chronik_coordinator::groups::{GroupCall, GroupReply, Groups};
use chronik_metadata::{MetaImage, NewTopic};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::streams_common::TopicInfo;
use chronik_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use chronik_wire::types::TopicId;

use super::{Context, HandlerResult};
use crate::admin::topics::check_new_topic;
use crate::connection::CloseReason;
use crate::limits;

/// What asks the controller for the cluster's default.
const DEFAULT_REPLICATION: i16 = -1;

pub(crate) async fn handle(
    context: Context,
    request: StreamsGroupHeartbeatRequest,
) -> HandlerResult<StreamsGroupHeartbeatResponse> {
    if let Some(response) = context.forward_if_pinned::<Groups, _>(&request.group_id, &request).await {
        return Ok(Some(response));
    }
    let (response, topics_to_create) = submit_heartbeat(&context, request.clone(), None).await?;
    let Some(topics_to_create) = topics_to_create else { return Ok(Some(response)) };
    let creation_errors = match context.broker.controller.pass_metadata_gate(context.gate_deadline_ms()).await
    {
        Ok(()) => create_internal_topics(&context, topics_to_create).await,
        // Nobody is told that topics are missing who may only be early.
        Err(_) => {
            let error_code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS;
            return Ok(Some(StreamsGroupHeartbeatResponse { error_code, ..Default::default() }));
        }
    };
    let (response, _) = submit_heartbeat(&context, request, Some(creation_errors)).await?;
    Ok(Some(response))
}

async fn submit_heartbeat(
    context: &Context,
    request: StreamsGroupHeartbeatRequest,
    creation_errors: Option<String>,
) -> Result<(StreamsGroupHeartbeatResponse, Option<Vec<TopicInfo>>), CloseReason> {
    let group = request.group_id.clone();
    match context
        .call_group_coordinator(&group, GroupCall::StreamsHeartbeat { request, creation_errors })
        .await
    {
        GroupReply::StreamsHeartbeat { response, topics_to_create } => Ok((response, topics_to_create)),
        _ => Err(CloseReason::CannotRespond("unexpected response type from coordinator")),
    }
}

/// Creates internal topics of an application. Says what went wrong, topic by topic. Members ask again and again, so
/// that nothing is proposed that the controller would refuse.
async fn create_internal_topics(context: &Context, topics: Vec<TopicInfo>) -> String {
    let deadline_ms = context.arrived_ms + limits::INTERNAL_CALL_TIMEOUT_MS;
    let broker = &context.broker;
    let image = broker.node.image();
    let missing: Vec<NewTopic> =
        topics.into_iter().map(to_new_topic).filter(|topic| image.topic(&topic.name).is_none()).collect();
    let names = missing.iter().map(|topic| topic.name.as_str());
    let denied: Vec<&str> =
        names.filter(|name| context.permissions.authorize_create_topic(name).is_err()).collect();
    if !denied.is_empty() {
        return format!("Unauthorized to CREATE on topics {}.", denied.join(", "));
    }
    let (mut failures, mut candidates) = (Vec::new(), Vec::new());
    for topic in missing {
        match check_new_topic(&image, &topic) {
            Ok(()) => candidates.push(topic),
            Err(error) => failures.push((topic.name, error)),
        }
    }
    let mut creatable = Vec::new();
    let checked = broker.topics.create(candidates.clone(), true, deadline_ms).await;
    for (topic, (name, outcome)) in candidates.into_iter().zip(checked) {
        match outcome {
            Ok(_) => creatable.push(topic),
            Err(error) => failures.push((name, error)),
        }
    }
    for (name, outcome) in broker.topics.create(creatable, false, deadline_ms).await {
        failures.extend(outcome.err().map(|error| (name, error)));
    }
    let mut messages = Vec::new();
    for (name, error) in failures {
        if error.code == ErrorCode::TOPIC_ALREADY_EXISTS {
            // Another member was quicker, and this node is about to hear of it.
            let exists = |image: &MetaImage| image.topic(&name).is_some();
            broker.controller.await_image(deadline_ms, exists).await;
        } else {
            messages.push(format!("{name}: {}", error.message));
        }
    }
    messages.join("; ")
}

fn to_new_topic(topic: TopicInfo) -> NewTopic {
    NewTopic {
        name: topic.name,
        id: TopicId::ZERO,
        partitions: topic.partitions,
        replication_factor: match topic.replication_factor {
            0 => DEFAULT_REPLICATION,
            replicas => replicas,
        },
        assignments: Vec::new(),
        configs: topic.topic_configs.into_iter().map(|config| (config.key, Some(config.value))).collect(),
    }
}
