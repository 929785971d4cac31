//! DeleteTopics (key 20) deletes topics.
//!
//! Version 5 adds error messages. Version 6 identifies topics by name or by id.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics, TopicNameOrId};
use crate::types::TopicId;

const TOPIC_STATES_FROM: i16 = 6;

message! {
    pub struct DeleteTopicsRequest [1..=6, flexible 4..] {
        topics: Vec<DeleteTopicState> [6..],
        topic_names: Vec<String> [1..=5],
        timeout_ms: i32 [1..],
    }

    pub struct DeleteTopicState {
        /// Null if the topic is identified by id.
        name: Option<String> [6..],
        /// Zero if the topic is identified by name.
        topic_id: TopicId [6..],
    }

    pub struct DeleteTopicsResponse [1..=6, flexible 4..] {
        throttle_time_ms: i32 [1..],
        responses: Vec<DeletableTopicResult> [1..],
    }

    pub struct DeletableTopicResult {
        /// Null if the request identified the topic by an unknown id.
        name: Option<String> [1.., nullable 6..],
        topic_id: TopicId [6..],
        error_code: ErrorCode [1..],
        error_message: Option<String> [5..],
    }
}

impl ErrorResponse for DeleteTopicsRequest {
    fn requested_topics(&self, version: i16) -> RequestedTopics {
        if version < TOPIC_STATES_FROM {
            return RequestedTopics::from_names(self.topic_names.iter());
        }
        let name = |topic: &DeleteTopicState| {
            TopicNameOrId::new(
                topic.name.is_none(),
                topic.name.as_deref().unwrap_or_default(),
                topic.topic_id,
            )
        };
        RequestedTopics::Topics(self.topics.iter().map(name).collect())
    }

    fn error_response(self, _version: i16, error_code: ErrorCode) -> Self::Response {
        let result = |name: Option<String>, topic_id: TopicId| DeletableTopicResult {
            name,
            topic_id,
            error_code,
            ..DeletableTopicResult::default()
        };
        let named = self.topic_names.into_iter().map(|name| result(Some(name), TopicId::ZERO));
        let states = self.topics.into_iter().map(|topic| result(topic.name, topic.topic_id));
        DeleteTopicsResponse { responses: named.chain(states).collect(), ..DeleteTopicsResponse::default() }
    }
}
