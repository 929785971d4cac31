//! The HTTP listeners of a server or an embedded cluster.
//!
//! Each listener runs on its own thread, so that requests do not block a shard's event loop, and so that the
//! listener responds while the shards are still opening their logs. The Schema Registry parses and compares
//! schemas on worker threads, so a large schema delays neither Kafka clients nor other requests.

use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use chronik_broker::{Histogram, NodeState};
use chronik_http::{BrokerTask, Endpoints, LocalNode, WorkerTask};
use tokio::runtime::Handle;

use super::http_thread::{HttpThread, ServedPort, SiteConfig};
use crate::network::ports::BoundPort;
use crate::shard::{ShardEvent, ShardPort};
use crate::system::clock::Clock;
use crate::telemetry::log_output;
use crate::telemetry::logs::LogScope;
use crate::telemetry::stats::NodeCounters;
use crate::tls::TlsContext;

/// The handles through which an HTTP listener inspects a node that runs in this process.
#[derive(Clone)]
pub(crate) struct RunningNode {
    pub(crate) state: Arc<NodeState>,
    pub(crate) counters: NodeCounters,
    pub(crate) clock: Clock,
    /// Work that needs the broker runs on the first shard.
    pub(crate) shards: Arc<[Arc<ShardPort>]>,
    pub(crate) tls: Vec<Arc<TlsContext>>,
}

impl LocalNode for RunningNode {
    fn state(&self) -> &Arc<NodeState> {
        &self.state
    }

    fn stats(&self) -> BTreeMap<String, u64> {
        self.counters.snapshot()
    }

    fn disk_sync_histogram(&self) -> &Histogram {
        &self.counters.io.sync_timings
    }

    fn certificate_expiries(&self) -> BTreeMap<(String, &'static str), u64> {
        self.tls.iter().flat_map(|context| context.expiries()).collect()
    }

    fn longest_turn_seconds(&self) -> Vec<f64> {
        self.shards.iter().map(|port| port.longest_turn.get(Instant::now()).as_secs_f64()).collect()
    }

    fn dropped_log_lines(&self) -> usize {
        log_output::dropped_lines()
    }

    fn wall_ms(&self) -> i64 {
        self.clock.wall_ms()
    }

    fn now_us(&self) -> u64 {
        self.clock.now_us()
    }

    fn submit_task(&self, work: BrokerTask) {
        let node = self.state.config.node;
        self.shards[0].send(ShardEvent::Run(Box::new(move |shard| {
            if let Some(hosted) = shard.hosted_node(node) {
                hosted.scope.spawn(work(Rc::clone(&hosted.broker)));
            }
        })));
    }

    fn spawn_worker(&self, task: WorkerTask) {
        let log = LogScope::current();
        tokio::task::spawn_blocking(move || {
            let _scope = log.as_ref().map(LogScope::enter);
            Handle::current().block_on(task());
        });
    }
}

/// An HTTP listener and its thread. Dropping it stops the listener and joins the thread.
pub(crate) struct HttpListener {
    url: String,
    _port: ServedPort,
    _thread: HttpThread,
}

impl HttpListener {
    /// Starts serving `site` on `port`.
    pub(crate) fn start(port: BoundPort, site: SiteConfig) -> io::Result<HttpListener> {
        let url = site.url(port.address().port());
        warn_if_exposed(&port, &site);
        let thread = HttpThread::start(site.endpoints)?;
        Ok(HttpListener { url, _port: thread.serve(port, site)?, _thread: thread })
    }

    pub(crate) fn url(&self) -> &str {
        &self.url
    }
}

/// Logs a warning if other machines can reach `port` and the site is not protected.
pub(crate) fn warn_if_exposed(port: &BoundPort, site: &SiteConfig) {
    if port.address().ip().is_loopback() {
        return;
    }
    let (url, security) = (site.url(port.address().port()), &site.security);
    if security.sasl.is_some() && security.tls.is_none() {
        tracing::warn!(
            "passwords are sent to {url} unencrypted; enable TLS on the Kafka listener, or bind HTTP to \
             loopback"
        );
    } else if security.allows_anonymous_clients() {
        match site.endpoints {
            Endpoints::All => tracing::warn!(
                "{url} shows records without authentication; secure the Kafka listener, or bind HTTP to loopback"
            ),
            Endpoints::SchemaRegistry => tracing::warn!(
                "{url} serves the Schema Registry without authentication; secure the Kafka listener, or bind \
                 the registry to loopback"
            ),
            Endpoints::MetricsAndHealth => {}
        }
    }
}
