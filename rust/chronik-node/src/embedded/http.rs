//! The web UI of an embedded cluster, and the access of all its HTTP ports to the nodes. One listener serves the
//! web UI for all nodes, so it stays available when a test stops or freezes them.

use std::sync::Arc;

use chronik_http::{Endpoints, LocalNode, LocalNodes};
use chronik_wire::types::NodeId;

use super::error::ClusterError;
use super::node_record::{ClusterContext, bind};
use super::nodes::Nodes;
use super::shards::Shards;
use crate::client_security::ListenerSecurity;
use crate::error::NodeError;
use crate::listeners::http::{HttpListener, RunningNode};
use crate::listeners::http_thread::SiteConfig;
use crate::network::kafka_listeners::ListenerKind;
use crate::shard::ShardPort;
use crate::system::clock::Clock;
use crate::telemetry::logs::NodeLog;

/// Finds the nodes that can serve an HTTP request at the moment.
#[derive(Clone)]
pub(super) struct LiveNodes {
    nodes: Arc<Nodes>,
    clock: Clock,
    shards: Arc<[Arc<ShardPort>]>,
    security: Arc<ListenerSecurity>,
    log: Arc<NodeLog>,
}

impl LiveNodes {
    pub(super) fn new(
        context: &ClusterContext,
        nodes: &Arc<Nodes>,
        shards: &Shards,
        log: &Arc<NodeLog>,
    ) -> LiveNodes {
        LiveNodes {
            nodes: Arc::clone(nodes),
            clock: context.clock.clone(),
            shards: Arc::clone(shards.ports()),
            security: context.security.for_listener(&ListenerKind::Default),
            log: Arc::clone(log),
        }
    }

    pub(super) fn ids(&self) -> Vec<NodeId> {
        self.nodes.live_states().iter().map(|state| state.config.node).collect()
    }

    /// Returns those of the given nodes that are live.
    pub(super) fn matching(&self, ids: Vec<NodeId>) -> Vec<Box<dyn LocalNode>> {
        let records = self.nodes.all().into_iter().filter(|record| ids.contains(&record.node_id()));
        let running = records.filter_map(|record| {
            Some(Box::new(RunningNode {
                state: record.state_if_live()?,
                counters: record.setup.counters.clone(),
                clock: self.clock.clone(),
                shards: Arc::clone(&self.shards),
                tls: record.setup.security.tls_contexts().collect(),
            }) as Box<dyn LocalNode>)
        });
        running.collect()
    }

    /// Returns the configuration of a port of this cluster whose requests `nodes` serve.
    pub(super) fn site(&self, endpoints: Endpoints, host: &str, nodes: LocalNodes) -> SiteConfig {
        let (security, log) = (Arc::clone(&self.security), Arc::clone(&self.log));
        // The ports of a test cluster outlive its nodes, so only their fixed limits apply.
        let memory = chronik_replica::MemoryBudget::new(usize::MAX);
        SiteConfig { endpoints, hosts: vec![host.to_owned()], security, nodes, memory, log }
    }
}

/// Starts the listener of the web UI.
pub(super) fn listen(
    (host, port): (&str, u16),
    live_nodes: &LiveNodes,
) -> Result<HttpListener, ClusterError> {
    let all = live_nodes.clone();
    let site = live_nodes.site(Endpoints::All, host, Arc::new(move || all.matching(all.ids())));
    HttpListener::start(bind(host, port)?, site)
        .map_err(|source| NodeError::Bind { address: format!("{host}:{port}"), source }.into())
}
