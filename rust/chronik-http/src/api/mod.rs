//! The JSON API behind the web UI. Lists are paginated and report their total length.

mod cluster;
mod decoder;
mod groups;
mod log_reader;
mod records;
mod scan;
mod settings;
mod subjects;
mod topics;

use serde_json::{Value, json};
use tokio::sync::Mutex;

use self::decoder::ProvidedSchemas;
use crate::context::RequestContext;
use crate::request::Request;
use crate::response::{HttpError, Status};

/// Whether a route also accepts POST. The body carries Avro schemas, which are too large for a URL; such a request
/// changes nothing.
pub(crate) fn accepts_schemas(path: &str) -> bool {
    matches!(path, "/api/records" | "/api/scan" | "/api/check-schemas")
}

/// Whether a route can return more than the state of the nodes and partitions.
pub(crate) fn serves_data(path: &str) -> bool {
    path.strip_prefix("/api/")
        .is_some_and(|route| !matches!(route, "cluster" | "progress" | "topics" | "topic" | "configs"))
}

pub(crate) async fn handle_request(
    context: &RequestContext<'_>,
    request: &Request,
    body: &[u8],
    record_read_lock: &Mutex<()>,
) -> Result<Value, HttpError> {
    match request.path() {
        "/api/cluster" => Ok(cluster::describe(context)),
        "/api/progress" => cluster::list_background_tasks(context, request).await,
        "/api/topics" => topics::list(context, request).await,
        "/api/topic" => topics::describe(context, request).await,
        "/api/groups" => groups::list(context, request).await,
        "/api/group" => groups::describe(context, request).await,
        "/api/subjects" => subjects::list(context, request).await,
        "/api/subject" => subjects::describe(context, request).await,
        "/api/quotas" => settings::list_quotas(context, request).await,
        "/api/configs" => settings::describe_configs(context, request).await,
        "/api/records" => {
            let _guard = record_read_lock.lock().await;
            records::list(context, request, ProvidedSchemas::parse(body)?).await
        }
        "/api/record" => {
            let _guard = record_read_lock.lock().await;
            records::read_whole(context, request).await
        }
        "/api/scan" => {
            let _guard = record_read_lock.lock().await;
            scan::scan_page(context, request, ProvidedSchemas::parse(body)?).await
        }
        "/api/schema" => {
            let _guard = record_read_lock.lock().await;
            let id = request.number_param("id")?.unwrap_or_default();
            Ok(json!({ "schema": decoder::find_external_schema(context, id).await? }))
        }
        "/api/check-schemas" => {
            Ok(json!({ "problem": ProvidedSchemas::parse(body).err().map(|error| error.message) }))
        }
        path => Err(Status::NOT_FOUND.with_message(format!("unknown path {path}; the web UI is at /"))),
    }
}
