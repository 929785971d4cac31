//! The registry's hard state, and the queries on it. Subjects and scopes are qualified (see `names`).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use chronik_wire::types::Offset;

use super::association::{Association, AssociationKey, AssociationType};
use super::error::RegistryError;
use super::index::Index;
use super::limits;
use super::names::{self, DEFAULT_CONTEXT, GLOBAL_SCOPE};
use super::record::{Context, Key, Record};
use super::schema::{Definition, Guid, Version};
use super::settings::{Config, Mode};
use super::usage::Usage;
use crate::coordinator::CoordinatorRecord;

/// The versions of one subject. There is at least one, which may be soft-deleted.
#[derive(Debug, Clone, Default)]
pub struct Subject {
    versions: BTreeMap<i32, Arc<Version>>,
    live: BTreeSet<i32>,
    /// A checksum of the live versions that does not depend on the order in which they were applied.
    checksum: u128,
}

impl Subject {
    /// Returns all versions in ascending order, including soft-deleted ones.
    pub fn versions(&self) -> impl DoubleEndedIterator<Item = &Arc<Version>> {
        self.versions.values()
    }

    /// Returns the versions that are not soft-deleted, in ascending order.
    pub fn live_versions(&self) -> impl DoubleEndedIterator<Item = &Arc<Version>> {
        self.live.iter().filter_map(|number| self.versions.get(number))
    }

    /// Whether a version is not soft-deleted.
    pub fn is_live(&self) -> bool {
        !self.live.is_empty()
    }

    /// Returns the newest version.
    pub fn latest(&self, include_deleted: bool) -> Option<&Arc<Version>> {
        if include_deleted { self.versions().next_back() } else { self.live_versions().next_back() }
    }

    pub(super) fn checksum(&self) -> Guid {
        Guid(self.checksum)
    }

    fn set(&mut self, version: &Arc<Version>, is_present: bool) {
        if is_present {
            self.versions.insert(version.number, Arc::clone(version));
        } else {
            self.versions.remove(&version.number);
        }
        if version.is_deleted {
            return;
        }
        let term = version.guid.0.wrapping_mul(u128::from(version.number.cast_unsigned()) * 2 + 1);
        if is_present {
            self.live.insert(version.number);
            self.checksum = self.checksum.wrapping_add(term);
        } else {
            self.live.remove(&version.number);
            self.checksum = self.checksum.wrapping_sub(term);
        }
    }
}

/// The contents of the registry.
#[derive(Debug, Clone, Default)]
pub struct RegistryState {
    subjects: BTreeMap<Arc<str>, Subject>,
    configs: BTreeMap<String, Config>,
    modes: BTreeMap<String, Mode>,
    contexts: BTreeMap<String, Context>,
    associations: BTreeMap<AssociationKey, Association>,
    by_id: Index<i32>,
    by_guid: Index<Guid>,
    by_fingerprint: Index<Guid>,
    by_definition: Index<Arc<Definition>>,
    /// The referring versions, by the subject and version that they refer to.
    by_reference: Index<(Arc<str>, i32)>,
    pub(super) usage: Usage,
    pub(super) history: History,
}

/// The position of a state in the log, and the keys that changed last.
#[derive(Debug, Clone, Default)]
pub(super) struct History {
    /// The offset after the last applied record.
    pub(super) end: i64,
    /// The offset from which `recent` is complete.
    pub(super) start: i64,
    pub(super) recent: VecDeque<(i64, Key)>,
}

impl RegistryState {
    /// Returns the offset after the last record that was applied.
    pub fn end_offset(&self) -> Offset {
        Offset(self.history.end)
    }

    /// Returns the size of the current records, in bytes.
    pub fn size_bytes(&self) -> usize {
        self.usage.total()
    }

    /// Returns the subjects of all contexts, ordered by name, including soft-deleted ones.
    pub fn subjects(&self) -> impl Iterator<Item = (&Arc<str>, &Subject)> {
        self.subjects.iter()
    }

    pub fn subject(&self, subject: &str) -> Option<&Subject> {
        self.subjects.get(subject)
    }

