//! Resolves topics to their names. Newer versions of many messages identify a topic by its ID only.

use chronik_metadata::MetaImage;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::types::TopicId;

pub(super) fn name_of<'a>(image: &'a MetaImage, topic: &'a TopicNameOrId) -> &'a str {
    match topic {
        TopicNameOrId::Name(name) => name,
        TopicNameOrId::Id(id) => name_or_lookup_by_id(image, "", *id),
    }
}

/// Returns `name`, or if that is empty, the name of the topic with this id.
pub(super) fn name_or_lookup_by_id<'a>(image: &'a MetaImage, name: &'a str, id: TopicId) -> &'a str {
    if name.is_empty() { image.topic_by_id(id).map_or("(unknown id)", |topic| &topic.name) } else { name }
}
