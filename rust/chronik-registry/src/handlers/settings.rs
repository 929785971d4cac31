//! Reads and changes configuration, modes and contexts.

use std::collections::BTreeSet;

use chronik_broker::security::Operation;
use chronik_coordinator::registry::{Command, Config, Mode, Outcome, RegistryError, names};
use serde_json::json;

use crate::response::Response;
use crate::session::{Session, unexpected_outcome};

impl Session<'_> {
    pub(super) fn get_config(&self, scope: &str) -> Result<Response, RegistryError> {
        self.access.authorize(Operation::Describe, scope)?;
        let (own, effective) =
            self.view.with(|state| (state.own_config(scope).cloned(), state.effective_config(scope)));
        if self.inherits(scope) {
            return Ok(Response::json(&effective));
        }
        let own = own.ok_or_else(|| RegistryError::config_not_found(scope))?;
        // Clients expect a level in every configuration.
        Ok(Response::json(&Config { compatibility_level: effective.compatibility_level, ..own }))
    }

    pub(super) async fn update_config(
        &self,
        scope: String,
        config: Box<Config>,
    ) -> Result<Response, RegistryError> {
        self.access.authorize(Operation::AlterConfigs, &scope)?;
        // The response repeats the request, in which the level has another name.
        let mut echo = json!(Config { compatibility_level: None, ..Config::clone(&config) });
        if let Some(level) = config.compatibility_level {
            echo["compatibility"] = json!(level);
        }
        self.write(Command::UpdateConfig { scope, config }).await?;
        Ok(Response::json(&echo))
    }

    pub(super) async fn delete_config(&self, scope: String) -> Result<Response, RegistryError> {
        self.access.authorize(Operation::AlterConfigs, &scope)?;
        match self.write(Command::DeleteConfig { scope }).await? {
            Outcome::ConfigDeleted(previous) => Ok(Response::json(&previous)),
            other => Err(unexpected_outcome(&other)),
        }
    }

    pub(super) fn get_mode(&self, scope: &str) -> Result<Response, RegistryError> {
        self.access.authorize(Operation::Describe, scope)?;
        let mode = self.view.with(|state| {
            if self.inherits(scope) { Some(state.effective_mode(scope)) } else { state.own_mode(scope) }
        });
        mode.map(render_mode).ok_or_else(|| RegistryError::mode_not_found(scope))
    }

    pub(super) async fn set_mode(&self, scope: String, mode: Mode) -> Result<Response, RegistryError> {
        self.access.authorize(Operation::AlterConfigs, &scope)?;
        self.write(Command::SetMode { scope, mode, force: self.parameters.flag("force") }).await?;
        Ok(render_mode(mode))
    }

    pub(super) async fn delete_mode(&self, scope: String) -> Result<Response, RegistryError> {
        self.access.authorize(Operation::AlterConfigs, &scope)?;
        match self.write(Command::DeleteMode { scope }).await? {
            Outcome::ModeDeleted(previous) => Ok(render_mode(previous)),
            other => Err(unexpected_outcome(&other)),
        }
    }

    /// A client that may not describe the cluster sees only the contexts in which it may read a subject.
    pub(super) fn list_contexts(&self) -> Result<Response, RegistryError> {
        let contexts = self.view.with(|state| {
            let visible: BTreeSet<&str> = if self.access.may_read(names::GLOBAL_SCOPE) {
                state.contexts().collect()
            } else {
                let readable = state.subjects().filter(|(subject, _)| self.access.may_read(subject));
                readable
                    .map(|(subject, _)| names::context_of(subject))
                    .chain([names::DEFAULT_CONTEXT])
                    .collect()
            };
            self.parameters.page(visible.into_iter().map(str::to_owned))
        })?;
        Ok(Response::json(&contexts))
    }

    pub(super) async fn delete_context(&self, context: String) -> Result<Response, RegistryError> {
        self.access.authorize(Operation::AlterConfigs, names::GLOBAL_SCOPE)?;
        self.write(Command::DeleteContext { context }).await?;
        Ok(Response::no_content())
    }

    /// Whether a request is for the settings that apply to a scope, instead of those that are set on it.
    fn inherits(&self, scope: &str) -> bool {
        scope.is_empty() || scope == names::GLOBAL_SCOPE || self.parameters.flag("defaultToGlobal")
    }
}

fn render_mode(mode: Mode) -> Response {
    Response::json(&json!({"mode": mode}))
}
