//! A thread that serves HTTP ports, and the accept loop of each port.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;

use chronik_http::{Activity, Endpoints, LocalNodes, Site};
use chronik_replica::MemoryBudget;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::{self, LocalSet};

use super::http_connections::{ConnectionSlot, HttpConnections};
use crate::client_security::{ListenerSecurity, TlsError};
use crate::limits;
use crate::network::address::HostPort;
use crate::network::admission::registry_connections_max;
use crate::network::ports::{BoundPort, ListeningPort};
use crate::shard::task_scope::TaskScope;
use crate::telemetry::logs::NodeLog;

/// What an HTTP port serves, and to whom.
#[derive(Clone)]
pub(crate) struct SiteConfig {
    pub(crate) endpoints: Endpoints,
    /// The host names that clients may use to address the port. The first one is used in its URL.
    pub(crate) hosts: Vec<String>,
    pub(crate) security: Arc<ListenerSecurity>,
    pub(crate) nodes: LocalNodes,
    pub(crate) memory: Arc<MemoryBudget>,
    pub(crate) log: Arc<NodeLog>,
}

impl SiteConfig {
    /// Returns the URL of this site on `port`.
    pub(crate) fn url(&self, port: u16) -> String {
        let address = HostPort { host: self.hosts.first().cloned().unwrap_or_default(), port };
        format!("{}://{address}", if self.security.tls.is_some() { "https" } else { "http" })
    }
}

/// A thread that serves any number of HTTP ports. Dropping it closes them, and joins the thread and its workers.
pub(crate) struct HttpThread {
    runtime: Handle,
    /// Holds at most one message per port.
    new_ports: Option<UnboundedSender<PortTask>>,
    thread: Option<JoinHandle<()>>,
}

impl HttpThread {
    /// Starts a thread that is named after the endpoints that it will serve.
    pub(crate) fn start(endpoints: Endpoints) -> io::Result<HttpThread> {
        let (name, connections_max) = match endpoints {
            Endpoints::SchemaRegistry => ("chronik-schemas", registry_connections_max()),
            Endpoints::All | Endpoints::MetricsAndHealth => ("chronik-http", limits::HTTP_CONNECTIONS_MAX),
        };
        let runtime = Builder::new_current_thread()
            .enable_all()
            .thread_name("chronik-worker")
            .thread_stack_size(limits::HTTP_STACK_BYTES)
            .build()?;
        let handle = runtime.handle().clone();
        let (new_ports, mut ports) = unbounded_channel::<PortTask>();
        let work = move || {
            LocalSet::new().block_on(&runtime, async move {
                // The ports share one limit, because descriptors are reserved for them only once.
                let connections = HttpConnections::new(connections_max);
                while let Some(port) = ports.recv().await {
                    task::spawn_local(port.run(Rc::clone(&connections)));
                }
            });
        };
        let builder = std::thread::Builder::new().name(name.to_owned()).stack_size(limits::HTTP_STACK_BYTES);
        Ok(HttpThread { runtime: handle, new_ports: Some(new_ports), thread: Some(builder.spawn(work)?) })
    }

    /// Starts serving `port`. Clients can connect as soon as this returns.
    pub(crate) fn serve(&self, port: BoundPort, site: SiteConfig) -> io::Result<ServedPort> {
        let listeners = {
            let _runtime_guard = self.runtime.enter();
            port.listen()?
        };
        let (freeze_sender, freezes) = unbounded_channel();
        let (done, done_receiver) = sync_channel(1);
        let task = PortTask { listeners, site, freezes, done };
        let sent = self.new_ports.as_ref().and_then(|ports| ports.send(task).ok());
        sent.ok_or_else(|| io::Error::other("the HTTP thread has exited"))?;
        Ok(ServedPort { freezes: Some(freeze_sender), done: Mutex::new(done_receiver) })
    }
}

