//! The requests and replies of the group coordinator. Most are Kafka's messages, restricted to one group.
//!
//! If a Kafka request covers several groups (such as OffsetFetch, DescribeGroups or DeleteGroups), its
//! handler splits it and merges the replies, because the groups may belong to different coordinator
//! partitions.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::consumer_group_describe::DescribedGroup as DescribedConsumerGroup;
use chronik_wire::messages::describe_groups::DescribedGroup;
use chronik_wire::messages::group_records::ShareTopicPartitions;
use chronik_wire::messages::list_groups::ListedGroup;
use chronik_wire::messages::offset_commit::{OffsetCommitResponsePartition, OffsetCommitResponseTopic};
use chronik_wire::messages::offset_fetch::{OffsetFetchRequestGroup, OffsetFetchResponseGroup};
use chronik_wire::messages::share_group_describe::DescribedGroup as DescribedShareGroup;
use chronik_wire::messages::streams_common::TopicInfo;
use chronik_wire::messages::streams_group_describe::DescribedGroup as DescribedStreamsGroup;
use chronik_wire::messages::txn_offset_commit::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use chronik_wire::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, HeartbeatRequest, HeartbeatResponse,
    JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, LeaveGroupResponse, OffsetCommitRequest,
    OffsetCommitResponse, OffsetDeleteRequest, OffsetDeleteResponse, ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
    SyncGroupRequest, SyncGroupResponse, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use chronik_wire::types::TopicId;

use super::topic_filter::TopicFilter;

/// A call to the group coordinator, together with the client that makes it.
#[derive(Debug, Clone)]
pub struct GroupRequest {
    /// The operation to perform.
    pub call: GroupCall,
    /// The client that sent the request.
    pub caller: Caller,
}

/// The client that sent a request.
#[derive(Debug, Clone, Default)]
pub struct Caller {
    /// The API version of the Kafka request, on which some responses depend.
    pub version: i16,
    /// The client id from the request header; empty if there is none.
    pub client_id: String,
    /// The client's address in Kafka's format, such as `/127.0.0.1`.
    pub client_host: String,
    /// The topics that the client is authorized to describe.
    pub topics: TopicFilter,
}

/// The operations of the group coordinator.
#[derive(Debug, Clone, PartialEq)]
pub enum GroupCall {
    /// Join a group or its next generation (classic protocol).
    Join(JoinGroupRequest),
    /// Send or fetch the assignments of a generation (classic protocol).
    Sync(SyncGroupRequest),
    /// Keep a member's session alive (classic protocol).
    Heartbeat(HeartbeatRequest),
    /// Leave a group (classic protocol).
    Leave(LeaveGroupRequest),
    /// Commit offsets. The handler fills in topic names for versions that use topic ids.
    OffsetCommit(OffsetCommitRequest),
    /// Commit offsets as part of a transaction.
    TxnOffsetCommit(TxnOffsetCommitRequest),
    /// Fetch the committed offsets of one group. The handler fills in topic names for versions that use topic
    /// ids.
    OffsetFetch {
        /// The group and the partitions. A topic list of `None` selects all topics.
        group: OffsetFetchRequestGroup,
        /// Whether to return UNSTABLE_OFFSET_COMMIT for partitions with an offset in an open transaction.
        require_stable: bool,
        /// Whether the coordinator's metadata image is known to be up to date, so that a topic missing from
        /// it does not exist.
        metadata_is_current: bool,
    },
    /// Delete offsets.
    OffsetDelete(OffsetDeleteRequest),
    /// Delete an empty group.
    DeleteGroup {
        /// The group to delete.
        group_id: String,
    },
    /// Describe a classic group.
    Describe {
        /// The group to describe.
        group_id: String,
    },
    /// List the topics that the members of a group of any type subscribe to, also during a rebalance.
    Subscription {
        /// The group whose topics to list.
        group_id: String,
    },
    /// List the groups of this partition.
    List {
        /// The states to list, compared case-insensitively; empty for all.
        states_filter: Vec<String>,
        /// The group types to list, compared case-insensitively; empty for all.
        types_filter: Vec<String>,
    },
    /// Join, stay in or leave a consumer group (KIP-848).
    ConsumerHeartbeat(ConsumerGroupHeartbeatRequest),
    /// Describe a consumer group (KIP-848).
    ConsumerDescribe {
        /// The group to describe.
        group_id: String,
    },
    /// Join, stay in or leave a share group (KIP-932).
    ShareHeartbeat(ShareGroupHeartbeatRequest),
    /// Describe a share group.
    ShareDescribe {
        /// The group to describe.
        group_id: String,
    },
    /// Join, stay in or leave a streams group (KIP-1071).
    StreamsHeartbeat {
        /// The member's heartbeat.
        request: StreamsGroupHeartbeatRequest,
        /// `None` on the first call. When the handler repeats the heartbeat after creating the requested
        /// internal topics, the errors from creating them; empty on success.
        creation_errors: Option<String>,
    },
    /// Describe a streams group.
    StreamsDescribe {
        /// The group to describe.
        group_id: String,
    },
    /// Report the result of the initialization that a [`ShareInitRequest`] or a
    /// [`GroupCall::ShareResetStates`] started.
    ShareInitDone(ShareInitReport),
    /// List the share-partitions of a group whose state is initialized.
    ShareListInitialized {
        /// The share group's id.
        group_id: String,
    },
    /// Start to reinitialize share-partitions of an empty share group, for AlterShareGroupOffsets.
    ShareResetStates {
        /// The share group's id. The group is created if it does not exist.
        group_id: String,
        /// The partitions to reinitialize.
        topics: Vec<ShareTopicPartitions>,
    },
    /// Start to delete the share-partition state of an empty share group.
    ShareDeleteStates {
        /// The share group's id.
        group_id: String,
        /// The topics whose state to delete; `None` for all.
        topics: Option<Vec<TopicId>>,
    },
    /// Report that the share coordinators have deleted the state that [`GroupCall::ShareDeleteStates`]
    /// listed.
    ShareStatesDeleted {
        /// The share group's id.
        group_id: String,
        /// The topics whose state has been deleted completely.
        topics: Vec<TopicId>,
    },
    /// A command from the process that embeds the broker. No Kafka request maps to it.
    Control(GroupControl),
}

