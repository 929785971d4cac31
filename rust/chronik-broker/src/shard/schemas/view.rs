//! The result of a read of the registry.

use std::sync::Arc;

use chronik_coordinator::registry::{Guid, RegistryState, Version, names};
use chronik_schema::framing::SchemaId;

use crate::state::schemas::node::SharedState;
use crate::state::schemas::source::SchemaSource;

/// The registry's state, at least as new as the read that returned it. Later writes may become visible between two
/// calls. It can be used on any thread.
#[derive(Clone)]
pub struct RegistryView(pub(super) SharedState);

/// A registered schema.
#[derive(Debug, Clone)]
pub struct FoundSchema {
    /// One of the versions that use the schema.
    version: Arc<Version>,
    /// A guid names the schema in all contexts, and an id in only one.
    is_named_by_guid: bool,
    pub source: SchemaSource,
}

impl RegistryView {
    /// Calls `read` with the state. The replica cannot apply records meanwhile, so `read` must not parse schemas or
    /// call this view again.
    pub fn with<R>(&self, read: impl FnOnce(&RegistryState) -> R) -> R {
        read(&self.0.read())
    }

    /// Looks up the schema that a record names. `subject`, which may be empty, selects the context of an id.
    pub fn find_schema(&self, id: SchemaId, subject: &str) -> Option<FoundSchema> {
        self.with(|state| match id {
            SchemaId::Id(id) => FoundSchema::new(state, state.find_by_id(id, subject)?, false),
            SchemaId::Guid(bytes) => {
                let guid = Guid(u128::from_be_bytes(bytes));
                FoundSchema::new(state, state.find_by_guid(guid, names::context_of(subject))?, true)
            }
        })
    }
}

impl FoundSchema {
    fn new(state: &RegistryState, version: &Arc<Version>, is_named_by_guid: bool) -> Option<FoundSchema> {
        let source = SchemaSource::resolve(state, version.context(), &version.definition).ok()?;
        Some(FoundSchema { version: Arc::clone(version), is_named_by_guid, source })
    }

    /// Returns the versions that use the schema, including soft-deleted ones.
    pub fn uses<'s>(&self, state: &'s RegistryState) -> Vec<&'s Arc<Version>> {
        state.versions_with_guid(self.version.guid).filter(|used| self.is_named_in(used)).collect()
    }

    /// Whether a version of `subject` uses the schema. The time does not depend on how many other subjects do.
    pub(crate) fn is_registered_under(&self, state: &RegistryState, subject: &str) -> bool {
        state.subject_versions_with_guid(subject, self.version.guid).any(|used| self.is_named_in(used))
    }

    /// Whether the record's id or guid names `used`, which has the same guid.
    fn is_named_in(&self, used: &Version) -> bool {
        self.is_named_by_guid || (used.context(), used.id) == (self.version.context(), self.version.id)
    }
}
