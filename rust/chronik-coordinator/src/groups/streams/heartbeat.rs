//! Handles StreamsGroupHeartbeat, version 0.
//!
//! A member joins with epoch 0 and must include its topology. Later heartbeats carry the member epoch and
//! only the fields that changed. Epoch -1 leaves the group. The response includes the member's tasks if they
//! changed or differ from those that the member reports, and lists statuses that explain why the application
//! cannot run. The previous member epoch is also accepted, in case a response was lost, provided that the
//! member reports a subset of its assigned tasks.
//!
//! If topics are missing or have the wrong partition count, the first attempt changes nothing. The broker
//! then brings its metadata up to date, creates the missing internal topics and submits the same heartbeat
//! again.

use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::streams_common::{KeyValue, TaskIds, TopicInfo, Topology};
use chronik_wire::messages::streams_group_heartbeat::{Status, status};
use chronik_wire::messages::streams_group_records::StreamsGroupMemberMetadataValue;
use chronik_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::topology::{ConfiguredTopology, configure};
use super::validate::validate_request;
use super::{endpoints, leave, restart_session, update};
use crate::groups::classic_groups::{ClassicGroups, group_exists};
use crate::groups::consumer::migrate;
use crate::groups::context::Context;
use crate::groups::epochs::{JOIN_EPOCH, LEAVE_EPOCH};
use crate::groups::heartbeat_error::{HeartbeatError, heartbeat_error};
use crate::groups::messages;
use crate::groups::record::GroupRecord;
use crate::groups::request::Caller;
use crate::groups::state::{MemberState, StreamsGroup, StreamsMember};
use crate::groups::streams_record::StreamsGroupRecord;
use crate::groups::streams_tasks::{Assignment, tasks_to_lists};
use crate::groups::timers::Timer;

/// Handles a heartbeat. Returns the response, or a list of internal topics that the broker must create before
/// it submits the heartbeat again.
///
/// `creation_errors` is `None` on the first attempt. On the second it describes the topics that could not be
/// created, and is empty if there were no errors.
pub(crate) fn heartbeat(
    ctx: &mut Context<'_>,
    classics: &mut ClassicGroups,
    request: &StreamsGroupHeartbeatRequest,
    creation_errors: Option<&str>,
    caller: &Caller,
) -> (StreamsGroupHeartbeatResponse, Option<Vec<TopicInfo>>) {
    let result = validate_request(request).and_then(|()| match request.member_epoch {
        LEAVE_EPOCH => leave::leave(ctx, request).map(HeartbeatOutcome::Respond),
        _ => join_or_update_member(ctx, classics, request, creation_errors, caller),
    });
    match result {
        Ok(HeartbeatOutcome::Respond(response)) => (response, None),
        Ok(HeartbeatOutcome::CreateTopics(topics)) => {
            (StreamsGroupHeartbeatResponse::default(), Some(topics))
        }
        Err((error_code, message)) => {
            let error_message = Some(message);
            (StreamsGroupHeartbeatResponse { error_code, error_message, ..Default::default() }, None)
        }
    }
}

/// The result of a heartbeat that was not rejected.
enum HeartbeatOutcome {
    /// The response can be sent to the member.
    Respond(StreamsGroupHeartbeatResponse),
    /// The topics do not match the topology. The broker must refresh its metadata, create these internal
    /// topics (possibly none) and submit the heartbeat again.
    CreateTopics(Vec<TopicInfo>),
}

