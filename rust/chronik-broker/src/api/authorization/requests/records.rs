//! Authorization of requests that write or delete records, or that look up a partition's offsets or
//! producers.

use chronik_security::Operation;
use chronik_wire::batch::BatchHeader;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::{ErrorResponse, TopicNameOrId};
use chronik_wire::messages::*;

use crate::api::authorization::enforcement::{AuthorizableRequest, DeniedItems, take_denied_items};
use crate::api::permissions::{AuthorizationResult, Permissions};

/// The first version of Produce that identifies topics by id.
const PRODUCE_BY_ID_FROM: i16 = 13;

impl AuthorizableRequest for ProduceRequest {
    fn authorize(&self, _version: i16, permissions: &Permissions) -> AuthorizationResult {
        let Some(id) = &self.transactional_id else { return Ok(()) };
        // As in Kafka, the id matters only for transactional batches. Only the first batch of each partition
        // is inspected, because the handler rejects a partition with more than one.
        let partitions = self.topic_data.iter().flat_map(|topic| &topic.partition_data);
        let mut headers =
            partitions.filter_map(|partition| BatchHeader::parse(partition.records.as_ref()?).ok());
        if headers.any(|header| header.attributes.is_transactional()) {
            permissions.authorize_transactional_id(id)
        } else {
            Ok(())
        }
    }

    authorize_each!(topic_data => responses, |version, permissions, topic| {
        let name = TopicNameOrId::new(version >= PRODUCE_BY_ID_FROM, &topic.name, topic.topic_id);
        // The handler looks an unknown id up and authorizes its topic. A retriable error must keep its place in the stream.
        permissions.authorize_topic_name_or_id(&name).or_else(|code| (code == ErrorCode::UNKNOWN_TOPIC_ID).ok_or(code))
    });

    fn expects_response(&self) -> bool {
        self.acks != 0
    }
}

impl AuthorizableRequest for ListOffsetsRequest {
    authorize_each!(topics => topics, |version, permissions, topic| permissions.authorize_topic(&topic.name));
}

impl AuthorizableRequest for OffsetForLeaderEpochRequest {
    authorize_each!(topics => topics, |version, permissions, topic| {
        if permissions.allows_on_cluster(Operation::ClusterAction) {
            return Ok(());
        }
        permissions.authorize_topic(&topic.topic)
    });
}

impl AuthorizableRequest for DeleteRecordsRequest {
    authorize_each!(topics => topics, |version, permissions, topic| permissions.authorize_topic(&topic.name));
}

impl AuthorizableRequest for DescribeProducersRequest {
    authorize_each!(topics => topics, |version, permissions, topic| permissions.authorize_topic(&topic.name));
}
