//! Checks the records of one batch against one state of the Schema Registry. It does no I/O and can run on any
//! thread; `schema_validator` decides which state is recent enough.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Weak};

use chronik_coordinator::registry::names;
use chronik_metadata::{SchemaValidation, SubjectNameStrategy};
use chronik_schema::framing::{Frame, KEY_HEADER, SchemaId, VALUE_HEADER};
use chronik_schema::{Schema, SchemaError};
use chronik_wire::batch::{BatchError, BatchView, Headers, RecordStream};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::produce::BatchIndexAndErrorMessage;

use crate::limits::{RECORD_ERROR_MESSAGES_MAX, SCHEMAS_CACHED_PER_BATCH_MAX};
use crate::shard::produce::record_rules::BatchRejection;
use crate::shard::schemas::view::{FoundSchema, RegistryView};
use crate::state::schemas::node::NodeSchemas;

/// The rules of one topic, and the registry that they refer to.
#[derive(Clone)]
pub(super) struct SchemaRules {
    pub(super) topic: Arc<str>,
    pub(super) settings: SchemaValidation,
    pub(super) registry: RegistryView,
    pub(super) schemas: Arc<NodeSchemas>,
}

/// Why a batch has not passed.
pub(super) enum CheckError {
    Rejected(BatchRejection),
    /// A record needs more memory than the check was given.
    RecordTooLarge,
}

impl From<BatchError> for CheckError {
    fn from(error: BatchError) -> Self {
        match error {
            BatchError::DecompressionBomb { .. } => CheckError::RecordTooLarge,
            error => CheckError::Rejected(error.into()),
        }
    }
}

impl SchemaRules {
    /// Whether the check needs more of a schema than its id and its subjects.
    pub(super) fn parses_schemas(&self) -> bool {
        let SchemaValidation { key, value, checks_content } = self.settings;
        checks_content
            || [key, value].into_iter().flatten().any(|strategy| strategy != SubjectNameStrategy::Topic)
    }

    /// Checks each record, until [`RECORD_ERROR_MESSAGES_MAX`] have failed or `is_cancelled` returns true.
    pub(super) fn check(
        &self,
        batch: &BatchView,
        record_bytes_max: usize,
        is_cancelled: impl Fn() -> bool,
    ) -> Result<(), CheckError> {
        let checker = |part, header, strategy| PartChecker {
            rules: self,
            part,
            header,
            strategy,
            known: BTreeMap::new(),
        };
        let mut keys = self.settings.key.map(|strategy| checker("key", KEY_HEADER, strategy));
        let mut values = self.settings.value.map(|strategy| checker("value", VALUE_HEADER, strategy));
        let mut errors = Vec::new();
        for (index, record) in (0..).zip(RecordStream::new(batch, record_bytes_max)?) {
            if is_cancelled() {
                return Err(CheckError::Rejected(ErrorCode::REQUEST_TIMED_OUT.into()));
            }
            let record = record?;
            let parts = [(&mut keys, &record.key), (&mut values, &record.value)];
            let error = parts.into_iter().find_map(|(checker, data)| {
                let checker = checker.as_mut()?;
                let reason = checker.check(data.as_deref()?, &record.headers).err()?;
                Some(format!("The {} failed schema validation: {reason}", checker.part))
            });
            errors.extend(error.map(|message| (index, message)));
            if errors.len() == RECORD_ERROR_MESSAGES_MAX {
                break;
            }
        }
        let Some((index, first)) = errors.first() else { return Ok(()) };
        let message = Some(format!("One or more records have been rejected. Record {index}: {first}"));
        let record_errors = errors.into_iter().map(|(batch_index, message)| BatchIndexAndErrorMessage {
            batch_index,
            batch_index_error_message: Some(message),
        });
        Err(CheckError::Rejected(BatchRejection {
            code: ErrorCode::INVALID_RECORD,
            message,
            record_errors: record_errors.collect(),
        }))
    }

    fn require_subject(&self, found: &FoundSchema, id: SchemaId, subject: &str) -> Result<(), String> {
        if self.registry.with(|state| found.is_registered_under(state, subject)) {
            return Ok(());
        }
        Err(format!(
            "schema {id} is not registered under subject '{}'; register it there, or use the same subject \
             name strategy for the producer and the topic",
            names::excerpt(subject)
        ))
    }

