//! Turns the schema of a request into the definition that the registry would store, and finds the version of a subject
//! that is equal to it.
//!
//! A [`Draft`] is everything that depends on the registry's state, taken at one moment. A [`Candidate`] is a draft that
//! has been parsed, which happens without a lock on the state.

use std::sync::Arc;

use chronik_broker::schemas::{SchemaSource, SubjectAccess};
use chronik_broker::security::Operation;
use chronik_coordinator::registry::{
    Basis, Definition, Guid, Mode, Reference, Registration, RegistryError, RegistryState, Version, code,
    limits, names,
};
use chronik_schema::{Format, Schema};
use md5::{Digest, Md5};

use crate::annotations::{merge_metadata, merge_rule_sets};
use crate::bodies::SchemaRequest;
use crate::session::Session;

/// A request's schema with its references resolved and its metadata and rules merged.
pub(crate) struct Draft<'a> {
    pub(crate) subject: &'a str,
    pub(crate) request: &'a SchemaRequest,
    pub(crate) basis: Basis,
    pub(crate) source: SchemaSource,
    normalize: bool,
}

/// A parsed draft.
pub(crate) struct Candidate<'a> {
    pub(crate) draft: Draft<'a>,
    pub(crate) schema: Schema,
    /// The definition with the text that would be stored.
    pub(crate) definition: Arc<Definition>,
    fingerprint: Guid,
}

impl<'a> Draft<'a> {
    pub(crate) fn new(
        state: &RegistryState,
        access: &SubjectAccess,
        (subject, request): (&'a str, &'a SchemaRequest),
        normalize: bool,
    ) -> Result<Draft<'a>, RegistryError> {
        let (context, config) = (names::context_of(subject), state.effective_config(subject));
        // An import reproduces the schema of another registry, so nothing is added to it or changed.
        let is_import = request.id.is_some();
        let normalize = !is_import && (normalize || config.normalize == Some(true));
        let previous =
            state.subject(subject).and_then(|found| found.latest(false)).map(|last| &*last.definition);
        let mut definition = match (&request.text, previous) {
            (Some(text), _) => Definition {
                text: text.clone(),
                schema_type: request.schema_type,
                references: pin_references(state, access, context, &request.references)?,
                metadata: None,
                rule_set: None,
            },
            (None, Some(previous)) if request.metadata.is_some() || request.rule_set.is_some() => {
                previous.clone()
            }
            (None, _) => {
                return Err(RegistryError::new(code::INVALID_SCHEMA, "Empty schema")
                    .with_advice("Put its text into the field \"schema\"."));
            }
        };
        if normalize {
            definition.references.sort();
        }
        let (metadata, rule_set) = (request.metadata.as_ref(), request.rule_set.as_ref());
        if is_import {
            (definition.metadata, definition.rule_set) =
                (merge_metadata([metadata]), merge_rule_sets([rule_set]));
        } else {
            let metadata = metadata.or_else(|| previous?.metadata.as_ref());
            let rule_set = rule_set.or_else(|| previous?.rule_set.as_ref());
            definition.metadata = merge_metadata([
                config.default_metadata.as_ref(),
                metadata,
                config.override_metadata.as_ref(),
            ]);
            definition.rule_set = merge_rule_sets([
                config.default_rule_set.as_ref(),
                rule_set,
                config.override_rule_set.as_ref(),
            ]);
        }
        let basis = state.basis(subject, &definition.references)?;
        let source = SchemaSource::resolve(state, context, &Arc::new(definition))?;
        Ok(Draft { subject, request, basis, source, normalize })
    }

    pub(crate) fn parse(self, session: &Session<'_>) -> Result<Candidate<'a>, RegistryError> {
        let schema = self.source.parse(session.imports()).map_err(RegistryError::invalid_schema)?;
        let normalized = schema.normalized_text();
        let fingerprint = finish(Md5::new_with_prefix(&normalized));
        let mut definition = Definition::clone(self.source.definition());
        if self.normalize {
            definition.text = normalized;
        } else if self.request.id.is_none() {
            schema.text().clone_into(&mut definition.text);
        }
        Ok(Candidate { draft: self, schema, definition: Arc::new(definition), fingerprint })
    }
}

