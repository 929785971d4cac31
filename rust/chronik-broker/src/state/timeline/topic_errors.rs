//! Attributes the errors in a response to their topics, so that the timeline can show which topic of a request failed.
//!
//! Produce, Fetch, ShareFetch and ListOffsets are not listed here: `messages` records all their partitions.

use std::any::Any;

use chronik_metadata::MetaImage;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::*;

use super::event::{RequestDetails, WHOLE_TOPIC};
use super::topic_names::name_or_lookup_by_id;

/// Kafka's resource type of a topic in the configuration APIs.
const TOPIC_RESOURCE: i8 = 2;

pub(super) fn record_response_errors(details: &mut RequestDetails, image: &MetaImage, message: &dyn Any) {
    record_client_response_errors(details, image, message);
    record_admin_response_errors(details, image, message);
}

fn record_client_response_errors(details: &mut RequestDetails, image: &MetaImage, message: &dyn Any) {
    if let Some(response) = message.downcast_ref::<MetadataResponse>() {
        for topic in &response.topics {
            let name = name_or_lookup_by_id(image, topic.name.as_deref().unwrap_or_default(), topic.topic_id);
            details.record_error(name, WHOLE_TOPIC, topic.error_code);
            for result in &topic.partitions {
                details.record_error(name, result.partition_index, result.error_code);
            }
        }
    } else if let Some(response) = message.downcast_ref::<OffsetCommitResponse>() {
        for topic in &response.topics {
            let name = name_or_lookup_by_id(image, &topic.name, topic.topic_id);
            for result in &topic.partitions {
                details.record_error(name, result.partition_index, result.error_code);
            }
        }
    } else if let Some(response) = message.downcast_ref::<TxnOffsetCommitResponse>() {
        for topic in &response.topics {
            let name = name_or_lookup_by_id(image, &topic.name, topic.topic_id);
            for result in &topic.partitions {
                details.record_error(name, result.partition_index, result.error_code);
            }
        }
    } else if let Some(response) = message.downcast_ref::<AddPartitionsToTxnResponse>() {
        for topic in &response.results_by_topic_v3_and_below {
            for result in &topic.results_by_partition {
                details.record_error(&topic.name, result.partition_index, result.partition_error_code);
            }
        }
    } else if let Some(response) = message.downcast_ref::<OffsetForLeaderEpochResponse>() {
        for topic in &response.topics {
            for result in &topic.partitions {
                details.record_error(&topic.topic, result.partition, result.error_code);
            }
        }
    }
}

fn record_admin_response_errors(details: &mut RequestDetails, image: &MetaImage, message: &dyn Any) {
    if let Some(response) = message.downcast_ref::<CreateTopicsResponse>() {
        for result in &response.topics {
            details.record_error(&result.name, WHOLE_TOPIC, result.error_code);
        }
    } else if let Some(response) = message.downcast_ref::<CreatePartitionsResponse>() {
        for result in &response.results {
            details.record_error(&result.name, WHOLE_TOPIC, result.error_code);
        }
    } else if let Some(response) = message.downcast_ref::<DeleteTopicsResponse>() {
        for result in &response.responses {
            let name =
                name_or_lookup_by_id(image, result.name.as_deref().unwrap_or_default(), result.topic_id);
            details.record_error(name, WHOLE_TOPIC, result.error_code);
        }
    } else if let Some(response) = message.downcast_ref::<DescribeTopicPartitionsResponse>() {
        for result in &response.topics {
            let name =
                name_or_lookup_by_id(image, result.name.as_deref().unwrap_or_default(), result.topic_id);
            details.record_error(name, WHOLE_TOPIC, result.error_code);
        }
    } else if let Some(response) = message.downcast_ref::<DeleteRecordsResponse>() {
        for topic in &response.topics {
            for result in &topic.partitions {
                details.record_error(&topic.name, result.partition_index, result.error_code);
            }
        }
    } else if let Some(response) = message.downcast_ref::<DescribeConfigsResponse>() {
        for result in response.results.iter().filter(|result| result.resource_type == TOPIC_RESOURCE) {
            details.record_error(&result.resource_name, WHOLE_TOPIC, result.error_code);
        }
    } else if let Some(response) = message.downcast_ref::<IncrementalAlterConfigsResponse>() {
        for result in response.responses.iter().filter(|result| result.resource_type == TOPIC_RESOURCE) {
            details.record_error(&result.resource_name, WHOLE_TOPIC, result.error_code);
        }
    }
}

impl RequestDetails {
    /// Records the error of a partition, or of a topic if `index` is [`WHOLE_TOPIC`]. Does nothing on success.
    fn record_error(&mut self, topic: &str, index: i32, error: ErrorCode) {
        if !error.is_error() {
            return;
        }
        // The request may have been recorded by topic only. The first failed partition takes over that entry.
        let mut entries = self.partitions.iter_mut().filter(|entry| entry.topic.as_str() == topic);
        if let Some(entry) = entries.find(|entry| entry.index == WHOLE_TOPIC && !entry.error.is_error()) {
            entry.index = index;
        }
        self.make_space_for_failed_partition(topic, index);
        if let Some(entry) = self.partition_entry(topic, index) {
            entry.error = error;
        }
    }
}
