//! WriteTxnMarkers (key 27) writes commit and abort markers to partitions. The transaction coordinator sends
//! it to the partition leaders.
//!
//! Version 2 adds the transaction version.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics};

message! {
    pub struct WriteTxnMarkersRequest [1..=2, flexible 1..] {
        markers: Vec<WritableTxnMarker> [1..],
    }

    pub struct WritableTxnMarker {
        producer_id: i64 [1..],
        producer_epoch: i16 [1..],
        /// True for a commit, false for an abort.
        transaction_result: bool [1..],
        topics: Vec<WritableTxnMarkerTopic> [1..],
        /// The leader epoch of the coordinator's `__transaction_state` partition.
        coordinator_epoch: i32 [1..],
        /// With 0 and 1, the marker has the transaction's producer epoch. With 2, the epoch was bumped
        /// (KIP-890).
        transaction_version: i8 [2..],
    }

    pub struct WritableTxnMarkerTopic {
        name: String [1..],
        partition_indexes: Vec<i32> [1..],
    }

    pub struct WriteTxnMarkersResponse [1..=2, flexible 1..] {
        markers: Vec<WritableTxnMarkerResult> [1..],
    }

    pub struct WritableTxnMarkerResult {
        producer_id: i64 [1..],
        topics: Vec<WritableTxnMarkerTopicResult> [1..],
    }

    pub struct WritableTxnMarkerTopicResult {
        name: String [1..],
        partitions: Vec<WritableTxnMarkerPartitionResult> [1..],
    }

    pub struct WritableTxnMarkerPartitionResult {
        partition_index: i32 [1..],
        error_code: ErrorCode [1..],
    }
}

impl ErrorResponse for WriteTxnMarkersRequest {
    fn requested_topics(&self, _version: i16) -> RequestedTopics {
        RequestedTopics::from_names(
            self.markers.iter().flat_map(|marker| &marker.topics).map(|topic| &topic.name),
        )
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let partition =
            |partition_index: i32| WritableTxnMarkerPartitionResult { partition_index, error_code };
        let topic = |requested: WritableTxnMarkerTopic| WritableTxnMarkerTopicResult {
            name: requested.name,
            partitions: requested.partition_indexes.into_iter().map(partition).collect(),
        };
        let marker = |requested: WritableTxnMarker| WritableTxnMarkerResult {
            producer_id: requested.producer_id,
            topics: requested.topics.into_iter().map(topic).collect(),
        };
        WriteTxnMarkersResponse { markers: self.markers.into_iter().map(marker).collect() }
    }
}
