//! The handlers of the routes. Each authorizes the client before it reveals whether a subject exists.

mod associations;
mod compatibility;
mod registration;
mod render;
mod schemas;
mod settings;
mod subjects;

use chronik_broker::ForwardedClient;
use chronik_coordinator::registry::RegistryError;
use serde_json::json;

use crate::response::Response;
use crate::route::{Call, Route, SubjectRoute};
use crate::session::{Node, Session};

pub(crate) async fn dispatch(
    node: &dyn Node,
    client: Option<&ForwardedClient>,
    Call { route, context, parameters }: Call,
    timeout_ms: u64,
) -> Result<Response, RegistryError> {
    // A route that does not depend on the registry's state never awaits this, and so does not pass the read gate.
    let session = Session::open(node, client, (context, parameters), timeout_ms);
    match route {
        Route::Root => Ok(Response::json(&json!({}))),
        Route::SchemaTypes => Ok(Response::json(&["JSON", "PROTOBUF", "AVRO"])),
        Route::ListSubjects => session.await?.list_subjects(),
        Route::Subject(subject, route) => dispatch_subject(session.await?, &subject, route).await,
        Route::ListSchemas => session.await?.list_schemas(),
        Route::SchemaById(id, part) => session.await?.get_schema_by_id(id, part),
        Route::SchemaByGuid(guid) => session.await?.get_schema_by_guid(guid),
        Route::IdsOfGuid(guid) => session.await?.list_ids_of_guid(guid),
        Route::GetConfig(scope) => session.await?.get_config(&scope),
        Route::PutConfig(scope, config) => session.await?.update_config(scope, config).await,
        Route::DeleteConfig(scope) => session.await?.delete_config(scope).await,
        Route::GetMode(scope) => session.await?.get_mode(&scope),
        Route::PutMode(scope, mode) => session.await?.set_mode(scope, mode).await,
        Route::DeleteMode(scope) => session.await?.delete_mode(scope).await,
        Route::ListContexts => session.await?.list_contexts(),
        Route::DeleteContext(context) => session.await?.delete_context(context).await,
        Route::AssociationsOfTopic { namespace, topic } => {
            session.await?.list_topic_associations(&namespace, &topic)
        }
        Route::AssociationsOfResource(id) => session.await?.list_resource_associations(&id),
        Route::Associate { request, replace } => session.await?.associate(request, replace).await,
        Route::Dissociate(id) => session.await?.dissociate(id).await,
    }
}

async fn dispatch_subject(
    mut session: Session<'_>,
    subject: &str,
    route: SubjectRoute,
) -> Result<Response, RegistryError> {
    let subject = session.view.with(|state| state.resolve_alias(subject));
    match route {
        SubjectRoute::Register(request) => {
            let normalize = session.parameters.flag("normalize");
            let version = session.register(&subject, &request, normalize).await?;
            session.render_version(&version)
        }
        SubjectRoute::LookUp(request) => session.look_up(&subject, &request),
        SubjectRoute::CheckAsRegistration(request) => session.check_as_registration(&subject, &request).await,
        SubjectRoute::CheckAgainst(version, request) => {
            session.check_against(&subject, version, &request).await
        }
        SubjectRoute::ListVersions => session.list_versions(&subject),
        SubjectRoute::Version(version) => {
            session.render_version(&*session.readable_version(&subject, version)?)
        }
        SubjectRoute::VersionText(version) => {
            session.render_text(&*session.readable_version(&subject, version)?)
        }
        SubjectRoute::ReferencedBy(version) => session.list_referrers(&subject, version),
        SubjectRoute::LatestWithMetadata => session.get_latest_with_metadata(&subject),
        SubjectRoute::Delete => session.delete_subject(subject).await,
        SubjectRoute::DeleteVersion(version) => session.delete_version(subject, version).await,
    }
}
