//! Decides the id, guid and version of a registration.

use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};

use super::command::{Basis, Outcome, Registration};
use super::error::{RegistryError, code};
use super::names;
use super::record::{Context, Key, Record};
use super::schema::{Definition, Guid, Reference, Version};
use super::settings::Mode;
use super::state::{RegistryState, Subject};

impl RegistryState {
    /// Returns the current basis for a new version of `subject` that has these references.
    ///
    /// # Errors
    /// 42201 if the references do not resolve.
    pub fn basis(&self, subject: &str, references: &[Reference]) -> Result<Basis, RegistryError> {
        let dependencies = self.dependencies(names::context_of(subject), references)?;
        Ok(Basis {
            versions: self.subject(subject).map(Subject::checksum).unwrap_or_default(),
            dependencies: dependencies.iter().map(|dependency| dependency.version.guid).collect(),
            config: self.effective_config(subject),
            mode: self.effective_mode(subject),
        })
    }

    /// Checks that the subject's mode accepts a new version with this requested id.
    ///
    /// # Errors
    /// 42205.
    pub fn check_mode_accepts(&self, subject: &str, id: Option<i32>) -> Result<(), RegistryError> {
        self.check_writable(subject)?;
        match (self.effective_mode(subject) == Mode::Import, id) {
            (true, None) => Err(not_permitted(
                format!("Subject {subject} is not in read-write mode"),
                "Mode IMPORT requires an id; pass one, or set the mode READWRITE.",
            )),
            (false, Some(id)) => Err(not_permitted(
                format!("Subject {subject} is not in import mode"),
                format!("Omit the id {id}, or set the mode IMPORT."),
            )),
            _ => Ok(()),
        }
    }

    pub(super) fn check_writable(&self, subject: &str) -> Result<(), RegistryError> {
        if matches!(self.effective_mode(subject), Mode::ReadOnly | Mode::ReadOnlyOverride) {
            let message = format!("Subject {subject} is in read-only mode");
            return Err(not_permitted(message, "Set the mode READWRITE to change it."));
        }
        Ok(())
    }

    pub(super) fn plan_registration(
        &self,
        registration: &Registration,
        last_skipped_id: i32,
    ) -> Result<(Vec<Record>, Outcome), RegistryError> {
        let Registration { subject, basis, .. } = registration;
        names::check_subject(subject)?;
        let (context, definition) = (names::context_of(subject), Arc::new(registration.definition.clone()));
        let mut equal = self.versions_with_definition(subject, &definition).rev();
        if let Some(existing) = equal.find(|version| version.satisfies(registration.id, registration.version))
        {
            return Ok((Vec::new(), registered(existing)));
        }
        let is_current = self.basis(subject, &definition.references).is_ok_and(|current| current == *basis);
        if !is_current && !is_injected(Mutant::RegistrationBasisIgnored) {
            return Ok((Vec::new(), Outcome::Stale));
        }
        self.check_mode_accepts(subject, registration.id)?;
        self.check_references_are_live(context, &definition.references)?;
        let id = self.choose_id(registration, &definition, last_skipped_id)?;
        let version = Version {
            subject: subject.as_str().into(),
            number: self.choose_number(registration, id)?,
            id,
            guid: self.choose_guid(registration.digest, context, &definition),
            fingerprint: registration.fingerprint,
            definition,
            is_deleted: false,
        };
        let outcome = registered(&version);
        // The new version replaces the soft-deleted versions of the same schema. An import keeps them, because it
        // reproduces another registry.
        let replaced = self.subject_versions_with_id(subject, id).filter(|old| {
            registration.id.is_none() && old.is_deleted && self.referrers(old).next().is_none()
        });
        let mut records = vec![Record::Version(Arc::new(version))];
        records.extend(
            replaced.map(|old| Record::Tombstone(Key::Version(Arc::clone(&old.subject), old.number))),
        );
        let counter = Context { max_id: self.max_id(context).max(id), deleted: false };
        records.push(Record::Context(context.to_owned(), counter));
        Ok((records, outcome))
    }

    fn choose_id(
        &self,
        registration: &Registration,
        definition: &Arc<Definition>,
        last_skipped_id: i32,
    ) -> Result<i32, RegistryError> {
        let context = names::context_of(&registration.subject);
        if let Some(id) = registration.id {
            return match self.versions_with_id(context, id).next() {
                Some(other) if other.definition != *definition => Err(not_permitted(
                    format!("Overwrite new schema with id {id} is not permitted."),
                    "Another schema has that id; import into another context.",
                )),
                _ => Ok(id),
            };
        }
        let own = self.versions_with_definition(&registration.subject, definition).next_back();
        match own.or_else(|| self.find_definition(context, definition)) {
            Some(equal) if equal.context() == context => Ok(equal.id),
            _ => self.max_id(context).max(last_skipped_id).checked_add(1).ok_or_else(|| {
                not_permitted(format!("Context '{context}' has used its highest id."), "Use another context.")
            }),
        }
    }

    fn choose_number(&self, registration: &Registration, id: i32) -> Result<i32, RegistryError> {
        let subject = &registration.subject;
        if let (Some(_), Some(number)) = (registration.id, registration.version) {
            return match self.version(subject, number) {
                Some(other) if other.id != id => Err(not_permitted(
                    format!("Version {number} of subject '{subject}' already has id {}.", other.id),
                    "Delete that version permanently first.",
                )),
                _ => Ok(number),
            };
        }
        let highest =
            self.subject(subject).and_then(|found| found.latest(true)).map_or(0, |last| last.number);
        let next = highest.checked_add(1).ok_or_else(|| {
            not_permitted(
                format!("Subject '{subject}' has used its highest version."),
                "Use another subject.",
            )
        })?;
        match registration.version {
            Some(number) if number != next => {
                Err(RegistryError::new(code::INVALID_SCHEMA, "Version is not one more than previous version")
                    .with_advice(format!("Pass {next} instead of {number}, or omit it.")))
            }
            _ => Ok(next),
        }
    }

    /// The digest does not cover the schema type, and `{"type":"string"}` is both Avro and JSON Schema. The later of two
    /// definitions with one digest gets the next free guid, so that a guid never has two meanings.
    fn choose_guid(&self, digest: Guid, context: &str, definition: &Arc<Definition>) -> Guid {
        if let Some(equal) = self.find_definition(context, definition) {
            return equal.guid;
        }
        let mut guid = digest;
        while self.versions_with_guid(guid).next().is_some() {
            guid = Guid(guid.0.wrapping_add(1));
        }
        guid
    }
}

impl Version {
    /// Whether this version makes it unnecessary to register its schema with the requested id and version.
    pub fn satisfies(&self, id: Option<i32>, number: Option<i32>) -> bool {
        !self.is_deleted
            && id.is_none_or(|id| id == self.id)
            && number.is_none_or(|number| number == self.number)
    }
}

fn registered(version: &Version) -> Outcome {
    Outcome::Registered { id: version.id, version: version.number, guid: version.guid }
}

fn not_permitted(message: String, advice: impl Into<String>) -> RegistryError {
    RegistryError::new(code::NOT_PERMITTED, message).with_advice(advice)
}
