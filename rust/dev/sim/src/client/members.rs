//! The client side of group membership, in the classic protocol and the consumer protocol (KIP-848): joining,
//! heartbeats, leaving, and committing and fetching offsets.
//!
//! Every assignment is recorded in the history. The checker verifies that no commit of an older generation
//! succeeds afterwards.

use std::rc::Rc;

use chronik_history::{
    Call, CommitArgs, JoinArgs, JoinResult, OffsetFetchArgs, OffsetFetchResult, Operation, Status, Text,
};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::find_coordinator::{FindCoordinatorRequest, GROUP};
use chronik_wire::messages::heartbeat::HeartbeatRequest;
use chronik_wire::messages::leave_group::{LeaveGroupRequest, MemberIdentity};
use chronik_wire::types::NodeId;

use super::group_requests::{
    GroupIdentity, build_consumer_heartbeat_request, build_join_group_request, build_offset_commit_request,
    build_offset_fetch_request, build_sync_group_request, decode_assignment,
};
use super::{Client, TopicPartition};

/// The usual session timeout of the classic protocol, in milliseconds.
const SESSION_TIMEOUT_MS: i32 = 1_500;
const FIND_VERSION: i16 = 4;
const JOIN_VERSION: i16 = 9;
const SYNC_VERSION: i16 = 5;
const HEARTBEAT_VERSION: i16 = 4;
const LEAVE_VERSION: i16 = 5;
const CONSUMER_HEARTBEAT_VERSION: i16 = 1;
/// OffsetCommit versions with topic names (9) and with topic IDs (10). The consumer protocol requires at
/// least version 9.
const COMMIT_VERSIONS: &[i16] = &[9, 10];
const OFFSET_FETCH_VERSIONS: &[i16] = &[8, 9, 10];
/// The member epoch with which a member of the consumer protocol leaves its group.
const LEAVE_GROUP_EPOCH: i32 = -1;

/// The state of a member's assignment after a heartbeat or a join attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AssignmentStatus {
    /// The member keeps its partitions.
    Unchanged,
    /// The member has received a new assignment.
    Changed,
    /// The member is not in the group and must not read any partition.
    Lost,
}

/// A client that is a member of a consumer group or is trying to join one.
pub(super) struct GroupMember {
    pub(super) client: Client,
    identity: GroupIdentity,
    uses_consumer_protocol: bool,
    pub(super) session_timeout_ms: i32,
    /// All partitions that the group subscribes to.
    partitions: Rc<[TopicPartition]>,
    coordinator: Option<NodeId>,
    is_joined: bool,
    incarnations: u64,
    owned: Vec<TopicPartition>,
}

impl GroupMember {
    pub(super) fn new(
        client: Client,
        group: &str,
        uses_consumer_protocol: bool,
        partitions: Rc<[TopicPartition]>,
    ) -> GroupMember {
        let identity = GroupIdentity { group: group.to_owned(), member_id: String::new(), generation: -1 };
        let mut member = GroupMember {
            client,
            identity,
            uses_consumer_protocol,
            session_timeout_ms: SESSION_TIMEOUT_MS,
            partitions,
            coordinator: None,
            is_joined: false,
            incarnations: 0,
            owned: Vec::new(),
        };
        member.discard_membership();
        member
    }

    /// Returns the partitions assigned to this member.
    pub(super) fn owned_partitions(&self) -> &[TopicPartition] {
        &self.owned
    }

    pub(super) fn identity(&self) -> &GroupIdentity {
        &self.identity
    }

    /// Discards the membership without notifying the coordinator. The client then joins as a new member.
    pub(super) fn discard_membership(&mut self) {
        self.incarnations += 1;
        self.is_joined = false;
        self.owned.clear();
        let own_id = if self.uses_consumer_protocol {
            format!("{}/{}", self.client.name, self.incarnations)
        } else {
            String::new()
        };
        self.identity = GroupIdentity {
            group: std::mem::take(&mut self.identity.group),
            member_id: own_id,
            generation: if self.uses_consumer_protocol { 0 } else { -1 },
        };
    }

