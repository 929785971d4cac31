//! Requests about topics.

use chronik_security::{Operation, ResourceType};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::{ErrorResponse, TopicName};
use chronik_wire::messages::*;

use crate::authorization::rights::Rights;
use crate::authorization::screen::{Authorized, DeniedItems, screen};

impl Authorized for CreateTopicsRequest {
    one_by_one!(topics => topics, |version, rights, topic| rights.create_topic(&topic.name));

    fn hide(response: &mut CreateTopicsResponse, rights: &Rights) {
        let hidden = |topic: &&mut create_topics::CreatableTopicResult| {
            topic.error_code == ErrorCode::NONE
                && !rights.include(Operation::DescribeConfigs, ResourceType::Topic, &topic.name)
        };
        for topic in response.topics.iter_mut().filter(hidden) {
            topic.topic_config_error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
            (topic.num_partitions, topic.replication_factor, topic.configs) = (-1, -1, None);
        }
    }
}

impl Authorized for CreatePartitionsRequest {
    one_by_one!(topics => results, |version, rights, topic| rights.topic(&topic.name));
}

impl Authorized for DeleteTopicsRequest {
    fn take_denied(&mut self, version: i16, rights: &Rights) -> Option<DeniedItems<DeleteTopicsResponse>> {
        if rights.include_cluster(Operation::Delete) {
            return None;
        }
        let by_name = |names, code| {
            let request = DeleteTopicsRequest { topic_names: names, ..DeleteTopicsRequest::default() };
            request.error_response(version, code)
        };
        let by_state = |topics, code| {
            DeleteTopicsRequest { topics, ..DeleteTopicsRequest::default() }.error_response(version, code)
        };
        let named = |name: &String| rights.delete_topic(name);
        let stated = |topic: &delete_topics::DeleteTopicState| match &topic.name {
            Some(name) => named(name),
            None => rights.topic_named(&TopicName::Id(topic.topic_id)),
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
    one_by_one!(topics => topics, |version, rights, topic| rights.topic(&topic.name));
}
