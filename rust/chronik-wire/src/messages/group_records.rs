//! The keys and values of the records in `__consumer_offsets`. They follow Kafka's format, so that tools that
//! read the topic can decode them.
//!
//! A key is prefixed with a 16-bit record type and a value with a 16-bit version; the prefixes are not part
//! of these structures. Each key has a single layout, declared as version 0.

use bytes::Bytes;

use crate::codec::NEVER;
use crate::types::TopicId;

message! {
    /// Key of a committed offset (record types 0 and 1).
    pub struct OffsetCommitKey [0..=0, flexible NEVER..] {
        group: String [0..],
        topic: String [0..],
        partition: i32 [0..],
    }

    /// A committed offset. Only version 1 has an expiry time. Version 3 adds the leader epoch and version 4
    /// the topic id.
    pub struct OffsetCommitValue [0..=4, flexible 4..] {
        offset: i64 [0..],
        /// The leader epoch of the last consumed record, or -1 if unknown.
        leader_epoch: i32 [3..] = -1,
        /// An arbitrary string that the client stores with the offset.
        metadata: String [0..],
        /// In milliseconds since the Unix epoch.
        commit_timestamp: i64 [0..],
        /// An explicit expiry time that overrides the broker's offset retention, or -1.
        expire_timestamp: i64 [1..=1] = -1,
        /// Zero if the coordinator did not know the topic's id.
        topic_id: TopicId [4.., tag 0],
    }

    /// Key of a classic group (record type 2).
    pub struct GroupMetadataKey [0..=0, flexible NEVER..] {
        group: String [0..],
    }

    /// The state of a classic group in one generation. Version 1 adds rebalance timeouts, version 2 the state
    /// timestamp and version 3 static members.
    pub struct GroupMetadataValue [0..=4, flexible 4..] {
        /// `consumer` for consumer groups.
        protocol_type: String [0..],
        generation: i32 [0..],
        /// The selected protocol, or null if the group is empty.
        protocol: Option<String> [0..],
        /// The member id of the group leader, or null if the group is empty.
        leader: Option<String> [0..],
        /// When the group entered its current state, in milliseconds since the Unix epoch, or -1.
        current_state_timestamp: i64 [2..] = -1,
        members: Vec<GroupMetadataMember> [0..],
    }

    /// A member of a classic group.
    pub struct GroupMetadataMember {
        member_id: String [0..],
        /// Null unless the member is static (KIP-345).
        group_instance_id: Option<String> [3..],
        client_id: String [0..],
        client_host: String [0..],
        /// In milliseconds.
        rebalance_timeout: i32 [1..],
        /// In milliseconds.
        session_timeout: i32 [0..],
        /// The metadata that the member sent for the selected protocol.
        subscription: Bytes [0..],
        assignment: Bytes [0..],
    }

    /// Key of a consumer group's metadata, partition metadata or target assignment epoch (record types 3, 4
    /// and 6).
    pub struct ConsumerGroupKey [0..=0, flexible NEVER..] {
        group_id: String [0..],
    }

    /// Key of a consumer group member's metadata, target assignment or current assignment (record types 5, 7
    /// and 8).
    pub struct ConsumerGroupMemberKey [0..=0, flexible NEVER..] {
        group_id: String [0..],
        member_id: String [0..],
    }

    /// The group epoch of a consumer group.
    pub struct ConsumerGroupMetadataValue [0..=0, flexible 0..] {
        epoch: i32 [0..],
        /// A hash of the metadata of the subscribed topics, used to detect changes.
        metadata_hash: i64 [0.., tag 0],
    }

    /// The identity, subscription and settings that a member of a consumer group sent.
    pub struct ConsumerGroupMemberMetadataValue [0..=0, flexible 0..] {
        /// Null unless the member is static (KIP-345).
        instance_id: Option<String> [0..],
        rack_id: Option<String> [0..],
        client_id: String [0..],
        client_host: String [0..],
        subscribed_topic_names: Vec<String> [0..],
        subscribed_topic_regex: Option<String> [0..],
        /// The time that the member may take to revoke partitions, or -1 if unknown.
        rebalance_timeout_ms: i32 [0..] = -1,
        /// The member's preferred server-side assignor.
        server_assignor: Option<String> [0..],
        /// Null unless the member uses the classic protocol.
        classic_member_metadata: Option<ClassicMemberMetadata> [0.., tag 0],
    }

    /// The settings of a consumer group member that uses the classic protocol.
    pub struct ClassicMemberMetadata {
        session_timeout_ms: i32 [0..],
        /// In order of preference.
        supported_protocols: Vec<ClassicProtocol> [0..],
    }

    /// A classic protocol and a member's metadata for it.
    pub struct ClassicProtocol {
        name: String [0..],
        metadata: Bytes [0..],
    }

    /// The epoch of a consumer group's target assignment.
    pub struct ConsumerGroupTargetAssignmentMetadataValue [0..=0, flexible 0..] {
        /// The group epoch for which the target assignment was computed.
        assignment_epoch: i32 [0..],
    }

    /// The target assignment of a consumer group member.
    pub struct ConsumerGroupTargetAssignmentMemberValue [0..=0, flexible 0..] {
        topic_partitions: Vec<AssignedTopicPartitions> [0..],
    }

    /// The current assignment of a consumer group member.
    pub struct ConsumerGroupCurrentMemberAssignmentValue [0..=0, flexible 0..] {
        /// The epoch that the member must send in its next heartbeat.
        member_epoch: i32 [0..],
        /// The member's previous epoch, which it still sends if the last response was lost.
        previous_member_epoch: i32 [0..],
        /// 0 = stable, 1 = has partitions to revoke, 2 = waits for other members to release partitions.
        state: i8 [0..],
        assigned_partitions: Vec<OwnedTopicPartitions> [0..],
        partitions_pending_revocation: Vec<OwnedTopicPartitions> [0..],
    }

    /// The partitions of one topic that a member owns or must still revoke.
    pub struct OwnedTopicPartitions {
        topic_id: TopicId [0..],
        partitions: Vec<i32> [0..],
        /// The member epoch at which each partition was assigned. Empty in records from Kafka before 4.3.
        assignment_epochs: Vec<i32> [0.., tag 0],
    }

    pub struct AssignedTopicPartitions {
        topic_id: TopicId [0..],
        partitions: Vec<i32> [0..],
    }

    /// Key of a regular expression that members of a consumer group subscribe to (record type 16).
    pub struct ConsumerGroupRegularExpressionKey [0..=0, flexible NEVER..] {
        group_id: String [0..],
        regular_expression: String [0..],
    }

    /// The topics that a regular expression resolved to.
    pub struct ConsumerGroupRegularExpressionValue [0..=0, flexible 0..] {
        topics: Vec<String> [0..],
        /// The version of the cluster metadata against which the expression was resolved.
        version: i64 [0..],
        /// When the expression was resolved, in milliseconds since the Unix epoch.
        timestamp: i64 [0..],
    }

    /// Key of a share group's metadata, target assignment epoch or share partition list (record types 11, 12
    /// and 15).
    pub struct ShareGroupKey [0..=0, flexible NEVER..] {
        group_id: String [0..],
    }

    /// Key of a share group member's metadata, target assignment or current assignment (record types 10, 13
    /// and 14).
    pub struct ShareGroupMemberKey [0..=0, flexible NEVER..] {
        group_id: String [0..],
        member_id: String [0..],
    }

    /// The identity and subscription that a member of a share group sent.
    pub struct ShareGroupMemberMetadataValue [0..=0, flexible 0..] {
        rack_id: Option<String> [0..],
        client_id: String [0..],
        client_host: String [0..],
        subscribed_topic_names: Vec<String> [0..],
    }

    /// The group epoch of a share group.
    pub struct ShareGroupMetadataValue [0..=0, flexible 0..] {
        epoch: i32 [0..],
        /// A hash of the metadata of the subscribed topics, used to detect changes.
        metadata_hash: i64 [0..],
    }

    /// The epoch of a share group's target assignment.
    pub struct ShareGroupTargetAssignmentMetadataValue [0..=0, flexible 0..] {
        /// The group epoch for which the target assignment was computed.
        assignment_epoch: i32 [0..],
        /// In milliseconds since the Unix epoch.
        assignment_timestamp: i64 [0.., tag 0],
    }

    /// The target assignment of a share group member.
    pub struct ShareGroupTargetAssignmentMemberValue [0..=0, flexible 0..] {
        topic_partitions: Vec<AssignedTopicPartitions> [0..],
    }

    /// The current assignment of a share group member.
    pub struct ShareGroupCurrentMemberAssignmentValue [0..=0, flexible 0..] {
        /// The epoch that the member must send in its next heartbeat.
        member_epoch: i32 [0..],
        /// The member's previous epoch, which it still sends if the last response was lost.
        previous_member_epoch: i32 [0..],
        /// Always 0 (stable), because members of a share group do not revoke partitions.
        state: i8 [0..],
        assigned_partitions: Vec<AssignedTopicPartitions> [0..],
    }

    /// Tracks which partitions of a share group have state at the share coordinator.
    pub struct ShareGroupStatePartitionMetadataValue [0..=0, flexible 0..] {
        /// The partitions whose state is being initialized.
        initializing_topics: Vec<ShareTopicPartitions> [0..],
        /// The partitions whose state is initialized.
        initialized_topics: Vec<ShareTopicPartitions> [0..],
        /// The topics whose state is being deleted.
        deleting_topics: Vec<ShareTopic> [0..],
    }

    pub struct ShareTopicPartitions {
        topic_id: TopicId [0..],
        topic_name: String [0..],
        partitions: Vec<i32> [0..],
    }

    pub struct ShareTopic {
        topic_id: TopicId [0..],
        topic_name: String [0..],
    }
}

nullable_struct!(ClassicMemberMetadata);
