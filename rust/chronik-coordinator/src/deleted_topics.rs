//! Collects the topics whose state a coordinator must remove.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_wire::types::TopicId;

use crate::limits;

/// The topics that were deleted since the last cleanup began. A topic that this node has never seen does not count,
/// because the node's metadata may be older than a client's.
#[derive(Debug, Default)]
pub(crate) struct DeletedTopics {
    pub(crate) ids: BTreeSet<TopicId>,
    pub(crate) names: BTreeSet<Arc<str>>,
    /// When their cleanup is due, on the broker clock.
    pub(crate) due_ms: Option<i64>,
}

impl DeletedTopics {
    pub(crate) fn on_metadata(&mut self, before: &MetaImage, current: &MetaImage, now_ms: i64) {
        let missing =
            current.topics_changed_since(before).into_iter().filter(|id| current.topic_by_id(*id).is_none());
        for topic in missing.filter_map(|id| before.topic_by_id(id)) {
            self.ids.insert(topic.id);
            self.names.insert(Arc::from(&*topic.name));
            self.due_ms.get_or_insert(now_ms.saturating_add(limits::DELETED_TOPICS_DELAY_MS));
        }
    }

    pub(crate) fn take_if_due(&mut self, now_ms: i64) -> Option<DeletedTopics> {
        self.due_ms.is_some_and(|due_ms| due_ms <= now_ms).then(|| std::mem::take(self))
    }
}
