//! Helpers for the topic names and ids in requests.

use std::sync::Arc;

use chronik_metadata::{MetaImage, Topic};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;

/// Whether `name` is an internal topic, such as `__consumer_offsets`, or is reserved for one that does not exist yet.
pub(crate) fn is_internal(image: &MetaImage, name: &str) -> bool {
    match image.topic(name) {
        Some(topic) => topic.is_internal(),
        None => chronik_metadata::INTERNAL_TOPICS.contains(&name) || name == chronik_metadata::SCHEMAS_TOPIC,
    }
}

/// Returns the error code for a topic that does not exist: INVALID_TOPIC_EXCEPTION if the name is illegal,
/// and UNKNOWN_TOPIC_OR_PARTITION otherwise.
pub(crate) fn missing_topic_error(name: &str) -> ErrorCode {
    chronik_metadata::check_legal_topic_name(name)
        .map_or_else(|error| error.code, |()| ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
}

/// Looks up a topic by name or id.
pub(crate) fn find_topic<'a>(image: &'a MetaImage, topic: &TopicNameOrId) -> Option<&'a Arc<Topic>> {
    match topic {
        TopicNameOrId::Name(name) => image.topic(name),
        TopicNameOrId::Id(id) => image.topic_by_id(*id),
    }
}
