//! ShareFetch (key 78) acquires records for a member of a share group, and can acknowledge records acquired
//! earlier (KIP-932).
//!
//! Version 2 adds the acquire mode (KIP-1206) and lock renewal (KIP-1222).

use super::common::{LeaderIdAndEpoch, NodeEndpoint};
use crate::codec::Records;
use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;
use crate::types::TopicId;

message! {
    pub struct ShareFetchRequest [1..=2, flexible 0..] {
        group_id: Option<String> [1..],
        member_id: Option<String> [1..],
        /// Increases by one with each request of the share session. 0 opens the session and -1 closes it.
        share_session_epoch: i32 [1..],
        max_wait_ms: i32 [1..],
        min_bytes: i32 [1..],
        /// The size limit of the response. The first batch is returned even if it exceeds the limit.
        max_bytes: i32 [1..] = i32::MAX,
        /// The number of records to acquire. In acquire mode 0, it can be exceeded to complete a batch.
        max_records: i32 [1..],
        /// The preferred number of records per range of acquired records.
        batch_size: i32 [1..],
        /// 0 = acquire whole batches, 1 = never exceed `max_records`.
        share_acquire_mode: i8 [2..],
        /// Whether any acknowledgement in the request renews a lock (KIP-1222).
        is_renew_ack: bool [2..],
        /// The partitions to add to the session, and those that have acknowledgements.
        topics: Vec<FetchTopic> [1..],
        /// The partitions to remove from the session.
        forgotten_topics_data: Vec<ForgottenTopic> [1..],
    }

    pub struct FetchTopic {
        topic_id: TopicId [1..],
        partitions: Vec<FetchPartition> [1..],
    }

    pub struct FetchPartition {
        partition_index: i32 [1..],
        acknowledgement_batches: Vec<AcknowledgementBatch> [1..],
    }

    /// The acknowledgements for a range of offsets.
    pub struct AcknowledgementBatch {
        first_offset: i64 [1..],
        /// Inclusive.
        last_offset: i64 [1..],
        /// One type for the whole range, or one per offset: 0 = gap, 1 = accept, 2 = release, 3 = reject, 4 =
        /// renew.
        acknowledge_types: Vec<i8> [1..],
    }

    pub struct ForgottenTopic {
        topic_id: TopicId [1..],
        partitions: Vec<i32> [1..],
    }

    pub struct ShareFetchResponse [1..=2, flexible 0..] {
        throttle_time_ms: i32 [1..],
        /// A top-level error, such as SHARE_SESSION_NOT_FOUND or INVALID_SHARE_SESSION_EPOCH.
        error_code: ErrorCode [1..],
        error_message: Option<String> [1..],
        /// How long the acquired records stay locked to this member.
        acquisition_lock_timeout_ms: i32 [1..],
        responses: Vec<ShareFetchableTopicResponse> [1..],
        /// The endpoints of the leaders that the `current_leader` fields refer to.
        node_endpoints: Vec<NodeEndpoint> [1..],
    }

    pub struct ShareFetchableTopicResponse {
        topic_id: TopicId [1..],
        partitions: Vec<PartitionData> [1..],
    }

    pub struct PartitionData {
        partition_index: i32 [1..],
        /// The error of the fetch. Acknowledgements have their own error code.
        error_code: ErrorCode [1..],
        error_message: Option<String> [1..],
        acknowledge_error_code: ErrorCode [1..],
        acknowledge_error_message: Option<String> [1..],
        /// The current leader, so that the client can retry there after a leadership error.
        current_leader: LeaderIdAndEpoch [1..],
        records: Records [1..],
        /// The offset ranges within `records` that the member has acquired.
        acquired_records: Vec<AcquiredRecords> [1..],
    }

    pub struct AcquiredRecords {
        first_offset: i64 [1..],
        /// Inclusive.
        last_offset: i64 [1..],
        /// The number of deliveries, including this one.
        delivery_count: i16 [1..],
    }
}

impl_top_level_error_response!(ShareFetchRequest);
