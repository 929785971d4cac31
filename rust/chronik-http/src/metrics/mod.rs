//! `/metrics`. A name that begins with `kafka_` is that of the JMX exporter or of kafka_exporter, and means the same.
//!
//! Each node tells of what it holds, leads and coordinates, so that a sum over all nodes counts everything once.

mod counters;
mod exposition;
mod groups;
mod replicas;

use chronik_wire::error_code::ErrorCode;
use tokio::time::timeout;

use self::exposition::Exposition;
use crate::limits;
use crate::node::LocalNode;
use crate::response::{HttpError, Response};
use crate::visit::Visit;

pub(crate) async fn scrape(visit: &Visit<'_>, nodes: &[Box<dyn LocalNode>]) -> Result<Response, HttpError> {
    if !visit.visibility.authorize_cluster() {
        return Err(visit.http_error(
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
            "metrics, which require DESCRIBE on the cluster",
        ));
    }
    let mut out = Exposition::default();
    for visit in nodes.iter().filter_map(|node| Visit::of(&**node, visit.client.clone()).ok()) {
        out.node = visit.id().0;
        counters::write(&mut out, visit.node);
        replicas::write(&mut out, &visit).await;
        // Lag needs other nodes, and one that is silent must not cost the whole scrape.
        let _ = timeout(limits::LAG_TIMEOUT, groups::write(&mut out, &visit)).await;
    }
    Ok(Response::of("text/plain; version=0.0.4", out.finish()))
}
