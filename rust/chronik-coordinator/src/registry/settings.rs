//! The configuration and the mode of a subject or context.

use serde::{Deserialize, Serialize};

use super::schema::{Metadata, RuleSet};

/// The earlier versions that a new one must be compatible with, and in which direction.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Compatibility {
    None,
    #[default]
    Backward,
    BackwardTransitive,
    Forward,
    ForwardTransitive,
    Full,
    FullTransitive,
}

impl Compatibility {
    /// Whether the new schema must read what earlier ones wrote.
    pub fn is_backward(self) -> bool {
        matches!(self, Self::Backward | Self::BackwardTransitive | Self::Full | Self::FullTransitive)
    }

    /// Whether earlier schemas must read what the new one writes.
    pub fn is_forward(self) -> bool {
        matches!(self, Self::Forward | Self::ForwardTransitive | Self::Full | Self::FullTransitive)
    }

    /// Whether every live version counts, instead of only the newest.
    pub fn is_transitive(self) -> bool {
        matches!(self, Self::BackwardTransitive | Self::ForwardTransitive | Self::FullTransitive)
    }
}

/// The writes that a subject accepts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    #[default]
    #[serde(rename = "READWRITE")]
    ReadWrite,
    /// Rejects registration and deletion.
    #[serde(rename = "READONLY")]
    ReadOnly,
    /// Like `ReadOnly`, and takes precedence over the modes of narrower scopes.
    #[serde(rename = "READONLY_OVERRIDE")]
    ReadOnlyOverride,
    /// Takes the id and version from the request, and checks no compatibility.
    #[serde(rename = "IMPORT")]
    Import,
}

/// The configuration of one scope. A field that is not set is inherited from the enclosing scope.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Config {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_level: Option<Compatibility>,
    /// The subject that this one is another name for. It is not inherited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alias: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub normalize: Option<bool>,
    /// Unless this is false, a new Avro schema must have valid names and defaults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate_new_schemas: Option<bool>,
    /// A metadata property. Only versions that have the same value for it are compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_group: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub override_metadata: Option<Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_rule_set: Option<RuleSet>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub override_rule_set: Option<RuleSet>,
}

impl Config {
    /// Fills the fields that are not set from `fallback`.
    pub fn or(self, fallback: &Config) -> Config {
        Config {
            compatibility_level: self.compatibility_level.or(fallback.compatibility_level),
            alias: self.alias.or_else(|| fallback.alias.clone()),
            normalize: self.normalize.or(fallback.normalize),
            validate_new_schemas: self.validate_new_schemas.or(fallback.validate_new_schemas),
            compatibility_group: self.compatibility_group.or_else(|| fallback.compatibility_group.clone()),
            default_metadata: self.default_metadata.or_else(|| fallback.default_metadata.clone()),
            override_metadata: self.override_metadata.or_else(|| fallback.override_metadata.clone()),
            default_rule_set: self.default_rule_set.or_else(|| fallback.default_rule_set.clone()),
            override_rule_set: self.override_rule_set.or_else(|| fallback.override_rule_set.clone()),
        }
    }
}
