//! AddOffsetsToTxn (key 25) adds a consumer group to a transaction before the producer commits offsets for
//! it.
//!
//! Version 4 adds the TRANSACTION_ABORTABLE error.

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct AddOffsetsToTxnRequest [0..=4, flexible 3..] {
        transactional_id: String [0..],
        producer_id: i64 [0..],
        producer_epoch: i16 [0..],
        group_id: String [0..],
    }

    pub struct AddOffsetsToTxnResponse [0..=4, flexible 3..] {
        throttle_time_ms: i32 [0..],
        error_code: ErrorCode [0..],
    }
}

impl_top_level_error_response!(AddOffsetsToTxnRequest);
