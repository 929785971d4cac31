//! ReadShareGroupState (key 84) returns the state of share partitions. A broker sends it to the share
//! coordinator when it becomes their leader.

use crate::error_code::ErrorCode;
use crate::messages::share_state_requests::share_state_request;
use crate::types::TopicId;

message! {
    pub struct ReadShareGroupStateRequest [0..=0, flexible 0..] {
        group_id: String [0..],
        topics: Vec<ReadStateData> [0..],
    }

    pub struct ReadStateData {
        topic_id: TopicId [0..],
        partitions: Vec<PartitionData> [0..],
    }

    pub struct PartitionData {
        partition: i32 [0..],
        leader_epoch: i32 [0..],
    }

    pub struct ReadShareGroupStateResponse [0..=0, flexible 0..] {
        results: Vec<ReadStateResult> [0..],
    }

    pub struct ReadStateResult {
        topic_id: TopicId [0..],
        partitions: Vec<PartitionResult> [0..],
    }

    pub struct PartitionResult {
        partition: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
        /// The epoch of the share partition's state. Requests with an older epoch are fenced.
        state_epoch: i32 [0..],
        /// The share-partition start offset, or -1 if it is not set.
        start_offset: i64 [0..],
        /// The delivery state of the records from the start offset on. Records that are not listed are
        /// available.
        state_batches: Vec<StateBatch> [0..],
    }

    /// A range of offsets with the same delivery state and delivery count.
    pub struct StateBatch {
        first_offset: i64 [0..],
        /// Inclusive.
        last_offset: i64 [0..],
        /// 0 = available, 2 = acknowledged, 4 = archived.
        delivery_state: i8 [0..],
        delivery_count: i16 [0..],
    }
}

share_state_request!(ReadShareGroupStateRequest, ReadStateData => ReadShareGroupStateResponse, ReadStateResult);
