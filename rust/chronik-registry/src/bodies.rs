//! Parses and validates request bodies. Unknown fields are ignored, and `null` is the same as an absent field.

use std::collections::{BTreeMap, BTreeSet};

use chronik_coordinator::registry::{
    AssociationKey, AssociationType, Config, Metadata, Mode, Reference, RegistryError, RuleSet, SchemaType,
    code, names,
};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::annotations::to_rule_set;
use crate::limits;
use crate::request::Request;

/// A schema that is to be registered, looked up or checked.
#[derive(Debug)]
pub(crate) struct SchemaRequest {
    /// `None` stands for the schema of the newest version, with other metadata or rules.
    pub(crate) text: Option<String>,
    pub(crate) schema_type: SchemaType,
    /// Version -1 stands for the newest version.
    pub(crate) references: Vec<Reference>,
    pub(crate) metadata: Option<Metadata>,
    pub(crate) rule_set: Option<RuleSet>,
    pub(crate) id: Option<i32>,
    pub(crate) version: Option<i32>,
}

/// The associations that a topic is to get.
#[derive(Debug)]
pub(crate) struct AssociationsRequest {
    pub(crate) resource_name: String,
    pub(crate) resource_namespace: String,
    pub(crate) resource_id: String,
    pub(crate) associations: Vec<AssociationRequest>,
}

#[derive(Debug)]
pub(crate) struct AssociationRequest {
    pub(crate) key: AssociationKey,
    pub(crate) subject: String,
    /// A schema to register under the subject first.
    pub(crate) schema: Option<SchemaRequest>,
    pub(crate) normalize: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", expecting = "an object")]
struct SchemaJson {
    schema: Option<String>,
    schema_type: Option<String>,
    references: Option<Vec<Reference>>,
    metadata: Option<MetadataJson>,
    rule_set: Option<Map<String, Value>>,
    id: Option<i32>,
    version: Option<i32>,
}

#[derive(Deserialize)]
#[serde(expecting = "an object")]
struct MetadataJson {
    tags: Option<BTreeMap<String, BTreeSet<String>>>,
    properties: Option<BTreeMap<String, String>>,
    sensitive: Option<BTreeSet<String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", expecting = "an object")]
struct ConfigJson {
    compatibility: Option<String>,
    compatibility_level: Option<String>,
    alias: Option<String>,
    normalize: Option<bool>,
    validate_new_schemas: Option<bool>,
    compatibility_group: Option<String>,
    default_metadata: Option<MetadataJson>,
    override_metadata: Option<MetadataJson>,
    default_rule_set: Option<Map<String, Value>>,
    override_rule_set: Option<Map<String, Value>>,
}

#[derive(Deserialize)]
#[serde(expecting = "an object")]
struct ModeJson {
    mode: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", expecting = "an object")]
struct AssociationsJson {
    resource_name: Option<String>,
    resource_namespace: Option<String>,
    resource_id: Option<String>,
    resource_type: Option<String>,
    associations: Option<Vec<AssociationJson>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", expecting = "an object")]
struct AssociationJson {
    subject: Option<String>,
    association_type: Option<String>,
    lifecycle: Option<String>,
    frozen: Option<bool>,
    schema: Option<SchemaJson>,
    normalize: Option<bool>,
}

impl Request<'_> {
    pub(crate) fn schema_body(&self) -> Result<SchemaRequest, RegistryError> {
        self.json::<SchemaJson>()?.validate()
    }

    pub(crate) fn config_body(&self) -> Result<Config, RegistryError> {
        let body: ConfigJson = self.json()?;
        let invalid = |level: &str| {
            let message = "Invalid compatibility level. Valid values are none, backward, forward, full, \
                           backward_transitive, forward_transitive, and full_transitive";
            RegistryError::new(code::INVALID_COMPATIBILITY, message).with_advice(format!(
                "Set \"compatibility\" to one of them instead of '{}'.",
                names::excerpt(level)
            ))
        };
        let level = body.compatibility.or(body.compatibility_level);
        let level = level.map(|level| parse_name(level.to_ascii_uppercase()).ok_or_else(|| invalid(&level)));
        let config = Config {
            compatibility_level: level.transpose()?,
            alias: body.alias,
            normalize: body.normalize,
            validate_new_schemas: body.validate_new_schemas,
            compatibility_group: body.compatibility_group,
            default_metadata: body.default_metadata.map(Metadata::from),
            override_metadata: body.override_metadata.map(Metadata::from),
            default_rule_set: body.default_rule_set.map(to_rule_set),
            override_rule_set: body.override_rule_set.map(to_rule_set),
        };
        if config == Config::default() { Err(invalid("")) } else { Ok(config) }
    }

