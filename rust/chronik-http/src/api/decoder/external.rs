//! Decodes keys and values with the Avro schemas that an external Confluent-compatible registry stores in this cluster.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use chronik_schema::framing::Frame;
use chronik_schema::{Format, Schema};
use chronik_wire::batch::Record;
use serde_json::Value;

use super::output::{DecodeResult, decode_payload};
use crate::api::log_reader::LogReader;
use crate::context::RequestContext;
use crate::limits;
use crate::response::{HttpError, Status};

const SCHEMAS_TOPIC: &str = "_schemas";

/// The results of the lookups for one response, by schema id.
#[derive(Default)]
pub(super) struct ExternalSchemas(BTreeMap<i32, Result<Schema, String>>);

impl ExternalSchemas {
    /// Returns `None` if the client can see no topic of an external registry.
    pub(super) async fn decode(
        &mut self,
        context: &RequestContext<'_>,
        id: i32,
        frame: &Frame<'_>,
    ) -> Option<DecodeResult> {
        context
            .image
            .topic(SCHEMAS_TOPIC)
            .filter(|_| context.visibility.may_describe_topic(SCHEMAS_TOPIC))?;
        let (_, payload) = frame.body(Format::Avro).ok()?;
        Some(self.look_up(context, id).await.and_then(|schema| decode_payload(schema, &[], payload)))
    }

    async fn look_up(&mut self, context: &RequestContext<'_>, id: i32) -> Result<&Schema, String> {
        if !self.0.contains_key(&id) {
            if self.0.len() == limits::EXTERNAL_SCHEMA_IDS_MAX {
                return Err(format!(
                    "this page references more than {} schemas; open the partition at this record's offset",
                    limits::EXTERNAL_SCHEMA_IDS_MAX
                ));
            }
            let text = find_external_schema(context, id.into()).await.map_err(|error| error.message);
            let parse =
                |text: String| Schema::parse(Format::Avro, &text, &[]).map_err(|error| error.to_string());
            self.0.insert(id, text.and_then(parse));
        }
        self.0[&id].as_ref().map_err(String::clone)
    }
}

/// Returns the text of the Avro schema with this id.
pub(crate) async fn find_external_schema(context: &RequestContext<'_>, id: i64) -> Result<String, HttpError> {
    let reader = LogReader::new(context, SCHEMAS_TOPIC, 0)?;
    let mut found = None;
    let mut on_record = async |record: &Record, _| {
        let text = record.value.as_deref().filter(|text| text.len() <= limits::SCHEMA_BYTES_MAX);
        let entry: Value = text
            .and_then(|text| chronik_broker::security::parse_untrusted_json(text).ok())
            .unwrap_or_default();
        let is_avro = entry["schemaType"].as_str().is_none_or(|kind| kind == "AVRO");
        found = entry["schema"].as_str().filter(|_| entry["id"] == id && is_avro).map(str::to_owned);
        if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    reader.read(reader.offset_range().await?, &mut on_record).await?;
    found.ok_or_else(|| {
        Status::NOT_FOUND.with_message(format!(
            "Avro schema {id} not found in topic {SCHEMAS_TOPIC}; enter the schema in the web UI"
        ))
    })
}