impl Candidate<'_> {
    /// Returns the live version that makes a registration unnecessary.
    pub(crate) fn find_registered(&self, session: &Session<'_>) -> Option<Arc<Version>> {
        let (config, request) = (&self.draft.basis.config, self.draft.request);
        // Otherwise a change to the configured metadata or rules could never reach an existing schema.
        let must_match_merged = request.id.is_some()
            || config.default_metadata.as_ref().or(config.override_metadata.as_ref()).is_some()
            || config.default_rule_set.as_ref().or(config.override_rule_set.as_ref()).is_some();
        self.find(session, must_match_merged, |version| version.satisfies(request.id, request.version))
    }

    /// Returns the version that a lookup finds. Live versions take precedence over soft-deleted ones.
    pub(crate) fn look_up(&self, session: &Session<'_>, include_deleted: bool) -> Option<Arc<Version>> {
        let live = self.find(session, false, |version| !version.is_deleted);
        live.or_else(|| include_deleted.then(|| self.find(session, false, |version| version.is_deleted))?)
    }

    /// Rejects invalid names and defaults. An import may have them, because older registries accepted them.
    pub(crate) fn validate_as_new(&self) -> Result<(), RegistryError> {
        let Basis { config, mode, .. } = &self.draft.basis;
        let is_strict = *mode != Mode::Import && config.validate_new_schemas != Some(false);
        self.schema.violation().filter(|_| is_strict).map_or(Ok(()), |violation| {
            Err(RegistryError::invalid_schema(violation)
                .with_advice("Correct the schema, or set \"validateNewSchemas\" to false for the subject."))
        })
    }

    pub(crate) fn to_registration(&self) -> Registration {
        Registration {
            subject: self.draft.subject.to_owned(),
            definition: Definition::clone(&self.definition),
            digest: digest(&self.definition),
            fingerprint: self.fingerprint,
            id: self.draft.request.id,
            version: self.draft.request.version,
            basis: self.draft.basis.clone(),
        }
    }

    /// Returns the newest eligible version with exactly this definition, or else the newest that is printed the same, or
    /// else the newest that is equivalent.
    fn find(
        &self,
        session: &Session<'_>,
        must_match_merged: bool,
        is_eligible: impl Fn(&Version) -> bool,
    ) -> Option<Arc<Version>> {
        let subject = self.draft.subject;
        let exact = session.view.with(|state| {
            state
                .versions_with_definition(subject, &self.definition)
                .rfind(|version| is_eligible(version))
                .cloned()
        });
        let is_candidate = |version: &Version| {
            is_eligible(version)
                && version.definition.schema_type == self.definition.schema_type
                && self.has_annotations_of(&version.definition, must_match_merged)
        };
        let printed_the_same = || {
            let similar: Vec<Arc<Version>> = session
                .view
                .with(|state| state.versions_with_fingerprint(subject, self.fingerprint).cloned().collect());
            similar.into_iter().rfind(|version| is_candidate(version) && self.has_text_of(session, version))
        };
        // Stored fingerprints come from the printed text, so they do not lead to these versions.
        let equivalent = || {
            let all: Vec<Arc<Version>> = session.view.with(|state| {
                state.subject(subject).into_iter().flat_map(|found| found.versions()).cloned().collect()
            });
            all.into_iter().rfind(|version| is_candidate(version) && self.is_equivalent_to(session, version))
        };
        exact.or_else(printed_the_same).or_else(equivalent)
    }

    /// Unless `must_match_merged` is set, metadata and rules that the request leaves out match any.
    fn has_annotations_of(&self, other: &Definition, must_match_merged: bool) -> bool {
        let request = self.draft.request;
        let as_requested = || {
            request.metadata.as_ref().is_none_or(|given| merge_metadata([Some(given)]) == other.metadata)
                && request
                    .rule_set
                    .as_ref()
                    .is_none_or(|given| merge_rule_sets([Some(given)]) == other.rule_set)
        };
        (self.definition.metadata == other.metadata && self.definition.rule_set == other.rule_set)
            || (!must_match_merged && as_requested())
    }

    fn has_references_of(&self, other: &Definition) -> bool {
        let mut references = other.references.clone();
        if self.draft.normalize {
            references.sort();
        }
        self.definition.references == references
    }

    fn has_text_of(&self, session: &Session<'_>, version: &Version) -> bool {
        let (own, other) = (&*self.definition, &*version.definition);
        let is_equal_as_parsed = |parsed: Arc<Schema>| {
            if self.draft.normalize {
                parsed.normalized_text() == own.text
            } else {
                parsed.text() == self.schema.text()
            }
        };
        self.has_references_of(other)
            && (own.text == other.text || session.parse_version(version).is_ok_and(is_equal_as_parsed))
    }

    fn is_equivalent_to(&self, session: &Session<'_>, version: &Version) -> bool {
        // The classes that Avro generates for Java send their schema with the referenced types inline.
        let may_be_inline = self.schema.format() == Format::Avro && self.definition.references.is_empty();
        (may_be_inline || self.has_references_of(&version.definition))
            && self.schema.may_be_equivalent(&version.definition.text)
            && (session.parse_version(version))
                .is_ok_and(|other| self.schema.is_equivalent(&other, self.draft.normalize))
    }
}

