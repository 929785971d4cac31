//! Names of topics, and the topics that requests name.

use std::sync::Arc;

use chronik_metadata::{MetaImage, Topic};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;

/// Whether a topic belongs to the system itself.
pub(crate) fn is_internal(name: &str) -> bool {
    chronik_metadata::INTERNAL_TOPICS.contains(&name)
}

/// The code for asking about a topic that is not there: INVALID_TOPIC_EXCEPTION for a name that no topic can have, else
/// UNKNOWN_TOPIC_OR_PARTITION.
pub(crate) fn missing_topic_error(name: &str) -> ErrorCode {
    chronik_metadata::check_legal_topic_name(name)
        .map_or_else(|error| error.code, |()| ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
}

/// The topic that a request names.
pub(crate) fn find_topic<'a>(image: &'a MetaImage, topic: &TopicNameOrId) -> Option<&'a Arc<Topic>> {
    match topic {
        TopicNameOrId::Name(name) => image.topic(name),
        TopicNameOrId::Id(id) => image.topic_by_id(*id),
    }
}
