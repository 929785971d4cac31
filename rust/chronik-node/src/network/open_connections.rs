//! Tracks the client connections of one node on one shard, so that a test can close them.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use chronik_broker::{Connection, Interceptions};
use chronik_wire::codec::Reader;
use chronik_wire::header::RequestHeader;
use tokio::sync::Notify;
use tokio::task::AbortHandle;

/// The open connections by ID. The connection limits bound their number.
pub(crate) struct OpenConnections {
    open: RefCell<BTreeMap<u64, Rc<ConnectionEntry>>>,
    closed: Notify,
    interceptions: Arc<Interceptions>,
}

#[derive(Default)]
struct ConnectionEntry {
    /// The client ID of the first request that had a valid header.
    client_id: OnceCell<Option<String>>,
    /// Set at the first request.
    connection: OnceCell<Rc<Connection>>,
    task: OnceCell<AbortHandle>,
}

/// Keeps a connection listed until it is dropped. The task that serves the connection must own it.
pub(crate) struct Registration {
    connections: Rc<OpenConnections>,
    id: u64,
    entry: Rc<ConnectionEntry>,
}

impl OpenConnections {
    /// Creates an empty registry that reports client IDs to `interceptions`.
    pub(crate) fn new(interceptions: Arc<Interceptions>) -> Rc<OpenConnections> {
        Rc::new(OpenConnections { open: RefCell::default(), closed: Notify::new(), interceptions })
    }

    /// Registers a connection. `spawn` starts the task that serves it.
    pub(crate) fn add(self: &Rc<Self>, id: u64, spawn: impl FnOnce(Registration) -> AbortHandle) {
        let entry = Rc::<ConnectionEntry>::default();
        self.open.borrow_mut().insert(id, Rc::clone(&entry));
        let task = spawn(Registration { connections: Rc::clone(self), id, entry: Rc::clone(&entry) });
        entry.task.get_or_init(|| task);
    }

    /// Closes the connections with the given client ID, or all connections for `None`. With `throttled_at_ms`, closes
    /// only those that a quota delays at that time. Returns their number once their sockets are closed.
    ///
    /// Aborting a task drops its socket and its in-flight requests, even if the task is waiting for a TLS
    /// handshake, a long poll or the end of a freeze.
    pub(crate) async fn close_matching(
        &self,
        client_id: Option<&str>,
        throttled_at_ms: Option<u64>,
    ) -> usize {
        let mut aborted = Vec::new();
        for (id, entry) in self.open.borrow().iter() {
            let is_match =
                client_id.is_none() || entry.client_id.get().and_then(Option::as_deref) == client_id;
            let is_throttled = |now_ms| entry.connection.get().is_some_and(|open| open.is_throttled(now_ms));
            if let Some(task) =
                entry.task.get().filter(|_| is_match && throttled_at_ms.is_none_or(is_throttled))
            {
                task.abort();
                aborted.push(*id);
            }
        }
        for id in &aborted {
            loop {
                let closed = self.closed.notified();
                if !self.open.borrow().contains_key(id) {
                    break;
                }
                closed.await;
            }
        }
        aborted.len()
    }
}

impl Registration {
    /// Records the connection and its client ID from a request header, unless they are already known.
    pub(crate) fn record_client(&self, connection: &Rc<Connection>, frame: &Bytes) {
        if self.entry.client_id.get().is_some() {
            return;
        }
        self.entry.connection.get_or_init(|| Rc::clone(connection));
        let Ok(header) = RequestHeader::read(&mut Reader::new(frame.clone())) else { return };
        if let Some(client_id) = self.entry.client_id.get_or_init(|| header.client_id) {
            self.connections.interceptions.note_client_id(client_id);
        }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.connections.open.borrow_mut().remove(&self.id);
        self.connections.closed.notify_waiters();
    }
}