fn join_or_update_member(
    ctx: &mut Context<'_>,
    classics: &mut ClassicGroups,
    request: &StreamsGroupHeartbeatRequest,
    creation_errors: Option<&str>,
    caller: &Caller,
) -> Result<HeartbeatOutcome, HeartbeatError> {
    let group: Arc<str> = Arc::from(request.group_id.as_str());
    let id: Arc<str> = Arc::from(request.member_id.as_str());
    let is_joining = request.member_epoch == JOIN_EPOCH;
    let empty_group = StreamsGroup::default();
    let streams = find_group(ctx, classics, &group, is_joining)?.unwrap_or(&empty_group);
    let existing = streams.members.get(&id);
    let owned = owned_tasks(request);
    validate_member(ctx, &group, streams, &id, existing, request.member_epoch, owned.as_ref())?;
    let topology = resolve_topology(streams, request)?;
    let metadata = updated_metadata(existing, request, caller);
    let mut records = Vec::new();
    if streams.topology.is_none() {
        records.push(StreamsGroupRecord::Topology { group: group.clone(), value: Some(topology.clone()) });
    }
    if existing.is_none_or(|existing| existing.metadata != metadata) {
        let (group, member) = (group.clone(), id.clone());
        records.push(StreamsGroupRecord::Member { group, member, value: Some(metadata) });
    }
    let records: Vec<GroupRecord> = records.into_iter().map(GroupRecord::Streams).collect();
    if !records.iter().all(GroupRecord::can_be_stored) {
        return Err(heartbeat_error(
            ErrorCode::INVALID_REQUEST,
            "The member's metadata is too large to be stored.",
        ));
    }
    let configured = configure(&topology, &ctx.config.topics)
        .map_err(|message| heartbeat_error(ErrorCode::STREAMS_INVALID_TOPOLOGY, message))?;
    validate_owned_tasks(&configured, request)?;
    if creation_errors.is_none() && configured.problem.is_some() {
        return Ok(HeartbeatOutcome::CreateTopics(configured.missing_topics));
    }
    let previous_assignment = existing.map(|member| member.assigned.clone());
    // All checks of the request must come before this point, because records are applied as they are written
    // and cannot be rolled back.
    let is_first_member = streams.members.is_empty();
    let changed = !records.is_empty();
    migrate::delete_classic_group(ctx, classics, &group);
    records.into_iter().for_each(|record| ctx.write(record));
    if is_first_member {
        start_initial_rebalance_delay(ctx, &group);
    }
    update::bump_epoch_if_changed(ctx, &group, &configured, changed);
    let delay_reason = update::update_target_assignment(ctx, &group, &configured);
    update::reconcile_and_write(ctx, &group, &id, owned.as_ref());
    restart_session(ctx, &group, &id);
    if request.shutdown_application {
        leave::request_shutdown(ctx, &group, &id);
    }
    // If the member reports tasks other than its assignment, it may have missed a response, so send the
    // assignment again.
    let known_assignment = previous_assignment
        .as_ref()
        .filter(|previous_assignment| owned.as_ref().is_none_or(|owned| owned == *previous_assignment));
    let mut response = build_response(ctx, &group, &id, request, known_assignment)?;
    response.status =
        Some(build_statuses(ctx, &group, &id, configured, delay_reason, creation_errors.unwrap_or_default()));
    Ok(HeartbeatOutcome::Respond(response))
}

/// Looks up a streams group. Returns `None` if this join may create it, which includes replacing an empty
/// classic group.
fn find_group<'a>(
    ctx: &'a Context<'_>,
    classics: &ClassicGroups,
    group: &Arc<str>,
    is_joining: bool,
) -> Result<Option<&'a StreamsGroup>, HeartbeatError> {
    if let Some(streams) = ctx.state.streams_group(group) {
        return Ok(Some(streams));
    }
    let not_found = |message: String| Err(heartbeat_error(ErrorCode::GROUP_ID_NOT_FOUND, message));
    if !is_joining {
        return not_found(format!("Streams group {group} not found. Join it with epoch 0."));
    }
    let is_other_type = ctx.state.consumer_group(group).is_some() || ctx.state.share_group(group).is_some();
    if is_other_type || classics.get(group).is_some_and(|classic| !classic.members().is_empty()) {
        return not_found(format!("Group {group} is not a streams group."));
    }
    if !group_exists(ctx.state, classics, group) {
        migrate::check_group_limit(ctx, classics)?;
    }
    Ok(None)
}

/// Checks that the group has capacity for a new member, or that an existing member's epoch is acceptable.
fn validate_member(
    ctx: &Context<'_>,
    group: &str,
    streams: &StreamsGroup,
    id: &Arc<str>,
    existing: Option<&StreamsMember>,
    epoch: i32,
    owned: Option<&Assignment>,
) -> Result<(), HeartbeatError> {
    match existing {
        None if epoch != JOIN_EPOCH => {
            let message = messages::unknown_member_message(id, group);
            Err(heartbeat_error(ErrorCode::UNKNOWN_MEMBER_ID, message))
        }
        None if streams.members.len() >= ctx.config.streams.members_max => {
            let message = messages::group_full_message("streams", ctx.config.streams.members_max);
            Err(heartbeat_error(ErrorCode::GROUP_MAX_SIZE_REACHED, message))
        }
        None => Ok(()),
        // A newer version wrote a member state that this one does not know, so the member must give up all
        // its tasks.
        Some(existing)
            if existing.state == MemberState::Unknown && !owned.is_some_and(Assignment::is_empty) =>
        {
            let message = "The streams group member is in an unknown state. The member must abandon all its \
                tasks and rejoin.";
            Err(heartbeat_error(ErrorCode::FENCED_MEMBER_EPOCH, message))
        }
        Some(existing) => {
            let is_retry = epoch == existing.previous_epoch
                && epoch < existing.epoch
                && owned.is_some_and(|owned| owned.is_subset(&existing.assigned));
            if epoch == JOIN_EPOCH || epoch == existing.epoch || is_retry {
                return Ok(());
            }
            let message = messages::fenced_epoch_message("streams", epoch, existing.epoch);
            Err(heartbeat_error(ErrorCode::FENCED_MEMBER_EPOCH, message))
        }
    }
}

