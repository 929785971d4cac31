//! JoinGroup in a classic group.
//!
//! A client without a member id is assigned one. From version 4 it must retry with that id
//! (MEMBER_ID_REQUIRED, KIP-394), so that clients that give up do not leave members behind. A static member
//! (KIP-345) is recognized across restarts by its instance id, and its restart causes no rebalance if the
//! group is stable and the selected protocol stays the same. A member that rejoins a stable group with
//! unchanged metadata receives the current generation, unless it is the group leader, whose rejoin starts a
//! rebalance.
//!
//! Versions: 4 requires a member id, 5 adds static members, 7 adds the protocol type to the response, and 9
//! lets a restarted static leader remain leader without assigning.

use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::JoinGroupResponse;
use chronik_wire::messages::join_group::JoinGroupResponseMember;

use super::{ClassicGroup, ClassicMember, ClassicState};
use crate::coordinator::RequestId;
use crate::groups::context::Context;
use crate::groups::limits;
use crate::groups::request::GroupReply;
use crate::groups::timers::Timer;

/// The first version in which a new dynamic member must retry with the member id that it is assigned.
const MEMBER_ID_REQUIRED_FROM: i16 = 4;
/// The first version with `skip_assignment`, which tells a restarted static leader not to assign (KIP-814).
const SKIP_ASSIGNMENT_FROM: i16 = 9;

/// A JoinGroup request together with the identity of its client.
#[derive(Debug, Clone)]
pub(crate) struct JoinRequest {
    pub(crate) request_id: RequestId,
    pub(crate) version: i16,
    pub(crate) member_id: String,
    pub(crate) instance_id: Option<String>,
    pub(crate) client_id: String,
    pub(crate) client_host: String,
    pub(crate) session_timeout_ms: i32,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) protocol_type: String,
    pub(crate) protocols: Vec<(String, Bytes)>,
}

/// Builds a JoinGroup error response.
pub(crate) fn join_error(member_id: &str, error_code: ErrorCode) -> GroupReply {
    GroupReply::Join(JoinGroupResponse { error_code, member_id: member_id.to_owned(), ..Default::default() })
}

impl JoinRequest {
    /// Whether a client without a member id gets MEMBER_ID_REQUIRED and must retry with the assigned id.
    pub(crate) fn requires_member_id(&self) -> bool {
        self.version >= MEMBER_ID_REQUIRED_FROM && self.instance_id.is_none()
    }

    /// Generates a member id: the instance id or client id, which makes member lists readable, followed by a
    /// UUID.
    pub(crate) fn new_member_id(&self, ctx: &Context<'_>) -> String {
        format!("{}-{}", self.instance_id.as_ref().unwrap_or(&self.client_id), ctx.new_uuid())
    }

    fn into_member(self) -> ClassicMember {
        ClassicMember {
            instance_id: self.instance_id,
            client_id: self.client_id,
            client_host: self.client_host,
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            session_timeout_ms: self.session_timeout_ms,
            protocols: self.protocols,
            assignment: Bytes::new(),
            is_new: true,
            join: Some(self.request_id),
            sync: None,
        }
    }
}

impl ClassicGroup {
    /// Handles a JoinGroup request from a new or existing member.
    pub(crate) fn join(&mut self, ctx: &mut Context<'_>, request: JoinRequest) {
        if !self.has_capacity_for_member(ctx, &request.member_id) || !self.has_capacity_for_metadata(&request)
        {
            ctx.reply(request.request_id, join_error("", ErrorCode::GROUP_MAX_SIZE_REACHED));
            return;
        }
        if !self.supports_protocols(&request) {
            let error = ErrorCode::INCONSISTENT_GROUP_PROTOCOL;
            ctx.reply(request.request_id, join_error(&request.member_id, error));
            return;
        }
        if request.member_id.is_empty() {
            self.join_without_member_id(ctx, request);
        } else {
            self.join_with_member_id(ctx, request);
        }
    }

    fn has_capacity_for_member(&self, ctx: &Context<'_>, member_id: &str) -> bool {
        let members_max = ctx.config.classic.members_max;
        let known = self.members.all().get(member_id);
        match self.state {
            ClassicState::Empty => members_max > 0 && self.has_capacity_for_pending_member(ctx, member_id),
            // During a rebalance, only members that have already joined count towards `members_max`, so an
            // existing member that rejoins late may be rejected.
            ClassicState::PreparingRebalance => {
                known.is_some_and(|member| member.join.is_some())
                    || self.members.joined_ids().count() < members_max
                        && self.has_capacity_for_pending_member(ctx, member_id)
            }
            ClassicState::CompletingRebalance | ClassicState::Stable => {
                known.is_some()
                    || self.members.all().len() < members_max
                        && self.has_capacity_for_pending_member(ctx, member_id)
            }
        }
    }

