//! Lists, reads and deletes subjects and their versions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_broker::security::Operation;
use chronik_coordinator::registry::{
    Command, Outcome, RegistryError, RegistryState, Subject, Version, code, names,
};

use crate::response::Response;
use crate::session::{Session, unexpected_outcome};

/// A prefix that begins with this matches subjects in all contexts.
const ALL_CONTEXTS: &str = ":*:";

impl Session<'_> {
    pub(super) fn list_subjects(&self) -> Result<Response, RegistryError> {
        let everything = if self.context == names::DEFAULT_CONTEXT { ALL_CONTEXTS } else { "" };
        let prefix = self.parameters.get("subjectPrefix").unwrap_or(everything);
        let subjects = self.view.with(|state| {
            let listed =
                self.subjects_with_prefix(state, prefix).filter(|(_, found)| self.lists(!found.is_live()));
            self.parameters.page(listed.map(|(name, _)| name.to_string()))
        })?;
        Ok(Response::json(&subjects))
    }

    pub(super) fn list_schemas(&self) -> Result<Response, RegistryError> {
        let prefix = self.parameters.get("subjectPrefix").unwrap_or_default();
        let is_latest_only = self.parameters.flag("latestOnly");
        let versions = self.view.with(|state| {
            let versions = self.subjects_with_prefix(state, prefix).flat_map(|(_, subject)| {
                let listed = || subject.versions().filter(|version| self.lists(version.is_deleted));
                if is_latest_only { Vec::from_iter(listed().next_back()) } else { listed().collect() }
            });
            self.parameters.page(versions.cloned())
        })?;
        let aliases = self.requested_aliases();
        let rendered = versions.iter().map(|version| {
            let mut json = self.version_json(version)?;
            json.aliases = aliases.get(&*version.subject).map_or(&[], Vec::as_slice);
            Ok(json)
        });
        Ok(Response::json(&rendered.collect::<Result<Vec<_>, RegistryError>>()?))
    }

    /// With `aliases=true`, returns the aliases that the client may read, by their target. No other route lists them.
    fn requested_aliases(&self) -> BTreeMap<String, Vec<String>> {
        let mut by_target: BTreeMap<_, Vec<_>> = BTreeMap::new();
        if self.parameters.flag("aliases") {
            self.view.with(|state| {
                for alias in state.aliases().filter(|alias| self.access.may_read(alias)) {
                    by_target.entry(state.resolve_alias(alias)).or_default().push(alias.to_owned());
                }
            });
        }
        by_target
    }

    pub(super) fn list_versions(&self, subject: &str) -> Result<Response, RegistryError> {
        self.access.authorize(Operation::Describe, subject)?;
        let numbers = self.view.with(|state| {
            let versions = state.find_subject(subject, self.lists(true))?.versions();
            self.parameters
                .page(versions.filter(|found| self.lists(found.is_deleted)).map(|found| found.number))
        })?;
        Ok(Response::json(&numbers))
    }

    /// Returns a version that the client may read, directly or as the reference of another schema.
    pub(super) fn readable_version(
        &self,
        subject: &str,
        number: Option<i32>,
    ) -> Result<Arc<Version>, RegistryError> {
        self.view.with(|state| {
            let found = state.find_version(subject, number, self.parameters.flag("deleted"));
            if !found.as_ref().is_ok_and(|version| self.access.may_read_version(state, version)) {
                self.access.authorize(Operation::Describe, subject)?;
            }
            found.cloned()
        })
    }

    pub(super) fn list_referrers(
        &self,
        subject: &str,
        number: Option<i32>,
    ) -> Result<Response, RegistryError> {
        self.access.authorize(Operation::Describe, subject)?;
        let ids: BTreeSet<i32> = self.view.with(|state| {
            let version = state.find_version(subject, number, number.is_some() || self.lists(true))?;
            let referrers = state.referrers(version).filter(|other| self.lists(other.is_deleted));
            Ok(referrers.filter(|other| self.access.may_read(&other.subject)).map(|other| other.id).collect())
        })?;
        Ok(Response::json(&self.parameters.page(ids)?))
    }

    pub(super) fn get_latest_with_metadata(&self, subject: &str) -> Result<Response, RegistryError> {
        self.access.authorize(Operation::Describe, subject)?;
        let properties: Vec<_> = self.parameters.all("key").zip(self.parameters.all("value")).collect();
        let matches = |version: &&Arc<Version>| {
            self.lists(version.is_deleted)
                && properties.iter().all(|(key, value)| version.definition.property(key) == Some(value))
        };
        let found = self.view.with(|state| {
            state
                .find_subject(subject, self.lists(true))
                .map(|found| found.versions().rfind(matches).cloned())
        })?;
        let version = found.ok_or_else(|| {
            RegistryError::new(code::SCHEMA_NOT_FOUND, "Schema not found")
                .with_advice(format!("No version of subject '{subject}' has these metadata properties."))
        })?;
        self.render_version(&version)
    }

    pub(super) async fn delete_subject(&self, subject: String) -> Result<Response, RegistryError> {
        self.access.authorize(Operation::Delete, &subject)?;
        let permanent = self.parameters.flag("permanent");
        match self.write(Command::DeleteSubject { subject, permanent }).await? {
            Outcome::Deleted(numbers) => Ok(Response::json(&numbers)),
            other => Err(unexpected_outcome(&other)),
        }
    }

    pub(super) async fn delete_version(
        &self,
        subject: String,
        version: Option<i32>,
    ) -> Result<Response, RegistryError> {
        self.access.authorize(Operation::Delete, &subject)?;
        let permanent = self.parameters.flag("permanent");
        match self.write(Command::DeleteVersion { subject, version, permanent }).await? {
            Outcome::Deleted(numbers) => Ok(Response::json(&numbers.first())),
            other => Err(unexpected_outcome(&other)),
        }
    }

    /// Whether `deleted` and `deletedOnly` select an item. confluent-kafka for Python sends `deleted_only`.
    pub(super) fn lists(&self, is_deleted: bool) -> bool {
        let is_deleted_only = self.parameters.flag("deletedOnly") || self.parameters.flag("deleted_only");
        if is_deleted { is_deleted_only || self.parameters.flag("deleted") } else { !is_deleted_only }
    }

    /// Returns the subjects that match a `subjectPrefix` and that the client may read.
    fn subjects_with_prefix<'s>(
        &'s self,
        state: &'s RegistryState,
        prefix: &str,
    ) -> impl Iterator<Item = (&'s Arc<str>, &'s Subject)> {
        let in_any_context = prefix.strip_prefix(ALL_CONTEXTS);
        let is_any_context = in_any_context.is_some();
        let prefix = names::qualify(&self.context, in_any_context.unwrap_or(prefix));
        state.subjects().filter(move |(subject, _)| {
            let ((context, name), (prefix_context, prefix)) = (names::split(subject), names::split(&prefix));
            (is_any_context || context == prefix_context)
                && name.starts_with(prefix)
                && self.access.may_read(subject)
        })
    }
}
