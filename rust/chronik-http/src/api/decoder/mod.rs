//! Decodes keys and values for the web UI. The sources of a schema are tried in this order: the cluster's Schema
//! Registry (`registered`), the data itself if it is an Avro container file, the topic of an external registry
//! (`external`), and the request (`provided`).

mod external;
mod output;
mod provided;
mod registered;

use std::time::Duration;

use chronik_schema::decode_avro_container;
use chronik_schema::framing::{Frame, KEY_HEADER, SchemaId, VALUE_HEADER};
use chronik_wire::batch::Record;
use serde_json::{Value, json};
use tokio::time::Instant;

use self::external::ExternalSchemas;
pub(super) use self::external::find_external_schema;
use self::output::with_result;
pub(super) use self::provided::ProvidedSchemas;
use self::registered::RegistryDecoder;
use crate::context::RequestContext;
use crate::limits;

/// A part of a record that can have a schema.
#[derive(Clone, Copy)]
pub(super) enum Part {
    Key,
    Value,
}

impl Part {
    pub(super) fn data(self, record: &Record) -> Option<&[u8]> {
        match self {
            Part::Key => record.key.as_deref(),
            Part::Value => record.value.as_deref(),
        }
    }

    fn name(self) -> &'static str {
        match self {
            Part::Key => "key",
            Part::Value => "value",
        }
    }

    /// Returns the name of the record header that can hold the id of the part's schema.
    fn schema_header(self) -> &'static str {
        match self {
            Part::Key => KEY_HEADER,
            Part::Value => VALUE_HEADER,
        }
    }
}

/// Decodes the records of one response.
pub(super) struct Decoder<'a> {
    pub(super) context: &'a RequestContext<'a>,
    deadline: Instant,
    registry: RegistryDecoder<'a>,
    external: ExternalSchemas,
    provided: ProvidedSchemas,
}

impl<'a> Decoder<'a> {
    pub(super) fn new(
        context: &'a RequestContext<'a>,
        topic: &'a str,
        provided: ProvidedSchemas,
    ) -> Decoder<'a> {
        let (deadline, registry) =
            (Instant::now() + limits::DECODE_TIMEOUT, RegistryDecoder::new(context, topic));
        Decoder { context, deadline, registry, external: ExternalSchemas::default(), provided }
    }

    /// Allows `timeout` from now on for further decoding.
    pub(super) fn restart_timeout(&mut self, timeout: Duration) {
        self.deadline = Instant::now() + timeout;
    }

    /// Adds the results of decoding to the key and the value in `shown`: the field `decoded` for the Schema Registry,
    /// and `avro` for the other sources.
    pub(super) async fn annotate(&mut self, record: &Record, shown: &mut Value) {
        for part in [Part::Key, Part::Value] {
            self.annotate_part(record, part, &mut shown[part.name()]).await;
        }
    }

    /// Returns the JSON text that the web UI shows for a key or value, or the reason why it cannot be decoded.
    /// Returns `None` if it has no schema.
    pub(super) async fn decode_to_text(
        &mut self,
        record: &Record,
        part: Part,
    ) -> Option<Result<String, String>> {
        let mut shown = Value::Null;
        self.annotate_part(record, part, &mut shown).await;
        let field =
            |name: &str| ["decoded", "avro"].into_iter().find_map(|source| shown[source][name].as_str());
        field("text").map(|text| Ok(text.to_owned())).or(field("problem").map(|text| Err(text.to_owned())))
    }

    async fn annotate_part(&mut self, record: &Record, part: Part, shown: &mut Value) {
        let Some(data) = part.data(record) else { return };
        let header_name = part.schema_header().as_bytes();
        let header = record.headers.iter().filter(|header| header.key == header_name).last();
        let header = header.and_then(|header| header.value);
        self.decode_into(part.name(), header.as_deref(), data, shown).await;
        if shown.get("decoded").or(shown.get("avro")).is_some() {
            // Health checks are served by the same thread.
            tokio::task::yield_now().await;
        }
    }

    async fn decode_into(
        &mut self,
        part: &'static str,
        header: Option<&[u8]>,
        data: &[u8],
        shown: &mut Value,
    ) {
        if Instant::now() >= self.deadline {
            let seconds = limits::DECODE_TIMEOUT.as_secs();
            let problem = format!(
                "decoding this page took more than {seconds} s; open the partition at this record's offset"
            );
            shown["decoded"] = json!({ "problem": problem });
            return;
        }
        let frame = match (Frame::read(header, data), header) {
            // No schema has such an id, but many binary numbers begin with these bytes.
            (Ok(Frame { id: SchemaId::Id(..=0), .. }) | Err(_), None) => None,
            (Ok(frame), _) => Some(frame),
            (Err(error), Some(_)) => {
                shown["decoded"] = json!({ "problem": error.to_string() });
                None
            }
        };
        if let Some(frame) = &frame {
            shown["decoded"] = self.registry.decode(frame, part).await;
        }
        if shown.pointer("/decoded/text").is_none()
            && let Some(avro) = self.decode_other_avro(part, frame, data).await
        {
            shown["avro"] = avro;
        }
    }

    /// Returns the first success or the last failure, with a label for the source of the schema.
    async fn decode_other_avro(
        &mut self,
        part: &str,
        frame: Option<Frame<'_>>,
        data: &[u8],
    ) -> Option<Value> {
        let mut attempt = match frame {
            Some(frame @ Frame { id: SchemaId::Id(id), .. }) => {
                let result = self.external.decode(self.context, id, &frame).await;
                result.map(|result| (format!("Avro, schema {id}"), result))
            }
            _ => decode_avro_container(data)
                .map(|result| ("Avro file".to_owned(), result.map_err(|error| error.to_string()))),
        };
        if !matches!(attempt, Some((_, Ok(_))))
            && let Some(result) = self.provided.decode(part, data)
        {
            attempt = Some(("Avro".to_owned(), result));
        }
        attempt.map(|(label, result)| with_result(json!({ "label": label }), result))
    }
}
