//! JoinGroup, SyncGroup, Heartbeat and LeaveGroup for members of a consumer group (KIP-848) that still use
//! the classic protocol.
//!
//! JoinGroup plays the role of ConsumerGroupHeartbeat: it carries the subscription and the owned partitions,
//! and it returns immediately, with the member epoch as the generation. SyncGroup fetches the assignment that
//! the coordinator computed. Heartbeat returns REBALANCE_IN_PROGRESS whenever the member must rejoin for
//! reconciliation to continue. Such a member is never the group leader.

use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::consumer_protocol::ConsumerProtocolSubscription;
use chronik_wire::messages::group_records::ConsumerGroupMemberMetadataValue;
use chronik_wire::messages::leave_group::MemberIdentity;
use chronik_wire::messages::{HeartbeatRequest, JoinGroupResponse, SyncGroupRequest, SyncGroupResponse};

use super::heartbeat::replace_static_member;
use super::leave::remove_members;
use super::migrate;
use super::{restart_session, subscribe, update};
use crate::groups::classic::{JoinRequest, join_error};
use crate::groups::classic_groups::ClassicGroups;
use crate::groups::config::MigrationPolicy;
use crate::groups::consumer_protocol;
use crate::groups::context::Context;
use crate::groups::request::GroupReply;
use crate::groups::state::{ConsumerGroup, Member, MemberState};
use crate::groups::timers::Timer;
use crate::groups::topic_filter::TopicFilter;

/// Handles a JoinGroup request for a consumer group.
pub(crate) fn join(
    ctx: &mut Context<'_>,
    classics: &mut ClassicGroups,
    group: &Arc<str>,
    request: JoinRequest,
) {
    if ctx.state.consumer_group(group).is_none_or(|consumer| consumer.members.is_empty()) {
        migrate::delete_empty_consumer_group(ctx, group);
        classics.update_or_create(ctx, group, |group, ctx| group.join(ctx, request));
        return;
    }
    let (request_id, is_static) = (request.request_id, request.instance_id.is_some());
    let reply = match join_consumer_group(ctx, group, request) {
        Ok(response) => {
            // The client may have replaced the last KIP-848 member under the same instance id.
            if is_static && migrate::should_downgrade_without(ctx, group, &[]) {
                migrate::downgrade_to_classic(ctx, classics, group, &[]);
            }
            GroupReply::Join(response)
        }
        Err((member_id, error)) => join_error(&member_id, error),
    };
    ctx.reply(request_id, reply);
}

fn join_consumer_group(
    ctx: &mut Context<'_>,
    group: &Arc<str>,
    request: JoinRequest,
) -> Result<JoinGroupResponse, (String, ErrorCode)> {
    let Some(consumer) = ctx.state.consumer_group(group) else { return Ok(JoinGroupResponse::default()) };
    let reject = |error: ErrorCode| (request.member_id.clone(), error);
    let is_consumer = request.protocol_type == consumer_protocol::PROTOCOL_TYPE;
    if !is_consumer || ctx.config.consumer.migration == MigrationPolicy::Disabled {
        return Err((String::new(), ErrorCode::INCONSISTENT_GROUP_PROTOCOL));
    }
    let known = consumer.members.contains_key(request.member_id.as_str());
    if !known && consumer.members.len() >= ctx.config.consumer.members_max {
        return Err((String::new(), ErrorCode::GROUP_MAX_SIZE_REACHED));
    }
    let subscribed = parse_subscription(consumer, &request);
    let old_id = request.instance_id.as_deref().and_then(|instance_id| consumer.static_member(instance_id));
    let old_id = old_id.map(|(id, _)| id.clone());
    let is_new = request.member_id.is_empty();
    match &old_id {
        Some(current_id) if !is_new && **current_id != *request.member_id => {
            return Err(reject(ErrorCode::FENCED_INSTANCE_ID));
        }
        None if !is_new && request.instance_id.is_some() => {
            return Err(reject(ErrorCode::UNKNOWN_MEMBER_ID));
        }
        _ => {}
    }
    let id: Arc<str> = if is_new {
        let id = ctx.new_uuid();
        if request.requires_member_id() {
            return Err((id, ErrorCode::MEMBER_ID_REQUIRED));
        }
        id.into()
    } else {
        request.member_id.as_str().into()
    };
    let subscription = subscribed.ok_or((String::new(), ErrorCode::INCONSISTENT_GROUP_PROTOCOL))?;
    if let Some(old_id) = old_id.filter(|old_id| *old_id != id) {
        replace_static_member(ctx, group, &old_id, &id);
    }
    let owned = migrate::resolve_topic_ids(&ctx.config.topics, &subscription.owned_partitions);
    let protocol_name = request.protocols.first().map(|(name, _)| name.clone());
    let (session_timeout_ms, rebalance_timeout_ms) =
        (request.session_timeout_ms, request.rebalance_timeout_ms);
    let metadata = ConsumerGroupMemberMetadataValue {
        classic_member_metadata: Some(migrate::classic_member_metadata(
            session_timeout_ms,
            &request.protocols,
        )),
        instance_id: request.instance_id,
        rack_id: subscription.rack_id,
        client_id: request.client_id,
        client_host: request.client_host,
        subscribed_topic_names: migrate::sort_and_dedup(subscription.topics),
        subscribed_topic_regex: None,
        rebalance_timeout_ms,
        server_assignor: None,
    };
    update::update_member(ctx, group, &id, metadata, Some(&owned), &TopicFilter::default())
        .map_err(|error| (id.to_string(), error))?;
    restart_session(ctx, group, &id);
    ctx.timers.cancel(group, Timer::ClassicJoin(id.clone()));
    ctx.set_timer(group, Timer::ClassicSync(id.clone()), i64::from(rebalance_timeout_ms));
    let member = ctx.state.consumer_group(group).and_then(|consumer| consumer.members.get(&id));
    Ok(JoinGroupResponse {
        generation_id: member.map_or(-1, |member| member.epoch),
        protocol_type: Some(consumer_protocol::PROTOCOL_TYPE.to_owned()),
        protocol_name,
        member_id: id.to_string(),
        ..Default::default()
    })
}

