//! The HTTP listener of an embedded cluster. One listener serves all nodes, so it stays available when a test
//! stops or freezes them.

use std::sync::Arc;

use chronik_http::{Endpoints, LocalNode};

use super::error::ClusterError;
use super::node_record::{ClusterContext, bind};
use super::nodes::Nodes;
use super::shards::Shards;
use crate::error::NodeError;
use crate::listeners::http::{HttpListener, RunningNode};

pub(super) fn listen(
    (host, port): (&str, u16),
    context: &ClusterContext,
    nodes: &Arc<Nodes>,
    shards: &Shards,
) -> Result<HttpListener, ClusterError> {
    let (nodes, clock, first_shard) =
        (Arc::clone(nodes), context.clock.clone(), Arc::clone(&shards.ports()[0]));
    let live_nodes = move || {
        let running = nodes.all().into_iter().filter_map(|record| {
            let (counters, port) = (record.setup.counters.clone(), Arc::clone(&first_shard));
            let tls = record.setup.security.tls_contexts().collect();
            Some(Box::new(RunningNode {
                state: record.state_if_live()?,
                counters,
                clock: clock.clone(),
                port,
                tls,
            }) as Box<dyn LocalNode>)
        });
        running.collect()
    };
    HttpListener::start(
        bind(host, port)?,
        Endpoints::All,
        vec![host.to_owned()],
        &context.security,
        Arc::new(live_nodes),
    )
    .map_err(|source| NodeError::Bind { address: format!("{host}:{port}"), source }.into())
}
