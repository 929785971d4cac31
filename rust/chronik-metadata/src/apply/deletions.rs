//! Applies the commands that delete topics. The `deletion` module explains why that takes two of them.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::TopicId;

use super::topics::{SCHEMAS_TOPIC, check_not_pending, unknown_topic_error};
use crate::command::{DeleteTopics, TopicRef};
use crate::controller_state::ControllerState;
use crate::deletion::PendingDeletion;
use crate::image::{MetaImage, Topic};
use crate::item_error::ItemError;
use crate::limits;
use crate::reply::{DeletedTopic, ReplyBody};

type Outcomes = Vec<(TopicRef, Result<DeletedTopic, ItemError>)>;

/// Deletes each topic independently and returns one result per topic.
pub(super) fn delete(state: &mut ControllerState, delete: &DeleteTopics) -> Outcomes {
    let remove = |topic: &TopicRef| remove_topic(&mut state.image, topic).map(|topic| describe(&topic));
    delete.topics.iter().cloned().zip(delete.topics.iter().map(remove)).collect()
}

/// Like [`delete`], but each deletion stays pending.
pub(super) fn start(state: &mut ControllerState, delete: &DeleteTopics) -> Result<Outcomes, ItemError> {
    let image = &mut state.image;
    if image.deletions.values().map(|pending| pending.quorums.len()).sum::<usize>()
        >= limits::PENDING_QUORUMS_MAX
    {
        let message = format!(
            "The deletions of {} topics are still pending. Start or remove the nodes that are down first.",
            image.deletions.len()
        );
        return Err(ItemError::new(ErrorCode::POLICY_VIOLATION, message));
    }
    let start_deletion = |topic: &TopicRef| {
        let removed = remove_topic(image, topic)?;
        Arc::make_mut(&mut image.deletions)
            .insert(removed.name.to_string(), PendingDeletion::new(removed.id, &removed.partitions));
        Ok(describe(&removed))
    };
    Ok(delete.topics.iter().cloned().zip(delete.topics.iter().map(start_deletion)).collect())
}

pub(super) fn complete(state: &mut ControllerState, topics: &[TopicId]) -> ReplyBody {
    let topics: BTreeSet<TopicId> = topics.iter().copied().collect();
    Arc::make_mut(&mut state.image.deletions).retain(|_, pending| !topics.contains(&pending.id));
    ReplyBody::Done
}

impl MetaImage {
    /// Returns the pending deletion of a topic, with the topic's name.
    pub fn pending_deletion(&self, topic: &TopicRef) -> Option<(&String, &PendingDeletion)> {
        match topic {
            TopicRef::Name(name) => self.deletions.get_key_value(name),
            TopicRef::Id(id) => self.deletions.iter().find(|(_, pending)| pending.id == *id),
        }
    }
}

fn remove_topic(image: &mut MetaImage, topic: &TopicRef) -> Result<Arc<Topic>, ItemError> {
    let found = match topic {
        TopicRef::Name(name) => image.topic(name),
        TopicRef::Id(id) => image.topic_by_id(*id),
    };
    let Some(found) = found.cloned() else {
        check_not_pending(image, topic)?;
        return Err(unknown_topic_error(topic));
    };
    // A recreated topic would have the same topic id, and would assign the ids in existing records to other schemas.
    if found.id == TopicId::SCHEMAS {
        let message = format!(
            "Deletion of internal topic {SCHEMAS_TOPIC} is prohibited. Delete subjects through the Schema Registry."
        );
        return Err(ItemError::new(ErrorCode::INVALID_TOPIC_EXCEPTION, message));
    }
    image.remove_topic(&found.name);
    Ok(found)
}

fn describe(topic: &Topic) -> DeletedTopic {
    DeletedTopic { name: topic.name.to_string(), id: topic.id }
}
