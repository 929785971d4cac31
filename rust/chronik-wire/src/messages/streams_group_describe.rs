//! StreamsGroupDescribe (key 89) describes streams groups with their topologies and members.

use super::common::OPERATIONS_UNKNOWN;
use super::streams_common::{Endpoint, KeyValue, TaskIds, TaskOffset, TopicInfo};
use crate::error_code::ErrorCode;
use crate::error_response::ErrorResponse;

message! {
    pub struct StreamsGroupDescribeRequest [0..=1, flexible 0..] {
        group_ids: Vec<String> [0..],
        include_authorized_operations: bool [0..],
        include_topology_description: bool [1..],
    }

    pub struct StreamsGroupDescribeResponse [0..=1, flexible 0..] {
        throttle_time_ms: i32 [0..],
        groups: Vec<DescribedGroup> [0..],
    }

    pub struct DescribedGroup {
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
        group_id: String [0..],
        /// The name of the state, such as `Stable` or `Empty`.
        group_state: String [0..],
        group_epoch: i32 [0..],
        /// The group epoch for which the target assignment was computed.
        assignment_epoch: i32 [0..],
        /// Null on error.
        topology: Option<DescribedTopology> [0..],
        members: Vec<Member> [0..],
        /// A bit field of the ACL operations that the client is allowed on the group.
        authorized_operations: i32 [0..] = OPERATIONS_UNKNOWN,
        /// The marker of a nullable structure. It is always null, because descriptions need a plugin (KIP-1331).
        topology_description: i8 [1..] = -1,
        /// 0 if no description was requested, and 1 if none is stored.
        topology_description_status: i8 [1..],
        /// Null on error.
        assignor_name: Option<String> [1..],
    }

    pub struct DescribedTopology {
        /// The version of the topology, set by the application.
        epoch: i32 [0..],
        /// The subtopologies, with the partition counts of their internal topics resolved.
        subtopologies: Option<Vec<DescribedSubtopology>> [0..],
    }

    pub struct DescribedSubtopology {
        subtopology_id: String [0..],
        source_topics: Vec<String> [0..],
        /// The repartition topics that the subtopology writes to.
        repartition_sink_topics: Vec<String> [0..],
        state_changelog_topics: Vec<TopicInfo> [0..],
        /// The repartition topics that the subtopology reads from.
        repartition_source_topics: Vec<TopicInfo> [0..],
    }

    pub struct Member {
        member_id: String [0..],
        member_epoch: i32 [0..],
        /// The `group.instance.id` of a static member, or null.
        instance_id: Option<String> [0..],
        rack_id: Option<String> [0..],
        client_id: String [0..],
        client_host: String [0..],
        /// The epoch of the topology that the member runs.
        topology_epoch: i32 [0..],
        /// Identifies the application instance in which the member is a thread.
        process_id: String [0..],
        /// The instance's endpoint for interactive queries, or null.
        user_endpoint: Option<Endpoint> [0..],
        /// Tags that describe the instance's location, for rack-aware assignment.
        client_tags: Vec<KeyValue> [0..],
        /// The changelog offsets that the member's tasks have reached.
        task_offsets: Vec<TaskOffset> [0..],
        /// The end offsets of the changelogs in `task_offsets`.
        task_end_offsets: Vec<TaskOffset> [0..],
        /// The member's current assignment.
        assignment: Assignment [0..],
        /// The assignment that the member is converging to.
        target_assignment: Assignment [0..],
        /// Whether the member uses the classic group protocol.
        is_classic: bool [0..],
    }

    pub struct Assignment {
        /// The tasks that process records.
        active_tasks: Vec<TaskIds> [0..],
        /// The tasks that maintain a replica of an active task's state.
        standby_tasks: Vec<TaskIds> [0..],
        /// The tasks that restore state before they become active on this member.
        warmup_tasks: Vec<TaskIds> [0..],
    }
}

nullable_struct!(DescribedTopology);

impl ErrorResponse for StreamsGroupDescribeRequest {
    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let group = |group_id| DescribedGroup { group_id, error_code, ..DescribedGroup::default() };
        StreamsGroupDescribeResponse {
            groups: self.group_ids.into_iter().map(group).collect(),
            ..StreamsGroupDescribeResponse::default()
        }
    }
}
