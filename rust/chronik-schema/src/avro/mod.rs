//! Apache Avro 1.12: schemas, schema resolution, and the binary encoding.
//!
//! Where the specification leaves room, validity and compatibility follow Avro's Java library.
//! `tests/avro_recorded.rs` compares them with its recorded results.

mod canonical;
mod compatibility;
pub(crate) mod container;
mod decimal;
mod decode;
mod defaults;
mod encode;
mod logical;
mod model;
mod names;
mod parse;
mod print;

use self::model::{Body, Model, Type};
use self::print::{Printer, Style};
use crate::error::{Incompatibility, RecordError, SchemaError};
use crate::format::Dependency;
use crate::import_cache::ImportCache;
use crate::limits::MAX_SEARCHED_FIELD_NAMES;
use crate::value::{Source, Value};

#[derive(Debug)]
pub(crate) struct AvroSchema {
    model: Model,
    root: Type,
    text: String,
    /// The [`canonical`] text of `root`.
    canonical: String,
    violation: Option<SchemaError>,
}

impl AvroSchema {
    pub(crate) fn parse(
        text: &str,
        dependencies: &[Dependency<'_>],
        cache: &ImportCache,
    ) -> Result<Self, SchemaError> {
        let mut model = Model::default();
        if !dependencies.is_empty() {
            let imported = cache.get_or_parse(&[], dependencies, || {
                let model = parse_dependencies(dependencies)?;
                let bytes = model.memory_bytes();
                Ok((model, bytes))
            })?;
            model = Model::clone(&imported);
        }
        let document = Value::from_json(text)?;
        let (root, violation) = parse::add_document(&mut model, text, &document)?;
        let text = Printer::new(&model, Style::Stored).print(&document);
        let canonical = canonical::of_type(&model, &document, "");
        model.retain_used_by(&root);
        Ok(Self { model, root, text, canonical, violation })
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.text.capacity()
            + self.canonical.capacity()
            + self.root.memory_bytes()
            + self.model.memory_bytes()
    }

    pub(crate) fn violation(&self) -> Option<&SchemaError> {
        self.violation.as_ref()
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    pub(crate) fn normalized_text(&self) -> String {
        let document = Value::from_json(&self.text).expect("the stored text is no deeper than its source");
        Printer::new(&self.model, Style::Normalized).print(&document)
    }

    pub(crate) fn is_equivalent(&self, other: &Self) -> bool {
        self.canonical == other.canonical && self.model.canonical_texts() == other.model.canonical_texts()
            // Java prints the alias `.A` as `A`, so `A` must find `.A`. The reverse would lose the alias.
            && self.model.null_namespace_aliases().is_subset(&other.model.null_namespace_aliases())
    }

    pub(crate) fn may_be_equivalent(&self, text: &str) -> bool {
        let Type::Named(index) = self.root else { return true };
        let Body::Record(fields) = &self.model.definition(index).body else { return true };
        // The text may only name a record of its references, and may have escapes in a name.
        let mut names =
            fields.keys().rev().take(MAX_SEARCHED_FIELD_NAMES).filter(|name| names::is_valid(name));
        names.all(|name| text.contains(name.as_str()))
            || !text.contains(r#""fields""#)
            || text.contains("\\u")
    }

    pub(crate) fn incompatibilities(&self, writer: &Self) -> Vec<Incompatibility> {
        compatibility::check((&self.model, &self.root), (&writer.model, &writer.root))
    }

    pub(crate) fn record_name(&self) -> Option<String> {
        matches!(self.root, Type::Named(_)).then(|| self.model.name_of(&self.root).to_owned())
    }

    pub(crate) fn validate(&self, payload: &[u8]) -> Result<(), RecordError> {
        decode::read::<false>(&self.model, &self.root, payload, None).map(drop)
    }

    pub(crate) fn decode(&self, payload: &[u8]) -> Result<Value, RecordError> {
        decode::read::<true>(&self.model, &self.root, payload, None)
    }

    pub(crate) fn decode_for(&self, destination: Source, payload: &[u8]) -> Result<Value, RecordError> {
        decode::read::<true>(&self.model, &self.root, payload, Some(destination))
    }

    pub(crate) fn encode(&self, value: &Value, source: Source) -> Result<Vec<u8>, RecordError> {
        encode::write(&self.model, &self.root, value, source)
    }
}

fn parse_dependencies(dependencies: &[Dependency<'_>]) -> Result<Model, SchemaError> {
    let mut model = Model::default();
    for dependency in dependencies {
        let added = Value::from_json(dependency.text)
            .and_then(|document| parse::add_document(&mut model, dependency.text, &document));
        added.map_err(|error| error.in_dependency(dependency.name))?;
    }
    Ok(model)
}