/// Returns the tasks that the member reports as owned, or `None` if the heartbeat omits them.
fn owned_tasks(request: &StreamsGroupHeartbeatRequest) -> Option<Assignment> {
    let (active, standby) = (request.active_tasks.as_ref()?, request.standby_tasks.as_ref()?);
    Some(Assignment::from_lists(active, standby, request.warmup_tasks.as_ref()?))
}

/// Returns the group's topology, which the first member to join defines. A different topology is rejected
/// unless its epoch is older than the group's.
fn resolve_topology(
    streams: &StreamsGroup,
    request: &StreamsGroupHeartbeatRequest,
) -> Result<Topology, HeartbeatError> {
    let requested = request.topology.clone().map(|mut topology| {
        topology.subtopologies.sort_by(|a, b| a.subtopology_id.cmp(&b.subtopology_id));
        topology
    });
    match (&streams.topology, requested) {
        (Some(current), Some(requested)) if requested.epoch >= current.epoch && requested != **current => {
            let message =
                "Topology updates are not supported yet. Delete the group, or use another application.id.";
            Err(heartbeat_error(ErrorCode::INVALID_REQUEST, message))
        }
        (Some(current), _) => Ok(Topology::clone(current)),
        (None, Some(requested)) => Ok(requested),
        (None, None) => Err(heartbeat_error(
            ErrorCode::INVALID_REQUEST,
            "The group has no topology. The member must rejoin.",
        )),
    }
}

/// Checks that the active and standby tasks that the member reports exist in the topology. Skips the check
/// while topics are missing or have the wrong partition count.
fn validate_owned_tasks(
    configured: &ConfiguredTopology,
    request: &StreamsGroupHeartbeatRequest,
) -> Result<(), HeartbeatError> {
    if configured.problem.is_some() {
        return Ok(());
    }
    let exists = |tasks: &&TaskIds| {
        let subtopology = configured.subtopologies.get(&*tasks.subtopology_id);
        subtopology.is_some_and(|subtopology| {
            tasks.partitions.iter().all(|task| (0..subtopology.tasks).contains(task))
        })
    };
    let reported = request.active_tasks.iter().chain(&request.standby_tasks).flatten();
    match reported.into_iter().find(|tasks| !exists(tasks)) {
        None => Ok(()),
        Some(tasks) => {
            let message = format!(
                "Subtopology {} does not exist in the topology, or one of its tasks is invalid.",
                tasks.subtopology_id
            );
            Err(heartbeat_error(ErrorCode::INVALID_REQUEST, message))
        }
    }
}

/// Returns the member's metadata after this request. Fields that the request omits keep their values.
fn updated_metadata(
    existing: Option<&StreamsMember>,
    request: &StreamsGroupHeartbeatRequest,
    caller: &Caller,
) -> StreamsGroupMemberMetadataValue {
    let existing = existing.map(|member| member.metadata.clone()).unwrap_or_default();
    let tags = request.client_tags.clone().map(|mut tags: Vec<KeyValue>| {
        tags.sort_by(|a, b| a.key.cmp(&b.key));
        tags
    });
    StreamsGroupMemberMetadataValue {
        instance_id: None,
        rack_id: request.rack_id.clone().or(existing.rack_id),
        client_id: caller.client_id.clone(),
        client_host: caller.client_host.clone(),
        rebalance_timeout_ms: match request.rebalance_timeout_ms {
            -1 => existing.rebalance_timeout_ms,
            timeout_ms => timeout_ms,
        },
        topology_epoch: request.topology.as_ref().map_or(existing.topology_epoch, |topology| topology.epoch),
        process_id: request.process_id.clone().unwrap_or(existing.process_id),
        user_endpoint: request.user_endpoint.clone().or(existing.user_endpoint),
        client_tags: tags.unwrap_or(existing.client_tags),
    }
}