/// What a test can make a group coordinator do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupControl {
    /// Start a rebalance of a classic or KIP-848 group. KIP-848 members revoke their partitions and receive
    /// them again.
    Rebalance {
        /// The group to rebalance.
        group_id: String,
    },
    /// Remove members as if their sessions had expired.
    Evict {
        /// The group to remove the members from.
        group_id: String,
        /// The client id of the members; `None` for all members.
        client_id: Option<String>,
    },
    /// Remove one member as if its session had expired. Does nothing if it has left the group already.
    EvictMember {
        /// The group to remove the member from.
        group_id: String,
        /// The member to remove.
        member_id: String,
    },
    /// Delete expired offsets now, instead of at the next `offsets.retention.check.interval.ms`.
    ExpireOffsets,
}

/// Why a [`GroupControl`] was not carried out. Nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupControlError {
    /// The coordinator rejected the call with this code.
    Rejected(ErrorCode),
    /// The group has no members, or does not exist.
    NoMembers,
    /// No member has the client id.
    UnknownClient {
        /// The client ids of the members, sorted and without duplicates.
        known: Vec<String>,
    },
    /// Share groups and streams groups cannot be made to rebalance.
    NotAConsumerGroup,
}

/// Share-partition state that the share coordinators must initialize before members can fetch.
#[derive(Debug, Clone, PartialEq)]
pub struct ShareInitRequest {
    /// The state epoch to initialize the partitions with.
    pub state_epoch: i32,
    /// The partitions to initialize.
    pub topics: Vec<ShareTopicPartitions>,
}

/// The result of initializing share-partition state.
#[derive(Debug, Clone, PartialEq)]
pub struct ShareInitReport {
    /// The share group's id.
    pub group_id: String,
    /// The member whose heartbeat triggered the initialization, if any. The reply is that member's updated
    /// heartbeat response.
    pub member_id: Option<String>,
    /// The partitions that were initialized.
    pub initialized: Vec<ShareTopicPartitions>,
    /// The partitions that could not be initialized.
    pub failed: Vec<ShareTopicPartitions>,
}

