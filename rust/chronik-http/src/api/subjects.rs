//! `/api/subjects` and `/api/subject`: the contents of the Schema Registry, as far as the client's ACLs allow.

use std::sync::Arc;

use chronik_broker::schemas::{RegistryView, SubjectAccess};
use chronik_coordinator::registry::{RegistryState, Version, names};
use chronik_wire::error_code::ErrorCode;
use serde_json::{Value, json};

use crate::context::RequestContext;
use crate::node::run_on_shard;
use crate::request::Request;
use crate::response::{HttpError, Status};
use crate::{health, limits};

/// The current state of the Schema Registry, and the client's permissions on it.
pub(super) struct Registry {
    pub(super) view: RegistryView,
    pub(super) access: SubjectAccess,
}

impl Registry {
    pub(super) async fn read(context: &RequestContext<'_>) -> Result<Registry, HttpError> {
        let unavailable = || health::unavailable_error(context.state());
        let access = SubjectAccess::for_client(context.state(), &context.client);
        let view = run_on_shard(context.node, async move |broker| {
            let deadline_ms = broker.schemas().deadline_in(limits::KAFKA_TIMEOUT_MS);
            broker.schemas().read(deadline_ms).await
        });
        let view = view.await.ok_or_else(unavailable)?.map_err(|error| {
            let cause = error.to_string();
            let cause = cause.trim_end_matches('.');
            Status::UNAVAILABLE.with_message(format!("the Schema Registry is unavailable: {cause}"))
        })?;
        Ok(Registry { view, access })
    }
}

pub(super) async fn list(context: &RequestContext<'_>, request: &Request) -> Result<Value, HttpError> {
    let Registry { view, access } = Registry::read(context).await?;
    let matches = request.name_filter();
    let include_deleted = request.query_param("deleted").is_some_and(|flag| flag == "true");
    view.with(|state| {
        let all: Vec<_> = state
            .subjects()
            .filter(|(name, _)| matches(name) && access.may_read(name))
            .filter_map(|(_, subject)| subject.latest(false).or_else(|| subject.latest(include_deleted)))
            .collect();
        let subjects = request.paginate(&all)?.iter().map(|latest| {
            json!({
                "name": &*latest.subject,
                "compatibility": compatibility_json(state, &latest.subject),
                "latest": version_json(latest),
            })
        });
        Ok(json!({ "total": all.len(), "subjects": subjects.collect::<Value>() }))
    })
}

/// Returns one version of a subject, by default the latest, and a page of all its versions, newest first.
/// Soft-deleted versions are included, because records may still use them.
pub(super) async fn describe(context: &RequestContext<'_>, request: &Request) -> Result<Value, HttpError> {
    let (name, number) = (request.required_param("name")?, request.number_param("version")?);
    let Registry { view, access } = Registry::read(context).await?;
    let may_read_subject = access.may_read(&name);
    let error = |code| {
        let version = number.map(|number| format!("version {number} of ")).unwrap_or_default();
        context.http_error(code, &format!("{version}subject {name}"))
    };
    view.with(|state| {
        let subject = state.subject(&name);
        let selected = match number {
            Some(number) => i32::try_from(number).ok().and_then(|number| state.version(&name, number)),
            None => subject.and_then(|subject| subject.latest(false).or_else(|| subject.latest(true))),
        };
        // A client that may read only a schema that refers to this version sees nothing else of the subject.
        if !may_read_subject && !selected.is_some_and(|version| access.may_read_version(state, version)) {
            return Err(error(ErrorCode::TOPIC_AUTHORIZATION_FAILED));
        }
        let selected = selected.ok_or_else(|| error(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION))?;
        let all: Vec<&Arc<Version>> = match subject {
            Some(subject) if may_read_subject => subject.versions().rev().collect(),
            _ => vec![selected],
        };
        let references = selected.definition.references.iter().map(|reference| {
            json!({
                "name": reference.name,
                "subject": names::qualify(selected.context(), &reference.subject),
                "version": reference.version,
            })
        });
        Ok(json!({
            "compatibility": may_read_subject.then(|| compatibility_json(state, &name)),
            "selected": version_json(selected),
            "text": selected.definition.text,
            "references": references.collect::<Value>(),
            "total": all.len(),
            "versions": request.paginate(&all)?.iter().map(|version| version_json(version)).collect::<Value>(),
        }))
    })
}

fn compatibility_json(state: &RegistryState, subject: &str) -> Value {
    json!(state.effective_config(subject).compatibility_level.unwrap_or_default())
}

fn version_json(version: &Version) -> Value {
    json!({
        "version": version.number,
        "id": version.id,
        "guid": version.guid,
        "format": version.definition.schema_type,
        "deleted": version.is_deleted,
    })
}
