//! Which topics a caller may know of, so that its patterns match no others.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The filter of the member that has used a pattern last, by group and pattern.
pub(crate) type PatternFilters = BTreeMap<Arc<str>, BTreeMap<String, TopicFilter>>;

type TopicPredicate = dyn Fn(&str) -> bool + Send + Sync;

/// Says of a topic's name whether a caller may describe it now. By default all.
#[derive(Clone, Default)]
pub struct TopicFilter(Option<Arc<TopicPredicate>>);

impl TopicFilter {
    /// Only the topics that `admits` says yes to.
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