/// Delays the first assignment of a previously empty group, to give other members time to join.
fn start_initial_rebalance_delay(ctx: &mut Context<'_>, group: &Arc<str>) {
    let delay_ms = ctx.config.setting_for_group(ctx.config.streams.initial_rebalance_delay_ms, group);
    if delay_ms > 0 && !ctx.timers.is_set(group, Timer::Rebalance) {
        ctx.set_timer(group, Timer::Rebalance, delay_ms);
    }
}

fn build_response(
    ctx: &mut Context<'_>,
    group: &Arc<str>,
    id: &Arc<str>,
    request: &StreamsGroupHeartbeatRequest,
    known_assignment: Option<&Assignment>,
) -> Result<StreamsGroupHeartbeatResponse, HeartbeatError> {
    let streams = ctx.state.streams_group(group);
    let Some((streams, member)) = streams.and_then(|streams| Some((streams, streams.members.get(id)?)))
    else {
        return Err(heartbeat_error(
            ErrorCode::UNKNOWN_MEMBER_ID,
            messages::unknown_member_message(id, group),
        ));
    };
    let sends_assignment = request.member_epoch == JOIN_EPOCH || known_assignment != Some(&member.assigned);
    let soft = ctx.streams.entry(group.clone()).or_default();
    if sends_assignment && member.metadata.user_endpoint.is_some() {
        soft.endpoint_epoch = soft.endpoint_epoch.checked_add(1).unwrap_or(1);
    }
    let has_current_endpoints = soft.endpoint_epoch == request.endpoint_information_epoch;
    let tasks = |tasks| sends_assignment.then(|| tasks_to_lists(tasks));
    let interval_ms =
        |setting| i32::try_from(ctx.config.setting_for_group(setting, group)).unwrap_or(i32::MAX);
    Ok(StreamsGroupHeartbeatResponse {
        member_id: id.to_string(),
        member_epoch: member.epoch,
        heartbeat_interval_ms: interval_ms(ctx.config.streams.heartbeat_interval_ms),
        task_offset_interval_ms: interval_ms(ctx.config.streams.task_offset_interval_ms),
        acceptable_recovery_lag: ctx
            .config
            .setting_for_group(ctx.config.streams.acceptable_recovery_lag, group),
        active_tasks: tasks(&member.assigned.active),
        standby_tasks: tasks(&member.assigned.standby),
        warmup_tasks: tasks(&member.assigned.warmup),
        endpoint_information_epoch: soft.endpoint_epoch,
        partitions_by_user_endpoint: (!has_current_endpoints)
            .then(|| endpoints::partitions_by_endpoint(streams, &ctx.config.topics)),
        ..Default::default()
    })
}

/// Collects the statuses for the response: stale topology, delayed assignment, topic problems and shutdown
/// request.
fn build_statuses(
    ctx: &Context<'_>,
    group: &Arc<str>,
    id: &Arc<str>,
    configured: ConfiguredTopology,
    delay_reason: Option<&str>,
    creation_errors: &str,
) -> Vec<Status> {
    let mut statuses = Vec::new();
    let mut add_status =
        |status_code, status_detail: String| statuses.push(Status { status_code, status_detail });
    let streams = ctx.state.streams_group(group);
    let current_epoch = streams.and_then(|streams| Some(streams.topology.as_ref()?.epoch)).unwrap_or(0);
    let own_epoch =
        streams.and_then(|streams| Some(streams.members.get(id)?.metadata.topology_epoch)).unwrap_or(0);
    if own_epoch < current_epoch {
        let message = format!(
            "The member's topology epoch {own_epoch} is behind the group's topology epoch {current_epoch}."
        );
        add_status(status::STALE_TOPOLOGY, message);
    }
    if let Some(delay_reason) = delay_reason {
        add_status(status::ASSIGNMENT_DELAYED, delay_reason.to_owned());
    }
    if let Some(Status { status_code, mut status_detail }) = configured.problem {
        if status_code == status::MISSING_INTERNAL_TOPICS && !creation_errors.is_empty() {
            status_detail = format!("{status_detail}; {creation_errors}");
        }
        add_status(status_code, status_detail);
    }
    if let Some(requester) = ctx.streams.get(group).and_then(|soft| soft.shutdown_requested_by.as_ref()) {
        let message = format!(
            "Streams group member {requester} encountered a fatal error and requested a shutdown for the \
             entire application."
        );
        add_status(status::SHUTDOWN_APPLICATION, message);
    }
    statuses
}
