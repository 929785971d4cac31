//! Builds the requests of consumer group members. Where a request can identify a topic by name or by ID, both
//! are set, and the request version determines which is encoded.

use bytes::{BufMut, Bytes, BytesMut};
use chronik_wire::messages::consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, TopicPartitions};
use chronik_wire::messages::join_group::{
    JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponseMember,
};
use chronik_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use chronik_wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use chronik_wire::messages::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use chronik_wire::messages::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};

use super::TopicPartition;

/// Time that members have to rejoin during a rebalance, in milliseconds.
const REBALANCE_TIMEOUT_MS: i32 = 2_000;
const PROTOCOL_TYPE: &str = "consumer";
/// The name of the assignor. The group leader assigns partitions round-robin.
const PROTOCOL: &str = "in-turn";

/// A member's group ID, member ID and last known generation (the member epoch under KIP-848).
#[derive(Clone, Debug)]
pub(super) struct GroupIdentity {
    pub(super) group: String,
    pub(super) member_id: String,
    pub(super) generation: i32,
}

pub(super) fn build_join_group_request(
    identity: &GroupIdentity,
    partitions: &[TopicPartition],
    session_timeout_ms: i32,
) -> JoinGroupRequest {
    JoinGroupRequest {
        group_id: identity.group.clone(),
        session_timeout_ms,
        rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
        member_id: identity.member_id.clone(),
        protocol_type: PROTOCOL_TYPE.to_owned(),
        protocols: vec![JoinGroupRequestProtocol {
            name: PROTOCOL.to_owned(),
            metadata: encode_subscription(partitions),
        }],
        ..JoinGroupRequest::default()
    }
}

/// Encodes a version 0 `ConsumerProtocolSubscription` with the topics and no user data.
fn encode_subscription(partitions: &[TopicPartition]) -> Bytes {
    let topics = topic_names(partitions);
    let mut bytes = BytesMut::new();
    bytes.put_i16(0);
    bytes.put_i32(topics.len() as i32);
    for topic in topics {
        bytes.put_i16(topic.len() as i16);
        bytes.put_slice(topic.as_bytes());
    }
    bytes.put_i32(-1);
    bytes.freeze()
}

fn topic_names(partitions: &[TopicPartition]) -> Vec<String> {
    let mut topics: Vec<String> =
        partitions.iter().map(|topic_partition| topic_partition.topic.to_string()).collect();
    topics.sort();
    topics.dedup();
    topics
}

/// Builds a SyncGroup request that assigns the partitions round-robin to `members`, which is empty except at
/// the group leader. Only simulated members read an assignment, so it is simply one byte per partition: its
/// position in the list of subscribed partitions.
pub(super) fn build_sync_group_request(
    identity: &GroupIdentity,
    members: &[JoinGroupResponseMember],
    partition_count: usize,
) -> SyncGroupRequest {
    let assignments = members.iter().enumerate().map(|(position, member)| {
        let own =
            (0..partition_count).skip(position).step_by(members.len().max(1)).map(|number| number as u8);
        SyncGroupRequestAssignment { member_id: member.member_id.clone(), assignment: own.collect() }
    });
    SyncGroupRequest {
        group_id: identity.group.clone(),
        generation_id: identity.generation,
        member_id: identity.member_id.clone(),
        protocol_type: Some(PROTOCOL_TYPE.to_owned()),
        protocol_name: Some(PROTOCOL.to_owned()),
        assignments: assignments.collect(),
        ..SyncGroupRequest::default()
    }
}

/// Returns the partitions of an assignment that [`build_sync_group_request`] encoded.
pub(super) fn decode_assignment(assignment: &Bytes, partitions: &[TopicPartition]) -> Vec<TopicPartition> {
    assignment.iter().filter_map(|number| partitions.get(usize::from(*number)).cloned()).collect()
}

/// Builds a ConsumerGroupHeartbeat request (KIP-848) with the owned partitions. A joining member also sends
/// its subscription and rebalance timeout.
pub(super) fn build_consumer_heartbeat_request(
    identity: &GroupIdentity,
    partitions: &[TopicPartition],
    owned: &[TopicPartition],
) -> ConsumerGroupHeartbeatRequest {
    let is_joining = identity.generation == 0;
    ConsumerGroupHeartbeatRequest {
        group_id: identity.group.clone(),
        member_id: identity.member_id.clone(),
        member_epoch: identity.generation,
        rebalance_timeout_ms: if is_joining { REBALANCE_TIMEOUT_MS } else { -1 },
        subscribed_topic_names: is_joining.then(|| topic_names(partitions)),
        topic_partitions: Some(to_topic_partitions(owned)),
        ..ConsumerGroupHeartbeatRequest::default()
    }
}

fn to_topic_partitions(partitions: &[TopicPartition]) -> Vec<TopicPartitions> {
    let list = |topic_partition: &TopicPartition| TopicPartitions {
        topic_id: topic_partition.topic_id,
        partitions: vec![topic_partition.index],
    };
    partitions.iter().map(list).collect()
}

pub(super) fn build_offset_commit_request(
    identity: &GroupIdentity,
    topic_partition: &TopicPartition,
    offset: i64,
) -> OffsetCommitRequest {
    let partition = OffsetCommitRequestPartition {
        partition_index: topic_partition.index,
        committed_offset: offset,
        committed_metadata: Some(String::new()),
        ..OffsetCommitRequestPartition::default()
    };
    let topic = OffsetCommitRequestTopic {
        name: topic_partition.topic.to_string(),
        topic_id: topic_partition.topic_id,
        partitions: vec![partition],
    };
    OffsetCommitRequest {
        group_id: identity.group.clone(),
        generation_id_or_member_epoch: identity.generation,
        member_id: identity.member_id.clone(),
        topics: vec![topic],
        ..OffsetCommitRequest::default()
    }
}

pub(super) fn build_txn_offset_commit_request(
    (transactional_id, producer_id, producer_epoch): (&str, i64, i16),
    identity: &GroupIdentity,
    topic_partition: &TopicPartition,
    offset: i64,
) -> TxnOffsetCommitRequest {
    let partition = TxnOffsetCommitRequestPartition {
        partition_index: topic_partition.index,
        committed_offset: offset,
        committed_metadata: Some(String::new()),
        ..TxnOffsetCommitRequestPartition::default()
    };
    let topic = TxnOffsetCommitRequestTopic {
        topic_id: Default::default(),
        name: topic_partition.topic.to_string(),
        partitions: vec![partition],
    };
    TxnOffsetCommitRequest {
        transactional_id: transactional_id.to_owned(),
        group_id: identity.group.clone(),
        producer_id,
        producer_epoch,
        generation_id: identity.generation,
        member_id: identity.member_id.clone(),
        topics: vec![topic],
        ..TxnOffsetCommitRequest::default()
    }
}

/// Builds an OffsetFetch request for one partition, without a member ID.
pub(super) fn build_offset_fetch_request(
    group: &str,
    topic_partition: &TopicPartition,
    require_stable: bool,
) -> OffsetFetchRequest {
    let topic = OffsetFetchRequestTopics {
        name: topic_partition.topic.to_string(),
        topic_id: topic_partition.topic_id,
        partition_indexes: vec![topic_partition.index],
    };
    let group = OffsetFetchRequestGroup {
        group_id: group.to_owned(),
        topics: Some(vec![topic]),
        ..OffsetFetchRequestGroup::default()
    };
    OffsetFetchRequest { groups: vec![group], require_stable, ..OffsetFetchRequest::default() }
}
