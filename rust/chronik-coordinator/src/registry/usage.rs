//! The size of the registry's current records: of each one, of those of each topic, and of all.
//!
//! Sizes are taken from the records as they are written or read, because encoding a large schema again would delay the
//! shard.

use std::collections::BTreeMap;

use super::names;
use super::record::Key;

#[derive(Debug, Clone, Default)]
pub(super) struct Usage {
    records: BTreeMap<Key, usize>,
    topics: BTreeMap<String, usize>,
    total: usize,
}

impl Usage {
    pub(super) fn total(&self) -> usize {
        self.total
    }

    pub(super) fn memory_bytes(&self) -> usize {
        /// The decoded form of a version, its subject and its entries in the indexes.
        const RECORD_BYTES: usize = 1_200;
        self.total + self.records.len() * RECORD_BYTES
    }

    pub(super) fn of_record(&self, key: &Key) -> usize {
        self.records.get(key).copied().unwrap_or(0)
    }

    pub(super) fn of_topic(&self, topic: &str) -> usize {
        self.topics.get(topic).copied().unwrap_or(0)
    }

    /// Sets the size of a key's record. That of a tombstone is 0.
    pub(super) fn set(&mut self, key: Key, bytes: usize) {
        let replaced = self.of_record(&key);
        self.total = self.total + bytes - replaced;
        if let Some(topic) = topic_of(&key) {
            let of_topic = self.of_topic(topic) + bytes - replaced;
            set_or_remove(&mut self.topics, topic.to_owned(), of_topic);
        }
        set_or_remove(&mut self.records, key, bytes);
    }
}

fn topic_of(key: &Key) -> Option<&str> {
    match key {
        Key::Version(subject, _) => names::topic_of(subject),
        Key::Config(scope) | Key::Mode(scope) => names::topic_of(scope),
        Key::Association(key) => Some(&key.resource_name),
        Key::Context(_) => None,
    }
}

fn set_or_remove<K: Ord>(sizes: &mut BTreeMap<K, usize>, key: K, bytes: usize) {
    if bytes == 0 {
        sizes.remove(&key);
    } else {
        sizes.insert(key, bytes);
    }
}
