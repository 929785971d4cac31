//! The input of a schema parser.

use std::sync::Arc;

use chronik_coordinator::registry::{Definition, RegistryError, RegistryState, SchemaType};
use chronik_schema::{Dependency, Format, ImportCache, Schema, SchemaError};

/// A schema with everything that it refers to, directly or indirectly.
#[derive(Debug, Clone)]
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

    /// Parses the schema. Only its dependencies are cached.
    ///
    /// # Errors
    /// The text or one of its dependencies is invalid.
    pub fn parse(&self, imports: &ImportCache) -> Result<Schema, SchemaError> {
        let dependencies =
            self.dependencies.iter().map(|(name, found)| Dependency { name, text: &found.text });
        Schema::parse_with(self.format(), self.text(), &dependencies.collect::<Vec<_>>(), imports)
    }

    /// Returns the schema's own definition, which has no name, and then those of its dependencies.
    pub(super) fn definitions(&self) -> impl Iterator<Item = (&str, &Arc<Definition>)> {
        let dependencies = self.dependencies.iter().map(|(name, found)| (name.as_str(), found));
        std::iter::once(("", &self.definition)).chain(dependencies)
    }
}
