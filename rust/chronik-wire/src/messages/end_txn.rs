//! EndTxn (key 26) commits or aborts a transaction.
//!
//! Version 4 adds the TRANSACTION_ABORTABLE error. Version 5 returns the producer id and epoch for the next
//! transaction (KIP-890).

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct EndTxnRequest [0..=5, flexible 3..] {
        transactional_id: String [0..],
        producer_id: i64 [0..],
        producer_epoch: i16 [0..],
        /// True to commit, false to abort.
        committed: bool [0..],
    }

    pub struct EndTxnResponse [0..=5, flexible 3..] {
        throttle_time_ms: i32 [0..],
        error_code: ErrorCode [0..],
        /// The producer id for the next transaction, or -1.
        producer_id: i64 [5..] = -1,
        /// The producer epoch for the next transaction, or -1.
        producer_epoch: i16 [5..] = -1,
    }
}

impl_top_level_error_response!(EndTxnRequest);
