//! The JSON API behind the web UI. Lists are paginated and report their total length.

mod cluster;
mod groups;
mod log_reader;
mod records;
mod scan;
mod settings;
mod topics;

use serde_json::Value;
use tokio::sync::Mutex;

use crate::request::Request;
use crate::response::{HttpError, Status};
use crate::visit::Visit;

pub(crate) async fn handle_request(
    visit: &Visit<'_>,
    request: &Request,
    reading: &Mutex<()>,
) -> Result<Value, HttpError> {
    match request.path.as_str() {
        "/api/cluster" => Ok(cluster::overview(visit)),
        "/api/progress" => cluster::progress(visit, request).await,
        "/api/topics" => topics::list(visit, request).await,
        "/api/topic" => topics::describe(visit, request).await,
        "/api/groups" => groups::list(visit, request).await,
        "/api/group" => groups::describe(visit, request).await,
        "/api/quotas" => settings::quotas(visit, request).await,
        "/api/configs" => settings::configs(visit, request).await,
        "/api/records" => {
            let _alone = reading.lock().await;
            records::list(visit, request).await
        }
        "/api/scan" => {
            let _alone = reading.lock().await;
            scan::page(visit, request).await
        }
        "/api/schema" => {
            let _alone = reading.lock().await;
            records::schema(visit, request).await
        }
        path => Err(Status::NOT_FOUND.because(format!("unknown path {path}; the web UI is at /"))),
    }
}
