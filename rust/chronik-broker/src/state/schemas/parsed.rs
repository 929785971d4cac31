//! The input of a schema parser, and a cache of its results.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use chronik_coordinator::registry::{Definition, RegistryError, RegistryState, SchemaType};
use chronik_schema::{Dependency, Format, Schema, SchemaError};

use crate::limits;

/// A schema with everything that it refers to, directly or indirectly.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SchemaSource {
    definition: Arc<Definition>,
    dependencies: Vec<(String, Arc<Definition>)>,
}

impl SchemaSource {
    /// Resolves the references of a schema in `context`.
    ///
    /// # Errors
    /// 42201 if they do not resolve. The references of a registered schema always do.
    pub fn resolve(
        state: &RegistryState,
        context: &str,
        definition: &Arc<Definition>,
    ) -> Result<SchemaSource, RegistryError> {
        let dependencies = state.dependencies(context, &definition.references)?.into_iter();
        Ok(SchemaSource {
            definition: Arc::clone(definition),
            dependencies: dependencies
                .map(|found| (found.name, Arc::clone(&found.version.definition)))
                .collect(),
        })
    }

    pub fn definition(&self) -> &Arc<Definition> {
        &self.definition
    }

    pub fn format(&self) -> Format {
        match self.definition.schema_type {
            SchemaType::Avro => Format::Avro,
            SchemaType::Protobuf => Format::Protobuf,
            SchemaType::Json => Format::Json,
        }
    }

    pub fn text(&self) -> &str {
        &self.definition.text
    }

    /// Parses the schema without the cache.
    ///
    /// # Errors
    /// The text or one of its dependencies is invalid.
    pub fn parse(&self) -> Result<Schema, SchemaError> {
        let dependencies =
            self.dependencies.iter().map(|(name, found)| Dependency { name, text: &found.text });
        Schema::parse(self.format(), self.text(), &dependencies.collect::<Vec<_>>())
    }

    /// Returns the bytes that the schema counts as in the cache. They include its metadata and rules, which the cache
    /// keeps alive after the schema is deleted.
    fn cache_bytes(&self) -> usize {
        let bytes_of = |definition: &Definition| serde_json::to_vec(definition).map_or(0, |json| json.len());
        let dependencies = self.dependencies.iter().map(|(name, found)| name.len() + bytes_of(found));
        limits::PARSED_SCHEMA_OVERHEAD_BYTES + bytes_of(&self.definition) + dependencies.sum::<usize>()
    }
}

/// Parsed schemas by content. The oldest entries are evicted first.
#[derive(Default)]
pub(super) struct ParsedSchemas {
    schemas: BTreeMap<Arc<SchemaSource>, Arc<Schema>>,
    order: VecDeque<Arc<SchemaSource>>,
    bytes: usize,
}

impl ParsedSchemas {
    pub(super) fn get(&self, source: &SchemaSource) -> Option<Arc<Schema>> {
        self.schemas.get(source).cloned()
    }

    pub(super) fn insert(&mut self, source: &SchemaSource, schema: &Arc<Schema>) {
        if self.schemas.contains_key(source) {
            return;
        }
        self.bytes += source.cache_bytes();
        while self.bytes > limits::PARSED_SCHEMA_BYTES_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.bytes -= oldest.cache_bytes();
            self.schemas.remove(&oldest);
        }
        let source = Arc::new(source.clone());
        self.order.push_back(Arc::clone(&source));
        self.schemas.insert(source, Arc::clone(schema));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cache_evicts_the_oldest_schemas() {
        let source = |number: usize| {
            let doc = "d".repeat(limits::PARSED_SCHEMA_BYTES_MAX / 10);
            let text = format!(r#"{{"type":"fixed","name":"f{number}","size":1,"doc":"{doc}"}}"#);
            SchemaSource {
                definition: Arc::new(Definition { text, ..Definition::default() }),
                dependencies: vec![],
            }
        };
        let (mut cache, schema) = (ParsedSchemas::default(), Arc::new(source(0).parse().unwrap()));
        (0..12).for_each(|number| cache.insert(&source(number), &schema));
        assert!(cache.bytes <= limits::PARSED_SCHEMA_BYTES_MAX);
        assert!(cache.get(&source(2)).is_none() && cache.get(&source(3)).is_some());
    }
}
