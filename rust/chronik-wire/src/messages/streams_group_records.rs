//! The records of streams groups in `__consumer_offsets`, in Kafka's format. The value of the topology record
//! is a [`Topology`](super::streams_common::Topology). The type and version prefixes are as described in
//! [`super::group_records`].

use super::streams_common::{Endpoint, KeyValue, TaskIds};
use crate::codec::NEVER;

message! {
    /// Key of a streams group's metadata, target assignment epoch or topology (record types 17, 20 and 23).
    pub struct StreamsGroupKey [0..=0, flexible NEVER..] {
        group_id: String [0..],
    }

    /// Key of a streams group member's metadata, target assignment or current assignment (record types 19, 21
    /// and 22).
    pub struct StreamsGroupMemberKey [0..=0, flexible NEVER..] {
        group_id: String [0..],
        member_id: String [0..],
    }

    /// The group epoch of a streams group.
    pub struct StreamsGroupMetadataValue [0..=0, flexible 0..] {
        epoch: i32 [0..],
        /// A hash of the metadata of the application's topics, used to detect changes.
        metadata_hash: i64 [0..],
        /// The epoch of the topology whose topics all exist and are correctly partitioned, or -1.
        validated_topology_epoch: i32 [0.., tag 0] = -1,
        /// The settings with which the assignment was computed.
        last_assignment_configs: Option<Vec<KeyValue>> [0.., tag 1] = Some(Vec::new()),
    }

    /// The identity and settings that a member of a streams group sent.
    pub struct StreamsGroupMemberMetadataValue [0..=0, flexible 0..] {
        /// Null unless the member is static (KIP-345).
        instance_id: Option<String> [0..],
        rack_id: Option<String> [0..],
        client_id: String [0..],
        client_host: String [0..],
        /// The time that the member may take to revoke tasks.
        rebalance_timeout_ms: i32 [0..] = -1,
        /// The epoch of the topology that the member runs.
        topology_epoch: i32 [0..],
        /// Identifies the application instance in which the member is a thread.
        process_id: String [0..],
        /// The instance's endpoint for interactive queries.
        user_endpoint: Option<Endpoint> [0..],
        /// Tags that describe the instance's location, for rack-aware assignment.
        client_tags: Vec<KeyValue> [0..],
    }

    /// The epoch of a streams group's target assignment.
    pub struct StreamsGroupTargetAssignmentMetadataValue [0..=0, flexible 0..] {
        /// The group epoch for which the target assignment was computed.
        assignment_epoch: i32 [0..],
        /// In milliseconds since the Unix epoch.
        assignment_timestamp: i64 [0.., tag 0],
    }

    /// The target assignment of a streams group member.
    pub struct StreamsGroupTargetAssignmentMemberValue [0..=0, flexible 0..] {
        active_tasks: Vec<TaskIds> [0..],
        standby_tasks: Vec<TaskIds> [0..],
        warmup_tasks: Vec<TaskIds> [0..],
    }

    /// The current assignment of a streams group member.
    pub struct StreamsGroupCurrentMemberAssignmentValue [0..=0, flexible 0..] {
        /// The epoch that the member must send in its next heartbeat.
        member_epoch: i32 [0..],
        /// The member's previous epoch, which it still sends if the last response was lost.
        previous_member_epoch: i32 [0..],
        /// 1 = stable, 2 = has tasks to revoke, 3 = waits for other members to release tasks.
        state: i8 [0..],
        active_tasks: Vec<OwnedTaskIds> [0..],
        standby_tasks: Vec<OwnedTaskIds> [0..],
        warmup_tasks: Vec<OwnedTaskIds> [0..],
        active_tasks_pending_revocation: Vec<OwnedTaskIds> [0..],
        standby_tasks_pending_revocation: Vec<OwnedTaskIds> [0..],
        warmup_tasks_pending_revocation: Vec<OwnedTaskIds> [0..],
    }

    /// The tasks of one subtopology that a member owns.
    pub struct OwnedTaskIds {
        subtopology_id: String [0..],
        /// The source partitions that the tasks process, one per task.
        partitions: Vec<i32> [0..],
        /// The member epoch at which each task was assigned. Used for active tasks only.
        assignment_epochs: Option<Vec<i32>> [0.., tag 0] = Some(Vec::new()),
    }
}
