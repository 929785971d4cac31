//! Entry points for the requests of the classic protocol (JoinGroup, SyncGroup, Heartbeat and LeaveGroup),
//! which are routed by the type of the group.
//!
//! A classic group handles them itself. A consumer group (KIP-848) handles them for its classic members. A
//! JoinGroup replaces an empty streams group with a classic group, but never a share group.

use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::leave_group::{MemberIdentity, MemberResponse};
use chronik_wire::messages::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, LeaveGroupRequest, LeaveGroupResponse,
    SyncGroupRequest,
};

use super::classic::{JoinRequest, join_error, sync_error_reply};
use super::classic_groups::{ClassicGroups, group_exists};
use super::consumer::classic_member;
use super::context::Context;
use super::limits;
use super::request::{Caller, GroupReply};
use crate::coordinator::RequestId;

/// The first LeaveGroup version that carries a list of members.
const LEAVE_IN_BATCHES_FROM: i16 = 3;

/// Handles a JoinGroup request. The response may be delayed until the other members have joined.
pub(crate) fn join(
    ctx: &mut Context<'_>,
    classics: &mut ClassicGroups,
    request_id: RequestId,
    request: JoinGroupRequest,
    caller: Caller,
) {
    let name: Arc<str> = Arc::from(request.group_id.as_str());
    if let Err(error) = check_join(ctx, classics, &name, &request) {
        ctx.reply(request_id, join_error(&request.member_id, error));
        return;
    }
    let request = to_join_request(request_id, request, caller);
    if ctx.state.consumer_group(&name).is_some() {
        classic_member::join(ctx, classics, &name, request);
        return;
    }
    // An empty streams group with this id is deleted and replaced by the classic group.
    let tombstones =
        ctx.state.streams_group(&name).map(|streams| streams.tombstones(&name)).unwrap_or_default();
    tombstones.into_iter().for_each(|record| ctx.write(record.into()));
    classics.update_or_create(ctx, &name, |group, ctx| group.join(ctx, request));
}

