//! Encodes and decodes the records of `__schemas`. Keys and values are JSON in the layout of Confluent's `_schemas`
//! topic, so that existing tools can read them.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::codec::DecodeError;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::association::{Association, AssociationKey};
use super::schema::{Definition, Guid, Metadata, Reference, RuleSet, SchemaType, Version};
use super::settings::{Config, Mode};
use crate::coordinator::CoordinatorRecord;

/// The key of a record. Configuration and modes are keyed by scope.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    Version(Arc<str>, i32),
    Config(String),
    Mode(String),
    Context(String),
    Association(AssociationKey),
}

/// A decoded record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Record {
    Version(Arc<Version>),
    Config(String, Box<Config>),
    Mode(String, Mode),
    Context(String, Context),
    Association(AssociationKey, Association),
    Tombstone(Key),
}

/// The state of a context. Its record is never removed, so that no id is assigned twice.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Context {
    /// The highest id that the context has ever had.
    pub(crate) max_id: i32,
    pub(crate) deleted: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "keytype", rename_all = "UPPERCASE")]
enum KeyJson {
    Schema { subject: String, version: i32, magic: u8 },
    Config { subject: Option<String>, magic: u8 },
    Mode { subject: Option<String>, magic: u8 },
    Context { context: String, magic: u8 },
    Association { resource: AssociationKey, magic: u8 },
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct VersionJson<'a> {
    subject: Cow<'a, str>,
    version: i32,
    id: i32,
    guid: Guid,
    fingerprint: Guid,
    schema_type: SchemaType,
    #[serde(default, skip_serializing_if = "<[Reference]>::is_empty")]
    references: Cow<'a, [Reference]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<Cow<'a, Metadata>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<Cow<'a, RuleSet>>,
    schema: Cow<'a, str>,
    deleted: bool,
}

#[derive(Serialize, Deserialize)]
struct ModeJson {
    mode: Mode,
}

impl Key {
    fn encode(self) -> Bytes {
        let subject = |scope: String| Some(scope).filter(|scope| !scope.is_empty());
        to_json(&match self {
            Key::Version(subject, version) => {
                KeyJson::Schema { subject: subject.to_string(), version, magic: 1 }
            }
            Key::Config(scope) => KeyJson::Config { subject: subject(scope), magic: 0 },
            Key::Mode(scope) => KeyJson::Mode { subject: subject(scope), magic: 0 },
            Key::Context(context) => KeyJson::Context { context, magic: 0 },
            Key::Association(resource) => KeyJson::Association { resource, magic: 0 },
        })
    }

    fn decode(bytes: &[u8]) -> Result<Key, DecodeError> {
        const AT: &str = "registry record key";
        Ok(match from_json(AT, bytes)? {
            KeyJson::Schema { subject, version, magic: 1 } => Key::Version(subject.into(), version),
            KeyJson::Config { subject, magic: 0 } => Key::Config(subject.unwrap_or_default()),
            KeyJson::Mode { subject, magic: 0 } => Key::Mode(subject.unwrap_or_default()),
            KeyJson::Context { context, magic: 0 } => Key::Context(context),
            KeyJson::Association { resource, magic: 0 } => Key::Association(resource),
            KeyJson::Schema { magic, .. }
            | KeyJson::Config { magic, .. }
            | KeyJson::Mode { magic, .. }
            | KeyJson::Context { magic, .. }
            | KeyJson::Association { magic, .. } => return Err(DecodeError::unknown(AT, magic)),
        })
    }
}

impl Record {
    pub(crate) fn key(&self) -> Key {
        match self {
            Record::Version(version) => Key::Version(Arc::clone(&version.subject), version.number),
            Record::Config(scope, _) => Key::Config(scope.clone()),
            Record::Mode(scope, _) => Key::Mode(scope.clone()),
            Record::Context(name, _) => Key::Context(name.clone()),
            Record::Association(key, _) => Key::Association(key.clone()),
            Record::Tombstone(key) => key.clone(),
        }
    }

    pub(crate) fn encode(&self) -> CoordinatorRecord {
        let value = match self {
            Record::Version(version) => Some(to_json(&VersionJson::from_version(version))),
            Record::Config(_, config) => Some(to_json(config)),
            Record::Mode(_, mode) => Some(to_json(&ModeJson { mode: *mode })),
            Record::Context(_, context) => Some(to_json(context)),
            Record::Association(_, association) => Some(to_json(association)),
            Record::Tombstone(_) => None,
        };
        CoordinatorRecord { key: self.key().encode(), value }
    }

    pub(crate) fn decode(record: &CoordinatorRecord) -> Result<Record, DecodeError> {
        const AT: &str = "registry record value";
        let key = Key::decode(&record.key)?;
        let Some(value) = &record.value else { return Ok(Record::Tombstone(key)) };
        Ok(match key {
            Key::Version(subject, number) => Record::Version(Arc::new(
                from_json::<VersionJson<'static>>(AT, value)?.into_version(subject, number),
            )),
            Key::Config(scope) => Record::Config(scope, from_json(AT, value)?),
            Key::Mode(scope) => Record::Mode(scope, from_json::<ModeJson>(AT, value)?.mode),
            Key::Context(name) => Record::Context(name, from_json(AT, value)?),
            Key::Association(key) => Record::Association(key, from_json(AT, value)?),
        })
    }
}

impl VersionJson<'_> {
    fn from_version(version: &Version) -> VersionJson<'_> {
        let definition = &*version.definition;
        VersionJson {
            subject: Cow::Borrowed(&version.subject),
            version: version.number,
            id: version.id,
            guid: version.guid,
            fingerprint: version.fingerprint,
            schema_type: definition.schema_type,
            references: Cow::Borrowed(&definition.references),
            metadata: definition.metadata.as_ref().map(Cow::Borrowed),
            rule_set: definition.rule_set.as_ref().map(Cow::Borrowed),
            schema: Cow::Borrowed(&definition.text),
            deleted: version.is_deleted,
        }
    }

    /// Takes the subject and the number from the key; the value repeats them only for other tools.
    fn into_version(self, subject: Arc<str>, number: i32) -> Version {
        let definition = Arc::new(Definition {
            text: self.schema.into_owned(),
            schema_type: self.schema_type,
            references: self.references.into_owned(),
            metadata: self.metadata.map(Cow::into_owned),
            rule_set: self.rule_set.map(Cow::into_owned),
        });
        let (id, guid, fingerprint) = (self.id, self.guid, self.fingerprint);
        Version { subject, number, id, guid, fingerprint, definition, is_deleted: self.deleted }
    }
}

/// Returns the bytes that a record contributes to the size of the state.
pub(super) fn stored_bytes(record: &CoordinatorRecord) -> usize {
    if record.value.is_some() { record.size_bytes() } else { 0 }
}

fn to_json(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect("every map in a record has string keys").into()
}

/// The error is not `Inconsistent`, because a later release may understand the record, and a replica that skipped it
/// would diverge.
fn from_json<T: DeserializeOwned>(at: &'static str, bytes: &[u8]) -> Result<T, DecodeError> {
    serde_json::from_slice(bytes).map_err(|error| DecodeError::unknown(at, error.column() as u64))
}
