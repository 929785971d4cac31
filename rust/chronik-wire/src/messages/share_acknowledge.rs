//! ShareAcknowledge (key 79) acknowledges records that a member of a share group has acquired.
//!
//! Version 2 adds lock renewal (KIP-1222).

use super::common::{LeaderIdAndEpoch, NodeEndpoint};
use super::share_fetch::AcknowledgementBatch;
use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;
use crate::types::TopicId;

message! {
    pub struct ShareAcknowledgeRequest [1..=2, flexible 0..] {
        group_id: Option<String> [1..],
        member_id: Option<String> [1..],
        /// Increases by one with each request of the share session. -1 closes the session.
        share_session_epoch: i32 [1..],
        /// Whether any acknowledgement in the request renews a lock (KIP-1222).
        is_renew_ack: bool [2..],
        topics: Vec<AcknowledgeTopic> [1..],
    }

    pub struct AcknowledgeTopic {
        topic_id: TopicId [1..],
        partitions: Vec<AcknowledgePartition> [1..],
    }

    pub struct AcknowledgePartition {
        partition_index: i32 [1..],
        acknowledgement_batches: Vec<AcknowledgementBatch> [1..],
    }

    pub struct ShareAcknowledgeResponse [1..=2, flexible 0..] {
        throttle_time_ms: i32 [1..],
        /// A top-level error, such as SHARE_SESSION_NOT_FOUND or INVALID_SHARE_SESSION_EPOCH.
        error_code: ErrorCode [1..],
        error_message: Option<String> [1..],
        /// The duration of renewed acquisition locks.
        acquisition_lock_timeout_ms: i32 [2..],
        responses: Vec<ShareAcknowledgeTopicResponse> [1..],
        /// The endpoints of the leaders that the `current_leader` fields refer to.
        node_endpoints: Vec<NodeEndpoint> [1..],
    }

    pub struct ShareAcknowledgeTopicResponse {
        topic_id: TopicId [1..],
        partitions: Vec<PartitionData> [1..],
    }

    pub struct PartitionData {
        partition_index: i32 [1..],
        error_code: ErrorCode [1..],
        error_message: Option<String> [1..],
        /// The current leader, so that the client can retry there after a leadership error.
        current_leader: LeaderIdAndEpoch [1..],
    }
}

impl_top_level_error_response!(ShareAcknowledgeRequest);
