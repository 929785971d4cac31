//! The JSON of schemas and versions in responses.

use std::borrow::Cow;
use std::ops::Not;

use chronik_coordinator::registry::{Guid, Metadata, Reference, RegistryError, RuleSet, SchemaType, Version};
use serde::Serialize;

use crate::response::Response;
use crate::session::Session;

/// A schema without its id, or a version if `version` is set. Empty fields are left out.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SchemaJson<'a> {
    #[serde(flatten)]
    version: Option<VersionJson<'a>>,
    guid: Guid,
    schema_type: SchemaType,
    #[serde(skip_serializing_if = "<[Reference]>::is_empty")]
    references: &'a [Reference],
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<&'a Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<&'a RuleSet>,
    schema: Cow<'a, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_id: Option<i32>,
    #[serde(skip_serializing_if = "<[String]>::is_empty")]
    pub(super) aliases: &'a [String],
}

#[derive(Serialize)]
struct VersionJson<'a> {
    subject: &'a str,
    version: i32,
    id: i32,
    #[serde(skip_serializing_if = "Not::not")]
    deleted: bool,
}

impl Session<'_> {
    pub(super) fn render_version(&self, version: &Version) -> Result<Response, RegistryError> {
        Ok(Response::json(&self.version_json(version)?))
    }

    /// Responds with the schema of a version, without the subject, version and id.
    pub(super) fn render_schema(
        &self,
        version: &Version,
        max_id: Option<i32>,
    ) -> Result<Response, RegistryError> {
        Ok(Response::json(&SchemaJson { version: None, max_id, ..self.version_json(version)? }))
    }

    pub(super) fn render_text(&self, version: &Version) -> Result<Response, RegistryError> {
        Ok(Response::text(self.formatted_text(version)?.into_owned()))
    }

    pub(super) fn version_json<'v>(&self, version: &'v Version) -> Result<SchemaJson<'v>, RegistryError> {
        let Version { subject, number, id, guid, definition, is_deleted, .. } = version;
        Ok(SchemaJson {
            version: Some(VersionJson { subject, version: *number, id: *id, deleted: *is_deleted }),
            guid: *guid,
            schema_type: definition.schema_type,
            references: &definition.references,
            metadata: definition.metadata.as_ref(),
            rule_set: definition.rule_set.as_ref(),
            schema: self.formatted_text(version)?,
            max_id: None,
            aliases: &[],
        })
    }

    /// Returns the stored text or, with `format=serialized`, the descriptor of a Protobuf schema.
    fn formatted_text<'v>(&self, version: &'v Version) -> Result<Cow<'v, str>, RegistryError> {
        let is_serialized =
            self.parameters.get("format").is_some_and(|name| name.eq_ignore_ascii_case("serialized"));
        if is_serialized
            && version.definition.schema_type == SchemaType::Protobuf
            && let Some(descriptor) = self.parse_version(version)?.serialized()
        {
            return Ok(Cow::Owned(descriptor));
        }
        Ok(Cow::Borrowed(&version.definition.text))
    }
}
