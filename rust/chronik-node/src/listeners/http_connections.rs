//! Bounds the number of open connections of an HTTP thread.
//!
//! At the limit, a new connection evicts another one instead of waiting for it to end. Otherwise idle clients
//! could delay a health check until the node is considered dead.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_http::Activity;
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout_at};

use crate::limits;

/// The open connections of all ports of one thread.
pub(super) struct HttpConnections {
    max: usize,
    /// By id, which is also the order in which they were accepted.
    open: RefCell<BTreeMap<u64, OpenConnection>>,
    next_id: Cell<u64>,
    closed: Notify,
}

struct OpenConnection {
    /// The connection is not evicted before this time, so that its client can send a first request.
    protected_until: Instant,
    activity: Rc<Activity>,
    task: AbortHandle,
}

/// Keeps a connection counted until its task ends.
pub(super) struct ConnectionSlot {
    connections: Rc<HttpConnections>,
    id: u64,
    activity: Rc<Activity>,
}

impl HttpConnections {
    pub(super) fn new(max: usize) -> Rc<HttpConnections> {
        Rc::new(HttpConnections {
            max,
            open: RefCell::default(),
            next_id: Cell::new(0),
            closed: Notify::new(),
        })
    }

    /// Waits until there is capacity for another connection, and then calls `spawn` to start its task. Returns
    /// whether the limit was reached.
    pub(super) async fn admit(self: &Rc<Self>, spawn: impl FnOnce(ConnectionSlot) -> AbortHandle) -> bool {
        let was_full = self.open.borrow().len() >= self.max;
        while let Err(retry_at) = self.make_space() {
            let _ = timeout_at(retry_at, self.closed.notified()).await;
        }
        let (id, activity) = (self.next_id.replace(self.next_id.get() + 1), Rc::new(Activity::default()));
        let task = spawn(ConnectionSlot { connections: Rc::clone(self), id, activity: Rc::clone(&activity) });
        let protected_until = Instant::now() + limits::HTTP_CONNECTION_TIME_MIN;
        self.open.borrow_mut().insert(id, OpenConnection { protected_until, activity, task });
        was_full
    }

    /// At the limit, evicts the connection that has been idle for the longest time, or the oldest one if none
    /// is idle. If that connection is still protected, returns the time at which to try again.
    fn make_space(&self) -> Result<(), Instant> {
        let mut open = self.open.borrow_mut();
        if open.len() < self.max {
            return Ok(());
        }
        let now = Instant::now();
        let candidate = open.iter().min_by_key(|(_, connection)| {
            let idle_since = connection.activity.idle_since();
            (idle_since.is_none(), idle_since, connection.protected_until)
        });
        let Some((&id, connection)) = candidate else { return Ok(()) };
        if connection.protected_until > now {
            return Err(connection.protected_until);
        }
        connection.task.abort();
        open.remove(&id);
        Ok(())
    }
}

impl ConnectionSlot {
    pub(super) fn activity(&self) -> &Activity {
        &self.activity
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.connections.open.borrow_mut().remove(&self.id);
        self.connections.closed.notify_waiters();
    }
}