/// Replaces version -1 with the newest version, and authorizes the references. A client that may read a schema may also
/// read its references, so the registering client must be allowed to read each of them.
fn pin_references(
    state: &RegistryState,
    access: &SubjectAccess,
    context: &str,
    references: &[Reference],
) -> Result<Vec<Reference>, RegistryError> {
    if references.len() > limits::DEPENDENCIES_MAX {
        return Err(RegistryError::invalid_schema(format_args!("it has {} references", references.len()))
            .with_advice(format!("Use at most {}.", limits::DEPENDENCIES_MAX)));
    }
    let pin = |reference: &Reference| {
        let subject = names::qualify(context, &reference.subject);
        names::check_subject(&subject).map_err(RegistryError::invalid_schema)?;
        let number = Some(reference.version).filter(|number| *number != -1);
        let found = state.find_version(&subject, number, number.is_some()).ok();
        if !found.is_some_and(|version| access.may_read_version(state, version)) {
            access.authorize(Operation::Describe, &subject)?;
        }
        Ok(Reference {
            version: found.map_or(reference.version, |version| version.number),
            ..reference.clone()
        })
    };
    references.iter().map(pin).collect()
}

/// Returns the MD5 of the text, the references, the metadata and the rule set, as Confluent computes a guid.
fn digest(definition: &Definition) -> Guid {
    let mut hasher = Md5::new_with_prefix(&definition.text);
    for reference in &definition.references {
        hasher.update(&reference.name);
        hasher.update(&reference.subject);
        hasher.update(reference.version.to_be_bytes());
    }
    if let Some(metadata) = &definition.metadata {
        let tags = metadata.tags.iter().flat_map(|(path, tags)| std::iter::once(path).chain(tags));
        let properties = metadata.properties.iter().flat_map(|(name, value)| [name, value]);
        tags.chain(properties).chain(&metadata.sensitive).for_each(|text| hasher.update(text));
    }
    if let Some(rule_set) = &definition.rule_set {
        hasher.update(rule_set.0.get());
    }
    finish(hasher)
}

fn finish(hasher: Md5) -> Guid {
    Guid(u128::from_be_bytes(hasher.finalize().into()))
}
