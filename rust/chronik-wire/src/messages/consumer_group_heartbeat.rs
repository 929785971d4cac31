//! ConsumerGroupHeartbeat (key 68) is the request with which a member joins, stays in and leaves a consumer
//! group (KIP-848). A null field is unchanged since the member's last heartbeat.
//!
//! Version 1 adds subscription by regular expression, and members generate their own id.

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;
use crate::types::TopicId;

message! {
    pub struct ConsumerGroupHeartbeatRequest [0..=1, flexible 0..] {
        group_id: String [0..],
        /// Empty in the first heartbeat of version 0, where the coordinator generates the id.
        member_id: String [0..],
        /// The member's current epoch, or 0 to join, -1 to leave, and -2 for a static member that leaves and
        /// will rejoin.
        member_epoch: i32 [0..],
        /// The `group.instance.id` of a static member, or null.
        instance_id: Option<String> [0..],
        rack_id: Option<String> [0..],
        /// The time that the member may take to revoke partitions, or -1 if unchanged.
        rebalance_timeout_ms: i32 [0..] = -1,
        subscribed_topic_names: Option<Vec<String>> [0..],
        subscribed_topic_regex: Option<String> [1..],
        /// The member's preferred server-side assignor, or null.
        server_assignor: Option<String> [0..],
        /// The partitions that the member owns, or null if unchanged.
        topic_partitions: Option<Vec<TopicPartitions>> [0..],
    }

    pub struct TopicPartitions {
        topic_id: TopicId [0..],
        partitions: Vec<i32> [0..],
    }

    pub struct ConsumerGroupHeartbeatResponse [0..=1, flexible 0..] {
        throttle_time_ms: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
        /// Null on error.
        member_id: Option<String> [0..],
        member_epoch: i32 [0..],
        heartbeat_interval_ms: i32 [0..],
        /// Null if the assignment is unchanged.
        assignment: Option<Assignment> [0..],
    }

    pub struct Assignment {
        topic_partitions: Vec<TopicPartitions> [0..],
    }
}

nullable_struct!(Assignment);

impl_top_level_error_response!(ConsumerGroupHeartbeatRequest);
