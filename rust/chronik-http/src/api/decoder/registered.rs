//! Decodes the keys and values that name a schema of the Schema Registry.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_broker::schemas::SchemaSource;
use chronik_schema::framing::{Frame, SchemaId};
use serde_json::{Value, json};

use super::output::{decode_payload, with_result};
use crate::api::subjects::Registry;
use crate::context::RequestContext;
use crate::limits;
use crate::response::HttpError;

/// A schema that the client may read, and the version under which it is shown.
#[derive(Clone)]
struct ResolvedSchema {
    subject: Arc<str>,
    version: i32,
    /// Only the node's cache keeps the parsed schema, so that its limit bounds the memory.
    source: SchemaSource,
}

pub(super) struct RegistryDecoder<'a> {
    context: &'a RequestContext<'a>,
    topic: &'a str,
    /// Read for the first schema id, so that other records do not depend on the registry.
    registry: Option<Result<Registry, HttpError>>,
    /// By id and "key" or "value"; at most [`limits::RESOLVED_SCHEMAS_MAX`].
    schemas: BTreeMap<(SchemaId, &'static str), Result<ResolvedSchema, String>>,
}

impl<'a> RegistryDecoder<'a> {
    pub(super) fn new(context: &'a RequestContext<'a>, topic: &'a str) -> RegistryDecoder<'a> {
        RegistryDecoder { context, topic, registry: None, schemas: BTreeMap::new() }
    }

    /// Returns the subject, version and format of the frame's schema, and the JSON text or the reason why there is none.
    pub(super) async fn decode(&mut self, frame: &Frame<'_>, part: &'static str) -> Value {
        let ResolvedSchema { subject, version, source } = match self.resolve(frame.id, part).await {
            Ok(resolved) => resolved,
            Err(problem) => return json!({ "problem": problem }),
        };
        let schema = match self.context.state().schemas.parse(&source) {
            Ok(schema) => schema,
            Err(error) => return json!({ "problem": format!("schema {} is invalid: {error}", frame.id) }),
        };
        let body = frame.body(schema.format()).map_err(|error| error.to_string());
        let result = body.and_then(|(message, payload)| decode_payload(&schema, &message, payload));
        with_result(
            json!({ "subject": &*subject, "version": version, "format": schema.format().name() }),
            result,
        )
    }

    async fn resolve(&mut self, id: SchemaId, part: &'static str) -> Result<ResolvedSchema, String> {
        let registry = match &mut self.registry {
            Some(registry) => registry,
            unread => unread.insert(Registry::read(self.context).await),
        };
        let registry = registry.as_ref().map_err(|error| error.message.clone())?;
        if self.schemas.len() >= limits::RESOLVED_SCHEMAS_MAX {
            self.schemas.clear();
        }
        let look_up = || find_schema(self.context, registry, id, &format!("{}-{part}", self.topic));
        self.schemas.entry((id, part)).or_insert_with(look_up).clone()
    }
}

/// Several subjects may use a schema. The topic's own subject is preferred, and then versions that are not deleted.
fn find_schema(
    context: &RequestContext<'_>,
    registry: &Registry,
    id: SchemaId,
    topic_subject: &str,
) -> Result<ResolvedSchema, String> {
    let found = (registry.view.find_schema(id, topic_subject))
        .ok_or_else(|| format!("schema {id} is not in this cluster's Schema Registry"))?;
    let readable = registry.view.with(|state| {
        let mut versions = found.uses(state);
        versions.sort_by_key(|version| (&*version.subject != topic_subject, version.is_deleted));
        registry.access.first_readable(state, versions).cloned()
    });
    let version = readable.ok_or_else(|| {
        let principal = &context.client.principal;
        format!("{principal} is not authorized to read schema {id}; add an ACL that allows DESCRIBE on its subject")
    })?;
    Ok(ResolvedSchema {
        subject: Arc::clone(&version.subject),
        version: version.number,
        source: found.source,
    })
}