/// The coordinator's reply to a [`GroupCall`].
#[derive(Debug, Clone, PartialEq)]
pub enum GroupReply {
    /// Reply to [`GroupCall::Join`].
    Join(JoinGroupResponse),
    /// Reply to [`GroupCall::Sync`].
    Sync(SyncGroupResponse),
    /// Reply to [`GroupCall::Heartbeat`].
    Heartbeat(HeartbeatResponse),
    /// Reply to [`GroupCall::Leave`].
    Leave(LeaveGroupResponse),
    /// Reply to [`GroupCall::OffsetCommit`].
    OffsetCommit(OffsetCommitResponse),
    /// Reply to [`GroupCall::TxnOffsetCommit`].
    TxnOffsetCommit(TxnOffsetCommitResponse),
    /// Reply to [`GroupCall::OffsetFetch`].
    OffsetFetch {
        /// The group's part of the OffsetFetch response.
        response: OffsetFetchResponseGroup,
        /// Whether some offsets have a topic id that does not match the coordinator's metadata image. If so,
        /// the handler must bring the image up to date and repeat the call.
        needs_current_metadata: bool,
    },
    /// Reply to [`GroupCall::OffsetDelete`].
    OffsetDelete(OffsetDeleteResponse),
    /// Reply to [`GroupCall::DeleteGroup`].
    DeleteGroup(ErrorCode),
    /// Reply to [`GroupCall::Describe`].
    Describe(DescribedGroup),
    /// Reply to [`GroupCall::Subscription`].
    Subscription(Result<Vec<String>, ErrorCode>),
    /// Reply to [`GroupCall::List`].
    List(Vec<ListedGroup>),
    /// Reply to [`GroupCall::ConsumerHeartbeat`].
    ConsumerHeartbeat(ConsumerGroupHeartbeatResponse),
    /// Reply to [`GroupCall::ConsumerDescribe`].
    ConsumerDescribe(DescribedConsumerGroup),
    /// Reply to [`GroupCall::ShareHeartbeat`] and [`GroupCall::ShareInitDone`].
    ShareHeartbeat {
        /// The response for the member.
        response: ShareGroupHeartbeatResponse,
        /// State that must be initialized first. The handler reports the result with
        /// [`GroupCall::ShareInitDone`], whose reply replaces this response.
        initialize: Option<ShareInitRequest>,
    },
    /// Reply to [`GroupCall::ShareDescribe`].
    ShareDescribe(DescribedShareGroup),
    /// Reply to [`GroupCall::StreamsHeartbeat`].
    StreamsHeartbeat {
        /// The response for the member.
        response: StreamsGroupHeartbeatResponse,
        /// Set if the topics do not match the application's topology, in which case the heartbeat has had no
        /// effect. The handler must bring this node's metadata up to date, create these internal topics, and
        /// repeat the call.
        topics_to_create: Option<Vec<TopicInfo>>,
    },
    /// Reply to [`GroupCall::StreamsDescribe`].
    StreamsDescribe(DescribedStreamsGroup),
    /// Reply to [`GroupCall::ShareListInitialized`]. The list is empty if the group does not exist.
    ShareListInitialized(Result<Vec<ShareTopicPartitions>, ErrorCode>),
    /// Reply to [`GroupCall::ShareResetStates`]: the state epoch to initialize the partitions with.
    ShareResetStates(Result<i32, ErrorCode>),
    /// Reply to [`GroupCall::ShareDeleteStates`], with the partitions to delete, and to
    /// [`GroupCall::ShareStatesDeleted`].
    ShareDeleteStates(Result<Vec<ShareTopicPartitions>, ErrorCode>),
    /// Reply to [`GroupCall::Control`].
    Control(Result<(), GroupControlError>),
}

impl GroupCall {
    /// Returns the id of the group that the call addresses; `None` for calls that cover all groups.
    pub fn group_id(&self) -> Option<&str> {
        match self {
            GroupCall::Join(request) => Some(&request.group_id),
            GroupCall::Sync(request) => Some(&request.group_id),
            GroupCall::Heartbeat(request) => Some(&request.group_id),
            GroupCall::Leave(request) => Some(&request.group_id),
            GroupCall::OffsetCommit(request) => Some(&request.group_id),
            GroupCall::TxnOffsetCommit(request) => Some(&request.group_id),
            GroupCall::OffsetFetch { group, .. } => Some(&group.group_id),
            GroupCall::OffsetDelete(request) => Some(&request.group_id),
            GroupCall::ConsumerHeartbeat(request) => Some(&request.group_id),
            GroupCall::ShareHeartbeat(request) => Some(&request.group_id),
            GroupCall::StreamsHeartbeat { request, .. } => Some(&request.group_id),
            GroupCall::ShareInitDone(report) => Some(&report.group_id),
            GroupCall::DeleteGroup { group_id }
            | GroupCall::Describe { group_id }
            | GroupCall::Subscription { group_id }
            | GroupCall::ConsumerDescribe { group_id }
            | GroupCall::ShareDescribe { group_id }
            | GroupCall::StreamsDescribe { group_id }
            | GroupCall::ShareListInitialized { group_id }
            | GroupCall::ShareResetStates { group_id, .. }
            | GroupCall::ShareDeleteStates { group_id, .. }
            | GroupCall::ShareStatesDeleted { group_id, .. } => Some(group_id),
            GroupCall::Control(
                GroupControl::Rebalance { group_id }
                | GroupControl::Evict { group_id, .. }
                | GroupControl::EvictMember { group_id, .. },
            ) => Some(group_id),
            GroupCall::List { .. } | GroupCall::Control(GroupControl::ExpireOffsets) => None,
        }
    }

