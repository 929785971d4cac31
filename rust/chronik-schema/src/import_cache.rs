//! Parsed dependencies, so that schemas with the same references do not parse them again.

use std::any::Any;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::error::SchemaError;
use crate::format::Dependency;
use crate::limits::{MAX_CACHED_IMPORT_BYTES, MAX_CACHED_IMPORTS};

/// The most recently used sets of Avro and Protobuf dependencies, up to [`MAX_CACHED_IMPORT_BYTES`].
///
/// Threads can share a cache, which is not locked during parsing. A [`crate::Schema`] keeps only the types that its
/// records can contain, so it never keeps an evicted entry alive.
pub struct ImportCache {
    entries: Mutex<VecDeque<Entry>>,
    bytes_max: AtomicUsize,
}

impl Default for ImportCache {
    fn default() -> ImportCache {
        ImportCache { entries: Mutex::default(), bytes_max: AtomicUsize::new(MAX_CACHED_IMPORT_BYTES) }
    }
}

struct Entry {
    imports: Vec<String>,
    dependencies: Vec<(String, String)>,
    parsed: Arc<dyn Any + Send + Sync>,
    bytes: usize,
}

impl ImportCache {
    /// Keeps the cache within `bytes_max` too, and evicts the entries that no longer fit.
    pub fn resize(&self, bytes_max: usize) {
        self.bytes_max.store(bytes_max.min(MAX_CACHED_IMPORT_BYTES), Ordering::Relaxed);
        self.evict_excess(&mut self.lock());
    }

    /// An estimate of the memory that the entries use.
    pub fn memory_bytes(&self) -> usize {
        self.lock().iter().map(|entry| entry.bytes).sum()
    }

    /// `parse` returns the parsed form of `dependencies` and its memory. `imports` are the names among them, or among
    /// the built-in files, that a Protobuf file imports directly.
    pub(crate) fn get_or_parse<T: Any + Send + Sync>(
        &self,
        imports: &[String],
        dependencies: &[Dependency<'_>],
        parse: impl FnOnce() -> Result<(T, usize), SchemaError>,
    ) -> Result<Arc<T>, SchemaError> {
        let is_match = |entry: &Entry| {
            let cached = entry.dependencies.iter().map(|(name, text)| Dependency { name, text });
            entry.parsed.is::<T>() && entry.imports == imports && cached.eq(dependencies.iter().copied())
        };
        {
            let mut entries = self.lock();
            if let Some(entry) = entries.iter().position(is_match).and_then(|index| entries.remove(index)) {
                let parsed = Arc::clone(&entry.parsed).downcast().expect("the type is part of the key");
                entries.push_front(entry);
                return Ok(parsed);
            }
        }
        let (parsed, parsed_bytes) = parse()?;
        let parsed = Arc::new(parsed);
        let key_bytes = dependencies.iter().map(|found| found.name.len() + found.text.len());
        let bytes = parsed_bytes + key_bytes.chain(imports.iter().map(String::len)).sum::<usize>();
        if bytes <= self.bytes_max.load(Ordering::Relaxed) {
            let dependencies =
                dependencies.iter().map(|found| (found.name.into(), found.text.into())).collect();
            let entry = Entry { imports: imports.to_vec(), dependencies, parsed: parsed.clone(), bytes };
            let mut entries = self.lock();
            // Another thread may have parsed the same dependencies meanwhile.
            entries.retain(|entry| !is_match(entry));
            entries.push_front(entry);
            self.evict_excess(&mut entries);
        }
        Ok(parsed)
    }

    fn evict_excess(&self, entries: &mut VecDeque<Entry>) {
        entries.truncate(MAX_CACHED_IMPORTS);
        let (mut total, bytes_max) = (0, self.bytes_max.load(Ordering::Relaxed));
        entries.retain(|entry| {
            total += entry.bytes;
            total <= bytes_max
        });
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether the dependency had to be parsed.
    fn misses(cache: &ImportCache, text: &str) -> bool {
        let mut missed = false;
        let parse = || {
            missed = true;
            Ok(((), MAX_CACHED_IMPORT_BYTES * 2 / 5))
        };
        cache.get_or_parse(&[], &[Dependency { name: "a", text }], parse).unwrap();
        missed
    }

    #[test]
    fn the_least_recently_used_entry_is_evicted() {
        let cache = ImportCache::default();
        let missed = ["a", "b", "a", "c", "a", "b"].map(|text| misses(&cache, text));
        assert_eq!(missed, [true, true, false, true, false, true]);
        assert!(cache.memory_bytes() <= MAX_CACHED_IMPORT_BYTES);

        cache.resize(MAX_CACHED_IMPORT_BYTES / 2);
        assert_eq!(["b", "a"].map(|text| misses(&cache, text)), [false, true]);
    }
}
