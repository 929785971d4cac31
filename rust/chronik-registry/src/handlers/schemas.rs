//! Reads schemas by id and by guid. Soft-deleted schemas are found, because records still name them.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;

use chronik_coordinator::registry::{Guid, RegistryError, RegistryState, Version, code, names};
use serde_json::json;

use crate::response::Response;
use crate::route::SchemaPart;
use crate::session::Session;

impl Session<'_> {
    pub(super) fn get_schema_by_id(&self, id: i32, part: SchemaPart) -> Result<Response, RegistryError> {
        let subject = names::qualify(&self.context, self.parameters.get("subject").unwrap_or_default());
        let (version, max_id) = self.view.with(|state| {
            let found = state.find_by_id(id, &state.resolve_alias(&subject)).ok_or_else(|| not_found(id))?;
            let version = self.first_readable(state, state.versions_with_id(found.context(), id), id)?;
            Ok((version, state.max_id(found.context())))
        })?;
        match part {
            SchemaPart::Definition => {
                self.render_schema(&version, self.parameters.flag("fetchMaxId").then_some(max_id))
            }
            SchemaPart::Text => self.render_text(&version),
            SchemaPart::Subjects => {
                let uses = self.listed_uses(&version);
                let subjects: BTreeSet<&str> = uses.iter().map(|used| &*used.subject).collect();
                Ok(Response::json(&self.parameters.page(subjects)?))
            }
            SchemaPart::Versions => {
                let uses = self.listed_uses(&version).into_iter();
                let versions = uses.map(|used| json!({"subject": &*used.subject, "version": used.number}));
                Ok(Response::json(&self.parameters.page(versions)?))
            }
        }
    }

    pub(super) fn get_schema_by_guid(&self, guid: Guid) -> Result<Response, RegistryError> {
        let version =
            self.view.with(|state| self.first_readable(state, state.versions_with_guid(guid), guid))?;
        self.render_schema(&version, None)
    }

    pub(super) fn list_ids_of_guid(&self, guid: Guid) -> Result<Response, RegistryError> {
        let ids: BTreeSet<(String, i32)> = self.view.with(|state| {
            self.first_readable(state, state.versions_with_guid(guid), guid)?;
            let uses =
                state.versions_with_guid(guid).filter(|used| self.access.may_read_version(state, used));
            Ok(uses.map(|used| (used.context().to_owned(), used.id)).collect())
        })?;
        let ids = ids.into_iter().map(|(context, id)| json!({"context": context, "id": id}));
        Ok(Response::json(&self.parameters.page(ids)?))
    }

    /// Returns one of the versions that use a schema. The error names no subject, because the client may not know them.
    fn first_readable<'s>(
        &self,
        state: &'s RegistryState,
        uses: impl Iterator<Item = &'s Arc<Version>>,
        id: impl Display,
    ) -> Result<Arc<Version>, RegistryError> {
        let mut uses = uses.peekable();
        uses.peek().ok_or_else(|| not_found(&id))?;
        self.access.first_readable(state, uses).cloned().ok_or_else(|| {
            RegistryError::new(code::FORBIDDEN, format!("User is denied operation Read on Schema: {id}"))
                .with_advice("Add an ACL that allows Describe on a topic that uses it.")
        })
    }

    /// Returns the versions with the same id that the parameters select and the client may read.
    fn listed_uses(&self, version: &Version) -> Vec<Arc<Version>> {
        self.view.with(|state| {
            let uses = state.versions_with_id(version.context(), version.id);
            uses.filter(|used| self.lists(used.is_deleted) && self.access.may_read(&used.subject))
                .cloned()
                .collect()
        })
    }
}

fn not_found(id: impl Display) -> RegistryError {
    RegistryError::new(code::SCHEMA_NOT_FOUND, format!("Schema {id} not found"))
        .with_advice("It was deleted permanently, or belongs to another context or registry.")
}
