//! The result of a read of the registry.

use std::sync::Arc;

use chronik_coordinator::registry::{Guid, RegistryState, Version, names};
use chronik_schema::framing::SchemaId;

use crate::state::schemas::node::SharedState;
use crate::state::schemas::parsed::SchemaSource;

/// The registry's state, at least as new as the read that returned it. Later writes may become visible between two
/// calls. It can be used on any thread.
#[derive(Clone)]
pub struct RegistryView(pub(super) SharedState);

/// A registered schema.
#[derive(Debug, Clone)]
pub struct FoundSchema {
    pub id: i32,
    pub guid: [u8; 16],
    /// The qualified subjects and versions that use the schema, including soft-deleted ones.
    pub subjects: Vec<(Arc<str>, i32)>,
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
            SchemaId::Id(id) => FoundSchema::of_version(state, state.find_by_id(id, subject)?),
            SchemaId::Guid(bytes) => {
                let uses = || state.versions_with_guid(Guid(u128::from_be_bytes(bytes)));
                let in_context = uses().find(|version| version.context() == names::context_of(subject));
                FoundSchema::new(state, in_context.or_else(|| uses().next())?, uses())
            }
        })
    }

    /// Looks up a live version of a subject or alias, or the newest one if `version` is `None`.
    pub fn find_version(&self, subject: &str, version: Option<i32>) -> Option<FoundSchema> {
        self.with(|state| {
            let subject = state.resolve_alias(&names::qualify(names::DEFAULT_CONTEXT, subject));
            FoundSchema::of_version(state, state.find_version(&subject, version, false).ok()?)
        })
    }
}

impl FoundSchema {
    fn of_version(state: &RegistryState, version: &Version) -> Option<FoundSchema> {
        FoundSchema::new(state, version, state.versions_with_id(version.context(), version.id))
    }

    fn new<'a>(
        state: &RegistryState,
        version: &Version,
        uses: impl Iterator<Item = &'a Arc<Version>>,
    ) -> Option<FoundSchema> {
        Some(FoundSchema {
            id: version.id,
            guid: version.guid.0.to_be_bytes(),
            subjects: uses.map(|used| (Arc::clone(&used.subject), used.number)).collect(),
            source: SchemaSource::resolve(state, version.context(), &version.definition).ok()?,
        })
    }
}
