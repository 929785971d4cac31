//! What the group coordinator is asked, and what it answers: Kafka's messages, one group at a time.
//!
//! Where a Kafka request names several groups (OffsetFetch, DescribeGroups, DeleteGroups, ...) its handler splits it
//! and joins the answers, since the groups may live on several partitions.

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

/// A call, and who makes it.
#[derive(Debug, Clone)]
pub struct GroupRequest {
    /// What is asked.
    pub call: GroupCall,
    /// Who asks.
    pub caller: Caller,
}

/// Who makes a call.
#[derive(Debug, Clone, Default)]
pub struct Caller {
    /// The version of the Kafka request: some answers depend on it.
    pub version: i16,
    /// The client's name for itself, empty if it has none.
    pub client_id: String,
    /// Where it calls from, as Kafka shows it: `/127.0.0.1`.
    pub client_host: String,
    /// The topics that it may know of.
    pub topics: TopicFilter,
}

/// What the coordinator of a group can be asked.
#[derive(Debug, Clone, PartialEq)]
pub enum GroupCall {
    /// Become a member, or join the next generation.
    Join(JoinGroupRequest),
    /// Hand in or fetch the assignment of a generation.
    Sync(SyncGroupRequest),
    /// Stay a member.
    Heartbeat(HeartbeatRequest),
    /// Stop being a member.
    Leave(LeaveGroupRequest),
    /// Commit offsets. Topics have names, whatever the version.
    OffsetCommit(OffsetCommitRequest),
    /// Commit offsets as part of a transaction.
    TxnOffsetCommit(TxnOffsetCommitRequest),
    /// Read committed offsets of one group. Topics have names, whatever the version.
    OffsetFetch {
        /// The group and the partitions; no list of topics means all of them.
        group: OffsetFetchRequestGroup,
        /// Whether offsets of open transactions are an error.
        require_stable: bool,
        /// The metadata that the coordinator has is current: a topic that is not in it does not exist.
        metadata_is_current: bool,
    },
    /// Forget offsets.
    OffsetDelete(OffsetDeleteRequest),
    /// Forget a group.
    DeleteGroup {
        /// The group.
        group_id: String,
    },
    /// Describe a classic group.
    Describe {
        /// The group.
        group_id: String,
    },
    /// List the groups of this partition.
    List {
        /// States to list, without regard to case; empty for all.
        states_filter: Vec<String>,
        /// Types to list, without regard to case; empty for all.
        types_filter: Vec<String>,
    },
    /// Everything a member of the newer protocol (KIP-848) has to say.
    ConsumerHeartbeat(ConsumerGroupHeartbeatRequest),
    /// Describe a group of the newer protocol.
    ConsumerDescribe {
        /// The group.
        group_id: String,
    },
    /// Everything a member of a share group (KIP-932) has to say.
    ShareHeartbeat(ShareGroupHeartbeatRequest),
    /// Describe a share group.
    ShareDescribe {
        /// The group.
        group_id: String,
    },
    /// Everything a member of a streams group (KIP-1071) has to say.
    StreamsHeartbeat {
        /// What it says.
        request: StreamsGroupHeartbeatRequest,
        /// What came of what the answer to the same heartbeat asked for: empty if all went well.
        creation_errors: Option<String>,
    },
    /// Describe a streams group.
    StreamsDescribe {
        /// The group.
        group_id: String,
    },
    /// What became of states that were ordered by a [`ShareInitRequest`] or a [`GroupCall::ShareResetStates`].
    ShareInitDone(ShareInitReport),
    /// Say which share-partitions of a group have states.
    ShareListInitialized {
        /// The group.
        group_id: String,
    },
    /// Begin states of an empty share group somewhere else.
    ShareResetStates {
        /// The group; it need not exist.
        group_id: String,
        /// The partitions.
        topics: Vec<ShareTopicPartitions>,
    },
    /// Order that states of an empty share group be forgotten.
    ShareDeleteStates {
        /// The group.
        group_id: String,
        /// The topics; none for all.
        topics: Option<Vec<TopicId>>,
    },
    /// States are forgotten.
    ShareStatesDeleted {
        /// The group.
        group_id: String,
        /// The topics of which no state is left.
        topics: Vec<TopicId>,
    },
    /// A command from the process that embeds the broker. No Kafka request maps to it.
    Control(GroupControl),
}

