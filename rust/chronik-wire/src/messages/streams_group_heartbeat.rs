//! StreamsGroupHeartbeat (key 88), version 0: the one request of a member of a streams group (KIP-1071). A field that is
//! null has not changed since the member's last heartbeat.

use super::streams_common::{Endpoint, KeyValue, TaskIds, TaskOffset, Topology};
use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    /// Says that a member is alive, and what has changed.
    pub struct StreamsGroupHeartbeatRequest [0..=0, flexible 0..] {
        /// The group: the application's id.
        group_id: String [0..],
        /// The id the member has chosen for itself.
        member_id: String [0..],
        /// The member's epoch: 0 joins, -1 leaves.
        member_epoch: i32 [0..],
        /// The newest epoch of endpoints that the member has been told.
        endpoint_information_epoch: i32 [0..],
        /// The member's static id, or null.
        instance_id: Option<String> [0..],
        /// The member's rack, or null.
        rack_id: Option<String> [0..],
        /// How long the member may take to give up tasks, in milliseconds, or -1.
        rebalance_timeout_ms: i32 [0..] = -1,
        /// The application's topology: with epoch 0 only.
        topology: Option<Topology> [0..],
        /// The active tasks the member has, or null.
        active_tasks: Option<Vec<TaskIds>> [0..],
        /// The standby tasks the member has, or null.
        standby_tasks: Option<Vec<TaskIds>> [0..],
        /// The warm-up tasks the member has, or null.
        warmup_tasks: Option<Vec<TaskIds>> [0..],
        /// The process the member is a thread of, or null.
        process_id: Option<String> [0..],
        /// Where the process answers queries about its state, or null.
        user_endpoint: Option<Endpoint> [0..],
        /// Tags that tell where the process runs, or null.
        client_tags: Option<Vec<KeyValue>> [0..],
        /// How far the state of tasks has come, or null.
        task_offsets: Option<Vec<TaskOffset>> [0..],
        /// Where the state of tasks ends, or null.
        task_end_offsets: Option<Vec<TaskOffset>> [0..],
        /// Whether the whole application shall stop.
        shutdown_application: bool [0..],
    }

    /// Says what the member should do.
    pub struct StreamsGroupHeartbeatResponse [0..=0, flexible 0..] {
        /// How long the client should wait before it sends again, in milliseconds.
        throttle_time_ms: i32 [0..],
        /// An error, or 0.
        error_code: ErrorCode [0..],
        /// The error in words.
        error_message: Option<String> [0..],
        /// The member's id.
        member_id: String [0..],
        /// The member's epoch.
        member_epoch: i32 [0..],
        /// How long to wait before the next heartbeat, in milliseconds.
        heartbeat_interval_ms: i32 [0..],
        /// How far behind a warm-up task may be to count as ready.
        acceptable_recovery_lag: i32 [0..],
        /// How often members should say how far their tasks are, in milliseconds.
        task_offset_interval_ms: i32 [0..],
        /// What keeps the group from running, or should stop it.
        status: Option<Vec<Status>> [0..] = Some(Vec::new()),
        /// The active tasks the member shall have; null if unchanged.
        active_tasks: Option<Vec<TaskIds>> [0..],
        /// The standby tasks the member shall have; null if unchanged.
        standby_tasks: Option<Vec<TaskIds>> [0..],
        /// The warm-up tasks the member shall have; null if unchanged.
        warmup_tasks: Option<Vec<TaskIds>> [0..],
        /// The epoch of the endpoints below.
        endpoint_information_epoch: i32 [0..],
        /// Who answers queries about which partitions; null if unchanged.
        partitions_by_user_endpoint: Option<Vec<EndpointToPartitions>> [0..],
    }

    /// What is to be said about the group.
    pub struct Status {
        /// Which: a number of [`status`].
        status_code: i8 [0..],
        /// The same in words.
        status_detail: String [0..],
    }

    /// The partitions whose state one instance has.
    pub struct EndpointToPartitions {
        /// Where it answers queries.
        user_endpoint: Endpoint [0..],
        /// The partitions of its active tasks.
        active_partitions: Vec<TopicPartition> [0..],
        /// The partitions of its standby tasks.
        standby_partitions: Vec<TopicPartition> [0..],
    }

    /// Partitions of one topic.
    pub struct TopicPartition {
        /// The topic's name.
        topic: String [0..],
        /// The partitions' numbers.
        partitions: Vec<i32> [0..],
    }
}

/// The numbers in [`Status`].
pub mod status {
    /// The member's topology is older than the group's.
    pub const STALE_TOPOLOGY: i8 = 0;
    /// Topics that the application reads do not exist.
    pub const MISSING_SOURCE_TOPICS: i8 = 1;
    /// Topics that must have equally many partitions have not.
    pub const INCORRECTLY_PARTITIONED_TOPICS: i8 = 2;
    /// Internal topics of the application do not exist yet.
    pub const MISSING_INTERNAL_TOPICS: i8 = 3;
    /// A member wants the whole application to stop.
    pub const SHUTDOWN_APPLICATION: i8 = 4;
    /// Tasks will be handed out later.
    pub const ASSIGNMENT_DELAYED: i8 = 5;
}

impl_top_level_error_response!(StreamsGroupHeartbeatRequest);
