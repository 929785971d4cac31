//! Requests about records.

use chronik_security::Operation;
use chronik_wire::batch::BatchHeader;
use chronik_wire::error_response::{ErrorResponse, TopicName};
use chronik_wire::messages::*;

use crate::authorization::permissions::{Allowed, Permissions};
use crate::authorization::screen::{Authorized, DeniedItems, screen};

/// The first version that names topics by id.
const PRODUCE_BY_ID_FROM: i16 = 13;

impl Authorized for ProduceRequest {
    fn check(&self, _version: i16, permissions: &Permissions) -> Allowed {
        let Some(id) = &self.transactional_id else { return Ok(()) };
        // As in Kafka, the id matters only for transactional batches. The handler rejects any batch after the first.
        let partitions = self.topic_data.iter().flat_map(|topic| &topic.partition_data);
        let mut headers =
            partitions.filter_map(|partition| BatchHeader::parse(partition.records.as_ref()?).ok());
        if headers.any(|header| header.attributes.is_transactional()) {
            permissions.transactional_id(id)
        } else {
            Ok(())
        }
    }

    one_by_one!(topic_data => responses, |version, permissions, topic| {
        let name = TopicName::new(version >= PRODUCE_BY_ID_FROM, &topic.name, topic.topic_id);
        permissions.topic_named(&name)
    });

    fn expects_response(&self) -> bool {
        self.acks != 0
    }
}

impl Authorized for ListOffsetsRequest {
    one_by_one!(topics => topics, |version, permissions, topic| permissions.topic(&topic.name));
}

impl Authorized for OffsetForLeaderEpochRequest {
    one_by_one!(topics => topics, |version, permissions, topic| {
        if permissions.include_cluster(Operation::ClusterAction) {
            return Ok(());
        }
        permissions.topic(&topic.topic)
    });
}

impl Authorized for DeleteRecordsRequest {
    one_by_one!(topics => topics, |version, permissions, topic| permissions.topic(&topic.name));
}

impl Authorized for DescribeProducersRequest {
    one_by_one!(topics => topics, |version, permissions, topic| permissions.topic(&topic.name));
}
