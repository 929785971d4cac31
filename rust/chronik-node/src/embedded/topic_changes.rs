//! Finds the topics that have changed, so that a scope need not read the end offsets of all topics again.
//!
//! Every partition is watched on every running node. A leader marks its watches before it acknowledges a write, so a
//! topic that is not reported has the same end offsets as before.
//!
//! Tests: tests/api/test_scope.py.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use chronik_broker::NodeState;
use chronik_metadata::MetaImage;
use chronik_replica::Watch;
use chronik_wire::types::TopicId;

use crate::limits;

/// A numbered log of changes, in which each caller keeps its own position.
#[derive(Default)]
pub(super) struct TopicChanges {
    /// The image whose partitions are watched.
    image: Arc<MetaImage>,
    /// The watch on each running node, by the node's incarnation.
    watches: BTreeMap<u64, Watch>,
    /// The most recently changed topics, oldest first.
    recent: VecDeque<Arc<str>>,
    /// The position after the last entry of `recent`.
    pub(super) end: u64,
}

impl TopicChanges {
    /// Drops the watches. The next update reports that any topic may have changed.
    pub(super) fn stop_watching(&mut self) {
        *self = TopicChanges { end: self.end + 1, ..TopicChanges::default() };
    }

    pub(super) fn update(&mut self, image: Arc<MetaImage>, nodes: &[Arc<NodeState>]) {
        // A node that has started since the last update may have led writes that no watch has seen.
        if nodes.iter().any(|node| !self.watches.contains_key(&node.config.incarnation)) {
            self.stop_watching();
            self.watches =
                nodes.iter().map(|node| (node.config.incarnation, node.watch_replicas())).collect();
        }
        let mut changed: BTreeSet<TopicId> = image.topics_changed_since(&self.image).into_iter().collect();
        for watch in self.watches.values_mut() {
            for id in &changed {
                match (self.image.topic_by_id(*id), image.topic_by_id(*id)) {
                    (_, Some(topic)) => topic.keyed_partitions().for_each(|(key, _)| watch.add(key)),
                    (Some(deleted), None) => {
                        deleted.keyed_partitions().for_each(|(key, _)| watch.remove(key))
                    }
                    (None, None) => {}
                }
            }
        }
        changed.extend(self.watches.values().flat_map(Watch::take_changes).map(|key| key.topic));
        for topic in changed.iter().filter_map(|id| image.topic_by_id(*id).or(self.image.topic_by_id(*id))) {
            if self.recent.len() == limits::TOPIC_CHANGES_MAX {
                self.recent.pop_front();
            }
            self.recent.push_back(Arc::clone(&topic.name));
            self.end += 1;
        }
        self.image = image;
    }

    pub(super) fn since(&self, position: u64) -> Option<Vec<String>> {
        let count = usize::try_from(self.end.checked_sub(position)?).ok()?;
        let first = self.recent.len().checked_sub(count)?;
        Some(self.recent.range(first..).map(ToString::to_string).collect())
    }
}