    /// Joins the group or sends a heartbeat, and reports whether the assignment has changed.
    pub(super) async fn join_or_heartbeat(&mut self) -> AssignmentStatus {
        if self.uses_consumer_protocol {
            return self.send_consumer_heartbeat().await;
        }
        if self.is_joined && self.send_classic_heartbeat().await {
            AssignmentStatus::Unchanged
        } else if self.join().await {
            AssignmentStatus::Changed
        } else {
            AssignmentStatus::Lost
        }
    }

    /// Returns the cached coordinator, or else sends FindCoordinator to a random node. Falls back to that
    /// node if the request fails.
    pub(super) async fn find_coordinator(&mut self) -> NodeId {
        if let Some(node) = self.coordinator {
            return node;
        }
        let request = FindCoordinatorRequest {
            key_type: GROUP,
            coordinator_keys: vec![self.identity.group.clone()],
            ..FindCoordinatorRequest::default()
        };
        let queried = self.client.random_node();
        let response = self.client.send_request(queried, false, FIND_VERSION, &request).await.ok();
        let found = response
            .and_then(|response| response.coordinators.into_iter().next())
            .filter(|found| found.error_code.is_none());
        self.coordinator = found.map(|found| NodeId(found.node_id));
        self.coordinator.unwrap_or(queried)
    }

    /// Reacts to an error code by looking up the coordinator again, rejoining, or starting over as a new
    /// member.
    pub(super) fn handle_error(&mut self, code: ErrorCode) {
        match code {
            ErrorCode::NETWORK_EXCEPTION
            | ErrorCode::NOT_COORDINATOR
            | ErrorCode::COORDINATOR_NOT_AVAILABLE
            | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => {
                if code == ErrorCode::NOT_COORDINATOR {
                    self.client.workload.observations.record_rare_path("coordinators_moved");
                }
                self.coordinator = None;
            }
            ErrorCode::REBALANCE_IN_PROGRESS if !self.uses_consumer_protocol => {
                self.client.workload.observations.record_rare_path("rebalances_heard");
                self.is_joined = false;
                self.owned.clear();
            }
            ErrorCode::ILLEGAL_GENERATION
            | ErrorCode::UNKNOWN_MEMBER_ID
            | ErrorCode::FENCED_MEMBER_EPOCH
            | ErrorCode::GROUP_ID_NOT_FOUND => self.discard_membership(),
            _ => {}
        }
    }

    /// Sends a heartbeat of the classic protocol, and leaves the handling of an error to the caller.
    pub(super) async fn send_heartbeat(&self, node: NodeId) -> ErrorCode {
        let request = HeartbeatRequest {
            group_id: self.identity.group.clone(),
            generation_id: self.identity.generation,
            member_id: self.identity.member_id.clone(),
            ..HeartbeatRequest::default()
        };
        let response = self.client.send_request(node, false, HEARTBEAT_VERSION, &request).await;
        response.map_or(ErrorCode::NETWORK_EXCEPTION, |response| response.error_code)
    }

    async fn send_classic_heartbeat(&mut self) -> bool {
        let node = self.find_coordinator().await;
        let code = self.send_heartbeat(node).await;
        self.handle_error(code);
        // A member that gets no response keeps reading until the coordinator rejects it.
        self.is_joined && code != ErrorCode::REBALANCE_IN_PROGRESS
    }

    /// Makes one attempt to join the next generation, with JoinGroup and SyncGroup. Returns whether it
    /// succeeded.
    async fn join(&mut self) -> bool {
        let node = self.find_coordinator().await;
        let request = build_join_group_request(&self.identity, &self.partitions, self.session_timeout_ms);
        let response = self.client.send_request(node, false, JOIN_VERSION, &request).await.ok();
        let Some(response) = response else {
            self.handle_error(ErrorCode::NETWORK_EXCEPTION);
            return false;
        };
        if response.error_code == ErrorCode::MEMBER_ID_REQUIRED {
            self.identity.member_id = response.member_id;
            return false;
        }
        if response.error_code.is_error() {
            self.handle_error(response.error_code);
            return false;
        }
        self.identity.member_id = response.member_id;
        self.identity.generation = response.generation_id;
        let request = build_sync_group_request(&self.identity, &response.members, self.partitions.len());
        let response = self.client.send_request(node, false, SYNC_VERSION, &request).await.ok();
        let code = response.as_ref().map_or(ErrorCode::NETWORK_EXCEPTION, |response| response.error_code);
        self.handle_error(code);
        let Some(response) = response.filter(|_| code.is_none()) else { return false };
        self.is_joined = true;
        self.owned = decode_assignment(&response.assignment, &self.partitions);
        self.record_assignment(node);
        true
    }

