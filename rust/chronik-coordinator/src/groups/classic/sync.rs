//! SyncGroup and Heartbeat in a classic group.
//!
//! The group leader sends the assignments of all members in its SyncGroup request, and the other members'
//! requests are parked until then. No member receives its assignment before the group's record is committed.
//! A member that sends nothing for its session timeout is removed, unless it has a parked request.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::{HeartbeatRequest, SyncGroupRequest, SyncGroupResponse};

use super::{ClassicGroup, ClassicState};
use crate::coordinator::RequestId;
use crate::groups::context::Context;
use crate::groups::limits;
use crate::groups::record::GroupRecord;
use crate::groups::request::GroupReply;
use crate::groups::timers::Timer;

/// Builds a SyncGroup error response.
pub(crate) fn sync_error_reply(error_code: ErrorCode) -> GroupReply {
    GroupReply::Sync(SyncGroupResponse { error_code, ..Default::default() })
}

impl ClassicGroup {
    /// Handles a SyncGroup request, with which the group leader sends the assignments and every member
    /// fetches its own.
    pub(crate) fn sync(&mut self, ctx: &mut Context<'_>, request_id: RequestId, request: SyncGroupRequest) {
        if let Err(error) = self.check_sync(&request) {
            ctx.reply(request_id, sync_error_reply(error));
            return;
        }
        let id: Arc<str> = Arc::from(request.member_id.as_str());
        if self.state == ClassicState::Stable {
            self.respond_to_sync(ctx, &id, request_id);
            return;
        }
        let Some(member) = self.members.get_mut(&id) else { return };
        let superseded = member.sync.replace(request_id);
        if let Some(superseded) = superseded {
            ctx.reply(superseded, sync_error_reply(ErrorCode::REBALANCE_IN_PROGRESS));
        }
        self.restart_session_timer(ctx, &id);
        self.mark_synced(ctx, &id);
        if self.members.is_leader(&id) {
            self.store_assignments(ctx, request);
        }
    }

    fn check_sync(&self, request: &SyncGroupRequest) -> Result<(), ErrorCode> {
        self.members.check_identity(&request.member_id, request.group_instance_id.as_deref())?;
        if request.generation_id != self.generation {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }
        let differs =
            |requested: &Option<String>, actual: &Option<String>| requested.is_some() && requested != actual;
        if differs(&request.protocol_type, &self.protocol_type)
            || differs(&request.protocol_name, &self.protocol)
        {
            return Err(ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
        }
        match self.state {
            ClassicState::Empty => Err(ErrorCode::UNKNOWN_MEMBER_ID),
            ClassicState::PreparingRebalance => Err(ErrorCode::REBALANCE_IN_PROGRESS),
            ClassicState::CompletingRebalance | ClassicState::Stable => Ok(()),
        }
    }

    fn store_assignments(&mut self, ctx: &mut Context<'_>, request: SyncGroupRequest) {
        let mut assignments: BTreeMap<String, Bytes> =
            request.assignments.into_iter().map(|entry| (entry.member_id, entry.assignment)).collect();
        for (id, member) in self.members.all_mut() {
            // A slice would keep the connection's read buffer alive.
            member.assignment = Bytes::copy_from_slice(&assignments.remove(&**id).unwrap_or_default());
        }
        let previous = (self.state, self.state_since_ms);
        self.transition_to(ctx, ClassicState::Stable);
        let record = self.to_record();
        if is_too_large(&record) {
            // Kafka also fails to append a group record of this size. The next rebalance would produce an
            // equally large one, so fail the SyncGroup requests with UNKNOWN_SERVER_ERROR instead of only
            // telling the members to rejoin.
            (self.state, self.state_since_ms) = previous;
            self.reject_parked_syncs(ctx, ErrorCode::UNKNOWN_SERVER_ERROR);
            self.prepare_rebalance(ctx);
            return;
        }
        ctx.write(record);
        for id in self.members.ids() {
            let parked = self.members.get_mut(&id).and_then(|member| member.sync.take());
            if let Some(request_id) = parked {
                self.respond_to_sync(ctx, &id, request_id);
            }
        }
    }

    fn respond_to_sync(&mut self, ctx: &mut Context<'_>, id: &Arc<str>, request_id: RequestId) {
        let Some(member) = self.members.all().get(id) else { return };
        let response = SyncGroupResponse {
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol.clone(),
            assignment: member.assignment.clone(),
            ..Default::default()
        };
        ctx.reply(request_id, GroupReply::Sync(response));
        self.restart_session_timer(ctx, id);
        self.mark_synced(ctx, id);
    }

    fn mark_synced(&mut self, ctx: &mut Context<'_>, id: &Arc<str>) {
        self.unsynced.remove(id);
        if self.unsynced.is_empty() {
            ctx.timers.cancel(&self.name, Timer::Sync);
        }
    }

    /// Handles a Heartbeat request: restarts the member's session, and returns REBALANCE_IN_PROGRESS if the
    /// member must rejoin.
    pub(crate) fn heartbeat(
        &self,
        ctx: &mut Context<'_>,
        request: &HeartbeatRequest,
    ) -> Result<(), ErrorCode> {
        self.members.check_identity(&request.member_id, request.group_instance_id.as_deref())?;
        if request.generation_id != self.generation {
            return Err(ErrorCode::ILLEGAL_GENERATION);
        }
        if self.state == ClassicState::Empty {
            return Err(ErrorCode::UNKNOWN_MEMBER_ID);
        }
        self.restart_session_timer(ctx, &Arc::from(request.member_id.as_str()));
        match self.state {
            ClassicState::PreparingRebalance => Err(ErrorCode::REBALANCE_IN_PROGRESS),
            _ => Ok(()),
        }
    }
}

fn is_too_large(record: &GroupRecord) -> bool {
    let encoded = record.encode();
    encoded.key.len() + encoded.value.map_or(0, |value| value.len()) > limits::RECORD_BYTES_MAX
}