    /// Returns a version, even if it is soft-deleted.
    pub fn version(&self, subject: &str, number: i32) -> Option<&Arc<Version>> {
        self.subjects.get(subject)?.versions.get(&number)
    }

    /// Returns a subject that has a live version or, with `include_deleted`, any version.
    ///
    /// # Errors
    /// 40401.
    pub fn find_subject(&self, subject: &str, include_deleted: bool) -> Result<&Subject, RegistryError> {
        let found = self.subject(subject).filter(|found| include_deleted || found.is_live());
        found.ok_or_else(|| RegistryError::subject_not_found(subject))
    }

    /// Returns a version, or the newest one if `number` is `None`.
    ///
    /// # Errors
    /// 40401 or 40402.
    pub fn find_version(
        &self,
        subject: &str,
        number: Option<i32>,
        include_deleted: bool,
    ) -> Result<&Arc<Version>, RegistryError> {
        let found = self.find_subject(subject, include_deleted)?;
        let version = match number {
            Some(number) => found.versions.get(&number).filter(|found| include_deleted || !found.is_deleted),
            None => found.latest(include_deleted),
        };
        version.ok_or_else(|| RegistryError::version_not_found(subject, number.unwrap_or(-1)))
    }

    /// Returns a version that uses the schema with this id, in the context of `subject`. For a subject of the default
    /// context that does not use the id, a subject with that name in another context comes first: clients name the
    /// subject of their topic, and every context has an id 1.
    pub fn find_by_id(&self, id: i32, subject: &str) -> Option<&Arc<Version>> {
        let (context, name) = names::split(subject);
        let elsewhere = || self.by_id.all(id).find(|version| names::split(&version.subject).1 == name);
        let may_be_elsewhere = context == DEFAULT_CONTEXT && !name.is_empty();
        let is_own = self.subject_versions_with_id(subject, id).next().is_some();
        let found = (may_be_elsewhere && !is_own).then(elsewhere).flatten();
        found.or_else(|| self.versions_with_id(context, id).next())
    }

