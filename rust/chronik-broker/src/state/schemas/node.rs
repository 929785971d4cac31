//! The registry's state on one node, which all threads share.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use chronik_coordinator::coordinator::CoordinatorState;
use chronik_coordinator::registry::RegistryState;
use chronik_replica::{Charge, MemoryBudget, MemoryUse};
use chronik_schema::{ImportCache, Schema, SchemaError};
use chronik_wire::types::Offset;
use parking_lot::{Mutex, RwLock};

use super::cache::{CacheEntry, CacheKey, ParsedSchemas};
use super::source::SchemaSource;
use crate::limits;

/// A state that one shard updates and any thread reads.
pub(crate) type SharedState = Arc<RwLock<RegistryState>>;

/// The node's replica or copy of the registry, and its cache of parsed schemas.
pub struct NodeSchemas {
    replica: Mutex<Option<SharedState>>,
    /// Locked during a refresh, so that concurrent reads share the next one.
    copy: tokio::sync::Mutex<StateCopy>,
    refreshes_started: AtomicU64,
    parsed: Mutex<ParsedSchemas>,
    imports: ImportCache,
    /// The memory that the state and the two caches share.
    share_bytes: usize,
    /// The memory of the two caches.
    memory: Mutex<Charge>,
}

/// The state as a node without a replica last received it.
#[derive(Default)]
struct StateCopy {
    state: SharedState,
    /// The number of the last refresh that succeeded.
    refresh: u64,
    /// The first term of the Raft group that the copy is from.
    first_term: u64,
}

impl NodeSchemas {
    pub(crate) fn new(memory: &Arc<MemoryBudget>) -> NodeSchemas {
        let schemas = NodeSchemas {
            replica: Mutex::default(),
            copy: Default::default(),
            refreshes_started: AtomicU64::new(0),
            parsed: Mutex::default(),
            imports: ImportCache::default(),
            share_bytes: memory.share(MemoryUse::Schemas),
            memory: Mutex::new(memory.charge(MemoryUse::Schemas, 0)),
        };
        schemas.fit_caches_to_state(0);
        schemas
    }

    /// Resizes the caches to the part of the share that a registry state of `state_bytes` leaves.
    pub(crate) fn fit_caches_to_state(&self, state_bytes: usize) {
        // A leader holds a second copy of the state, and this node may be elected at any time.
        let cache_bytes =
            self.share_bytes.saturating_sub(2 * state_bytes).max(limits::SCHEMA_CACHES_BYTES_MIN);
        let _evicted = self.parsed.lock().resize(cache_bytes / 4 * 3);
        self.imports.resize(cache_bytes / 4);
        self.charge_caches();
    }

    fn charge_caches(&self) {
        self.memory.lock().set(self.imports.memory_bytes() + self.parsed.lock().bytes());
    }

    /// Parses a registered schema, or returns it from the cache.
    ///
    /// # Errors
    /// The text or one of its dependencies is invalid.
    pub fn parse(&self, source: &SchemaSource) -> Result<Arc<Schema>, SchemaError> {
        let key = CacheKey::of(source);
        if let Some(cached) = self.parsed.lock().get(&key) {
            return Ok(cached);
        }
        let schema = Arc::new(source.parse(&self.imports)?);
        let entry = CacheEntry::new(source, Arc::clone(&schema));
        let _displaced = self.parsed.lock().insert(key, entry);
        self.charge_caches();
        Ok(schema)
    }

    /// Returns the parsed dependencies that the node's schemas share.
    pub fn imports(&self) -> &ImportCache {
        &self.imports
    }

    /// Publishes the state of the node's replica when it is opened, and withdraws it when the replica is removed.
    pub(crate) fn set_replica(&self, state: Option<SharedState>) {
        *self.replica.lock() = state;
        // Frees a copy that is no longer needed. Views that still use it keep it alive.
        if let Ok(mut copy) = self.copy.try_lock() {
            *copy = StateCopy::default();
        }
    }

    pub(crate) fn replica(&self) -> Option<SharedState> {
        self.replica.lock().clone()
    }

    /// Returns the copy after a refresh that began later than this call. `fetch_changes` requests the changes since an
    /// offset from a replica. `first_term` is that of the partition's assignment.
    pub(crate) async fn refresh_copy(
        &self,
        first_term: u64,
        fetch_changes: impl AsyncFnOnce(Offset) -> Option<Bytes>,
    ) -> Option<SharedState> {
        let started_before = self.refreshes_started.load(Ordering::SeqCst);
        let mut copy = self.copy.lock().await;
        // An unclean election may have lost records that the copy contains.
        if copy.first_term < first_term {
            *copy = StateCopy { first_term, ..StateCopy::default() };
        }
        if copy.refresh <= started_before {
            let refresh = self.refreshes_started.fetch_add(1, Ordering::SeqCst) + 1;
            let from = copy.state.read().end_offset();
            let changes = fetch_changes(from).await?;
            if let Err(error) = copy.state.write().catch_up(&changes) {
                tracing::warn!(%error, "cannot decode the Schema Registry's state from another node");
                return None;
            }
            self.fit_caches_to_state(copy.state.read().memory_bytes());
            copy.refresh = refresh;
        }
        Some(Arc::clone(&copy.state))
    }
}

#[cfg(test)]
mod tests {
    use chronik_coordinator::registry::{Definition, SchemaType};

    use super::*;

    #[test]
    fn the_caches_shrink_to_what_two_copies_of_the_state_leave_of_the_share() {
        let memory = MemoryBudget::new(128 << 20);
        let (schemas, share) = (NodeSchemas::new(&memory), memory.share(MemoryUse::Schemas));
        let cached_bytes = || memory.used(MemoryUse::Schemas);
        let text = format!(r#"{{"const":"{}"}}"#, "x".repeat(100_000));
        for _ in 0..share / text.len() {
            let definition =
                Definition { text: text.clone(), schema_type: SchemaType::Json, ..Definition::default() };
            let source =
                SchemaSource::resolve(&RegistryState::default(), ".", &Arc::new(definition)).unwrap();
            schemas.parse(&source).unwrap();
        }
        assert!(cached_bytes() > share / 2, "{}", cached_bytes());

        schemas.fit_caches_to_state(share / 4);
        assert!((share / 4..=share / 2).contains(&cached_bytes()), "{}", cached_bytes());
        schemas.fit_caches_to_state(share);
        assert!((1..=limits::SCHEMA_CACHES_BYTES_MIN).contains(&cached_bytes()), "{}", cached_bytes());
    }
}
