//! The HTTP listeners of a server or an embedded cluster.
//!
//! Each listener runs on its own thread, so that web UI requests and metrics scrapes do not block a shard's
//! event loop, and so that the listener responds while the shards are still opening their logs.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::JoinHandle;

use chronik_broker::{Histogram, NodeState};
use chronik_http::{Activity, BrokerTask, Endpoints, LocalNode, LocalNodes, Site};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::task::{self, LocalSet};

use super::http_connections::{ConnectionSlot, HttpConnections};
use crate::client_security::{ClientSecurity, ListenerSecurity, TlsError};
use crate::limits;
use crate::network::address::HostPort;
use crate::network::kafka_listeners::ListenerKind;
use crate::network::ports::{BoundPort, ListeningPort};
use crate::shard::port::{ShardEvent, ShardPort};
use crate::system::clock::Clock;
use crate::telemetry::stats::NodeCounters;
use crate::tls::TlsContext;

/// The handles through which an HTTP listener inspects a node that runs in this process.
#[derive(Clone)]
pub(crate) struct RunningNode {
    pub(crate) state: Arc<NodeState>,
    pub(crate) counters: NodeCounters,
    pub(crate) clock: Clock,
    /// The port of the node's first shard, on which work that needs the broker runs.
    pub(crate) port: Arc<ShardPort>,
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

    fn wall_ms(&self) -> i64 {
        self.clock.wall_ms()
    }

    fn submit_task(&self, work: BrokerTask) {
        let node = self.state.config.node;
        self.port.send(ShardEvent::Run(Box::new(move |shard| {
            if let Some(hosted) = shard.hosted_node(node) {
                hosted.scope.spawn(work(Rc::clone(&hosted.broker)));
            }
        })));
    }
}

/// An HTTP listener and its thread. Dropping it stops the listener and joins the thread.
pub(crate) struct HttpListener {
    url: String,
    shutdown: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl HttpListener {
    /// Starts serving HTTP on `port`, with the TLS and SASL settings of the default Kafka listener.
    ///
    /// `hosts` are the host names that clients may use to address the listener. The first one is used in its
    /// URL.
    pub(crate) fn start(
        port: BoundPort,
        endpoints: Endpoints,
        hosts: Vec<String>,
        security: &ClientSecurity,
        nodes: LocalNodes,
    ) -> io::Result<HttpListener> {
        let security = security.for_listener(&ListenerKind::Default);
        let address =
            HostPort { host: hosts.first().cloned().unwrap_or_default(), port: port.address().port() };
        let url = format!("{}://{address}", if security.tls.is_some() { "https" } else { "http" });
        if !port.address().ip().is_loopback() {
            warn_if_insecure(&url, endpoints, &security);
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let listeners = {
            let _runtime_guard = runtime.enter();
            port.listen()?
        };
        let (shutdown, shutdown_receiver) = oneshot::channel();
        let work = move || {
            let site = Rc::new(Site::new(endpoints, hosts, security.sasl.clone(), nodes));
            let tasks = LocalSet::new();
            for listener in listeners {
                tasks.spawn_local(run_accept_loop(listener, Rc::clone(&site), Arc::clone(&security)));
            }
            // No value is ever sent. The future completes when `HttpListener` drops the sender.
            let _ = tasks.block_on(&runtime, shutdown_receiver);
        };
        let thread = std::thread::Builder::new().name("chronik-http".to_owned()).spawn(work)?;
        Ok(HttpListener { url, shutdown: Some(shutdown), thread: Some(thread) })
    }

    pub(crate) fn url(&self) -> &str {
        &self.url
    }
}

impl Drop for HttpListener {
    fn drop(&mut self) {
        self.shutdown = None;
        if let Some(thread) = self.thread.take() {
            // A panic in a request ends only that request's task, so the join result can be ignored.
            let _ = thread.join();
        }
    }
}

fn warn_if_insecure(url: &str, endpoints: Endpoints, security: &ListenerSecurity) {
    if security.sasl.is_some() && security.tls.is_none() {
        tracing::warn!(
            "passwords are sent to {url} unencrypted; enable TLS on the Kafka listener, or bind HTTP to \
             loopback"
        );
    } else if endpoints == Endpoints::All && security.allows_anonymous_clients() {
        tracing::warn!(
            "{url} shows records without authentication; secure the Kafka listener, or bind HTTP to loopback"
        );
    }
}

async fn run_accept_loop(listener: ListeningPort, site: Rc<Site>, security: Arc<ListenerSecurity>) {
    let connections = HttpConnections::new(limits::HTTP_CONNECTIONS_MAX);
    loop {
        let Ok((stream, client)) = listener.accept().await else {
            tokio::time::sleep(limits::ACCEPT_PAUSE).await;
            continue;
        };
        let (site, security) = (Rc::clone(&site), Arc::clone(&security));
        let spawn = |slot: ConnectionSlot| {
            let serve =
                async move { serve_connection(stream, client, &site, &security, slot.activity()).await };
            task::spawn_local(serve).abort_handle()
        };
        connections.admit(spawn).await;
    }
}

async fn serve_connection(
    mut stream: TcpStream,
    client: SocketAddr,
    site: &Site,
    security: &ListenerSecurity,
    activity: &Activity,
) {
    // A failure to set TCP_NODELAY only delays the response.
    let _ = stream.set_nodelay(true);
    let Some(tls) = &security.tls else { return site.serve(&mut stream, client.ip(), None, activity).await };
    match tls.accept(stream).await {
        Ok((mut stream, certificate_principal)) => {
            site.serve(&mut stream, client.ip(), certificate_principal.as_deref(), activity).await
        }
        Err(error @ (TlsError::Disconnected | TlsError::TimedOut)) => {
            tracing::debug!(%client, %error, "HTTP connection closed")
        }
        Err(error) => tracing::info!(%client, %error, "HTTP connection closed"),
    }
}
