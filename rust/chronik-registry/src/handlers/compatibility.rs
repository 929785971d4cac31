//! Checks a schema against earlier versions of its subject, for a registration and for `/compatibility`.

use std::sync::Arc;
use std::task::Poll;

use chronik_broker::security::Operation;
use chronik_coordinator::registry::{
    Compatibility, Mode, RegistryError, RegistryState, Version, code, names,
};
use serde_json::json;

use crate::bodies::SchemaRequest;
use crate::draft::{Candidate, Draft};
use crate::response::Response;
use crate::session::Session;

/// Returns the versions that a new one must be compatible with, newest first.
pub(super) fn versions_to_compare(state: &RegistryState, draft: &Draft<'_>) -> Vec<Arc<Version>> {
    let config = &draft.basis.config;
    let count = match config.compatibility_level.unwrap_or_default() {
        _ if draft.basis.mode == Mode::Import => 0,
        Compatibility::None => 0,
        level if level.is_transitive() => usize::MAX,
        _ => 1,
    };
    let is_in_group = |version: &&Arc<Version>| {
        let group = config.compatibility_group.as_deref();
        group.is_none_or(|name| version.definition.property(name) == draft.source.definition().property(name))
    };
    let live = state.subject(draft.subject).into_iter().flat_map(|subject| subject.live_versions().rev());
    live.filter(is_in_group).take(count).cloned().collect()
}

impl Session<'_> {
    /// Returns the reasons why the candidate is incompatible with the first such version in `earlier`, if there is one.
    /// Fails if it is not valid as a new schema.
    pub(super) async fn incompatibilities(
        &self,
        candidate: &Candidate<'_>,
        earlier: &[Arc<Version>],
    ) -> Result<Vec<String>, RegistryError> {
        candidate.validate_as_new()?;
        let level = candidate.draft.basis.config.compatibility_level.unwrap_or_default();
        for (position, version) in earlier.iter().enumerate() {
            if position > 0 {
                yield_to_caller().await;
            }
            let (old, number) = (self.parse_earlier_version(version)?, version.number);
            let mut reasons = Vec::new();
            if level.is_backward() {
                let found = candidate.schema.incompatibilities(&old).into_iter();
                reasons
                    .extend(found.map(|reason| {
                        format!("{reason} (reader: the new schema, writer: version {number})")
                    }));
            }
            if level.is_forward() {
                let found = old.incompatibilities(&candidate.schema).into_iter();
                reasons
                    .extend(found.map(|reason| {
                        format!("{reason} (reader: version {number}, writer: the new schema)")
                    }));
            }
            if !reasons.is_empty() {
                reasons.push(format!("compatibility: {}", json!(level).as_str().unwrap_or_default()));
                return Ok(reasons);
            }
        }
        Ok(Vec::new())
    }

    pub(super) async fn check_as_registration(
        &self,
        subject: &str,
        request: &SchemaRequest,
    ) -> Result<Response, RegistryError> {
        self.access.authorize(Operation::Describe, subject)?;
        let check = async {
            let (earlier, draft) = self.view.with(|state| {
                let draft = self.draft_to_check(state, subject, request)?;
                Ok::<_, RegistryError>((versions_to_compare(state, &draft), draft))
            })?;
            let candidate = draft.parse(self)?;
            if candidate.find_registered(self).is_some() {
                return Ok(Vec::new());
            }
            self.incompatibilities(&candidate, &earlier).await
        };
        self.render_check(check.await)
    }

    pub(super) async fn check_against(
        &self,
        subject: &str,
        number: Option<i32>,
        request: &SchemaRequest,
    ) -> Result<Response, RegistryError> {
        self.access.authorize(Operation::Describe, subject)?;
        let check = async {
            let (draft, earlier) = self.view.with(|state| {
                let earlier = match state.find_version(subject, number, false) {
                    Ok(version) => Some(Arc::clone(version)),
                    Err(_) => match number {
                        Some(number) => return Err(RegistryError::version_not_found(subject, number)),
                        None => None,
                    },
                };
                Ok((self.draft_to_check(state, subject, request)?, earlier))
            })?;
            self.incompatibilities(&draft.parse(self)?, earlier.as_slice()).await
        };
        self.render_check(check.await)
    }

    fn draft_to_check<'r>(
        &self,
        state: &RegistryState,
        subject: &'r str,
        request: &'r SchemaRequest,
    ) -> Result<Draft<'r>, RegistryError> {
        let draft = Draft::new(state, &self.access, (subject, request), self.parameters.flag("normalize"))?;
        let context = names::context_of(subject);
        state.check_references_are_live(context, &draft.source.definition().references)?;
        Ok(draft)
    }

    fn render_check(&self, result: Result<Vec<String>, RegistryError>) -> Result<Response, RegistryError> {
        let is_verbose = self.parameters.flag("verbose");
        let messages = match result {
            Err(error) if is_verbose && error.code == code::INVALID_SCHEMA => vec![error.to_string()],
            result => result?,
        };
        let mut response = json!({"is_compatible": messages.is_empty()});
        if is_verbose {
            response["messages"] = json!(messages);
        }
        Ok(Response::json(&response))
    }
}

/// Lets the caller cancel the request, because a transitive check may compare thousands of versions.
async fn yield_to_caller() {
    let mut has_yielded = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
