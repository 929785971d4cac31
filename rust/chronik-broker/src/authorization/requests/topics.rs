//! Requests about topics.

use chronik_security::{Operation, ResourceType};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::{ErrorResponse, TopicName};
use chronik_wire::messages::*;

use crate::authorization::permissions::Permissions;
use crate::authorization::screen::{Authorized, DeniedItems, screen};

impl Authorized for CreateTopicsRequest {
    one_by_one!(topics => topics, |version, permissions, topic| permissions.create_topic(&topic.name));

    fn hide(response: &mut CreateTopicsResponse, permissions: &Permissions) {
        let hidden = |topic: &&mut create_topics::CreatableTopicResult| {
            topic.error_code == ErrorCode::NONE
                && !permissions.include(Operation::DescribeConfigs, ResourceType::Topic, &topic.name)
        };
        for topic in response.topics.iter_mut().filter(hidden) {
            topic.topic_config_error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
            (topic.num_partitions, topic.replication_factor, topic.configs) = (-1, -1, None);
        }
    }
}

impl Authorized for CreatePartitionsRequest {
    one_by_one!(topics => results, |version, permissions, topic| permissions.topic(&topic.name));
}

impl Authorized for DeleteTopicsRequest {
    fn take_denied(
        &mut self,
        version: i16,
        permissions: &Permissions,
    ) -> Option<DeniedItems<DeleteTopicsResponse>> {
        if permissions.include_cluster(Operation::Delete) {
            return None;
        }
        let by_name = |names, code| {
            let request = DeleteTopicsRequest { topic_names: names, ..DeleteTopicsRequest::default() };
            request.error_response(version, code)
        };
        let by_state = |topics, code| {
            DeleteTopicsRequest { topics, ..DeleteTopicsRequest::default() }.error_response(version, code)
        };
        let named = |name: &String| permissions.delete_topic(name);
        let stated = |topic: &delete_topics::DeleteTopicState| match &topic.name {
            Some(name) => named(name),
            None => permissions.topic_named(&TopicName::Id(topic.topic_id)),
        };
        // A version has one of the two lists.
        let names = screen(&mut self.topic_names, named, by_name, Self::add);
        names.or_else(|| screen(&mut self.topics, stated, by_state, Self::add))
    }

    fn add(response: &mut DeleteTopicsResponse, denied: DeleteTopicsResponse) {
        response.responses.extend(denied.responses);
    }
}

impl Authorized for DescribeTopicPartitionsRequest {
    one_by_one!(topics => topics, |version, permissions, topic| permissions.topic(&topic.name));
}