    /// Sends a ConsumerGroupHeartbeat request, which joins the group, keeps the session alive and receives
    /// assignments.
    async fn send_consumer_heartbeat(&mut self) -> AssignmentStatus {
        let node = self.find_coordinator().await;
        let request = build_consumer_heartbeat_request(&self.identity, &self.partitions, &self.owned);
        let response = self.client.send_request(node, false, CONSUMER_HEARTBEAT_VERSION, &request).await.ok();
        let code = response.as_ref().map_or(ErrorCode::NETWORK_EXCEPTION, |response| response.error_code);
        self.handle_error(code);
        let Some(response) = response.filter(|_| code.is_none()) else {
            return if self.is_joined { AssignmentStatus::Unchanged } else { AssignmentStatus::Lost };
        };
        self.is_joined = true;
        let epoch_changed = self.identity.generation != response.member_epoch;
        self.identity.generation = response.member_epoch;
        let Some(assignment) = response.assignment else {
            if epoch_changed {
                self.record_assignment(node);
            }
            return AssignmentStatus::Unchanged;
        };
        let is_assigned = |partition: &&TopicPartition| {
            assignment
                .topic_partitions
                .iter()
                .any(|list| list.topic_id == partition.topic_id && list.partitions.contains(&partition.index))
        };
        self.owned = self.partitions.iter().filter(is_assigned).cloned().collect();
        self.record_assignment(node);
        AssignmentStatus::Changed
    }

    /// Records the member's generation in the history, once for each assigned partition.
    fn record_assignment(&self, node: NodeId) {
        for partition in &self.owned {
            let args = JoinArgs { group: Text::from(&*self.identity.group), bound_ms: None };
            let pending =
                self.client.record_invocation(node, &partition.key, Operation::Join(Call::new(args)));
            self.client.record_completion(&pending, 0, Status::Ok, |operation| {
                if let Operation::Join(call) = operation {
                    call.result = Some(JoinResult { generation: self.identity.generation });
                }
            });
        }
    }

    /// Notifies the coordinator that this member leaves the group.
    pub(super) async fn leave(&mut self) {
        let node = self.find_coordinator().await;
        // If the request is lost, the membership ends when the session times out.
        if self.uses_consumer_protocol {
            let identity = GroupIdentity { generation: LEAVE_GROUP_EPOCH, ..self.identity.clone() };
            let request = build_consumer_heartbeat_request(&identity, &self.partitions, &[]);
            let _ = self.client.send_request(node, false, CONSUMER_HEARTBEAT_VERSION, &request).await;
        } else {
            let member = MemberIdentity { member_id: self.identity.member_id.clone(), ..Default::default() };
            let request = LeaveGroupRequest {
                group_id: self.identity.group.clone(),
                members: vec![member],
                ..LeaveGroupRequest::default()
            };
            let _ = self.client.send_request(node, false, LEAVE_VERSION, &request).await;
        }
        self.discard_membership();
    }

    /// Commits an offset once, without retries, and records the result in the history.
    pub(super) async fn commit_offset(
        &mut self,
        topic_partition: &TopicPartition,
        offset: i64,
    ) -> Result<(), ErrorCode> {
        let node = self.find_coordinator().await;
        let code = self.send_commit(node, topic_partition, offset).await;
        self.handle_error(code);
        if code.is_none() { Ok(()) } else { Err(code) }
    }

    /// Like [`GroupMember::commit_offset`], but leaves the handling of an error to the caller.
    pub(super) async fn send_commit(
        &self,
        node: NodeId,
        topic_partition: &TopicPartition,
        offset: i64,
    ) -> ErrorCode {
        let args = CommitArgs {
            group: Text::from(&*self.identity.group),
            generation: self.identity.generation,
            offset,
            bound_ms: None,
        };
        let pending =
            self.client.record_invocation(node, &topic_partition.key, Operation::Commit(Call::new(args)));
        let request = build_offset_commit_request(&self.identity, topic_partition, offset);
        let version = *self.client.random.pick(COMMIT_VERSIONS).unwrap_or(&9);
        let response = self.client.send_request(node, false, version, &request).await.ok();
        let code = response
            .and_then(|response| response.topics.into_iter().next()?.partitions.into_iter().next())
            .map_or(ErrorCode::NETWORK_EXCEPTION, |partition| partition.error_code);
        self.client.record_completion(&pending, history_error_code(code), commit_status(code), |_| ());
        if is_fenced(code) {
            self.client.workload.observations.record_rare_path("commits_fenced");
        }
        code
    }

