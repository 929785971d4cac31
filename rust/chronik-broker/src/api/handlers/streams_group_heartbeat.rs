//! StreamsGroupHeartbeat (key 88), versions 0-1.
//!
//! Lets a member join or leave a streams group, and keeps its membership alive. The response is sent once the
//! coordinator's records for the heartbeat are committed.
//!
//! Missing internal topics of the application are created within the same heartbeat, so that the member gets
//! its tasks immediately. This requires the Create permission on the cluster or on all of these topics;
//! otherwise the response's status reports them as missing.
//!
//! Tests: tests/streams_groups.rs.

use chronik_coordinator::groups::{GroupCall, GroupReply, Groups};
use chronik_metadata::{MetaImage, NewTopic};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::streams_common::TopicInfo;
use chronik_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use chronik_wire::types::TopicId;

use super::{Context, HandlerResult};
use crate::limits;
use crate::shard::admin::topics::check_new_topic;
use crate::state::connection::CloseReason;
use crate::state::fences::requester::Requester;

/// The replication factor that selects the cluster's default.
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
        // This node's metadata may be stale, so return a retriable error instead of reporting the topics as
        // missing.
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

/// Creates the missing internal topics of a Streams application, or none of them if the client may not create
/// them all. Returns the error messages, or an empty string.
///
/// Members repeat this on every heartbeat. The topics are therefore validated first, so that commands that
/// the controller would reject are not appended to the metadata log.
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
    let checked = broker.topics.create(&Requester::ThisNode, candidates.clone(), true, deadline_ms).await;
    for (topic, (name, outcome)) in candidates.into_iter().zip(checked) {
        match outcome {
            Ok(_) => creatable.push(topic),
            Err(error) => failures.push((name, error)),
        }
    }
    for (name, outcome) in broker.topics.create(&Requester::ThisNode, creatable, false, deadline_ms).await {
        failures.extend(outcome.err().map(|error| (name, error)));
    }
    let mut messages = Vec::new();
    for (name, error) in failures {
        if error.code == ErrorCode::TOPIC_ALREADY_EXISTS {
            // Another member created the topic concurrently. Wait until this node has applied that.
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
