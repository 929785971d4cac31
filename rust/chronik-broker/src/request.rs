//! One request on its way through the broker, beside what its message says.

use std::rc::Rc;

use bytes::Bytes;

use crate::authorization::Permissions;
use crate::connection::{CloseReason, Connection};
use crate::limits;
use crate::parts::BrokerParts;
use crate::release::Release;
use crate::timeline::RequestTrace;

/// What a handler gets beside the request.
#[derive(Clone)]
pub(crate) struct Context {
    /// The broker of this shard.
    pub(crate) broker: Rc<BrokerParts>,
    /// Where the request came from.
    pub(crate) connection: Connection,
    /// What the client may do.
    pub(crate) permissions: Permissions,
    /// The request's version.
    pub(crate) version: i16,
    /// The client's name of itself.
    pub(crate) client_id: Option<String>,
    /// Monotonic time of arrival: deadlines count from here.
    pub(crate) arrived_ms: u64,
    /// The request's size, its header included.
    pub(crate) frame_bytes: usize,
    /// Its place on the timeline, where there is one.
    pub(crate) trace: Option<RequestTrace>,
}

/// What comes back for a frame: the pieces of the answer, if there is one.
pub(crate) type DispatchResult = Result<Option<Vec<Bytes>>, CloseReason>;

/// A response, no response (`acks=0`), or a connection to close.
pub(crate) type HandlerResult<T> = Result<Option<T>, CloseReason>;

impl Context {
    /// The Kafka release that the node presents to the sender of this request.
    pub(crate) fn release(&self) -> Release {
        self.broker.node.release_for(&self.connection)
    }

    /// Tells the timeline what the request does or waits for from now on.
    pub(crate) fn trace_step(&self, text: &'static str) {
        if let Some(trace) = &self.trace {
            trace.step(self.broker.runtime.now_us(), text);
        }
    }

    /// The deadline of a request that names its own time-out. Negative and absurd values are cut to the bounds.
    pub(crate) fn deadline_ms(&self, timeout_ms: i32) -> u64 {
        let timeout_ms = u64::try_from(timeout_ms).unwrap_or(0).min(limits::REQUEST_TIMEOUT_MS_MAX);
        self.arrived_ms + timeout_ms
    }

    /// The deadline of an administrative request that names no time-out.
    pub(crate) fn admin_deadline_ms(&self) -> u64 {
        self.arrived_ms + limits::ADMIN_TIMEOUT_MS
    }

    /// The deadline of the metadata gate for requests that describe the cluster. A node that is cut off must say so
    /// soon, or clients that ask it never learn of the others; six times the silence after which a peer counts as
    /// gone is ample for an election. Never above the cap.
    pub(crate) fn metadata_deadline_ms(&self) -> u64 {
        let config = &self.broker.node.config;
        self.arrived_ms + config.gate_cap_ms.min(limits::METADATA_GATE_PEER_TIMEOUTS * config.peer_timeout_ms)
    }

    /// The deadline of the read gate for requests without a time-out of their own.
    pub(crate) fn gate_deadline_ms(&self) -> u64 {
        self.arrived_ms + self.broker.node.config.gate_cap_ms
    }
}
