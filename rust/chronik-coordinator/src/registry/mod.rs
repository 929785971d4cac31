//! The Schema Registry's coordinator: subjects, versions, ids, references, configuration and modes.
//!
//! The hard state is [`RegistryState`], built from the records of the only partition of `__schemas`. It is a
//! function of the last record of each key, so compaction does not change it. Schema texts are opaque here: applying a
//! record never parses a schema, so a later parser cannot change what a log means.
//!
//! Parsing and comparing schemas can take long, so a registration is optimistic:
//!
//! 1. The node that serves the request reads the subject through the read gate, and checks compatibility on a worker
//!    thread.
//! 2. It sends the coordinator a [`Registration`] with the [`Basis`] on which that check rested.
//! 3. If the basis is unchanged, the coordinator assigns the id and version and appends one batch. Otherwise it replies
//!    [`Outcome::Stale`], and the node starts again.
//!
//! Two schemas that are each compatible with version 1 but not with each other can therefore never both be registered.
//! The other commands need no parser, and the coordinator validates them itself.

mod association;
mod command;
mod deletion;
mod error;
mod index;
pub mod limits;
mod machine;
pub mod names;
mod record;
mod references;
mod registration;
mod reserves;
mod schema;
mod settings;
mod snapshot;
mod state;
#[cfg(test)]
mod tests;
mod usage;

pub use association::{Association, AssociationKey, AssociationType};
pub use command::{Basis, Command, Outcome, Registration};
pub use error::{RegistryError, code};
pub use machine::{RegistryConfig, RegistryCoordinator};
pub(crate) use record::{Key, Record};
pub use references::Dependency;
pub use schema::{Definition, Guid, Metadata, Reference, RuleSet, SchemaType, Version};
pub use settings::{Compatibility, Config, Mode};
pub use state::{RegistryState, Subject};
