//! WriteShareGroupState (key 85) persists changes to the state of share partitions. Partition leaders send it
//! to the share coordinator.
//!
//! Version 1 adds `delivery_complete_count` (KIP-1226).

use super::read_share_group_state::StateBatch;
use crate::error_code::ErrorCode;
use crate::messages::share_state_requests::share_state_request;
use crate::types::TopicId;

message! {
    pub struct WriteShareGroupStateRequest [0..=1, flexible 0..] {
        group_id: String [0..],
        topics: Vec<WriteStateData> [0..],
    }

    pub struct WriteStateData {
        topic_id: TopicId [0..],
        partitions: Vec<PartitionData> [0..],
    }

    pub struct PartitionData {
        partition: i32 [0..],
        /// The epoch of the share partition's state. Requests with an older epoch are fenced.
        state_epoch: i32 [0..],
        leader_epoch: i32 [0..],
        /// The share-partition start offset, or -1 if unchanged.
        start_offset: i64 [0..],
        /// The number of acknowledged or archived records from the start offset on, or -1 if unknown.
        delivery_complete_count: i32 [1..] = -1,
        /// The offset ranges whose delivery state is written.
        state_batches: Vec<StateBatch> [0..],
    }

    pub struct WriteShareGroupStateResponse [0..=1, flexible 0..] {
        results: Vec<WriteStateResult> [0..],
    }

    pub struct WriteStateResult {
        topic_id: TopicId [0..],
        partitions: Vec<PartitionResult> [0..],
    }

    pub struct PartitionResult {
        partition: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
    }
}

share_state_request!(WriteShareGroupStateRequest, WriteStateData => WriteShareGroupStateResponse, WriteStateResult);
