//! AddPartitionsToTxn (key 24) adds partitions to a transaction before the producer writes to them.
//!
//! Version 4 batches several transactions and is meant for brokers. Version 5 adds the TRANSACTION_ABORTABLE
//! error.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};

const TRANSACTIONS_FROM: i16 = 4;

message! {
    pub struct AddPartitionsToTxnRequest [0..=5, flexible 3..] {
        transactions: Vec<AddPartitionsToTxnTransaction> [4..],
        v3_and_below_transactional_id: String [0..=3],
        v3_and_below_producer_id: i64 [0..=3],
        v3_and_below_producer_epoch: i16 [0..=3],
        v3_and_below_topics: Vec<AddPartitionsToTxnTopic> [0..=3],
    }

    pub struct AddPartitionsToTxnTransaction {
        transactional_id: String [4..],
        producer_id: i64 [4..],
        producer_epoch: i16 [4..],
        /// If true, the coordinator only verifies that the partitions are already in the transaction.
        verify_only: bool [4..],
        topics: Vec<AddPartitionsToTxnTopic> [4..],
    }

    pub struct AddPartitionsToTxnTopic {
        name: String [0..],
        partitions: Vec<i32> [0..],
    }

    pub struct AddPartitionsToTxnResponse [0..=5, flexible 3..] {
        throttle_time_ms: i32 [0..],
        error_code: ErrorCode [4..],
        results_by_transaction: Vec<AddPartitionsToTxnResult> [4..],
        results_by_topic_v3_and_below: Vec<AddPartitionsToTxnTopicResult> [0..=3],
    }

    pub struct AddPartitionsToTxnResult {
        transactional_id: String [4..],
        topic_results: Vec<AddPartitionsToTxnTopicResult> [4..],
    }

    pub struct AddPartitionsToTxnTopicResult {
        name: String [0..],
        results_by_partition: Vec<AddPartitionsToTxnPartitionResult> [0..],
    }

    pub struct AddPartitionsToTxnPartitionResult {
        partition_index: i32 [0..],
        partition_error_code: ErrorCode [0..],
    }
}

impl ErrorResponse for AddPartitionsToTxnRequest {
    fn requested_topics(&self, version: i16) -> RequestedTopics {
        let topics: Vec<_> = if version >= TRANSACTIONS_FROM {
            self.transactions.iter().flat_map(|transaction| &transaction.topics).collect()
        } else {
            self.v3_and_below_topics.iter().collect()
        };
        RequestedTopics::from_names(topics.into_iter().map(|topic| &topic.name))
    }

    fn error_response(self, version: i16, code: ErrorCode) -> Self::Response {
        let partition = |partition_index: i32| AddPartitionsToTxnPartitionResult {
            partition_index,
            partition_error_code: code,
        };
        let topic = |requested: AddPartitionsToTxnTopic| AddPartitionsToTxnTopicResult {
            name: requested.name,
            results_by_partition: requested.partitions.into_iter().map(partition).collect(),
        };
        AddPartitionsToTxnResponse {
            error_code: if version >= TRANSACTIONS_FROM { code } else { ErrorCode::NONE },
            results_by_topic_v3_and_below: self.v3_and_below_topics.into_iter().map(topic).collect(),
            ..AddPartitionsToTxnResponse::default()
        }
    }
}
