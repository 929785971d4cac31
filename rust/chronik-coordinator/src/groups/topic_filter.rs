//! Restricts regex subscriptions to the topics that a client is authorized to describe.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// By group and member id, the filter from the last heartbeat of each member that subscribes with a pattern.
pub(crate) type PatternFilters = BTreeMap<Arc<str>, BTreeMap<Arc<str>, TopicFilter>>;

type TopicPredicate = dyn Fn(&str) -> bool + Send + Sync;

/// Decides whether a client is currently authorized to describe a topic. The default allows all topics.
#[derive(Clone, Default)]
pub struct TopicFilter(Option<Arc<TopicPredicate>>);

impl TopicFilter {
    /// Creates a filter that allows the topic names for which `predicate` returns true.
    pub fn new(predicate: impl Fn(&str) -> bool + Send + Sync + 'static) -> TopicFilter {
        TopicFilter(Some(Arc::new(predicate)))
    }

    pub(crate) fn allows(&self, topic: &str) -> bool {
        self.0.as_ref().is_none_or(|predicate| predicate(topic))
    }
}

impl fmt::Debug for TopicFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "some topics" } else { "all topics" })
    }
}
