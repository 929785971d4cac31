//! InitProducerId (key 22) allocates a producer id and epoch for an idempotent or transactional producer.
//!
//! Version 3 can bump the epoch of an existing producer (KIP-360). Version 5 adds the TRANSACTION_ABORTABLE
//! error (KIP-890).

use crate::error_code::ErrorCode;
use crate::error_response::ErrorResponse;

message! {
    pub struct InitProducerIdRequest [0..=5, flexible 2..] {
        /// Null for a producer that is idempotent but not transactional.
        transactional_id: Option<String> [0..],
        /// The time after which the coordinator aborts an open transaction.
        transaction_timeout_ms: i32 [0..],
        /// The producer's current id if it requests an epoch bump, otherwise -1.
        producer_id: i64 [3..] = -1,
        /// The producer's current epoch if it requests an epoch bump, otherwise -1.
        producer_epoch: i16 [3..] = -1,
    }

    pub struct InitProducerIdResponse [0..=5, flexible 2..] {
        throttle_time_ms: i32 [0..],
        error_code: ErrorCode [0..],
        /// -1 on error.
        producer_id: i64 [0..] = -1,
        producer_epoch: i16 [0..],
    }
}

impl ErrorResponse for InitProducerIdRequest {
    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        InitProducerIdResponse { error_code, producer_epoch: -1, ..Default::default() }
    }
}