/// Returns the subscription in a JoinGroup request; `None` if the client is not a consumer, shares no
/// protocol with the other classic members, or sent metadata that does not decode.
fn parse_subscription(
    consumer: &ConsumerGroup,
    request: &JoinRequest,
) -> Option<ConsumerProtocolSubscription> {
    if request.protocol_type != consumer_protocol::PROTOCOL_TYPE {
        return None;
    }
    let others = consumer.members.iter().filter(|(id, _)| ***id != *request.member_id);
    let other_members: Vec<_> =
        others.filter_map(|(_, member)| member.metadata.classic_member_metadata.as_ref()).collect();
    let is_shared = |name: &str| {
        other_members
            .iter()
            .all(|other| other.supported_protocols.iter().any(|protocol| protocol.name == name))
    };
    if !request.protocols.iter().any(|(name, _)| is_shared(name)) {
        return None;
    }
    request.protocols.first().and_then(|(_, metadata)| consumer_protocol::decode_subscription(metadata))
}

/// Looks up the classic member that a request identifies.
fn find_classic_member<'a>(
    consumer: &'a ConsumerGroup,
    member_id: &str,
    instance_id: Option<&str>,
) -> Result<(&'a Arc<str>, &'a Member), ErrorCode> {
    if let Some(instance_id) = instance_id {
        let (current_id, _) = consumer.static_member(instance_id).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        if **current_id != *member_id {
            return Err(ErrorCode::FENCED_INSTANCE_ID);
        }
    }
    let member = consumer.members.get_key_value(member_id);
    member.filter(|(_, member)| member.is_classic()).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)
}

/// Handles a SyncGroup request, with which a classic member fetches its assignment.
pub(crate) fn sync(
    ctx: &mut Context<'_>,
    group: &Arc<str>,
    request: &SyncGroupRequest,
) -> Result<SyncGroupResponse, ErrorCode> {
    let consumer = ctx.state.consumer_group(group).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
    let (id, member) =
        find_classic_member(consumer, &request.member_id, request.group_instance_id.as_deref())?;
    if request.generation_id != member.epoch {
        return Err(ErrorCode::ILLEGAL_GENERATION);
    }
    let classic = member.metadata.classic_member_metadata.as_ref();
    let protocol = classic.and_then(|classic| classic.supported_protocols.first());
    let protocol_name = protocol.map(|protocol| protocol.name.clone());
    let protocol_type = Some(consumer_protocol::PROTOCOL_TYPE.to_owned());
    let differs =
        |requested: &Option<String>, actual: &Option<String>| requested.is_some() && requested != actual;
    if differs(&request.protocol_type, &protocol_type) || differs(&request.protocol_name, &protocol_name) {
        return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    }
    let id = id.clone();
    // If the group epoch has advanced, the member must rejoin now. The exception is a member that must revoke
    // partitions, which needs this response to learn which ones.
    if consumer.epoch > member.epoch && member.state != MemberState::UnrevokedPartitions {
        start_rejoin_timer(ctx, group, &id);
        return Err(ErrorCode::REBALANCE_IN_PROGRESS);
    }
    let assignment = migrate::encode_classic_assignment(&ctx.config.topics, member);
    ctx.timers.cancel(group, Timer::ClassicSync(id.clone()));
    restart_session(ctx, group, &id);
    Ok(SyncGroupResponse { protocol_type, protocol_name, assignment, ..Default::default() })
}

