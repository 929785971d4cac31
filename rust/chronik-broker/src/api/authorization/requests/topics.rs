//! Authorization of requests that create, extend, delete or describe topics.

use chronik_security::{Operation, ResourceType};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::{ErrorResponse, TopicNameOrId};
use chronik_wire::messages::*;

use crate::api::authorization::enforcement::{AuthorizableRequest, DeniedItems, take_denied_items};
use crate::api::permissions::Permissions;

impl AuthorizableRequest for CreateTopicsRequest {
    authorize_each!(topics => topics, |version, permissions, topic| permissions.authorize_create_topic(&topic.name));

    fn filter_response(response: &mut CreateTopicsResponse, permissions: &Permissions) {
        let must_hide_configs = |topic: &&mut create_topics::CreatableTopicResult| {
            topic.error_code == ErrorCode::NONE
                && !permissions.allows(Operation::DescribeConfigs, ResourceType::Topic, &topic.name)
        };
        for topic in response.topics.iter_mut().filter(must_hide_configs) {
            topic.topic_config_error_code = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
            (topic.num_partitions, topic.replication_factor, topic.configs) = (-1, -1, None);
        }
    }
}

impl AuthorizableRequest for CreatePartitionsRequest {
    authorize_each!(topics => results, |version, permissions, topic| permissions.authorize_topic(&topic.name));
}

impl AuthorizableRequest for DeleteTopicsRequest {
    fn take_denied(
        &mut self,
        version: i16,
        permissions: &Permissions,
    ) -> Option<DeniedItems<DeleteTopicsResponse>> {
        if permissions.allows_on_cluster(Operation::Delete) {
            return None;
        }
        let respond_to_names = |names, code| {
            let request = DeleteTopicsRequest { topic_names: names, ..DeleteTopicsRequest::default() };
            request.error_response(version, code)
        };
        let respond_to_states = |topics, code| {
            DeleteTopicsRequest { topics, ..DeleteTopicsRequest::default() }.error_response(version, code)
        };
        let authorize_name = |name: &String| permissions.authorize_delete_topic(name);
        let authorize_state = |topic: &delete_topics::DeleteTopicState| match &topic.name {
            Some(name) => authorize_name(name),
            None => permissions.authorize_topic_name_or_id(&TopicNameOrId::Id(topic.topic_id)),
        };
        // Each request version uses only one of the two lists.
        let names =
            take_denied_items(&mut self.topic_names, authorize_name, respond_to_names, Self::merge_denied);
        names.or_else(|| {
            take_denied_items(&mut self.topics, authorize_state, respond_to_states, Self::merge_denied)
        })
    }

    fn merge_denied(response: &mut DeleteTopicsResponse, denied: DeleteTopicsResponse) {
        response.responses.extend(denied.responses);
    }
}

impl AuthorizableRequest for DescribeTopicPartitionsRequest {
    authorize_each!(topics => topics, |version, permissions, topic| permissions.authorize_topic(&topic.name));
}
