//! DeleteShareGroupState (key 86) deletes the state of share partitions. Brokers send it to the share
//! coordinator.

use crate::error_code::ErrorCode;
use crate::messages::share_state_requests::share_state_request;
use crate::types::TopicId;

message! {
    pub struct DeleteShareGroupStateRequest [0..=0, flexible 0..] {
        group_id: String [0..],
        topics: Vec<DeleteStateData> [0..],
    }

    pub struct DeleteStateData {
        topic_id: TopicId [0..],
        partitions: Vec<PartitionData> [0..],
    }

    pub struct PartitionData {
        partition: i32 [0..],
    }

    pub struct DeleteShareGroupStateResponse [0..=0, flexible 0..] {
        results: Vec<DeleteStateResult> [0..],
    }

    pub struct DeleteStateResult {
        topic_id: TopicId [0..],
        partitions: Vec<PartitionResult> [0..],
    }

    pub struct PartitionResult {
        partition: i32 [0..],
        error_code: ErrorCode [0..],
        error_message: Option<String> [0..],
    }
}

share_state_request!(DeleteShareGroupStateRequest, DeleteStateData => DeleteShareGroupStateResponse, DeleteStateResult);