    /// Returns the subject that `name` is an alias of, or else `name`.
    fn resolve_alias(&self, name: &str) -> String {
        self.registry.with(|state| state.resolve_alias(name))
    }
}

/// Checks either the keys or the values of a batch.
struct PartChecker<'a> {
    rules: &'a SchemaRules,
    /// `key` or `value`.
    part: &'static str,
    header: &'static str,
    strategy: SubjectNameStrategy,
    /// The schemas of earlier records, so that the registry is not locked for each record.
    known: BTreeMap<SchemaId, KnownSchema>,
}

struct KnownSchema {
    found: FoundSchema,
    /// Only the node's cache keeps a parsed schema alive between records, so that its limit bounds their memory.
    parsed: Weak<Schema>,
    /// The message indexes whose subject was last found to have this schema.
    accepted_message: Option<Vec<i32>>,
}

impl KnownSchema {
    fn parse(&mut self, schemas: &NodeSchemas) -> Result<Arc<Schema>, SchemaError> {
        if let Some(schema) = self.parsed.upgrade() {
            return Ok(schema);
        }
        schemas.parse(&self.found.source).inspect(|schema| self.parsed = Arc::downgrade(schema))
    }
}

impl PartChecker<'_> {
    fn check(&mut self, data: &[u8], headers: &Headers) -> Result<(), String> {
        let header = headers.iter().filter(|header| header.key == self.header.as_bytes()).last();
        let header = header.and_then(|header| header.value);
        let frame = Frame::read(header.as_deref(), data).map_err(|error| error.to_string())?;
        let (rules, strategy, id) = (self.rules, self.strategy, frame.id);
        let known = self.look_up(id)?;
        if strategy == SubjectNameStrategy::Topic && !rules.settings.checks_content {
            return Ok(());
        }
        let schema =
            known.parse(&rules.schemas).map_err(|error| format!("schema {id} cannot be parsed: {error}"))?;
        let (message, payload) = frame.body(schema.format()).map_err(|error| error.to_string())?;
        if strategy != SubjectNameStrategy::Topic && known.accepted_message.as_ref() != Some(&message) {
            let name = schema.record_name(&message).ok_or_else(|| {
                format!(
                    "schema {id} gives the record no name, which the topic's subject name strategy needs; use a named \
                     Avro type, a JSON schema with a title, or a Protobuf message that the schema defines"
                )
            })?;
            let subject = if strategy == SubjectNameStrategy::Record {
                name
            } else {
                format!("{}-{name}", rules.topic)
            };
            rules.require_subject(&known.found, id, &rules.resolve_alias(&subject))?;
            known.accepted_message = Some(message.clone());
        }
        if rules.settings.checks_content {
            schema
                .validate(&message, payload)
                .map_err(|error| format!("it does not match schema {id}: {error}"))?;
        }
        Ok(())
    }

    /// Finds a schema. If the subject depends only on the topic, this also checks the subject.
    fn look_up(&mut self, id: SchemaId) -> Result<&mut KnownSchema, String> {
        if self.known.len() == SCHEMAS_CACHED_PER_BATCH_MAX && !self.known.contains_key(&id) {
            self.known.clear();
        }
        let entry = match self.known.entry(id) {
            Entry::Occupied(entry) => return Ok(entry.into_mut()),
            Entry::Vacant(entry) => entry,
        };
        let rules = self.rules;
        let subject = (self.strategy == SubjectNameStrategy::Topic)
            .then(|| rules.resolve_alias(&format!("{}-{}", rules.topic, self.part)));
        let found =
            rules.registry.find_schema(id, subject.as_deref().unwrap_or_default()).ok_or_else(|| {
                format!("schema {id} is not registered; register it in the Schema Registry of this cluster")
            })?;
        if let Some(subject) = &subject {
            rules.require_subject(&found, id, subject)?;
        }
        Ok(entry.insert(KnownSchema { found, parsed: Weak::new(), accepted_message: None }))
    }
}
