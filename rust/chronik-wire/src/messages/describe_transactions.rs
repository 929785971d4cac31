//! DescribeTransactions (key 65) returns the state of transactions.

use crate::error_code::ErrorCode;
use crate::error_response::ErrorResponse;

message! {
    pub struct DescribeTransactionsRequest [0..=0, flexible 0..] {
        transactional_ids: Vec<String> [0..],
    }

    pub struct DescribeTransactionsResponse [0..=0, flexible 0..] {
        throttle_time_ms: i32 [0..],
        transaction_states: Vec<TransactionState> [0..],
    }

    pub struct TransactionState {
        error_code: ErrorCode [0..],
        transactional_id: String [0..],
        /// The name of the state, such as `Ongoing` or `CompleteCommit`.
        transaction_state: String [0..],
        transaction_timeout_ms: i32 [0..],
        /// When the open or most recent transaction began, in milliseconds since the Unix epoch. -1 if none
        /// has begun since the producer was initialized.
        transaction_start_time_ms: i64 [0..],
        producer_id: i64 [0..],
        producer_epoch: i16 [0..],
        /// The partitions in the current transaction.
        topics: Vec<TopicData> [0..],
    }

    pub struct TopicData {
        topic: String [0..],
        partitions: Vec<i32> [0..],
    }
}

impl ErrorResponse for DescribeTransactionsRequest {
    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let state = |transactional_id| TransactionState {
            transactional_id,
            error_code,
            ..TransactionState::default()
        };
        DescribeTransactionsResponse {
            transaction_states: self.transactional_ids.into_iter().map(state).collect(),
            ..DescribeTransactionsResponse::default()
        }
    }
}