fn check_join(
    ctx: &Context<'_>,
    classics: &ClassicGroups,
    name: &Arc<str>,
    request: &JoinGroupRequest,
) -> Result<(), ErrorCode> {
    let classic = &ctx.config.classic;
    if !(classic.session_timeout_ms_min..=classic.session_timeout_ms_max)
        .contains(&request.session_timeout_ms)
    {
        return Err(ErrorCode::INVALID_SESSION_TIMEOUT);
    }
    let metadata_bytes: usize =
        request.protocols.iter().map(|protocol| protocol.name.len() + protocol.metadata.len()).sum();
    if request.protocols.len() > limits::PROTOCOLS_PER_MEMBER_MAX
        || metadata_bytes > limits::MEMBER_METADATA_BYTES_MAX
    {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    if ctx.state.share_group(name).is_some() {
        return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    }
    if let Some(streams) = ctx.state.streams_group(name) {
        // A streams group is replaced only if it is empty and the join will be accepted.
        if !streams.members.is_empty() || request.protocol_type.is_empty() || request.protocols.is_empty() {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        if !request.member_id.is_empty() {
            return Err(ErrorCode::UNKNOWN_MEMBER_ID);
        }
    }
    let exists = group_exists(ctx.state, classics, name);
    if !exists && !request.member_id.is_empty() {
        return Err(ErrorCode::UNKNOWN_MEMBER_ID);
    }
    if !exists && ctx.state.group_count() + classics.count() >= limits::GROUPS_MAX {
        return Err(ErrorCode::GROUP_MAX_SIZE_REACHED);
    }
    Ok(())
}

fn to_join_request(request_id: RequestId, request: JoinGroupRequest, caller: Caller) -> JoinRequest {
    let rebalance_timeout_ms = match request.rebalance_timeout_ms {
        // Version 0 has no rebalance timeout, so the session timeout is used for both.
        ..0 => request.session_timeout_ms,
        timeout_ms => timeout_ms,
    };
    JoinRequest {
        request_id,
        version: caller.version,
        member_id: request.member_id,
        instance_id: request.group_instance_id,
        client_id: caller.client_id,
        client_host: caller.client_host,
        session_timeout_ms: request.session_timeout_ms,
        rebalance_timeout_ms,
        protocol_type: request.protocol_type,
        // A slice would keep the connection's read buffer alive.
        protocols: request
            .protocols
            .into_iter()
            .map(|protocol| (protocol.name, protocol.metadata.to_vec().into()))
            .collect(),
    }
}

/// Handles a SyncGroup request. The response may be delayed until the group leader has sent the assignments.
pub(crate) fn sync(
    ctx: &mut Context<'_>,
    classics: &mut ClassicGroups,
    request_id: RequestId,
    request: SyncGroupRequest,
) {
    let name: Arc<str> = Arc::from(request.group_id.as_str());
    if ctx.state.consumer_group(&name).is_some() {
        let synced = classic_member::sync(ctx, &name, &request);
        ctx.reply(request_id, synced.map_or_else(sync_error_reply, GroupReply::Sync));
    } else if classics.get(&name).is_some() {
        classics.update_or_create(ctx, &name, |group, ctx| group.sync(ctx, request_id, request));
    } else {
        ctx.reply(request_id, sync_error_reply(ErrorCode::UNKNOWN_MEMBER_ID));
    }
}

/// Handles a Heartbeat request. The error code tells the member whether it must rejoin.
pub(crate) fn heartbeat(
    ctx: &mut Context<'_>,
    classics: &ClassicGroups,
    request: &HeartbeatRequest,
) -> HeartbeatResponse {
    let name: Arc<str> = Arc::from(request.group_id.as_str());
    let result = if ctx.state.consumer_group(&name).is_some() {
        classic_member::heartbeat(ctx, &name, request)
    } else if let Some(group) = classics.get(&name) {
        group.heartbeat(ctx, request)
    } else {
        Err(ErrorCode::UNKNOWN_MEMBER_ID)
    };
    HeartbeatResponse { error_code: result.err().unwrap_or(ErrorCode::NONE), ..Default::default() }
}

/// Handles a LeaveGroup request from a member or an administrator.
pub(crate) fn leave(
    ctx: &mut Context<'_>,
    classics: &mut ClassicGroups,
    request: LeaveGroupRequest,
    caller: &Caller,
) -> LeaveGroupResponse {
    let name: Arc<str> = Arc::from(request.group_id.as_str());
    let batched = caller.version >= LEAVE_IN_BATCHES_FROM;
    let leaving = if batched {
        request.members
    } else {
        vec![MemberIdentity { member_id: request.member_id, ..Default::default() }]
    };
    let mut results = vec![ErrorCode::UNKNOWN_MEMBER_ID; leaving.len()];
    if ctx.state.consumer_group(&name).is_some() {
        results = classic_member::leave(ctx, classics, &name, &leaving);
    } else if classics.get(&name).is_some() {
        classics.update_or_create(ctx, &name, |group, ctx| results = group.leave(ctx, &leaving));
    }
    leave_response(leaving, &results, batched)
}

fn leave_response(leaving: Vec<MemberIdentity>, results: &[ErrorCode], batched: bool) -> LeaveGroupResponse {
    if !batched {
        let error_code = results.first().copied().unwrap_or(ErrorCode::NONE);
        return LeaveGroupResponse { error_code, ..Default::default() };
    }
    let result = |(member, error_code): (MemberIdentity, &ErrorCode)| MemberResponse {
        member_id: member.member_id,
        group_instance_id: member.group_instance_id,
        error_code: *error_code,
    };
    let members = leaving.into_iter().zip(results).map(result).collect();
    LeaveGroupResponse { members, ..Default::default() }
}
