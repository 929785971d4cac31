//! The group coordinator's state machine, which runs at the leader and combines the hard state, parked
//! requests and timers.
//!
//! It validates each request and dispatches it to the module that handles it. Records that the module writes
//! are applied to the hard state immediately, and are returned in the output together with the replies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::Offset;

use super::classic_groups::ClassicGroups;
use super::cleanup::{self, CleanupSchedule};
use super::config::GroupsConfig;
use super::context::{Context, OutputBuilder};
use super::expired::ExpiredGroups;
use super::request::{Caller, GroupCall, GroupControl, GroupControlError, GroupReply, GroupRequest};
use super::size::check_capacity;
use super::state::GroupsState;
use super::streams_soft_state::StreamsSoftState;
use super::timers::{Timer, Timers};
use super::topic_filter::PatternFilters;
use super::{admin, classic_protocol, consumer, control, limits, messages, offsets, share, streams};
use crate::capacity::Capacity;
use crate::coordinator::{Coordinator, CoordinatorState, Inputs, OpenTransaction, Output, RequestId};

/// The state machine at the leader of one `__consumer_offsets` partition.
#[derive(Debug)]
pub struct Groups {
    config: GroupsConfig,
    state: GroupsState,
    capacity: Capacity,
    classics: ClassicGroups,
    timers: Timers,
    checked_image_offsets: BTreeMap<Arc<str>, Offset>,
    pattern_filters: PatternFilters,
    initializing_since_ms: BTreeMap<Arc<str>, i64>,
    streams: BTreeMap<Arc<str>, StreamsSoftState>,
    forced_revocations: BTreeSet<(Arc<str>, Arc<str>)>,
    expired_groups: ExpiredGroups,
    cleanup: CleanupSchedule,
    /// The broker clock at the most recent call.
    now_ms: i64,
}

impl Groups {
    /// Returns the leader's copy of the hard state, which includes records that are not committed yet.
    pub fn state(&self) -> &GroupsState {
        &self.state
    }

    /// Runs `action` with a context, and returns the records and replies that it produced.
    fn with_context(
        &mut self,
        inputs: Inputs,
        action: impl FnOnce(&mut Context<'_>, &mut ClassicGroups),
    ) -> Output<GroupReply> {
        let mut output = OutputBuilder::default();
        let mut ctx = Context {
            config: &self.config,
            state: &mut self.state,
            timers: &mut self.timers,
            checked_image_offsets: &mut self.checked_image_offsets,
            pattern_filters: &mut self.pattern_filters,
            initializing_since_ms: &mut self.initializing_since_ms,
            streams: &mut self.streams,
            forced_revocations: &mut self.forced_revocations,
            expired_groups: &mut self.expired_groups,
            output: &mut output,
            inputs,
        };
        action(&mut ctx, &mut self.classics);
        output.into_output()
    }
}

impl Coordinator for Groups {
    type State = GroupsState;
    type Config = GroupsConfig;
    type Request = GroupRequest;
    type Reply = GroupReply;

    fn activate(state: GroupsState, config: GroupsConfig, inputs: Inputs) -> Groups {
        let mut groups = Groups {
            capacity: Capacity::default(),
            classics: ClassicGroups::from_state(&state),
            cleanup: CleanupSchedule::new(&config, inputs.now_ms),
            config,
            state,
            timers: Timers::default(),
            checked_image_offsets: BTreeMap::new(),
            pattern_filters: PatternFilters::new(),
            initializing_since_ms: BTreeMap::new(),
            streams: BTreeMap::new(),
            forced_revocations: BTreeSet::new(),
            expired_groups: ExpiredGroups::default(),
            now_ms: inputs.now_ms,
        };
        let started = groups.with_context(inputs, |ctx, classics| {
            classics.restart_timers(ctx);
            consumer::restart_timers(ctx);
            share::restart_timers(ctx);
            streams::restart_timers(ctx);
        });
        assert!(
            started.batches.is_empty() && started.replies.is_empty(),
            "activation must not produce records or replies"
        );
        groups
    }