/// Handles a Heartbeat request: restarts the member's session, and returns REBALANCE_IN_PROGRESS if the
/// member must rejoin.
pub(crate) fn heartbeat(
    ctx: &mut Context<'_>,
    group: &Arc<str>,
    request: &HeartbeatRequest,
) -> Result<(), ErrorCode> {
    let consumer = ctx.state.consumer_group(group).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
    let (id, member) =
        find_classic_member(consumer, &request.member_id, request.group_instance_id.as_deref())?;
    if request.generation_id != member.epoch {
        return Err(ErrorCode::ILLEGAL_GENERATION);
    }
    let id = id.clone();
    restart_session(ctx, group, &id);
    // Check for topic changes here too, or a group with only classic members would not notice new partitions.
    update::bump_epoch_if_changed(ctx, group, false);
    let Some(consumer) = ctx.state.consumer_group(group) else { return Ok(()) };
    let Some(member) = consumer.members.get(&id) else { return Ok(()) };
    let needs_reconciliation = match member.state {
        MemberState::UnrevokedPartitions => true,
        MemberState::UnreleasedPartitions => !is_waiting_for_release(ctx, group, consumer, &id, member),
        MemberState::Stable | MemberState::Unknown => false,
    };
    if needs_reconciliation || consumer.epoch > member.epoch {
        start_rejoin_timer(ctx, group, &id);
        return Err(ErrorCode::REBALANCE_IN_PROGRESS);
    }
    Ok(())
}

/// Whether every partition that the member is still missing from its target is owned by another member.
fn is_waiting_for_release(
    ctx: &Context<'_>,
    group: &str,
    consumer: &ConsumerGroup,
    id: &Arc<str>,
    member: &Member,
) -> bool {
    let subscribed = subscribe::subscribed_topic_ids(ctx, group, id);
    let Some(target) = consumer.targets.get(id) else { return false };
    let missing = target.filtered(|topic, partition| {
        subscribed.contains(topic) && !member.assigned.contains(topic, partition)
    });
    missing.iter().all(|(topic, partition)| consumer.owner(topic, partition).is_some_and(|owner| owner != id))
}

fn start_rejoin_timer(ctx: &mut Context<'_>, group: &Arc<str>, id: &Arc<str>) {
    let timer = Timer::ClassicJoin(id.clone());
    if ctx.timers.is_set(group, timer.clone()) {
        return;
    }
    let member = ctx.state.consumer_group(group).and_then(|consumer| consumer.members.get(id));
    let timeout_ms = member.map_or(0, |member| i64::from(member.metadata.rebalance_timeout_ms));
    ctx.set_timer(group, timer, timeout_ms);
}

/// Handles a LeaveGroup request from a member or an administrator. Returns one error code per member, in
/// request order.
pub(crate) fn leave(
    ctx: &mut Context<'_>,
    classics: &mut ClassicGroups,
    group: &Arc<str>,
    leaving: &[MemberIdentity],
) -> Vec<ErrorCode> {
    let Some(consumer) = ctx.state.consumer_group(group) else { return Vec::new() };
    let mut removed: Vec<Arc<str>> = Vec::new();
    for identity in leaving {
        removed.extend(leaving_member_id(consumer, identity).filter(|id| !removed.contains(id)));
    }
    let results = leaving.iter().map(|identity| leave_error_code(consumer, identity)).collect();
    if !removed.is_empty() {
        remove_members(ctx, classics, group, &removed);
    }
    results
}

fn leave_error_code(consumer: &ConsumerGroup, leaving: &MemberIdentity) -> ErrorCode {
    match &leaving.group_instance_id {
        Some(instance_id) => match consumer.static_member(instance_id) {
            None => ErrorCode::UNKNOWN_MEMBER_ID,
            Some((current_id, _)) if !leaving.member_id.is_empty() && **current_id != *leaving.member_id => {
                ErrorCode::FENCED_INSTANCE_ID
            }
            Some(_) => ErrorCode::NONE,
        },
        None if consumer.members.contains_key(leaving.member_id.as_str()) => ErrorCode::NONE,
        None => ErrorCode::UNKNOWN_MEMBER_ID,
    }
}

fn leaving_member_id(consumer: &ConsumerGroup, leaving: &MemberIdentity) -> Option<Arc<str>> {
    if leave_error_code(consumer, leaving) != ErrorCode::NONE {
        return None;
    }
    let current_id = match &leaving.group_instance_id {
        Some(instance_id) => consumer.static_member(instance_id).map(|(id, _)| id),
        None => consumer.members.get_key_value(leaving.member_id.as_str()).map(|(id, _)| id),
    };
    current_id.cloned()
}
