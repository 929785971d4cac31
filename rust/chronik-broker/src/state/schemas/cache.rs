//! A cache of parsed schemas, which is bounded by their memory and evicts the least recently used.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use chronik_coordinator::registry::Definition;
use chronik_schema::Schema;

use super::source::SchemaSource;
use crate::limits;

/// The addresses of the definitions of a schema and its dependencies, with the names of the dependencies.
///
/// The registry stores equal definitions only once, so a lookup need not compare texts. An id would not do, because a
/// restored snapshot assigns ids again. A key is valid only while its source or its entry exists.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CacheKey(Vec<(usize, String)>);

impl CacheKey {
    pub(super) fn of(source: &SchemaSource) -> CacheKey {
        let parts = source.definitions().map(|(name, found)| (Arc::as_ptr(found).addr(), name.to_owned()));
        CacheKey(parts.collect())
    }
}

pub(super) struct CacheEntry {
    schema: Arc<Schema>,
    bytes: usize,
    last_use: u64,
    /// Prevents the reuse of the addresses in the key, without keeping the texts of deleted schemas alive.
    _definitions: Vec<Weak<Definition>>,
}

impl CacheEntry {
    pub(super) fn new(source: &SchemaSource, schema: Arc<Schema>) -> CacheEntry {
        // The key is stored twice.
        let key_bytes =
            source.definitions().map(|(name, _)| limits::PARSED_SCHEMA_OVERHEAD_BYTES + 2 * name.len());
        CacheEntry {
            bytes: schema.memory_bytes() + key_bytes.sum::<usize>(),
            schema,
            last_use: 0,
            _definitions: source.definitions().map(|(_, found)| Arc::downgrade(found)).collect(),
        }
    }
}

#[derive(Default)]
pub(super) struct ParsedSchemas {
    entries: BTreeMap<CacheKey, CacheEntry>,
    by_last_use: BTreeMap<u64, CacheKey>,
    uses: u64,
    bytes: usize,
    bytes_max: usize,
}

impl ParsedSchemas {
    /// Sets the size of the cache, and returns the entries that no longer fit.
    pub(super) fn resize(&mut self, bytes_max: usize) -> Vec<CacheEntry> {
        let earlier = std::mem::replace(&mut self.bytes_max, bytes_max.min(limits::PARSED_SCHEMA_BYTES_MAX));
        // `insert` keeps a single entry that exceeds the cache, so that its schema is not parsed for each batch. Each
        // change of the registry calls this function, which therefore evicts only if the cache has shrunk.
        if self.bytes_max < earlier { self.evict_for(0) } else { Vec::new() }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn get(&mut self, key: &CacheKey) -> Option<Arc<Schema>> {
        let entry = self.entries.get_mut(key)?;
        let key = self.by_last_use.remove(&entry.last_use)?;
        self.uses += 1;
        entry.last_use = self.uses;
        self.by_last_use.insert(self.uses, key);
        Some(Arc::clone(&entry.schema))
    }

    /// Returns the entries that the new one displaces, so that the caller can free them without holding a lock.
    pub(super) fn insert(&mut self, key: CacheKey, entry: CacheEntry) -> Vec<CacheEntry> {
        // Another thread may have parsed the same schema meanwhile.
        let mut displaced = Vec::from_iter(self.remove(&key));
        displaced.extend(self.evict_for(entry.bytes));
        self.uses += 1;
        self.bytes += entry.bytes;
        self.by_last_use.insert(self.uses, key.clone());
        self.entries.insert(key, CacheEntry { last_use: self.uses, ..entry });
        displaced
    }

    /// Removes the least recently used entries until `bytes` more fit, or until the cache is empty.
    fn evict_for(&mut self, bytes: usize) -> Vec<CacheEntry> {
        let mut evicted = Vec::new();
        while self.bytes + bytes > self.bytes_max
            && let Some((_, oldest)) = self.by_last_use.pop_first()
        {
            evicted.extend(self.remove(&oldest));
        }
        evicted
    }

    fn remove(&mut self, key: &CacheKey) -> Option<CacheEntry> {
        let entry = self.entries.remove(key)?;
        self.by_last_use.remove(&entry.last_use);
        self.bytes -= entry.bytes;
        Some(entry)
    }
}

#[cfg(test)]
mod tests {
    use chronik_coordinator::registry::{RegistryState, SchemaType};
    use chronik_schema::ImportCache;

    use super::*;

    fn parse(text: &str) -> (SchemaSource, CacheEntry) {
        let definition =
            Definition { text: text.to_owned(), schema_type: SchemaType::Json, ..Definition::default() };
        let source = SchemaSource::resolve(&RegistryState::default(), ".", &Arc::new(definition)).unwrap();
        let schema = Arc::new(source.parse(&ImportCache::default()).unwrap());
        let entry = CacheEntry::new(&source, schema);
        (source, entry)
    }

    #[test]
    fn schema_in_use_outlasts_newer_ones() {
        let (mut cache, mut sources) = (ParsedSchemas::default(), Vec::new());
        cache.resize(usize::MAX);
        for _ in 0..12 {
            let (source, entry) = parse("{}");
            let key = CacheKey::of(&source);
            sources.push(source);
            cache.insert(key, CacheEntry { bytes: limits::PARSED_SCHEMA_BYTES_MAX / 10, ..entry });
            assert!(cache.get(&CacheKey::of(&sources[0])).is_some());
        }
        let evicted: Vec<usize> =
            (0..12).filter(|&index| cache.get(&CacheKey::of(&sources[index])).is_none()).collect();
        assert_eq!(evicted, [1, 2]);
    }

    #[test]
    fn compiled_patterns_count() {
        let (_, entry) = parse(r#"{"pattern":"^\\p{L}+$"}"#);
        assert!(entry.bytes > 16 << 10, "{}", entry.bytes);
    }
}