    fn handle(&mut self, request_id: RequestId, request: GroupRequest, inputs: Inputs) -> Output<GroupReply> {
        self.now_ms = inputs.now_ms;
        if let Some(error) = invalid_name_error(&request) {
            return Output::from_reply(request_id, request.call.error_reply(error));
        }
        if self.expired_groups.is_from_former_member(&request.call, &self.state) {
            return Output::from_reply(request_id, request.call.error_reply(ErrorCode::UNKNOWN_MEMBER_ID));
        }
        if check_capacity(&mut self.capacity, &request.call, &self.state, self.config.state_bytes_max)
            .is_err()
        {
            let error = match request.call {
                GroupCall::OffsetCommit(_) | GroupCall::TxnOffsetCommit(_) => {
                    ErrorCode::INVALID_COMMIT_OFFSET_SIZE
                }
                _ => ErrorCode::GROUP_MAX_SIZE_REACHED,
            };
            let mut reply = request.call.error_reply(error);
            let message = Some(messages::COORDINATOR_FULL.to_owned());
            match &mut reply {
                GroupReply::ConsumerHeartbeat(response) => response.error_message = message,
                GroupReply::ShareHeartbeat { response, .. } => response.error_message = message,
                GroupReply::StreamsHeartbeat { response, .. } => response.error_message = message,
                _ => {}
            }
            return Output::from_reply(request_id, reply);
        }
        self.with_context(inputs, |ctx, classics| dispatch(ctx, classics, request_id, request))
    }

    fn on_time(&mut self, inputs: Inputs) -> Output<GroupReply> {
        self.now_ms = inputs.now_ms;
        let mut output = Output::default();
        for _ in 0..crate::limits::DEADLINES_PER_CALL_MAX {
            let Some((name, timer)) = self.timers.take_due(inputs.now_ms) else {
                let has_begun = self.cleanup.begin_if_due(&self.config, inputs);
                return if has_begun { output.merge(self.continue_cleanup(inputs)) } else { output };
            };
            output = output
                .merge(self.with_context(inputs, |ctx, classics| on_timer(ctx, classics, &name, &timer)));
        }
        output
    }

    fn has_unfinished_cleanup(&self) -> bool {
        self.cleanup.running.is_some()
    }

    fn continue_cleanup(&mut self, inputs: Inputs) -> Output<GroupReply> {
        let mut sweep = self.cleanup.running.take();
        let output = self.with_context(inputs, |ctx, classics| {
            sweep = sweep.take().and_then(|sweep| sweep.step(ctx, classics))
        });
        self.cleanup.running = sweep;
        output
    }

    fn limit_expiry(&mut self, confirmed_ms: Option<i64>) {
        self.cleanup.expiry_limit_ms = confirmed_ms.unwrap_or(0);
    }

    fn next_deadline_ms(&self) -> Option<i64> {
        self.timers.next_deadline_ms().into_iter().chain(self.cleanup.next_deadline_ms()).min()
    }

    fn on_marker(
        &mut self,
        transaction: OpenTransaction,
        committed: bool,
        inputs: Inputs,
    ) -> Output<GroupReply> {
        self.now_ms = inputs.now_ms;
        self.state.apply_marker(transaction, committed);
        Output::default()
    }

    fn capacity(&mut self) -> &mut Capacity {
        &mut self.capacity
    }

    fn memory_bytes(&self) -> usize {
        self.state.memory_bytes() + self.classics.memory_bytes()
    }

