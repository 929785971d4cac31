//! `/metrics`. A metric whose name begins with `kafka_` has the same name and meaning as in the JMX exporter
//! or in kafka_exporter.
//!
//! Each node reports only the replicas that it hosts, the partitions that it leads and the groups that it
//! coordinates, so a sum over all nodes counts everything once.

mod backups;
mod counters;
mod disk_stalls;
mod expiry;
mod exposition;
mod groups;
mod memory;
mod reached_limits;
mod registry;
mod replicas;
mod scrub;
mod set_aside;
mod topics;

use chronik_wire::error_code::ErrorCode;

use self::exposition::Exposition;
use crate::context::RequestContext;
use crate::node::LocalNode;
use crate::response::{HttpError, Response};

pub(crate) async fn scrape(
    context: &RequestContext<'_>,
    nodes: &[Box<dyn LocalNode>],
) -> Result<Response, HttpError> {
    if !context.visibility.authorize_cluster() {
        return Err(context.http_error(
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
            "metrics, which require DESCRIBE on the cluster",
        ));
    }
    let mut out = Exposition::default();
    for context in nodes.iter().map(|node| context.at_node(&**node)) {
        out.node = context.node_id().0;
        counters::write(&mut out, context.node);
        registry::write(&mut out, context.state());
        memory::write(&mut out, context.state());
        reached_limits::write(&mut out, context.node);
        scrub::write(&mut out, context.state());
        expiry::write(&mut out, context.state());
        set_aside::write(&mut out, context.state());
        backups::write(&mut out, context.state());
        disk_stalls::write(&mut out, context.state());
        topics::write(&mut out, &context);
        replicas::write(&mut out, &context).await;
        groups::write(&mut out, &context).await;
    }
    Ok(Response::ok("text/plain; version=0.0.4", out.into_text()))
}