    /// Returns the versions that use a schema, including soft-deleted ones.
    pub fn versions_with_id<'a>(
        &'a self,
        context: &str,
        id: i32,
    ) -> impl Iterator<Item = &'a Arc<Version>> + use<'a> {
        self.by_id.in_context(id, context)
    }

    /// Returns the versions of one subject that use a schema, including soft-deleted ones.
    pub fn subject_versions_with_id<'a>(
        &'a self,
        subject: &str,
        id: i32,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<Version>> + use<'a> {
        self.by_id.in_subject(id, subject)
    }

    /// Returns the versions in all contexts that use a schema, including soft-deleted ones.
    pub fn versions_with_guid(&self, guid: Guid) -> impl Iterator<Item = &Arc<Version>> {
        self.by_guid.all(guid)
    }

    /// Returns the versions of one subject that use a schema, including soft-deleted ones.
    pub fn subject_versions_with_guid<'a>(
        &'a self,
        subject: &str,
        guid: Guid,
    ) -> impl Iterator<Item = &'a Arc<Version>> + use<'a> {
        self.by_guid.in_subject(guid, subject)
    }

    /// Returns a version that uses a schema, in `context` or else in any context.
    pub fn find_by_guid(&self, guid: Guid, context: &str) -> Option<&Arc<Version>> {
        self.by_guid.in_context(guid, context).next().or_else(|| self.versions_with_guid(guid).next())
    }

    /// Returns the versions of a subject whose normalized text has this digest, in ascending order.
    pub fn versions_with_fingerprint<'a>(
        &'a self,
        subject: &str,
        fingerprint: Guid,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<Version>> + use<'a> {
        self.by_fingerprint.in_subject(fingerprint, subject)
    }

    /// Returns the versions of a subject that have exactly this definition, in ascending order.
    pub fn versions_with_definition<'a>(
        &'a self,
        subject: &str,
        definition: &Arc<Definition>,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<Version>> + use<'a> {
        self.by_definition.in_subject(Arc::clone(definition), subject)
    }

    /// Returns a version with exactly this definition, in `context` or else in any context.
    pub(super) fn find_definition(
        &self,
        context: &str,
        definition: &Arc<Definition>,
    ) -> Option<&Arc<Version>> {
        let own = self.by_definition.in_context(Arc::clone(definition), context).next();
        own.or_else(|| self.by_definition.all(Arc::clone(definition)).next())
    }

    /// Returns the versions that refer directly to `version`, including soft-deleted ones.
    pub fn referrers<'a>(&'a self, version: &Version) -> impl Iterator<Item = &'a Arc<Version>> + use<'a> {
        self.by_reference.all((Arc::clone(&version.subject), version.number))
    }

    /// Returns the names of the contexts in ascending order, which puts the default context first.
    pub fn contexts(&self) -> impl Iterator<Item = &str> {
        let others =
            self.contexts.iter().filter(|(name, context)| !context.deleted && *name != DEFAULT_CONTEXT);
        std::iter::once(DEFAULT_CONTEXT).chain(others.map(|(name, _)| name.as_str()))
    }

    /// Returns the number of contexts that have ever had a schema.
    pub(super) fn contexts_ever_used(&self) -> usize {
        self.contexts.len()
    }

    /// Returns the highest id that a context has ever had, or 0.
    pub fn max_id(&self, context: &str) -> i32 {
        self.contexts.get(context).map_or(0, |context| context.max_id)
    }

    /// Returns the records that make every context skip the ids that a lost cluster may have assigned after this
    /// state.
    pub fn skip_lost_ids(&self) -> Vec<CoordinatorRecord> {
        let skip = |(name, context): (&String, &Context)| {
            let max_id = context.max_id.saturating_add(limits::LOST_IDS_MAX);
            Record::Context(name.clone(), Context { max_id, ..*context }).encode()
        };
        self.contexts.iter().map(skip).collect()
    }

    /// Returns the configuration that is set on the scope itself.
    pub fn own_config(&self, scope: &str) -> Option<&Config> {
        self.configs.get(scope)
    }

    /// Returns the configuration that applies to a scope. Its compatibility level is always set.
    pub fn effective_config(&self, scope: &str) -> Config {
        let scopes = enclosing_scopes(scope);
        let configs = scopes.iter().filter_map(|scope| self.configs.get(scope));
        let mut config = configs.fold(Config::default(), Config::or);
        config.compatibility_level.get_or_insert_default();
        config.alias = self.own_config(scope).and_then(|own| own.alias.clone());
        config
    }

    /// Returns the subject that `subject` is an alias of, or else `subject`. An alias of an alias is not followed.
    pub fn resolve_alias(&self, subject: &str) -> String {
        match self.own_config(subject).and_then(|config| config.alias.as_ref()) {
            Some(target) => names::qualify(names::context_of(subject), target),
            None => subject.to_owned(),
        }
    }

    /// Returns the subjects that are aliases, ordered by name.
    pub fn aliases(&self) -> impl Iterator<Item = &str> {
        self.configs.iter().filter(|(_, config)| config.alias.is_some()).map(|(scope, _)| scope.as_str())
    }

    /// Returns the mode that is set on the scope itself.
    pub fn own_mode(&self, scope: &str) -> Option<Mode> {
        self.modes.get(scope).copied()
    }

    /// Returns the mode that applies to a scope.
    pub fn effective_mode(&self, scope: &str) -> Mode {
        let modes = enclosing_scopes(scope).map(|scope| self.own_mode(&scope));
        let overriding = modes.into_iter().flatten().find(|mode| *mode == Mode::ReadOnlyOverride);
        overriding.or_else(|| modes.into_iter().flatten().next()).unwrap_or_default()
    }

    pub fn associations(&self) -> impl Iterator<Item = (&AssociationKey, &Association)> {
        self.associations.iter()
    }

    /// Returns the associations of the topics with this name, in all namespaces.
    pub fn associations_of_topic<'a>(
        &'a self,
        topic: &'a str,
    ) -> impl Iterator<Item = (&'a AssociationKey, &'a Association)> {
        let first = AssociationKey {
            resource_name: topic.to_owned(),
            resource_namespace: String::new(),
            association_type: AssociationType::Key,
        };
        self.associations.range(first..).take_while(move |(key, _)| key.resource_name == topic)
    }

    /// Returns the current record of a key, which is a tombstone if the key has no value.
    pub(super) fn record(&self, key: &Key) -> Record {
        let found = match key {
            Key::Version(subject, number) => self.version(subject, *number).cloned().map(Record::Version),
            Key::Config(scope) => {
                self.own_config(scope).map(|config| Record::Config(scope.clone(), Box::new(config.clone())))
            }
            Key::Mode(scope) => self.own_mode(scope).map(|mode| Record::Mode(scope.clone(), mode)),
            Key::Context(name) => {
                self.contexts.get(name).map(|context| Record::Context(name.clone(), *context))
            }
            Key::Association(key) => {
                self.associations.get(key).map(|found| Record::Association(key.clone(), found.clone()))
            }
        };
        found.unwrap_or_else(|| Record::Tombstone(key.clone()))
    }

    /// Returns the keys that have a value.
    pub(super) fn keys(&self) -> impl Iterator<Item = Key> {
        let versions = self.subjects.values().flat_map(Subject::versions);
        versions
            .map(|version| Key::Version(Arc::clone(&version.subject), version.number))
            .chain(self.configs.keys().cloned().map(Key::Config))
            .chain(self.modes.keys().cloned().map(Key::Mode))
            .chain(self.contexts.keys().cloned().map(Key::Context))
            .chain(self.associations.keys().cloned().map(Key::Association))
    }

    /// Replaces the value of the record's key. It validates nothing, so that the result does not depend on the order in
    /// which different keys are applied. `bytes` is the stored size of the record.
    pub(super) fn put(&mut self, record: Record, bytes: usize) {
        let replaced = self.record(&record.key());
        self.usage.set(record.key(), bytes);
        match replaced {
            Record::Version(version) => self.set_version(&version, false),
            Record::Config(scope, _) => drop(self.configs.remove(&scope)),
            Record::Mode(scope, _) => _ = self.modes.remove(&scope),
            Record::Context(name, _) => _ = self.contexts.remove(&name),
            Record::Association(key, _) => drop(self.associations.remove(&key)),
            Record::Tombstone(_) => {}
        }
        match record {
            Record::Version(version) => self.set_version(&self.share_definition(version), true),
            Record::Config(scope, config) => drop(self.configs.insert(scope, *config)),
            Record::Mode(scope, mode) => _ = self.modes.insert(scope, mode),
            Record::Context(name, context) => _ = self.contexts.insert(name, context),
            Record::Association(key, association) => drop(self.associations.insert(key, association)),
            Record::Tombstone(_) => {}
        }
    }

    /// Makes a version use the stored copy of its definition, if another version has an equal one.
    fn share_definition(&self, mut version: Arc<Version>) -> Arc<Version> {
        if let Some(equal) = self.by_definition.all(Arc::clone(&version.definition)).next() {
            Arc::make_mut(&mut version).definition = Arc::clone(&equal.definition);
        }
        version
    }

    /// Adds a version to its subject and to all indexes, or removes it from them.
    fn set_version(&mut self, version: &Arc<Version>, is_present: bool) {
        let subject = self.subjects.entry(Arc::clone(&version.subject)).or_default();
        subject.set(version, is_present);
        if subject.versions.is_empty() {
            self.subjects.remove(&version.subject);
        }
        let context = Arc::from(version.context());
        self.by_id.set(version.id, &context, version, is_present);
        self.by_guid.set(version.guid, &context, version, is_present);
        self.by_fingerprint.set(version.fingerprint, &context, version, is_present);
        self.by_definition.set(Arc::clone(&version.definition), &context, version, is_present);
        for reference in &version.definition.references {
            let target = (names::qualify(&context, &reference.subject).into(), reference.version);
            self.by_reference.set(target, &context, version, is_present);
        }
    }
}

/// Returns a scope, its context and the global scope.
fn enclosing_scopes(scope: &str) -> [String; 3] {
    [scope.to_owned(), names::qualify(names::context_of(scope), ""), GLOBAL_SCOPE.to_owned()]
}
