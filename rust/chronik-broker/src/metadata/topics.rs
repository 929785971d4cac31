//! Helpers for the topic names and ids in requests.

use std::sync::Arc;

use chronik_metadata::{MetaImage, Topic};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;

/// Whether `name` is an internal topic, such as `__consumer_offsets`.
pub(crate) fn is_internal(name: &str) -> bool {
    chronik_metadata::INTERNAL_TOPICS.contains(&name)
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
