//! The ids, space and contexts that are reserved, so that the users of one topic cannot use up the registry.
//!
//! The node that serves a request checks them, because only that node knows the client. The coordinator does not, so
//! concurrent requests can exceed a limit by their own size.

use super::command::Command;
use super::error::{RegistryError, code};
use super::state::RegistryState;
use super::{limits, names};

impl RegistryState {
    /// Checks a command of a client that may not alter the cluster's configuration.
    ///
    /// # Errors
    /// 40301.
    pub fn check_reserves(&self, command: &Command) -> Result<(), RegistryError> {
        let check_space_of = |scope| names::topic_of(scope).map_or(Ok(()), |topic| self.check_space(topic));
        match command {
            Command::Register(registration) => {
                let context = names::context_of(&registration.subject);
                // An id that the context has already reached uses nothing up.
                check_imported_id(registration.id.filter(|id| *id > self.max_id(context)))?;
                self.check_context(context)?;
                check_space_of(&registration.subject)
            }
            Command::UpdateConfig { scope, .. } => check_space_of(scope),
            // A subject must be able to leave a read-only mode, so that it can be deleted.
            Command::SetMode { scope, .. } if self.own_mode(scope).is_none() => check_space_of(scope),
            Command::Associate { associations, .. } => {
                associations.iter().try_for_each(|(key, _)| self.check_space(&key.resource_name))
            }
            Command::SetMode { .. }
            | Command::DeleteSubject { .. }
            | Command::DeleteVersion { .. }
            | Command::DeleteConfig { .. }
            | Command::DeleteMode { .. }
            | Command::DeleteContext { .. }
            | Command::Dissociate { .. } => Ok(()),
        }
    }

    fn check_space(&self, topic: &str) -> Result<(), RegistryError> {
        let used = self.usage.of_topic(topic);
        if self.size_bytes() < limits::UNRESERVED_BYTES_MAX || used < limits::SMALL_TOPIC_BYTES_MAX {
            return Ok(());
        }
        let cause = format!(
            "The registry holds more than {} bytes, and the rest is reserved for topics that use less than {}. Topic \
             '{}' uses {used}.",
            limits::UNRESERVED_BYTES_MAX,
            limits::SMALL_TOPIC_BYTES_MAX,
            names::excerpt(topic)
        );
        Err(forbidden(cause, "Delete its unused versions permanently"))
    }

    /// The record of a context is never removed, so its space cannot be recovered.
    fn check_context(&self, context: &str) -> Result<(), RegistryError> {
        let is_new = context != names::DEFAULT_CONTEXT && self.max_id(context) == 0;
        if !is_new || self.contexts_ever_used() < limits::UNRESERVED_CONTEXTS_MAX {
            return Ok(());
        }
        let cause = format!(
            "Context '{}' is new, and the registry has already had {} contexts.",
            names::excerpt(context),
            limits::UNRESERVED_CONTEXTS_MAX
        );
        Err(forbidden(cause, "Use an existing context"))
    }
}

/// New schemas get ids above the highest one that the context has ever had.
fn check_imported_id(id: Option<i32>) -> Result<(), RegistryError> {
    let Some(id) = id.filter(|id| *id > limits::UNRESERVED_ID_MAX) else { return Ok(()) };
    let cause =
        format!("Id {id} is above {}, and so is reserved for new schemas.", limits::UNRESERVED_ID_MAX);
    Err(forbidden(cause, "Import a lower id"))
}

fn forbidden(cause: String, remedy: &str) -> RegistryError {
    RegistryError::new(code::FORBIDDEN, cause)
        .with_advice(format!("{remedy}, or add an ACL that allows AlterConfigs on the cluster."))
}
