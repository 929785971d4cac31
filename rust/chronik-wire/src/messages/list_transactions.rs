//! ListTransactions (key 66) lists the transactions that this broker coordinates.
//!
//! Version 1 adds the duration filter and version 2 the transactional id pattern.

use crate::error_code::ErrorCode;
use crate::error_response::impl_top_level_error_response;

message! {
    pub struct ListTransactionsRequest [0..=2, flexible 0..] {
        /// The states to list. Empty lists all.
        state_filters: Vec<String> [0..],
        /// The producer ids to list. Empty lists all.
        producer_id_filters: Vec<i64> [0..],
        /// Lists only transactions that have been open for longer than this, in milliseconds. -1 lists all.
        duration_filter: i64 [1..] = -1,
        /// A regular expression that the transactional id must match, or null.
        transactional_id_pattern: Option<String> [2..],
    }

    pub struct ListTransactionsResponse [0..=2, flexible 0..] {
        throttle_time_ms: i32 [0..],
        error_code: ErrorCode [0..],
        /// The entries of `state_filters` that are not valid state names.
        unknown_state_filters: Vec<String> [0..],
        transaction_states: Vec<TransactionState> [0..],
    }

    pub struct TransactionState {
        transactional_id: String [0..],
        producer_id: i64 [0..],
        /// The name of the state, such as `Ongoing` or `CompleteCommit`.
        transaction_state: String [0..],
    }
}

impl_top_level_error_response!(ListTransactionsRequest);