impl Drop for HttpThread {
    fn drop(&mut self) {
        self.new_ports = None;
        if let Some(thread) = self.thread.take() {
            // A panic in a request ends only that request's task, so the join result can be ignored.
            let _ = thread.join();
        }
    }
}

/// A port that is being served. Dropping it waits until the port and its connections are closed.
pub(crate) struct ServedPort {
    /// Holds at most one message, because the sender waits for `done`.
    freezes: Option<UnboundedSender<bool>>,
    /// Receives a message when a freeze or thaw has taken effect, and disconnects when the port is closed.
    done: Mutex<Receiver<()>>,
}

impl ServedPort {
    /// Suspends or resumes the port. While it is frozen, clients can connect but get no response.
    pub(crate) fn set_frozen(&self, frozen: bool) {
        let done = self.done.lock();
        if self.freezes.as_ref().is_some_and(|freezes| freezes.send(frozen).is_ok()) {
            // An error means that the thread has exited.
            let _ = done.recv();
        }
    }
}

impl Drop for ServedPort {
    fn drop(&mut self) {
        self.freezes = None;
        let _ = self.done.lock().recv();
    }
}

/// The side of a [`ServedPort`] that runs on the thread.
struct PortTask {
    listeners: Vec<ListeningPort>,
    site: SiteConfig,
    freezes: UnboundedReceiver<bool>,
    done: SyncSender<()>,
}

impl PortTask {
    async fn run(self, connections: Rc<HttpConnections>) {
        let PortTask { listeners, site, mut freezes, done } = self;
        let SiteConfig { endpoints, hosts, security, nodes, memory, log } = site;
        let site = Site::new(endpoints, hosts, security.sasl.clone(), Arc::clone(&nodes), &memory);
        let port = Rc::new(Port { site, nodes, security, connections, scope: TaskScope::new(log) });
        for listener in listeners {
            port.scope.spawn(Rc::clone(&port).run_accept_loop(listener));
        }
        while let Some(frozen) = freezes.recv().await {
            port.scope.set_frozen(frozen);
            let _ = done.try_send(());
        }
        port.scope.abort_all_and_wait().await;
    }
}

/// The state that the tasks of one port share.
struct Port {
    site: Site,
    nodes: LocalNodes,
    security: Arc<ListenerSecurity>,
    connections: Rc<HttpConnections>,
    scope: Rc<TaskScope>,
}

impl Port {
    async fn run_accept_loop(self: Rc<Self>, listener: ListeningPort) {
        loop {
            let Ok((stream, client)) = listener.accept().await else {
                tokio::time::sleep(limits::ACCEPT_PAUSE).await;
                continue;
            };
            let port = Rc::clone(&self);
            let spawn = |slot: ConnectionSlot| {
                self.scope.spawn_abortable(async move {
                    port.serve_connection(stream, client, slot.activity()).await;
                })
            };
            if self.connections.admit(spawn).await
                && let Some(node) = (self.nodes)().first()
            {
                let message = format!("too many HTTP connections; closing another one to admit {client}");
                node.state().config.reached_limits.record("http_connections", message);
            }
        }
    }

    async fn serve_connection(&self, mut stream: TcpStream, client: SocketAddr, activity: &Activity) {
        // A failure to set TCP_NODELAY only delays the response.
        let _ = stream.set_nodelay(true);
        let Some(tls) = &self.security.tls else {
            return self.site.serve(&mut stream, client.ip(), None, activity).await;
        };
        match tls.accept(stream).await {
            Ok((mut stream, principal, expiry)) => {
                let serving = pin!(self.site.serve(&mut stream, client.ip(), principal.as_deref(), activity));
                if expiry.limit(serving).await.is_none() {
                    tracing::info!(%client, error = %TlsError::Expired, "HTTP connection closed");
                }
            }
            Err(error @ (TlsError::Disconnected | TlsError::TimedOut)) => {
                tracing::debug!(%client, %error, "HTTP connection closed")
            }
            Err(error) => tracing::info!(%client, %error, "HTTP connection closed"),
        }
    }
}
