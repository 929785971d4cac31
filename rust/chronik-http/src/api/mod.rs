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

use serde_json::Value;
use tokio::sync::Mutex;

use crate::context::RequestContext;
use crate::request::Request;
use crate::response::{HttpError, Status};

pub(crate) async fn handle_request(
    context: &RequestContext<'_>,
    request: &Request,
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
            records::list(context, request).await
        }
        "/api/scan" => {
            let _guard = record_read_lock.lock().await;
            scan::scan_page(context, request).await
        }
        "/api/schema" => {
            let _guard = record_read_lock.lock().await;
            records::find_avro_schema(context, request).await
        }
        path => Err(Status::NOT_FOUND.with_message(format!("unknown path {path}; the web UI is at /"))),
    }
}
