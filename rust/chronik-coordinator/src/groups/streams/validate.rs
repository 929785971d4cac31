//! Validates a StreamsGroupHeartbeat request on its own, without the state of the group.

use std::collections::BTreeSet;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::StreamsGroupHeartbeatRequest;
use chronik_wire::messages::streams_common::{Subtopology, Topology};

use crate::groups::epochs::{JOIN_EPOCH, LEAVE_EPOCH, LEAVE_STATIC_EPOCH};
use crate::groups::heartbeat_error::{HeartbeatError, heartbeat_error};
use crate::groups::limits;

/// Checks that a heartbeat is well-formed and uses only supported features.
///
/// # Errors
/// `INVALID_REQUEST` or `STREAMS_INVALID_TOPOLOGY`, with a message for the client.
pub(super) fn validate_request(request: &StreamsGroupHeartbeatRequest) -> Result<(), HeartbeatError> {
    let invalid = |message: &str| Err(heartbeat_error(ErrorCode::INVALID_REQUEST, message));
    if request.instance_id.is_some() {
        return invalid("Static membership is not yet supported. Leave group.instance.id unset.");
    }
    if request.member_id.is_empty() {
        return invalid("MemberId can't be empty.");
    }
    if request.group_id.is_empty() {
        return invalid("GroupId can't be empty.");
    }
    if request.rack_id.as_deref() == Some("") {
        return invalid("RackId can't be empty.");
    }
    if has_oversized_field(request) {
        return invalid(
            "MemberId must not exceed 4096 bytes, and RackId, ProcessId, UserEndpoint and ClientTags must not exceed \
             2048 bytes.",
        );
    }
    let tasks = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    if tasks.iter().any(|tasks| tasks.is_some()) && tasks.iter().any(|tasks| tasks.is_none()) {
        return invalid("If one task-type is non-null, all must be non-null.");
    }
    match request.member_epoch {
        ..LEAVE_STATIC_EPOCH => invalid(&format!(
            "MemberEpoch is {}, but must be greater than or equal to -2.",
            request.member_epoch
        )),
        LEAVE_STATIC_EPOCH => {
            invalid("InstanceId can't be null. Only a static member can leave with epoch -2.")
        }
        LEAVE_EPOCH => Ok(()),
        JOIN_EPOCH => validate_join(request),
        _ if request.topology.is_some() => invalid("Topology can only be provided when (re-)joining."),
        _ => Ok(()),
    }
}

fn has_oversized_field(request: &StreamsGroupHeartbeatRequest) -> bool {
    let endpoint = request.user_endpoint.as_ref().map_or(0, |endpoint| endpoint.host.len());
    let tags = request.client_tags.iter().flatten().map(|tag| tag.key.len() + tag.value.len()).sum();
    let text = |text: &Option<String>| text.as_ref().map_or(0, String::len);
    let others = [text(&request.rack_id), text(&request.process_id), endpoint, tags];
    request.member_id.len() > limits::NAME_BYTES_MAX
        || others.into_iter().any(|bytes| bytes > limits::CLIENT_BYTES_MAX)
}

fn validate_join(request: &StreamsGroupHeartbeatRequest) -> Result<(), HeartbeatError> {
    let invalid = |message: &str| Err(heartbeat_error(ErrorCode::INVALID_REQUEST, message));
    if request.rebalance_timeout_ms == -1 {
        return invalid("RebalanceTimeoutMs must be provided in first request.");
    }
    let tasks = [
        ("ActiveTasks", &request.active_tasks),
        ("StandbyTasks", &request.standby_tasks),
        ("WarmupTasks", &request.warmup_tasks),
    ];
    if let Some((field, _)) = tasks.iter().find(|(_, tasks)| !tasks.as_ref().is_some_and(Vec::is_empty)) {
        return invalid(&format!("{field} must be empty when (re-)joining."));
    }
    match &request.topology {
        None => invalid("Topology must be non-null when (re-)joining."),
        Some(topology) => validate_topology(topology),
    }
}

fn validate_topology(topology: &Topology) -> Result<(), HeartbeatError> {
    let invalid = |message: String| Err(heartbeat_error(ErrorCode::STREAMS_INVALID_TOPOLOGY, message));
    let subtopologies = &topology.subtopologies;
    if topology.epoch < 0 {
        return invalid("The topology epoch must not be negative.".to_owned());
    }
    if subtopologies.len() > limits::SUBTOPOLOGIES_MAX {
        let max = limits::SUBTOPOLOGIES_MAX;
        return invalid(format!(
            "The topology has {} subtopologies, but the limit is {max}.",
            subtopologies.len()
        ));
    }
    let names: BTreeSet<&str> =
        subtopologies.iter().map(|subtopology| subtopology.subtopology_id.as_str()).collect();
    if names.len() < subtopologies.len() {
        return invalid("Two subtopologies have the same ID.".to_owned());
    }
    subtopologies.iter().try_for_each(validate_subtopology)
}

fn validate_subtopology(subtopology: &Subtopology) -> Result<(), HeartbeatError> {
    if !subtopology.source_topic_regex.is_empty() {
        let message = "Regular expressions for source topics are not supported yet. List the topics by name.";
        return Err(heartbeat_error(ErrorCode::INVALID_REQUEST, message));
    }
    let invalid = |message: String| Err(heartbeat_error(ErrorCode::STREAMS_INVALID_TOPOLOGY, message));
    if let Some(topic) = subtopology.state_changelog_topics.iter().find(|topic| topic.partitions != 0) {
        let name = &topic.name;
        return invalid(format!(
            "Changelog topic {name} must have an undefined partition count, but it is set to {}.",
            topic.partitions
        ));
    }
    match subtopology.repartition_source_topics.iter().find(|topic| topic.partitions < 0) {
        Some(topic) => invalid(format!("Repartition topic {} has a negative partition count.", topic.name)),
        None => Ok(()),
    }
}
