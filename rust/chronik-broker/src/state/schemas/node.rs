//! The registry's state on one node, which all threads share.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use chronik_coordinator::registry::RegistryState;
use chronik_replica::{Charge, MemoryBudget, MemoryUse};
use chronik_schema::{ImportCache, Schema, SchemaError};
use chronik_wire::types::Offset;
use parking_lot::{Mutex, RwLock};

use super::cache::{CacheEntry, CacheKey, ParsedSchemas};
use super::source::SchemaSource;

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
        let share = memory.share(MemoryUse::Schemas);
        NodeSchemas {
            replica: Mutex::default(),
            copy: Default::default(),
            refreshes_started: AtomicU64::new(0),
            parsed: Mutex::new(ParsedSchemas::new(share / 4 * 3)),
            imports: ImportCache::new(share / 4),
            memory: Mutex::new(memory.charge(MemoryUse::Schemas, 0)),
        }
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
        self.memory.lock().set(self.imports.memory_bytes() + self.parsed.lock().bytes());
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
            copy.refresh = refresh;
        }
        Some(Arc::clone(&copy.state))
    }
}
