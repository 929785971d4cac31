//! A schema as the registry stores it, and the version of a subject that uses it.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;

use super::names;

/// The format of a schema.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum SchemaType {
    #[default]
    Avro,
    Protobuf,
    Json,
}

/// A 128-bit digest, written as a UUID. A schema's guid identifies it in all contexts.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Guid(pub u128);

impl Guid {
    /// Parses a UUID in its hyphenated form.
    pub fn parse(text: &str) -> Option<Guid> {
        if !text.split('-').map(str::len).eq([8, 4, 4, 4, 12]) {
            return None;
        }
        let mut digits = text.chars().filter(|character| *character != '-');
        digits.try_fold(0, |value, digit| Some(value << 4 | u128::from(digit.to_digit(16)?))).map(Guid)
    }
}

impl fmt::Display for Guid {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hex = format!("{:032x}", self.0);
        write!(formatter, "{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
    }
}

impl fmt::Debug for Guid {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}

impl Serialize for Guid {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Guid {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Guid, D::Error> {
        Guid::parse(&String::deserialize(deserializer)?).ok_or_else(|| serde::de::Error::custom("not a UUID"))
    }
}

/// A schema's reference to a version of a subject.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Reference {
    /// The full name of an Avro type, the path of a Protobuf import, or the text of a JSON Schema `$ref`.
    pub name: String,
    /// The subject. Unless it names a context, it is in the context of the referring schema.
    pub subject: String,
    pub version: i32,
}

/// Annotations that are stored with a schema.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Metadata {
    /// The tags of each field path.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, BTreeSet<String>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub properties: BTreeMap<String, String>,
    /// The names of the properties that clients must not log.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub sensitive: BTreeSet<String>,
}

/// The rules that clients run on records, as JSON. The registry stores them and never runs them.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct RuleSet(pub Box<RawValue>);

impl Ord for RuleSet {
    fn cmp(&self, other: &RuleSet) -> Ordering {
        self.0.get().cmp(other.0.get())
    }
}

impl PartialOrd for RuleSet {
    fn partial_cmp(&self, other: &RuleSet) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for RuleSet {
    fn eq(&self, other: &RuleSet) -> bool {
        self.0.get() == other.0.get()
    }
}

impl Eq for RuleSet {}

/// Everything that makes up a schema. Equal definitions have one id in a context, and one guid.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Definition {
    pub text: String,
    pub schema_type: SchemaType,
    pub references: Vec<Reference>,
    pub metadata: Option<Metadata>,
    pub rule_set: Option<RuleSet>,
}

impl Definition {
    /// Returns the value of a metadata property.
    pub fn property(&self, name: &str) -> Option<&str> {
        self.metadata.as_ref()?.properties.get(name).map(String::as_str)
    }
}

/// One version of a subject.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Version {
    /// The qualified subject.
    pub subject: Arc<str>,
    pub number: i32,
    /// The schema's id in the subject's context.
    pub id: i32,
    pub guid: Guid,
    /// A digest of the normalized text, by which a lookup finds equivalent versions without parsing all of them.
    pub fingerprint: Guid,
    pub definition: Arc<Definition>,
    /// Whether the version is soft-deleted. Its id still resolves.
    pub is_deleted: bool,
}

impl Version {
    /// Returns the context of the subject.
    pub fn context(&self) -> &str {
        names::context_of(&self.subject)
    }
}
