//! Resolves a schema's references, directly and indirectly, to the versions that they name.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::error::RegistryError;
use super::schema::{Reference, Version};
use super::state::RegistryState;
use super::{limits, names};

/// A schema that another one refers to.
#[derive(Debug, Clone)]
pub struct Dependency {
    /// The name under which it is referred to.
    pub name: String,
    pub version: Arc<Version>,
}

struct Resolver<'a> {
    state: &'a RegistryState,
    names: BTreeSet<&'a str>,
    bytes: usize,
    resolved: Vec<Dependency>,
}

impl RegistryState {
    /// Returns the version that a reference of a schema in `context` names, even if it is soft-deleted.
    ///
    /// # Errors
    /// 42201 if there is none.
    pub fn referenced_version(
        &self,
        context: &str,
        reference: &Reference,
    ) -> Result<&Arc<Version>, RegistryError> {
        let found = self.version(&names::qualify(context, &reference.subject), reference.version);
        found.ok_or_else(|| missing_reference(reference))
    }

    /// Checks that a new version in `context` refers only to live versions.
    ///
    /// # Errors
    /// 42201.
    pub fn check_references_are_live(
        &self,
        context: &str,
        references: &[Reference],
    ) -> Result<(), RegistryError> {
        for reference in references {
            if self.referenced_version(context, reference)?.is_deleted {
                return Err(missing_reference(reference));
            }
        }
        Ok(())
    }

    /// Returns everything that a schema in `context` refers to, each schema after its own dependencies. If several
    /// references have the same name, the first one counts.
    ///
    /// # Errors
    /// 42201 if a reference names no version, or the dependencies exceed their limits.
    pub fn dependencies(
        &self,
        context: &str,
        references: &[Reference],
    ) -> Result<Vec<Dependency>, RegistryError> {
        let mut resolver = Resolver { state: self, names: BTreeSet::new(), bytes: 0, resolved: Vec::new() };
        resolver.visit(context, references)?;
        Ok(resolver.resolved)
    }
}

impl<'a> Resolver<'a> {
    /// Each level of recursion adds a name, so the limit on dependencies also bounds the depth.
    fn visit(&mut self, context: &str, references: &'a [Reference]) -> Result<(), RegistryError> {
        for reference in references {
            if !self.names.insert(&reference.name) {
                continue;
            }
            let version = self.state.referenced_version(context, reference)?;
            self.bytes += version.definition.text.len();
            if self.names.len() > limits::DEPENDENCIES_MAX || self.bytes > limits::DEPENDENCY_BYTES_MAX {
                return Err(RegistryError::invalid_schema(format_args!(
                    "it refers to more than {} schemas or {} bytes, directly or indirectly",
                    limits::DEPENDENCIES_MAX,
                    limits::DEPENDENCY_BYTES_MAX
                ))
                .with_advice("Use fewer references."));
            }
            self.visit(version.context(), &version.definition.references)?;
            self.resolved.push(Dependency { name: reference.name.clone(), version: Arc::clone(version) });
        }
        Ok(())
    }
}

fn missing_reference(reference: &Reference) -> RegistryError {
    RegistryError::invalid_schema(format_args!(
        "No schema reference found for subject \"{}\" and version {}",
        names::excerpt(&reference.subject),
        reference.version
    ))
    .with_advice("Register the referenced schema first.")
}
