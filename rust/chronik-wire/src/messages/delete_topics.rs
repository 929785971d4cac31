//! DeleteTopics (key 20), versions 1-6. Versions: 4 flexible · 5 error messages · 6 by name or by id.

use crate::error_code::ErrorCode;
use crate::error_response::{ErrorResponse, RequestedTopics, TopicNameOrId};
use crate::types::TopicId;

const TOPIC_STATES_FROM: i16 = 6;

message! {
    /// Asks to delete topics.
    pub struct DeleteTopicsRequest [1..=6, flexible 4..] {
        /// The topics, by name or by id.
        topics: Vec<DeleteTopicState> [6..],
        /// The topics, by name.
        topic_names: Vec<String> [1..=5],
        /// How long to wait until they are gone, in milliseconds.
        timeout_ms: i32 [1..],
    }

    /// A topic to delete.
    pub struct DeleteTopicState {
        /// The topic's name; null to name it by id.
        name: Option<String> [6..],
        /// The topic's id, or zero.
        topic_id: TopicId [6..],
    }

    /// What became of each topic.
    pub struct DeleteTopicsResponse [1..=6, flexible 4..] {
        /// How long the client should wait before it sends again, in milliseconds.
        throttle_time_ms: i32 [1..],
        /// One result per topic.
        responses: Vec<DeletableTopicResult> [1..],
    }

    /// What became of one topic.
    pub struct DeletableTopicResult {
        /// The topic's name; null when it was named by an id that is unknown.
        name: Option<String> [1.., nullable 6..],
        /// The topic's id.
        topic_id: TopicId [6..],
        /// An error of this topic.
        error_code: ErrorCode [1..],
        /// The error in words.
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