    pub(crate) fn mode_body(&self) -> Result<Mode, RegistryError> {
        let mode = self.json::<ModeJson>()?.mode.unwrap_or_default();
        parse_name(mode.to_ascii_uppercase()).ok_or_else(|| {
            let message = "Invalid mode. Valid values are READWRITE, READONLY, and IMPORT.";
            RegistryError::new(code::INVALID_MODE, message).with_advice(format!(
                "Set \"mode\" to one of them, or to READONLY_OVERRIDE, instead of '{}'.",
                names::excerpt(&mode)
            ))
        })
    }

    pub(crate) fn associations_body(&self) -> Result<AssociationsRequest, RegistryError> {
        let body: AssociationsJson = self.json()?;
        if body.resource_type.is_some_and(|given| !given.is_empty() && given != "topic") {
            return Err(invalid_association("resourceType", "must be \"topic\""));
        }
        let mut request = AssociationsRequest {
            resource_name: resource_field("resourceName", body.resource_name)?,
            resource_namespace: resource_field("resourceNamespace", body.resource_namespace)?,
            resource_id: resource_field("resourceId", body.resource_id)?,
            associations: Vec::new(),
        };
        for association in body.associations.unwrap_or_default() {
            let association = association.validate(&request)?;
            if request.associations.iter().any(|other| other.key == association.key) {
                return Err(invalid_association("associationType", "each type may occur only once"));
            }
            request.associations.push(association);
        }
        if request.associations.is_empty() {
            return Err(invalid_association("associations", "must not be empty"));
        }
        Ok(request)
    }
}

impl SchemaJson {
    fn validate(self) -> Result<SchemaRequest, RegistryError> {
        let schema_type = match self.schema_type.filter(|name| !name.is_empty()) {
            None => SchemaType::Avro,
            Some(name) => parse_name(name.to_ascii_uppercase()).ok_or_else(|| {
                RegistryError::new(
                    code::INVALID_SCHEMA,
                    format!("Invalid schema type {}", names::excerpt(&name)),
                )
                .with_advice("Set \"schemaType\" to AVRO, PROTOBUF or JSON.")
            })?,
        };
        let references = self.references.unwrap_or_default();
        if let Some(long) =
            references.iter().find(|reference| reference.name.len() > limits::REFERENCE_NAME_BYTES_MAX)
        {
            return Err(RegistryError::invalid_schema(format_args!(
                "the reference name '{}' is longer than {} bytes",
                names::excerpt(&long.name),
                limits::REFERENCE_NAME_BYTES_MAX
            ))
            .with_advice("Use a shorter name."));
        }
        Ok(SchemaRequest {
            text: self.schema.filter(|text| !text.trim().is_empty()),
            schema_type,
            references,
            metadata: self.metadata.map(Metadata::from),
            rule_set: self.rule_set.map(to_rule_set),
            // Clients send 0 or -1 for "none".
            id: self.id.filter(|id| *id > 0),
            version: self.version.filter(|version| *version > 0),
        })
    }
}

impl AssociationJson {
    fn validate(self, resource: &AssociationsRequest) -> Result<AssociationRequest, RegistryError> {
        if self.lifecycle.is_some_and(|given| !given.eq_ignore_ascii_case("WEAK"))
            || self.frozen == Some(true)
        {
            return Err(invalid_association("lifecycle", "only WEAK is supported, and it cannot be frozen"));
        }
        let association_type = match self.association_type.filter(|name| !name.is_empty()) {
            None => AssociationType::Value,
            Some(name) => parse_name(name)
                .ok_or_else(|| invalid_association("associationType", "must be \"key\" or \"value\""))?,
        };
        let subject = self.subject.filter(|subject| !subject.is_empty());
        Ok(AssociationRequest {
            key: AssociationKey {
                resource_name: resource.resource_name.clone(),
                resource_namespace: resource.resource_namespace.clone(),
                association_type,
            },
            subject: subject.ok_or_else(|| invalid_association("subject", "is required"))?,
            schema: self.schema.map(SchemaJson::validate).transpose()?,
            normalize: self.normalize.unwrap_or(false),
        })
    }
}

impl From<MetadataJson> for Metadata {
    fn from(json: MetadataJson) -> Metadata {
        Metadata {
            tags: json.tags.unwrap_or_default(),
            properties: json.properties.unwrap_or_default(),
            sensitive: json.sensitive.unwrap_or_default(),
        }
    }
}

/// Returns the variant of an enum that is serialized as `name`.
pub(crate) fn parse_name<T: DeserializeOwned>(name: String) -> Option<T> {
    serde_json::from_value(Value::String(name)).ok()
}

fn resource_field(field: &str, value: Option<String>) -> Result<String, RegistryError> {
    value.filter(|value| (1..=limits::RESOURCE_NAME_BYTES_MAX).contains(&value.len())).ok_or_else(|| {
        invalid_association(field, &format!("must have 1 to {} bytes", limits::RESOURCE_NAME_BYTES_MAX))
    })
}

fn invalid_association(field: &str, rule: &str) -> RegistryError {
    let message =
        format!("The association specified an invalid value for property: '{field}', detail: {rule}");
    RegistryError::new(code::INVALID_ASSOCIATION, message)
}
