//! Groups of the classic rebalance protocol, in which one member, the group leader, computes the assignment.
//!
//! A rebalance starts when a member joins, leaves, times out or changes its metadata. For example, when B
//! joins a stable group whose only member is A:
//!
//! 1. B sends JoinGroup. The group enters `PreparingRebalance` and parks the request.
//! 2. A's next heartbeat returns REBALANCE_IN_PROGRESS, and A sends JoinGroup too.
//! 3. All members have now joined. The generation is incremented, the group enters `CompletingRebalance`, and
//!    both get their JoinGroup responses. The response to the leader, A, has every member's metadata.
//! 4. B sends SyncGroup, which is parked. A sends SyncGroup with the assignments of all members.
//! 5. The coordinator writes the group's record, the group enters `Stable`, and each member gets its
//!    assignment.
//!
//! Only the result of a rebalance is written to the log: a generation with its assignments, or an empty
//! group. A rebalance in progress is soft state, which this module owns. `join`, `sync` and `leave` handle
//! the requests, `rebalance` has the state transitions, and `members` has the member table.

mod join;
mod leave;
mod member;
mod members;
mod rebalance;
mod sync;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::group_records::{GroupMetadataMember, GroupMetadataValue};

pub(crate) use join::{JoinRequest, join_error};
pub(crate) use member::ClassicMember;
pub(crate) use sync::sync_error_reply;

use super::consumer_protocol;
use super::context::Context;
use super::record::GroupRecord;
use super::timers::Timer;
use members::Members;

/// The state of a classic group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClassicState {
    /// The group has no members.
    Empty,
    /// The join phase: the coordinator waits for the members to join the next generation.
    PreparingRebalance,
    /// The sync phase: the new generation has started, and the coordinator waits for the group leader's
    /// assignments.
    CompletingRebalance,
    /// Every member can fetch its assignment.
    Stable,
}

impl ClassicState {
    /// Returns Kafka's name for the state.
    pub(crate) fn name(self) -> &'static str {
        match self {
            ClassicState::Empty => "Empty",
            ClassicState::PreparingRebalance => "PreparingRebalance",
            ClassicState::CompletingRebalance => "CompletingRebalance",
            ClassicState::Stable => "Stable",
        }
    }
}

/// A group of the classic protocol.
#[derive(Debug)]
pub(crate) struct ClassicGroup {
    name: Arc<str>,
    state: ClassicState,
    /// The wall-clock time of the last state change. The offset retention of an empty group is measured from
    /// it.
    state_since_ms: i64,
    generation: i32,
    /// The protocol type, such as `consumer` or `connect`, which the first member sets.
    protocol_type: Option<String>,
    /// The protocol selected for this generation. For consumers, this is the name of the assignor.
    protocol: Option<String>,
    members: Members,
    /// Member ids that were returned with MEMBER_ID_REQUIRED and have not been used to join yet.
    pending: BTreeSet<Arc<str>>,
    /// Members of this generation that have not sent SyncGroup yet.
    unsynced: BTreeSet<Arc<str>>,
    /// During the initial rebalance of an empty group, how much longer the join phase may be extended to wait
    /// for more members. `None` at other times.
    initial_delay_left_ms: Option<i64>,
    /// Whether a member has joined since the initial rebalance delay was last started or extended.
    new_member_added: bool,
}

impl ClassicGroup {
    /// Creates an empty group.
    pub(crate) fn new(name: Arc<str>, wall_ms: i64) -> ClassicGroup {
        ClassicGroup {
            name,
            state: ClassicState::Empty,
            state_since_ms: wall_ms,
            generation: 0,
            protocol_type: None,
            protocol: None,
            members: Members::default(),
            pending: BTreeSet::new(),
            unsynced: BTreeSet::new(),
            initial_delay_left_ms: None,
            new_member_added: false,
        }
    }