    fn has_capacity_for_metadata(&self, request: &JoinRequest) -> bool {
        let bytes = |protocols: &[(String, Bytes)]| -> usize {
            protocols.iter().map(|(name, metadata)| name.len() + metadata.len()).sum()
        };
        let others = self.members.all().iter().filter(|(id, _)| ***id != *request.member_id);
        let others: usize = others.map(|(_, member)| bytes(&member.protocols)).sum();
        others + bytes(&request.protocols) <= limits::GROUP_METADATA_BYTES_MAX
    }

    /// Whether the request stays within the limit on pending member ids, which were returned with
    /// MEMBER_ID_REQUIRED and not used yet. Clients may never retry with them, so their number is limited to
    /// `members_max` too.
    fn has_capacity_for_pending_member(&self, ctx: &Context<'_>, member_id: &str) -> bool {
        !member_id.is_empty() || self.pending.len() < ctx.config.classic.members_max
    }

    fn supports_protocols(&self, request: &JoinRequest) -> bool {
        if self.state == ClassicState::Empty {
            return !request.protocol_type.is_empty() && !request.protocols.is_empty();
        }
        self.protocol_type.as_ref() == Some(&request.protocol_type)
            && request.protocols.iter().any(|(name, _)| self.members.all_support(name))
    }

    fn join_without_member_id(&mut self, ctx: &mut Context<'_>, request: JoinRequest) {
        let id = request.new_member_id(ctx);
        let old_id =
            request.instance_id.as_ref().and_then(|instance| self.members.member_id_of_instance(instance));
        if let Some(old_id) = old_id.cloned() {
            self.replace_static_member(ctx, &old_id, id.into(), request);
        } else if request.requires_member_id() {
            let timeout_ms = i64::from(request.session_timeout_ms);
            ctx.reply(request.request_id, join_error(&id, ErrorCode::MEMBER_ID_REQUIRED));
            let id: Arc<str> = id.into();
            self.pending.insert(id.clone());
            ctx.set_timer(&self.name, Timer::PendingMember(id), timeout_ms);
        } else {
            self.add_member(ctx, id.into(), request);
        }
    }

    fn join_with_member_id(&mut self, ctx: &mut Context<'_>, request: JoinRequest) {
        if let Some(id) = self.pending.take(request.member_id.as_str()) {
            ctx.timers.cancel(&self.name, Timer::PendingMember(id.clone()));
            self.add_member(ctx, id, request);
            return;
        }
        if let Err(error) = self.members.check_identity(&request.member_id, request.instance_id.as_deref()) {
            ctx.reply(request.request_id, join_error(&request.member_id, error));
            return;
        }
        let Some((id, member)) = self.members.all().get_key_value(request.member_id.as_str()) else { return };
        let id = id.clone();
        let unchanged = member.protocols == request.protocols;
        match self.state {
            ClassicState::PreparingRebalance => self.update_member_and_rebalance(ctx, &id, request),
            // The member missed the response, so send it again.
            ClassicState::CompletingRebalance if unchanged => {
                self.respond_to_join(ctx, &id, request.request_id)
            }
            ClassicState::Stable if unchanged && !self.members.is_leader(&id) => {
                self.respond_to_join(ctx, &id, request.request_id);
            }
            ClassicState::CompletingRebalance | ClassicState::Stable => {
                self.update_member_and_rebalance(ctx, &id, request);
            }
            ClassicState::Empty => {
                let error = ErrorCode::UNKNOWN_MEMBER_ID;
                ctx.reply(request.request_id, join_error(&request.member_id, error));
            }
        }
    }

    fn add_member(&mut self, ctx: &mut Context<'_>, id: Arc<str>, request: JoinRequest) {
        if self.members.is_empty() {
            self.protocol_type = Some(request.protocol_type.clone());
        }
        self.members.add(id.clone(), request.into_member());
        self.new_member_added = true;
        ctx.set_timer(&self.name, Timer::Session(id), limits::NEW_MEMBER_JOIN_TIMEOUT_MS);
        self.start_or_advance_rebalance(ctx);
    }

