//! Converts between the inter-broker requests for share-partition state and the share coordinator's calls and
//! replies.

use chronik_coordinator::share::{
    ShareCall, SharePartitionState, ShareReply, ShareResponse, ShareSummary, from_wire_batches,
    to_wire_batches,
};
use chronik_wire::api::Request;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::delete_share_group_state as delete;
use chronik_wire::messages::initialize_share_group_state as initialize;
use chronik_wire::messages::read_share_group_state as read;
use chronik_wire::messages::read_share_group_state_summary as summary;
use chronik_wire::messages::share_state_requests::ShareStateRequest;
use chronik_wire::messages::write_share_group_state as write;
use chronik_wire::messages::{
    DeleteShareGroupStateRequest, InitializeShareGroupStateRequest, ReadShareGroupStateRequest,
    ReadShareGroupStateSummaryRequest, WriteShareGroupStateRequest,
};
use chronik_wire::types::{LeaderEpoch, Offset};

/// A start offset that the share coordinator rejects with INVALID_REQUEST.
const INVALID_START_OFFSET: Offset = Offset(i64::MIN);

/// An inter-broker request for share-partition state that maps to calls of the share coordinator.
pub(crate) trait StateRequest: Request + ShareStateRequest {
    /// Converts one partition of the request to its partition index and the coordinator call.
    fn to_call(partition_data: Self::PartitionRequest) -> (i32, ShareCall);

    /// Converts the coordinator's reply to the partition's result in the response.
    fn to_result(partition: i32, reply: ShareReply) -> Self::Result;

    /// Converts a partition's result in a response back to the coordinator's reply.
    fn to_reply(result: Self::Result) -> ShareReply;
}

/// Implements `to_result` and `to_reply` for requests whose partition results carry only an error code.
macro_rules! error_only_result {
    ($module:ident) => {
        fn to_result(partition: i32, reply: ShareReply) -> $module::PartitionResult {
            let error_code = reply.err().unwrap_or(ErrorCode::NONE);
            $module::PartitionResult { partition, error_code, error_message: None }
        }

        fn to_reply(result: $module::PartitionResult) -> ShareReply {
            if result.error_code == ErrorCode::NONE {
                Ok(ShareResponse::Done)
            } else {
                Err(result.error_code)
            }
        }
    };
}

impl StateRequest for InitializeShareGroupStateRequest {
    fn to_call(partition_data: initialize::PartitionData) -> (i32, ShareCall) {
        let (state_epoch, start) = (partition_data.state_epoch, Offset(partition_data.start_offset));
        (partition_data.partition, ShareCall::Initialize { state_epoch, start })
    }

    error_only_result!(initialize);
}

impl StateRequest for WriteShareGroupStateRequest {
    /// Converts invalid state batches to a call with an invalid start offset, so that the coordinator rejects
    /// it.
    fn to_call(partition_data: write::PartitionData) -> (i32, ShareCall) {
        let start = from_wire_batches(&partition_data.state_batches)
            .map(|batches| (Offset(partition_data.start_offset), batches));
        let (start, batches) = start.unwrap_or((INVALID_START_OFFSET, Vec::new()));
        let (state_epoch, leader_epoch) =
            (partition_data.state_epoch, LeaderEpoch(partition_data.leader_epoch));
        (partition_data.partition, ShareCall::Write { state_epoch, leader_epoch, start, batches })
    }

    error_only_result!(write);
}

impl StateRequest for DeleteShareGroupStateRequest {
    fn to_call(partition_data: delete::PartitionData) -> (i32, ShareCall) {
        (partition_data.partition, ShareCall::Delete)
    }

    error_only_result!(delete);
}

impl StateRequest for ReadShareGroupStateRequest {
    fn to_call(partition_data: read::PartitionData) -> (i32, ShareCall) {
        (partition_data.partition, ShareCall::Read { leader_epoch: LeaderEpoch(partition_data.leader_epoch) })
    }

    fn to_result(partition: i32, reply: ShareReply) -> read::PartitionResult {
        let empty_result = read::PartitionResult { partition, ..read::PartitionResult::default() };
        match reply {
            Ok(ShareResponse::State(persisted)) => read::PartitionResult {
                state_epoch: persisted.state_epoch,
                start_offset: persisted.start.0,
                state_batches: to_wire_batches(&persisted.batches),
                ..empty_result
            },
            Ok(_) => read::PartitionResult { error_code: ErrorCode::UNKNOWN_SERVER_ERROR, ..empty_result },
            Err(error_code) => read::PartitionResult { error_code, ..empty_result },
        }
    }

    fn to_reply(result: read::PartitionResult) -> ShareReply {
        if result.error_code != ErrorCode::NONE {
            return Err(result.error_code);
        }
        let batches =
            from_wire_batches(&result.state_batches).map_err(|_| ErrorCode::UNKNOWN_SERVER_ERROR)?;
        let (state_epoch, start) = (result.state_epoch, Offset(result.start_offset));
        Ok(ShareResponse::State(SharePartitionState { state_epoch, start, batches }))
    }
}

impl StateRequest for ReadShareGroupStateSummaryRequest {
    fn to_call(partition_data: summary::PartitionData) -> (i32, ShareCall) {
        (partition_data.partition, ShareCall::Summarize)
    }

    fn to_result(partition: i32, reply: ShareReply) -> summary::PartitionResult {
        let empty_result = summary::PartitionResult { partition, ..summary::PartitionResult::default() };
        match reply {
            Ok(ShareResponse::Summary(share_summary)) => summary::PartitionResult {
                state_epoch: share_summary.state_epoch,
                leader_epoch: share_summary.leader_epoch.0,
                start_offset: share_summary.start.0,
                delivery_complete_count: share_summary.complete_count,
                ..empty_result
            },
            Ok(_) => summary::PartitionResult { error_code: ErrorCode::UNKNOWN_SERVER_ERROR, ..empty_result },
            Err(error_code) => summary::PartitionResult { error_code, ..empty_result },
        }
    }

    fn to_reply(result: summary::PartitionResult) -> ShareReply {
        if result.error_code != ErrorCode::NONE {
            return Err(result.error_code);
        }
        Ok(ShareResponse::Summary(ShareSummary {
            state_epoch: result.state_epoch,
            leader_epoch: LeaderEpoch(result.leader_epoch),
            start: Offset(result.start_offset),
            complete_count: result.delivery_complete_count,
        }))
    }
}