    /// Restores a group from its record. The caller must start the members' session timers.
    pub(crate) fn from_record(name: Arc<str>, value: &GroupMetadataValue) -> ClassicGroup {
        let mut group = ClassicGroup::new(name, value.current_state_timestamp);
        group.generation = value.generation;
        group.protocol_type = (!value.protocol_type.is_empty()).then(|| value.protocol_type.clone());
        group.protocol = value.protocol.clone();
        let members = value.members.iter().map(|member| {
            let protocol = value.protocol.clone().unwrap_or_default();
            (Arc::from(member.member_id.as_str()), ClassicMember::from_record(member, protocol))
        });
        group.members = Members::new(members, value.leader.as_deref().map(Arc::from));
        if !group.members.is_empty() {
            group.state = ClassicState::Stable;
        }
        group
    }

    /// Creates a classic group from the members of a downgraded consumer group, with the group epoch as
    /// `generation`. The group has no leader, so the caller must start a rebalance. A new coordinator that
    /// loads the group's record starts one for the same reason.
    pub(crate) fn from_members(
        name: Arc<str>,
        generation: i32,
        members: BTreeMap<Arc<str>, ClassicMember>,
        wall_ms: i64,
    ) -> ClassicGroup {
        let mut group = ClassicGroup::new(name, wall_ms);
        group.generation = generation;
        group.protocol_type = Some(consumer_protocol::PROTOCOL_TYPE.to_owned());
        group.members = Members::new(members, None);
        group.protocol = group.members.select_protocol();
        group.state = ClassicState::Stable;
        group
    }

    /// Returns the record that stores the current generation, members and assignments.
    pub(crate) fn to_record(&self) -> GroupRecord {
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let member = |(id, member): (&Arc<str>, &ClassicMember)| GroupMetadataMember {
            member_id: id.to_string(),
            group_instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout: member.rebalance_timeout_ms,
            session_timeout: member.session_timeout_ms,
            subscription: member.metadata(protocol),
            assignment: member.assignment.clone(),
        };
        let value = GroupMetadataValue {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.members.leader().map(|leader| leader.to_string()),
            current_state_timestamp: self.state_since_ms,
            members: self.members.all().iter().map(member).collect(),
        };
        GroupRecord::Classic { group: self.name.clone(), value: Some(value) }
    }

    /// Whether the group has members but no leader. This happens after a downgrade and requires a rebalance.
    pub(crate) fn is_leaderless(&self) -> bool {
        self.members.leader().is_none() && !self.members.is_empty()
    }

    pub(crate) fn state(&self) -> ClassicState {
        self.state
    }

    /// Returns the wall-clock time of the last state change.
    pub(crate) fn state_since_ms(&self) -> i64 {
        self.state_since_ms
    }

    pub(crate) fn generation(&self) -> i32 {
        self.generation
    }

    pub(crate) fn protocol_type(&self) -> Option<&str> {
        self.protocol_type.as_deref()
    }

    /// Returns the protocol selected for this generation.
    pub(crate) fn protocol(&self) -> Option<&str> {
        self.protocol.as_deref()
    }

    pub(crate) fn members(&self) -> &BTreeMap<Arc<str>, ClassicMember> {
        self.members.all()
    }

    /// Whether the group's protocol type is `consumer`.
    pub(crate) fn has_consumer_protocol_type(&self) -> bool {
        self.protocol_type.as_deref() == Some(consumer_protocol::PROTOCOL_TYPE)
    }

    /// Whether the group has neither members nor pending member ids, and so holds no soft state.
    pub(crate) fn has_no_members_or_pending_ids(&self) -> bool {
        self.state == ClassicState::Empty && self.pending.is_empty()
    }

    /// Estimates the group's memory, including its timers and parked requests.
    pub(crate) fn memory_bytes(&self) -> usize {
        const GROUP_BYTES: usize = 550;
        /// The first nodes of the group's maps.
        const MAPS_BYTES: usize = 2_200;
        const MEMBER_BYTES: usize = 700;
        const PROTOCOL_BYTES: usize = 100;
        let members = self.members().iter().map(|(id, member)| {
            let protocols =
                member.protocols.iter().map(|(name, metadata)| PROTOCOL_BYTES + name.len() + metadata.len());
            MEMBER_BYTES + id.len() + member.client_id.len() + protocols.sum::<usize>()
        });
        let maps = if self.has_no_members_or_pending_ids() { 0 } else { MAPS_BYTES };
        GROUP_BYTES + maps + self.name.len() + members.sum::<usize>() + self.pending.len() * MEMBER_BYTES
    }