    fn configure(&mut self, config: GroupsConfig) {
        let before = std::mem::replace(&mut self.config, config).topics;
        self.cleanup.deleted_topics.on_metadata(&before, &self.config.topics, self.now_ms);
    }
}

/// Returns the error for a request in which an id or name is too long, or a required group id is empty.
fn invalid_name_error(request: &GroupRequest) -> Option<ErrorCode> {
    let group_id = request.call.group_id().unwrap_or_default();
    if group_id.len() > limits::NAME_BYTES_MAX {
        return Some(ErrorCode::INVALID_GROUP_ID);
    }
    let allows_empty_group_id = !matches!(
        request.call,
        GroupCall::Join(_)
            | GroupCall::Sync(_)
            | GroupCall::Heartbeat(_)
            | GroupCall::Leave(_)
            | GroupCall::TxnOffsetCommit(_)
            | GroupCall::OffsetDelete(_)
            | GroupCall::ConsumerDescribe { .. }
            | GroupCall::ShareDescribe { .. }
            | GroupCall::StreamsDescribe { .. }
    );
    // Old clients use the empty group id to commit and fetch offsets, so only some APIs reject it here.
    if group_id.is_empty() && !allows_empty_group_id {
        return Some(ErrorCode::INVALID_GROUP_ID);
    }
    let Caller { client_id, client_host, .. } = &request.caller;
    let mut names: Vec<&str> = Vec::new();
    let mut clients: Vec<&str> = vec![client_id, client_host];
    if let GroupCall::Join(join) = &request.call {
        names.extend([join.member_id.as_str(), &join.protocol_type]);
        clients.extend(join.group_instance_id.as_deref());
    }
    let too_long = names.iter().any(|name| name.len() > limits::NAME_BYTES_MAX)
        || clients.iter().any(|client| client.len() > limits::CLIENT_BYTES_MAX);
    too_long.then_some(ErrorCode::INVALID_REQUEST)
}

/// Handles a request and adds its reply to the output. JoinGroup and SyncGroup requests may be parked
/// instead.
fn dispatch(
    ctx: &mut Context<'_>,
    classics: &mut ClassicGroups,
    request_id: RequestId,
    request: GroupRequest,
) {
    let GroupRequest { call, caller } = request;
    let topics = &ctx.config.topics;
    let reply = match call {
        GroupCall::Join(request) => {
            return classic_protocol::join(ctx, classics, request_id, request, caller);
        }
        GroupCall::Sync(request) => return classic_protocol::sync(ctx, classics, request_id, request),
        GroupCall::Heartbeat(request) => {
            GroupReply::Heartbeat(classic_protocol::heartbeat(ctx, classics, &request))
        }
        GroupCall::Leave(request) => {
            GroupReply::Leave(classic_protocol::leave(ctx, classics, request, &caller))
        }
        GroupCall::OffsetCommit(request) => {
            GroupReply::OffsetCommit(offsets::commit(ctx, classics, request, &caller))
        }
        GroupCall::TxnOffsetCommit(request) => {
            GroupReply::TxnOffsetCommit(offsets::commit_in_transaction(ctx, classics, request, &caller))
        }
        GroupCall::OffsetFetch { group, require_stable, metadata_is_current } => {
            offsets::fetch(ctx.state, topics, group, require_stable, metadata_is_current)
        }
        GroupCall::OffsetDelete(request) => GroupReply::OffsetDelete(offsets::delete(ctx, classics, request)),
        GroupCall::DeleteGroup { group_id } => {
            GroupReply::DeleteGroup(admin::delete_group(ctx, classics, &group_id))
        }
        GroupCall::Describe { group_id } => {
            GroupReply::Describe(admin::describe_group(ctx.state, classics, group_id, caller.version))
        }
        GroupCall::Subscription { group_id } => {
            GroupReply::Subscription(Ok(control::subscribed_topics(ctx.state, classics, &group_id)))
        }
        GroupCall::List { states_filter, types_filter } => {
            GroupReply::List(admin::list_groups(ctx.state, classics, &states_filter, &types_filter))
        }
        GroupCall::ConsumerHeartbeat(request) => {
            GroupReply::ConsumerHeartbeat(consumer::heartbeat(ctx, classics, request, &caller))
        }
        GroupCall::ConsumerDescribe { group_id } => {
            GroupReply::ConsumerDescribe(consumer::describe(ctx, classics, group_id))
        }
        GroupCall::ShareHeartbeat(request) => {
            let (response, initialize) = share::heartbeat(ctx, classics, &request, &caller);
            GroupReply::ShareHeartbeat { response, initialize }
        }
        GroupCall::ShareDescribe { group_id } => {
            GroupReply::ShareDescribe(share::describe(ctx.state, topics, group_id))
        }
        GroupCall::StreamsHeartbeat { request, creation_errors } => {
            let (response, topics_to_create) =
                streams::heartbeat(ctx, classics, &request, creation_errors.as_deref(), &caller);
            GroupReply::StreamsHeartbeat { response, topics_to_create }
        }
        GroupCall::StreamsDescribe { group_id } => {
            GroupReply::StreamsDescribe(streams::describe(ctx.state, topics, group_id))
        }
        GroupCall::ShareInitDone(report) => GroupReply::ShareHeartbeat {
            response: share::on_states_initialized(ctx, report),
            initialize: None,
        },
        GroupCall::ShareListInitialized { group_id } => {
            GroupReply::ShareListInitialized(share::initialized_partitions(ctx.state, classics, &group_id))
        }
        GroupCall::ShareResetStates { group_id, topics } => {
            GroupReply::ShareResetStates(share::prepare_offset_reset(ctx, classics, &group_id.into(), topics))
        }
        GroupCall::ShareDeleteStates { group_id, topics } => {
            let to_delete = share::prepare_state_deletion(ctx, classics, &group_id.into(), topics.as_deref());
            GroupReply::ShareDeleteStates(to_delete)
        }
        GroupCall::ShareStatesDeleted { group_id, topics } => {
            share::on_states_deleted(ctx, &group_id.into(), &topics);
            GroupReply::ShareDeleteStates(Ok(Vec::new()))
        }
        GroupCall::Control(command) => GroupReply::Control(on_control(ctx, classics, command)),
    };
    ctx.reply(request_id, reply);
}

fn on_control(
    ctx: &mut Context<'_>,
    classics: &mut ClassicGroups,
    command: GroupControl,
) -> Result<(), GroupControlError> {
    match command {
        GroupControl::Rebalance { group_id } => control::rebalance(ctx, classics, &group_id.into())?,
        GroupControl::Evict { group_id, client_id } => {
            let name: Arc<str> = group_id.into();
            for member in control::select_members(ctx.state, classics, &name, client_id.as_deref())? {
                on_timer(ctx, classics, &name, &Timer::Session(member));
            }
        }
        GroupControl::EvictMember { group_id, member_id } => {
            let (name, member): (Arc<str>, Arc<str>) = (group_id.into(), member_id.into());
            if control::select_members(ctx.state, classics, &name, None)
                .is_ok_and(|ids| ids.contains(&member))
            {
                on_timer(ctx, classics, &name, &Timer::Session(member));
            }
        }
        GroupControl::ExpireOffsets => cleanup::expire_offsets_now(ctx, classics),
    }
    Ok(())
}

/// Passes an expired timer to the module for the group's type.
fn on_timer(ctx: &mut Context<'_>, classics: &mut ClassicGroups, name: &Arc<str>, timer: &Timer) {
    if ctx.state.consumer_group(name).is_some() {
        consumer::on_timer(ctx, classics, name, timer);
    } else if ctx.state.share_group(name).is_some() {
        share::on_timer(ctx, name, timer);
    } else if ctx.state.streams_group(name).is_some() {
        streams::on_timer(ctx, name, timer);
    } else if classics.get(name).is_some() {
        classics.update_or_create(ctx, name, |group, ctx| group.on_timer(ctx, timer));
    }
}