/// What a test can make a group coordinator do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupControl {
    /// Make the members of a consumer group give up their partitions and receive them again.
    Rebalance {
        /// The group.
        group_id: String,
    },
    /// Remove members as if their sessions had expired.
    Evict {
        /// The group.
        group_id: String,
        /// The client id of the members; `None` for all members.
        client_id: Option<String>,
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

/// States that share coordinators are to begin before members can read.
#[derive(Debug, Clone, PartialEq)]
pub struct ShareInitRequest {
    /// The epoch of the states.
    pub state_epoch: i32,
    /// The partitions.
    pub topics: Vec<ShareTopicPartitions>,
}

/// What became of states that were to begin.
#[derive(Debug, Clone, PartialEq)]
pub struct ShareInitReport {
    /// The group.
    pub group_id: String,
    /// The member whose heartbeat ordered them, if one did: it is answered with what it then has.
    pub member_id: Option<String>,
    /// Those that have begun.
    pub initialized: Vec<ShareTopicPartitions>,
    /// Those that could not begin.
    pub failed: Vec<ShareTopicPartitions>,
}

/// What the coordinator answers, in the shape of the call.
#[derive(Debug, Clone, PartialEq)]
pub enum GroupReply {
    /// Answer to [`GroupCall::Join`].
    Join(JoinGroupResponse),
    /// Answer to [`GroupCall::Sync`].
    Sync(SyncGroupResponse),
    /// Answer to [`GroupCall::Heartbeat`].
    Heartbeat(HeartbeatResponse),
    /// Answer to [`GroupCall::Leave`].
    Leave(LeaveGroupResponse),
    /// Answer to [`GroupCall::OffsetCommit`].
    OffsetCommit(OffsetCommitResponse),
    /// Answer to [`GroupCall::TxnOffsetCommit`].
    TxnOffsetCommit(TxnOffsetCommitResponse),
    /// Answer to [`GroupCall::OffsetFetch`].
    OffsetFetch {
        /// The answer.
        response: OffsetFetchResponseGroup,
        /// Some offsets are of topics that this coordinator does not know under their names: ask again with current
        /// metadata.
        needs_current_metadata: bool,
    },
    /// Answer to [`GroupCall::OffsetDelete`].
    OffsetDelete(OffsetDeleteResponse),
    /// Answer to [`GroupCall::DeleteGroup`].
    DeleteGroup(ErrorCode),
    /// Answer to [`GroupCall::Describe`].
    Describe(DescribedGroup),
    /// Answer to [`GroupCall::List`].
    List(Vec<ListedGroup>),
    /// Answer to [`GroupCall::ConsumerHeartbeat`].
    ConsumerHeartbeat(ConsumerGroupHeartbeatResponse),
    /// Answer to [`GroupCall::ConsumerDescribe`].
    ConsumerDescribe(DescribedConsumerGroup),
    /// Answer to [`GroupCall::ShareHeartbeat`] and [`GroupCall::ShareInitDone`].
    ShareHeartbeat {
        /// The answer.
        response: ShareGroupHeartbeatResponse,
        /// What the share coordinators are to do first; [`GroupCall::ShareInitDone`] tells of it and has the newer answer.
        initialize: Option<ShareInitRequest>,
    },
    /// Answer to [`GroupCall::ShareDescribe`].
    ShareDescribe(DescribedShareGroup),
    /// Answer to [`GroupCall::StreamsHeartbeat`].
    StreamsHeartbeat {
        /// The answer.
        response: StreamsGroupHeartbeatResponse,
        /// The topics are not as the application needs them: whoever called makes sure that this node knows the
        /// cluster's topics of now, creates these internal ones, and calls again. Nothing has happened before.
        topics_to_create: Option<Vec<TopicInfo>>,
    },
    /// Answer to [`GroupCall::StreamsDescribe`].
    StreamsDescribe(DescribedStreamsGroup),
    /// Answer to [`GroupCall::ShareListInitialized`]: nothing for a group that does not exist.
    ShareListInitialized(Result<Vec<ShareTopicPartitions>, ErrorCode>),
    /// Answer to [`GroupCall::ShareResetStates`]: the epoch that the states are to begin with.
    ShareResetStates(Result<i32, ErrorCode>),
    /// Answer to [`GroupCall::ShareDeleteStates`], with the partitions, and to [`GroupCall::ShareStatesDeleted`].
    ShareDeleteStates(Result<Vec<ShareTopicPartitions>, ErrorCode>),
    /// Answer to [`GroupCall::Control`].
    Control(Result<(), GroupControlError>),
}

impl GroupCall {
    /// The group the call is about; none for a list of groups.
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
            | GroupCall::ConsumerDescribe { group_id }
            | GroupCall::ShareDescribe { group_id }
            | GroupCall::StreamsDescribe { group_id }
            | GroupCall::ShareListInitialized { group_id }
            | GroupCall::ShareResetStates { group_id, .. }
            | GroupCall::ShareDeleteStates { group_id, .. }
            | GroupCall::ShareStatesDeleted { group_id, .. } => Some(group_id),
            GroupCall::Control(
                GroupControl::Rebalance { group_id } | GroupControl::Evict { group_id, .. },
            ) => Some(group_id),
            GroupCall::List { .. } | GroupCall::Control(GroupControl::ExpireOffsets) => None,
        }
    }

    /// The answer in this call's shape that says nothing but `error`. A list of groups has no room for an error and is
    /// empty: its handler says what went wrong.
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

/// Every partition of a commit with the same error.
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

/// Every partition of a transaction's commit with the same error.
pub fn txn_commit_error_response(
    request: &TxnOffsetCommitRequest,
    error: ErrorCode,
) -> TxnOffsetCommitResponse {
    let topics = request.topics.iter().map(|topic| TxnOffsetCommitResponseTopic {
        name: topic.name.clone(),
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
