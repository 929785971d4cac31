//! A common interface for the five APIs of the share coordinator. Each request lists partitions grouped by
//! topic, and each response has one result per partition.

use crate::codec::HasResponse;
use crate::types::TopicId;

/// A request to the share coordinator about the state of share partitions.
pub trait ShareStateRequest: HasResponse {
    /// The request data for one partition.
    type PartitionRequest;
    /// The result for one partition.
    type Result;

    /// Creates a request for a single partition.
    fn for_partition(group_id: String, topic_id: TopicId, partition: Self::PartitionRequest) -> Self;

    /// Splits the request into the group id and its partitions, in request order.
    fn into_partitions(self) -> (String, Vec<(TopicId, Self::PartitionRequest)>);

    /// Builds the response from per-partition results, preserving their order.
    fn build_response(results: Vec<(TopicId, Self::Result)>) -> Self::Response;

    /// Extracts the per-partition results from a response, in order.
    fn partition_results(response: Self::Response) -> Vec<Self::Result>;
}

/// Implements [`ShareStateRequest`] and `ErrorResponse` for a message. The calling module must declare
/// `PartitionData` and `PartitionResult`.
macro_rules! share_state_request {
    ($request:ident, $topic:ident => $response:ident, $result:ident) => {
        impl $crate::messages::share_state_requests::ShareStateRequest for $request {
            type PartitionRequest = PartitionData;
            type Result = PartitionResult;

            fn for_partition(
                group_id: String,
                topic_id: $crate::types::TopicId,
                partition: PartitionData,
            ) -> Self {
                $request { group_id, topics: vec![$topic { topic_id, partitions: vec![partition] }] }
            }

            fn into_partitions(self) -> (String, Vec<($crate::types::TopicId, PartitionData)>) {
                let topics = self.topics.into_iter();
                let partitions = topics
                    .flat_map(|topic| topic.partitions.into_iter().map(move |data| (topic.topic_id, data)));
                (self.group_id, partitions.collect())
            }

            fn build_response(results: Vec<($crate::types::TopicId, PartitionResult)>) -> $response {
                let mut topics: Vec<$result> = Vec::new();
                for (topic_id, result) in results {
                    match topics.last_mut().filter(|last| last.topic_id == topic_id) {
                        Some(topic) => topic.partitions.push(result),
                        None => topics.push($result { topic_id, partitions: vec![result] }),
                    }
                }
                $response { results: topics }
            }

            fn partition_results(response: $response) -> Vec<PartitionResult> {
                response.results.into_iter().flat_map(|topic| topic.partitions).collect()
            }
        }

        impl $crate::error_response::ErrorResponse for $request {
            fn error_response(
                self,
                _version: i16,
                error_code: $crate::error_code::ErrorCode,
            ) -> Self::Response {
                use $crate::messages::share_state_requests::ShareStateRequest;
                let error_result = |(topic_id, requested): ($crate::types::TopicId, PartitionData)| {
                    let mut result = PartitionResult::default();
                    (result.partition, result.error_code) = (requested.partition, error_code);
                    (topic_id, result)
                };
                Self::build_response(self.into_partitions().1.into_iter().map(error_result).collect())
            }
        }
    };
}

pub(crate) use share_state_request;