    fn update_member_and_rebalance(&mut self, ctx: &mut Context<'_>, id: &Arc<str>, request: JoinRequest) {
        self.apply_join_request(ctx, id, request);
        self.start_or_advance_rebalance(ctx);
    }

    /// Updates a member from its JoinGroup request and parks the request.
    fn apply_join_request(&mut self, ctx: &mut Context<'_>, id: &Arc<str>, request: JoinRequest) {
        let Some(member) = self.members.get_mut(id) else { return };
        member.protocols = request.protocols;
        member.rebalance_timeout_ms = request.rebalance_timeout_ms;
        member.session_timeout_ms = request.session_timeout_ms;
        member.client_id = request.client_id;
        member.client_host = request.client_host;
        let superseded = member.join.replace(request.request_id);
        if let Some(request_id) = superseded {
            // The client has abandoned the earlier request, or it would not have sent another.
            ctx.reply(request_id, join_error(id, ErrorCode::REBALANCE_IN_PROGRESS));
        }
        if !member.is_new {
            ctx.timers.cancel(&self.name, Timer::Session(id.clone()));
        }
    }

    /// Gives the membership of a restarted static member to its new member id, and fences requests parked
    /// under `old_id`.
    fn replace_static_member(
        &mut self,
        ctx: &mut Context<'_>,
        old_id: &Arc<str>,
        id: Arc<str>,
        request: JoinRequest,
    ) {
        let Some(member) = self.members.get_mut(old_id) else { return };
        member.is_new = false;
        let error = ErrorCode::FENCED_INSTANCE_ID;
        let join = member.join.take().map(|request_id| (request_id, join_error(old_id, error)));
        let sync = member.sync.take().map(|request_id| (request_id, super::sync_error_reply(error)));
        for (request_id, reply) in join.into_iter().chain(sync) {
            ctx.reply(request_id, reply);
        }
        ctx.timers.cancel(&self.name, Timer::Session(old_id.clone()));
        if self.unsynced.remove(old_id) {
            self.unsynced.insert(id.clone());
        }
        let was_leader = self.members.is_leader(old_id);
        self.members.change_member_id(old_id, &id);
        let (request_id, version) = (request.request_id, request.version);
        self.apply_join_request(ctx, &id, request);
        match self.state {
            ClassicState::Stable if self.members.select_protocol() == self.protocol => {
                if let Some(member) = self.members.get_mut(&id) {
                    member.join = None;
                }
                ctx.write(self.to_record());
                self.restart_session_timer(ctx, &id);
                self.respond_to_static_join(ctx, &id, old_id, was_leader, request_id, version);
            }
            _ => self.start_or_advance_rebalance(ctx),
        }
    }

    /// Responds to a static member that rejoined without a rebalance. Before version 9, a restarted leader
    /// would compute a new assignment, so the response names its old member id as the leader.
    fn respond_to_static_join(
        &self,
        ctx: &mut Context<'_>,
        id: &Arc<str>,
        old_id: &Arc<str>,
        was_leader: bool,
        request_id: RequestId,
        version: i16,
    ) {
        let mut response = self.join_response(id);
        if version >= SKIP_ASSIGNMENT_FROM {
            response.skip_assignment = was_leader;
        } else {
            response.members.clear();
            if was_leader {
                response.leader = old_id.to_string();
            }
        }
        ctx.reply(request_id, GroupReply::Join(response));
    }

    /// Sends a member the JoinGroup response for the current generation.
    pub(super) fn respond_to_join(&self, ctx: &mut Context<'_>, id: &Arc<str>, request_id: RequestId) {
        ctx.reply(request_id, GroupReply::Join(self.join_response(id)));
    }

    fn join_response(&self, id: &Arc<str>) -> JoinGroupResponse {
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let member = |(id, member): (&Arc<str>, &ClassicMember)| JoinGroupResponseMember {
            member_id: id.to_string(),
            group_instance_id: member.instance_id.clone(),
            metadata: member.metadata(protocol),
        };
        let members = if self.members.is_leader(id) {
            self.members.all().iter().map(member).collect()
        } else {
            Vec::new()
        };
        JoinGroupResponse {
            generation_id: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol_name: self.protocol.clone(),
            leader: self.members.leader().map(|leader| leader.to_string()).unwrap_or_default(),
            member_id: id.to_string(),
            members,
            ..Default::default()
        }
    }
}