    /// Frees the first node that an emptied map keeps, because abandoned groups stay for days.
    pub(crate) fn shrink_if_empty(&mut self) {
        if self.has_no_members_or_pending_ids() {
            (self.members, self.pending, self.unsynced) = Default::default();
        }
    }

    /// Returns the topics that the members subscribe to; `None` if they are not consumers, no protocol is
    /// selected, or a subscription does not decode.
    pub(crate) fn subscribed_topics(&self) -> Option<BTreeSet<String>> {
        if !self.has_consumer_protocol_type() {
            return None;
        }
        if self.members.is_empty() {
            return Some(BTreeSet::new());
        }
        let protocol = self.protocol.as_deref()?;
        let mut topics = BTreeSet::new();
        for member in self.members.all().values() {
            let subscription = consumer_protocol::decode_subscription(&member.metadata(protocol))?;
            topics.extend(subscription.topics);
        }
        Some(topics)
    }

    /// Returns the topics in the preferred protocol of each consumer, which are known before a protocol is selected.
    pub(crate) fn offered_topics(&self) -> BTreeSet<String> {
        let consumers = self.members.all().values().filter(|_| self.has_consumer_protocol_type());
        let preferred = consumers.filter_map(|member| member.protocols.first());
        preferred.filter_map(|(_, metadata)| consumer_protocol::decode_topics(metadata)).flatten().collect()
    }

    /// Whether a member subscribes to `topic`. Consumers whose subscriptions are unknown are assumed to
    /// subscribe to every topic.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        match self.subscribed_topics() {
            Some(topics) => topics.contains(topic),
            None => self.has_consumer_protocol_type(),
        }
    }

    /// Checks that the client may commit offsets to this group.
    pub(crate) fn check_offset_commit(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
        generation: i32,
        transactional: bool,
    ) -> Result<(), ErrorCode> {
        let is_empty = self.state == ClassicState::Empty;
        if generation < 0 && is_empty {
            return Ok(());
        }
        if generation >= 0 || !member_id.is_empty() || instance_id.is_some() {
            self.members.check_identity(member_id, instance_id)?;
            if generation != self.generation && !is_injected(Mutant::OldGenerationCommits) {
                return Err(ErrorCode::ILLEGAL_GENERATION);
            }
        } else if !transactional && !is_empty {
            // Only members may commit to a non-empty group. Transactional commits are exempt, because
            // producers that predate KIP-447 do not send a member id or generation.
            return Err(ErrorCode::UNKNOWN_MEMBER_ID);
        }
        if !transactional && self.state == ClassicState::CompletingRebalance {
            return Err(ErrorCode::REBALANCE_IN_PROGRESS);
        }
        Ok(())
    }

    /// Treats an offset commit as a heartbeat from its member.
    pub(crate) fn extend_session_on_commit(&self, ctx: &mut Context<'_>, member_id: &str) {
        let extends_session = matches!(self.state, ClassicState::Stable | ClassicState::PreparingRebalance);
        if extends_session && let Some((id, _)) = self.members.all().get_key_value(member_id) {
            self.restart_session_timer(ctx, id);
        }
    }

    /// Restarts a member's session timer. While the member has a parked request it sends no heartbeats, so
    /// the timer is cancelled instead.
    fn restart_session_timer(&self, ctx: &mut Context<'_>, id: &Arc<str>) {
        let Some(member) = self.members.all().get(id) else { return };
        if member.has_parked_request() {
            ctx.timers.cancel(&self.name, Timer::Session(id.clone()));
        } else {
            let timeout_ms = i64::from(member.session_timeout_ms);
            ctx.set_timer(&self.name, Timer::Session(id.clone()), timeout_ms);
        }
    }

    /// Restarts the session timer of every member.
    pub(crate) fn restart_session_timers(&self, ctx: &mut Context<'_>) {
        for id in self.members.all().keys() {
            self.restart_session_timer(ctx, id);
        }
    }

    fn transition_to(&mut self, ctx: &Context<'_>, state: ClassicState) {
        self.state = state;
        self.state_since_ms = ctx.inputs.wall_ms;
    }
}
