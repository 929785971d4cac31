//! What the Schema Registry's clients have learned, against which they check later responses.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

/// A version as the registry reports it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct SchemaVersion {
    pub(super) subject: String,
    pub(super) version: i32,
    pub(super) id: i32,
    pub(super) schema: String,
}

#[derive(Clone, Debug, Default)]
pub(super) struct SchemaLedger {
    /// The registrations that were acknowledged, in that order.
    pub(super) acknowledged: Vec<SchemaVersion>,
    schemas_by_id: BTreeMap<i32, String>,
    /// The subjects and versions whose deletion was ever requested, whether or not it succeeded.
    deletions: BTreeSet<(String, i32)>,
}

impl SchemaLedger {
    /// Records the schema of an id. Returns the one that the id had before, if that differs.
    pub(super) fn bind_id(&mut self, id: i32, schema: &str) -> Option<String> {
        Some(self.schemas_by_id.entry(id).or_insert_with(|| schema.to_owned()).clone())
            .filter(|known| known != schema)
    }

    pub(super) fn record_deletion(&mut self, version: &SchemaVersion) {
        self.deletions.insert((version.subject.clone(), version.version));
    }

    pub(super) fn may_be_deleted(&self, version: &SchemaVersion) -> bool {
        self.deletions.contains(&(version.subject.clone(), version.version))
    }

    /// Forgets what happened after a cluster snapshot. Deletions are kept, because one may still be in flight.
    pub(super) fn rewind_to(&mut self, checkpoint: &SchemaLedger) {
        self.acknowledged.clone_from(&checkpoint.acknowledged);
        self.schemas_by_id.clone_from(&checkpoint.schemas_by_id);
    }
}
