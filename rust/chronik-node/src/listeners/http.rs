//! The HTTP listeners of a server or a cluster, on a thread of their own: what a page or a scrape costs is not taken
//! from a shard, and they answer while shards open logs.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::JoinHandle;

use chronik_broker::{Histogram, NodeState};
use chronik_http::{BrokerTask, Endpoints, LocalNode, LocalNodes, Site};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::task::{self, LocalSet};
use tokio::time::{Instant, timeout_at};

use crate::client_security::{ClientSecurity, ListenerSecurity, TlsError};
use crate::limits;
use crate::network::address::HostPort;
use crate::network::kafka_listeners::ListenerKind;
use crate::network::ports::{BoundPort, ListeningPort};
use crate::shard::port::{ShardEvent, ShardPort};
use crate::system::clock::Clock;
use crate::telemetry::stats::NodeCounters;
use crate::tls::TlsContext;

/// A node that runs in this process.
#[derive(Clone)]
pub(crate) struct RunningNode {
    pub(crate) state: Arc<NodeState>,
    pub(crate) counters: NodeCounters,
    pub(crate) clock: Clock,
    /// Its first shard.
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

    fn sync_timings(&self) -> &Histogram {
        &self.counters.io.sync_timings
    }

    fn certificate_expiries(&self) -> BTreeMap<(String, &'static str), u64> {
        self.tls.iter().flat_map(|context| context.expiries()).collect()
    }

    fn wall_ms(&self) -> i64 {
        self.clock.wall_ms()
    }

    fn run(&self, work: BrokerTask) {
        let node = self.state.config.node;
        self.port.send(ShardEvent::Run(Box::new(move |shard| {
            if let Some(hosted) = shard.hosted(node) {
                hosted.scope.spawn(work(Rc::clone(&hosted.broker)));
            }
        })));
    }
}

/// One listener and its thread. Ends, and is waited for, on drop.
pub(crate) struct HttpListener {
    url: String,
    shutdown: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl HttpListener {
    /// Serves on a port, secured as the ordinary Kafka listener is. `hosts` are the names by which it may be called,
    /// the one to show first.
    pub(crate) fn start(
        port: BoundPort,
        offer: Endpoints,
        hosts: Vec<String>,
        security: &ClientSecurity,
        nodes: LocalNodes,
    ) -> io::Result<HttpListener> {
        let security = security.for_listener(&ListenerKind::Ordinary);
        let address =
            HostPort { host: hosts.first().cloned().unwrap_or_default(), port: port.address().port() };
        let url = format!("{}://{address}", if security.tls.is_some() { "https" } else { "http" });
        if !port.address().ip().is_loopback() {
            warn_if_insecure(&url, offer, &security);
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let listeners = {
            let _runtime_guard = runtime.enter();
            port.listen()?
        };
        let (shutdown, shutdown_receiver) = oneshot::channel();
        let work = move || {
            let site = Rc::new(Site::new(offer, hosts, security.sasl.clone(), nodes));
            let tasks = LocalSet::new();
            for listener in listeners {
                tasks.spawn_local(accept(listener, Rc::clone(&site), Arc::clone(&security)));
            }
            // Nothing is ever sent: the owner's end is the signal.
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
            // A request that panics ends its own task only.
            let _ = thread.join();
        }
    }
}

fn warn_if_insecure(url: &str, offer: Endpoints, security: &ListenerSecurity) {
    if security.sasl.is_some() && security.tls.is_none() {
        tracing::warn!(
            "passwords are sent to {url} unencrypted; enable TLS on the Kafka listener, or bind HTTP to \
             loopback"
        );
    } else if offer == Endpoints::All && security.allows_anonymous_clients() {
        tracing::warn!(
            "{url} shows records without authentication; secure the Kafka listener, or bind HTTP to loopback"
        );
    }
}

async fn accept(listener: ListeningPort, site: Rc<Site>, security: Arc<ListenerSecurity>) {
    let mut open: VecDeque<(Instant, task::JoinHandle<()>)> = VecDeque::new();
    loop {
        let Ok((stream, client)) = listener.accept().await else {
            tokio::time::sleep(limits::ACCEPT_PAUSE).await;
            continue;
        };
        open.retain(|(_, handle)| !handle.is_finished());
        // Clients that say nothing must not keep a health check waiting until the node is taken for dead.
        if open.len() >= limits::HTTP_CONNECTIONS_MAX
            && let Some((accepted_at, mut oldest)) = open.pop_front()
            && timeout_at(accepted_at + limits::HTTP_CONNECTION_TIME_MIN, &mut oldest).await.is_err()
        {
            oldest.abort();
        }
        let (site, security) = (Rc::clone(&site), Arc::clone(&security));
        let handle = task::spawn_local(async move { serve(stream, client, &site, &security).await });
        open.push_back((Instant::now(), handle));
    }
}

async fn serve(mut stream: TcpStream, client: SocketAddr, site: &Site, security: &ListenerSecurity) {
    // Without it the answer only comes later.
    let _ = stream.set_nodelay(true);
    let Some(tls) = &security.tls else { return site.serve(&mut stream, client.ip(), None).await };
    match tls.accept(stream).await {
        Ok((mut stream, certificate_principal)) => {
            site.serve(&mut stream, client.ip(), certificate_principal).await
        }
        Err(error @ (TlsError::Disconnected | TlsError::TimedOut)) => {
            tracing::debug!(%client, %error, "HTTP connection closed")
        }
        Err(error) => tracing::info!(%client, %error, "HTTP connection closed"),
    }
}