    /// Builds the reply that fails this call with `error`. The reply to `List` has no error field and is
    /// empty, so its handler must report the error itself.
    pub fn error_reply(&self, error: ErrorCode) -> GroupReply {
        match self {
            GroupCall::Join(request) => GroupReply::Join(JoinGroupResponse {
                error_code: error,
                member_id: request.member_id.clone(),
                protocol_name: None,
                ..Default::default()
            }),
            GroupCall::Sync(_) => {
                GroupReply::Sync(SyncGroupResponse { error_code: error, ..Default::default() })
            }
            GroupCall::Heartbeat(_) => {
                GroupReply::Heartbeat(HeartbeatResponse { error_code: error, ..Default::default() })
            }
            GroupCall::Leave(_) => {
                GroupReply::Leave(LeaveGroupResponse { error_code: error, ..Default::default() })
            }
            GroupCall::OffsetCommit(request) => {
                GroupReply::OffsetCommit(commit_error_response(request, error))
            }
            GroupCall::TxnOffsetCommit(request) => {
                GroupReply::TxnOffsetCommit(txn_commit_error_response(request, error))
            }
            GroupCall::OffsetFetch { group, .. } => GroupReply::OffsetFetch {
                response: OffsetFetchResponseGroup {
                    group_id: group.group_id.clone(),
                    error_code: error,
                    ..Default::default()
                },
                needs_current_metadata: false,
            },
            GroupCall::OffsetDelete(_) => {
                GroupReply::OffsetDelete(OffsetDeleteResponse { error_code: error, ..Default::default() })
            }
            GroupCall::DeleteGroup { .. } => GroupReply::DeleteGroup(error),
            GroupCall::Describe { group_id } => GroupReply::Describe(DescribedGroup {
                error_code: error,
                group_id: group_id.clone(),
                ..Default::default()
            }),
            GroupCall::Subscription { .. } => GroupReply::Subscription(Err(error)),
            GroupCall::List { .. } => GroupReply::List(Vec::new()),
            GroupCall::Control(_) => GroupReply::Control(Err(GroupControlError::Rejected(error))),
            GroupCall::ConsumerHeartbeat(_) => {
                GroupReply::ConsumerHeartbeat(ConsumerGroupHeartbeatResponse {
                    error_code: error,
                    ..Default::default()
                })
            }
            GroupCall::ConsumerDescribe { group_id } => {
                GroupReply::ConsumerDescribe(DescribedConsumerGroup {
                    error_code: error,
                    group_id: group_id.clone(),
                    ..Default::default()
                })
            }
            GroupCall::ShareHeartbeat(_) | GroupCall::ShareInitDone(_) => GroupReply::ShareHeartbeat {
                response: ShareGroupHeartbeatResponse { error_code: error, ..Default::default() },
                initialize: None,
            },
            GroupCall::ShareDescribe { group_id } => GroupReply::ShareDescribe(DescribedShareGroup {
                error_code: error,
                group_id: group_id.clone(),
                ..Default::default()
            }),
            GroupCall::StreamsHeartbeat { .. } => GroupReply::StreamsHeartbeat {
                response: StreamsGroupHeartbeatResponse { error_code: error, ..Default::default() },
                topics_to_create: None,
            },
            GroupCall::StreamsDescribe { group_id } => GroupReply::StreamsDescribe(DescribedStreamsGroup {
                error_code: error,
                group_id: group_id.clone(),
                ..Default::default()
            }),
            GroupCall::ShareListInitialized { .. } => GroupReply::ShareListInitialized(Err(error)),
            GroupCall::ShareResetStates { .. } => GroupReply::ShareResetStates(Err(error)),
            GroupCall::ShareDeleteStates { .. } | GroupCall::ShareStatesDeleted { .. } => {
                GroupReply::ShareDeleteStates(Err(error))
            }
        }
    }
}

/// Builds an OffsetCommit response with the same error for every partition.
pub(crate) fn commit_error_response(request: &OffsetCommitRequest, error: ErrorCode) -> OffsetCommitResponse {
    let topics = request.topics.iter().map(|topic| OffsetCommitResponseTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: topic
            .partitions
            .iter()
            .map(|partition| OffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code: error,
            })
            .collect(),
    });
    OffsetCommitResponse { topics: topics.collect(), ..Default::default() }
}

/// Builds a TxnOffsetCommit response with the same error for every partition.
pub fn txn_commit_error_response(
    request: &TxnOffsetCommitRequest,
    error: ErrorCode,
) -> TxnOffsetCommitResponse {
    let topics = request.topics.iter().map(|topic| TxnOffsetCommitResponseTopic {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partitions: topic
            .partitions
            .iter()
            .map(|partition| TxnOffsetCommitResponsePartition {
                partition_index: partition.partition_index,
                error_code: error,
            })
            .collect(),
    });
    TxnOffsetCommitResponse { topics: topics.collect(), ..Default::default() }
}
