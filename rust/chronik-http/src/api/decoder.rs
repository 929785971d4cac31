//! Decodes the keys and values that name a schema of the Schema Registry.

use std::collections::BTreeMap;
use std::io::Cursor;
use std::sync::Arc;

use chronik_schema::Schema;
use chronik_schema::framing::{Frame, KEY_HEADER, SchemaId, VALUE_HEADER};
use chronik_wire::batch::Record;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::subjects::Registry;
use crate::context::RequestContext;
use crate::limits;
use crate::response::HttpError;

/// A schema that the client may read, and the version under which it is shown.
#[derive(Clone)]
struct ResolvedSchema {
    subject: Arc<str>,
    version: i32,
    schema: Arc<Schema>,
}

/// Decodes the records of one response.
pub(super) struct Decoder<'a> {
    context: &'a RequestContext<'a>,
    topic: &'a str,
    deadline: Instant,
    /// Read for the first schema id, so that other records do not depend on the registry.
    registry: Option<Result<Registry, HttpError>>,
    /// By id and "key" or "value". There are at most two entries per record of the response.
    schemas: BTreeMap<(SchemaId, &'static str), Result<ResolvedSchema, String>>,
}

impl<'a> Decoder<'a> {
    pub(super) fn new(context: &'a RequestContext<'a>, topic: &'a str) -> Decoder<'a> {
        let deadline = Instant::now() + limits::DECODE_TIMEOUT;
        Decoder { context, topic, deadline, registry: None, schemas: BTreeMap::new() }
    }

    /// Adds the field `decoded` to the key and the value in `shown`, if they have a schema id. It contains the
    /// JSON text, or the reason why there is none.
    pub(super) async fn annotate(&mut self, record: &Record, shown: &mut Value) {
        for (part, header_name, data) in
            [("key", KEY_HEADER, &record.key), ("value", VALUE_HEADER, &record.value)]
        {
            let Some(data) = data else { continue };
            let header = record.headers.iter().filter(|header| header.key == header_name.as_bytes()).last();
            let header = header.and_then(|header| header.value);
            shown[part]["decoded"] = match (Frame::read(header.as_deref(), data), &header) {
                // No schema has such an id, but many binary numbers begin with these bytes.
                (Ok(Frame { id: SchemaId::Id(..=0), .. }) | Err(_), None) => continue,
                (Ok(frame), _) => self.decode(&frame, part).await,
                (Err(error), Some(_)) => json!({ "problem": error.to_string() }),
            };
            // Health checks and the Schema Registry are served by the same thread.
            tokio::task::yield_now().await;
        }
    }

    async fn decode(&mut self, frame: &Frame<'_>, part: &'static str) -> Value {
        let ResolvedSchema { subject, version, schema } = match self.resolve(frame.id, part).await {
            Ok(resolved) => resolved,
            Err(problem) => return json!({ "problem": problem }),
        };
        let mut decoded =
            json!({ "subject": &*subject, "version": version, "format": schema.format().name() });
        match decode_to_json(&schema, frame) {
            Ok((text, is_truncated)) => {
                decoded["text"] = text.into();
                decoded["truncated"] = is_truncated.into();
            }
            Err(problem) => decoded["problem"] = problem.into(),
        }
        decoded
    }

    async fn resolve(&mut self, id: SchemaId, part: &'static str) -> Result<ResolvedSchema, String> {
        if Instant::now() >= self.deadline {
            let seconds = limits::DECODE_TIMEOUT.as_secs();
            return Err(format!(
                "decoding this page took more than {seconds} s; open the partition at this record's offset"
            ));
        }
        let registry = match &mut self.registry {
            Some(registry) => registry,
            unread => unread.insert(Registry::read(self.context).await),
        };
        let registry = registry.as_ref().map_err(|error| error.message.clone())?;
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
        let mut versions: Vec<_> =
            found.subjects.iter().filter_map(|(subject, number)| state.version(subject, *number)).collect();
        versions.sort_by_key(|version| (&*version.subject != topic_subject, version.is_deleted));
        versions.into_iter().find(|version| registry.access.may_read_version(state, version)).cloned()
    });
    let version = readable.ok_or_else(|| {
        let principal = &context.client.principal;
        format!("{principal} is not authorized to read schema {id}; add an ACL that allows DESCRIBE on its subject")
    })?;
    let schema = (context.state().schemas.parse(&found.source))
        .map_err(|error| format!("schema {id} is invalid: {error}"))?;
    Ok(ResolvedSchema { subject: Arc::clone(&version.subject), version: version.number, schema })
}

/// Returns the JSON text of a key or value, and whether that text is truncated.
fn decode_to_json(schema: &Schema, frame: &Frame<'_>) -> Result<(String, bool), String> {
    let (message, payload) = frame.body(schema.format()).map_err(|error| error.to_string())?;
    if payload.len() > limits::DECODED_PAYLOAD_BYTES_MAX {
        return Err(format!(
            "the data has {} bytes, and the web UI decodes at most {}; read the record with a consumer",
            payload.len(),
            limits::DECODED_PAYLOAD_BYTES_MAX
        ));
    }
    let value = schema.decode(&message, payload).map_err(|error| error.to_string())?;
    // Serialization stops when the buffer is full.
    let mut text = Cursor::new(vec![0; limits::DECODED_TEXT_BYTES_MAX].into_boxed_slice());
    let is_truncated = serde_json::to_writer(&mut text, &value).is_err();
    let written = &text.get_ref()[..text.position() as usize];
    Ok((String::from_utf8_lossy(written).into_owned(), is_truncated))
}