    /// Fetches the group's committed offset from the coordinator, or through a random node's pinned address,
    /// which forwards the request to the coordinator. Returns `None` if the request fails, and -1 if no
    /// offset is committed.
    pub(super) async fn query_committed_offset(
        &mut self,
        partition: &TopicPartition,
        require_stable: bool,
    ) -> Option<i64> {
        let via_pinned_address = self.client.random.chance(400);
        let node = if via_pinned_address { self.client.random_node() } else { self.find_coordinator().await };
        let code = fetch_committed_offset(
            &self.client,
            &self.identity.group,
            partition,
            (node, via_pinned_address),
            require_stable,
        )
        .await;
        match code {
            Ok(offset) => Some(offset),
            Err(code) => {
                if code == ErrorCode::UNSTABLE_OFFSET_COMMIT {
                    self.client.workload.observations.record_rare_path("offsets_unstable");
                }
                self.handle_error(code);
                None
            }
        }
    }
}

/// Sends one OffsetFetch request to `node`, optionally at its pinned address, and records the result in the
/// history.
pub(super) async fn fetch_committed_offset(
    client: &Client,
    group: &str,
    partition: &TopicPartition,
    (node, pinned): (NodeId, bool),
    require_stable: bool,
) -> Result<i64, ErrorCode> {
    let args = OffsetFetchArgs { group: Text::from(group), bound_ms: None };
    let pending = client.record_invocation(node, &partition.key, Operation::OffsetFetch(Call::new(args)));
    let request = build_offset_fetch_request(group, partition, require_stable);
    let version = *client.random.pick(OFFSET_FETCH_VERSIONS).unwrap_or(&8);
    let response = client.send_request(node, pinned, version, &request).await.ok();
    let group = response.and_then(|response| response.groups.into_iter().next());
    let (code, offset) = match group {
        None => (ErrorCode::NETWORK_EXCEPTION, -1),
        Some(group) if group.error_code.is_error() => (group.error_code, -1),
        Some(group) => {
            let found = group.topics.into_iter().next().and_then(|topic| topic.partitions.into_iter().next());
            found.map_or((ErrorCode::NETWORK_EXCEPTION, -1), |found| {
                (found.error_code, found.committed_offset)
            })
        }
    };
    let status = match code {
        ErrorCode::NONE => Status::Ok,
        ErrorCode::NETWORK_EXCEPTION => Status::Info,
        _ => Status::Fail,
    };
    client.record_completion(&pending, history_error_code(code), status, |operation| {
        if let (Operation::OffsetFetch(call), true) = (operation, code.is_none()) {
            call.result = Some(OffsetFetchResult { offset });
        }
    });
    if code.is_none() { Ok(offset) } else { Err(code) }
}

/// Whether a commit was rejected because its generation or member ID is no longer current.
pub(super) fn is_fenced(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::ILLEGAL_GENERATION | ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::STALE_MEMBER_EPOCH
    )
}

/// Returns the error code to record in the history, which is 0 if there was no response.
pub(super) fn history_error_code(code: ErrorCode) -> i16 {
    if code == ErrorCode::NETWORK_EXCEPTION { 0 } else { code.0 }
}

/// Returns the history status of a commit that ended with `code`. Coordinator errors leave the outcome
/// unknown: a coordinator that is replaced during a commit returns an error, but its successor may have the
/// commit.
pub(super) fn commit_status(code: ErrorCode) -> Status {
    match code {
        ErrorCode::NONE => Status::Ok,
        ErrorCode::NETWORK_EXCEPTION
        | ErrorCode::REQUEST_TIMED_OUT
        | ErrorCode::NOT_COORDINATOR
        | ErrorCode::COORDINATOR_NOT_AVAILABLE
        | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
        | ErrorCode::UNKNOWN_SERVER_ERROR => Status::Info,
        _ => Status::Fail,
    }
}
